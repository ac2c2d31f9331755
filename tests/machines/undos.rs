//! After an undo, each host is as it was, or the output or `docs/reference/hosts.md` names the difference.

use std::collections::{BTreeMap, BTreeSet};

use crate::bed::{self, address, write};
use crate::cluster::{endpoint, leader, process};
use crate::convergence::running;
use crate::layouts::{Layout, QUOTA, RAISED_QUOTA};
use crate::moves::send;
use crate::operator::{self, apply, assert_no_changes, edit, edit_member, set_variable};

/// Prints one line for each file, unit and listener: what it is called, a tab, and its state. etcd's own writes to its
/// data count only as that directory.
const RECORD: &str = r#"
find /etc /run/systemd/system /var/lib/etcdplan -type f -not -path '/etc/ssl/*' -exec sha256sum {} + 2>/dev/null |
  sed -E 's/^(\S+)  (.*)/\2\t\1/'
find /var/lib/etcd -name 'member*' -prune -printf '%p\tthere\n'
printf 'etcd.service\t%s %s\n' "$(systemctl is-enabled etcd)" "$(systemctl is-active etcd)"
ss -Hltnp | awk '/"etcd"/ { print $4 "\tlistens" }'
"#;

type HostRecord = BTreeMap<String, String>;

pub(crate) fn run(_: &Layout) {
    operator::adopt();
    undo("a setting", || {
        set_variable("ETCD_QUOTA_BACKEND_BYTES", &RAISED_QUOTA.to_string());
        apply("", 0).all
    });
    undo("a listener", || listen_on(&[&endpoint(2), "https://127.0.0.1:12379"]));
    let before = process(2);
    undo("a listener that the host has", || listen_on(&[&endpoint(2), "https://127.0.0.1:2379"]));
    assert_eq!(process(2), before);
    damaged_originals();

    undo("a failed join", a_failed_join);
    undo("a half-done move", a_half_done_move);
    undo("a replacement", || {
        operator::replace(3, 5);
        apply("", 0).all
    });
}

/// Makes a change, reverts the file, and compares all hosts. `change` returns its output.
fn undo(what: &str, change: impl FnOnce() -> String) {
    let (file, before) = (operator::topology(), record());
    let mut output = change();
    edit(|topology| *topology = file);
    output += &apply("", 0).all;
    assert_no_changes();

    let output = output.replace([' ', '\n', '`'], "");
    for (host, (before, after)) in (1..).zip(before.iter().zip(record())) {
        let names: BTreeSet<_> = before.keys().chain(after.keys()).collect();
        for name in names.into_iter().filter(|name| before.get(*name) != after.get(*name)) {
            println!("after the undo of {what}, h{host} differs in {name}");
            assert!(is_named(&output, host, name), "{what}: the output lacks {name} on h{host}");
        }
    }
}

/// Whether the manual lists a file, or the output names the host, and the thing itself or the directory that has it.
fn is_named(output: &str, host: usize, name: &str) -> bool {
    let (folder, file) = name.rsplit_once('/').unwrap_or((name, name));
    let has_its_folder = folder.starts_with("/var/lib/") && output.contains(folder);
    let is_copy = file == "member.partial" && output.contains(file);
    let is_in_manual = (file.starts_with('.') && file.rsplit('.').next() == Some("old"))
        || file == "zz-long-start.conf"
        || name.starts_with("/var/lib/etcdplan/originals/");
    is_in_manual
        || (output.contains(&address(host)) && (output.contains(name) || has_its_folder || is_copy))
}

fn record() -> Vec<HostRecord> {
    let of_host = |host| {
        let lines = bed::run(host, RECORD);
        let pairs = lines.lines().filter_map(|line| line.split_once('\t'));
        pairs.map(|(name, state)| (name.to_owned(), state.to_owned())).collect()
    };
    (1..=5).map(of_host).collect()
}

fn listen_on(urls: &[&str]) -> String {
    edit_member(2, |member| member["host"]["listenClientURLs"] = urls.into());
    apply("", 0).all
}

/// The cluster's copy replaces a damaged file. Without the file, the revert is refused until the setting has a value.
fn damaged_originals() {
    let file = operator::topology();
    let set_quota = |bytes: String| {
        edit_member(2, |member| member["host"]["env"]["ETCD_QUOTA_BACKEND_BYTES"] = bytes.into());
        apply("", 0);
    };
    let raise_then = |damage: &str, exit: i32, code: &str| {
        set_quota(RAISED_QUOTA.to_string());
        bed::run(2, &format!("{damage} /var/lib/etcdplan/originals/*.json"));
        edit(|topology| *topology = file.clone());
        apply("", exit).mentions(&[code, &QUOTA.to_string()]);
        running(2, "quota-backend-bytes")
    };
    assert_eq!(raise_then("truncate -s 20", 0, "W0313"), Some(QUOTA.to_string()));
    assert_eq!(raise_then("rm", 3, "E0218"), Some(RAISED_QUOTA.to_string()));
    set_quota(QUOTA.to_string());
    assert_eq!(running(2, "quota-backend-bytes"), Some(QUOTA.to_string()));
}

/// The new member's unit fails just after its start.
fn a_failed_join() -> String {
    edit(|topology| {
        let (peer, client) = (format!("https://{}:2380", address(4)), endpoint(4));
        let entry = format!("{{ name: h4, peerURLs: ['{peer}'], clientURLs: ['{client}'] }}");
        topology["members"].as_sequence_mut().unwrap().push(serde_yaml::from_str(&entry).unwrap());
        topology["policy"]["allowEvenVoters"] = true.into();
    });
    let drop_in = "/etc/systemd/system/etcd.service.d/fails.conf";
    write(4, drop_in, "[Service]\nRestart=no\nExecStartPost=/bin/false\n");
    bed::run(4, "systemctl daemon-reload");
    let output = apply("--step-timeout 30s", 5).all;
    bed::run(4, &format!("rm {drop_in} && systemctl daemon-reload"));
    output
}

/// The copy fails while the member is down, so it is started again on its old host.
fn a_half_done_move() -> String {
    let follower = (1..=3).find(|host| *host != leader(&[1, 2, 3])).unwrap();
    send(follower, 5);
    write(5, "/usr/local/sbin/chown", "#!/bin/sh\nexit 1\n");
    bed::run(5, "chmod +x /usr/local/sbin/chown");
    let output = apply("", 5).all;
    bed::run(5, "rm /usr/local/sbin/chown");
    output
}
