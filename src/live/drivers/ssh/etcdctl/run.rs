//! Starts `etcdctl` in a host's root shell. `shell/etcdctl/run.sh` is the other end.
//!
//! sudo logs only the command that opens the shell, so the arguments travel as that shell's input. Where sudo logs the
//! input too, they take a second login without sudo, which passes them on through a named pipe.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::time::Duration;

use tokio::io::{AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout};

use super::{EtcdctlHosts, ReachedMember};
use crate::base::finding::{Code, Finding};
use crate::live::drivers::script::quote;
use crate::live::drivers::ssh::login::lost_connection;
use crate::live::drivers::ssh::shell::{SSH_FAILED, ShellStreams};

const FUNCTIONS: &str = include_str!("../../shell/etcdctl/run.sh");

/// The script of the second login. It holds the pipe open for reading too, so that it never waits for root.
const FEED_PIPE: &str = r#"(folder=$(mktemp -d) && mkfifo "$folder/pipe" && exec 3<>"$folder/pipe" || exit
trap 'rm -r "$folder"' EXIT; trap exit HUP PIPE TERM; echo "$folder/pipe"; cat >&3)"#;

const SILENCE: Duration = Duration::from_secs(60);

/// The streams of an `etcdctl` on a host.
pub(crate) struct RunningEtcdctl {
    pub input: EtcdctlInput,
    pub output: BufReader<ChildStdout>,
    pub errors: ChildStderr,
    pub end: EtcdctlEnd,
}

/// etcdctl's standard input. Dropping it ends etcdctl, and so does a lost connection.
pub(crate) struct EtcdctlInput(ChildStdin);

pub(crate) struct EtcdctlEnd {
    host: String,
    ssh: Child,
    /// The second login, and the root shell's own input. Both must last as long as etcdctl.
    _unlogged: Option<(Child, ChildStdin)>,
}

impl EtcdctlHosts {
    /// Starts etcdctl without the `unset` variables of its host, and with these `variables` and `arguments`.
    pub(crate) async fn start(
        &self,
        member: &ReachedMember,
        unset: &[&str],
        variables: &[(&str, OsString)],
        arguments: &[OsString],
    ) -> Result<RunningEtcdctl, Finding> {
        let ReachedMember { host, greeting, .. } = member;
        if variables.iter().any(|(name, _)| *name == "ETCDCTL_PASSWORD") {
            self.client.login.require_checked_key(host).await?;
        }

        let unlogged = if greeting.is_logged { Some(self.open_pipe(host).await?) } else { None };
        let script = match &unlogged {
            // The pause lets sudo forward the last output.
            Some((_, pipe)) => format!(
                "{FUNCTIONS}\nrun_etcdctl 3<{}\nended=$?; sleep 0.2; exit $ended",
                quote(pipe)
            ),
            None => format!("{FUNCTIONS}\nrun_etcdctl 3<&0\nexit"),
        };
        let failed = Code::CannotRunEtcdctl.error(format!("cannot run `etcdctl` on `{host}`"));
        let root =
            self.client.start_in_shell(host, &script, SILENCE, "run etcdctl", failed).await?;
        let ShellStreams { ssh, input, output, errors } = root.into_streams();
        let (input, unlogged) = match unlogged {
            Some((second, _)) => (second.input, Some((second.ssh, input))),
            None => (input, None),
        };

        let mut input = EtcdctlInput(input);
        let command = command(&greeting.program, unset, variables, arguments);
        input.send(&command).await.map_err(|_| lost_connection(host))?;
        Ok(RunningEtcdctl {
            input,
            output,
            errors,
            end: EtcdctlEnd { host: host.clone(), ssh, _unlogged: unlogged },
        })
    }

    /// Logs in without sudo, and returns that login with the path of the pipe that gets its input.
    async fn open_pipe(&self, host: &str) -> Result<(ShellStreams, String), Finding> {
        let to = self.client.login.destination(host).await?;
        let mut shell = to.spawn_without_sudo()?;
        let pipe = async {
            shell.begin(FEED_PIPE, SILENCE).await?;
            shell.line(SILENCE).await
        };
        let pipe = pipe.await.ok().flatten().ok_or_else(|| {
            Code::CannotRunEtcdctl
                .error(format!("cannot keep the arguments out of sudo's I/O log on `{host}`"))
                .detail(
                    "a login without sudo could not create a named pipe in its temporary directory",
                )
        })?;
        Ok((shell.into_streams(), pipe))
    }
}

impl EtcdctlInput {
    /// Sends one block, which must not be empty.
    pub(crate) async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(&[format!("{}\n", bytes.len()).as_bytes(), bytes].concat()).await
    }

    /// Gives etcdctl the end of its input, and lets it run on.
    pub(crate) async fn finish(&mut self) -> io::Result<()> {
        self.0.write_all(b"0\n").await
    }
}

impl EtcdctlEnd {
    /// Waits for etcdctl's exit code.
    pub(crate) async fn status(mut self) -> Result<u8, Finding> {
        let status = self.ssh.wait().await.ok().and_then(|status| status.code());
        let status =
            status.filter(|code| *code != SSH_FAILED).and_then(|code| code.try_into().ok());
        status.ok_or_else(|| {
            lost_connection(&self.host).into_error().detail("the command may have taken effect")
        })
    }
}

/// Returns the shell code that sets the variables, and makes `"$@"` the command.
fn command(
    program: &str,
    unset: &[&str],
    variables: &[(&str, OsString)],
    arguments: &[OsString],
) -> Vec<u8> {
    let quoted = |word: &OsStr| {
        let parts: Vec<_> = word.as_bytes().split(|byte| *byte == b'\'').collect();
        [b"'", &parts.join(&br"'\''"[..])[..], b"'"].concat()
    };
    let mut code = format!("unset {}\n", unset.join(" ")).into_bytes();
    for (name, value) in variables {
        code.extend([format!("export {name}=").into_bytes(), quoted(value), b"\n".into()].concat());
    }
    code.extend(b"set --");
    for word in [program.as_ref()].into_iter().chain(arguments.iter().map(OsString::as_os_str)) {
        code.push(b' ');
        code.extend(quoted(word));
    }
    code
}
