//! Random changes under random faults: `SOAK='SEED ROUNDS' tests/tier live many --nocapture`.
//!
//! Members crash and freeze; etcdplan is killed, frozen and raced by another apply; and an operator changes
//! the membership by hand. No acknowledged write may be lost, quorum must return by itself, and a final apply
//! must reach the wanted membership.
//!
//! The seed determines the choices. Their timing depends on the speed of the machine.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;
use std::{env, mem};

use fastrand::Rng;
use support::Program;
use tokio::process::{Child, Command};
use tokio::time::{Instant, timeout};

use crate::PATIENCE;
use crate::changes::Stage;
use crate::writers::{Writers, connect};

/// Events during the latest apply (`$APPLY`). Each runs in a shell in a random member's folder; `$PID` is
/// that member's process.
const EVENTS: [(&str, &str); 10] = [
    ("nothing", ""),
    ("apply killed", "kill -KILL $APPLY"),
    ("apply frozen", "kill -STOP $APPLY; sleep $TIME; kill -CONT $APPLY"),
    ("member killed", CRASH),
    ("member killed", CRASH),
    ("member frozen", "kill -STOP $PID; sleep $TIME; kill -CONT $PID"),
    ("learner added by hand", "etcdctl member add m7 --learner --peer-urls $M7"),
    ("voter added by hand", "has_three && etcdctl member add m7 --peer-urls $M7"),
    ("member removed by hand", "has_three && etcdctl member remove $(id) && clear"),
    ("leader moved by hand", "etcdctl move-leader $(id)"),
];

/// Kills a member and restarts it, as a service manager would. The shell keeps the database open in between,
/// so stopping the member also cancels the restart.
const CRASH: &str = r#"exec 8<data/member/snap/db && kill -KILL $PID && sleep $TIME || exit
"$ETCD/etcd" >>etcd.log 2>&1 8<&- &
echo $! >etcd.pid"#;

const SHELL: &str = r#"
etcdctl() { ETCDCTL_API=3 "$ETCD/etcdctl" --endpoints "$ENDPOINTS" "$@"; }
# With fewer than three voters, one that fails to start costs the quorum.
has_three() { [ "$(etcdctl member list | grep -c 'false$')" -ge 3 ]; }
id() { etcdctl member list | grep " $(basename "$(dirname "$PWD")")," | cut -d , -f 1; }
clear() { kill -KILL $PID; mv data removed-$PID; }
"#;

/// The number of changes per round.
const LENGTH: usize = 8;

/// The members at the start and end of a round.
const MEMBERS: &str = "m3 m4 m5";

/// How many times each event has happened.
type Counts = BTreeMap<String, u64>;

struct Round {
    stage: Stage,
    random: Rng,
    began: Instant,
    /// The running applies, with their numbers.
    applies: Vec<(u64, Child)>,
    /// The event scripts. Each one brings back the member that it crashed or froze.
    events: Vec<Child>,
    counts: Counts,
}

#[tokio::test]
#[ignore = "many"]
async fn nothing_is_lost_whatever_happens() {
    let numbers = env::var("SOAK").unwrap_or_default();
    let mut numbers = numbers.split(' ').filter_map(|number| number.parse().ok());
    let first = numbers.next().unwrap_or_else(|| fastrand::u64(..1_000_000));
    let mut counts = Counts::new();
    for seed in first..first + numbers.next().unwrap_or(1) {
        let mut random = Rng::with_seed(seed);
        let program = random.choice(Program::all()).unwrap();
        println!("seed {seed}, etcd {}", program.version);
        let stage = Stage::new(&program, MEMBERS);
        let writers = Writers::start(&stage.endpoints());
        let (began, applies, events) = (Instant::now(), Vec::new(), Vec::new());
        let mut round = Round { stage, random, began, applies, events, counts };
        for _ in 0..LENGTH {
            round.change();
            sleep(round.time(6));
            round.happen();
            round.compare_data();
            // Writes must resume, whatever etcdplan is doing or has left half done.
            let began = Instant::now();
            while writers.last_write() < began {
                assert!(began.elapsed() < PATIENCE, "the quorum does not come back");
                sleep(Duration::from_millis(10));
            }
        }
        let member = round.end().await;
        let (count, gap) = writers.verify(&member).await;
        round.note("round", &format!("{count} writes, at most {gap:?} between two, none lost"));
        counts = round.counts;
        *counts.entry("writes".to_owned()).or_default() += count;
        println!("so far: {counts:?}");
    }
}

fn assert_data_agrees(output: &str) {
    assert!(!output.contains("0338]"), "a false divergence: {output}");
}

impl Round {
    /// Applies another file, maybe while an earlier one is still being applied.
    fn change(&mut self) {
        let mut members = vec!["m2", "m3", "m4", "m5", "m6"];
        self.random.shuffle(&mut members);
        members.truncate(self.random.usize(1..=5));
        let more = match self.random.u8(..8) {
            0 => "--restart all".to_owned(),
            1 => format!("--replace {}", members[0]),
            2 => "--defragment all".to_owned(),
            3 => "--free-space".to_owned(),
            _ => String::new(),
        };
        for option in ["m2@12/copy", "m3@13/copy", "m4@14/inPlace", "m6/learner"] {
            let member = members.iter_mut().skip(1).find(|member| option.starts_with(**member));
            member.filter(|_| self.random.bool()).into_iter().for_each(|member| *member = option);
        }
        let others = self.random.usize(..2);
        self.wait_for_applies(others);
        let number = self.counts.get("apply").unwrap_or(&0) + 1;
        self.note("apply", &format!("{number}: {} {more}", members.join(" ")));
        if !self.applies.is_empty() {
            self.note("race", "");
        }
        self.stage.write(&members.join(" "));
        let folder = self.stage.folder.path();
        fs::rename(folder.join("test.yaml"), folder.join(format!("{number}.yaml"))).unwrap();
        let log = File::create(folder.join(format!("{number}.log"))).unwrap();
        let limits = "--timeout 30s --lock-timeout 20s";
        let line = format!("apply -f {number}.yaml --yes {limits} {more}");
        let mut apply = Command::from(self.stage.command(&line));
        let apply = apply.stdout(log.try_clone().unwrap()).stderr(log).kill_on_drop(true).spawn();
        self.applies.push((number, apply.unwrap()));
    }

    /// Waits until at most `most` applies are running.
    fn wait_for_applies(&mut self, most: usize) {
        let began = Instant::now();
        loop {
            for (number, mut apply) in mem::take(&mut self.applies) {
                let Some(status) = apply.try_wait().unwrap() else {
                    self.applies.push((number, apply));
                    continue;
                };
                self.note(&status.to_string(), &format!("of {number}"));
                assert!(matches!(status.code(), None | Some(0..=5)), "apply {number}: {status}");
                let log =
                    fs::read_to_string(self.stage.folder.path().join(format!("{number}.log")));
                assert_data_agrees(&log.unwrap());
            }
            if self.applies.len() <= most {
                return;
            }
            assert!(began.elapsed() < 3 * PATIENCE, "an apply does not end");
            sleep(Duration::from_millis(20));
        }
    }

    /// Runs `status` in the middle of a change and a fault.
    fn compare_data(&mut self) {
        let line = format!("status --check-data --endpoints {}", self.stage.endpoints().join(","));
        let status = self.stage.command(&line).output().unwrap();
        assert_data_agrees(&String::from_utf8(status.stdout).unwrap());
        self.note("status", "");
    }

    fn happen(&mut self) {
        let (what, script) = self.random.choice(EVENTS).unwrap();
        let (time, member) = (self.time(20), self.random.choice(self.processes()));
        let Some((pid, place)) = member else { return };
        self.note(what, &format!("{} {time:?}", place.display()));
        let settings = fs::read_to_string(format!("/proc/{pid}/environ")).unwrap_or_default();
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("{SHELL}{script}")]).current_dir(place).kill_on_drop(true);
        shell.envs(settings.split('\0').filter_map(|it| it.split_once('=')));
        shell.env("PID", pid).env("TIME", time.as_secs_f64().to_string());
        shell.env("APPLY", self.applies.last().unwrap().1.id().unwrap().to_string());
        shell.env("ETCD", self.stage.servers.program.path(""));
        shell.env("ENDPOINTS", self.stage.endpoints().join(","));
        shell.env("M7", self.stage.servers.peer_url(7));
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.stage.folder.path().join("events.log"))
            .unwrap();
        shell.stdout(log.try_clone().unwrap()).stderr(log);
        self.events.push(shell.spawn().unwrap());
    }

    /// The members' processes, each in `hosts/MEMBER/ADDRESS`.
    fn processes(&self) -> Vec<(String, PathBuf)> {
        let hosts = self.stage.folder.path().join("hosts");
        let place = |pid: &str| fs::read_link(format!("/proc/{pid}/cwd")).ok();
        let pids = crate::runs::pids(&hosts).into_iter();
        pids.filter_map(|pid| Some((pid.clone(), place(&pid)?))).collect()
    }

    /// A random duration below `most` seconds, biased towards short ones.
    fn time(&mut self, most: u32) -> Duration {
        Duration::from_secs_f64(self.random.f64().powi(2)) * most
    }

    fn note(&mut self, what: &str, more: &str) {
        println!("{:6.1} s  {what}  {more}", self.began.elapsed().as_secs_f64());
        *self.counts.entry(what.to_owned()).or_default() += 1;
    }

    /// `--replace` for each member whose etcd no longer starts.
    ///
    /// If a member changes its peer URL and is removed, and a new member takes the original URL, etcd 3.6
    /// panics on every start until its next snapshot. `UpdateRaftAttributes` in `membership/cluster.go` skips
    /// the update, so the new member's URL appears to be taken.
    fn panicked(&self) -> String {
        let hosts = self.stage.folder.path().join("hosts");
        let panicked = MEMBERS.split(' ').filter(|member| {
            let place =
                hosts.join(member).join(self.stage.servers.address(member[1..].parse().unwrap()));
            let log = fs::read_to_string(place.join("etcd.log")).unwrap_or_default();
            let last_start = log.rsplit("starting an etcd server").next().unwrap_or_default();
            last_start.contains("panic: failed to nodeToMember")
        });
        panicked.flat_map(|member| [" --replace ", member]).collect()
    }

    /// Waits for all events to finish, then checks that a final apply reaches `MEMBERS` and that no other
    /// member serves. Returns one member's client URL.
    async fn end(&mut self) -> String {
        for event in &mut self.events {
            event.wait().await.unwrap();
        }
        self.wait_for_applies(0);
        // On a busy machine, a member needs a few seconds to start.
        sleep(Duration::from_secs(10));
        let replace = self.panicked();
        self.note("last apply", &format!("{MEMBERS}{replace}"));
        self.stage.write(MEMBERS);
        loop {
            let line = format!("apply -f test.yaml --yes{replace}");
            let apply = self.stage.command(&line).output().unwrap();
            if apply.status.success() {
                break;
            }
            let told = String::from_utf8([apply.stdout, apply.stderr].concat()).unwrap();
            if told.contains("[E0544]") {
                // No member is left at the file's URLs, so only the id can tie the file to its cluster.
                self.stage.write_cluster_id();
                continue;
            }
            // An apply that was killed after removing a member is never resumed, so that member's data
            // remains. The operator has to put it aside, as the help says.
            let mut words = told.split_whitespace().skip_while(|word| *word != "mv").skip(1);
            let [Some(from), Some(to)] = [words.next(), words.next()] else { panic!("{told}") };
            fs::rename(from, to).unwrap();
            self.note("old data put aside", from);
        }
        let plan = self.stage.run("plan -f test.yaml --detailed-exitcode", 0);
        assert!(plan.contains("No changes."), "{plan}");
        let mut serving = Vec::new();
        for endpoint in self.stage.endpoints() {
            let Ok(client) = connect(&endpoint).await else { continue };
            let read = timeout(Duration::from_secs(3), client.kv_client().get("key", None)).await;
            if matches!(read, Ok(Ok(_))) {
                serving.push(endpoint);
            }
        }
        assert_eq!(serving, [3, 4, 5].map(|host| self.stage.servers.client_url(host)));
        serving.remove(0)
    }
}
