//! A cluster whose file owns its binaries and certificates. Each change is one edit and one `apply`, under client load.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::process::Command;
use std::thread;

use serde_yaml::Value;
use support::Program;

use crate::bare_hosts::{assert_members, count_keys, make_ca};
use crate::bed::{address, cut, power_on, reboot, reinstall, run, succeed, wait_for, write};
use crate::cluster::{self, await_health, leader, process, status};
use crate::downgrades::pack;
use crate::layouts::Layout;
use crate::operator::{self, Output, Run, TOPOLOGY, assert_no_changes, desk, edit, etcdplan, plan};
use crate::recovery::name_the_cluster;
use crate::upgrades::pin;
use crate::writers::Writers;

const FILE: &str = "
apiVersion: etcdplan/v2
cluster: { name: bed }
driver: { kind: ssh, ssh: { configFile: ../ssh/config } }
policy: { minHealthyTime: 0s, backup: none }
# The upgrade to 3.6 first makes each member write a raft snapshot.
host: { env: { ETCD_SNAPSHOT_COUNT: 1000 } }
tls: { ca: old.crt, caKey: old.key }
";

const CERTIFICATES: [&str; 2] = ["/etc/etcd/pki/server.crt", "/etc/etcd/pki/peer.crt"];

/// Stands in for `mv`. It holds the first attempt to replace each file, and fails once the test has killed etcdplan.
const HOLDING_MV: &str = r#"#!/bin/sh
case $2 in */.*.new) ;; *) exec /bin/mv "$@" ;; esac
! grep -qsxF "$3" /run/held || exec /bin/mv "$@"
echo "$3" >>/run/held && touch /run/holding
while [ -e /run/holding ]; do sleep 0.05; done
exit 1
"#;

/// Stands in for `rm`. It holds the deletion of a key, and fails once the test has killed etcdplan.
const HOLDING_RM: &str = r#"#!/bin/sh
case $* in *.previous*) ;; *) exec /bin/rm "$@" ;; esac
touch /run/holding
while [ -e /run/holding ]; do sleep 0.05; done
exit 1
"#;

/// How each `apply` is run.
#[derive(Clone, Copy)]
enum Applies {
    Undisturbed,
    KilledAtEachWrite,
}

pub(crate) fn life(_: &Layout) {
    whole_life(Applies::Undisturbed);
}

pub(crate) fn life_with_kills(_: &Layout) {
    whole_life(Applies::KilledAtEachWrite);
}

fn whole_life(applies: Applies) {
    let [old, new] = ["3.5.", "3.6."].map(Program::release);
    begin(&[&old, &new]);

    println!("== a cluster is created");
    set_members(&[1, 2, 3]);
    plan("--bootstrap", 0).mentions(&[&old.version, "with its user and unit", "CN=h1"]);
    name_the_cluster(&applies.apply("--bootstrap").all);
    assert_members(&[1, 2, 3]);
    let writers = Writers::start();

    println!("== it grows to five, and shrinks again");
    set_members(&[1, 2, 3, 4, 5]);
    applies.apply("");
    assert_members(&[1, 2, 3, 4, 5]);
    set_members(&[1, 2, 3]);
    operator::apply("", 0).mentions(&["deleted /etc/etcd/pki/peer.key"]);
    assert_eq!([4, 5].map(keys_on), ["", ""]);

    println!("== a dead member is replaced, without any archive");
    reinstall(4);
    cut(3);
    leader(&[1, 2]);
    let mirror = operator::topology()["install"]["from"].clone();
    edit(|topology| topology["install"]["from"] = "no-archives".into());
    let members = [1, 2, 4];
    set_members(&members);
    applies.apply("");
    assert_members(&members);

    println!("== it is upgraded");
    pin(&new);
    plan("", 3).mentions(&["E0365", "no-archives"]);
    edit(|topology| topology["install"]["from"] = mirror);
    applies.apply("");
    assert_eq!(members.map(|host| status(host).version), [0; 3].map(|_| new.version.clone()));
    assert!(run(1, "/usr/local/bin/.etcd.previous --version").contains(&old.version));

    println!("== a binary that has drifted is mended");
    run(
        2,
        "cp /usr/local/bin/.etcd.previous /usr/local/bin/old && /bin/mv /usr/local/bin/old /usr/local/bin/etcd",
    );
    applies.apply("");
    assert!(run(2, "/usr/local/bin/etcd --version").contains(&new.version));

    renew(applies, members);
    rotate(applies, members);
    writers.verify(&members);
    recover(applies);
}

/// No renewal restarts a member, or changes a key.
fn renew(applies: Applies, members: [usize; 3]) {
    let untouched = || members.map(|host| (process(host), run(host, "cat /etc/etcd/pki/*.key")));
    let before = untouched();

    println!("== certificates that expire soon are renewed, but not by a merge");
    for host in members {
        set_days_left(host, "100");
    }
    plan("--no-refresh --detailed-exitcode", 0).mentions(&["No changes.", "W0365"]);
    plan("--detailed-exitcode", 2).mentions(&["expires soon", "3 to change"]);
    applies.apply("");
    assert_no_changes();

    println!("== a name is added");
    edit(|topology| topology["tls"]["names"] = vec!["etcd.example.org"].into());
    applies.apply("--no-refresh");
    assert_no_changes();
    assert!(members.iter().all(|host| shown(*host).contains("DNS:etcd.example.org")));

    println!("== expired certificates are renewed");
    for host in members {
        set_days_left(host, "-1");
    }
    applies.apply("");
    assert_no_changes();
    assert_eq!(untouched(), before);
}

/// The learner cannot catch up until its certificate is renewed, so the renewal must not wait for the next step.
fn renew_learner() {
    println!("== a learner whose peer certificate has expired is renewed and promoted");
    let learner = leader(&[1, 2, 3]) % 3 + 1;
    let replace = format!("--replace h{learner}");
    operator::apply(&format!("{replace} --until 5"), 0);

    let [_, peer] = CERTIFICATES;
    fs::write(desk().join("own.crt"), run(learner, &format!("cat {peer}"))).unwrap();
    write(learner, peer, &signed("own.crt", "old.crt", "../ca.key", "-1"));
    run(learner, "systemctl restart --no-block etcd");

    operator::apply(&replace, 0).mentions(&["has expired", "renewed"]);
    assert_members(&[1, 2, 3]);
}

fn rotate(applies: Applies, members: [usize; 3]) {
    let set_authorities = |ca: &str, trust: &[&str]| {
        edit(|topology| {
            topology["tls"]["ca"] = format!("{ca}.crt").into();
            topology["tls"]["caKey"] = format!("{ca}.key").into();
            topology["tls"]["trust"] = trust.into();
        });
    };
    make_ca("new");

    println!("== no stage of a rotation can be skipped");
    for trust in [&["old.crt"][..], &[]] {
        set_authorities("new", trust);
        operator::apply("", 3).mentions(&["E0361"]);
    }

    println!("== the members trust the new CA");
    set_authorities("old", &["new.crt"]);
    plan("", 0).mentions(&["every client must trust"]);
    applies.apply("");
    assert_no_changes();
    shell("cat old.crt new.crt >both && mv both ../ca.crt");

    println!("== their certificates come from it");
    set_authorities("new", &[]);
    operator::apply("", 3).mentions(&["E0361"]);
    set_authorities("new", &["old.crt"]);
    applies.apply("");
    assert_no_changes();
    assert!(members.iter().all(|host| shown(*host).contains("Issuer: CN = new")));
    shell("cp ../client.crt old-client.crt");
    fs::write(desk().join("own.crt"), signed("old-client.crt", "new.crt", "new.key", "9")).unwrap();
    shell("mv own.crt ../client.crt");

    println!("== they drop the old CA");
    set_authorities("new", &[]);
    applies.apply("");
    assert_no_changes();
    for host in members {
        let health = format!(
            "../etcdctl --endpoints {} --cacert new.crt --key ../client.key",
            cluster::endpoint(host)
        );
        shell(&format!(
            "{health} --cert ../client.crt get a && ! {health} --cert old-client.crt --command-timeout 1s get a"
        ));
    }
}

fn recover(applies: Applies) {
    println!("== the cluster is recovered onto two bare hosts");
    let keys = count_keys(1);
    [3, 5].into_iter().for_each(reinstall);
    [2, 4].into_iter().for_each(cut);
    reboot(1);
    set_members(&[1, 3, 5]);

    etcdplan(&format!("recover -f {TOPOLOGY} --lost h2 --lost h4 -o lost.json"), 0);
    name_the_cluster(
        &applies.run("apply lost.json --yes --confirm-lost h2 --confirm-lost h4", &[1, 3, 5]).all,
    );
    assert_members(&[1, 3, 5]);
    assert_eq!([1, 3, 5].map(count_keys), [keys; 3]);
}

/// A cluster without TLS gets it in three edits, and no flag.
pub(crate) fn from_http(_: &Layout) {
    begin(&[&Program::release("3.6.")]);
    let tls = operator::topology()["tls"].clone();
    edit(|topology| drop(topology.as_mapping_mut().unwrap().remove("tls")));
    let spell_out_http = || {
        for host in 1..=3 {
            operator::edit_member(host, |member| {
                for (field, port) in [("peerURLs", 2380), ("clientURLs", 2379)] {
                    member[field] = vec![format!("http://{}:{port}", address(host))].into();
                }
            });
        }
    };
    set_members(&[1, 2, 3]);
    operator::apply("--bootstrap", 3).mentions(&["E0354"]);
    spell_out_http();
    operator::apply("--bootstrap", 0);
    cluster::use_https(false);
    assert_members(&[1, 2, 3]);

    println!("== the jump to https is refused");
    edit(|topology| topology["tls"] = tls);
    set_members(&[1, 2, 3]);
    operator::apply("", 3).mentions(&["E0361"]);

    println!("== the members get certificates, and serve https beside http");
    spell_out_http();
    operator::apply("", 0);
    assert_members(&[1, 2, 3]);
    cluster::use_https(true);
    let writers = Writers::start();

    println!("== their URLs become https");
    set_members(&[1, 2, 3]);
    operator::apply("", 0);
    assert_members(&[1, 2, 3]);

    println!("== http is closed");
    for host in 1..=3 {
        operator::edit_member(host, |member| {
            member["host"]["listenClientURLs"] = vec![cluster::endpoint(host)].into();
        });
    }
    operator::apply("", 0);
    (1..=3).for_each(await_health);
    writers.verify(&[1, 2, 3]);
    cluster::use_https(false);
    assert!(cluster::etcdctl(1, &["get", "a", "--command-timeout", "1s"]).is_none());

    cluster::use_https(true);
    renew_learner();
}

/// A second cluster on the hosts of the first, with its own unit and paths, and one key for both certificates.
pub(crate) fn second_cluster(_: &Layout) {
    begin(&[&Program::release("3.6.")]);
    set_members(&[1]);

    println!("== a plan refuses what could not be installed or issued");
    let restricted = "openssl req -x509 -key ../ca.key -subj /CN=web -addext extendedKeyUsage=serverAuth -out web.crt";
    shell(restricted);
    make_ca("other");
    let file = operator::topology();
    for (section, field, value, cause) in [
        ("install", "from", "nowhere", "E0365"),
        ("tls", "caKey", "other.key", "is not the key of the CA"),
        ("tls", "ca", "web.crt", "clientAuth"),
    ] {
        edit(|topology| topology[section][field] = value.into());
        plan("--bootstrap", 3).mentions(&[cause]);
        edit(|topology| topology.clone_from(&file));
    }
    operator::apply("--bootstrap", 0);
    let untouched =
        || run(1, "systemctl show -p MainPID etcd && cat /etc/etcd/pki/* /etc/default/etcd");
    let before = untouched();

    println!("== the second cluster cannot change the files of the first");
    let url = |port| format!("https://{}:{port}", address(1));
    edit(|topology| topology["cluster"]["name"] = "events".into());
    edit(|topology| topology["tls"]["names"] = vec!["events.example.org"].into());
    operator::edit_member(1, |member| {
        member["peerURLs"] = vec![url(2382)].into();
        member["clientURLs"] = vec![url(2381)].into();
        member["host"]["unit"] = "etcd-events".into();
        member["host"]["dataDir"] = "/var/lib/etcd-events".into();
    });
    plan("--bootstrap", 3).mentions(&["E0364"]);

    println!("== with paths of its own, it still asks for client certificates");
    for (variable, file) in
        [("CERT", "server.crt"), ("PEER_CERT", "peer.crt"), ("KEY", "key"), ("PEER_KEY", "key")]
    {
        operator::set_variable(&format!("ETCD_{variable}_FILE"), &format!("/etc/events/{file}"));
    }
    let peer = "{ ca: other.crt, caKey: other.key, trust: [old.crt] }";
    edit(|topology| topology["tls"]["peer"] = serde_yaml::from_str(peer).unwrap());
    edit(|topology| topology["tls"]["lifetime"] = "30d".into());
    operator::set_variable("ETCD_PEER_TRUSTED_CA_FILE", "/etc/events/peer-ca.crt");
    operator::apply("--bootstrap", 0);
    assert_no_changes();
    fs::write(desk().join("own.crt"), run(1, "cat /etc/events/peer.crt")).unwrap();
    shell(
        "openssl verify -CAfile other.crt own.crt && ! openssl x509 -in own.crt -checkend 2600000",
    );
    assert_eq!(run(1, "grep -c BEGIN /etc/events/peer-ca.crt").trim(), "2");
    let put = format!(
        "../etcdctl --endpoints {} --cacert old.crt --command-timeout 1s put a b",
        url(2381)
    );
    shell(&format!("! {put} && {put} --cert ../client.crt --key ../client.key"));

    println!("== a lost certificate is issued for the key that the other one needs");
    let key = run(1, "rm /etc/events/peer.crt && cat /etc/events/key");
    operator::apply("", 0);
    assert_eq!((run(1, "cat /etc/events/key"), untouched()), (key, before));
}

/// The members' keys from their generation to their deletion, on hosts where sudo logs all input and output.
pub(crate) fn keys(_: &Layout) {
    begin(&[&Program::all().pop().unwrap()]);
    for host in 1..=5 {
        run(host, "echo 'Defaults log_input, log_output' >/etc/sudoers.d/log");
    }
    // Such a host does not hand out its key as a client's either.
    let connect = "{ caFile: old.crt, certFile: ../client.crt, keyFile: ../client.key }";
    edit(|topology| topology["connect"] = serde_yaml::from_str(connect).unwrap());
    let set_variables = |host, variables: &[(&str, &str)]| {
        for (name, value) in variables {
            operator::edit_member(host, |member| member["host"]["env"][*name] = (*value).into());
        }
    };

    println!(
        "== ECDSA keys, one RSA key for both certificates, and a key in its certificate's file"
    );
    set_members(&[1, 2, 3]);
    let suites = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384";
    let (shared, both) = ("/etc/etcd/pki/key", "/etc/etcd/pki/both.pem");
    set_variables(
        2,
        &[
            ("ETCD_CIPHER_SUITES", suites),
            ("ETCD_KEY_FILE", shared),
            ("ETCD_PEER_KEY_FILE", shared),
        ],
    );
    set_variables(3, &[("ETCD_CERT_FILE", both), ("ETCD_KEY_FILE", both)]);
    operator::apply("--bootstrap", 0);
    assert_members(&[1, 2, 3]);
    assert!(run(2, &format!("grep BEGIN {shared}")).contains("RSA"));
    for host in 1..=3 {
        let log = run(
            host,
            "find /var/log/sudo-io -name 'std*' -exec zcat -f {} + 2>/dev/null | tr -cd '\\n -~'",
        );
        assert!(log.contains("-----BEGIN PUBLIC KEY") && !log.contains("PRIVATE KEY-----"));
    }

    println!("== a replacement in place keeps the keys");
    let before = keys_on(3);
    operator::apply("--replace h3", 0);
    assert_eq!(keys_on(3), before);

    println!("== an apply that is killed before the deletion is finished by the next");
    run(2, "cp /etc/etcd/pki/key /etc/etcd/pki/.key.previous");
    run(3, "sed -i /Generated/d /etc/etcd/pki/peer.key");
    write(2, "/usr/local/sbin/rm", HOLDING_RM);
    run(2, "chmod +x /usr/local/sbin/rm");
    set_members(&[1]);
    plan("", 0)
        .mentions(&[&format!("{shared} is deleted last"), &format!("{both} is deleted last")]);
    let killed = Run::start(&format!("apply -f {TOPOLOGY} --yes --lock none"));
    wait_for("the deletion", || run(2, "ls /run").contains("holding").then_some(()));
    drop(killed);
    run(2, "/bin/rm /usr/local/sbin/rm /run/holding");
    plan("--detailed-exitcode", 2).mentions(&[&format!("{shared} is deleted last")]);
    operator::apply("", 0);
    assert_eq!([2, 3].map(keys_on), ["", "/etc/etcd/pki/peer.key"]);
    assert_no_changes();

    println!("== the hosts can join again, and the keys that stay are named");
    set_members(&[1, 2, 3]);
    operator::apply("", 0);
    write(2, "/usr/local/sbin/rm", &HOLDING_RM.replace("touch /run/holding", ""));
    run(2, "chmod +x /usr/local/sbin/rm");
    set_members(&[1]);
    operator::apply("", 0).mentions(&["W0535", "its private keys in /etc/etcd/pki/peer.key"]);
    assert_no_changes();
}

/// Lists the files with a private key on a host.
fn keys_on(host: usize) -> String {
    run(host, "grep -rl 'PRIVATE KEY' /etc/etcd | sort").trim().to_owned()
}

/// A lost member returns during a recovery, and its peer port accepts only members.
pub(crate) fn lost_member_returns(_: &Layout) {
    begin(&[&Program::all().pop().unwrap()]);
    operator::set_variable("ETCD_PEER_CERT_ALLOWED_HOSTNAME", "member.etcdplan.invalid");
    set_members(&[1, 2, 3]);
    operator::apply("--bootstrap", 0);

    println!("== the recovery stops after its first member serves");
    [2, 3].into_iter().for_each(cut);
    reboot(1);
    set_members(&[1, 4, 5]);
    let lost = "--lost h2 --lost h3";
    etcdplan(&format!("recover -f {TOPOLOGY} {lost} -o lost.json"), 0);
    let saved: Value =
        serde_yaml::from_slice(&fs::read(desk().join("lost.json")).unwrap()).unwrap();
    let steps = saved["steps"].as_sequence().unwrap();
    let is_join = |step: &Value| serde_yaml::to_string(step).unwrap().contains("addLearner");
    let until = steps.iter().position(is_join).unwrap() + 1;
    etcdplan(
        &format!("apply lost.json --yes --confirm-lost h2 --confirm-lost h3 --until {until}"),
        0,
    );

    println!("== the host shows that the member is back");
    power_on(2);
    wait_for("the peer port", || run(2, "ss -ltn").contains(":2380").then_some(()));
    operator::apply(lost, 3).mentions(&["h2 is not lost"]);

    println!("== without the host, the open port counts as that member");
    run(2, "rm /home/ops/.ssh/authorized_keys");
    operator::apply(lost, 3).mentions(&["E0591", "h2=gone.json"]);
    fs::write(desk().join("gone.json"), "null").unwrap();
    operator::apply(&format!("{lost} --disk h2=gone.json"), 0);
    assert_members(&[1, 4, 5]);
}

/// Empties all hosts, and writes the file for the first of these releases.
pub(crate) fn begin(releases: &[&Program]) {
    (1..=5).for_each(reinstall);
    operator::install();
    operator::export("XDG_CACHE_HOME", desk().join("cache").to_str().unwrap());
    releases.iter().copied().for_each(pack);
    shell(
        "cp ../ca.crt old.crt && openssl pkey -in ../ca.key -aes256 -passout pass:secret -out old.key",
    );
    operator::export("ETCDPLAN_CA_PASSWORD", "secret");

    fs::write(desk().join(TOPOLOGY), FILE).unwrap();
    edit(|topology| topology["install"]["from"] = start_mirror().into());
    pin(releases[0]);
}

/// Serves the operator's archives as GitHub does, with a redirect. Returns the URL.
fn start_mirror() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/download", listener.local_addr().unwrap());
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let head: Vec<_> = BufReader::new(&client)
                .lines()
                .map_while(Result::ok)
                .take_while(|it| !it.is_empty())
                .collect();
            let path = head[0].split(' ').nth(1).unwrap();
            let name = path.rsplit('/').next().unwrap();
            let (status, body) = if path.starts_with("/download/v3.") {
                (format!("302 Found\r\nLocation: /{name}"), Vec::new())
            } else {
                ("200 OK".to_owned(), fs::read(desk().join(name)).unwrap())
            };
            // One write: a client may hang up as soon as it has seen the redirect.
            let length = body.len();
            let head = format!(
                "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n"
            );
            client.write_all(&[head.into_bytes(), body].concat()).unwrap();
        }
    });
    url
}

impl Applies {
    fn apply(self, more: &str) -> Output {
        self.run(&format!("apply -f {TOPOLOGY} --yes {more}"), &operator::hosts())
    }

    fn run(self, line: &str, hosts: &[usize]) -> Output {
        if let Self::Undisturbed = self {
            return etcdplan(line, 0);
        }

        for &host in hosts {
            write(host, "/usr/local/sbin/mv", HOLDING_MV);
            run(host, "chmod +x /usr/local/sbin/mv && rm -f /run/held");
        }
        let mut kills = 0;
        loop {
            // The lock of each killed run would only have to expire.
            let mut attempt = Run::start(&format!("{line} --lock none"));
            let is_holding = || hosts.iter().any(|&host| run(host, "ls /run").contains("holding"));
            if wait_for("a write", || {
                if attempt.has_ended() { Some(true) } else { is_holding().then_some(false) }
            }) {
                assert!(kills > 0, "nothing was written");
                return attempt.finish().expect(0);
            }
            drop(attempt);
            for &host in hosts {
                run(host, "rm -f /run/holding");
            }
            kills += 1;
        }
    }
}

pub(crate) fn set_members(hosts: &[usize]) {
    let entry = |&host: &usize| -> Value {
        serde_yaml::from_str(&format!("{{ name: h{host}, address: {} }}", address(host))).unwrap()
    };
    edit(|topology| topology["members"] = hosts.iter().map(entry).collect());
}

/// Signs a host's certificates again, so that they end after this many days.
fn set_days_left(host: usize, days: &str) {
    for path in CERTIFICATES {
        fs::write(desk().join("own.crt"), run(host, &format!("cat {path}"))).unwrap();
        write(host, path, &signed("own.crt", "old.crt", "../ca.key", days));
    }
}

/// Returns a certificate like this one, from another CA or with another end.
fn signed(certificate: &str, ca: &str, ca_key: &str, days: &str) -> String {
    shell(&format!(
        "openssl x509 -in {certificate} -signkey {ca_key} -x509toreq -copy_extensions copy -ext subjectAltName,extendedKeyUsage >own.csr
        openssl x509 -in {certificate} -noout -pubkey >own.pub
        openssl x509 -req -in own.csr -force_pubkey own.pub -copy_extensions copy -CA {ca} -CAkey {ca_key} -days {days}"
    ))
}

/// The certificate that a member shows to its clients, as text.
fn shown(host: usize) -> String {
    shell(&format!(
        "openssl s_client -connect {}:2379 </dev/null | openssl x509 -noout -text",
        address(host)
    ))
}

fn shell(command: &str) -> String {
    succeed(Command::new("sh").args(["-c", command]).current_dir(desk()))
}
