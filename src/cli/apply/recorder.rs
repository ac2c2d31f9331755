//! `apply --format json`: prints exactly one result for each cluster, however the command ends short of a kill.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{process, thread};

use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

use crate::base::exit_code::Exit;
use crate::base::finding::Finding;
use crate::base::json;
use crate::cli::apply::ApplyResult;
use crate::cli::console::{Console, FinalResult};

/// Collects the result while the command runs.
#[derive(Debug)]
pub(in crate::cli) struct Recorder(Mutex<State>);

/// How the results are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cli) enum Form {
    /// One document, for one cluster.
    Document,
    /// One line of JSON for each cluster.
    Lines,
    /// Not at all: only a rollout reads them.
    Text,
}

#[derive(Debug)]
struct State {
    form: Form,
    results: Vec<ApplyResult>,
    /// The index of the cluster whose turn it is.
    turn: Option<usize>,
    phase: Phase,
    /// Whether a signal has come during a run, so that no other cluster may have its turn.
    is_cancelled: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Before the run and after it, a signal ends the program at once.
    Idle,
    /// The run handles signals itself.
    Running,
    /// Nothing more is waited for.
    Ending,
}

impl Recorder {
    /// A thread of its own waits for signals, because this one may be waiting for the answer to a prompt.
    pub(in crate::cli) fn start(
        form: Form,
        expected_id: Option<String>,
        console: Console,
    ) -> Result<&'static Self, Finding> {
        let results = vec![ApplyResult::new(expected_id)];
        let state = State { form, results, turn: Some(0), phase: Phase::Idle, is_cancelled: false };
        let state = Mutex::new(state);
        let recorder: &Self = Box::leak(Box::new(Self(state)));
        let failed = |error| Finding::error("E0002", error);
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

    /// For the text output of one cluster: it records nothing, and leaves signals alone.
    pub(super) const fn unused() -> Self {
        Self(Mutex::new(State {
            form: Form::Text,
            results: Vec::new(),
            turn: None,
            phase: Phase::Idle,
            is_cancelled: false,
        }))
    }

    pub(super) fn set_clusters(&self, results: Vec<ApplyResult>) {
        let mut state = self.state();
        (state.results, state.turn) = (results, None);
    }

    pub(super) fn begin_turn(&self, index: usize) {
        let mut state = self.state();
        let count = state.results.len().max(index + 1);
        state.results.resize_with(count, ApplyResult::default);
        (state.turn, state.phase) = (Some(index), Phase::Idle);
    }

    pub(super) fn end_turn(&self) {
        self.state().turn = None;
    }

    /// From now on, a signal does not keep the command from saying how far it has come.
    pub(in crate::cli) fn end_turns(&self) {
        self.state().phase = Phase::Ending;
    }

    pub(in crate::cli) fn is_cancelled(&self) -> bool {
        self.state().is_cancelled
    }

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
        self.state().phase = Phase::Running;
    }

    /// `is_aborted`: the operator has asked to stop waiting.
    pub(super) fn end_run(&self, is_aborted: bool) {
        let mut state = self.state();
        let is_over = is_aborted
            || state.results.iter().any(ApplyResult::is_destroyed)
            || (state.is_cancelled && state.form == Form::Text);
        state.phase = if is_over { Phase::Ending } else { Phase::Idle };
    }

    /// Whether the cluster is to be observed once more.
    pub(super) fn needs_health(&self) -> bool {
        let state = self.state();
        state.phase == Phase::Idle && state.turn.is_some()
    }

    pub(super) fn print(&self, exit: Exit, console: Console) {
        self.end_turns();
        self.record(|result| result.set_exit(exit));
        // The exit code says what has happened to the cluster, even if nobody gets the result.
        let printed = self.state().print(exit, console);
        console.report(&printed.err().unwrap_or_default());
    }

    /// Without a recorder, the signal itself would end the program.
    fn exit_if_idle(&self, console: Console) {
        let mut state = self.state();
        state.is_cancelled = true;
        if state.phase == Phase::Idle {
            let has_acted = state.results.iter().any(ApplyResult::has_applied);
            let exit = if has_acted { Exit::Partial } else { Exit::Interrupted };
            let _ = state.print(exit, console);
            let own = state.results.first().filter(|_| state.form == Form::Document);
            process::exit(own.map_or(exit.code(), |result| result.exit_code).into());
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn print(&mut self, exit: Exit, console: Console) -> Result<Exit, Vec<Finding>> {
        self.results.iter_mut().for_each(|result| result.set_exit_if_not_reached(exit));
        let results = self.results.iter().map(|result| match self.form {
            Form::Document => json::write(result),
            Form::Lines => serde_json::to_string(result).unwrap_or_default() + "\n",
            Form::Text => String::new(),
        });
        console.print_json(&results.collect::<String>())
    }
}

impl FinalResult for Recorder {
    fn is_printed(&self) -> bool {
        self.state().form != Form::Text
    }

    fn add_findings(&self, findings: &[Finding]) {
        self.record(|result| result.add_findings(findings));
    }
}
