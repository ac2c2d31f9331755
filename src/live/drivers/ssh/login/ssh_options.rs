//! What the user's ssh configuration says about a host, and the few options that must differ from it.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;

use crate::live::drivers::subprocess::without_password;

/// The default for `ConnectTimeout`. Without it, a host that is off would cost two minutes.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The default for `ConnectTimeout` behind a jump host or a proxy, which may need a login of its own.
const PROXIED_CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// The options that always override the user's configuration.
///
/// `BatchMode` makes ssh refuse where it would ask, also about a host key. `ControlMaster=no` still uses the user's
/// master, and never makes one that would end with this process. Only the `ServerAlive` options end the wait for a host
/// that loses its power during a script. Below `INFO`, ssh does not say why a connection or a forwarding failed.
const ALWAYS: [&str; 6] = [
    "BatchMode=yes",
    "ControlMaster=no",
    "ClearAllForwardings=yes",
    "LogLevel=INFO",
    "ServerAliveInterval=5",
    "ServerAliveCountMax=3",
];

/// Overrides for options that would keep the shell from running, or from getting its input. Each is passed only if
/// `ssh -G` lists it, because an older ssh does not know them.
const IF_KNOWN: [(&str, &str); 4] = [
    ("remotecommand", "none"),
    ("sessiontype", "default"),
    ("stdinnull", "no"),
    ("forkafterauthentication", "no"),
];

/// A host's effective ssh configuration, including defaults, as `ssh -G` prints it.
#[derive(Debug)]
pub(super) struct SshHostConfig(BTreeMap<String, String>);

impl SshHostConfig {
    /// Reads a host's ssh configuration with `ssh -G`, which connects to nothing. A failure is ignored: the login then
    /// fails in the same way, and says why.
    pub(super) async fn read(arguments: &[String], host: &str) -> Self {
        let mut ssh = Command::new("ssh");
        ssh.args(arguments).args(["-G", "--", host]).stdin(Stdio::null()).kill_on_drop(true);
        let output = without_password(&mut ssh).output().await;
        Self::parse(&String::from_utf8_lossy(&output.map_or_default(|output| output.stdout)))
    }

    pub(super) fn parse(text: &str) -> Self {
        let pairs = text.lines().filter_map(|line| line.split_once(' '));
        Self(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// Returns the `-o` arguments that override the user's ssh configuration.
    pub(super) fn overrides(&self) -> Vec<String> {
        let mut options = Vec::from(ALWAYS.map(str::to_owned));
        let known = IF_KNOWN.iter().filter(|(name, _)| self.get(name).is_some());
        options.extend(known.map(|(name, value)| format!("{name}={value}")));
        options.push(format!("ConnectTimeout={}", self.connect_timeout().as_secs()));
        options.iter().map(|option| format!("-o{option}")).collect()
    }

    /// Returns the `-o` arguments for the jump host and the login, where they differ from those of `other`.
    pub(super) fn route_unlike(&self, other: &Self) -> Vec<String> {
        let names =
            ["proxyjump", "proxycommand", "port", "user", "identityfile", "userknownhostsfile"];
        let differing = names.into_iter().filter(|name| self.get(name) != other.get(name));
        differing.filter_map(|name| Some(format!("-o{name}={}", self.get(name)?))).collect()
    }

    pub(super) fn connect_timeout(&self) -> Duration {
        let default =
            if self.jump_host().is_some() { PROXIED_CONNECT_TIMEOUT } else { CONNECT_TIMEOUT };
        // `none` and 0 both turn it off.
        let seconds = self.get("connecttimeout").and_then(|seconds| seconds.parse().ok());
        seconds.filter(|seconds| *seconds > 0).map_or(default, Duration::from_secs)
    }

    /// The host of `ProxyJump`, or the program of `ProxyCommand`.
    pub(super) fn jump_host(&self) -> Option<&str> {
        self.get("proxyjump").or_else(|| self.get("proxycommand")?.split(' ').next())
    }

    /// Whether the configured jump host or proxy can also be used to reach other hosts.
    pub(super) fn jumps_to_any_host(&self) -> bool {
        let follows_name = self.get("proxycommand").is_some_and(|command| command.contains("%h"));
        self.get("proxyjump").is_some() || follows_name
    }

    /// Returns `HostKeyAlias`, the name under which ssh looks up the host's key, if it is set.
    pub(super) fn host_key_alias(&self) -> Option<&str> {
        self.get("hostkeyalias")
    }

    /// Whether ssh connects to this name or address.
    pub(super) fn is_at(&self, host: &str) -> bool {
        self.host_name().is_some_and(|name| name.eq_ignore_ascii_case(host))
    }

    pub(super) fn host_name(&self) -> Option<&str> {
        self.get("hostname")
    }

    pub(super) fn port(&self) -> u16 {
        self.get("port").and_then(|port| port.parse().ok()).unwrap_or(22)
    }

    /// Returns the setting that disables host key checking, if any. If the configuration could not be read, the key
    /// counts as unchecked.
    pub(super) fn skips_host_key(&self) -> Option<&'static str> {
        // A new key is written to the first file. If that keeps nothing, every key is new.
        let first_file = self.get("userknownhostsfile").and_then(|files| files.split(' ').next());
        match (self.get("stricthostkeychecking"), first_file) {
            (Some("accept-new"), Some("/dev/null" | "none") | None) => {
                Some("`accept-new` without a `UserKnownHostsFile`")
            }
            (Some("true" | "yes" | "ask" | "accept-new"), _) => None,
            _ => Some("`StrictHostKeyChecking no`"),
        }
    }

    pub(super) fn control_path(&self) -> Option<&Path> {
        self.get("controlpath").map(Path::new)
    }

    /// Whether the control socket of an ssh master exists.
    pub(super) fn has_master(&self) -> bool {
        self.control_path().is_some_and(Path::exists)
    }

    pub(super) fn forwards_agent(&self) -> bool {
        self.get("forwardagent").is_some_and(|value| value != "no")
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_is_never_stored_is_never_checked() {
        let is_checked = |mode, files| {
            let text = format!("stricthostkeychecking {mode}\nuserknownhostsfile {files}");
            SshHostConfig::parse(&text).skips_host_key().is_none()
        };
        assert!(is_checked("accept-new", "/a /b") && is_checked("true", "/dev/null"));
        assert!(!is_checked("accept-new", "/dev/null") && !is_checked("accept-new", "none"));
        assert!(!is_checked("false", "/a"));
    }

    #[test]
    fn the_users_timeout_stays_and_an_older_ssh_gets_no_newer_option() {
        let rest = |text| SshHostConfig::parse(text).overrides().split_off(ALWAYS.len()).join(" ");
        assert_eq!(rest("connecttimeout none"), "-oConnectTimeout=5");
        assert_eq!(rest("proxyjump bastion"), "-oConnectTimeout=30");
        assert_eq!(
            rest("connecttimeout 60\nremotecommand tmux attach"),
            "-oremotecommand=none -oConnectTimeout=60"
        );
    }
}
