//! Hosts that have only ssh and sudo become members with one `apply`. Only the file's `install` and `tls` sections work on
//! them. These clusters are adopted or unusual; `provisions.rs` has the life of an ordinary one.

use std::fs;
use std::process::Command;

use serde_yaml::Value;
use support::Program;

use crate::bed::{address, cut, reboot, reinstall, run, succeed, wait_for, write};
use crate::cluster::{await_health, endpoint, etcdctl, leader, process, processes, status, voters};
use crate::layouts::Layout;
use crate::lifecycle::assert_is_like_its_peers;
use crate::operator::{self, TOPOLOGY, apply, assert_no_changes, desk, edit, etcdplan, plan};
use crate::recovery::name_the_cluster;
use crate::writers::Writers;
use crate::{downgrades, moves};

/// Unlike any layout, a member has three certificates, and its data and log are in directories that no host has.
const NEW_CLUSTER: &str = "
apiVersion: etcdplan/v2
cluster: { name: bed }
connect: { caFile: ../ca.crt, certFile: ../client.crt, keyFile: ../client.key }
driver: { kind: ssh, ssh: { configFile: ../ssh/config } }
policy: { minHealthyTime: 1s }
host:
  dataDir: /srv/data/etcd
  walDir: /srv/log/etcd/wal
  env:
    ETCD_CERT_FILE: /etc/etcd/it's tls/${address}.crt
    ETCD_KEY_FILE: /etc/etcd/it's tls/${address}.key
    ETCD_TRUSTED_CA_FILE: /etc/etcd/ca.crt
    ETCD_CLIENT_CERT_AUTH: 'true'
    ETCD_PEER_CERT_FILE: /etc/etcd/peer/server.crt
    ETCD_PEER_KEY_FILE: /etc/etcd/peer/server.key
    ETCD_PEER_CLIENT_CERT_FILE: /etc/etcd/peer/client.pem
    ETCD_PEER_CLIENT_KEY_FILE: /etc/etcd/peer/client.pem
    ETCD_PEER_TRUSTED_CA_FILE: /etc/etcd/peer/ca.crt
    ETCD_PEER_CLIENT_CERT_AUTH: 'true'
    ETCD_PEER_CERT_ALLOWED_CN: etcd peer
members: []
";

/// A dead member is replaced by a bare host.
pub(crate) fn replacement(layout: &Layout) {
    let writers = Writers::start();
    operator::adopt();
    use_sections("../ca.crt", "../ca.key");
    replace_h3_by_h4(layout);
    writers.verify(&[1, 2, 4]);
}

/// The same with drop-ins on the peers and credentials from a host. Then the new host is the only peer of two more.
pub(crate) fn layouts(layout: &Layout) {
    let writers = Writers::start();
    for host in 1..=3 {
        let lines =
            "Environment=GOGC=90\nEnvironment=BACKUP_PASSWORD=secret\nSupplementaryGroups=tls";
        write(
            host,
            "/etc/systemd/system/etcd.service.d/own.conf",
            &format!("[Service]\n{lines}\n"),
        );
        run(host, "groupadd tls && systemctl daemon-reload");
    }
    operator::adopt();
    operator::set_variable("ETCD_SNAPSHOT_COUNT", "20000");
    apply("", 0);
    use_sections("../ca.crt", "../ca.key");
    edit(|topology| {
        let connect = topology["connect"].as_mapping_mut().unwrap();
        connect.retain(|name, _| name == "endpoints");
        connect.insert("credentials".into(), "host".into());
    });

    replace_h3_by_h4(layout);
    let unit = run(4, "systemctl cat etcd");
    assert!(unit.contains("GOGC=90") && !unit.contains("secret"), "{unit}");
    writers.verify(&[1, 2, 4]);

    recover(4, [1, 2], [3, 5]);
    reboot(5);
    await_health(5);
    assert_is_like_its_peers(layout, 5);
}

/// No host ever gets anything by hand.
pub(crate) fn life(_: &Layout) {
    let etcd = Program::release(&status(1).version);
    (1..=5).for_each(reinstall);
    operator::install();
    downgrades::pack(&etcd);
    make_ca("peer-ca");
    fs::write(desk().join(TOPOLOGY), NEW_CLUSTER).unwrap();
    use_sections("../ca.crt", "../ca.key");
    edit(|topology| {
        topology["tls"]["peer"]["ca"] = "peer-ca.crt".into();
        topology["tls"]["peer"]["caKey"] = "peer-ca.key".into();
    });
    edit(|topology| topology["cluster"]["version"] = etcd.version.as_str().into());

    println!("== a cluster is created");
    set_members(&[1, 2, 3]);
    name_the_cluster(&apply("--bootstrap", 0).all);
    assert_members(&[1, 2, 3]);
    let writers = Writers::start();

    println!("== it grows to five, and shrinks to free two hosts");
    for members in [&[1, 2, 3, 4, 5][..], &[3, 4, 5]] {
        set_members(members);
        apply("", 0);
        assert_members(members);
    }
    [1, 2].into_iter().for_each(reinstall);

    println!("== a dead member is replaced");
    cut(3);
    leader(&[4, 5]);
    set_members(&[1, 4, 5]);
    apply("", 0);
    assert_members(&[1, 4, 5]);

    println!("== a reinstalled host joins again");
    reinstall(4);
    leader(&[1, 5]);
    apply("--replace h4", 0);
    assert_members(&[1, 4, 5]);

    println!("== a member moves, and is then named after its host");
    let id = status(5).id;
    moves::send(5, 2);
    apply("", 0);
    assert_no_changes();
    assert_eq!(status(2).id, id);
    set_members(&[1, 2, 4]);
    apply("", 0);
    assert_members(&[1, 2, 4]);
    writers.verify(&[1, 2, 4]);

    recover(1, [2, 4], [3, 5]);

    println!("== a backup comes onto bare hosts");
    let keys = count_keys(1);
    let backup = etcdplan(&format!("backup -f {TOPOLOGY} backups"), 0).stdout;
    [1, 3, 5].into_iter().for_each(reinstall);
    let lost = "--lost h1 --lost h3 --lost h5";
    etcdplan(&format!("recover -f {TOPOLOGY} --backup {} {lost} -o back.json", backup.trim()), 0);
    name_the_cluster(&etcdplan("apply back.json --yes", 0).all);
    assert_members(&[1, 3, 5]);
    assert_eq!([1, 3, 5].map(count_keys), [keys; 3]);
}

pub(crate) fn faults(layout: &Layout) {
    let writers = Writers::start();
    operator::adopt();
    reinstall(4);
    operator::replace(3, 4);
    a_refusal_changes_nothing();
    the_same_command_continues();
    an_expired_certificate_is_renewed_under_a_running_etcd(layout);
    writers.verify(&[1, 2, 4]);
}

fn a_refusal_changes_nothing() {
    let files = || run(4, "find /etc /usr/bin /usr/local /var/lib/etcd* -type f -ls 2>&1 || true");
    let before = files();
    let assert_refuses = |ca: &str, key: &str, why: &str| {
        use_sections(ca, key);
        apply("", 3).mentions(&[why]);
        assert_eq!((files(), voters(1)), (before.clone(), vec![1, 2, 3]));
    };

    make_ca("other");
    assert_refuses("other.crt", "other.key", "E0361");
    assert_refuses("../ca.crt", "other.key", "other.key is not the key of the CA");
    assert_refuses("../ca.crt", "absent.key", "E0366");
    plan("", 0).mentions(&["Not checked until", "absent.key"]);

    // The bed's etcd is only unpacked.
    let package =
        "Package: etcd-server\nStatus: install ok installed\nVersion: 1\nArchitecture: all\n";
    run(1, &format!("echo '{package}' >>/var/lib/dpkg/status"));
    write(1, "/var/lib/dpkg/info/etcd-server.list", "/usr/bin/etcd\n");
    let version = status(1).version;
    let later = format!("{}.99", version.rsplit_once('.').unwrap().0);
    edit(|topology| topology["cluster"]["version"] = later.into());
    assert_refuses("../ca.crt", "../ca.key", "belongs to the package etcd-server");
    edit(|topology| topology["cluster"]["version"] = version.into());
}

/// The host fails between the key and the certificate.
fn the_same_command_continues() {
    fail_to_rename(4, "server.crt", "echo the disk is full >&2");
    apply("", 5).mentions(&["the disk is full"]);
    assert_eq!((voters(1), processes(4)), (vec![1, 2, 3], vec![]));

    run(4, "rm /usr/local/sbin/mv");
    apply("", 0);
    assert_members(&[1, 2, 4]);
}

/// For a file of this name, `mv` runs a command instead, and fails.
fn fail_to_rename(host: usize, name: &str, command: &str) {
    let script =
        format!("#!/bin/sh\ncase $3 in */{name}) {command}; exit 1 ;; esac\nexec /bin/mv \"$@\"\n");
    write(host, "/usr/local/sbin/mv", &script);
    run(host, "chmod +x /usr/local/sbin/mv");
}

/// Only the certificate changes, and the member keeps running.
fn an_expired_certificate_is_renewed_under_a_running_etcd(layout: &Layout) {
    let (certificate, key) = (layout.certificate(2), layout.key(2));
    let expire =
        "openssl x509 -x509toreq -copy_extensions copy -in ../h2/h2.crt -key ../h2/h2.key |
        openssl x509 -req -copy_extensions copy -CA ../ca.crt -CAkey ../ca.key -days -1";
    let expired = succeed(Command::new("sh").args(["-c", expire]).current_dir(desk()));
    write(2, &certificate, &expired);
    let untouched = || {
        let files =
            format!("{key} {} /usr/bin/etcd /lib/systemd/system/etcd.service", layout.authority());
        (process(2), run(2, &format!("stat -c '%i %Y' {files}; systemctl is-enabled etcd")))
    };
    let before = untouched();

    apply("", 0).mentions(&[&format!("renewed {certificate}")]);
    assert_eq!(untouched(), before);
    assert_members(&[1, 2, 4]);
}

fn replace_h3_by_h4(layout: &Layout) {
    reinstall(4);
    write(4, "/etc/ssh/sshrc", "printf 'Welcome!\\nunfinished line'\n");
    cut(3);
    leader(&[1, 2]);
    operator::replace(3, 4);
    apply("", 0);
    assert_members(&[1, 2, 4]);
    assert_is_like_its_peers(layout, 4);

    let key = |host| run(host, &format!("cat {}", layout.key(host)));
    assert!(key(4) != key(1) && key(4) != key(2));
    let unit = run(4, "systemctl cat etcd");
    assert!(!unit.contains(&endpoint(1)) && !unit.contains(&endpoint(2)), "{unit}");
}

/// Two of three are lost, and two bare hosts take their place. No client may write meanwhile.
fn recover(survivor: usize, lost: [usize; 2], new: [usize; 2]) {
    println!("== the cluster is recovered onto two bare hosts");
    let keys = count_keys(survivor);
    new.into_iter().for_each(reinstall);
    lost.into_iter().for_each(cut);
    reboot(survivor);
    let mut members = [survivor, new[0], new[1]];
    members.sort_unstable();
    set_members(&members);

    let flags = |flag| format!("--{flag} h{} --{flag} h{}", lost[0], lost[1]);
    etcdplan(&format!("recover -f {TOPOLOGY} {} -o lost.json", flags("lost")), 0);
    name_the_cluster(&etcdplan(&format!("apply lost.json --yes {}", flags("confirm-lost")), 0).all);
    assert_members(&members);
    assert_eq!(members.map(count_keys), [keys; 3]);
}

fn use_sections(ca: &str, key: &str) {
    edit(|topology| {
        topology["install"]["from"] = ".".into();
        topology["tls"]["ca"] = ca.into();
        topology["tls"]["caKey"] = key.into();
    });
}

fn set_members(hosts: &[usize]) {
    let entry = |&host: &usize| -> Value {
        let (peer, client) = (format!("https://{}:2380", address(host)), endpoint(host));
        let entry = format!("{{ name: h{host}, peerURLs: ['{peer}'], clientURLs: ['{client}'] }}");
        serde_yaml::from_str(&entry).unwrap()
    };
    edit(|topology| topology["members"] = hosts.iter().map(entry).collect());
}

/// These are the voters, and the next plan is empty.
pub(crate) fn assert_members(hosts: &[usize]) {
    assert_eq!(voters(hosts[0]), hosts);
    assert_no_changes();
}

/// How many keys the writers have left on a member.
pub(crate) fn count_keys(host: usize) -> u64 {
    let found = wait_for("the keys", || etcdctl(host, &["get", "--prefix", "h", "--limit", "1"]));
    found["count"].as_u64().unwrap()
}

/// Writes `NAME.crt` and `NAME.key` beside the topology file.
pub(crate) fn make_ca(name: &str) {
    let request =
        "openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=$0 -out $0.crt -keyout $0.key";
    succeed(Command::new("sh").args(["-c", request, name]).current_dir(desk()));
}
