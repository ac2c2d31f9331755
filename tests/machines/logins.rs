//! The operator's own configuration of ssh, and sudo with a password, on the layout `hardened`.

use std::fs;
use std::io::{Read as _, Write as _};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use crate::bed::{self, address, folder, wait_for, write};
use crate::moves;
use crate::operator::{self, Output, TOPOLOGY, desk, etcdplan, export};

/// As the script `harden` sets it.
pub(crate) const PASSWORD: &str = "it's $ecret";

const VARIABLE: &str = "ETCDPLAN_SUDO_PASSWORD";

/// h2 has `NOPASSWD`.
const ASKING: [usize; 2] = [1, 3];

pub(crate) fn run() {
    export(VARIABLE, PASSWORD);
    operator::adopt();
    the_log_lacks_the_password();
    without_a_password_sudo_never_asks();
    a_wrong_password_is_tried_once();
    the_terminal_asks_once();
    export(VARIABLE, PASSWORD);
    host_keys_count_as_the_user_says();
    a_slow_proxy_gets_its_time();
    the_login_gives_no_root_shell();
    assert_password_is_nowhere(&[1, 2, 3]);
    an_io_log_is_found_only_where_there_is_one();
}

/// A configuration that begins with these lines.
pub(crate) fn ssh_config(lines: &str) -> PathBuf {
    let (path, usual) = (folder().join("ssh/own"), folder().join("ssh/config"));
    fs::write(&path, format!("{lines}\n{}", fs::read_to_string(usual).unwrap())).unwrap();
    path
}

/// A connection that the operator has opened, as with a second factor.
pub(crate) struct Master {
    pub socket: PathBuf,
    ssh: Child,
    _folder: tempfile::TempDir,
}

impl Master {
    pub(crate) fn open(host: usize) -> Self {
        // The path of a socket must be short.
        let short = tempfile::tempdir_in("/tmp").unwrap();
        let (socket, mut ssh) = (short.path().join("master"), Command::new("ssh"));
        ssh.arg("-F").arg(folder().join("ssh/config")).args(["-N", "-M", "-S"]).arg(&socket);
        let ssh = ssh.arg(address(host)).spawn().unwrap();
        wait_for("the master", || socket.exists().then_some(()));
        Self { socket, ssh, _folder: short }
    }

    pub(crate) fn is_open(&self) -> bool {
        let mut check = Command::new("ssh");
        check.args(["-O", "check", "-S"]).arg(&self.socket).arg("host").status().unwrap().success()
    }
}

impl Drop for Master {
    fn drop(&mut self) {
        let _ = self.ssh.kill();
        let _ = self.ssh.wait();
    }
}

/// It is in no file of the operator, and in no log on the hosts.
pub(crate) fn assert_password_is_nowhere(hosts: &[usize]) {
    let found = Command::new("grep").args(["-rlF", PASSWORD]).arg(desk()).output().unwrap();
    assert_eq!(String::from_utf8(found.stdout).unwrap(), "");
    for &host in hosts {
        let logs = "{ journalctl; find /var/log/sudo-io -type f -exec zcat -f {} + 2>/dev/null; }";
        let count = |text: &str| bed::run(host, &format!("{logs} | grep -acF '{text}' || true"));
        assert_ne!(count("databases()"), "0\n", "h{host} has no log of its input");
        assert_eq!(count(&PASSWORD[3..]), "0\n");
    }
}

fn status(more: &str) -> Output {
    etcdplan(&format!("status -f {TOPOLOGY} --hosts {more}"), 0)
}

fn the_log_lacks_the_password() {
    export("ETCDPLAN_LOG", "debug");
    let output = status("");
    export("ETCDPLAN_LOG", "");
    output.mentions(&["ssh: log in to `10.77.0.11`: after"]);
    assert!(!output.all.contains(&PASSWORD[5..]));
}

/// How many of the three hosts were seen with this configuration, and what was said.
fn seen_with(lines: &str) -> (usize, Output) {
    let output = status(&format!("--ssh-config {}", ssh_config(lines).display()));
    (output.stdout.matches("etcd.service").count(), output)
}

/// What PAM has logged of failed or unanswered questions, which count towards a lock of the account.
fn failures() -> Vec<usize> {
    let failures = |host| {
        let log = bed::run(host, "journalctl --sync; journalctl -t sudo");
        log.matches("authentication failure").count() + log.matches("conversation failed").count()
    };
    ASKING.map(failures).into()
}

fn without_a_password_sudo_never_asks() {
    export(VARIABLE, "");
    let (seen, output) = seen_with("");
    output.mentions(&["sudo asks for a password", VARIABLE]);
    assert_eq!((seen, failures()), (1, vec![0, 0]));
    export(VARIABLE, "first\ntouch /second");
    status("").mentions(&["more than one line"]);
    assert_eq!(failures(), [0, 0]);
}

fn a_wrong_password_is_tried_once() {
    export(VARIABLE, "touch /wrong");
    status("").mentions(&["sudo rejects the password", "rejected it"]);
    let tried = wait_for("the log of PAM", || {
        Some(failures().iter().filter(|count| **count > 0).count()).filter(|hosts| *hosts > 0)
    });
    assert_eq!(tried, 1);
    for host in 1..=3 {
        bed::run(host, "test ! -e /wrong -a ! -e /second");
    }
}

/// A plan for two files logs in to each host twice.
fn the_terminal_asks_once() {
    fs::copy(desk().join(TOPOLOGY), desk().join("same.yaml")).unwrap();
    let line =
        format!("{} plan --refresh -f {TOPOLOGY} -f same.yaml", operator::program().display());
    let mut script = Command::new("script");
    script.args(["-qec", &line, "/dev/null"]).current_dir(desk()).env_remove("CI");
    let mut script = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut keys, mut screen) = (script.stdin.take().unwrap(), script.stdout.take().unwrap());
    let mut shown = Vec::new();
    while !shown.ends_with(b"other hosts: ") {
        let mut byte = [0];
        screen.read_exact(&mut byte).unwrap();
        shown.extend(byte);
    }
    // The terminal shows what is typed before its echo is off.
    let terminal = format!("/proc/$(pgrep -n -P {})/fd/0", script.id());
    let is_silent = format!("stty -a <{terminal} | grep -q -e '-echo '");
    wait_for("the echo to be off", || {
        Command::new("sh").args(["-c", &is_silent]).status().unwrap().success().then_some(())
    });
    writeln!(keys, "{PASSWORD}").unwrap();
    screen.read_to_end(&mut shown).unwrap();
    let shown = String::from_utf8(shown).unwrap();
    assert!(script.wait().unwrap().success(), "{shown}");
    assert_eq!(shown.matches("Password for sudo").count(), 1, "{shown}");
    assert!(!shown.contains(PASSWORD) && !shown.contains("W0510"), "{shown}");
}

fn host_keys_count_as_the_user_says() {
    let with =
        |mode| seen_with(&format!("StrictHostKeyChecking {mode}\nUserKnownHostsFile /dev/null"));
    let (seen, output) = with("ask\nBatchMode no");
    output.mentions(&["host key is unknown"]);
    assert_eq!(seen, 0);
    let (seen, output) = with("no");
    output.mentions(&["the host key of 10.77.0.12 is not checked", "no password is sent"]);
    assert_eq!(seen, 1);
    let (seen, output) = with("accept-new");
    output.mentions(&["no password is sent", "without a UserKnownHostsFile"]);
    assert_eq!(seen, 1);
    let (seen, output) =
        seen_with("StrictHostKeyChecking accept-new\nUserKnownHostsFile new-hosts");
    assert_eq!((seen, output.all.contains("W0550")), (3, false));
}

/// It is slower than the limit for a direct connection.
fn a_slow_proxy_gets_its_time() {
    let jump = format!("ssh -F {} -W %h:%p %h", folder().join("ssh/config").display());
    let proxy = format!("Host {}\nProxyCommand sh -c 'sleep 6; exec {jump}'", address(2));
    assert_eq!(seen_with(&format!("{proxy}\nConnectTimeout 600")).0, 3);
}

fn the_login_gives_no_root_shell() {
    let rules = "/etc/sudoers.d/ops";
    let before = bed::run(1, &format!("cat {rules}"));
    write(1, rules, "ops ALL=(ALL) ALL, !/usr/bin/sh\n");
    // The password was right, so the other host gets it.
    let (seen, output) = seen_with("");
    output.mentions(&["sudo does not let this user run a shell", "driver.ssh.user"]);
    assert_eq!(seen, 2);
    write(1, rules, "ops ALL=(ALL) NOPASSWD: NOEXEC: ALL\n");
    status("").mentions(&["the login gives no root shell", "sudo sh -c true"]);
    write(1, rules, &before);
    assert_eq!(seen_with("").0, 3);
}

fn an_io_log_is_found_only_where_there_is_one() {
    moves::send(2, 4);
    write(2, "/etc/sudoers.d/ops", "Defaults use_pty\nops ALL=(ALL) NOPASSWD: ALL\n");
    write(4, "/etc/sudoers.d/ops", "Defaults log_input\nops ALL=(ALL) ALL\n");
    let output = operator::plan("--refresh", 3);
    output.mentions(&["10.77.0.14: sudo would write the data of h2 to its I/O log"]);
    assert_eq!(output.all.matches("to its I/O log").count(), 1);

    write(
        4,
        "/etc/sudoers.d/ops",
        "Defaults log_input\nDefaults:ops !log_input\nops ALL=(ALL) ALL\n",
    );
    operator::plan("--refresh", 0);
}
