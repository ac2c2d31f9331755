//! One root shell on a host, which answers questions until it is dropped. A further round trip then costs
//! neither a login nor sudo.

use std::process::{self, Stdio};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use crate::base::finding::Finding;
use crate::machines::script::{probe_functions, quote};
use crate::machines::ssh::client::{FAILED, SshClient};
use crate::machines::subprocess::without_password;

/// How long a host may stay silent. It is short, in case a disk hangs.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// How long to wait for the rest of stderr after ssh has failed. Its master may hold the pipe open.
const DRAIN: Duration = Duration::from_millis(200);

pub(super) struct Session<'a> {
    ssh: &'a SshClient,
    pub host: String,
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    /// What is sent before the next question.
    preamble: String,
}

/// What one question printed.
#[derive(Default)]
pub(super) struct Answer(pub String);

/// A call of a function of `discover/probe_over_ssh.sh`.
pub(super) fn question<S: AsRef<str>>(
    function: &str,
    arguments: impl IntoIterator<Item = S>,
) -> String {
    let arguments = arguments.into_iter().map(|argument| quote(argument.as_ref()));
    [function.to_owned()].into_iter().chain(arguments).collect::<Vec<_>>().join(" ")
}

impl<'a> Session<'a> {
    pub(super) fn open(ssh: &'a SshClient, host: &str) -> Result<Self, Finding> {
        let mut command = ssh.command(host);
        without_password(&mut command).kill_on_drop(true).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child =
            command.spawn().map_err(|error| cannot(host).detail(format!("ssh: {error}")))?;
        let pipes = child.stdin.take().zip(child.stdout.take().map(BufReader::new));
        let (input, output) = pipes.ok_or_else(|| cannot(host))?;
        let preamble = format!("{}\nset +eu\nexec 2>/dev/null\n", probe_functions());
        Ok(Self { ssh, host: host.to_owned(), child, input, output, preamble })
    }

    /// Asks all questions in one round trip. Output before the first mark is from a login script.
    pub(super) async fn ask(&mut self, questions: &[String]) -> Result<Vec<Answer>, Finding> {
        self.ask_within(ANSWER_TIMEOUT, questions).await
    }

    /// [`ask`](Self::ask), with another limit for the silence between two lines.
    pub(super) async fn ask_within(
        &mut self,
        limit: Duration,
        questions: &[String],
    ) -> Result<Vec<Answer>, Finding> {
        if questions.is_empty() {
            return Ok(Vec::new());
        }
        let mark = format!("-- etcdplan {} --", process::id());
        let separator = format!("\nprintf '\\n%s\\n' '{mark}'\n");
        let script = format!(
            "{}{{{separator}{}{separator}}} </dev/null\n",
            std::mem::take(&mut self.preamble),
            questions.join(&separator)
        );
        let (input, output) = (&mut self.input, &mut self.output);
        let answers = async {
            let (mut answers, mut text, mut line) = (Vec::new(), String::new(), Vec::new());
            while answers.len() <= questions.len() {
                line.clear();
                if !matches!(timeout(limit, output.read_until(b'\n', &mut line)).await?, Ok(1..)) {
                    return Ok(None);
                }
                if line.trim_ascii_end() == mark.as_bytes() {
                    answers.push(Answer(std::mem::take(&mut text).trim_end().to_owned()));
                } else {
                    text += &String::from_utf8_lossy(&line);
                }
            }
            Ok::<_, Elapsed>(Some(answers.split_off(1)))
        };
        // The write fails if ssh could not connect. Its exit status and stderr say why.
        let (_, answers) =
            tokio::join!(timeout(limit, input.write_all(script.as_bytes())), answers);
        match answers {
            Ok(Some(answers)) => Ok(answers),
            Ok(None) => Err(self.failure().await),
            Err(_) => Err(cannot(&self.host).detail(format!("no answer within {limit:?}"))),
        }
    }

    /// [`ask`](Self::ask), for a fixed number of questions.
    pub(super) async fn ask_each<const N: usize>(
        &mut self,
        questions: [String; N],
    ) -> Result<[Answer; N], Finding> {
        let mut answers = self.ask(&questions).await?.into_iter();
        Ok(questions.map(|_| answers.next().unwrap_or_default()))
    }

    async fn failure(&mut self) -> Finding {
        let status = timeout(ANSWER_TIMEOUT, self.child.wait()).await.ok().and_then(Result::ok);
        let mut bytes = Vec::new();
        if let Some(errors) = &mut self.child.stderr {
            // Use what has arrived by the timeout.
            let _ = timeout(DRAIN, errors.read_to_end(&mut bytes)).await;
        }
        let stderr: Vec<_> = String::from_utf8_lossy(&bytes).lines().map(str::to_owned).collect();
        let code = status.and_then(|status| status.code()).unwrap_or(FAILED);
        let obstacle = self.ssh.diagnose(&self.host, code, &stderr);
        obstacle.unwrap_or_else(|| {
            let ended = format!("its shell ended with status {code}");
            cannot(&self.host).details(stderr).detail(ended)
        })
    }
}

fn cannot(host: &str) -> Finding {
    Finding::error("E0511", format!("cannot look at `{host}`"))
}

impl Answer {
    /// The values of the lines with this name.
    pub(super) fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0.lines().filter_map(move |line| {
            let (first, value) = line.split_once(' ').unwrap_or((line, ""));
            (first == name).then_some(value)
        })
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.all(name).next()
    }

    pub(super) fn bytes(&self, name: &str) -> Option<Vec<u8>> {
        BASE64_STANDARD.decode(self.get(name)?).ok()
    }

    /// The words of a file in `/proc`, each of which ends with a zero byte.
    pub(super) fn words(&self, name: &str) -> Vec<String> {
        let bytes = self.bytes(name).unwrap_or_default();
        super::text::decode(&bytes).split_terminator('\0').map(str::to_owned).collect()
    }

    /// The parts that each begin with a line of this name.
    pub(super) fn records(&self, first: &str) -> Vec<Self> {
        let mut records = Vec::<Self>::new();
        for line in self.0.lines() {
            if line.split(' ').next() == Some(first) {
                records.push(Self::default());
            }
            if let Some(Self(record)) = records.last_mut() {
                record.extend([line, "\n"]);
            }
        }
        records
    }
}
