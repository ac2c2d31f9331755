//! etcdplan changes clusters while clients write, and is killed repeatedly along the way.
//!
//! Most of these tests take minutes: `tests/tier live kills --nocapture`.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::{panicking, sleep};
use std::time::Duration;

use serde_yaml::Value;
use support::{Program, Servers};
use tempfile::TempDir;

use crate::writers::Writers;

/// A cluster whose processes were all started by etcdplan, in a temporary folder.
pub(crate) struct Stage {
    /// Reserves the subnet.
    pub(crate) servers: Servers,
    pub(crate) folder: TempDir,
}

/// The main thread may end first. A process keeps its ports and the lock on its log until the last thread has ended.
fn has_ended(pid: &str) -> bool {
    let mut threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    threads.all(|thread| {
        let status = fs::read_to_string(thread.path().join("status"));
        status.ok().is_none_or(|status| status.contains("State:\tZ"))
    })
}

impl Stage {
    /// Starts a seed member directly, then has etcdplan replace it with `members`.
    pub(crate) fn new(program: &Program, members: &str) -> Self {
        let servers = Servers::start(program, 1, None, &[]);
        let stage = Self { servers, folder: TempDir::new().unwrap() };
        stage.write(members);
        stage.replace_seed();
        stage
    }

    /// Applies the file to the seed member. That keeps no member, so it needs the cluster's id and its recorded name.
    pub(crate) fn replace_seed(&self) {
        let path = self.folder.path().join("test.yaml");
        let without_id = fs::read(&path).unwrap();
        self.servers.etcdctl(&["put", "etcdplan/last-apply", r#"{"clusterName":"test"}"#]);
        self.write_cluster_id();
        self.run("apply -f test.yaml --yes", 0);
        fs::write(path, without_id).unwrap();
    }

    /// Writes the topology file.
    pub(crate) fn write(&self, members: &str) {
        let members = entries(&self.servers, members);
        let text = format!(
            "apiVersion: etcdplan/v2\ncluster: {{ name: test }}\n\
             connect: {{ endpoints: [{}] }}\n\
             driver: {{ kind: process, process: {{ etcd: \"{}\", root: hosts }} }}\n\
             host: {{ env: {{ ETCD_UNSAFE_NO_FSYNC: \"true\" }} }}\n\
             policy: {{ allowEvenVoters: true, wipeRemoved: true, minHealthyTime: 0s }}\nmembers:\n{members}",
            self.endpoints().join(", "),
            self.servers.program.path("etcd").display(),
        );
        fs::write(self.folder.path().join("test.yaml"), text).unwrap();
    }

    pub(crate) fn edit(&self, change: impl FnOnce(&mut Value)) {
        let path = self.folder.path().join("test.yaml");
        let mut file = serde_yaml::from_slice(&fs::read(&path).unwrap()).unwrap();
        change(&mut file);
        fs::write(path, serde_yaml::to_string(&file).unwrap()).unwrap();
    }

    pub(crate) fn write_cluster_id(&self) {
        let seen: Value =
            serde_yaml::from_slice(&self.command("observe -f test.yaml").output().unwrap().stdout)
                .unwrap();
        self.edit(|file| file["cluster"]["id"] = seen["clusterID"].clone());
    }

    /// Every client URL that a member may have.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        [1, 2, 3, 4, 5, 6, 12, 13, 14]
            .map(|host| format!("http://{}:2379", self.servers.address(host)))
            .into()
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
        command.args(line.split_whitespace()).current_dir(self.folder.path());
        command.env("XDG_STATE_HOME", self.folder.path()).stdin(Stdio::null());
        command
    }

    /// Runs a command, asserts its exit code, and returns its output.
    pub(crate) fn run(&self, line: &str, code: i32) -> String {
        let output = self.command(line).output().unwrap();
        let told = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}\n{told}");
        told
    }

    /// Kills the processes of members.
    pub(crate) fn kill(&self, members: &[&str]) {
        let folders = members.iter().map(|member| self.folder.path().join("hosts").join(member));
        let pids: Vec<_> = folders.flat_map(|folder| crate::runs::pids(&folder)).collect();
        // All at once, or the survivors could elect a leader in between.
        Command::new("kill").arg("-KILL").args(&pids).output().unwrap();
        while !pids.iter().all(|pid| has_ended(pid)) {
            sleep(Duration::from_millis(10));
        }
    }

    /// Kills a run, and revokes the lease of its lock, which would take 15 s to expire.
    pub(crate) fn kill_apply(&self, apply: &mut Child) {
        apply.kill().unwrap();
        apply.wait().unwrap();
        // m3 stays in every cluster. While it is down, the lease expires by itself.
        let etcdctl = |arguments: &[&str]| {
            let mut etcdctl = Command::new(self.servers.program.path("etcdctl"));
            etcdctl.args(["--endpoints", &self.servers.client_url(3), "--command-timeout", "1s"]);
            etcdctl.args(arguments).output().unwrap().stdout
        };
        let lock = etcdctl(&["get", "etcdplan/lock", "--write-out", "json"]);
        let lock: serde_json::Value = serde_json::from_slice(&lock).unwrap_or_default();
        if let Some(lease) = lock["kvs"][0]["lease"].as_u64() {
            etcdctl(&["lease", "revoke", &format!("{lease:x}")]);
        }
    }

    /// The lines of this cluster's journals.
    pub(crate) fn journals(&self) -> Vec<String> {
        let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
        let clusters = entries(&self.folder.path().join("etcdplan"));
        let journals = clusters.flat_map(|cluster| entries(&cluster.path()).collect::<Vec<_>>());
        let lines = journals.filter_map(|it| fs::read_to_string(it.path()).ok());
        lines.flat_map(|text| text.lines().map(str::to_owned).collect::<Vec<_>>()).collect()
    }

    /// Applies a saved plan repeatedly until it completes, killing the first run after one journal line, the
    /// next after two, and so on. Returns the number of kills.
    fn apply_with_kills(&self) -> usize {
        for line in 1.. {
            let before = self.journals().len();
            let mut apply = self.command("apply plan.json --yes");
            let log = File::create(self.folder.path().join("apply.log")).unwrap();
            let mut apply = apply.stdout(Stdio::null()).stderr(log).spawn().unwrap();
            while self.journals().len() < before + line {
                if let Some(status) = apply.try_wait().unwrap() {
                    let told = fs::read_to_string(self.folder.path().join("apply.log")).unwrap();
                    assert_eq!(status.code(), Some(0), "{told}");
                    return line - 1;
                }
                sleep(Duration::from_millis(1));
            }
            self.kill_apply(&mut apply);
        }
        unreachable!("a journal ends")
    }
}

/// Member entries for a topology file. `m2 m3@13/copy` puts m2 at the address ending in 2, and m3 at 13 with
/// its data.
pub(crate) fn entries(servers: &Servers, members: &str) -> String {
    let entry = |word: &str| {
        let (place, option) = word.split_once('/').unwrap_or((word, "auto"));
        let (name, host) = place.split_once('@').unwrap_or((place, &place[1..]));
        let address = servers.address(host.parse().unwrap());
        let field = if option == "learner" { "role" } else { "data" };
        format!(
            "- {{ name: {name}, {field}: {option}, peerURLs: [\"http://{address}:2380\"], \
             clientURLs: [\"http://{address}:2379\"] }}\n"
        )
    };
    members.split(' ').map(entry).collect()
}

impl Drop for Stage {
    fn drop(&mut self) {
        if panicking() {
            self.folder.disable_cleanup(true);
            println!("journals, logs and data: {}", self.folder.path().display());
        }
        for pid in crate::runs::pids(&self.folder.path().join("hosts")) {
            let _ = Command::new("kill").args(["-KILL", &pid]).output();
        }
    }
}

/// This holds even if an earlier member left an empty directory at that address.
#[test]
fn a_machine_keeps_its_disk_at_another_address() {
    let stage = Stage::new(&Program::all().pop().unwrap(), "m2 m3 m4@14");
    for members in ["m2 m3", "m2 m3 m4", "m2 m3 m4@14/inPlace", "m2 m3 m4"] {
        stage.write(members);
        stage.run("apply -f test.yaml --yes", 0);
    }
}

/// Changes a cluster from one membership to another. However often `apply` is killed, it eventually
/// completes, and no acknowledged write is lost.
async fn survives(before: &str, wanted: &str, arguments: &str) {
    for program in Program::all() {
        let stage = Stage::new(&program, before);
        stage.write(wanted);
        stage.run(&format!("plan -f test.yaml -o plan.json {arguments}"), 0);
        let writers = Writers::start(&stage.endpoints());
        let kills = stage.apply_with_kills();
        // m3 stays in every cluster.
        let (count, gap) = writers.verify(&stage.servers.client_url(3)).await;
        assert!(kills > 0 && count > 0, "{kills} kills, {count} writes");
        let plan = stage.run("plan -f test.yaml --detailed-exitcode", 0);
        assert!(plan.contains("No changes."), "{plan}");
        let version = &program.version;
        println!("{version}: {kills} kills, {count} writes, at most {gap:?} between two");
    }
}

#[tokio::test]
#[ignore = "kills"]
async fn a_cluster_grows() {
    survives("m3", "m2 m3 m4", "").await;
}

#[tokio::test]
#[ignore = "kills"]
async fn a_cluster_shrinks() {
    survives("m2 m3 m4 m5 m6", "m2 m3 m4", "").await;
}

#[tokio::test]
#[ignore = "kills"]
async fn a_member_is_replaced() {
    survives("m2 m3 m4", "m3 m4 m5", "").await;
}

#[tokio::test]
#[ignore = "kills"]
async fn a_member_moves_with_its_data() {
    survives("m2 m3 m4", "m2@12/copy m3 m4", "").await;
}

#[tokio::test]
#[ignore = "kills"]
async fn every_member_restarts() {
    survives("m2 m3 m4", "m2 m3 m4", "--restart all").await;
}

#[tokio::test]
#[ignore = "kills"]
async fn a_voter_becomes_a_learner() {
    survives("m2 m3 m4", "m2/learner m3 m4", "").await;
}

#[test]
fn a_host_comes_back_with_the_data_of_its_removed_member() {
    let stage = Stage::new(&Program::all().pop().unwrap(), "m2 m3");
    let keep_data = |members| {
        stage.write(members);
        let file = stage.folder.path().join("test.yaml");
        let text = fs::read_to_string(&file).unwrap();
        fs::write(file, text.replace(", wipeRemoved: true", "")).unwrap();
        stage.run("apply -f test.yaml --yes", 0)
    };
    keep_data("m2");
    let told = keep_data("m2 m3");
    let (_, kept) = told.split_once(" is kept in ").unwrap();
    let kept = Path::new(kept.lines().next().unwrap());
    assert!(kept.to_string_lossy().contains("/member.removed-") && kept.join("snap/db").exists());
}
