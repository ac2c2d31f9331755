//! The user of etcdplan, who edits the topology file, runs the program, and does nothing else.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_yaml::Value;
use tokio::time::Instant;

use crate::bed::{address, folder, outside, succeed, wait_for};
use crate::cluster::{endpoint, with_certificates};

/// The topology file, in the operator's folder.
pub(crate) const TOPOLOGY: &str = "bed.yaml";

/// How long a canary is watched. The default would add about 20 s to each rolling change.
pub(crate) const MIN_HEALTHY_TIME: &str = "1s";

const HOST_PROGRAM: &str = "ETCDPLAN_HOST_PROGRAM";

/// The variables of the operator's shell.
static ENVIRONMENT: Mutex<BTreeMap<&str, String>> = Mutex::new(BTreeMap::new());

static IS_OUTSIDE: AtomicBool = AtomicBool::new(false);

/// Sets a variable for all later runs of etcdplan.
pub(crate) fn export(name: &'static str, value: &str) {
    ENVIRONMENT.lock().unwrap().insert(name, value.to_owned());
}

pub(crate) fn environment() -> BTreeMap<&'static str, String> {
    ENVIRONMENT.lock().unwrap().clone()
}

/// Where etcdplan runs, and where its plans, journals and output are.
pub(crate) fn desk() -> PathBuf {
    folder().join("operator")
}

/// Writes the topology file from the cluster and its hosts.
pub(crate) fn adopt() {
    adopt_with(&folder().join("ssh/config"));
}

/// The same with another configuration of ssh.
pub(crate) fn adopt_with(ssh_config: &Path) {
    install();
    let line = format!("adopt --hosts --name bed -o {TOPOLOGY} --endpoints {}", endpoint(1));
    let mut command = command(&line);
    with_certificates(command.arg("--ssh-config").arg(ssh_config));
    Run::spawn(&line, command).finish().expect(0);

    let file = fs::read_to_string(desk().join(TOPOLOGY)).unwrap();
    assert!(!file.contains("policy:"), "{file}");
    let policy = format!("policy:\n  minHealthyTime: {MIN_HEALTHY_TIME}\nmembers:\n");
    fs::write(desk().join(TOPOLOGY), file.replace("members:\n", &policy)).unwrap();
}

/// Changes to the `manual` driver, and deletes `policy.refresh`, which needs the `ssh` driver.
pub(crate) fn remove_ssh_driver() {
    edit(|topology| {
        topology.as_mapping_mut().unwrap().remove("driver");
        topology["policy"].as_mapping_mut().unwrap().remove("refresh");
    });
}

/// Puts the operator on a network that reaches only h5, without a topology file.
pub(crate) fn move_outside() {
    install();
    IS_OUTSIDE.store(true, Ordering::Relaxed);
}

pub(crate) fn install() {
    fs::create_dir(desk()).unwrap();
    // Debug information is most of the program.
    succeed(Command::new("strip").arg("-o").arg(program()).arg(env!("CARGO_BIN_EXE_etcdplan")));

    // Uploading an unoptimized program takes most of a recovery's time, so by default only a launcher is uploaded.
    fs::hard_link(program(), folder().join("common/etcdplan")).unwrap();
    let launcher = folder().join("launcher");
    fs::write(&launcher, "#!/bin/sh\nexec /mnt/common/etcdplan \"$@\"\n").unwrap();
    export(HOST_PROGRAM, launcher.to_str().unwrap());
}

/// Has etcdplan upload itself to the hosts, as it does for users.
pub(crate) fn upload_whole_program() {
    ENVIRONMENT.lock().unwrap().remove(HOST_PROGRAM).unwrap();
}

/// Runs etcdplan with these words as its arguments, and checks its exit code.
pub(crate) fn etcdplan(line: &str, code: i32) -> Output {
    Run::start(line).finish().expect(code)
}

/// Runs `plan -f` with more arguments.
pub(crate) fn plan(more: &str, code: i32) -> Output {
    etcdplan(&format!("plan -f {TOPOLOGY} {more}"), code)
}

/// Runs `apply -f` with more arguments.
pub(crate) fn apply(more: &str, code: i32) -> Output {
    etcdplan(&format!("apply -f {TOPOLOGY} --yes {more}"), code)
}

/// The cluster and the settings on its hosts are as the file says.
pub(crate) fn assert_no_changes() {
    plan("--refresh --detailed-exitcode", 0).mentions(&["No changes."]);
}

/// The hosts that a saved plan restarts, in order.
pub(crate) fn restarts(plan: &str) -> Vec<usize> {
    let plan = etcdplan(&format!("show {plan} --format json"), 0).stdout;
    let plan: serde_json::Value = serde_json::from_str(&plan).unwrap();
    let restarts =
        plan["steps"].as_array().unwrap().iter().filter(|step| step["kind"] == "restart");
    restarts.map(|step| step["member"].as_str().unwrap()[1..].parse().unwrap()).collect()
}

pub(crate) fn topology() -> Value {
    serde_yaml::from_slice(&fs::read(desk().join(TOPOLOGY)).unwrap()).unwrap()
}

/// The hosts of the members in the file, in order.
pub(crate) fn hosts() -> Vec<usize> {
    let topology = topology();
    let names = topology["members"].as_sequence().unwrap().iter().map(|member| &member["name"]);
    let mut hosts: Vec<_> =
        names.map(|name| name.as_str().unwrap()[1..].parse().unwrap()).collect();
    hosts.sort_unstable();
    hosts
}

pub(crate) fn edit(change: impl FnOnce(&mut Value)) {
    edit_file(TOPOLOGY, change);
}

pub(crate) fn edit_file(name: &str, change: impl FnOnce(&mut Value)) {
    let mut topology = serde_yaml::from_slice(&fs::read(desk().join(name)).unwrap()).unwrap();
    change(&mut topology);
    fs::write(desk().join(name), serde_yaml::to_string(&topology).unwrap()).unwrap();
}

/// Edits the entry of one member.
pub(crate) fn edit_member(host: usize, change: impl FnOnce(&mut Value)) {
    edit(|topology| {
        let mut members = topology["members"].as_sequence_mut().unwrap().iter_mut();
        change(members.find(|member| member["name"] == format!("h{host}")).unwrap());
    });
}

/// Puts a new member in the place of an old one: a name and two URLs, and nothing about its host.
pub(crate) fn replace(old: usize, new: usize) {
    let (peer, client) = (format!("https://{}:2380", address(new)), endpoint(new));
    let entry = format!("{{ name: h{new}, peerURLs: ['{peer}'], clientURLs: ['{client}'] }}");
    edit_member(old, |member| *member = serde_yaml::from_str(&entry).unwrap());
}

/// Sets a variable in `host.env`, for all members.
pub(crate) fn set_variable(name: &str, value: &str) {
    edit(|topology| topology["host"]["env"][name] = value.into());
}

/// etcdplan while it runs. It is killed on drop.
pub(crate) struct Run {
    line: String,
    child: Child,
    began: Instant,
}

impl Run {
    pub(crate) fn start(line: &str) -> Self {
        Self::spawn(line, command(line))
    }

    /// The output goes to files, which need no reader.
    fn spawn(line: &str, mut command: Command) -> Self {
        println!("$ etcdplan {line}");
        let file = |name| File::create(desk().join(name)).unwrap();
        command.stdin(Stdio::null()).stdout(file("stdout")).stderr(file("stderr"));
        Self { line: line.to_owned(), child: command.spawn().unwrap(), began: Instant::now() }
    }

    pub(crate) fn has_ended(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    /// Sends the signal of Ctrl-C.
    pub(crate) fn interrupt(&mut self) {
        succeed(Command::new("kill").args(["-INT", &self.child.id().to_string()]));
    }

    pub(crate) fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    pub(crate) fn finish(mut self) -> Output {
        let code = wait_for(&self.line, || self.child.try_wait().unwrap()).code();
        let read = |name| fs::read_to_string(desk().join(name)).unwrap();
        let stdout = read("stdout");
        Output { line: self.line.clone(), code, all: stdout.clone() + &read("stderr"), stdout }
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        self.kill();
        for name in ["stdout", "stderr"] {
            print!("{}", fs::read_to_string(desk().join(name)).unwrap_or_default());
        }
        println!("(took {:.1?})", self.began.elapsed());
    }
}

/// What a run of etcdplan left.
pub(crate) struct Output {
    pub line: String,
    pub code: Option<i32>,
    pub stdout: String,
    /// Standard output and standard error.
    pub all: String,
}

impl Output {
    pub(crate) fn expect(self, code: i32) -> Self {
        assert_eq!(self.code, Some(code), "the exit code of `{}`", self.line);
        self
    }

    /// Checks for key words, in any case and wherever lines are wrapped.
    #[track_caller]
    pub(crate) fn mentions(&self, words: &[&str]) {
        let squeeze = |text: &str| text.replace([' ', '\n', '│', '`'], "").to_lowercase();
        for word in words {
            assert!(squeeze(&self.all).contains(&squeeze(word)), "`{}` lacks `{word}`", self.line);
        }
    }
}

pub(crate) fn program() -> PathBuf {
    folder().join("etcdplan")
}

fn command(line: &str) -> Command {
    let mut command = Command::new(program());
    if IS_OUTSIDE.load(Ordering::Relaxed) {
        command = outside();
        command.arg(program());
    }
    command.args(shell_words::split(line).unwrap()).current_dir(desk());
    command.env("XDG_STATE_HOME", desk().join("state")).envs(&*ENVIRONMENT.lock().unwrap());
    command
}
