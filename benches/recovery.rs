//! Compares the recovery of a cluster that has lost two of three disks with the same job by hand, over ssh.
//!
//! ```sh
//! cargo bench --bench recovery             # as root: with an empty database, and with 1 GiB
//! cargo bench --bench recovery -- 200      # with this many MiB
//! ```
//!
//! By hand, the survivor's database is restored as it is: that skips the writes which only its log has, and all
//! checks. There are no pass or fail thresholds.

#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a benchmark may panic, and prints its figures"
)]

#[path = "../tests/machines/bed.rs"]
#[expect(dead_code, reason = "tests ask for more")]
mod bed;

use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

use bed::Bed;
use tokio::time::Instant;

/// Names the size in the process that runs on the hosts' network.
const MIB: &str = "ETCDPLAN_BENCH_MIB";

const FUNCTIONS: &str = r#"
access="--endpoints https://10.77.0.11:2379 --cacert ca.crt --cert client.crt --key client.key"
ctl() { ./etcdctl $access "$@"; }
"#;

const SET_UP: &str = r#"
"$ETCDPLAN" adopt --hosts --ssh-config ssh/config --name bed $access | grep -v '^  id:' >bed.yaml
head -c 1048576 /dev/urandom >value
for key in $(seq "$ETCDPLAN_BENCH_MIB"); do ctl put "key$key" <value; done
"#;

const BY_HAND: &str = r"ssh -F ssh/config 10.77.0.11 sudo sh -e <<'END'
systemctl stop etcd
cd /var/lib/etcd/default
etcdutl snapshot restore member/snap/db --skip-hash-check --data-dir new --name h1 \
  --initial-cluster h1=https://10.77.0.11:2380 --initial-advertise-peer-urls https://10.77.0.11:2380
mv member old && mv new/member . && chown -R etcd: member
systemctl start etcd
END";

fn main() {
    if env::var_os(MIB).is_some() {
        return measure();
    }
    let given = env::args().skip(1).find(|it| !it.starts_with('-'));
    for size in given.map_or(vec!["0".to_owned(), "1024".to_owned()], |size| vec![size]) {
        println!("{size} MiB, on Debian's layout");
        let bed = Bed::boot("recovery", "debian");
        assert!(bed.enter().env(MIB, size).status().unwrap().success());
    }
}

/// Runs on the hosts' network.
fn measure() {
    bed::succeed(&mut shell(SET_UP));
    let recover = r#"exec "$ETCDPLAN" recover -f bed.yaml --lost h2 --lost h3 -o plan.json"#;
    let ours = time(&[recover, r#"exec "$ETCDPLAN" apply plan.json --yes"#]);
    let by_hand = time(&[BY_HAND]).first_write.as_secs_f64();
    let first_write = ours.first_write.as_secs_f64();
    println!("  {by_hand:6.2} s  1.00  first write, by hand");
    println!("  {first_write:6.2} s  {:.2}  first write, by etcdplan", first_write / by_hand);
    for (name, end) in ["`recover` has ended", "the cluster is whole"].iter().zip(ours.ends) {
        println!("  {:6.2} s        {name}", end.as_secs_f64());
    }
    println!("  {} MiB of memory at most", ours.peak_kib / 1024);
}

struct Measured {
    first_write: Duration,
    /// When each command ended.
    ends: Vec<Duration>,
    peak_kib: u64,
}

/// Deletes the data of two members, and runs these commands while a client tries to write.
fn time(commands: &[&str]) -> Measured {
    for host in [2, 3] {
        bed::run(host, "systemctl disable --now etcd; rm -r /var/lib/etcd/default/member*");
    }
    // The survivor finds that it has no leader.
    thread::sleep(Duration::from_secs(5));
    let began = Instant::now();
    let client = thread::spawn(move || {
        let write =
            "until ctl --dial-timeout 300ms --command-timeout 300ms put a b; do sleep 0.05; done";
        bed::succeed(&mut shell(write));
        began.elapsed()
    });
    let (mut ends, mut peak_kib) = (Vec::new(), 0);
    for command in commands {
        let log = fs::File::create(bed::folder().join("log")).unwrap();
        let child = shell(command).stdout(Stdio::null()).stderr(log).spawn().unwrap();
        peak_kib = peak_kib.max(peak_of(child));
        ends.push(began.elapsed());
    }
    Measured { first_write: client.join().unwrap(), ends, peak_kib }
}

/// Waits for a process, and returns its largest resident size.
fn peak_of(mut child: Child) -> u64 {
    let mut peak = 0;
    loop {
        let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        peak = line.map_or(peak, |line| line.trim_end_matches("kB").trim().parse().unwrap());
        if let Some(status) = child.try_wait().unwrap() {
            assert!(status.success(), "{}", fs::read_to_string(bed::folder().join("log")).unwrap());
            return peak;
        }
        thread::sleep(Duration::from_millis(20));
    }
}

fn shell(script: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-ec", &format!("{FUNCTIONS}{script}")]).current_dir(bed::folder());
    shell.env("ETCDPLAN", env!("CARGO_BIN_EXE_etcdplan")).env("XDG_STATE_HOME", bed::folder());
    shell
}
