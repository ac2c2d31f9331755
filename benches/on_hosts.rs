//! What the benchmarks on a bed share: a filled cluster, and commands in the bed's folder.

use std::fs::{self, File};
use std::process::Command;
use std::time::Duration;
use std::{env, thread};

use futures_util::future::join_all;

use crate::writers::{connect, runtime};
use crate::{bed, cluster};

/// With etcd's default, the members would keep all that is loaded in memory too.
const SET_UP: &str = r#"
"$ETCDPLAN" adopt --hosts --ssh-config ssh/config --name bed -o bed.yaml \
  --endpoints https://10.77.0.11:2379 --cacert ca.crt --cert client.crt --key client.key
for n in 1 2 3; do
  ssh -F ssh/config "10.77.0.1$n" 'echo ETCD_SNAPSHOT_COUNT=2000 | sudo tee -a /etc/default/etcd; sudo systemctl restart etcd'
done
"#;

/// The size of the values that fill the database.
const VALUE: usize = 32 << 10;

/// Results differ between etcd versions, and by default the hosts run the newest 3.5 or 3.6 that is present.
pub(crate) fn print_etcd_version() {
    println!("etcd {}", cluster::status(1).version);
}

/// Writes `bed.yaml`, and has h1 lead.
pub(crate) fn set_up() {
    bed::succeed(&mut shell(SET_UP));
    let (leader, h1) = (cluster::leader(&[1, 2, 3]), cluster::status(1).id);
    runtime().block_on(async { connect(leader).await.move_leader(h1).await.unwrap() });
}

/// Writes until the database has so many MiB.
pub(crate) fn fill(host: usize, mebibytes: i64) {
    let client = async |number| {
        let (mut client, value) = (connect(host).await, random(VALUE));
        while client.status().await.map_or(0, |status| status.db_size()) < mebibytes << 20 {
            for _ in 0..20 {
                let key = format!("fill/{number}/{}", fastrand::u64(..));
                // A busy member may time out.
                let _ = client.put(key, value.clone(), None).await;
            }
        }
    };
    runtime().block_on(join_all((0..8).map(client)));
}

pub(crate) fn random(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    fastrand::fill(&mut bytes);
    bytes
}

/// `$ETCDPLAN` is the program that `ETCDPLAN_BENCH` names, or else this build.
pub(crate) fn shell(script: &str) -> Command {
    let program = env::var("ETCDPLAN_BENCH").unwrap_or(env!("CARGO_BIN_EXE_etcdplan").to_owned());
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(bed::folder());
    shell.env("ETCDPLAN", fs::canonicalize(program).unwrap()).env("XDG_STATE_HOME", bed::folder());
    shell
}

/// Runs a script that must succeed, and returns the largest resident size of its process.
pub(crate) fn peak_mib(script: &str) -> u64 {
    let log = File::create(bed::folder().join("log")).unwrap();
    let mut child = shell(script).stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
    let mut kib: u64 = 0;
    loop {
        let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        kib = line.map_or(kib, |line| line.trim_end_matches("kB").trim().parse().unwrap());
        if let Some(status) = child.try_wait().unwrap() {
            assert!(status.success(), "{}", said());
            return kib.div_ceil(1024);
        }
        thread::sleep(Duration::from_millis(20));
    }
}

/// The output of the last script that was measured.
pub(crate) fn said() -> String {
    fs::read_to_string(bed::folder().join("log")).unwrap()
}
