//! Pins what the `ssh` driver spends on the main jobs, as the debug log counts it. `tests/simulation/costs.rs` does the
//! same for the engine.
//!
//! To raise a number, give the reason in the commit.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use crate::bed;
use crate::cluster::{confirm_lost, endpoint, make_leader};
use crate::layouts::Layout;
use crate::operator::{self, Output, apply, plan};

const PLAN: Costs = Costs { logins: 3, requests: 5, scripts_kib: 140, programs: 0 };
const ROLLING_CHANGE: Costs = Costs { logins: 3, requests: 26, scripts_kib: 205, programs: 0 };
const REPLACEMENT: Costs = Costs { logins: 4, requests: 12, scripts_kib: 225, programs: 0 };
/// Until the first member serves. After that, timing decides whether a learner stalls and is restarted. Two of the
/// logins are the attempts to reach the lost hosts.
const RECOVERY: Costs = Costs { logins: 5, requests: 60, scripts_kib: 220, programs: 1 };
/// The requests of a plan that go to a host. The others find their answers in these.
const PROBE_ROUND_TRIPS: usize = 3;
const DEAD_HOST_TIMEOUTS: usize = 1;

#[derive(Clone, Copy, Debug)]
struct Costs {
    logins: usize,
    /// The requests to the busiest host. Those that the cache has answered count too, because it expires on a slow
    /// machine. Polls do not count, and nor do reads of database pages, whose number depends on the data.
    requests: usize,
    /// The size of all scripts, without the questions of the probes and the polls.
    scripts_kib: u64,
    /// The size of the uploaded files, in copies of etcdplan.
    programs: u64,
}

pub(crate) fn run(_: &Layout) {
    operator::adopt();
    operator::upload_whole_program();
    make_leader(1, &[1, 2, 3]);
    operator::export("ETCDPLAN_LOG", "debug");
    let planned = plan("", 0);
    PLAN.assert_covers(&planned);
    assert!(probes_sent(&planned.all, 1) <= PROBE_ROUND_TRIPS, "{}", planned.all);

    operator::replace(3, 4);
    REPLACEMENT.assert_covers(&apply("", 0));
    bed::run(3, "rm -r /var/lib/etcd/default/member");

    operator::set_variable("ETCD_SNAPSHOT_COUNT", "20000");
    ROLLING_CHANGE.assert_covers(&apply("", 0));

    // Only the member list names the first dead host. The second is also an endpoint.
    replace_dead(4, 3, "");
    replace_dead(3, 4, &format!("--endpoints {}", [1, 2, 3].map(endpoint).join(",")));

    let confirmed = confirm_lost(&[2, 4]);
    for (lost, spare) in [(2, 3), (4, 5)] {
        bed::run(lost, "systemctl stop etcd");
        bed::cut(lost);
        operator::replace(lost, spare);
    }
    let mut applied = apply(&format!("--lost h2 --lost h4 {confirmed}"), 0);
    assert_eq!(Costs::in_log(&applied.all).logins, RECOVERY.logins, "logins of the whole recovery");
    applied.all.truncate(applied.all.find("start h1: 1 voter").unwrap());
    RECOVERY.assert_covers(&applied);
}

/// Replaces a member whose host is off, and leaves that host as a spare.
fn replace_dead(dead: usize, spare: usize, more: &str) {
    bed::run(dead, "systemctl disable --now etcd");
    bed::cut(dead);
    operator::replace(dead, spare);
    assert_eq!(timeouts(&apply(more, 0).all, dead), DEAD_HOST_TIMEOUTS);

    bed::power_on(dead);
    bed::run(dead, "rm -r /var/lib/etcd/default/member");
}

fn events(log: &str) -> impl Iterator<Item = &str> {
    log.lines().filter_map(|line| Some(line.split_once(" DEBUG ")?.1))
}

fn words(event: &str) -> Vec<&str> {
    event.split(' ').map(|word| word.trim_matches(['`', ':'])).collect()
}

fn probes_sent(log: &str, host: usize) -> usize {
    let address = bed::address(host);
    let is_probe = |event: &str| matches!(words(event)[..], ["sending", to, _, "bytes", "to", "probe"] if to == address);
    let sent = events(log).filter(|event| is_probe(event)).count();
    assert!(sent > 0, "the log has changed its wording");
    sent
}

/// Counts the waits for a host that is off. The first wait for its login is free if the login began before etcd's port
/// had timed out.
fn timeouts(log: &str, host: usize) -> usize {
    let address = bed::address(host);
    let status = format!("gRPC https://{address}:2379 Maintenance/Status: ");
    let (before, _) = log.split_once(&format!("{status}after")).unwrap();
    let overlaps = before.contains(&format!("starting ssh to {address}"));
    let of_ssh = log.matches(&format!("waiting for ssh to {address}")).count();
    log.matches(&format!("{status}begins")).count() + of_ssh - usize::from(overlaps)
}

impl Costs {
    #[track_caller]
    fn assert_covers(self, output: &Output) {
        let spent = Self::in_log(&output.all);
        println!("== `{}`: {spent:?}", output.line);
        assert!(spent.requests > 0 && spent.scripts_kib > 0, "the log has changed its wording");
        let is_covered = spent.logins == self.logins
            && spent.requests <= self.requests
            && spent.scripts_kib <= self.scripts_kib
            && spent.programs == self.programs;
        assert!(is_covered, "`{}` has {spent:?}, and is pinned at {self:?}", output.line);
    }

    fn in_log(log: &str) -> Self {
        let (mut logins, mut script_bytes, mut file_bytes) = (0, 0, 0);
        let mut by_host = BTreeMap::<&str, usize>::new();
        // A background probe that is too slow loses its connection. Setting up the next one is free.
        let mut abandoned = BTreeSet::new();
        let mut reconnecting = BTreeSet::new();

        for event in events(log) {
            match words(event)[..] {
                ["starting", "ssh", "to", host] if abandoned.remove(host) => {
                    reconnecting.insert(host);
                }
                ["starting", "ssh", "to", _] => logins += 1,
                ["ssh", .., host, "after", _, "no", "longer", "waited", "for"] => {
                    abandoned.insert(host);
                }
                ["reused", .., host] | ["sending", host, _, "bytes", "to", "probe"] => {
                    *by_host.entry(host).or_default() += 1;
                }
                ["asked", host, "database_header", ..] => *by_host.entry(host).or_default() -= 1,
                ["sending", host, bytes, "bytes", "to", verb, ..] => {
                    let bytes: u64 = bytes.parse().unwrap();
                    match verb {
                        "inspect" => {}
                        "fill" => file_bytes += bytes,
                        "define" if reconnecting.remove(host) => {}
                        "define" => script_bytes += bytes,
                        _ => {
                            script_bytes += bytes;
                            *by_host.entry(host).or_default() += 1;
                        }
                    }
                }
                _ => {}
            }
        }

        Self {
            logins,
            requests: by_host.into_values().max().unwrap_or_default(),
            scripts_kib: script_bytes.div_ceil(1024),
            programs: file_bytes.div_ceil(fs::metadata(operator::program()).unwrap().len()),
        }
    }
}
