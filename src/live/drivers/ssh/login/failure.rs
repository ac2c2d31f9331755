//! Explains why a login gave no root shell, from the error messages of ssh and sudo.

use crate::base::amount::TimeSpan;
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, StockHint};
use crate::live::drivers::ssh::login::SshDestination;
use crate::live::drivers::ssh::shell::{SSH_FAILED, ShellFailure};

/// A known login failure, recognized by one of `signs` in stderr. `help` gets the ssh arguments that lead to the host.
struct KnownLoginFailure {
    signs: &'static [&'static str],
    problem: &'static str,
    help: fn(login: &str) -> Hint,
}

/// The known failures of ssh. The first match wins. A host's banner is among the lines, so no sign is a common phrase.
const OF_SSH: [KnownLoginFailure; 9] = [
    KnownLoginFailure {
        signs: &["Can't open user config file"],
        problem: "ssh cannot read its configuration file",
        help: |_| {
            "correct `--ssh-config`, or `driver.ssh.configFile`, which is relative to the topology file".into()
        },
    },
    KnownLoginFailure {
        signs: &["Host key verification failed"],
        problem: "its host key is unknown",
        help: |login| format!("compare the key and accept it once: `ssh {login}`").into(),
    },
    KnownLoginFailure {
        signs: &["Could not resolve hostname"],
        problem: "unknown host name",
        help: |_| {
            "check the name, which is `host.address` in a topology file; if it is an alias, pass \
             the configuration that defines it: `--ssh-config`, or `driver.ssh.configFile`"
                .into()
        },
    },
    KnownLoginFailure {
        signs: &["Connection refused"],
        problem: "nothing listens on its ssh port",
        help: |login| format!("check whether sshd is running: `ssh -v {login}`").into(),
    },
    KnownLoginFailure {
        signs: &["Connection timed out", "Operation timed out", "No route to host"],
        problem: "it does not answer",
        help: |_| StockHint::CheckHostIsUp.into(),
    },
    KnownLoginFailure {
        signs: &["Network is unreachable"],
        problem: "this machine has no route to it",
        help: |login| {
            format!(
                "if it is behind a jump host, give it a `ProxyJump` in your ssh configuration, and try `ssh {login}`"
            ).into()
        },
    },
    KnownLoginFailure {
        signs: &[NO_COMMON_ALGORITHM],
        problem: "its sshd and this ssh have no algorithm in common",
        help: |login| {
            format!("allow one of its algorithms in your ssh configuration, and try `ssh {login}`")
                .into()
        },
    },
    KnownLoginFailure {
        signs: &["Too many authentication failures"],
        problem: "it ends the login before ssh has tried all of your keys",
        help: |_| {
            "name its key in your ssh configuration: `IdentityFile`, `IdentitiesOnly yes`".into()
        },
    },
    KnownLoginFailure {
        signs: &["Permission denied ("],
        problem: "the host accepts none of your ssh keys",
        help: |login| {
            format!(
                "try to log in manually: `ssh -v {login}`; if ssh prompts for input, use ssh-agent \
                 or keep a `ControlMaster` open"
            )
            .into()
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

const NO_COMMON_ALGORITHM: &str = "Unable to negotiate with ";

/// The messages of ssh that only a running sshd causes.
const SSHD_ANSWERS: [&str; 4] = [
    "Permission denied (",
    "Host key verification failed",
    NO_COMMON_ALGORITHM,
    "Received disconnect from ",
];

/// The messages of ssh when its jump host or proxy ends the connection. Behind one, ssh calls every host `UNKNOWN`.
/// From OpenSSH 9.5, a closed connection gives only the second.
const PROXY_FAILS: [&str; 3] = [
    "kex_exchange_identification",
    "Connection closed by UNKNOWN port 65535",
    "Connection to UNKNOWN port 65535",
];

const ASKS: &str = "asks a question, which etcdplan cannot pass on";

pub(super) fn cannot_work(host: &str, problem: &str) -> Finding {
    Code::SshAccessFailed.error(format!("cannot work on `{host}`: {problem}"))
}

/// The error for a host that is not waited for any longer.
pub(in crate::live::drivers::ssh) fn does_not_answer(host: &str) -> Finding {
    cannot_work(host, "it does not answer").help(StockHint::CheckHostIsUp)
}

pub(in crate::live::drivers::ssh) fn lost_connection(host: &str) -> Finding {
    Code::SshAccessFailed.not_yet(format!("lost the connection to `{host}`"))
}

/// Why a login has failed.
pub(in crate::live::drivers::ssh) struct FailedLogin {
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

/// Whether the host itself has taken part in a failed login.
pub(super) fn has_answered(broken: &ShellFailure, to: &SshDestination) -> bool {
    match broken {
        ShellFailure::Ended { status: SSH_FAILED, stderr } => {
            line_with(stderr, &SSHD_ANSWERS).is_some() && line_with(stderr, &PROXY_FAILS).is_none()
        }
        ShellFailure::Ended { .. } => true,
        // ssh gives up by itself if no sshd greets it, unless it goes through a master.
        ShellFailure::Stalled(_) => !to.config.has_master() && to.config.jump_host().is_none(),
        ShellFailure::Asks => false,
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

        let is_up = has_answered(&broken, self);
        let (status, stderr) = match broken {
            ShellFailure::Ended { status, stderr } => (status, stderr),
            ShellFailure::Asks => {
                let jump = self.config.jump_host().unwrap_or(host);
                return cannot_work(host, &format!("the login to its jump host `{jump}` {ASKS}"))
                    .help(format!(
                        "see the question: `ssh {login} true`; accept a host key once, and for a \
                         password or a second factor keep a `ControlMaster` to the jump host \
                         open"
                    ));
            }
            ShellFailure::Stalled(limit) => {
                let through = if self.config.has_master() {
                    ", perhaps through an ssh `ControlMaster` connection that hangs"
                } else {
                    ""
                };
                let failure = no_shell("it does not answer")
                    .detail(format!("waited for {}{through}", TimeSpan::rounded(limit)));
                return if is_up { failure } else { failure.help(StockHint::CheckHostIsUp) };
            }
        };

        // If the jump host failed, the other lines are about the jump host too.
        if let Some(jump) = self.config.jump_host()
            && line_with(&stderr, &PROXY_FAILS).is_some()
        {
            let problem = format!("its jump host `{jump}` failed, or cannot reach the host");
            let help = format!("try to log in manually: `ssh -v {login}`");
            let failure = cannot_work(host, &problem).details(stderr);
            return failure.help(help).help(StockHint::CheckHostIsUp);
        }

        if status == SSH_FAILED
            && let Some(changed) = changed_host_key(host, &login, &stderr)
        {
            return changed;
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

/// Recognizes a host key that differs from the known one. The host may have been reinstalled, or another machine may
/// answer at its address, and only the operator can tell which.
fn changed_host_key(host: &str, login: &str, stderr: &[String]) -> Option<Finding> {
    let known = line_with(stderr, &["Offending "])?;
    let fingerprint = stderr.iter().find(|line| line.starts_with("SHA256:"));
    let fingerprint =
        fingerprint.map(|it| format!("the new key is `{}`", it.trim_end_matches('.')));

    let file = known.split_once(" in ").and_then(|(_, place)| Some(place.rsplit_once(':')?.0));
    let name = stderr
        .iter()
        .find_map(|line| Some(line.split_once("ost key for ")?.1.split_once(" has changed")?.0));
    let forget = match file.zip(name) {
        Some((file, name)) => {
            format!(
                "delete the old key: `{}`",
                shell_words::join(["ssh-keygen", "-f", file, "-R", name])
            )
        }
        None => "delete that line of `known_hosts`".to_owned(),
    };

    Some(
        cannot_work(host, "its host key has changed")
            .details(fingerprint)
            .detail(known)
            .detail("the host was reinstalled, another machine has its address, or the connection is being intercepted")
            .help(StockHint::VerifyHostKey)
            .help(format!("only if the key is right, {forget}"))
            .help(format!("then accept the new key: `ssh {login} true`")),
    )
}

fn line_with<'a>(stderr: &'a [String], signs: &[&str]) -> Option<&'a String> {
    stderr.iter().find(|line| signs.iter().any(|sign| line.contains(sign)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::live::drivers::ssh::login::ssh_options::SshHostConfig;

    /// The hosts have a banner, and the cases with a jump host say so in their title.
    #[test]
    fn the_output_of_openssh_shows_who_has_failed_and_whether_the_host_is_up() {
        for case in include_str!("failures.txt").split("# OpenSSH_").skip(1) {
            let (title, stderr) = case.split_once('\n').unwrap();
            let (expected, is_up) = match title.split_once(": ").unwrap().1 {
                "old algorithms" | "old algorithms behind a jump host" => ("no algorithm", true),
                "too many keys" => ("all of your keys", true),
                "wrong key" => ("none of your ssh keys", true),
                _ => ("its jump host `jump` failed", false),
            };
            let jump = if title.contains("jump host") { "proxyjump jump" } else { "" };
            let to = SshDestination {
                host: "h1".to_owned(),
                name: "h1".to_owned(),
                arguments: Vec::new(),
                shown: Vec::new(),
                config: SshHostConfig::parse(jump),
                _folder: None,
            };
            let stderr = stderr.lines().map(str::to_owned).collect();
            let broken = ShellFailure::Ended { status: SSH_FAILED, stderr };
            assert_eq!(has_answered(&broken, &to), is_up, "{title}");
            assert!(to.explain(broken).message.as_str().contains(expected), "{title}");
        }
    }

    #[test]
    fn a_changed_host_key_is_verified_before_it_is_replaced() {
        let stderr = [
            "The fingerprint for the ED25519 key sent by the remote host is",
            "SHA256:4Fq0.",
            "Offending ED25519 key in /home/my ops/known_hosts:3",
            "Host key for [h3]:2222 has changed and you have requested strict checking.",
            "Host key verification failed.",
        ];
        let told = changed_host_key("h3", "-l ops h3", &stderr.map(str::to_owned)).unwrap();
        let told = told.to_string();
        let steps = [
            "the new key is `SHA256:4Fq0`",
            "verify the new key",
            "`ssh-keygen -f '/home/my ops/known_hosts' -R '[h3]:2222'`",
            "`ssh -l ops h3 true`",
        ];
        assert!(steps.map(|words| told.find(words).expect(&told)).is_sorted(), "{told}");
    }
}
