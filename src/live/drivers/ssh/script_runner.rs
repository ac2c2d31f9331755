//! Runs scripts on hosts, over one connection to each, so that a command logs in once and sudo asks once.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::base::amount::TimeSpan;
use crate::base::awaited::AwaitedGuard;
use crate::base::finding::{Code, Finding};
use crate::live::debug_log::{self, LoggedOperation};
use crate::live::drivers::script::{Script, UNLIMITED, probe_functions, quote, with_stderr};
use crate::live::drivers::ssh::dialer::Dialer;
use crate::live::drivers::ssh::login::{NoRootShell, SshLogin, lost_connection};
use crate::live::drivers::ssh::recent_answers::RecentAnswers;
use crate::live::drivers::ssh::shell::{RootShell, SSH_FAILED, ShellFailure, ShellStreams};

/// How long a shell may take to begin a script.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(60);

/// The variable in which each shell keeps the probe's functions, so that their 50 kB travel only once.
pub(super) const PROBE_FUNCTIONS: &str = "probe_functions";

#[derive(Debug)]
pub(super) struct SshClient {
    pub login: SshLogin,
    pub recent: RecentAnswers,
    pub dialer: Arc<Dialer>,
    /// The shell of each host. It is locked, and taken out, while it runs a script.
    shells: std::sync::Mutex<BTreeMap<String, Arc<Mutex<Option<RootShell>>>>>,
    /// The hosts that answered their last login, but gave no root shell.
    refusing: std::sync::Mutex<BTreeSet<String>>,
    /// The hosts that no step needs, and that were not read in time.
    given_up: std::sync::Mutex<BTreeSet<String>>,
}

/// A script that runs on a host. If it is dropped before its end, the connection is closed.
pub(super) struct RunningScript {
    host: String,
    shell: RootShell,
    /// The slot that the shell is returned to when the script succeeds.
    slot: OwnedMutexGuard<Option<RootShell>>,
    /// The timeout for each read or write.
    limit: Duration,
    /// The finding to report if the script fails. Hints that the script prints replace its own.
    failed: Finding,
    logged: LoggedOperation,
    _awaited: AwaitedGuard,
}

impl SshClient {
    pub(super) fn new(login: SshLogin) -> Self {
        Self {
            login,
            recent: RecentAnswers::default(),
            shells: std::sync::Mutex::default(),
            dialer: Arc::default(),
            refusing: std::sync::Mutex::default(),
            given_up: std::sync::Mutex::default(),
        }
    }

    /// Starts a login in the background. The first script on that host reports any failure.
    pub(super) fn log_in_ahead(&self, host: &str) {
        if !self.is_connected(host) {
            self.dialer.begin(&self.login, host);
        }
    }

    /// Like [`log_in_ahead`](Self::log_in_ahead), for a host that the member list has just named.
    pub(super) fn log_in_ahead_to_member(&self, host: &str) {
        if !self.is_connected(host) {
            self.dialer.begin_for_member(&self.login, host);
        }
    }

    /// Fails as soon as a host is seen to be off, without waiting for ssh's timeout.
    pub(super) async fn check_is_on(&self, host: &str) -> Result<(), Finding> {
        if self.is_connected(host) {
            return Ok(());
        }
        let _awaited = AwaitedGuard::new(host);
        self.dialer.check_is_on(&self.login, host).await
    }

    /// Like [`check_is_on`](Self::check_is_on), but also fails if the login is much slower than the others.
    pub(super) async fn check_answers_soon(&self, host: &str) -> Result<(), Finding> {
        if self.is_connected(host) {
            return Ok(());
        }
        let _awaited = AwaitedGuard::new(host);
        self.dialer.check_answers_soon(&self.login, host).await
    }

    /// Notes that a host is not worth another wait until it has answered a login.
    pub(super) fn give_up(&self, host: &str) {
        self.given_up().insert(host.to_owned());
    }

    /// Whether a host was given up, and has not answered since. The attempts to log in go on.
    pub(super) fn is_given_up(&self, host: &str) -> bool {
        self.log_in_ahead(host);
        self.given_up().contains(host)
            && !self.is_connected(host)
            && !self.dialer.has_answered(host)
    }

    /// Whether a host has a shell, or a script is busy with it.
    fn is_connected(&self, host: &str) -> bool {
        self.slot(host).try_lock().map_or(true, |shell| shell.is_some())
    }

    /// Runs a script on its host, and passes each line of its stdout to `on_line`.
    pub(super) async fn run(
        &self,
        script: &Script,
        on_line: &mut (dyn FnMut(String) + Send),
    ) -> Result<(), Finding> {
        self.recent.forget();
        self.run_keeping_cache(script, on_line).await
    }

    /// Like `run`, but keeps the cached probe answers. Call it directly only for a script that changes nothing.
    pub(super) async fn run_keeping_cache(
        &self,
        script: &Script,
        on_line: &mut (dyn FnMut(String) + Send),
    ) -> Result<(), Finding> {
        let text = script.to_string();
        self.start(&script.host, &text, UNLIMITED, &script.purpose, script.failure())
            .await?
            .finish(on_line)
            .await
    }

    /// Starts a script in a subshell. The script must read exactly the input that it is sent, because it gets no
    /// end-of-file.
    pub(super) async fn start(
        &self,
        host: &str,
        script: &str,
        limit: Duration,
        purpose: &str,
        failed: Finding,
    ) -> Result<RunningScript, Finding> {
        self.start_in_shell(host, &format!("(\n{script}\n)"), limit, purpose, failed).await
    }

    /// Like [`start`](Self::start), for a script whose variables and traps last as long as the connection.
    pub(super) async fn start_in_shell(
        &self,
        host: &str,
        script: &str,
        limit: Duration,
        purpose: &str,
        failed: Finding,
    ) -> Result<RunningScript, Finding> {
        let mut slot = self.slot(host).lock_owned().await;
        let (awaited, host) = (AwaitedGuard::new(host), host.to_owned());
        // The script may hold secrets, so the log only says what it is for.
        let logged = LoggedOperation::begin(format!("ssh: {purpose} on `{host}`"));
        log_sent(&host, script.len(), purpose);

        // Log in again if the old shell is dead, as after a reboot. Every script is safe to run twice.
        if let Some(mut shell) = slot.take()
            && begin(&mut shell, &host, script).await.is_ok()
        {
            return Ok(RunningScript {
                host,
                shell,
                slot,
                limit,
                failed,
                logged,
                _awaited: awaited,
            });
        }

        let mut login = LoggedOperation::begin(format!("ssh: log in to `{host}`"));
        self.refusing().remove(&host);
        let shell = Box::pin(self.dialer.open(&self.login, &host)).await.map_err(
            |NoRootShell { why, has_answered }| {
                self.refusing().extend(has_answered.then(|| host.clone()));
                why
            },
        );
        let shell = shell.inspect_err(|why| login.end(debug_log::reason(why)))?;
        login.end_with(&shell.stderr, "ok");

        let mut call =
            RunningScript { host, shell, slot, limit, failed, logged, _awaited: awaited };
        match begin(&mut call.shell, &call.host, script).await {
            Ok(()) => Ok(call),
            Err(broken) => Err(call.explain(broken)),
        }
    }

    /// Whether a host is known to be up, although its last script has failed with `why`.
    pub(super) fn is_up_despite(&self, host: &str, why: &Finding) -> bool {
        !why.is(Code::SshAccessFailed) || self.refusing().contains(host)
    }

    fn refusing(&self) -> std::sync::MutexGuard<'_, BTreeSet<String>> {
        self.refusing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn given_up(&self) -> std::sync::MutexGuard<'_, BTreeSet<String>> {
        self.given_up.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn slot(&self, host: &str) -> Arc<Mutex<Option<RootShell>>> {
        let mut shells = self.shells.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(shells.entry(host.to_owned()).or_default())
    }
}

/// Begins a script. The first one that uses the probe's functions brings them along.
async fn begin(shell: &mut RootShell, host: &str, script: &str) -> Result<(), ShellFailure> {
    if shell.has_probe_functions || !script.contains(PROBE_FUNCTIONS) {
        return shell.begin(script, BEGIN_TIMEOUT).await;
    }
    let functions = quote(&probe_functions());
    log_sent(host, functions.len(), "define the probe's functions");
    shell.has_probe_functions = true;
    shell.begin(&format!("{PROBE_FUNCTIONS}={functions}\n{script}"), BEGIN_TIMEOUT).await
}

/// Logs the size of a script or a file that goes to a host.
pub(super) fn log_sent(host: &str, bytes: impl Display, purpose: &str) {
    debug_log::note(format_args!("sending {host} {bytes} bytes to {purpose}"));
}

impl RunningScript {
    pub(super) async fn write(&mut self, bytes: &[u8]) -> Result<(), Finding> {
        self.shell.write(bytes, self.limit).await.map_err(|broken| self.explain(broken))
    }

    /// Reads at least one byte of output, and no more than `most`.
    pub(super) async fn read<'b>(
        &mut self,
        buffer: &'b mut [u8],
        most: u64,
    ) -> Result<&'b [u8], Finding> {
        self.shell.read(buffer, most, self.limit).await.map_err(|broken| self.explain(broken))
    }

    /// Passes each remaining line of output to `on_line` until the script ends. Returns an error if it fails.
    pub(super) async fn finish(mut self, mut on_line: impl FnMut(String)) -> Result<(), Finding> {
        while let Some(line) =
            self.shell.line(self.limit).await.map_err(|broken| self.explain(broken))?
        {
            on_line(line);
        }

        self.logged.end_with(&self.shell.stderr, "ok");
        *self.slot = self.shell.rearm().await;
        Ok(())
    }

    /// Waits for the script to succeed, and returns its remaining lines of output.
    pub(super) async fn lines(self) -> Result<Vec<String>, Finding> {
        let mut lines = Vec::new();
        self.finish(|line| lines.push(line)).await.map(|()| lines)
    }

    /// Leaves the connection to the caller, for a script that ends the shell.
    pub(super) fn into_streams(mut self) -> ShellStreams {
        self.logged.end("started");
        self.shell.into_streams()
    }

    fn explain(&mut self, broken: ShellFailure) -> Finding {
        let outcome = match &broken {
            ShellFailure::Ended { status, .. } => format!("exit status: {status}"),
            other => format!("{other:?}"),
        };
        self.logged.end_with(&self.shell.stderr, outcome);

        let failed = self.failed.clone();
        match broken {
            ShellFailure::Stalled(limit) => {
                failed.detail(format!("no answer within {}", TimeSpan::rounded(limit)))
            }
            ShellFailure::Asks => lost_connection(&self.host),
            // The script may still be running.
            ShellFailure::Ended { status: SSH_FAILED, stderr } => {
                lost_connection(&self.host).details(stderr)
            }
            ShellFailure::Ended { status, stderr } => {
                let told = with_stderr(Finding { help: Vec::new(), ..failed.clone() }, &stderr);
                if !told.help.is_empty() {
                    return told;
                }
                Finding { help: failed.help, ..told }
                    .detail(format!("its shell ended with status {status}"))
            }
        }
    }
}
