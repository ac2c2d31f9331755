//! Hosts that have only ssh and sudo become members with one `apply`. Only the example hook `prepare-host` works on them.

use std::fs;
use std::process::Command;

use serde_yaml::Value;
use support::Program;

use crate::bed::{address, cut, reboot, reinstall, run, succeed, wait_for, write};
use crate::cluster::{await_health, endpoint, etcdctl, leader, process, processes, status, voters};
use crate::layouts::Layout;
use crate::lifecycle::assert_is_like_its_peers;
use crate::operator::{self, Run, TOPOLOGY, apply, assert_no_changes, desk, edit, etcdplan};
use crate::recovery::name_the_cluster;
use crate::writers::Writers;
use crate::{downgrades, moves};

const HOOK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/hooks/prepare-host");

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
    use_hook(&[HOOK, ".", "../ca.crt", "../ca.key"]);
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
    use_hook(&[HOOK, ".", "../ca.crt", "../ca.key"]);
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

/// No host ever gets anything except through the hook.
pub(crate) fn life(_: &Layout) {
    let etcd = Program::release(&status(1).version);
    (1..=5).for_each(reinstall);
    operator::install();
    downgrades::pack(&etcd);
    make_ca("peer-ca");
    fs::write(desk().join(TOPOLOGY), NEW_CLUSTER).unwrap();
    use_hook(&[HOOK, ".", "../ca.crt", "../ca.key", "peer-ca.crt", "peer-ca.key"]);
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
    the_same_command_continues(layout);
    an_expired_certificate_is_renewed_under_a_running_etcd(layout);
    writers.verify(&[1, 2, 4]);
}

fn a_refusal_changes_nothing() {
    let files = || run(4, "find /etc /usr/bin /usr/local /var/lib/etcd* -type f -ls 2>&1 || true");
    let before = files();
    let assert_refuses = |hook: &[&str], why: &str| {
        use_hook(hook);
        apply("", 5).mentions(&[why]);
        assert_eq!((files(), voters(1)), (before.clone(), vec![1, 2, 3]));
    };

    make_ca("other");
    assert_refuses(&[HOOK, "."], "the cluster uses TLS");
    assert_refuses(&[HOOK, ".", "other.crt", "other.key"], "does not trust other.crt");
    assert_refuses(&[HOOK, ".", "../ca.crt", "other.key"], "cannot sign with other.key");
    let with = |variable| ["env", variable, HOOK, ".", "../ca.crt", "../ca.key"];
    assert_refuses(&with("ETCDPLAN_VERSION=3.5.99"), "no peer has etcd 3.5.99");
    assert_refuses(&with("ETCDPLAN_UNIT="), "containers, pods");
}

/// The hook fails between the key and the certificate. Then etcdplan is killed just before the hook writes the unit.
fn the_same_command_continues(layout: &Layout) {
    // The second time, the hook must find nothing to do.
    let twice = r#""$0" "$@" && again=$("$0" "$@") && [ -z "$again" ]"#;
    use_hook(&["sh", "-c", twice, HOOK, ".", "../ca.crt", "../ca.key"]);
    let line = format!("apply -f {TOPOLOGY} --yes --lock-timeout 2m");

    fail_to_rename(4, "server.crt", "echo the disk is full >&2");
    etcdplan(&line, 5).mentions(&["the disk is full"]);
    assert_eq!(run(4, "ls -A /etc/etcd"), "ca.crt\nserver.key\n");
    assert_eq!(voters(1), [1, 2, 3]);

    let pause = "touch /run/paused; while [ -e /run/paused ]; do sleep 0.1; done";
    fail_to_rename(4, "etcd.service", pause);
    let mut killed = Run::start(&line);
    wait_for("the hook", || {
        assert!(!killed.has_ended());
        run(4, "ls /run").contains("paused").then_some(())
    });
    drop(killed);
    run(4, "rm /run/paused /usr/local/sbin/mv");
    assert_eq!((voters(1), processes(4)), (vec![1, 2, 3], vec![]));

    let certificate = || run(4, &format!("cat {}", layout.certificate(4)));
    let before = certificate();
    etcdplan(&line, 0);
    assert_members(&[1, 2, 4]);
    assert_eq!(certificate(), before);
}

/// For a file of this name, `mv` runs a command instead, and fails.
fn fail_to_rename(host: usize, name: &str, command: &str) {
    let script =
        format!("#!/bin/sh\ncase $2 in */{name}) {command}; exit 1 ;; esac\nexec /bin/mv \"$@\"\n");
    write(host, "/usr/local/sbin/mv", &script);
    run(host, "chmod +x /usr/local/sbin/mv");
}

/// The member is replaced on its own host, and keeps running until its removal.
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

    use_hook(&["sh", "-c", r#""$0" "$@"; exit 1"#, HOOK, ".", "../ca.crt", "../ca.key"]);
    apply("--replace h2", 5).mentions(&[&format!("wrote {certificate}")]);
    assert_eq!(untouched(), before);
    await_health(2);
    use_hook(&[HOOK, ".", "../ca.crt", "../ca.key"]);
    apply("--replace h2", 0);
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

fn use_hook(command: &[&str]) {
    edit(|topology| topology["hooks"]["prepare"] = command.into());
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
fn assert_members(hosts: &[usize]) {
    assert_eq!(voters(hosts[0]), hosts);
    assert_no_changes();
}

/// How many keys the writers have left on a member.
fn count_keys(host: usize) -> u64 {
    let found = wait_for("the keys", || etcdctl(host, &["get", "--prefix", "h", "--limit", "1"]));
    found["count"].as_u64().unwrap()
}

/// Writes `NAME.crt` and `NAME.key` beside the topology file.
fn make_ca(name: &str) {
    let request =
        "openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=ca -out $0.crt -keyout $0.key";
    succeed(Command::new("sh").args(["-c", request, name]).current_dir(desk()));
}
