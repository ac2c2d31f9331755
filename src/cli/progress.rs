//! Shows the progress of a run.
//!
//! On a terminal, finished steps and below them one line for the current step:
//!
//! ```text
//!   ✓ 1  add infra3 as a learner               3 voters, can lose 1   200ms
//!   ✓ 2  start infra3 (by hand)                3 voters, can lose 1   9s
//!   ⠹ 3  promote infra3 when it is in sync: waiting: infra3: 2310 entries behind the leader   4s
//! ```
//!
//! Without a terminal, one log line per event.

use std::io::{self, Write as _};
use std::time::Duration;

use tempfile::Builder;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::apply::Event;
use crate::apply::operator::Operator;
use crate::base::amount::TimeSpan;
use crate::base::finding::{Code, Finding, Severity};
use crate::cli::activity::{self, Activity};
use crate::cli::console::Console;
use crate::cli::diagnostic::is_unicode;
use crate::live::drivers::{CopyProgress, Script};
use crate::model::cluster::action::Action;
use crate::model::cluster::op::Op;
use crate::model::cluster::quorum::Standing;
use crate::plan::Plan;
use crate::report::{bare, checked_title, counted};

/// How often the progress of a copy is logged without a terminal.
const COPY_INTERVAL: Duration = Duration::from_secs(10);

/// The width of a progress bar.
pub(super) const BAR: u8 = 20;

/// How long a step must have taken before its wait is logged without a terminal.
const SOON: Duration = Duration::from_secs(1);

/// How long to wait for an action's effect before the reason is shown. A member that starts or stops looks unhealthy at
/// first.
const USUAL_WAIT: Duration = Duration::from_secs(15);

/// The progress display of a run.
#[derive(Debug)]
pub(super) struct ProgressView {
    console: Console,
    interrupts: watch::Receiver<u32>,
    /// The titles of all steps.
    pub(super) steps: Vec<String>,
    /// How many steps of the change were done before this plan was made.
    pub(super) earlier: usize,
    /// How many steps have been reported as done.
    pub(super) done: usize,
    /// How many steps are done according to the last observation.
    observed_done: usize,
    /// The numbers of the steps that move leadership. An observation cannot show whether such a step is done, so it
    /// counts as done unless the next action is that move.
    leader_moves: Vec<usize>,
    /// The numbers of the steps that promote a learner.
    promotions: Vec<usize>,
    /// The voter counts at the last observation. `None` before the first observation, or if the last one failed.
    standing: Option<Standing>,
    /// The findings that the run has ended with. After a complete run, they are follow-up work for the operator.
    pub(super) final_findings: Vec<Finding>,
    /// Whether to ask before each step (`--pause`).
    pub(super) pauses: bool,
    /// When the current step began.
    began: Option<Instant>,
    /// The expected effect of the last action, such as `infra3 to start`, and when the run began to wait for it.
    expected: Option<(String, Option<Instant>)>,
    /// When the run began to watch a canary. The next action resets it.
    watch_began: Option<Instant>,
    /// When the current step's reason for waiting, or its copy progress, was last logged.
    logged: Option<Instant>,
}

impl ProgressView {
    pub(super) fn new(plan: &Plan, interrupts: watch::Receiver<u32>, console: Console) -> Self {
        let steps = plan.steps.iter().map(|step| bare(&checked_title(plan, step))).collect();
        let moves = plan.steps.iter().filter(|step| moves_leader(&step.action));
        let promotions = plan.steps.iter().filter(|step| step.op() == &Op::Promote);
        Self {
            console,
            interrupts,
            steps,
            earlier: plan.finished_steps(),
            done: 0,
            observed_done: 0,
            leader_moves: moves.map(|step| step.position).collect(),
            promotions: promotions.map(|step| step.position).collect(),
            standing: None,
            final_findings: Vec::new(),
            pauses: false,
            began: None,
            logged: None,
            watch_began: None,
            expected: None,
        }
    }
}

fn moves_leader(action: &Action) -> bool {
    matches!(action.op(), Op::MoveLeader { .. })
}

/// Describes the effect that the run waits for after a start, stop, restart, reboot, removal or promotion, during which
/// the member may look unhealthy. Returns `None` for other actions.
fn expected_effect(action: &Action) -> Option<String> {
    let member = &action.member;
    match action.op() {
        Op::Start { .. } | Op::Restart { .. } | Op::Reboot { .. } => {
            Some(format!("{member} to start"))
        }
        Op::Stop { .. } => Some(format!("{member} to stop")),
        Op::Remove => Some(format!("the other members to drop {member}")),
        Op::Promote => Some(format!("{member} to vote")),
        _ => None,
    }
}

impl Operator for ProgressView {
    fn show(&mut self, event: Event<'_>) {
        match event {
            Event::Look(..) | Event::Answer(_) => {}
            Event::Act(action) => self.catch_up(moves_leader(action)),
            // A canary is watched between two steps, so that time counts for neither.
            Event::Wait([countdown]) if countdown.is(Code::UnstableAfterChange) => {
                let since = *self.watch_began.get_or_insert_with(Instant::now);
                activity::set(Some(Activity {
                    title: bare(&countdown.message),
                    reason: None,
                    since,
                }));
                return;
            }
            // Output, or the end of the run, may precede a move of leadership that has not begun.
            Event::Output(_) | Event::End([_, ..]) => {
                self.catch_up(true);
                self.catch_up(self.began.is_none());
            }
            Event::Script(_) | Event::Wait(_) | Event::End(_) => self.catch_up(false),
        }

        match event {
            Event::Look(done, standing) => {
                if done > self.observed_done {
                    activity::begin("Checking the cluster");
                }
                self.observed_done = done;
                self.standing = standing;
            }
            Event::Act(action) => {
                self.watch_began = None;
                self.expected = expected_effect(action).map(|effect| (effect, None));
                let awaited = match (&self.expected, action.op.place()) {
                    (Some((effect, _)), _) => effect,
                    (None, Some(_)) => "the host",
                    (None, None) => "etcd",
                };
                self.wait(format!("waiting for {awaited}"));
            }
            Event::Wait([finding, ..]) => {
                let reason = self.reason_to_wait(finding);
                self.wait(reason);
            }
            Event::Script(script) => self.hand_over(script),
            Event::Output(line) => self.console.note(format!("    {}", line.as_str())),
            Event::End(findings) => {
                // A run that removes a learner again has undone some steps.
                self.done = self.done.min(self.observed_done);
                self.final_findings = findings.to_vec();
            }
            Event::Wait([]) | Event::Answer(_) => {}
        }
    }

    fn show_appended(&mut self, entries: usize) {
        let step = if self.observed_done == 0 { "first" } else { "next" };
        activity::retitle(format!("Preparing the {step} step: {entries} log entries appended"));
    }

    fn show_copy(&mut self, progress: &CopyProgress) {
        let since = *self.began.get_or_insert_with(Instant::now);
        if self.console.can_redraw {
            let bar = bar(progress.parts_done(BAR));
            let title = format!("{:>2}  {bar}", self.done + 1);
            activity::set(Some(Activity { title, reason: Some(progress.to_string()), since }));
        } else if since.elapsed() > SOON
            && self.logged.is_none_or(|logged| logged.elapsed() > COPY_INTERVAL)
        {
            self.logged = Some(Instant::now());
            self.log(&progress.to_string());
        }
    }

    /// Asks the operator to confirm a script whose effect cannot be observed in the cluster.
    async fn confirm(&mut self) -> bool {
        let question = "    When it has run, type `yes`";
        self.console.can_ask
            && self.ask(question.to_owned()).await.is_some_and(|answer| answer == "yes")
    }

    async fn pause(&mut self, before: &Action) -> Result<bool, Finding> {
        if !self.pauses {
            return Ok(false);
        }

        self.catch_up(moves_leader(before));
        let next = before.doing();
        let question = format!("    Next: {next}. Press Enter to continue, anything else to stop");
        if self.ask(question).await.is_none_or(|answer| !answer.is_empty()) {
            return Err(Code::InterruptedBySignal.error("interrupted"));
        }
        Ok(true)
    }
}

impl ProgressView {
    /// Reports the steps that the last observation has shown as done.
    fn catch_up(&mut self, leader_moves_next: bool) {
        let is_under_way = leader_moves_next && self.leader_moves.contains(&self.observed_done);
        while self.done + usize::from(is_under_way) < self.observed_done {
            self.finish();
        }
    }

    /// Prompts on another thread, so that Ctrl-C is still handled and the lock is still renewed.
    async fn ask(&mut self, question: String) -> Option<String> {
        let console = self.console;
        tokio::select! {
            answer = spawn_blocking(move || console.ask(question)) => answer.ok()?,
            _ = self.interrupts.changed() => None,
        }
    }

    /// Hands a script to the operator: saved to a private file on a terminal, otherwise printed without its secrets.
    fn hand_over(&self, script: &Script) {
        let (Script { purpose, host, .. }, text) = (script, script.to_string());
        let save = || {
            let mut file = Builder::new().prefix("etcdplan-").suffix(".sh").tempfile()?;
            file.write_all(text.as_bytes())?;
            Ok::<_, io::Error>(file.keep()?.1)
        };

        let console = self.console;
        console.note(format!("    To {purpose}, this has to happen on `{host}`:"));
        for line in &script.outline {
            console.note(format!("      {}", line.as_str()));
        }

        if let Some(Ok(path)) = console.can_redraw.then(save) {
            let path = path.display();
            console.note(format!("    The script `{path}` does that. Run it there as root:"));
            console.note(format!("        `ssh {host} sudo sh < {path}`"));
        } else {
            console.note("    The following script does that. Run it there as root:");
            for variable in &script.secret_variables {
                console.note(format!(
                    "      First export `{variable}` there, with the value in the topology file."
                ));
            }
            Console::quote(script.without_secrets());
        }
    }

    /// Describes what the run is waiting for. While an action takes effect, the details are hidden for `USUAL_WAIT`.
    fn reason_to_wait(&mut self, finding: &Finding) -> String {
        // A member is expected to be down during its reboot, so omit the details.
        if finding.is(Code::MemberBlocksReboots) {
            return format!("waiting: {}", bare(&finding.message));
        }

        // The last line of evidence says what is wrong with a member, with numbers.
        let reason = match finding.details.last() {
            Some(evidence) if finding.severity == Severity::NotYet => bare(evidence),
            _ => bare(&finding.message),
        };

        let awaits_effect = finding.is_any_of(&[Code::StepEffectPending, Code::NoMemberResponds]);
        if awaits_effect && let Some((effect, since)) = &mut self.expected {
            if since.get_or_insert_with(Instant::now).elapsed() < USUAL_WAIT {
                return format!("waiting for {effect}");
            }
            return format!("waiting for {effect}: {reason}");
        }
        format!("waiting: {reason}")
    }

    /// Shows that the current step is in progress, and what it is waiting for.
    fn wait(&mut self, reason: String) {
        let since = *self.began.get_or_insert_with(Instant::now);
        if !self.console.can_redraw && self.logged.is_none() && since.elapsed() > SOON {
            self.logged = Some(Instant::now());
            self.log(&reason);
        }

        let title = match self.steps.get(self.done) {
            Some(_) if self.console.can_redraw => self.step().trim_end().to_owned(),
            Some(step) => format!("{} {step}", self.counter()),
            None => "Verifying the cluster".to_owned(),
        };
        activity::set(Some(Activity { title, reason: Some(reason), since }));
    }

    /// Reports the current step as done. A step that never began, because an earlier run or an election made it
    /// unnecessary, is shown as "nothing to do".
    fn finish(&mut self) {
        let time = match self.began.take() {
            Some(began) => TimeSpan::rounded(began.elapsed()).to_string(),
            None => "nothing to do".to_owned(),
        };

        // A member needs a moment to apply its own promotion. If the quorum does not return, the next wait reports
        // that.
        let is_promotion = self.promotions.contains(&(self.done + 1));
        let standing = match self.standing {
            Some(now) if is_promotion && !now.has_quorum() => counted(now.voters, "voter"),
            Some(now) => in_words(now),
            None => String::new(),
        };

        if self.console.can_redraw {
            let sign = if is_unicode() { '✓' } else { '+' };
            self.console.note(format!("  `{sign}` {}  {standing}   {time}", self.step()));
        } else {
            self.log(&format!("{standing}   {time}"));
        }

        (self.logged, self.expected) = (None, None);
        self.done += 1;
    }

    /// Formats the current step, padded to the width of the longest one: `3  promote infra3 when it is in sync`.
    fn step(&self) -> String {
        let width = self.steps.iter().map(|step| step.chars().count()).max().unwrap_or_default();
        let step = self.steps.get(self.done).map_or("", String::as_str);
        format!("{:>2}  {step:width$}", self.earlier + self.done + 1)
    }

    /// Logs a line about the current step: `[3/6] promote infra3 when it is in sync: 4 voters, can lose 1   2s`.
    fn log(&self, fact: &str) {
        let step = self.steps.get(self.done).map_or("", String::as_str);
        self.console.note(format!("{} {step}: {fact}", self.counter()));
    }

    /// Formats the number of the current step, and of all: `[3/6]`.
    fn counter(&self) -> String {
        format!("[{}/{}]", self.earlier + self.done + 1, self.earlier + self.steps.len())
    }
}

/// A progress bar, with this many of its [`BAR`] parts done.
pub(super) fn bar(done: u8) -> String {
    let (full, empty) = if is_unicode() { ("█", "░") } else { ("#", "-") };
    full.repeat(done.min(BAR).into()) + &empty.repeat(BAR.saturating_sub(done).into())
}

/// Describes the voter count and the fault tolerance: `3 voters, can lose 1`.
pub(super) fn in_words(standing: Standing) -> String {
    let voters = counted(standing.voters, "voter");
    match standing.can_lose() {
        ..0 => format!("{voters}, no quorum"),
        more => format!("{voters}, can lose {more}"),
    }
}
