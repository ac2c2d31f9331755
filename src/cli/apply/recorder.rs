//! Collects the results of `apply`. With `--format json`, it prints exactly one for each cluster, even after an error
//! or a signal, unless the process is killed.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{process, thread};

use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

use crate::base::exit_code::Exit;
use crate::base::finding::{Code, Finding};
use crate::base::json;
use crate::cli::apply::ApplyResult;
use crate::cli::console::{Console, FinalResult};

/// Collects each cluster's result during `apply`, so that the results can be printed even after an error or a signal.
///
/// The default one records nothing and handles no signals, for the text output of one cluster.
#[derive(Debug, Default)]
pub(crate) struct ResultRecorder(Mutex<RecorderState>);

/// How the results of `apply` are printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ResultFormat {
    /// One document, for one cluster.
    Document,
    /// One line of JSON for each cluster.
    Lines,
    /// The results are not printed. Only a rollout reads them.
    #[default]
    Text,
}

#[derive(Debug, Default)]
struct RecorderState {
    form: ResultFormat,
    results: Vec<ApplyResult>,
    /// The index of the cluster that is being applied, or `None` between clusters.
    turn: Option<usize>,
    phase: RecorderPhase,
    /// Whether a signal has arrived. If so, no further cluster is applied.
    is_cancelled: bool,
}

/// The phase of the command, which decides how a signal is handled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum RecorderPhase {
    /// No plan is being executed, so a signal ends the program at once.
    #[default]
    Idle,
    /// A plan is being executed, and its run handles signals itself.
    Running,
    /// The command only has its results left to report. A signal does not end it, and the cluster is not observed
    /// again.
    Ending,
}

impl ResultRecorder {
    /// Creates the recorder, and starts a thread that handles signals. The calling thread cannot handle them, because
    /// it may be blocked on a prompt.
    pub(crate) fn start(
        form: ResultFormat,
        expected_id: Option<String>,
        console: Console,
    ) -> Result<&'static Self, Finding> {
        let results = vec![ApplyResult::new(expected_id)];
        let state = RecorderState { form, results, turn: Some(0), ..RecorderState::default() };
        let recorder: &Self = Box::leak(Box::new(Self(Mutex::new(state))));

        let failed = |error| Code::LocalSystemError.error(error);
        let runtime = Builder::new_current_thread().enable_io().build().map_err(failed)?;
        let listen = |kind| runtime.block_on(async { signal(kind) }).map_err(failed);
        let mut interrupt = listen(SignalKind::interrupt())?;
        let mut terminate = listen(SignalKind::terminate())?;
        let mut hang_up = listen(SignalKind::hangup())?;

        thread::spawn(move || {
            runtime.block_on(async {
                loop {
                    tokio::select! {
                        _ = interrupt.recv() => {}
                        _ = terminate.recv() => {}
                        _ = hang_up.recv() => {}
                    }
                    recorder.exit_if_idle(console);
                }
            })
        });

        Ok(recorder)
    }

    /// Runs `apply` with a console that records its findings here, and then prints the results.
    pub(super) fn print_after(
        &'static self,
        console: Console,
        apply: impl FnOnce(Console) -> Result<Exit, Vec<Finding>>,
    ) -> Exit {
        let recording = Console { final_result: Some(self), ..console };
        let exit = apply(recording).unwrap_or_else(|findings| recording.fail(&findings));

        self.end_turns();
        self.record(|result| result.set_exit(exit));
        // The exit code describes the cluster, so a failure to print the result does not change it.
        let printed = self.state().print(exit, console);
        console.report(&printed.err().unwrap_or_default());
        exit
    }

    pub(super) fn set_clusters(&self, results: Vec<ApplyResult>) {
        let mut state = self.state();
        state.results = results;
        state.turn = None;
    }

    /// Makes the cluster at `index` the current one, whose result `record` updates.
    pub(super) fn begin_turn(&self, index: usize) {
        let mut state = self.state();
        let count = state.results.len().max(index + 1);
        state.results.resize_with(count, ApplyResult::default);
        state.turn = Some(index);
        state.phase = RecorderPhase::Idle;
    }

    pub(super) fn end_turn(&self) {
        self.state().turn = None;
    }

    /// Marks the end of all applies. From now on, a signal does not stop the command from reporting its results.
    pub(crate) fn end_turns(&self) {
        self.state().phase = RecorderPhase::Ending;
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        self.state().is_cancelled
    }

    /// Updates the result of the cluster that is being applied, if there is one.
    pub(super) fn record(&self, change: impl FnOnce(&mut ApplyResult)) {
        let turn = self.state().turn;
        if let Some(index) = turn {
            self.record_for(index, change);
        }
    }

    pub(super) fn record_for(&self, index: usize, change: impl FnOnce(&mut ApplyResult)) {
        if let Some(result) = self.state().results.get_mut(index) {
            change(result);
        }
    }

    pub(super) fn begin_run(&self) {
        self.state().phase = RecorderPhase::Running;
    }

    /// Marks the end of one cluster's run. `is_aborted` means that the operator pressed Ctrl-C a second time.
    pub(super) fn end_run(&self, is_aborted: bool) {
        let mut state = self.state();
        let is_over = is_aborted
            || state.results.iter().any(ApplyResult::is_destroyed)
            || (state.is_cancelled && state.form == ResultFormat::Text);
        state.phase = if is_over { RecorderPhase::Ending } else { RecorderPhase::Idle };
    }

    /// Whether the cluster should be observed again, to record its final health in the result.
    pub(super) fn needs_health(&self) -> bool {
        let state = self.state();
        state.phase == RecorderPhase::Idle && state.turn.is_some()
    }

    /// Handles a signal by cancelling further applies. In the idle phase, also prints the results and exits, because
    /// the signal must still end the program.
    fn exit_if_idle(&self, console: Console) {
        let mut state = self.state();
        state.is_cancelled = true;
        if state.phase != RecorderPhase::Idle {
            return;
        }

        let has_acted = state.results.iter().any(ApplyResult::has_applied);
        let exit = if has_acted { Exit::Partial } else { Exit::Interrupted };
        let _ = state.print(exit, console);

        if state.form == ResultFormat::Document
            && let Some(result) = state.results.first()
        {
            process::exit(result.exit_code.into());
        }
        process::exit(exit.code().into());
    }

    fn state(&self) -> MutexGuard<'_, RecorderState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RecorderState {
    fn print(&mut self, exit: Exit, console: Console) -> Result<Exit, Vec<Finding>> {
        self.results.iter_mut().for_each(|result| result.set_exit_if_not_reached(exit));
        let results = self.results.iter().map(|result| match self.form {
            ResultFormat::Document => json::write(result),
            ResultFormat::Lines => serde_json::to_string(result).unwrap_or_default() + "\n",
            ResultFormat::Text => String::new(),
        });
        console.print_json(&results.collect::<String>())
    }
}

impl FinalResult for ResultRecorder {
    fn is_printed(&self) -> bool {
        self.state().form != ResultFormat::Text
    }

    fn add_findings(&self, findings: &[Finding]) {
        self.record(|result| result.add_findings(findings));
    }
}
