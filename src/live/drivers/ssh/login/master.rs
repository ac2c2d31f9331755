//! An ssh master connection: one login to a host that carries any number of tunnels. It needs neither a shell nor sudo.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use tempfile::TempDir;
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::OnceCell;
use tokio::time::{sleep, timeout};

use crate::live::debug_log::LoggedOperation;
use crate::live::drivers::ssh::login::failure::{FailedLogin, cannot_work, is_rejected};
use crate::live::drivers::ssh::login::{SshDestination, SshLogin, private_folder};
use crate::live::drivers::ssh::mux::MuxConnection;
use crate::live::drivers::ssh::shell::{SSH_FAILED, ShellFailure, end_if_it_asks, last_lines};
use crate::live::drivers::subprocess;
use crate::live::drivers::subprocess::{Pipe, without_password};
use crate::live::etcd::ByteStream;

/// A shell script that runs its arguments until its stdin closes, which happens even if etcdplan is killed.
///
/// It then deletes the directory `$0` and kills its process group. If `sh` is bash, an exported `TMOUT` would end the
/// wait early.
const UNTIL_INPUT_ENDS: &str = r#"unset TMOUT; exec 3<&0
{ trap '' HUP; read -r _ <&3; rm -rf -- "$0"; kill -s KILL 0; } &
exec "$@" </dev/null 3<&-"#;

/// The options that make ssh a master. They go first, because ssh uses the first value of an option.
const AS_MASTER: [&str; 3] = ["-N", "-oControlMaster=yes", "-oControlPersist=no"];

/// The name of the control socket in a master's directory.
const SOCKET: &str = "socket";
const LOG: &str = "log";

/// How long sshd may take from accepting the user to serving requests. PAM opens its session in between.
const SESSION_TIMEOUT: Duration = Duration::from_secs(30);

/// How often to look for the socket, which appears when ssh has logged in.
const POLL: Duration = Duration::from_millis(2);

#[derive(Debug)]
pub(in crate::live::drivers::ssh) struct SshMaster {
    pub socket: PathBuf,
    owner: MasterOwner,
}

#[derive(Debug)]
enum MasterOwner {
    Etcdplan(OwnMaster),
    /// A master that the operator opened, so its log cannot be read.
    Operator {
        ssh_port: u16,
        /// Whether the master's host allows port forwarding. Unset until a request shows that.
        forwards: OnceCell<bool>,
    },
}

/// A master that etcdplan started. Its ssh process ends when this is dropped.
#[derive(Debug)]
struct OwnMaster {
    /// The directory of the socket and the log. Only this user may enter it.
    folder: TempDir,
    _input: Option<ChildStdin>,
}

/// Why a master could not forward a connection.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::live::drivers::ssh) enum ForwardingError {
    /// Nothing listens on the port. With the operator's master, whose log cannot be read, this is any failed connection
    /// from a host that allows forwarding.
    Refused,
    /// sshd does not allow forwarding.
    Forbidden,
    /// The host could not connect, for this reason.
    Failed(String),
    /// The master has ended.
    Lost,
    /// The request timed out.
    Unanswered,
}

impl SshLogin {
    /// Returns the operator's master for a host if there is one, and otherwise logs in to start one. The returned
    /// control connection closes when the master ends.
    pub(in crate::live::drivers::ssh) async fn master(
        &self,
        host: &str,
    ) -> Result<(SshMaster, MuxConnection), FailedLogin> {
        let to = self.destination(host).await?;
        if let Some(socket) = to.config.control_path()
            && let Ok(Ok(control)) = timeout(to.limit(), MuxConnection::connect(socket)).await
        {
            let owner =
                MasterOwner::Operator { ssh_port: to.config.port(), forwards: OnceCell::new() };
            return Ok((SshMaster { socket: socket.to_owned(), owner }, control));
        }

        let mut logged = LoggedOperation::begin(format!("ssh: log in to `{host}` for tunnels"));
        let (mut ssh, own) = OwnMaster::spawn(&to)
            .map_err(|error| cannot_work(host, "cannot run `ssh`").detail(error))?;

        let (socket, asks) = (own.folder.path().join(SOCKET), end_if_it_asks(&ssh));
        let logged_in = async {
            loop {
                match MuxConnection::connect(&socket).await {
                    Ok(control) => return control,
                    Err(_) => sleep(POLL).await,
                }
            }
        };
        let control = tokio::select! {
            control = timeout(to.limit(), logged_in) => control.map_err(|_| ShellFailure::Stalled(to.limit())),
            _ = ssh.wait() => Err(ShellFailure::Ended { status: SSH_FAILED, stderr: last_lines(&own.log()) }),
            asks = asks => Err(asks),
        };

        logged.end_with(&own.log(), if control.is_ok() { "ok" } else { "failed" });
        let control = control.map_err(|broken| FailedLogin {
            is_rejected: is_rejected(&broken),
            why: to.explain(broken),
        })?;

        self.warn_of_unchecked_key(&to);
        Ok((SshMaster { socket, owner: MasterOwner::Etcdplan(own) }, control))
    }
}

impl SshMaster {
    /// Waits until sshd answers a forwarding request, with any result. The request is for a loopback port, which no
    /// firewall hides.
    pub(in crate::live::drivers::ssh) async fn await_session(&self, port: u16) {
        if let MasterOwner::Etcdplan(_) = self.owner {
            drop(timeout(SESSION_TIMEOUT, self.request("127.0.0.1", port)).await);
        }
    }

    /// Opens a connection from the master's host to `host:port`.
    pub(in crate::live::drivers::ssh) async fn forward(
        &self,
        host: &str,
        port: u16,
        limit: Duration,
    ) -> Result<Box<dyn ByteStream>, ForwardingError> {
        let attempt = async {
            match &self.owner {
                MasterOwner::Etcdplan(own) => loop {
                    let before = own.log().len();
                    if let Some(stream) = self.request(host, port).await? {
                        return Ok(stream);
                    }

                    let logged = last_lines(own.log().get(before..).unwrap_or_default());
                    if let Some(reason) = reason(&logged) {
                        return Err(reason);
                    }
                },
                MasterOwner::Operator { ssh_port, forwards } => {
                    if let Some(stream) = self.request(host, port).await? {
                        forwards.get_or_init(async || true).await;
                        return Ok(stream);
                    }

                    // sshd's own port is open for certain.
                    let try_sshd = async || Ok(self.request(host, *ssh_port).await?.is_some());
                    let forwards = *forwards.get_or_try_init(try_sshd).await?;
                    Err(if forwards {
                        ForwardingError::Refused
                    } else {
                        ForwardingError::Forbidden
                    })
                }
            }
        };

        timeout(limit, attempt).await.unwrap_or(Err(ForwardingError::Unanswered))
    }

    /// Runs a script as the login user, and returns the lines of its stdout. An account without a shell prints none.
    pub(in crate::live::drivers::ssh) async fn output_of(
        &self,
        script: &str,
        limit: Duration,
    ) -> Vec<String> {
        let (mut ssh, mut lines) = (Command::new("ssh"), Vec::new());
        // The proxy keeps ssh from making a connection of its own if the master has ended.
        ssh.args(["-F", "/dev/null", "-oProxyCommand=false", "-S"])
            .arg(&self.socket)
            .args(["master", "sh"]);

        let mut on_line = |pipe, line| lines.extend((pipe == Pipe::Out).then_some(line));
        subprocess::run(&mut ssh, script, limit, &mut on_line).await.map_or_default(|_| lines)
    }

    async fn request(
        &self,
        host: &str,
        port: u16,
    ) -> Result<Option<Box<dyn ByteStream>>, ForwardingError> {
        let request =
            async { MuxConnection::connect(&self.socket).await?.forward(host, port).await };
        request.await.map_err(|_| ForwardingError::Lost)
    }
}

impl OwnMaster {
    fn spawn(to: &SshDestination) -> io::Result<(Child, Self)> {
        let folder = private_folder()?;
        let mut ssh = Command::new("sh");
        ssh.args(["-c", UNTIL_INPUT_ENDS])
            .arg(folder.path())
            .arg("ssh")
            .args(AS_MASTER)
            .args(to.options());
        ssh.arg("-S").arg(folder.path().join(SOCKET)).args(["--", &to.name]);
        ssh.stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(fs::File::create(folder.path().join(LOG))?);

        let mut ssh = without_password(&mut ssh).process_group(0).spawn()?;
        let input = ssh.stdin.take();
        Ok((ssh, Self { folder, _input: input }))
    }

    fn log(&self) -> Vec<u8> {
        fs::read(self.folder.path().join(LOG)).unwrap_or_default()
    }
}

/// Finds the reason for a failed forwarding in a master's log lines.
///
/// The lines do not name their connection, and may be about others too. Returns `None` if they disagree, in which case
/// the caller must try again.
fn reason(log: &[String]) -> Option<ForwardingError> {
    let mut reasons = log.iter().filter_map(|line| Some(line.split_once("open failed: ")?.1));
    let first = reasons.next().unwrap_or("ssh gives no reason");
    reasons.all(|other| other == first).then(|| match first {
        _ if first.ends_with("Connection refused") => ForwardingError::Refused,
        _ if first.starts_with("administratively prohibited") => ForwardingError::Forbidden,
        _ => ForwardingError::Failed(first.trim_start_matches("connect failed: ").to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_wait_for_the_end_has_no_timeout() {
        let (folder, mut shell) = (private_folder().unwrap(), Command::new("bash"));
        shell.args(["-c", UNTIL_INPUT_ENDS]).arg(folder.path());
        shell.args(["sh", "-c", r#"[ -z "$TMOUT" ]"#]).env("TMOUT", "900");
        let mut shell = shell.stdin(Stdio::piped()).process_group(0).spawn().unwrap();
        let _input = shell.stdin.take();
        assert!(shell.wait().await.unwrap().success());
    }

    #[test]
    fn a_reason_counts_only_if_the_log_has_no_other() {
        let of = |reasons: &[&str]| {
            reason(
                &reasons
                    .iter()
                    .map(|it| format!("channel 2: open failed: {it}"))
                    .collect::<Vec<_>>(),
            )
        };
        let (refused, forbidden) =
            ("connect failed: Connection refused", "administratively prohibited: open failed");
        let no_route = "connect failed: No route to host";
        assert_eq!(of(&[refused, refused]), Some(ForwardingError::Refused));
        assert_eq!(of(&[forbidden]), Some(ForwardingError::Forbidden));
        assert_eq!(of(&[no_route]), Some(ForwardingError::Failed("No route to host".into())));
        assert_eq!(of(&[]), Some(ForwardingError::Failed("ssh gives no reason".into())));
        // A detour to a lost host has failed at the same moment.
        assert_eq!(of(&[no_route, refused]), None);
    }
}
