//! Compares etcdplan with etcdctl: how long each task takes, and how long it blocks client writes.
//! etcdctl is used in a plain and in a careful way. `TASKS` has the commands of both.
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

use std::env;
use std::process::Command;
use std::time::Duration;

use futures_util::future::join_all;
use support::Program;
use support::writers;
use tempfile::TempDir;
use tokio::time::{Instant, sleep, sleep_until};
use writers::{Writers, connect};

/// Member addresses end in 10, 11, and so on.
const NETWORK: &str = "127.24.0";

/// After a snapshot, etcd keeps only the last 5000 entries of its log. A new member then gets a snapshot.
const SNAPSHOT_COUNT: usize = 5000;

/// etcd refuses new members until its voters have been connected for 5 s. That first wait is not measured.
const SETTLING: Duration = Duration::from_secs(6);

/// The targets are ratios to the careful script, so the plain one gets fewer rounds.
const PLAIN_ROUNDS: usize = 3;

/// A common operation on a cluster.
struct Task {
    name: &'static str,
    /// The initial number of members. infra0 is the leader.
    members: &'static str,
    /// The members that the target topology file lists.
    wanted: &'static str,
    /// A setup script, which is not timed.
    before: &'static str,
    rounds: usize,
    /// Whether one cluster can serve all rounds.
    only_reads: bool,
    etcdplan: &'static str,
    /// The fewest commands of etcdctl that do the job.
    plain: &'static str,
    /// What a skilled operator's script does with etcdctl.
    careful: &'static str,
}

const CHANGE: Task = Task {
    name: "",
    members: "3",
    wanted: "0 1 2",
    before: "",
    // A join takes either 1 s or 8 s, so a few rounds are a matter of luck.
    rounds: 11,
    only_reads: false,
    etcdplan: "$ETCDPLAN apply -f wanted.yaml --yes",
    plain: "",
    careful: "",
};

const TASKS: [Task; 6] = [
    Task {
        name: "plan of 3 members",
        only_reads: true,
        etcdplan: "$ETCDPLAN plan -f wanted.yaml",
        plain: "ctl 0 endpoint status --cluster -w json",
        careful: "ctl 0 endpoint status --cluster -w json & status=$!
            ctl 0 endpoint health --cluster & health=$!
            ctl 0 member list; wait $status; wait $health",
        ..CHANGE
    },
    Task {
        name: "grow from 1 member to 3",
        members: "1",
        plain: "add 1; ready 1; add 2; ready 2",
        careful: "join 1; join 2; ready 1 2",
        ..CHANGE
    },
    Task {
        name: "grow from 3 members to 5",
        wanted: "0 1 2 3 4",
        plain: "add 3; ready 3; add 4; ready 4",
        careful: "join 3; join 4; ready 3 4",
        ..CHANGE
    },
    Task {
        name: "replace the leader",
        wanted: "1 2 3",
        plain: "ctl 1 member remove $(id 0); via=1; add 3; ready 3",
        careful: "join 3; ctl 0 move-leader $(id 1); ready 3; ctl 1 member remove $(id 0)",
        ..CHANGE
    },
    Task {
        name: "recover with 2 of 3 members lost",
        etcdplan: "lose 1; lose 2
            $ETCDPLAN recover -f wanted.yaml --lost infra1 --lost infra2 -o plan.json
            $ETCDPLAN apply plan.json --yes --confirm-lost infra1 --confirm-lost infra2",
        plain: "lose 1; lose 2; ctl 0 snapshot save saved.db; lose 0
            restore 0; restore 1; restore 2; start 0; start 1; start 2; ready 0 1 2",
        careful: "lose 1; lose 2; ctl 0 snapshot save saved.db; stop 0
            start 0 --force-new-cluster; ready 0; join 1; join 2; ready 1 2",
        ..CHANGE
    },
    Task {
        name: "back up 500 MiB",
        before: "head -c 1048576 /dev/urandom >value
            for n in $(seq 500); do ctl 0 put $n <value; done",
        rounds: 3,
        only_reads: true,
        etcdplan: "$ETCDPLAN backup -f wanted.yaml saved",
        plain: "ctl 0 snapshot save saved.db",
        careful: "ctl 1 snapshot save saved.db; $ETCD/etcdutl snapshot status saved.db",
        ..CHANGE
    },
];

/// The steps of the manual procedures. None of them waits longer than etcd makes it wait.
const SHELL: &str = r#"
set -eu
via=0
url() { echo "http://$NETWORK.1$1:$2"; }
ctl() { # MEMBER COMMAND...: until it succeeds
  endpoint=$(url "$1" 2379) tries=0
  shift
  until "$ETCD/etcdctl" --endpoints "$endpoint" "$@"; do
    [ $((tries += 1)) -lt 500 ] || exit 1
    # Without a pause, the retries would take a core from the members.
    sleep 0.05
  done
}
id() { ctl "$via" member list | grep -F "$(url "$1" 2380)" | cut -d , -f 1; }
place() { mkdir -p "members/infra$1/$NETWORK.1$1" && cd "members/infra$1/$NETWORK.1$1"; }
runs() { [ -e "/proc/$(cat "members/infra$1/$NETWORK.1$1/etcd.pid")/cwd" ]; }
start() { # MEMBER FLAG...
  (
    place "$1"
    export ETCD_NAME="infra$1" ETCD_DATA_DIR=data ETCD_LISTEN_PEER_URLS=$(url "$1" 2380)
    export ETCD_LISTEN_CLIENT_URLS=$(url "$1" 2379) ETCD_ADVERTISE_CLIENT_URLS=$(url "$1" 2379)
    shift
    "$ETCD/etcd" "$@" >>etcd.log 2>&1 &
    echo $! >etcd.pid
  )
}
# With a longer timeout, gRPC would pause for a second after a refused connection.
ready() { for member; do ctl "$member" endpoint health --command-timeout 300ms; done; }
add() { # MEMBER [--learner]
  settings=$(ctl "$via" member add "infra$1" --peer-urls "$(url "$1" 2380)" ${2:-} | grep ^ETCD_)
  export $(echo "$settings" | tr -d '"')
  start "$1"
  # etcd exits if the peer that it asks does not know it yet. A supervisor would start it again.
  for _ in $(seq 1000); do
    [ ! -e "members/infra$1/$NETWORK.1$1/data/member/wal" ] || return 0
    runs "$1" || start "$1"
    sleep 0.02
  done
  exit 1
}
# etcd accepts the promotion once the learner is in sync, which may be 7 s before it serves clients.
join() { add "$1" --learner; ctl "$via" member promote $(id "$1"); }
stop() {
  kill -KILL $(cat "members/infra$1/$NETWORK.1$1/etcd.pid")
  while runs "$1"; do sleep 0.01; done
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
"#;

/// One way to do a task, with the figures of its rounds.
#[derive(Default)]
struct Way<'a> {
    name: &'a str,
    etcdplan: &'a str,
    script: &'a str,
    times: Vec<Duration>,
    /// The longest time between two writes.
    gaps: Vec<Duration>,
    /// The times of the rounds in which a new member has stalled, and of the others.
    stalled: Vec<Duration>,
    unstalled: Vec<Duration>,
}

/// A cluster that is killed on drop.
struct Cluster<'a> {
    task: &'a Task,
    etcd: &'a Program,
    folder: TempDir,
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let word = env::args().skip(1).find(|it| !it.starts_with('-')).unwrap_or_default();
    let rounds = env::var("ROUNDS").ok().map(|text| text.parse().unwrap());
    let programs = env::var("ETCDPLAN_BENCH").unwrap_or(env!("CARGO_BIN_EXE_etcdplan").to_owned());
    let programs: Vec<_> = programs.split(':').collect();
    let etcd = Program::all().pop().unwrap();
    println!("etcd {}, mean (least to most): how long it takes,", etcd.version);
    println!("the longest time between two writes, and the rounds with a stall and without");
    for task in TASKS.iter().filter(|task| task.name.contains(&word)) {
        let ours = programs.iter().map(|program| Way::new(program, program, task.etcdplan));
        let mut ways: Vec<_> = ours.collect();
        ways.push(Way::new("plain etcdctl", programs[0], task.plain));
        ways.push(Way::new("careful etcdctl", programs[0], task.careful));
        let mut reusable = None;
        for round in 0..rounds.unwrap_or(task.rounds) {
            for way in
                ways.iter_mut().filter(|way| round < PLAIN_ROUNDS || way.script != task.plain)
            {
                let cluster = match reusable.take() {
                    Some(cluster) => cluster,
                    None => Cluster::start(task, way.etcdplan, &etcd).await,
                };
                cluster.measure(way).await;
                reusable = task.only_reads.then_some(cluster);
            }
        }
        println!("\n{}", task.name);
        for Way { name, times, gaps, stalled, unstalled, .. } in ways {
            println!("  {}  {}  {name}", spread(&times), spread(&gaps));
            for (kind, times) in [("with a stall", stalled), ("without", unstalled)] {
                if !task.only_reads && !times.is_empty() {
                    println!("      {}  in {} rounds {kind}", spread(&times), times.len());
                }
            }
        }
    }
}

impl<'a> Way<'a> {
    fn new(name: &'a str, etcdplan: &'a str, script: &'a str) -> Self {
        Self { name, etcdplan, script, ..Self::default() }
    }
}

impl<'a> Cluster<'a> {
    async fn start(task: &'a Task, etcdplan: &str, etcd: &'a Program) -> Self {
        let cluster = Self { task, etcd, folder: TempDir::new().unwrap() };
        cluster.run(etcdplan, ".", &format!("{SET_UP}\n{}", task.before));
        let settled = Instant::now() + SETTLING;
        compact_log(&client_url(0)).await;
        if task.members != "1" {
            sleep_until(settled).await;
        }
        cluster
    }

    /// Runs a way's script while clients write, and adds the round to its figures.
    async fn measure(&self, way: &mut Way<'_>) {
        self.run(way.etcdplan, "sandbox", "rm -rf saved saved.db");
        let urls: Vec<_> = (0..5).map(client_url).collect();
        let writers = Writers::start(&urls);
        next_write(&writers).await;
        let began = Instant::now();
        let told = self.run(way.etcdplan, "sandbox", way.script);
        let took = began.elapsed();
        way.times.push(took);
        // A pause that outlasts the script counts too.
        next_write(&writers).await;
        // infra2 is in every cluster at the end.
        way.gaps.push(writers.verify(&urls[2]).await.1);
        let logged = self.run(way.etcdplan, "sandbox", "cat members/*/*/etcd.log >&2");
        if told.contains("has stalled") || logged.contains("failed to publish local member") {
            way.stalled.push(took);
        } else {
            way.unstalled.push(took);
        }
    }

    /// Returns the standard error of the script.
    fn run(&self, etcdplan: &str, folder: &str, script: &str) -> String {
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &format!("{SHELL}\n{script}")])
            .current_dir(self.folder.path().join(folder));
        shell.env("ETCDPLAN", etcdplan).env("ETCD", self.etcd.path(""));
        shell.env("NETWORK", NETWORK).env("ETCDCTL_API", "3");
        shell.env("MEMBERS", self.task.members).env("WANTED", self.task.wanted);
        shell.env("ETCD_SNAPSHOT_COUNT", SNAPSHOT_COUNT.to_string());
        shell.env("XDG_STATE_HOME", self.folder.path());
        let output = shell.output().unwrap();
        let told = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{script}\n{told}");
        told
    }
}

impl Drop for Cluster<'_> {
    fn drop(&mut self) {
        let mut down = Command::new("sh");
        down.args(["-c", "cut -d ' ' -f 1 members/*/*/etcd.pid | xargs kill -KILL"]);
        let _ = down.current_dir(self.folder.path().join("sandbox")).output();
    }
}

fn client_url(member: usize) -> String {
    format!("http://{NETWORK}.1{member}:2379")
}

/// Waits until another write is acknowledged.
async fn next_write(writers: &Writers) {
    let began = Instant::now();
    while writers.last_write() <= began {
        assert!(began.elapsed() < Duration::from_secs(30), "the cluster accepts no writes");
        sleep(Duration::from_millis(5)).await;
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

/// The mean, the least and the most. A median would hide how often a join stalls.
fn spread(times: &[Duration]) -> String {
    let mean = times.iter().sum::<Duration>() / u32::try_from(times.len()).unwrap();
    let [mean, least, most] =
        [Some(&mean), times.iter().min(), times.iter().max()].map(|it| it.unwrap().as_secs_f64());
    format!("{mean:7.3} s ({least:.3} to {most:.3})")
}
