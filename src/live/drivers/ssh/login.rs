//! Gets a root shell on a host with the system's `ssh`. If `ssh HOST sudo sh -c true` works, this does.

mod aliases;
mod failure;
mod master;
mod password;
mod ssh_options;
mod turns;

use std::collections::BTreeSet;
use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf, absolute};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{env, io, mem};

use tempfile::TempDir;
use tokio::process::Command;

use crate::base::finding::{Code, Finding};
use crate::base::local_path::local_path;
use crate::base::url::Url;
use crate::live::debug_log;
use crate::live::drivers::LoginTerminal;
use crate::live::drivers::ssh::shell::{
    FIRST_COMMAND, LoginGreeting, PROMPT, RootShell, SSH_FAILED, ShellFailure,
};
use crate::live::drivers::subprocess::without_password;
use crate::model::topology::Ssh;

use failure::{cannot_work, has_answered, is_rejected, needs_password, rejects_password};
use password::{PASSWORD, SudoPassword};
use ssh_options::SshHostConfig;

pub(super) use failure::{FailedLogin, does_not_answer, lost_connection};
pub(super) use master::{ForwardingError, SshMaster};
pub(super) use turns::with_turn;

/// How long a host may take from accepting the connection to running the shell.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(60);

/// The login timeout through an ssh master connection. A master accepts the request even if its host is off, and none
/// of ssh's timeouts applies.
const MASTER_TIMEOUT: Duration = Duration::from_secs(15);

const CHECK_THE_KEY: &str = "set `StrictHostKeyChecking` to `accept-new` or `yes` for this host, \
    with a `UserKnownHostsFile` that keeps its key";

/// The hosts whose unchecked key the operator was warned of. A command may log in to a host more than once.
static WARNED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// The ssh login settings that all hosts of a command share.
#[derive(Clone, Debug)]
pub(super) struct SshLogin {
    user: Option<String>,
    config_file: Option<PathBuf>,
    /// The socket of an ssh master connection that this command uses.
    socket: Option<PathBuf>,
    /// The ssh alias of one host of the cluster. Its jump host is also used for hosts that have no ssh configuration.
    pub sibling: Option<String>,
    pub terminal: Option<Arc<dyn LoginTerminal>>,
}

/// A host, with the ssh arguments and configuration that reach it.
#[derive(Debug)]
pub(super) struct SshDestination {
    host: String,
    /// The host name or alias on ssh's command line.
    name: String,
    arguments: Vec<String>,
    /// The ssh arguments shown in hints, so that the operator can try the same login.
    shown: Vec<String>,
    config: SshHostConfig,
    /// The temporary directory with a symlink to the ssh configuration file, if the real path has characters that
    /// `ProxyJump` cannot handle.
    _folder: Option<TempDir>,
}

/// A login that has come as far as it can without a password.
#[derive(Debug)]
pub(super) struct FirstContact {
    to: SshDestination,
    shell: RootShell,
    greeting: Result<LoginGreeting, ShellFailure>,
}

/// Why a login gave no root shell.
pub(super) struct NoRootShell {
    pub why: Finding,
    /// Whether the host's sshd or sudo has answered, which proves that the host is up.
    pub has_answered: bool,
}

impl SshLogin {
    /// Creates a login from the file's ssh settings. `folder` is the directory of the topology file.
    pub(super) fn new(settings: Ssh, folder: &Path) -> Self {
        let config_file = settings.config_file.map(|file| local_path(folder, &file));
        Self { user: settings.user, config_file, socket: None, sibling: None, terminal: None }
    }

    /// Returns a copy that logs in through the ssh master at `socket`, and so reaches only that master's host.
    pub(super) fn through(&self, socket: Option<PathBuf>) -> Self {
        Self { socket, ..self.clone() }
    }

    /// Turns a first contact into a root shell. Logs in again with a password if sudo needs one.
    pub(super) async fn finish(&self, contact: FirstContact) -> Result<RootShell, NoRootShell> {
        let FirstContact { to, shell, greeting } = contact;
        let shell = match greeting {
            Ok(LoginGreeting::Ready) => shell,
            Err(broken) if !needs_password(&broken) => {
                let has_answered = has_answered(&broken, &to);
                return Err(NoRootShell { why: to.explain(broken), has_answered });
            }
            Ok(LoginGreeting::AsksForPassword) | Err(_) => {
                let shell = self.open_with_password(&to).await;
                shell.map_err(|why| NoRootShell { why, has_answered: true })?
            }
        };

        self.warn_of_unchecked_key(&to);
        Ok(shell)
    }

    async fn open_with_password(&self, to: &SshDestination) -> Result<RootShell, Finding> {
        if let Some(setting) = to.config.skips_host_key() {
            return Err(cannot_work(&to.host, "sudo asks for a password")
                .detail(format!(
                    "no password is sent, because {setting} lets any machine pose as this host"
                ))
                .help(CHECK_THE_KEY));
        }

        let mut state = PASSWORD.lock().await;
        let password = state.get(&to.host, self.terminal.as_ref()).await;
        // PAM may accept a key of the agent instead.
        let may_need_none = to.config.forwards_agent() && matches!(*state, SudoPassword::Missing);
        if let (Err(why), false) = (&password, may_need_none) {
            return Err(why.clone());
        }

        // The prompt is put together on the host, so that a login script which prints its command does not ask.
        let (first, rest) = PROMPT.split_at(1);
        let mut shell = to.spawn(&format!(r#"-S -p "{first}""{rest}""#))?;
        let greeting = shell.greeting(to.limit()).await.map_err(|broken| to.explain(broken))?;
        if greeting == LoginGreeting::Ready {
            return Ok(shell);
        }

        let password = password.inspect_err(|_| *state = SudoPassword::Needed)?;
        // No other host gets the password until this one has accepted it, even if the wait is cut short.
        let before = mem::replace(&mut *state, SudoPassword::Unconfirmed(to.host.clone()));
        let answer = match shell.write(password.line().as_bytes(), LOGIN_TIMEOUT).await {
            Ok(()) => shell.greeting(LOGIN_TIMEOUT).await,
            Err(broken) => Err(broken),
        };

        match answer {
            Ok(LoginGreeting::Ready) => {
                *state = before;
                Ok(shell)
            }
            Ok(LoginGreeting::AsksForPassword) => Err(state.reject_for(&to.host)),
            Err(broken) if rejects_password(&broken) => Err(state.reject_for(&to.host)),
            Err(
                broken @ (ShellFailure::Stalled(_)
                | ShellFailure::Asks
                | ShellFailure::Ended { status: SSH_FAILED, .. }),
            ) => Err(to.explain(broken)),
            // sudo failed for another reason, so the other hosts may still get the password.
            Err(broken @ ShellFailure::Ended { .. }) => {
                *state = before;
                Err(to.explain(broken))
            }
        }
    }

    /// Fails unless ssh verifies the host's key. The CA certificate comes from the host too, so only the host key
    /// proves that this is the right cluster.
    pub(super) async fn require_checked_key(&self, host: &str) -> Result<(), Finding> {
        let Some(setting) = self.destination(host).await?.config.skips_host_key() else {
            return Ok(());
        };
        let message = format!(
            "no certificate is read from `{host}`, because {setting} lets any machine pose as it"
        );
        Err(Code::NoCertificateFromHost.error(message).help(CHECK_THE_KEY))
    }

    pub(super) fn warn(&self, warning: Finding) {
        if let Some(terminal) = &self.terminal {
            terminal.warn(warning);
        }
    }

    fn warn_of_unchecked_key(&self, to: &SshDestination) {
        let mut warned = WARNED.lock().unwrap_or_else(PoisonError::into_inner);
        if to.config.skips_host_key().is_some() && warned.insert(to.host.clone()) {
            let message = format!("the host key of `{}` is not checked", to.host);
            self.warn(Code::HostKeyNotChecked.warning(message).help(CHECK_THE_KEY));
        }
    }

    /// Builds the destination for `host` from the ssh configuration of `name`, overridden by `options`.
    async fn configured(
        &self,
        host: &str,
        name: &str,
        options: &[String],
    ) -> Result<SshDestination, Finding> {
        let with = |file: Option<&PathBuf>, socket: Option<&PathBuf>| -> Vec<String> {
            let [file, socket] =
                [file, socket].map(|path| path.map(|path| path.display().to_string()));
            let named = [("-F", file), ("-l", self.user.clone()), ("-S", socket)].into_iter();
            let named = named.filter_map(|(flag, value)| Some([flag.to_owned(), value?]));
            named.flatten().chain(options.iter().cloned()).collect()
        };

        let shown = with(self.config_file.as_ref(), None);
        let config = SshHostConfig::read(&shown, name).await;

        // For `ProxyJump`, ssh puts the path into a shell command without quotes.
        let unsafe_path = self
            .config_file
            .as_deref()
            .filter(|file| config.jump_host().is_some() && !is_plain(file));
        let link = unsafe_path.map(plain_link).transpose();
        let (folder, link) =
            link.map_err(|error| cannot_work(host, "cannot run `ssh`").detail(error))?.unzip();

        let arguments = with(link.as_ref().or(self.config_file.as_ref()), self.socket.as_ref());
        Ok(SshDestination {
            host: host.to_owned(),
            name: name.to_owned(),
            arguments,
            shown,
            config,
            _folder: folder,
        })
    }
}

impl SshDestination {
    /// Starts the login with `sudo -n`. sudo must not prompt before a password is known, because PAM counts an
    /// unanswered prompt as a wrong password.
    pub(super) async fn dial(self) -> Result<FirstContact, Finding> {
        let mut shell = self.spawn("-n")?;
        let greeting = shell.greeting(self.limit()).await;
        Ok(FirstContact { to: self, shell, greeting })
    }

    /// The address of sshd, unless a jump host or a proxy makes the connection.
    pub(super) fn direct_port(&self) -> Option<Url> {
        let name = self.config.host_name().filter(|_| self.config.jump_host().is_none())?;
        let name = if name.contains(':') { format!("[{name}]") } else { name.to_owned() };
        Url::parse(&format!("http://{name}:{}", self.config.port())).ok()
    }

    /// Starts ssh with a command that opens a root shell.
    ///
    /// The login shell may be csh or fish, so the command is one short line, all in single quotes. It changes to `/`,
    /// because root may be unable to enter the user's home.
    fn spawn(&self, sudo_options: &str) -> Result<RootShell, Finding> {
        let as_root = format!(
            r#"cd /; export LC_ALL=C; [ "$(id -u)" = 0 ] && exec sh -c "$0"; exec sudo {sudo_options} sh -c "$0""#
        );
        self.spawn_command(&format!("sh -c '{as_root}' '{FIRST_COMMAND}'"))
    }

    /// Starts ssh with a shell of the user who logs in.
    pub(super) fn spawn_without_sudo(&self) -> Result<RootShell, Finding> {
        self.spawn_command("sh -s")
    }

    fn spawn_command(&self, command: &str) -> Result<RootShell, Finding> {
        debug_log::note(format_args!("starting ssh to {}", self.host));
        let mut ssh = Command::new("ssh");
        ssh.args(self.options()).args(["--", &self.name, command]);
        RootShell::spawn(without_password(&mut ssh))
            .map_err(|error| cannot_work(&self.host, "cannot run `ssh`").detail(error))
    }

    fn options(&self) -> Vec<String> {
        [self.arguments.clone(), self.config.overrides(), ["-T", "-x"].map(str::to_owned).into()]
            .concat()
    }

    /// The time allowed for connecting and logging in.
    fn limit(&self) -> Duration {
        let login = if self.config.has_master() { MASTER_TIMEOUT } else { LOGIN_TIMEOUT };
        self.config.connect_timeout().saturating_add(login)
    }
}

impl FirstContact {
    /// Whether the login has failed without any sign of the host. One that a jump host has rejected does not count.
    pub(super) fn is_unanswered(&self) -> bool {
        self.greeting.as_ref().is_err_and(|why| !has_answered(why, &self.to) && !is_rejected(why))
    }
}

/// After how long a login is late, if the `slowest` one to another host has ended.
pub(super) fn late_after(slowest: Duration) -> Duration {
    slowest.mul_f32(1.5)
}

/// Whether a path has no character that is special to a shell or to ssh.
fn is_plain(path: &Path) -> bool {
    path.to_string_lossy().chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c))
}

fn plain_link(file: &Path) -> io::Result<(TempDir, PathBuf)> {
    let folder = private_folder()?;
    let link = folder.path().join("config");
    symlink(absolute(file)?, &link).map(|()| (folder, link))
}

/// Creates a temporary directory that only this user may enter. Its path needs no quoting, and is short enough for a
/// socket.
fn private_folder() -> io::Result<TempDir> {
    let usual = Some(env::temp_dir()).filter(|path| is_plain(path) && path.as_os_str().len() <= 56);
    let mut folder = tempfile::Builder::new();
    folder.prefix("etcdplan-ssh-").permissions(Permissions::from_mode(0o700));
    folder.tempdir_in(usual.unwrap_or_else(|| "/tmp".into()))
}
