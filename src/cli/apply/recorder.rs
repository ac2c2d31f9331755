//! `apply --format json`: prints exactly one result, however the command ends short of a kill.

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
pub(super) struct Recorder(Mutex<State>);

#[derive(Debug)]
struct State {
    result: ApplyResult,
    phase: Phase,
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
    pub(super) fn start(
        expected_id: Option<String>,
        console: Console,
    ) -> Result<&'static Self, Finding> {
        let result = ApplyResult::new(expected_id);
        let state = Mutex::new(State { result, phase: Phase::Idle });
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

    pub(super) fn record(&self, change: impl FnOnce(&mut ApplyResult)) {
        change(&mut self.state().result);
    }

    pub(super) fn begin_run(&self) {
        self.state().phase = Phase::Running;
    }

    /// `is_aborted`: the operator has asked to stop waiting.
    pub(super) fn end_run(&self, is_aborted: bool) {
        let mut state = self.state();
        let is_over = is_aborted || state.result.is_destroyed();
        state.phase = if is_over { Phase::Ending } else { Phase::Idle };
    }

    /// Whether the cluster is to be observed once more.
    pub(super) fn needs_health(&self) -> bool {
        self.state().phase == Phase::Idle
    }

    pub(super) fn print(&self, exit: Exit, console: Console) {
        let mut state = self.state();
        state.phase = Phase::Ending;
        state.result.set_exit(exit);
        // The exit code says what has happened to the cluster, even if nobody gets the result.
        if let Err(why) = console.print_json(&json::write(&state.result)) {
            console.report(&why);
        }
    }

    /// Without JSON, the signal itself would end the program.
    fn exit_if_idle(&self, console: Console) {
        let state = self.state();
        if state.phase == Phase::Idle {
            let _ = console.print_json(&json::write(&state.result));
            process::exit(state.result.exit_code.into());
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl FinalResult for Recorder {
    fn add_findings(&self, findings: &[Finding]) {
        self.record(|result| result.add_findings(findings));
    }
}
