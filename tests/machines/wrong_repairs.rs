//! A second game day: incidents from public reports, most of them after a repair that went wrong. The helps of `doctor`
//! are followed word for word, and must lead to a healthy cluster with all its keys and its TLS.

use std::fs;
use std::process::Command;

use crate::bed::{address, folder, reboot, run, run_with_input, succeed, wait_for, write};
use crate::cluster::{await_health, etcdctl, make_leader};
use crate::game_day::{FUNCTIONS, chosen, doctor, record};
use crate::hints;
use crate::layouts::Layout;
use crate::operator::{self, Run, TOPOLOGY};
use crate::recovery::{assert_has, put};

struct Incident {
    name: &'static str,
    /// What `doctor` must call it, and words that it must say.
    cause: &'static str,
    says: &'static [&'static str],
    /// Scripts with their hosts, in order.
    breaks: &'static [(usize, &'static str)],
    /// What a person does about a help that has no command.
    by_hand: &'static [(usize, &'static str)],
}

const ADD_H4: &str = "change add h4 --peer-urls https://10.77.0.14:2380";
const READD_H2: &str =
    "change remove $(id_of 2); change add h2 --peer-urls https://10.77.0.12:2380";
const WIPE: &str = "systemctl stop etcd; rm -r $DATA/member";
/// Its input is the data of h3.
const UNPACK: &str = "base64 -d | tar -C $DATA -xz; chown -R etcd: $DATA; systemctl start etcd";
/// The same as a new `ETCD_DATA_DIR`, except that the later incidents find the data at the usual path.
const LEAVE_DATA: &str = "systemctl stop etcd; mkdir $DATA-before; mv $DATA/member $DATA-before";
const EXPIRE_CA: &str = "cat /root/expired.crt >/etc/etcd/ca.crt; restart";
const RENEW_CA: &str = "cat /root/valid.crt >/etc/etcd/ca.crt; restart";

/// With `BLESS=1`, their evidence is saved for `tests/fast/outages.rs`.
const RECORDED: [&str; 4] =
    ["data-dir-changed", "start-timeout", "data-copied-from-peer", "copy-votes-for-its-peer"];

const INCIDENTS: &[Incident] = &[
    // It comes first, while the settings still give the members their present ids.
    Incident {
        name: "data-dir-changed",
        cause: "unusedData",
        says: &["/var/lib/etcd/default/member`", "/var/lib/etcd/default-before/member`"],
        breaks: &[
            (1, LEAVE_DATA),
            (2, LEAVE_DATA),
            (3, LEAVE_DATA),
            (1, "restart"),
            (2, "restart"),
            (3, "systemctl start etcd; etcdctl_on 3 put key/lost value"),
        ],
        by_hand: &[],
    },
    Incident {
        name: "start-timeout",
        cause: "startTimeout",
        says: &["`TimeoutStartSec` is 1ms", "reboot"],
        // systemd's timers are coarse, so a start can get through.
        breaks: &[(2, "rm -rf /run/systemd/system/etcd.service.d; drop_in 'TimeoutStartSec=1ms\nRestart=no\nStartLimitInterval=0'
                       while systemctl restart etcd; do :; done")],
        by_hand: &[],
    },
    // The leader takes the copy's log for that of h3, which crashes either of them. These are the two outcomes.
    Incident {
        name: "data-copied-from-peer",
        cause: "copiedData",
        says: &["has the data of h3", "--replace h2`"],
        breaks: &[
            (2, WIPE),
            (3, "systemctl kill -s STOP etcd"),
            (2, UNPACK),
            (2, "systemctl kill -s KILL etcd; systemctl stop etcd"),
            (1, "systemctl kill -s KILL etcd; restart"),
            (3, "systemctl kill -s CONT etcd; until etcdctl_on 3 get health; do sleep 1; done"),
            (1, "systemctl start etcd"),
        ],
        by_hand: &[],
    },
    Incident {
        name: "copy-votes-for-its-peer",
        cause: "stopped copiedData",
        says: &["h3 is stopped", "--restart h3`"],
        breaks: &[(2, WIPE), (3, "systemctl stop etcd"), (2, UNPACK)],
        by_hand: &[],
    },
    Incident {
        name: "ca-expired",
        cause: "certificates",
        says: &["/etc/etcd/ca.crt", "expired"],
        breaks: &[(1, EXPIRE_CA), (2, EXPIRE_CA), (3, EXPIRE_CA)],
        by_hand: &[(1, RENEW_CA), (2, RENEW_CA), (3, RENEW_CA)],
    },
    Incident {
        name: "readded-old-data",
        cause: "oldData",
        says: &["was added again"],
        breaks: &[(1, READD_H2), (2, "set_variable INITIAL_CLUSTER_STATE existing; restart")],
        by_hand: &[],
    },
    Incident {
        name: "forced-new-cluster",
        cause: "split",
        says: &["h1 and h3 may have acknowledged writes", "or, to keep the data of h2"],
        breaks: &[
            (2, "systemctl stop etcd"),
            (1, "etcdctl_h1 put key/later value"),
            (2, "set_variable FORCE_NEW_CLUSTER true; restart; sleep 4"),
        ],
        by_hand: &[],
    },
    Incident {
        name: "joined-as-new",
        cause: "ownCluster",
        says: &["h4 was added", "`ETCD_INITIAL_CLUSTER_STATE` is `new`"],
        breaks: &[
            (1, ADD_H4),
            (4, "set_variable INITIAL_CLUSTER $(first 1 2 3 4); set_variable INITIAL_ADVERTISE_PEER_URLS https://10.77.0.14:2380
                 set_variable ADVERTISE_CLIENT_URLS https://10.77.0.14:2379; restart"),
        ],
        by_hand: &[],
    },
    Incident {
        name: "readded-with-a-short-list",
        cause: "notJoined",
        says: &["lacks `https://10.77.0.13:2380`"],
        breaks: &[
            (2, WIPE),
            (1, READD_H2),
            (2, "set_variable INITIAL_CLUSTER $(first 1 2); set_variable INITIAL_CLUSTER_STATE existing; restart"),
        ],
        by_hand: &[],
    },
    Incident {
        name: "never-added",
        cause: "notAdded",
        says: &["which no member has"],
        breaks: &[
            (2, WIPE),
            (1, "change remove $(id_of 2)"),
            (2, "set_variable INITIAL_CLUSTER_STATE existing; restart"),
        ],
        by_hand: &[],
    },
    Incident {
        name: "readded-with-a-typo",
        cause: "notJoined",
        says: &["https://10.77.0.21:2380", "tries to join as `https://10.77.0.12:2380`"],
        breaks: &[
            (2, WIPE),
            (1, "change remove $(id_of 2); change add h2 --peer-urls https://10.77.0.21:2380"),
            (2, "set_variable INITIAL_CLUSTER_STATE existing; restart"),
        ],
        by_hand: &[],
    },
    Incident {
        name: "updated-with-a-typo",
        cause: "otherAddress",
        says: &["its peers look for it at `https://10.77.0.21:2380`"],
        breaks: &[(1, "change update $(id_of 2) --peer-urls https://10.77.0.21:2380"), (2, "restart; sleep 6")],
        by_hand: &[],
    },
    Incident {
        name: "alone-with-a-write",
        cause: "split",
        says: &["h2 may have acknowledged writes", "to keep the data of h1 and h3"],
        breaks: &[
            (2, WIPE),
            (2, "set_variable INITIAL_CLUSTER $(first 2); set_variable INITIAL_CLUSTER_STATE new; restart
                 etcdctl_on 2 put own write"),
        ],
        by_hand: &[],
    },
    Incident {
        name: "shadowed-flag",
        cause: "settings",
        says: &["correct `/etc/systemd/system/etcd.service.d/incident.conf`"],
        breaks: &[(2, "drop_in 'ExecStart=\nExecStart=/usr/bin/etcd --name=${ETCD_NAME} --data-dir=${ETCD_DATA_DIR}'; restart")],
        by_hand: &[(2, "drop_in")],
    },
    Incident {
        name: "run-by-hand",
        cause: "runByHand",
        says: &["sudo kill", "chown"],
        breaks: &[(2, "systemctl stop etcd; systemd-run -q --scope --unit by-hand setsid -f etcd --data-dir $DATA >/root/log 2>&1; sleep 3; restart")],
        by_hand: &[],
    },
    Incident {
        name: "leaked-connections",
        cause: "openFiles",
        says: &["of 1024 files open", "LimitNOFILE"],
        breaks: &[
            (2, "drop_in LimitNOFILE=1024; systemctl restart etcd"),
            // etcd ends a connection without a TLS handshake after 10 s, so the leak must keep its backlog filled.
            (4, "systemd-run -q --unit leak -p LimitNOFILE=4096 bash -c 'while :; do
                   (for i in $(seq 1000); do exec {fd}<>/dev/tcp/10.77.0.12/2379; done; sleep 24) & sleep 6
                 done'; sleep 4"),
        ],
        by_hand: &[(4, "systemctl stop leak"), (2, "drop_in")],
    },
    Incident {
        name: "second-member-typo",
        cause: "notJoined",
        says: &["has never started", "--lost"],
        breaks: &[
            (1, "change remove $(id_of 3); change remove $(id_of 2); change add h2 --peer-urls https://10.77.0.21:2380"),
            (3, WIPE),
            (2, WIPE),
            (2, "set_variable INITIAL_CLUSTER $(first 1 2); set_variable INITIAL_CLUSTER_STATE existing; restart"),
        ],
        by_hand: &[],
    },
    Incident {
        name: "names-gone",
        cause: "names",
        says: &["resolve on every host"],
        breaks: &[
            (1, "for n in 1 2 3; do change update $(id_of $n) --peer-urls https://h$n:2380; done"),
            (1, "echo 127.0.0.1 localhost >/etc/hosts; restart"),
            (2, "echo 127.0.0.1 localhost >/etc/hosts; restart"),
            (3, "echo 127.0.0.1 localhost >/etc/hosts; restart; sleep 6"),
        ],
        by_hand: &[(1, "name_hosts"), (2, "name_hosts"), (3, "name_hosts")],
    },
];

const MORE_FUNCTIONS: &str = r#"
set_variable() { sed -i "/^ETCD_$1=/d" $FILE; echo "ETCD_$1=$2" >>$FILE; }
first() { for n; do echo h$n=https://10.77.0.1$n:2380; done | paste -sd ,; }
name_hosts() { for n in 1 2 3; do echo 10.77.0.1$n h$n; done >>/etc/hosts; }
id_of() { etcdctl_h1 member list | grep ", h$1, " | cut -d , -f 1; }
etcdctl_on() { host=$1; shift; etcdctl --endpoints https://10.77.0.1$host:2379 --command-timeout 60s --cacert /etc/etcd/ca.crt --cert /etc/etcd/server.crt --key /etc/etcd/server.key "$@"; }
# etcd changes no member while the connections between the others are new.
change() { for _ in $(seq 30); do etcdctl_h1 member "$@" && return; sleep 1; done; false; }
"#;

/// `INCIDENTS='run-by-hand names-gone'` plays only those.
pub(crate) fn story(layout: &Layout) {
    operator::adopt();
    put("first");
    hand_out_ca_certificates();
    let mut keys = vec!["first"];
    for incident in chosen(INCIDENTS, |it| it.name) {
        println!("== {}", incident.name);
        make_leader(1, &[1, 2, 3]);
        keys.extend((incident.name == "forced-new-cluster").then_some("later"));
        play(layout, incident);
        assert_has(&keys);
        operator::hosts().into_iter().for_each(assert_demands_a_certificate);
        if operator::hosts().contains(&4) {
            operator::edit(|file| drop(file["members"].as_sequence_mut().unwrap().pop()));
            operator::apply("", 0);
        }
    }
}

fn play(layout: &Layout, incident: &Incident) {
    let on_host = |(host, script): &(usize, &str)| {
        let (data, file) = (layout.data_dir, layout.file);
        let script = format!("{FUNCTIONS}{MORE_FUNCTIONS}DATA={data} FILE={file}\n{script}");
        if script.ends_with(UNPACK) {
            let archive = folder().join("data.tar.gz.base64");
            fs::write(&archive, run(3, &format!("tar -C {data} -cSz member | base64"))).unwrap();
            return run_with_input(*host, &script, &archive);
        }
        run(*host, &script);
    };
    incident.breaks.iter().for_each(on_host);
    let checkup = doctor("--hosts");
    let finding = &checkup["findings"][0];
    println!("{finding:#}");
    let causes = checkup["causes"].as_array().into_iter().flatten();
    let causes: Vec<_> = causes.filter_map(|it| it["cause"].as_str()).collect();
    assert_eq!(causes.join(" "), incident.cause);
    for words in incident.says {
        assert!(finding.to_string().contains(words), "{words}");
    }

    let config = folder().join("ssh/config");
    let from =
        |host| format!("doctor --from-host {} --ssh-config {}", address(host), config.display());
    if incident.name == "never-added" {
        Run::start(&from(1)).finish().mentions(&["W0734"]);
        Run::start(&from(2)).finish().mentions(&["h2 cannot join"]);
    }

    if RECORDED.contains(&incident.name) {
        record(layout, incident.name, &checkup);
        Run::start(&from(2)).finish().mentions(incident.says);
    }
    let told = Run::start(&format!("doctor -f {TOPOLOGY} --hosts --window 1s")).finish();
    let repair: &dyn Fn() = &|| incident.by_hand.iter().for_each(on_host);
    hints::follow(&told, (!incident.by_hand.is_empty()).then_some(repair));
    if incident.name == "start-timeout" {
        reboot(2);
        await_health(2);
        assert_eq!(run(2, "systemctl show etcd -P TimeoutStartUSec").trim(), "infinity");
    }
}

/// Gives each host an expired certificate of the CA, and a valid one.
fn hand_out_ca_certificates() {
    let mut openssl = Command::new("openssl");
    openssl.args("x509 -in ca.crt -signkey ca.key -days 0".split(' ')).current_dir(folder());
    let expired = succeed(&mut openssl) + "\n";
    for host in 1..=3 {
        write(host, "/root/expired.crt", &expired);
        run(host, "cp /etc/etcd/ca.crt /root/valid.crt");
    }
}

fn assert_demands_a_certificate(host: usize) {
    wait_for("a read", || etcdctl(host, &["get", "health"]));
    for scheme in ["http", "https"] {
        let mut stranger = Command::new(folder().join("etcdctl"));
        stranger.args(["--endpoints", &format!("{scheme}://{}:2379", address(host))]);
        stranger.args([
            "--insecure-skip-tls-verify",
            "--command-timeout",
            "300ms",
            "get",
            "key/first",
        ]);
        let answer = stranger.output().unwrap();
        assert!(!answer.status.success(), "h{host} answers over {scheme} without a certificate");
    }
}
