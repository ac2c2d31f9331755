//! Ways to take a saved plan to its end. No run has the journal of the one before.

use std::fs;

use serde_json::Value;

use crate::bed::run;
use crate::cuts::{next_trap, set_traps};
use crate::operator::{Output, Run, desk, etcdplan};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Pace {
    AtOnce,
    /// It is stopped after every step. Before that, etcdplan and its script are killed inside each step on a host.
    Interrupted,
}

impl Pace {
    /// Applies a plan on these hosts, and returns the output of the last run.
    pub(crate) fn apply(self, plan: &str, more: &str, hosts: &[usize]) -> Output {
        let line = format!("apply {plan} --yes {more}");
        if self == Self::Interrupted {
            interrupt(plan, &line, hosts);
        }
        forget_journal();
        etcdplan(&line, 0)
    }
}

fn interrupt(plan: &str, line: &str, hosts: &[usize]) {
    let saved: Value = serde_json::from_slice(&fs::read(desk().join(plan)).unwrap()).unwrap();
    let steps = saved["steps"].as_array().unwrap();
    for host in hosts {
        set_traps(*host);
        run(*host, "cd /usr/local/sbin; rm base64 sync");
    }
    let (mut kills, mut on_hosts) = (0, 0);
    for step in steps {
        let has_work = step["by"] == "driver" && !is_rename_of_nothing(step);
        on_hosts += usize::from(has_work);
        // A killed run would hold the cluster's lock for 15 s.
        let line = format!("{line} --lock none --until {}", step["id"]);
        if let Some(output) = run_once(&line, hosts, has_work) {
            output.expect(0);
        } else {
            kills += 1;
            run_once(&line, hosts, false).unwrap().expect(0);
        }
    }
    for host in hosts {
        run(*host, "cd /usr/local/sbin; rm mv systemctl");
    }
    println!(
        "== {plan}: stopped after {} steps, killed in {kills} of {on_hosts} on hosts",
        steps.len()
    );
    assert_eq!(kills, on_hosts, "a step on a host has made no call that is trapped");
}

/// A host whose unit may start etcd gets the step `putAside` even if it has no data.
fn is_rename_of_nothing(step: &Value) -> bool {
    let host = || step["member"].as_str().unwrap()[1..].parse().unwrap();
    step["kind"] == "putAside" && run(host(), "find /var/lib -maxdepth 4 -name member").is_empty()
}

/// If it `kills`, that happens before the first call that renames a file, or starts or stops a unit, and that no
/// earlier run has made. `None`: it was killed.
fn run_once(line: &str, hosts: &[usize], kills: bool) -> Option<Output> {
    forget_journal();
    let mut apply = Run::start(line);
    while let Some((host, session)) = next_trap(&mut apply, hosts) {
        let call = run(host, "cat /run/trapped");
        let is_decisive = [" mv ", " stop ", "start "].iter().any(|word| call.contains(word));
        let is_killed = kills && is_decisive && !call.contains(".part");
        if is_killed {
            apply.kill();
            let tree = "tree() { for child in $(pgrep -P $1); do tree $child; done; echo $1; }";
            run(host, &format!("{tree}; kill -KILL $(tree {session}) || true"));
        }
        run(host, "rm /run/trapped");
        if is_killed {
            return None;
        }
    }
    Some(apply.finish())
}

fn forget_journal() {
    let _ = fs::remove_dir_all(desk().join("state"));
}
