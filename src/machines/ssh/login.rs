//! Gets a root shell on a host with the system's `ssh`. If `ssh HOST sudo sh -c true` works, this does.

mod config;
mod failure;
mod password;

use std::collections::BTreeSet;
use std::mem;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::process::Command;

use crate::base::finding::Finding;
use crate::machines::Terminal;
use crate::machines::ssh::shell::{Broken, FIRST_COMMAND, Greeting, PROMPT, SSH_FAILED, Shell};
use crate::machines::subprocess::without_password;
use crate::topology::Ssh;

use config::HostConfig;
use failure::{cannot_work, needs_password, rejects_password};
use password::{PASSWORD, SudoPassword};

/// How long a host may take from accepting the connection to running the shell.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(60);

/// The same through a master. That takes the request even if its host is off, and no timeout of ssh applies.
const MASTER_TIMEOUT: Duration = Duration::from_secs(15);

/// How to log in, for all hosts of a command.
#[derive(Debug)]
pub(super) struct Login {
    /// The arguments of ssh for the user and the configuration file.
    arguments: Vec<String>,
    pub terminal: Option<Arc<dyn Terminal>>,
    /// The hosts whose unchecked key the operator was warned of.
    warned: Mutex<BTreeSet<String>>,
}

/// A host, and how ssh gets there.
struct Destination<'a> {
    host: &'a str,
    arguments: &'a [String],
    config: HostConfig,
}

impl Login {
    /// `folder` is the folder of the topology file.
    pub(super) fn new(settings: Ssh, folder: &Path) -> Self {
        let file = settings.config_file.map(|file| folder.join(file).display().to_string());
        let named = [("-F", file), ("-l", settings.user)].into_iter();
        let arguments = named.filter_map(|(flag, value)| Some([flag.to_owned(), value?]));
        Self { arguments: arguments.flatten().collect(), terminal: None, warned: Mutex::default() }
    }

    pub(super) async fn open(&self, host: &str) -> Result<Shell, Finding> {
        let (arguments, config) = (&self.arguments, HostConfig::read(&self.arguments, host).await);
        let to = Destination { host, arguments, config };
        // sudo may ask only once there is a password: PAM counts an unanswered question as a wrong answer.
        let mut shell = to.spawn("-n")?;
        let shell = match shell.greeting(to.limit()).await {
            Ok(Greeting::Ready) => shell,
            Err(broken) if !needs_password(&broken) => return Err(to.explain(broken)),
            Ok(Greeting::AsksForPassword) | Err(_) => self.open_with_password(&to).await?,
        };
        self.warn_of_unchecked_key(&to);
        Ok(shell)
    }

    async fn open_with_password(&self, to: &Destination<'_>) -> Result<Shell, Finding> {
        if !to.config.checks_host_key() {
            return Err(cannot_work(to.host, "sudo asks for a password")
                .detail("no password is sent, because `StrictHostKeyChecking no` lets any machine pose as this host")
                .help("set `StrictHostKeyChecking` to `accept-new` or `yes` for this host"));
        }
        let mut state = PASSWORD.lock().await;
        let password = state.get(to.host, self.terminal.as_ref()).await;
        // PAM may accept a key of the agent instead.
        let may_need_none = to.config.forwards_agent() && matches!(*state, SudoPassword::Missing);
        if let (Err(why), false) = (&password, may_need_none) {
            return Err(why.clone());
        }
        // The prompt is put together on the host, so that a login script which prints its command does not ask.
        let (first, rest) = PROMPT.split_at(1);
        let mut shell = to.spawn(&format!(r#"-S -p "{first}""{rest}""#))?;
        let greeting = shell.greeting(to.limit()).await.map_err(|broken| to.explain(broken))?;
        if greeting == Greeting::Ready {
            return Ok(shell);
        }
        let password = password.inspect_err(|_| *state = SudoPassword::Needed)?;
        // No other host gets it until this one has accepted it, even if the wait is cut short.
        let before = mem::replace(&mut *state, SudoPassword::Unconfirmed(to.host.to_owned()));
        let answer = match shell.write(password.line().as_bytes(), LOGIN_TIMEOUT).await {
            Ok(()) => shell.greeting(LOGIN_TIMEOUT).await,
            Err(broken) => Err(broken),
        };
        match answer {
            Ok(Greeting::Ready) => {
                *state = before;
                Ok(shell)
            }
            Ok(Greeting::AsksForPassword) => Err(state.reject_for(to.host)),
            Err(broken) if rejects_password(&broken) => Err(state.reject_for(to.host)),
            Err(broken @ (Broken::Stalled(_) | Broken::Ended { status: SSH_FAILED, .. })) => {
                Err(to.explain(broken))
            }
            // sudo has failed for another reason, which must not close the other hosts too.
            Err(broken @ Broken::Ended { .. }) => {
                *state = before;
                Err(to.explain(broken))
            }
        }
    }

    fn warn_of_unchecked_key(&self, to: &Destination<'_>) {
        let mut warned = self.warned.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(terminal) = &self.terminal
            && !to.config.checks_host_key()
            && warned.insert(to.host.to_owned())
        {
            let message = format!("the host key of `{}` is not checked", to.host);
            terminal.warn(
                Finding::warning("W0550", message)
                    .help("set `StrictHostKeyChecking` to `accept-new` or `yes` for this host"),
            );
        }
    }
}

impl Destination<'_> {
    /// The login shell may be csh or fish, so the command is one short line, and all of it is in single quotes. root
    /// may be unable to enter the user's home.
    fn spawn(&self, sudo_options: &str) -> Result<Shell, Finding> {
        let as_root = format!(
            r#"cd /; export LC_ALL=C; [ "$(id -u)" = 0 ] && exec sh -c "$0"; exec sudo {sudo_options} sh -c "$0""#
        );
        let mut ssh = Command::new("ssh");
        ssh.args(self.arguments).args(self.config.overrides()).args(["-T", "-x", "--", self.host]);
        ssh.arg(format!("sh -c '{as_root}' '{FIRST_COMMAND}'"));
        Shell::spawn(without_password(&mut ssh))
            .map_err(|error| cannot_work(self.host, "cannot run `ssh`").detail(error))
    }

    fn limit(&self) -> Duration {
        let login = if self.config.has_master() { MASTER_TIMEOUT } else { LOGIN_TIMEOUT };
        self.config.connect_timeout().saturating_add(login)
    }
}
