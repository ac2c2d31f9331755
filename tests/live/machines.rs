//! Scripts and sandboxes with real servers.

use std::env::consts::ARCH;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, fs};

use etcdplan::internal::{
    Cluster, ClusterId, DataLocation, Job, LiveMember, Machines, MemberId, Observation, Op, Origin,
    Sandbox, Script, Settings, Topology, down, load, up,
};
use sha1::{Digest as _, Sha1};
use support::{Program, Servers};
use tokio::time::{Instant, sleep};

use crate::{PATIENCE, connect, until};

/// The topology of a new sandbox of three members.
async fn sandbox(program: &Program, folder: &Path) -> Topology {
    let wanted = Sandbox {
        folder: folder.to_owned(),
        etcd: program.path("etcd").display().to_string(),
        members: 3,
        first_address: None,
    };
    let file = up(&wanted).await.unwrap();
    load("topology.yaml", &fs::read(file).unwrap()).unwrap().topology
}

fn cluster(topology: &Topology) -> Cluster {
    let endpoints = topology.members[0].client_urls.clone();
    Cluster::new(Settings { endpoints, ..Settings::default() }).unwrap()
}

fn on_member(topology: &Topology, live: &Observation, i: usize, op: fn(DataLocation) -> Op) -> Job {
    let entry = &topology.members[i];
    let listed = live.members.iter().find(|it| it.peer_urls == entry.peer_urls);
    Job {
        op: op(entry.place()),
        live: listed.cloned(),
        cluster: Some(live.cluster_id),
        ..Job::at_home(entry)
    }
}

/// etcd leaves a WAL or a database when it is started on an empty directory. Neither contains the member's
/// earlier votes.
#[tokio::test]
async fn a_voter_that_lost_its_disk_never_starts_again() {
    for program in Program::all() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("sandbox");
        let topology = sandbox(&program, &folder).await;
        let live = until(&cluster(&topology), "voters=(infra0 infra1 infra2)").await;
        let machines = Machines::new(&topology, &folder);
        let stop = on_member(&topology, &live, 2, |at| Op::Stop { at });
        machines.do_job(&stop, &mut |_| {}).await.unwrap();

        let entry = &topology.members[2];
        let place = folder.join("members/infra2").join(entry.address());
        for state in ["new", "existing"] {
            fs::remove_dir_all(place.join("data")).unwrap();
            let members = topology.members.iter().map(|it| (it.name.clone(), it.peer_urls.clone()));
            let mut etcd = Command::new(program.path("etcd"));
            let job = Job { members: members.collect(), ..Job::at_home(entry) };
            etcd.envs(job.settings()).env("ETCD_INITIAL_CLUSTER_STATE", state);
            etcd.env("ETCD_DATA_DIR", place.join("data"))
                .stderr(Stdio::null())
                .stdout(Stdio::null());
            // etcd either exits or gets far enough to create a WAL.
            let mut etcd = etcd.spawn().unwrap();
            let began = Instant::now();
            while etcd.try_wait().unwrap().is_none() && !place.join("data/member/wal").exists() {
                assert!(began.elapsed() < PATIENCE, "etcd neither ends nor writes a log");
                sleep(Duration::from_millis(10)).await;
            }
            sleep(Duration::from_secs(1)).await;
            assert!(place.join("data/member").exists(), "etcd has written nothing");
            let _ = etcd.kill();
            etcd.wait().unwrap();
            for task in [|at| Op::Start { at }, |at| Op::Restart { at, version: None }] {
                let start = on_member(&topology, &live, 2, task);
                let refused = machines.do_job(&start, &mut |_| {}).await.unwrap_err().to_string();
                assert!(refused.contains("etcdplan plan --replace infra2"), "{state}: {refused}");
            }
        }
        assert_eq!(down(&folder).await, Ok(2));
        assert!(!folder.exists());
    }
}

/// Runs the scripts as an operator would, on a member of a lost cluster.
#[tokio::test]
async fn a_cluster_is_restored_by_hand() {
    for program in Program::all() {
        let mut servers = Servers::start(&program, 1, None, &[]);
        servers.etcdctl(&["put", "key", "value"]);
        let live = until(&connect(&servers), "voters=(m1)").await;
        servers.kill(1);

        let (peer, client) = (servers.peer_url(1), servers.client_url(1));
        let (token, dir) = ("once".to_owned(), servers.data_dir(1));
        let file = format!(
            "apiVersion: etcdplan/v2\ncluster: {{ name: test }}\nmembers:\n\
             - {{ name: m1, peerURLs: [\"{peer}\"], clientURLs: [\"{client}\"], host: {{ dataDir: {} }} }}\n",
            dir.display()
        );
        let topology = load("test.yaml", file.as_bytes()).unwrap().topology;
        let entry = &topology.members[0];
        let (at, peer_urls) = (entry.place(), entry.peer_urls.clone());
        // Derive the ids as etcd does.
        let new_member = MemberId(digest(format!("{peer}{token}").as_bytes()));
        let (lost, cluster) =
            (live.cluster_id, ClusterId::new(digest(&new_member.0.to_be_bytes())));

        fs::write(dir.join("member/supervisor-disabled"), "").unwrap();
        let aside = Op::PutAside { at: at.clone(), cluster: lost };
        let (from, raise_revisions) = (Origin::Log, 1000);
        let at_home = at.clone();
        let restore = Op::Restore {
            at: at_home,
            cluster,
            new_member,
            token,
            peer_urls,
            from,
            raise_revisions,
        };
        let restored = LiveMember { id: new_member, ..live.members[0].clone() };
        let machines = Machines::new(&topology, Path::new("."));
        for task in [aside, restore, Op::Start { at: at.clone() }, Op::Stop { at }] {
            let is_stop = matches!(task, Op::Stop { .. });
            let (live, cluster) = (Some(restored.clone()), Some(cluster));
            let script = machines
                .script_for_operator(&Job { op: task, live, cluster, ..Job::at_home(entry) })
                .unwrap();
            if is_stop {
                let seen = until(&connect(&servers), "voters=(m1)").await;
                assert_eq!((Some(seen.cluster_id), seen.members[0].id), (cluster, new_member));
                assert!(servers.etcdctl(&["get", "key"]).contains("value"));
            }
            // Each script is idempotent.
            for _ in 0..2 {
                run(&program, &script);
            }
        }
        assert!(dir.join(format!("member.{lost}")).exists());
    }
}

fn digest(bytes: &[u8]) -> u64 {
    let digest = Sha1::digest(bytes);
    u64::from_be_bytes(digest[..8].try_into().unwrap())
}

/// Runs a script with etcd and etcdplan on `PATH`.
fn run(program: &Program, script: &Script) {
    let folders = [&program.path("etcd"), Path::new(env!("CARGO_BIN_EXE_etcdplan"))];
    let folders = folders.map(|program| program.parent().unwrap().to_owned());
    let path = env::var_os("PATH").unwrap();
    let path = env::join_paths(folders.into_iter().chain(env::split_paths(&path))).unwrap();
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(script.to_string()).env("PATH", path).env("ETCD_UNSUPPORTED_ARCH", ARCH);
    let ran = shell.output().unwrap();
    assert!(ran.status.success(), "{}: {}", script.purpose, String::from_utf8_lossy(&ran.stderr));
}
