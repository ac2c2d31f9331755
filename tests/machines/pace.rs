//! Ways to take a plan to its end: at once, stopped after every step, or killed inside every step on a host.
//! No run has the journal of the one before.

use std::fs;

use crate::bed::run;
use crate::cuts::{next_trap, set_traps};
use crate::operator::{Output, Run, desk, etcdplan};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Pace {
    AtOnce,
    StepByStep,
    /// At each call that changes a host, etcdplan and the script on that host are killed.
    Killed,
}

impl Pace {
    /// Applies a saved plan on these hosts, and returns the output of the last run.
    pub(crate) fn apply(self, plan: &str, more: &str, hosts: &[usize]) -> Output {
        let line = format!("apply {plan} --yes {more}");
        match self {
            Self::AtOnce => {}
            Self::StepByStep => {
                let saved = fs::read(desk().join(plan)).unwrap();
                let saved: serde_json::Value = serde_json::from_slice(&saved).unwrap();
                let steps = saved["summary"]["steps"].as_u64().unwrap();
                for step in 1..steps {
                    forget_journal();
                    etcdplan(&format!("{line} --until {step}"), 0);
                }
                println!("== {plan} was stopped {} times", steps - 1);
            }
            Self::Killed => return kill_everywhere(&line, hosts),
        }
        forget_journal();
        etcdplan(&line, 0)
    }
}

/// Repeats a command until it is killed no more.
pub(crate) fn kill_everywhere(line: &str, hosts: &[usize]) -> Output {
    for host in hosts {
        set_traps(*host);
    }
    // A killed run would hold the cluster's lock for 15 s.
    let line = format!("{line} --lock none");
    let mut kills = 0;
    loop {
        forget_journal();
        let mut apply = Run::start(&line);
        let Some((host, session)) = next_trap(&mut apply, hosts) else {
            for host in hosts {
                run(*host, "cd /usr/local/sbin; rm -f base64 sync mv systemctl");
            }
            assert!(kills > 0, "no call was trapped");
            println!("== `{line}` was killed {kills} times");
            return apply.finish().expect(0);
        };
        apply.kill();
        let tree = "tree() { for child in $(pgrep -P $1); do tree $child; done; echo $1; }";
        run(host, &format!("{tree}; kill -KILL $(tree {session}) || true"));
        for host in hosts {
            run(*host, "rm -f /run/trapped");
        }
        kills += 1;
    }
}

fn forget_journal() {
    let _ = fs::remove_dir_all(desk().join("state"));
}
