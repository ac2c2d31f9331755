//! Work on machines. The scripts run locally, with a fake etcd that writes the same files as the real one.

mod differing;
mod exec;
mod force_new_cluster;
mod preflight;
mod scripts;
mod selinux;
mod supervisor;
mod text;
mod unit_stop;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use etcdplan::internal::{
    ClusterId, DataLocation, Finding, Job, JobKind, LiveMember, Machines, MemberId, Op, Topology,
    Urls, load,
};
use prost::encoding::encode_varint;
use tempfile::TempDir;

const MEMBER: MemberId = MemberId(0xf0c8_da61_33fe_5fc5);
const CLUSTER: ClusterId = ClusterId::new(0x3e93_251f_fad6_3a97);

/// A folder with a topology file, whose member `m3` runs at 10.0.0.3.
struct Folder {
    dir: TempDir,
    topology: Topology,
}

impl Folder {
    fn new(driver: &str) -> Self {
        let file = format!(
            "apiVersion: etcdplan/v1
cluster: {{ name: test }}
driver: {driver}
members:
  - {{ name: m3, peerURLs: [\"http://10.0.0.3:2380\"], clientURLs: [\"http://10.0.0.3:2379\"] }}
"
        );
        let topology = load("test.yaml", file.as_bytes()).unwrap().topology;
        Self { dir: tempfile::tempdir().unwrap(), topology }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Writes an executable into the folder, using a child process. If this process had the file open for
    /// writing, forks in other tests would inherit the descriptor, and running it would fail with `ETXTBSY`.
    fn program(&self, name: &str, text: &str) {
        let source = self.path("program.txt");
        fs::write(&source, format!("#!/bin/sh\n{text}\n")).unwrap();
        support::assert_succeeds(Command::new("install").arg(source).arg(self.path(name)));
    }

    fn machines(&self) -> Machines {
        Machines::new(&self.topology, self.dir.path())
    }

    /// Runs a job. Returns its result and output lines.
    fn perform(&self, job: &Job) -> (Result<(), Finding>, Vec<String>) {
        let mut said = Vec::new();
        let mut say = |line: etcdplan::internal::Text| said.push(line.as_str().to_owned());
        let done = block_on(self.machines().do_job(job, &mut say));
        (done, said)
    }
}

pub(crate) fn block_on<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

/// A job for `m3`, which is in the member list and has run before.
fn job(topology: &Topology, op: Op) -> Job {
    let peer_urls = Urls::observed(&["http://10.0.0.3:2380"]);
    let name = Some("m3".into());
    let live =
        LiveMember { id: MEMBER, name, peer_urls: peer_urls.clone(), ..LiveMember::default() };
    let kind = match op {
        Op::PutAside { cluster, .. } => JobKind::Restore { lost: cluster, new: ClusterId::new(1) },
        _ => JobKind::Bootstrap,
    };
    Job {
        plan: Some("9f2c41d000000000".to_owned()),
        step: Some(3),
        live: Some(live),
        entry: topology.member("m3").cloned(),
        members: vec![("m3".into(), peer_urls)],
        cluster: Some(CLUSTER),
        is_in_outage: kind != JobKind::Bootstrap,
        kind,
        ..Job::start("m3".into(), DataLocation::default()).with_op(op)
    }
}

fn at(host: &str) -> DataLocation {
    DataLocation { host: host.to_owned(), ..DataLocation::default() }
}

/// A member's WAL, with one entry or none.
fn log(member: MemberId, has_entries: bool) -> Vec<u8> {
    let mut ids = vec![8];
    encode_varint(member.0, &mut ids);
    ids.push(16);
    encode_varint(CLUSTER.number(), &mut ids);
    let record = |kind: u8, data: &[u8]| {
        let mut record = vec![8, kind, 16, 1, 26, u8::try_from(data.len()).unwrap()];
        record.extend(data);
        let padding = (8 - record.len() % 8) % 8;
        let mut length = u64::try_from(record.len()).unwrap().to_le_bytes();
        if padding > 0 {
            length[7] = 0x80 | u8::try_from(padding).unwrap();
        }
        record.resize(record.len() + padding, 0);
        [length.as_slice(), &record].concat()
    };
    let entry = if has_entries { record(2, &[0; 20]) } else { Vec::new() };
    [record(4, &[]), record(1, &ids), record(5, &[8, 0, 16, 0]), entry, vec![0; 64]].concat()
}

/// Creates a data directory with etcd's layout.
fn fill(dir: &Path, log: &[u8]) {
    fs::create_dir_all(dir.join("member/wal")).unwrap();
    fs::create_dir_all(dir.join("member/snap")).unwrap();
    fs::write(dir.join("member/wal/0000000000000000-0000000000000000.wal"), log).unwrap();
    fs::write(dir.join("member/snap/db"), "database\n").unwrap();
}

/// Confirms, as an operator does, that nothing starts etcd on this data again.
fn confirm(dir: &Path) {
    fs::write(dir.join("member/supervisor-disabled"), "").unwrap();
}

/// Returns the job as a part of a change, and not of a recovery.
fn outside_recovery(job: Job) -> Job {
    Job { kind: JobKind::Change, is_in_outage: false, ..job }
}

/// Returns the job as a part of a recovery that replaces the cluster `lost` by `new`.
fn in_recovery(job: Job, lost: ClusterId, new: ClusterId) -> Job {
    let kind = if lost == new { JobKind::InPlace(lost) } else { JobKind::Restore { lost, new } };
    Job { kind, is_in_outage: true, ..job }
}
