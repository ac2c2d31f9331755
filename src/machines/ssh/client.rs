//! Runs commands on hosts with the system's `ssh`, and explains its failures. The user's ssh configuration decides
//! on ports, keys and jump hosts.

use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use tempfile::TempDir;
use tokio::process::Command;

use crate::base::finding::Finding;
use crate::machines::script::{Script, UNLIMITED};
use crate::topology::Ssh;

/// The ssh settings. Each host gets one shared connection, which closes a minute after the last script, even
/// if this process is killed.
#[derive(Debug)]
pub(super) struct SshClient {
    /// The user to log in as. `None`: ssh's configuration decides.
    user: Option<String>,
    /// A configuration file to use instead of `~/.ssh/config`.
    config: Option<PathBuf>,
    /// The folder for the control sockets. It is private to this run: in the next run, the same address may
    /// be a different machine.
    pub connections: TempDir,
}

/// The remote command: a root shell, with the arguments that follow.
const AS_ROOT: &str =
    r#"sh -c 'if [ "$(id -u)" = 0 ]; then exec sh "$@"; else exec sudo -n sh "$@"; fi' sh"#;

/// The exit status of ssh for its own errors.
pub(super) const FAILED: i32 = 255;

/// Known ssh errors as (pattern, problem, help). The first match wins.
const SSH_ERRORS: [(&str, &str, &str); 8] = [
    ("ControlPath too long", "`TMPDIR` has a long path", "set a shorter one: `TMPDIR=/tmp`"),
    (
        "Offending ",
        "its host key has changed",
        "if the host was reinstalled, delete that line; otherwise suspect a man-in-the-middle",
    ),
    (
        "Host key verification failed",
        "its host key is unknown",
        "compare the key and accept it once: `ssh HOST`",
    ),
    ("Could not resolve hostname", "unknown host name", "check `host.address` in the file"),
    (
        "Connection refused",
        "nothing listens on its ssh port",
        "check whether sshd runs: `ssh -v HOST`",
    ),
    ("timed out", "it does not answer", "check whether it is on, and the firewalls between"),
    ("No route to host", "it does not answer", "check whether it is on and connected"),
    ("Permission denied (", "it accepts none of our keys", "try it by hand: `ssh -v HOST`"),
];

/// Known sudo errors, in the same form.
const SUDO_ERRORS: [(&str, &str, &str); 3] = [
    (
        "must have a tty",
        "sudo asks for a terminal",
        "turn `requiretty` off for this user, or log in as root",
    ),
    (
        "sudo: a password is required",
        "sudo asks for a password",
        "log in as root, or allow this user sudo without a password (`NOPASSWD`)",
    ),
    ("sudo: not found", "it has no sudo", "log in as root: `driver.ssh.user`"),
];

impl SshClient {
    /// `folder` is the folder of the topology file.
    pub(super) fn new(settings: Ssh, folder: &Path) -> Result<Self, Finding> {
        let connections = TempDir::new().map_err(|error| {
            Finding::error("E0003", "cannot create a folder for ssh control sockets")
                .detail(error)
                .help("make room there, or set `TMPDIR`")
        })?;
        let config = settings.config_file.map(|file| folder.join(file));
        Ok(Self { user: settings.user, config, connections })
    }

    /// Runs a script on its host, and passes each line of its stdout to `on_line`.
    pub(super) async fn run(
        &self,
        script: &Script,
        on_line: &mut (dyn FnMut(String) + Send),
    ) -> Result<(), Finding> {
        let diagnose = |status: Option<ExitStatus>, stderr: &[String]| {
            let code = status.map_or(FAILED, |status| status.code().unwrap_or_default());
            self.diagnose(&script.host, code, stderr)
        };
        script.run(self.command(&script.host), UNLIMITED, on_line, diagnose).await
    }

    /// The command that runs its standard input as a script on a host.
    pub(super) fn command(&self, host: &str) -> Command {
        self.root_shell(host, "-s")
    }

    /// The command that runs a script on a host, and leaves standard input free for data. The script is visible
    /// in the host's process list. It is sent in Base64, so that the login shell cannot misread its quoting.
    pub(super) fn command_with_input(&self, host: &str, script: &str) -> Command {
        let script = BASE64_STANDARD.encode(script);
        self.root_shell(host, &format!(r#"-c 'eval "$(echo {script} | base64 -d)"'"#))
    }

    fn root_shell(&self, host: &str, arguments: &str) -> Command {
        let mut command = Command::new("ssh");
        command.args(self.login()).args([
            "-oBatchMode=yes",
            "-oLogLevel=ERROR",
            "-oStrictHostKeyChecking=yes",
            "-oConnectTimeout=5",
            "-oServerAliveInterval=5",
            "-oControlMaster=auto",
            "-oControlPersist=60",
        ]);
        command.arg("-S").arg(self.connections.path().join("%C")).args(["-T", "--", host]);
        command.arg(format!("{AS_ROOT} {arguments}"));
        command
    }

    fn login(&self) -> Vec<String> {
        let config = self.config.iter().map(|file| ["-F".to_owned(), file.display().to_string()]);
        let user = self.user.iter().map(|user| ["-l".to_owned(), user.clone()]);
        config.chain(user).flatten().collect()
    }

    /// What ssh's configuration has as `ProxyJump` or `ProxyCommand` for a host. This connects to nothing.
    fn jump_host(&self, host: &str) -> Option<String> {
        let mut command = std::process::Command::new("ssh");
        let stdout = command.args(self.login()).args(["-G", "--", host]).output().ok()?.stdout;
        String::from_utf8_lossy(&stdout).lines().find_map(|line| {
            let program = || line.strip_prefix("proxycommand ")?.split(' ').next();
            line.strip_prefix("proxyjump ").or_else(program).map(str::to_owned)
        })
    }

    /// Diagnoses an ssh or sudo failure from its stderr. `None`: the script itself failed.
    pub(super) fn diagnose(&self, host: &str, status: i32, stderr: &[String]) -> Option<Finding> {
        let known = if status == FAILED { SSH_ERRORS.as_slice() } else { SUDO_ERRORS.as_slice() };
        let login = shell_words::join(self.login().iter().map(String::as_str).chain([host]));
        for (sign, problem, help) in known {
            if let Some(line) = stderr.iter().find(|line| line.contains(sign)) {
                let message = format!("cannot work on `{host}`: {problem}");
                let help = help.replace("HOST", &login);
                return Some(Finding::error("E0510", message).detail(line).help(help));
            }
        }
        // A master connection discards the errors of the ssh to a jump host. It only reports a closed connection.
        let signs = ["kex_exchange_identification", "UNKNOWN port 65535"];
        if stderr.iter().any(|line| signs.iter().any(|sign| line.contains(sign)))
            && let Some(jump) = self.jump_host(host)
        {
            let message = format!(
                "cannot work on `{host}`: its jump host `{jump}` fails, or cannot reach it"
            );
            let help = format!("try it by hand: `ssh -v {login}`");
            return Some(Finding::error("E0510", message).details(stderr).help(help));
        }
        // ssh prints nothing if an established connection breaks. The script may still be running.
        let lost = || Finding::not_yet("E0510", format!("lost the connection to `{host}`"));
        (status == FAILED).then(|| lost().details(stderr))
    }
}
