//! Explains why a login gave no root shell, from the error messages of ssh and sudo.

use crate::base::amount::TimeSpan;
use crate::base::finding::{Code, Finding};
use crate::machines::ssh::login::SshDestination;
use crate::machines::ssh::shell::{SSH_FAILED, ShellFailure};

/// A known login failure, recognized by one of `signs` in stderr. `help` gets the ssh arguments that lead to the host.
struct KnownLoginFailure {
    signs: &'static [&'static str],
    problem: &'static str,
    help: fn(login: &str) -> String,
}

/// The known failures of ssh. The first match wins.
const OF_SSH: [KnownLoginFailure; 8] = [
    KnownLoginFailure {
        signs: &["Can't open user config file"],
        problem: "ssh cannot read its configuration file",
        help: |_| {
            "correct `--ssh-config`, or `driver.ssh.configFile`, which is relative to the topology file".into()
        },
    },
    KnownLoginFailure {
        signs: &["Offending "],
        problem: "its host key has changed",
        help: |_| {
            "if the host was reinstalled, delete that line of `known_hosts`; otherwise suspect a man-in-the-middle attack".into()
        },
    },
    KnownLoginFailure {
        signs: &["Host key verification failed"],
        problem: "its host key is unknown",
        help: |login| format!("compare the key and accept it once: `ssh {login}`"),
    },
    KnownLoginFailure {
        signs: &["Could not resolve hostname"],
        problem: "unknown host name",
        help: |_| {
            "check the name, which is `host.address` in a topology file; if it is an alias, pass the configuration that defines it: `--ssh-config`, or `driver.ssh.configFile`".into()
        },
    },
    KnownLoginFailure {
        signs: &["Connection refused"],
        problem: "nothing listens on its ssh port",
        help: |login| format!("check whether sshd is running: `ssh -v {login}`"),
    },
    KnownLoginFailure {
        signs: &["timed out", "No route to host"],
        problem: "it does not answer",
        help: |_| {
            "check that the host is up and that no firewall blocks ssh; if the host is only slow, raise `ConnectTimeout`".into()
        },
    },
    KnownLoginFailure {
        signs: &["Network is unreachable"],
        problem: "this machine has no route to it",
        help: |login| {
            format!(
                "if it is behind a jump host, give it a `ProxyJump` in your ssh configuration, and try `ssh {login}`"
            )
        },
    },
    KnownLoginFailure {
        signs: &["Permission denied ("],
        problem: "the host accepts none of your ssh keys",
        help: |login| {
            format!(
                "try to log in manually: `ssh -v {login}`; if ssh prompts for input, use ssh-agent or keep a `ControlMaster` open"
            )
        },
    },
];

const OF_SUDO: [KnownLoginFailure; 3] = [
    KnownLoginFailure {
        // sudo-rs is "afraid I can't do that".
        signs: &["is not allowed to", "not in the sudoers", "may not run sudo", "I can't do that"],
        problem: "sudo does not let this user run a shell",
        help: |_| {
            "allow this user to run `sh` as root in sudoers, or log in as root: `driver.ssh.user`"
                .into()
        },
    },
    KnownLoginFailure {
        signs: &["must have a tty"],
        problem: "sudo asks for a terminal",
        help: |_| "turn `requiretty` off for this user, or log in as root".into(),
    },
    KnownLoginFailure {
        signs: &["sudo: not found", "sudo: command not found"],
        problem: "sudo is not installed",
        help: |_| "log in as root: `driver.ssh.user`".into(),
    },
];

/// The messages with which `sudo -n` and sudo-rs say that they need a password.
const NEEDS_PASSWORD: [&str; 2] = ["a password is required", "authentication is required"];

/// The messages of sudo and sudo-rs after a wrong password, if they do not prompt again.
const REJECTS_PASSWORD: [&str; 4] =
    ["incorrect password", "try again", "uthentication fail", "authentication attempts"];

/// The messages of ssh when its jump host or proxy ends the connection.
const PROXY_FAILS: [&str; 2] = ["kex_exchange_identification", "UNKNOWN port 65535"];

const ASKS: &str = "asks a question, which etcdplan cannot pass on";

pub(super) fn cannot_work(host: &str, problem: &str) -> Finding {
    Code::SshAccessFailed.error(format!("cannot work on `{host}`: {problem}"))
}

pub(in crate::machines::ssh) fn lost_connection(host: &str) -> Finding {
    Code::SshAccessFailed.not_yet(format!("lost the connection to `{host}`"))
}

/// Why a login has failed.
pub(in crate::machines::ssh) struct FailedLogin {
    pub why: Finding,
    /// Whether authentication failed at the host or its jump host, or a proxy prompted for input. Either may count
    /// toward locking the user out.
    pub is_rejected: bool,
}

impl From<Finding> for FailedLogin {
    fn from(why: Finding) -> Self {
        Self { why, is_rejected: false }
    }
}

pub(super) fn is_rejected(broken: &ShellFailure) -> bool {
    match broken {
        ShellFailure::Ended { stderr, .. } => {
            line_with(stderr, &["Permission denied", "authentication failures"]).is_some()
        }
        ShellFailure::Asks => true,
        ShellFailure::Stalled(_) => false,
    }
}

pub(super) fn needs_password(broken: &ShellFailure) -> bool {
    matches!(broken, ShellFailure::Ended { stderr, .. } if line_with(stderr, &NEEDS_PASSWORD).is_some())
}

pub(super) fn rejects_password(broken: &ShellFailure) -> bool {
    matches!(broken, ShellFailure::Ended { stderr, .. } if line_with(stderr, &REJECTS_PASSWORD).is_some())
}

impl SshDestination {
    /// Turns a failed login into a finding that names the likely cause.
    pub(super) fn explain(&self, broken: ShellFailure) -> Finding {
        let host = &self.host;
        let login = shell_words::join(self.shown.iter().chain([&self.name]));
        let no_shell = |problem| {
            let help = format!("check that this command works: `ssh {login} sudo sh -c true`");
            cannot_work(host, problem).help(help)
        };

        let (status, stderr) = match broken {
            ShellFailure::Ended { status, stderr } => (status, stderr),
            ShellFailure::Asks => {
                let jump = self.config.jump_host().unwrap_or(host);
                return cannot_work(host, &format!("the login to its jump host `{jump}` {ASKS}"))
                    .help(format!("see the question: `ssh {login} true`; accept a host key once, and for a password or a second factor keep a `ControlMaster` to the jump host open"));
            }
            ShellFailure::Stalled(limit) => {
                let through = if self.config.has_master() {
                    ", perhaps through an ssh `ControlMaster` connection that hangs"
                } else {
                    ""
                };
                return no_shell("it does not answer")
                    .detail(format!("waited for {}{through}", TimeSpan::rounded(limit)));
            }
        };

        // If the jump host failed, the other lines are about the jump host too.
        if let Some(jump) = self.config.jump_host()
            && line_with(&stderr, &PROXY_FAILS).is_some()
        {
            let problem = format!("its jump host `{jump}` failed, or cannot reach the host");
            let help = format!("try to log in manually: `ssh -v {login}`");
            return cannot_work(host, &problem).details(stderr).help(help);
        }

        let known = if status == SSH_FAILED { OF_SSH.as_slice() } else { OF_SUDO.as_slice() };
        for KnownLoginFailure { signs, problem, help } in known {
            if let Some(line) = line_with(&stderr, signs) {
                return cannot_work(host, problem).detail(line).help(help(&login));
            }
        }

        if status == SSH_FAILED {
            return lost_connection(host).details(stderr);
        }
        no_shell("the login gives no root shell").details(stderr)
    }
}

fn line_with<'a>(stderr: &'a [String], signs: &[&str]) -> Option<&'a String> {
    stderr.iter().find(|line| signs.iter().any(|sign| line.contains(sign)))
}
