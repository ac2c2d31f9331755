//! A game day: h2 is broken in one way after another. `doctor` must name the cause, and its remedy must lead back to a
//! healthy cluster with all its keys. With `BLESS=1`, the evidence is saved for `tests/fast/outages.rs`.

use std::process::Command;
use std::{env, fs};

use serde_json::{Value, json};

use crate::bed::{address, folder, run, wait_for};
use crate::cluster::{etcdctl, process, processes, status};
use crate::hints;
use crate::layouts::{COMPOSE, DEBIAN, Layout, STATIC_PODS};
use crate::operator::{self, Run, TOPOLOGY, desk};
use crate::recovery::{assert_has, put};

struct Incident {
    name: &'static str,
    /// What `doctor` must call it.
    cause: &'static str,
    hosts: &'static [usize],
    /// A script for each of those hosts. `$DATA` is the data directory, and `$FILE` has the settings.
    breaks: &'static str,
    /// What a person does about a help that has no command.
    by_hand: &'static str,
}

const fn on_h2(
    name: &'static str,
    cause: &'static str,
    breaks: &'static str,
    by_hand: &'static str,
) -> Incident {
    Incident { name, cause, hosts: &[2], breaks, by_hand }
}

const RESTORE_SETTINGS: &str = "cp /root/settings $FILE";

const ON_A_UNIT: &[Incident] = &[
    on_h2("stopped", "stopped", "systemctl stop etcd", ""),
    on_h2("typo", "settings", "echo ETCD_QUOTA_BACKEND_BYTES=8GB >>$FILE; restart", RESTORE_SETTINGS),
    on_h2("unknown-flag", "settings", "echo DAEMON_ARGS=--snapshot-cuont=5 >>$FILE; restart", RESTORE_SETTINGS),
    on_h2("no-settings", "settings", "rm $FILE; restart", "cp /root/settings $FILE; restart"),
    on_h2("masked", "supervisor", "ln -sf /lib/systemd/system/etcd.service /etc/systemd/system/etcd2.service; systemctl mask --now etcd", ""),
    on_h2("broken-unit", "supervisor", "systemctl stop etcd; drop_in ExecStart=/usr/bin/etcd", "drop_in"),
    on_h2("no-environment-file", "supervisor", "drop_in EnvironmentFile=/etc/etcd/more.env; restart", "drop_in"),
    on_h2(
        "no-inodes",
        "fullDisk",
        "systemctl stop etcd; mv $DATA /root/data; mkdir $DATA; mount -t tmpfs -o size=400m,nr_inodes=40,mode=700,uid=etcd disk $DATA
         mv /root/data/member $DATA; rmdir /root/data; for n in $(seq 40); do touch $DATA/$n || break; done",
        "mv $DATA/member /root; umount $DATA; chown etcd $DATA; chmod 700 $DATA; mv /root/member $DATA",
    ),
    on_h2("no-program", "program", "mv /usr/bin/etcd /root; restart", "mv /root/etcd /usr/bin"),
    on_h2("owned-by-root", "rights", "systemctl stop etcd; chown -R root: /var/lib/etcd; chmod 700 /var/lib/etcd; restart", ""),
    on_h2(
        "disk-full",
        "fullDisk",
        "systemctl stop etcd; mv $DATA /root/data; mkdir $DATA; mount -t tmpfs -o size=400m,mode=700,uid=etcd disk $DATA
         mv /root/data/member $DATA; rmdir /root/data; cat /dev/zero >$DATA/filler || restart
         for _ in $(seq 30); do head -c 600000 /dev/zero | base64 | etcdctl_h1 put large || true; done",
        "etcdctl_h1 del large; etcdctl_h1 compact $(etcdctl_h1 get x -w fields | sed -n 's/.*Revision. : //p')
         mv $DATA/member /root; umount $DATA; chown etcd $DATA; chmod 700 $DATA; mv /root/member $DATA",
    ),
    on_h2(
        "read-only",
        "unwritableDisk",
        "systemctl stop etcd; mount --bind $DATA $DATA; mount -o remount,bind,ro $DATA; restart",
        "umount $DATA",
    ),
    on_h2(
        "unmounted",
        "mount",
        "systemctl stop etcd; mv $DATA /srv/disk; mkdir $DATA; echo /srv/disk $DATA none bind,nofail >>/etc/fstab",
        "",
    ),
    on_h2("damaged-database", "damagedData", "systemctl stop etcd; scramble $DATA/member/snap/db 0; restart", ""),
    // This hits a URL inside an entry. A fixed offset may hit the length of a record, and etcd then truncates the log.
    on_h2(
        "damaged-log",
        "damagedData",
        "systemctl stop etcd; wal=$(ls $DATA/member/wal/*.wal | tail -n 1); url=$(grep -abo -m 1 https $wal)
         printf XXXX | dd of=$wal bs=1 seek=${url%%:*} conv=notrunc; restart",
        "",
    ),
    on_h2("deleted-data", "missingData", "systemctl stop etcd; rm -r $DATA/member; restart", ""),
    on_h2("unreadable-key", "certificates", "cp -a /etc/etcd/server.key /root; chown root: /etc/etcd/server.key; chmod 600 /etc/etcd/server.key; restart", "cp -a /root/server.key /etc/etcd"),
    on_h2(
        "port-taken",
        "address",
        "systemctl stop etcd; systemd-run --unit squatter systemd-socket-activate -a -l 2380 true; sleep 1; restart",
        "systemctl stop squatter",
    ),
    on_h2("listens-elsewhere", "address", "echo ETCD_LISTEN_PEER_URLS=https://127.0.0.1:2380 >>$FILE; restart", RESTORE_SETTINGS),
    on_h2(
        "firewall",
        "network",
        "ip rule add dport 2380 blackhole; ip rule add sport 2380 blackhole",
        "ip rule del dport 2380; ip rule del sport 2380",
    ),
    on_h2("frozen", "frozen", "pkill -STOP -x etcd", ""),
    on_h2("killed", "killed", "drop_in Restart=no; pkill -KILL -x etcd", ""),
    on_h2("no-memory", "memory", "drop_in LimitAS=200M; restart", "drop_in"),
    on_h2("failing-wrapper", "unknown", "drop_in \"ExecStartPre=/bin/sh -c 'echo vault refuses TOKEN=hunter2; exit 1'\"; restart", "drop_in"),
    // etcd removes no member while the connections between the others are new.
    on_h2("removed", "removed", "for _ in $(seq 60); do etcdctl_h1 member remove $MEMBER && break; sleep 0.5; done", ""),
    on_h2(
        "restored-by-hand",
        "otherCluster",
        "systemctl stop etcd; etcdctl_h1 snapshot save /root/saved; rm -r $DATA/member
         $(command -v etcdutl || echo etcdctl) snapshot restore /root/saved --data-dir /root/new; mv /root/new/member $DATA; chown -R etcd $DATA/; restart",
        "",
    ),
    Incident { hosts: &[1, 2, 3], ..on_h2("all-stopped", "stopped", "systemctl stop etcd", "") },
    Incident {
        hosts: &[1, 2, 3],
        ..on_h2("all-with-a-typo", "settings", "echo ETCD_SNAPSHOT_COUNT=many >>$FILE; restart", RESTORE_SETTINGS)
    },
];

const IN_A_POD: &[Incident] = &[
    on_h2("no-manifest", "stopped", "mv $FILE /root", RESTORE_SETTINGS),
    on_h2(
        "typo",
        "settings",
        "sed -i 's/quota-backend-bytes=.*/quota-backend-bytes=8GB/' $FILE",
        RESTORE_SETTINGS,
    ),
    on_h2(
        "no-key",
        "certificates",
        "mv /etc/kubernetes/pki/etcd/peer.key /root; pkill -x etcd",
        "mv /root/peer.key /etc/kubernetes/pki/etcd",
    ),
    on_h2(
        "damaged-database",
        "damagedData",
        "pkill -STOP -x etcd; scramble $DATA/member/snap/db 0; pkill -KILL -x etcd",
        "",
    ),
];

const IN_A_CONTAINER: &[Incident] = &[
    on_h2("stopped", "stopped", "compose stop etcd", ""),
    on_h2("paused", "frozen", "compose pause etcd", ""),
    on_h2(
        "typo",
        "settings",
        "sed -i 's/4294967296/8GB/' $FILE; compose up -d etcd",
        RESTORE_SETTINGS,
    ),
    on_h2(
        "damaged-database",
        "damagedData",
        "compose stop etcd; scramble $DATA/member/snap/db 0; compose start etcd",
        "",
    ),
];

pub(crate) const FUNCTIONS: &str = r#"set -e
restart() { systemctl restart --no-block etcd; sleep 2; }
scramble() { dd if=/dev/urandom of="$1" bs=4096 seek="$2" count=2 conv=notrunc; }
compose() { docker compose -f "$FILE" "$@"; }
etcdctl_h1() { etcdctl --endpoints https://10.77.0.11:2379 --cacert /etc/etcd/ca.crt --cert /etc/etcd/server.crt --key /etc/etcd/server.key "$@"; }
drop_in() {
  mkdir -p /etc/systemd/system/etcd.service.d
  printf '[Service]\n%s\n' "${1:-}" >/etc/systemd/system/etcd.service.d/incident.conf
  systemctl daemon-reload
}
"#;

/// `INCIDENTS='typo removed'` plays only those.
pub(crate) fn story(layout: &Layout) {
    operator::adopt();
    put("first");
    assert_hosts_are_well();
    let incidents = match *layout {
        DEBIAN => ON_A_UNIT,
        STATIC_PODS => IN_A_POD,
        COMPOSE => IN_A_CONTAINER,
        _ => panic!("no incident is written for {}", layout.name),
    };
    let faults: Vec<_> =
        chosen(incidents, |it| it.name).into_iter().flat_map(|it| play(layout, it)).collect();
    assert_eq!(faults, [""; 0]);
    a_crash_loop_is_reported_until_a_restart();
    if *layout == DEBIAN {
        a_running_member_would_not_come_back(layout);
    }
}

/// The incidents that the variable `INCIDENTS` names, or else all.
pub(crate) fn chosen<T>(all: &[T], name: fn(&T) -> &str) -> Vec<&T> {
    let Ok(names) = env::var("INCIDENTS") else { return all.iter().collect() };
    let find = |wanted| {
        let found = all.iter().find(|incident| name(incident) == wanted);
        found.unwrap_or_else(|| panic!("there is no incident `{wanted}`"))
    };
    names.split(' ').map(find).collect()
}

/// A busy machine may have a slow disk, so only the findings about the hosts count.
pub(crate) fn assert_hosts_are_well() {
    let checkup = doctor("--hosts");
    assert!(checkup["hosts"]["reports"].as_array().unwrap().len() >= 3);
    assert_eq!(codes_about_hosts(&checkup["findings"]), [""; 0], "{:#}", checkup["findings"]);
}

/// Returns what is wrong with the words of `doctor`, so that one run shows that for all incidents.
fn play(layout: &Layout, incident: &Incident) -> Vec<String> {
    println!("== {}", incident.name);
    let variables =
        format!("DATA={} FILE={} MEMBER={:x}", layout.data_dir, layout.file, status(2).id);
    let on_hosts = |script: &str| {
        incident
            .hosts
            .iter()
            .for_each(|host| drop(run(*host, &format!("{FUNCTIONS}{variables}\n{script}"))));
    };
    on_hosts("cp $FILE /root/settings");
    on_hosts(incident.breaks);
    if incident.name != "listens-elsewhere" {
        wait_for("h2 to fail", || {
            etcdctl(2, &["get", "health"])
                .is_none()
                .then_some(())
                .or((incident.name == "restored-by-hand").then_some(()))
        });
    }

    let checkup = doctor("--hosts");
    let causes: Vec<_> =
        checkup["causes"].as_array().into_iter().flatten().map(|it| &it["cause"]).collect();
    assert!(!checkup.to_string().contains("hunter2"));
    record(layout, incident.name, &checkup);

    // As somebody who has no file, and logs in to the broken host.
    let config = folder().join("ssh/config");
    let told =
        Run::start(&format!("doctor --from-host {} --ssh-config {}", address(2), config.display()))
            .finish();
    let headline = checkup["findings"][0]["message"].as_str().unwrap_or_default();
    let faults = [
        (causes != [incident.cause]).then(|| format!("the causes are {causes:?}")),
        (!told.stdout.replace('\n', " ").contains(headline))
            .then(|| format!("with a file: {headline}")),
        (told.stdout.matches("Problem: ").count() != 1)
            .then(|| "it is not the one problem".to_owned()),
        (told.all.lines().filter(|line| !line.starts_with("So far: ")).count() > 15)
            .then(|| "it takes more than 15 lines".to_owned()),
    ];
    let repair: &dyn Fn() = &|| on_hosts(incident.by_hand);
    hints::follow(&told, (!incident.by_hand.is_empty()).then_some(repair));
    assert_has(&["first"]);
    faults.into_iter().flatten().map(|fault| format!("{}: {fault}", incident.name)).collect()
}

/// Both commands catch the member while it is up.
fn a_crash_loop_is_reported_until_a_restart() {
    for _ in 0..3 {
        let old = process(3);
        run(3, &format!("kill -KILL {old}"));
        wait_for("a new process", || processes(3).into_iter().find(|new| *new != old));
        wait_for("h3 to serve", || etcdctl(3, &["get", "health"]));
    }
    operator::etcdplan(&format!("status -f {TOPOLOGY} --hosts"), 0)
        .mentions(&["h3 is in a crash loop"]);

    let checkup = doctor("--hosts");
    let finding = checkup["findings"].as_array().unwrap().iter().find(|it| it["code"] == "W0744");
    let command = finding.unwrap()["help"][0].as_str().unwrap().rsplit('`').nth(1).unwrap();
    assert!(run(3, &format!("{command} 2>&1")).contains("etcdserver"));

    operator::apply("--restart h3", 0);
    assert!(!doctor("--hosts").to_string().contains("W0744"));
}

/// The flag makes these problems, and `status` keeps its exit code.
fn a_running_member_would_not_come_back(layout: &Layout) {
    run(
        2,
        "ip rule add from 10.77.0.12 to 10.77.0.11 sport 2379 blackhole; ip rule add from 10.77.0.12 to 10.77.0.13 sport 2379 blackhole",
    );
    assert!(doctor("--hosts")["findings"].to_string().contains("h2 is running, but a firewall"));
    run(2, "ip rule del sport 2379; ip rule del sport 2379");
    run(3, &format!("echo ETCD_QUOTA_BACKEND_BYTES=8GB >>{}", layout.file));
    run(1, "systemctl disable etcd");
    let checkup = doctor("--hosts");
    assert_eq!(codes_about_hosts(&checkup["findings"]), ["W0520", "W0520"]);
    record(layout, "next-start", &checkup);
    operator::etcdplan(&format!("status -f {TOPOLOGY} --hosts"), 0)
        .mentions(&["h3 would not survive", "8GB"]);
    let config = folder().join("ssh/config");
    let line = format!(
        "doctor --from-host {} --ssh-config {} --format json",
        address(1),
        config.display()
    );
    let implied: Value = serde_json::from_str(&Run::start(&line).finish().stdout).unwrap();
    assert_eq!(codes_about_hosts(&implied["findings"]), [""; 0]);
    assert_eq!(codes_about_hosts(&implied["warnings"]), ["W0520", "W0520"]);
}

pub(crate) fn doctor(flags: &str) -> Value {
    let line = format!("doctor -f {TOPOLOGY} --no-keys --window 1s --format json {flags}");
    let output = Command::new(operator::program())
        .args(line.split(' '))
        .current_dir(desk())
        .envs(operator::environment())
        .output()
        .unwrap();
    serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&output.stderr)))
}

fn codes_about_hosts(findings: &Value) -> Vec<&str> {
    let codes =
        findings.as_array().unwrap().iter().map(|finding| finding["code"].as_str().unwrap());
    codes.filter(|code| ["W0305", "W0510", "W0520", "W0732", "W0733"].contains(code)).collect()
}

pub(crate) fn record(layout: &Layout, name: &str, checkup: &Value) {
    if env::var_os("BLESS").is_some() {
        let path = format!(
            "{}/tests/fast/outages/{}.{name}.json",
            env!("CARGO_MANIFEST_DIR"),
            layout.name
        );
        let cluster = &operator::topology()["cluster"]["id"];
        fs::write(
            path,
            format!("{}\n", json!({ "clusterID": cluster, "evidence": checkup["hosts"] })),
        )
        .unwrap();
    }
}
