//! The password for sudo: where it comes from, and whether it may still be tried.

use std::sync::Arc;
use std::{env, fmt};

use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

use crate::base::finding::Finding;
use crate::live::debug_log;
use crate::live::drivers::LoginTerminal;
use crate::live::drivers::ssh::login::failure::cannot_work;
use crate::live::drivers::subprocess::SUDO_PASSWORD;

/// One sudo password for the whole process, even if it plans several files. It stays locked while a host tries it, so
/// that no second host sees a wrong one.
pub(super) static PASSWORD: Mutex<SudoPassword> = Mutex::const_new(SudoPassword::Unasked);

#[derive(Debug)]
pub(super) enum SudoPassword {
    /// No host has needed a password yet.
    Unasked,
    /// Neither the environment nor the operator has given a password.
    Missing,
    /// There is no password, and sudo asked for one although the ssh agent was forwarded.
    Needed,
    Given(Password),
    /// The password was sent to this host, which has not yet accepted or rejected it.
    Unconfirmed(String),
    /// This host rejected the password. A few wrong passwords lock an account, which all hosts may share.
    Rejected(String),
}

#[derive(Clone)]
pub(super) struct Password(String);

impl SudoPassword {
    /// The password to send to a host. The operator is asked at most once.
    pub(super) async fn get(
        &mut self,
        host: &str,
        terminal: Option<&Arc<dyn LoginTerminal>>,
    ) -> Result<Password, Finding> {
        if matches!(self, Self::Unasked) {
            *self = read(host, terminal.cloned()).await.map_or(Self::Missing, Self::Given);
        }

        let asks = cannot_work(host, "sudo asks for a password");
        match self {
            // A second line would be a second attempt, or a command.
            Self::Given(password) if password.0.contains(['\n', '\r']) => Err(asks
                .detail(format!("`{SUDO_PASSWORD}` has more than one line"))
                .help("set it to the password alone")),
            Self::Given(password) => Ok(password.clone()),
            Self::Unasked | Self::Missing | Self::Needed => {
                Err(asks.help(format!("run this on a terminal, or set `{SUDO_PASSWORD}`")))
            }
            Self::Rejected(by) if by == host => Err(rejected(host)),
            Self::Unconfirmed(by) => Err(asks
                .detail(format!(
                    "no password is sent, because the connection to `{by}` was lost while sudo was \
                     checking the password"
                ))
                .help("run the same command again")),
            Self::Rejected(by) => Err(asks
                .detail(format!("no password is sent, because `{by}` rejected it"))
                .help("run the same command again with the correct password")),
        }
    }

    /// Records that a host rejected the password, and returns the error.
    pub(super) fn reject_for(&mut self, host: &str) -> Finding {
        *self = Self::Rejected(host.to_owned());
        rejected(host)
    }
}

impl Password {
    pub(super) fn line(&self) -> String {
        format!("{}\n", self.0)
    }
}

fn rejected(host: &str) -> Finding {
    cannot_work(host, "sudo rejects the password")
        .detail(
            "the password is not tried on other hosts, because more attempts may lock the account",
        )
        .help("run the same command again with the correct password")
}

/// Reads the password from the environment, or else prompts for it.
async fn read(host: &str, terminal: Option<Arc<dyn LoginTerminal>>) -> Option<Password> {
    let set = env::var(SUDO_PASSWORD).ok().filter(|set| !set.is_empty());
    let text = if let Some(set) = set {
        set.trim_end_matches(['\r', '\n']).to_owned()
    } else {
        let question = format!("Password for sudo on `{host}` and the other hosts");
        // On another thread, so that the lock is renewed meanwhile.
        spawn_blocking(move || terminal?.ask_secret(question.into())).await.ok()??
    };

    debug_log::hide(&text);
    (!text.is_empty()).then_some(Password(text))
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password")
    }
}
