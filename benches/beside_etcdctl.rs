//! Compares etcdplan with etcdctl: how long each task takes, and how long it blocks client writes.
//!
//! ```sh
//! cargo bench                                  # all tasks
//! cargo bench -- leader                        # tasks with this word in their name
//! ETCDPLAN_BENCH=old:new ROUNDS=5 cargo bench  # these binaries instead of the one just built
//! ```
//!
//! Each cluster has a compacted log. The programs take turns, because machines differ and are noisy. There are no pass or fail thresholds.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::indexing_slicing,
    reason = "a benchmark may panic, and prints its figures"
)]

#[path = "../tests/live/writers.rs"]
#[expect(dead_code, reason = "tests ask for more")]
mod writers;

use std::env;
use std::process::Command;
use std::time::Duration;

use futures_util::future::join_all;
use support::Program;
use tempfile::TempDir;
use tokio::time::Instant;
use writers::{Writers, connect};

/// Member addresses end in 10, 11, and so on.
const NETWORK: &str = "127.24.0";

/// After a snapshot, etcd keeps only the last 5000 entries of its log. A new member then gets a snapshot.
const SNAPSHOT_COUNT: usize = 5000;

/// A common operation on a cluster.
struct Task {
    name: &'static str,
    /// The initial number of members. infra0 is the leader.
    members: &'static str,
    /// The members that the target topology file lists.
    wanted: &'static str,
    /// A setup script, which is not timed.
    before: &'static str,
    etcdplan: &'static str,
    etcdctl: &'static str,
}

const CHANGE: Task = Task {
    name: "",
    members: "3",
    wanted: "0 1 2",
    before: "",
    etcdplan: "$ETCDPLAN apply -f wanted.yaml --yes",
    etcdctl: "",
};

const TASKS: [Task; 6] = [
    Task {
        name: "plan of 3 members",
        etcdplan: "$ETCDPLAN plan -f wanted.yaml",
        etcdctl: "ctl 0 endpoint status --cluster -w json",
        ..CHANGE
    },
    Task { name: "grow from 1 member to 3", members: "1", etcdctl: "add 1; add 2", ..CHANGE },
    Task {
        name: "grow from 3 members to 5",
        wanted: "0 1 2 3 4",
        etcdctl: "add 3; add 4",
        ..CHANGE
    },
    Task {
        name: "replace the leader",
        wanted: "1 2 3",
        etcdctl: "ctl 1 member remove $(id 0); via=1; add 3",
        ..CHANGE
    },
    Task {
        name: "recover with 2 of 3 members lost",
        etcdplan: "lose 1; lose 2
            $ETCDPLAN recover -f wanted.yaml --lost infra1 --lost infra2 -o plan.json
            $ETCDPLAN apply plan.json --yes --confirm-lost infra1 --confirm-lost infra2",
        etcdctl: "lose 1; lose 2; ctl 0 snapshot save saved.db; lose 0
            restore 0; restore 1; restore 2; start 0; start 1; start 2; ready 0",
        ..CHANGE
    },
    Task {
        name: "back up 500 MiB",
        before: "head -c 1048576 /dev/urandom >value
            for n in $(seq 500); do ctl 0 put $n <value; done",
        etcdplan: "$ETCDPLAN backup -f wanted.yaml saved",
        etcdctl: "ctl 0 snapshot save saved.db",
        ..CHANGE
    },
];

/// The manual procedures from etcd's documentation, with no pause between commands.
const SHELL: &str = r#"
set -eu
via=0
url() { echo "http://$NETWORK.1$1:$2"; }
ctl() { # MEMBER COMMAND...: until it succeeds
  endpoint=$(url "$1" 2379)
  shift
  until "$ETCD/etcdctl" --endpoints "$endpoint" "$@"; do :; done
}
id() { ctl "$via" member list | grep " infra$1," | cut -d , -f 1; }
place() { mkdir -p "members/infra$1/$NETWORK.1$1" && cd "members/infra$1/$NETWORK.1$1"; }
start() {
  (
    place "$1"
    export ETCD_NAME="infra$1" ETCD_DATA_DIR=data ETCD_LISTEN_PEER_URLS=$(url "$1" 2380)
    export ETCD_LISTEN_CLIENT_URLS=$(url "$1" 2379) ETCD_ADVERTISE_CLIENT_URLS=$(url "$1" 2379)
    "$ETCD/etcd" >>etcd.log 2>&1 &
    echo $! >etcd.pid
  )
}
ready() { ctl "$1" endpoint health; }
add() {
  settings=$(ctl "$via" member add "infra$1" --peer-urls "$(url "$1" 2380)" | grep ^ETCD_ | tr -d '"')
  export $settings
  start "$1"
  ready "$1"
}
lose() {
  kill -KILL $(cut -d ' ' -f 1 "members/infra$1/$NETWORK.1$1/etcd.pid")
  rm -r "members/infra$1/$NETWORK.1$1"
}
restore() {
  saved=$PWD/saved.db
  (
    place "$1"
    "$ETCD/etcdutl" snapshot restore "$saved" --data-dir data --name "infra$1" \
      --initial-advertise-peer-urls "$(url "$1" 2380)" \
      --initial-cluster "infra0=$(url 0 2380),infra1=$(url 1 2380),infra2=$(url 2 2380)"
  )
}
"#;

/// Starts the cluster and writes the target topology file.
const SET_UP: &str = r#"
"$ETCDPLAN" sandbox up --members "$MEMBERS" --etcd "$ETCD/etcd" --first-address "$NETWORK.10"
cd sandbox
{
  sed '/^members:/q' topology.yaml
  for n in $WANTED; do
    echo "- { name: infra$n, peerURLs: [$(url "$n" 2380)], clientURLs: [$(url "$n" 2379)] }"
  done
} >wanted.yaml
leader=$(id 0)
for n in $(seq 0 $((MEMBERS - 1))); do
  # Only the leader accepts this call.
  "$ETCD/etcdctl" --endpoints "$(url "$n" 2379)" move-leader "$leader" || true
done
# etcd refuses new members until its voters have been connected for 5 s. That wait is not measured.
sleep 6
"#;

/// A cluster that is killed on drop.
struct Cluster<'a> {
    task: &'a Task,
    etcdplan: &'a str,
    etcd: &'a Program,
    folder: TempDir,
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let word = env::args().skip(1).find(|it| !it.starts_with('-')).unwrap_or_default();
    let rounds = env::var("ROUNDS").map_or(3, |text| text.parse().unwrap());
    let programs = env::var("ETCDPLAN_BENCH").unwrap_or(env!("CARGO_BIN_EXE_etcdplan").to_owned());
    let programs: Vec<_> = programs.split(':').collect();
    let etcd = Program::all().pop().unwrap();
    println!("etcd {}, median (least to most) of {rounds}: how long it takes,", etcd.version);
    println!("and the longest time between two writes");
    for task in TASKS.iter().filter(|task| task.name.contains(&word)) {
        let ours = programs.iter().map(|program| (*program, *program, task.etcdplan));
        let ways: Vec<_> = ours.chain([("etcdctl", programs[0], task.etcdctl)]).collect();
        let mut figures = vec![(Vec::new(), Vec::new()); ways.len()];
        for _ in 0..rounds {
            for ((_, etcdplan, script), (times, gaps)) in ways.iter().zip(&mut figures) {
                let (time, gap) = Cluster::start(task, etcdplan, &etcd).measure(script).await;
                times.push(time);
                gaps.push(gap);
            }
        }
        println!("\n{}", task.name);
        for ((name, ..), (times, gaps)) in ways.iter().zip(figures) {
            println!("  {}  {}  {name}", spread(times), spread(gaps));
        }
    }
}

impl<'a> Cluster<'a> {
    fn start(task: &'a Task, etcdplan: &'a str, etcd: &'a Program) -> Self {
        let cluster = Self { task, etcdplan, etcd, folder: TempDir::new().unwrap() };
        cluster.run(".", &format!("{SET_UP}\n{}", task.before));
        cluster
    }

    /// Runs a script while clients write. Returns its duration and the longest gap between writes.
    async fn measure(self, script: &str) -> (Duration, Duration) {
        let urls: Vec<_> = (0..5).map(|n| format!("http://{NETWORK}.1{n}:2379")).collect();
        compact_log(&urls[0]).await;
        let writers = Writers::start(&urls);
        let began = Instant::now();
        self.run("sandbox", script);
        let time = began.elapsed();
        // infra2 is in every cluster at the end.
        (time, writers.verify(&urls[2]).await.1)
    }

    fn run(&self, folder: &str, script: &str) {
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &format!("{SHELL}\n{script}")])
            .current_dir(self.folder.path().join(folder));
        shell.env("ETCDPLAN", self.etcdplan).env("ETCD", self.etcd.path(""));
        shell.env("NETWORK", NETWORK).env("ETCDCTL_API", "3");
        shell.env("MEMBERS", self.task.members).env("WANTED", self.task.wanted);
        shell.env("ETCD_SNAPSHOT_COUNT", SNAPSHOT_COUNT.to_string());
        shell.env("XDG_STATE_HOME", self.folder.path());
        let output = shell.output().unwrap();
        assert!(output.status.success(), "{script}\n{}", String::from_utf8_lossy(&output.stderr));
    }
}

impl Drop for Cluster<'_> {
    fn drop(&mut self) {
        let mut down = Command::new("sh");
        down.args(["-c", "cut -d ' ' -f 1 members/*/*/etcd.pid | xargs kill -KILL"]);
        let _ = down.current_dir(self.folder.path().join("sandbox")).output();
    }
}

/// Writes until the log is compacted, as it is in every cluster that has served for a while.
async fn compact_log(url: &str) {
    const CLIENTS: usize = 50;
    let client = async |number| {
        let mut client = connect(url).await.unwrap();
        for _ in 0..3 * SNAPSHOT_COUNT / CLIENTS {
            client.put(format!("filler/{number}"), "", None).await.unwrap();
        }
    };
    join_all((0..CLIENTS).map(client)).await;
}

/// The median, the least and the most.
fn spread(mut times: Vec<Duration>) -> String {
    times.sort_unstable();
    let [median, least, most] =
        [times.len() / 2, 0, times.len() - 1].map(|at| times[at].as_secs_f64());
    format!("{median:7.3} s ({least:.3} to {most:.3})")
}
