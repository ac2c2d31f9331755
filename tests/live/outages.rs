//! Why a member is down, on real servers of each version. With the driver `process`, etcd's own log must tell most of it.

use std::fs::{self, File, Permissions};
use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use support::Program;

use crate::desk::Desk;

const FILE: &str = "-f sandbox/topology.yaml";

/// A sandbox of three, whose member infra2 gets into trouble.
struct Sandbox {
    desk: Desk,
}

impl Sandbox {
    fn up(program: &Program) -> Self {
        Self { desk: Desk::with_sandbox(program) }
    }

    fn path(&self, member: usize, name: &str) -> PathBuf {
        let topology = fs::read(self.desk.folder.path().join("sandbox/topology.yaml")).unwrap();
        let topology: Value = serde_yaml::from_slice(&topology).unwrap();
        let root = topology["driver"]["process"]["root"].as_str().unwrap_or(".");
        let own = format!("sandbox/{root}/infra{member}/{}/{name}", self.desk.address(member));
        self.desk.folder.path().join(own)
    }

    /// Returns once the process has ended.
    fn signal(&self, member: usize, signal: &str) {
        let pid = fs::read_to_string(self.path(member, "etcd.pid")).unwrap();
        support::assert_succeeds(Command::new("kill").args([signal, pid.trim()]));
        while fs::read_link(format!("/proc/{}/exe", pid.trim())).is_ok() {
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn etcdctl(&self, arguments: &str) -> String {
        let mut etcdctl = Command::new(self.desk.etcd.with_file_name("etcdctl"));
        etcdctl.args(["--endpoints", &self.desk.client_url(0), "--command-timeout", "60s"]);
        let mut ran = etcdctl.args(arguments.split(' ')).output().unwrap();
        // etcd changes no member while the connections between the others are new.
        for _ in 0..300 {
            if !String::from_utf8_lossy(&ran.stderr).contains("unhealthy cluster") {
                break;
            }
            std::thread::sleep(Duration::from_millis(100));
            ran = etcdctl.output().unwrap();
        }
        assert!(ran.status.success(), "{ran:?}");
        String::from_utf8(ran.stdout).unwrap()
    }

    /// Each cause with its members and its remedy.
    fn causes(&self) -> Vec<String> {
        let line = format!("doctor {FILE} --hosts --no-keys --window 1s --format json");
        let output = self.desk.command(&line).output().unwrap();
        let checkup: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert!(!String::from_utf8_lossy(&output.stderr).contains("So far"));
        println!("{:#}", checkup["findings"]);
        let causes = checkup["causes"].as_array().into_iter().flatten();
        let words = causes.map(|it| format!("{} {} {}", it["members"], it["cause"], it["remedy"]));
        words.map(|words| words.replace(['"', '[', ']'], "")).collect()
    }

    fn apply(&self, flags: &str, code: i32) -> String {
        self.desk.run(&format!("apply {FILE} --yes {flags}"), code)
    }
}

#[test]
#[ignore = "long"]
fn each_cause_is_named_and_its_remedy_works() {
    for program in Program::all() {
        let sandbox = Sandbox::up(&program);
        sandbox.etcdctl("put kept value");
        assert_eq!(sandbox.causes(), [""; 0]);

        sandbox.signal(2, "-TERM");
        assert!(sandbox.desk.run(&format!("status {FILE}"), 3).contains("--hosts`"));
        assert_eq!(sandbox.causes(), ["infra2 stopped start"]);

        let squatter = TcpListener::bind((sandbox.desk.address(2), 2379)).unwrap();
        sandbox.apply("--restart infra2 --allow-outage", 5);
        drop(squatter);
        assert_eq!(sandbox.causes(), ["infra2 address repair"]);
        sandbox.apply("--restart infra2", 0);

        sandbox.signal(2, "-KILL");
        assert_eq!(sandbox.causes(), ["infra2 killed start"]);
        let database = File::options().write(true).open(sandbox.path(2, "data/member/snap/db"));
        database.unwrap().write_all_at(&[0x55; 8192], 0).unwrap();
        assert_eq!(sandbox.causes(), ["infra2 damagedData replace"]);
        sandbox.apply("--replace infra2", 0);

        (0..3).for_each(|member| sandbox.signal(member, "-TERM"));
        assert!(sandbox.desk.run(&format!("status {FILE}"), 1).contains("why they are down"));
        assert_eq!(sandbox.causes(), ["infra0,infra1,infra2 stopped start"]);
        sandbox.apply("--restart infra0 --restart infra1 --restart infra2", 0);
        assert!(sandbox.etcdctl("get kept").contains("value"));
    }
}

/// Only the databases of its peers know that.
#[test]
#[ignore = "long"]
fn a_removed_member_is_not_started_with_the_others() {
    let sandbox = Sandbox::up(&Program::all().pop().unwrap());
    sandbox.signal(2, "-TERM");
    let members = sandbox.etcdctl("member list");
    let id =
        members.lines().find(|line| line.contains("infra2")).unwrap().split(',').next().unwrap();
    sandbox.etcdctl(&format!("member remove {id}"));
    sandbox.etcdctl("put after removal");
    (0..2).for_each(|member| sandbox.signal(member, "-TERM"));
    assert_eq!(sandbox.causes(), ["infra0,infra1 stopped start", "infra2 removed stayDown"]);
}

#[test]
#[ignore = "long"]
fn a_member_that_was_restored_by_hand_is_replaced() {
    let program = Program::all().pop().unwrap();
    let sandbox = Sandbox::up(&program);
    sandbox.signal(2, "-TERM");
    let data = sandbox.path(2, "data");
    fs::remove_dir_all(&data).unwrap();
    let url = sandbox.desk.client_url(2);
    let mut alone = Command::new(&sandbox.desk.etcd);
    alone.arg("--data-dir").arg(&data).stderr(File::create(sandbox.path(2, "etcd.log")).unwrap());
    alone.args(["--listen-peer-urls", &format!("http://{}:2380", sandbox.desk.address(2))]);
    alone.args(["--listen-client-urls", &url]);
    let mut alone = alone.args(["--advertise-client-urls", &url]).spawn().unwrap();
    sandbox.etcdctl(&format!("--endpoints {url} endpoint health"));
    // The file has no `cluster.id`, so the endpoint says which cluster is meant.
    let status = format!("status {FILE} --endpoints {}", sandbox.desk.client_url(0));
    let (status, causes) = (sandbox.desk.command(&status).output(), sandbox.causes());
    alone.kill().unwrap();
    alone.wait().unwrap();
    assert!(String::from_utf8(status.unwrap().stdout).unwrap().contains("--replace infra2"));
    assert_eq!(causes, ["infra2 otherCluster stayDown"]);

    assert!(sandbox.apply("--replace infra2", 3).contains("has the data of another member"));
    assert!(sandbox.etcdctl("member list").contains("infra2"));
    fs::rename(data.join("member"), data.join("member-of-another-cluster")).unwrap();
    sandbox.apply("--replace infra2", 0);
}

/// The stand-in opens a WAL, and so passes for an etcd that has started.
#[test]
fn an_exit_after_the_start_ends_the_run() {
    let sandbox = Sandbox::up(&Program::all().pop().unwrap());
    let (real, folder) = (sandbox.desk.etcd.display().to_string(), sandbox.desk.folder.path());
    let script = format!(
        r#"#!/bin/sh
[ "$1" != --version ] || exec {real} --version
exec 3>>first.wal
sleep 3
echo '{{"level":"fatal","msg":"failed to commit tx","error":"write db: no space left on device"}}'
"#
    );
    fs::write(folder.join("stand-in"), script).unwrap();
    fs::set_permissions(folder.join("stand-in"), Permissions::from_mode(0o755)).unwrap();
    let file = fs::read_to_string(folder.join("sandbox/topology.yaml")).unwrap();
    fs::write(folder.join("sandbox/full.yaml"), file.replace(&real, "../stand-in")).unwrap();

    let told = sandbox.desk.run("apply -f sandbox/full.yaml --yes --restart infra2", 5);
    assert!(told.contains("[E0529]") && told.contains("because a disk is full"), "{told}");
    sandbox.apply("--restart infra2", 0);
}

/// infra2 has missed a write when somebody starts it with the flag of a recovery guide.
#[test]
#[ignore = "long"]
fn a_stale_member_that_is_forced_does_not_win() {
    for program in Program::all() {
        let sandbox = Sandbox::up(&program);
        sandbox.etcdctl("put early value");
        sandbox.desk.run(&format!("status {FILE} --check-data"), 0);
        sandbox.signal(2, "-TERM");
        sandbox.etcdctl("put later value");
        (0..2).for_each(|member| sandbox.signal(member, "-TERM"));
        let (url, address) = (sandbox.desk.client_url(2), sandbox.desk.address(2));
        let mut forced = Command::new(&sandbox.desk.etcd);
        forced.args(["--force-new-cluster", "--name", "infra2", "--data-dir"]);
        forced
            .arg(sandbox.path(2, "data"))
            .stderr(File::create(sandbox.path(2, "etcd.log")).unwrap());
        forced.args(["--listen-peer-urls", &format!("http://{address}:2380")]);
        forced.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
        let mut forced = forced.spawn().unwrap();
        // Its own writes take it past the revision of the others.
        for key in ["one", "two", "three"] {
            let mut put = Command::new(sandbox.desk.etcd.with_file_name("etcdctl"));
            put.args(["--endpoints", &url, "--command-timeout", "60s", "put", key, "value"]);
            assert!(put.output().unwrap().status.success());
        }
        // A snapshot commits the database.
        let mut save = Command::new(sandbox.desk.etcd.with_file_name("etcdctl"));
        save.args(["--endpoints", &url, "snapshot", "save"]).arg(sandbox.path(2, "saved.db"));
        let (saved, causes) = (save.output(), sandbox.causes());
        let plan = sandbox.desk.command(&format!("plan {FILE} --refresh")).output();
        forced.kill().unwrap();
        forced.wait().unwrap();
        assert!(saved.unwrap().status.success());
        assert_eq!(causes, ["infra0,infra1 split choose"]);
        let plan = String::from_utf8(plan.unwrap().stdout).unwrap();
        assert!(plan.contains("W0348"), "{plan}");

        let data = sandbox.path(2, "data");
        fs::rename(data.join("member"), data.join("member-of-another-cluster")).unwrap();
        sandbox.apply("--restart infra0 --restart infra1", 0);
        assert!(!sandbox.apply("--replace infra2", 0).contains("W0348"));
        assert!(sandbox.etcdctl("get later").contains("value"));
    }
}

/// The window is longer than any test may take, so the line cannot come from the end of the command.
#[test]
fn doctor_says_at_once_who_does_not_answer() {
    let sandbox = Sandbox::up(&Program::all()[0]);
    sandbox.signal(2, "-TERM");
    let mut doctor = sandbox.desk.command(&format!("doctor {FILE} --window 10m"));
    let mut doctor = doctor.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let first = BufReader::new(doctor.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    assert!(doctor.try_wait().unwrap().is_none(), "{first}");
    doctor.kill().unwrap();
    doctor.wait().unwrap();
    assert!(first.starts_with("So far: ") && first.contains("infra2 has not answered"), "{first}");
}

#[test]
fn a_running_member_that_the_file_lacks_is_not_called_lost() {
    for program in Program::all() {
        let sandbox = Sandbox::up(&program);
        sandbox.signal(1, "-KILL");
        sandbox.signal(2, "-KILL");
        sandbox.desk.edit("topology.yaml", "two.yaml", |file| {
            file["members"].as_sequence_mut().unwrap().remove(0);
            file["policy"]["allowEvenVoters"] = true.into();
        });
        let told = sandbox.desk.run("status -f sandbox/two.yaml --hosts", 1);
        assert!(told.contains("--restart infra1") && !told.contains("--lost"), "{told}");
    }
}

#[test]
fn a_restore_points_to_a_disk_only_if_that_is_newer() {
    for program in Program::all() {
        let sandbox = Sandbox::up(&program);
        let backup = |folder: &str| {
            sandbox.etcdctl("put key value");
            let told = sandbox.desk.run(&format!("backup {FILE} {folder}"), 0);
            told.lines().next().unwrap().to_owned()
        };
        let old = backup("old");
        // The read makes infra2 apply this write, which the first backup lacks.
        sandbox.etcdctl("put key later");
        let mut read = Command::new(sandbox.desk.etcd.with_file_name("etcdctl"));
        support::assert_succeeds(read.args([
            "--endpoints",
            &sandbox.desk.client_url(2),
            "get",
            "key",
        ]));
        sandbox.signal(2, "-TERM");
        let new = backup("new");
        for member in [0, 1] {
            sandbox.signal(member, "-KILL");
            fs::remove_dir_all(sandbox.path(member, "data")).unwrap();
        }

        for (file, is_advised) in [(old, true), (new, false)] {
            let recover = format!("recover {FILE} --lost infra0 --lost infra1 --backup {file}");
            let told = sandbox.desk.run(&recover, 0);
            assert_eq!(told.contains("omit `--backup`"), is_advised, "{told}");
        }
    }
}
