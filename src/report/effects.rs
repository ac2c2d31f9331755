//! Lists the side effects of each step: what `apply` does beyond the step's title, in order.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::text::Text;
use crate::model::cluster::op::{Op, Origin};
use crate::model::evidence::hosts::{DataState, HostFacts, WalOwner};
use crate::model::topology::{DriverKind, Hook};
use crate::plan::preparation::Preparation;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step};
use crate::planner::host_readiness::delete_or_rename_data::relocated_by;
use crate::report::footnotes::Footnote;
use crate::report::{Depth, ReportAudience, alternatives, canaries, code, host_effects, settings};

struct StepSideEffect {
    /// The short form, used if an earlier step has already shown the same `words`.
    short: String,
    words: String,
    /// For a harmless, routine effect: what is shown once below all steps instead, except with `-v`.
    footnote: Option<Footnote>,
}

/// Describes the side effects of a plan's steps, in order. Effects that an earlier step has described are abbreviated.
pub(super) struct SideEffectWriter<'p> {
    plan: &'p Plan,
    reader: ReportAudience,
    depth: Depth,
    preparations: Vec<(&'p Step, Preparation)>,
    /// Maps each short form to the full text that it last stood for.
    described: BTreeMap<String, String>,
    /// The footnotes collected from the steps so far.
    pub footnotes: BTreeSet<Footnote>,
}

impl<'p> SideEffectWriter<'p> {
    pub(super) fn new(plan: &'p Plan, reader: ReportAudience, depth: Depth) -> Self {
        let (preparations, described) = (plan.preparations(), BTreeMap::new());
        Self { plan, reader, depth, preparations, described, footnotes: BTreeSet::new() }
    }

    /// Returns the lines to show below a step in the table, and collects its footnotes.
    pub(super) fn lines(&mut self, step: &Step) -> Vec<Text> {
        let mut lines = Vec::<String>::new();
        let mut follows_short = false;
        for StepSideEffect { short, words, footnote } in
            self.of_step(step, settings::at_step(self.plan, step))
        {
            if self.depth == Depth::Normal
                && let Some(footnote) = footnote
            {
                self.footnotes.insert(footnote);
                continue;
            }

            let is_known =
                self.described.insert(short.clone(), words.clone()).as_ref() == Some(&words);
            match lines.last_mut() {
                Some(line) if is_known && follows_short => line.extend(["; ", &short]),
                _ => lines.push(if is_known { short } else { words }),
            }
            follows_short = is_known;
        }

        lines.into_iter().map(Text::from).collect()
    }

    /// Returns all effects of a step unabbreviated, for a graph, which has no footnotes or other sections.
    pub(super) fn in_full(&self, step: &Step) -> impl Iterator<Item = String> {
        let hooks: Vec<_> = self.prepare_calls(step).map(|call| format!("first {call}")).collect();
        let effects = self.of_step(step, settings::in_full(self.plan, step));
        hooks.into_iter().chain(effects.into_iter().map(|effect| effect.words))
    }

    /// Returns a note for each call of the `prepare` hook. In the table, a call would seem to be part of the step that
    /// it precedes, which is often about a different member.
    pub(super) fn prepare_hooks(&self) -> Vec<Text> {
        let notes = self.plan.steps.iter().flat_map(|step| {
            self.prepare_calls(step)
                .map(|call| format!("Before step {}, `apply` {call}", step.number))
        });
        notes.map(Text::from).collect()
    }

    fn prepare_calls(&self, step: &Step) -> impl Iterator<Item = String> {
        self.plan.prepared_before(step).filter_map(|start| self.prepare_hook(start))
    }

    fn of_step(&self, step: &Step, settings: Option<String>) -> Vec<StepSideEffect> {
        let plan = self.plan;
        let own = self.preparations.iter().filter(|(before, _)| before.position == step.position);
        let mut effects: Vec<_> = own.filter_map(|(_, work)| self.preparation(work)).collect();

        let stops = plan.first_start_of_restored().is_some();
        let paused = plan.paused_api_servers().filter(|it| stops || it.starts_after == 0);
        let paused: Vec<_> = paused.map(|it| code(it.host)).collect();
        if step.position == 1 && !paused.is_empty() {
            let verb = if stops { "stops" } else { "starts" };
            let words = format!("first {verb} the Kubernetes API server on {}", paused.join(", "));
            effects.push(StepSideEffect::new(&format!("first {verb} the API servers"), words));
        }

        let hooks = [Hook::Install, Hook::BeforeStop, Hook::BeforeReboot];
        effects.extend(hooks.into_iter().filter_map(|hook| self.hook(hook, step)));
        let alternative = alternatives::of_step(plan, step).filter(|it| it.depth() <= self.depth);
        effects.extend(alternative.map(|it| StepSideEffect::new(it.short(), it.words())));

        effects.extend(self.argument(step));
        effects
            .extend(settings.map(|words| StepSideEffect::new("applies the same settings", words)));
        if settings::drops_others(plan, step) {
            let words = "drops any setting that the file lacks";
            let footnote = Some(Footnote::DropsSettings);
            effects.push(StepSideEffect::new("drops other settings", words).with(footnote));
        }

        effects.extend(self.enabled_unit(step));
        if self.depth == Depth::Verbose
            && let Some(words) = host_effects::of_step(plan, step)
        {
            let short =
                if step.op().starts() { "starts it the same way" } else { "stops it the same way" };
            effects.push(StepSideEffect::new(short, words));
        }

        effects.extend(plan.version_to_put_back(step).map(|newer| {
            let words = format!("if this etcd fails, installs etcd {newer} again, and stops");
            StepSideEffect::new("has the same rollback", words)
        }));
        if self.may_rename_removed_data(step) {
            let words = "renames any data left by a removed member to `member.removed-ID`";
            let footnote = (plan.topology.driver.kind == DriverKind::Process)
                .then_some(Footnote::MayRenameData);
            effects.push(StepSideEffect::new("renames any old data", words).with(footnote));
        }

        // Only a plain unit is restarted.
        if plan.may_restart_learner(step)
            && self.host_of(step).is_none_or(|it| it.supervisor.plain_unit().is_some())
        {
            let footnote = Some(Footnote::MayRestartLearner);
            let words = "may restart it once, if etcd stalls after its snapshot";
            effects.push(StepSideEffect::new("may restart it once", words).with(footnote));
        }

        effects.extend(self.departure(step));
        effects.extend(self.hook(Hook::AfterStart, step));
        for paused in
            plan.paused_api_servers().filter(|paused| paused.starts_after == step.position)
        {
            let words = format!("then starts the API server on {}", code(paused.host));
            effects.push(StepSideEffect::new("then starts its API server", words));
        }
        let watch = canaries::watch_after(plan, step);
        effects.extend(watch.map(|words| StepSideEffect::new(&words, &words)));
        effects
    }

    /// Describes a preparation. A hash comparison is shown only with `-v`, because it only reads, and nearly every plan
    /// has one.
    fn preparation(&self, preparation: &Preparation) -> Option<StepSideEffect> {
        let snapshot = |words| StepSideEffect::new("first triggers a raft snapshot", words);
        Some(match preparation {
            Preparation::CopyAhead { .. } => StepSideEffect::new(
                "serves during that copy",
                "the member still serves during that copy",
            ),
            Preparation::ForceSnapshots { .. } => {
                snapshot("first makes the members write a raft snapshot")
            }
            Preparation::ShortenLog { .. } => snapshot(
                "first makes the voters write a raft snapshot, so that the history does not fill a new member",
            ),
            Preparation::VerifyHashes(_) if self.depth == Depth::Normal => return None,
            Preparation::VerifyHashes(_) => StepSideEffect::new(
                "first compares the hashes",
                "first compares the hashes of the members' data",
            ),
        })
    }

    fn hook(&self, hook: Hook, step: &Step) -> Option<StepSideEffect> {
        let program = code(shell_words::join(self.plan.hooks().program(hook)?));
        self.plan.steps_with(hook).find(|other| other.position == step.position)?;
        let when = if hook == Hook::AfterStart { "then" } else { "first" };
        let words = format!("{when} runs the `{hook}` hook: {program}");
        Some(StepSideEffect::new(&format!("{when} runs `{hook}`"), words))
    }

    /// Describes the call of the `prepare` hook for the host of a start, as far as it is known to be needed.
    fn prepare_hook(&self, start: &Step) -> Option<String> {
        let (plan, Op::Start { at }) = (self.plan, start.op()) else { return None };
        let (member, host) = (&start.action.member, code(&at.host));
        let program = code(shell_words::join(plan.hooks().program(Hook::Prepare)?));

        let is_needed = !plan.topology.driver.capabilities().probes_hosts
            || plan.unprepared_hosts().iter().any(|it| it.member == *member);
        let condition = match self.host_of(start) {
            _ if is_needed => "",
            Some(_) if plan.applyable => ", only if that host is no longer ready",
            _ => ", unless that host is ready",
        };
        Some(format!(
            "runs the `prepare` hook for {} on {host}{condition}: {program}",
            code(member)
        ))
    }

    /// Describes a step's argument that is too long for its title, such as a path or a command.
    fn argument(&self, step: &Step) -> Option<StepSideEffect> {
        match step.op() {
            Op::Restore { from: Origin::Backup { path, .. }, .. } => Some(StepSideEffect::new(
                "restores the same backup",
                format!("restores {}", code(path)),
            )),
            Op::Reboot { .. } => {
                let program = code(shell_words::join(self.plan.reboot_program()?));
                Some(StepSideEffect::new("runs the same command", format!("runs {program}")))
            }
            Op::Wipe { .. } => {
                let data = &relocated_by(self.plan, step)?.data;
                let owner =
                    WalOwner { member: step.member_id?, cluster: self.plan.base.cluster_id };
                let kept = code(format!("{}/member.{}", data.path, owner.removed_suffix()));
                Some(StepSideEffect::new("keeps the old data", format!("keeps it in {kept}")))
            }
            _ => None,
        }
    }

    /// Notes that a start enables a disabled unit. Only an existing member on its own host gets the note, because it is
    /// expected for a new one.
    fn enabled_unit(&self, step: &Step) -> Option<StepSideEffect> {
        let live = self.plan.member(step.member_id?)?;
        if !step.op().applies_settings() || live.name.is_none() {
            return None;
        }

        let site = self
            .plan
            .sites()?
            .of_entry(&step.action.member)
            .filter(|site| site.member_id == Some(live.id))?;
        let facts = site.facts().ok()?;
        let unit = facts
            .unit_to_stop()
            .filter(|unit| facts.boot.disabled_units.iter().any(|it| it == unit))?;

        Some(StepSideEffect::new(
            "enables its unit",
            format!("enables {}, which does not start at boot now", code(unit)),
        ))
    }

    fn host_of(&self, step: &Step) -> Option<&HostFacts> {
        self.plan.sites()?.of_entry(&step.action.member)?.facts().ok()
    }

    /// Whether a joining member's start may rename a removed member's data. A reused host still has that data, unless
    /// an earlier step has cleared it.
    fn may_rename_removed_data(&self, step: &Step) -> bool {
        let (plan, Op::Start { at }) = (self.plan, step.op()) else { return false };
        let clears = |earlier: &Step| match earlier.op() {
            Op::Wipe { at: cleared } | Op::PutAside { at: cleared, .. } => cleared == at,
            _ => false,
        };

        plan.purpose() == PlanPurpose::Change
            && plan.topology.driver.capabilities().renames_removed_data
            && plan.is_join(step)
            && self
                .host_of(step)
                .is_none_or(|facts| facts.data.state != DataState::Empty || facts.data.is_guess)
            && !plan.steps.iter().take(step.position).any(clears)
    }

    /// Notes a step that takes a client URL away. Clients need the new endpoints before the old ones are gone.
    fn departure(&self, step: &Step) -> Option<StepSideEffect> {
        let departures = self.plan.departures();
        let position =
            departures.iter().position(|departure| departure.position == step.position)?;
        let until = step.number.checked_sub(1)?;

        // A pause is of no use if the steps since the last one give clients no new endpoint.
        let mut earlier = self.plan.steps.iter().take(step.position - 1);
        let is_useful = match departures.iter().take(position).next_back() {
            Some(previous) => {
                earlier.any(|it| it.position >= previous.position && it.op().starts())
            }
            None => earlier.any(|it| !matches!(it.op(), Op::Backup { .. } | Op::MoveLeader { .. })),
        };
        if !is_useful {
            return None;
        }

        let words = match self.reader {
            ReportAudience::Operator => {
                format!(
                    "its client URL goes away; to update clients first, pause with `--until {until}`"
                )
            }
            ReportAudience::Reviewer => {
                "its client URL goes away, with no pause to update clients".into()
            }
        };
        Some(StepSideEffect::new("its client URL goes away", words))
    }
}

impl StepSideEffect {
    fn new(short: &str, words: impl Into<String>) -> Self {
        Self { short: short.to_owned(), words: words.into(), footnote: None }
    }

    fn with(self, footnote: Option<Footnote>) -> Self {
        Self { footnote, ..self }
    }
}
