//! A second game day: incidents from public reports, most of them after a repair that went wrong. The helps of `doctor`
//! are followed word for word, and must lead to a healthy cluster with all its keys and its TLS.

use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;

use crate::bed::{address, folder, run, wait_for};
use crate::cluster::{await_health, etcdctl, make_leader};
use crate::game_day::{FUNCTIONS, chosen, doctor};
use crate::layouts::Layout;
use crate::operator::{self, Run, TOPOLOGY};
use crate::recovery::{assert_has, name_the_cluster, put};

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

const INCIDENTS: &[Incident] = &[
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
            (4, "systemd-run -q --unit leak -p LimitNOFILE=4096 bash -c 'for i in $(seq 1000); do exec {fd}<>/dev/tcp/10.77.0.12/2379; done; sleep infinity'; sleep 4"),
        ],
        by_hand: &[(4, "systemctl stop leak"), (2, "drop_in")],
    },
    Incident {
        name: "second-member-typo",
        cause: "notJoined",
        says: &["has never started", "etcdplan recover"],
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
        run(*host, &format!("{FUNCTIONS}{MORE_FUNCTIONS}DATA={data} FILE={file}\n{script}"));
    };
    incident.breaks.iter().for_each(on_host);
    let checkup = doctor("--hosts");
    let finding = &checkup["findings"][0];
    println!("{finding:#}");
    let causes = checkup["causes"].as_array().into_iter().flatten();
    assert_eq!(causes.map(|it| &it["cause"]).collect::<Vec<_>>(), [incident.cause]);
    for words in incident.says {
        assert!(finding.to_string().contains(words), "{words}");
    }

    if incident.name == "never-added" {
        let config = folder().join("ssh/config");
        let from = |host| {
            format!("doctor --from-host {} --ssh-config {}", address(host), config.display())
        };
        Run::start(&from(1)).finish().mentions(&["W0734"]);
        Run::start(&from(2)).finish().mentions(&["h2 cannot join"]);
    }

    incident.by_hand.iter().for_each(on_host);
    let helps = finding["help"].as_array().unwrap().iter().filter_map(Value::as_str);
    helps.take_while(|help| !help.starts_with("or, ")).for_each(follow);
    operator::hosts().into_iter().for_each(await_health);
    wait_for("all connections", || {
        (Run::start(&format!("status -f {TOPOLOGY}")).finish().code == Some(0)).then_some(())
    });
}

/// Does all that a help has in backticks.
fn follow(help: &str) {
    let codes: Vec<_> = help.split('`').skip(1).step_by(2).collect();
    let host = || (1..=5).find(|host| codes.contains(&&*address(*host))).expect(help);
    match codes[..] {
        ["force-new-cluster", file, _] => drop(run(host(), &format!("sed -i /FORCE_NEW/d {file}"))),
        ["members", entry] if entry.starts_with("- ") => operator::edit(|file| {
            let entries: Vec<_> = serde_yaml::from_str(entry).unwrap();
            file["members"].as_sequence_mut().unwrap().extend::<Vec<serde_yaml::Value>>(entries);
        }),
        ["members", _, "data: inPlace"] => {
            operator::edit_member(2, |entry| entry["data"] = "inPlace".into());
        }
        ["policy.allowEvenVoters: true"] => {
            operator::edit(|file| file["policy"]["allowEvenVoters"] = true.into());
        }
        [.., command] if command.starts_with("sudo ") => {
            run(host(), command);
            // `kill` returns before the process has ended.
            sleep(Duration::from_secs(command.contains("kill").into()));
        }
        [.., command] if command.starts_with("etcdplan ") => {
            let line = command.replace("etcdplan ", "").replace("FILE", TOPOLOGY);
            if line.starts_with("apply") {
                operator::etcdplan(&format!("{line} --yes"), 0);
                return;
            }
            operator::etcdplan(&format!("{line} -o recovery.json"), 0);
            let lost = line.split(" --lost ").skip(1).flat_map(|name| [" --confirm-lost ", name]);
            let apply = format!("apply recovery.json --yes{}", lost.collect::<String>());
            name_the_cluster(&operator::etcdplan(&apply, 0).all);
        }
        _ => {}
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
