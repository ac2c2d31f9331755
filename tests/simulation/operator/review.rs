//! A run that is only interrupted must go on under the id that was reviewed, and no other change may.

use std::rc::Rc;

use etcdplan::internal::{Plan, PlanPurpose, Step, StepKind, Topology, check_is_expected};
use serde_json::json;

use crate::help::continuation;
use crate::laws::Exemption;
use crate::laws::Law;
use crate::operator::{Life, Output};
use crate::scene::Scene;
use crate::story::{Command, Flags, Mishap};
use crate::world::{DRIFTED_HEARTBEAT, HEARTBEAT, QUOTA, World, in_effect};

/// A change that was shown, and the world that it was shown for.
pub(super) struct Review {
    plan: Plan,
    flags: Flags,
    topology: Rc<Topology>,
    world: World,
}

impl Life {
    pub(super) fn note_review(&mut self, plan: &Plan, flags: &Flags, world: &World) {
        if plan.applyable && plan.purpose() == PlanPurpose::Change {
            let (plan, flags, topology) = (plan.clone(), flags.clone(), Rc::clone(&self.topology));
            self.review = Some(Rc::new(Review { plan, flags, topology, world: world.clone() }));
        }
    }

    /// Whether `apply` with these flags has steps, and accepts the id of the last review.
    pub fn is_reviewed(&self, flags: &Flags) -> bool {
        let id = self.review.as_ref().and_then(|review| review.plan.change_id()).unwrap();
        let scene = Scene::new(self.world.clone(), self.judge.clone(), &self.site, None);
        let is_accepted = scene.play(Box::pin(async {
            let Ok((plan, ..)) = self.plan(flags, true, &scene).await else { return false };
            let cluster = self.client(&plan.topology, &scene);
            plan.applyable
                && !plan.steps.is_empty()
                && check_is_expected(&plan, id, &cluster).await.is_ok()
        }));
        is_accepted == Some(true)
    }

    /// Somebody else has changed the cluster since the review. If `--expect` still accepts the reviewed file, each step must
    /// do what was shown, to a member that is as it was shown.
    pub(super) fn check_id_refuses(&mut self) {
        let Some(review) = self.review.clone() else { return };
        let scene = Scene::new(self.world.clone(), self.judge.clone(), &self.site, None);
        let pipeline = Self { topology: Rc::clone(&review.topology), ..self.clone() };
        let accepted = scene.play(Box::pin(async {
            let (plan, ..) = pipeline.plan(&review.flags, false, &scene).await.ok()?;
            let cluster = pipeline.client(&plan.topology, &scene);
            check_is_expected(&plan, review.plan.change_id()?, &cluster).await.ok()?;
            plan.applyable.then_some(plan)
        }));
        for step in accepted.flatten().iter().flat_map(|plan| &plan.steps) {
            self.check_was_reviewed(step, &review);
        }
    }

    fn check_was_reviewed(&mut self, step: &Step, review: &Review) {
        let (kind, starts) = (step.action.op.kind(), step.action.op.starts());
        let is_same = |shown: &Step| match kind {
            StepKind::Remove | StepKind::Wipe | StepKind::Stop | StepKind::MoveData => {
                shown.action.op.kind() == kind && shown.member_id == step.member_id
            }
            _ if starts => shown.action.op.starts() && shown.action.member == step.action.member,
            _ => shown.action.op.kind() == kind,
        };
        let was_shown = kind == StepKind::MoveLeader || review.plan.steps.iter().any(is_same);
        self.judge.require(
            was_shown,
            Law::CurrentPlan,
            "`--expect` accepts a step that was not reviewed",
        );

        let Some(id) = step.member_id.filter(|_| starts) else {
            return;
        };
        for setting in [QUOTA, HEARTBEAT] {
            let has = |world: &World| {
                let process = world.hosts[&world.host_with_data_of(id)?].process.as_ref()?;
                Some(process.settings.get(setting))
            };
            let given = review.topology.host.env.get(setting);
            let wanted = in_effect(setting, given);
            let Some((then, now)) = has(&review.world).zip(has(&self.world)) else { continue };
            // The review has shown the recorded value, whatever the member ran with then.
            let plan = json!(review.plan);
            let shown = plan["requires"]["syncSettings"]["given"][id.to_string()][setting].as_str();
            let was_shown = shown.is_some_and(|it| in_effect(setting, Some(&it.to_owned())) == now);
            // An id covers the recorded old value, which an edit on a host does not change.
            if !was_shown
                && now != then
                && now != wanted
                && ![now, then].contains(&DRIFTED_HEARTBEAT)
            {
                let is_recorded = [&review.world, &self.world]
                    .iter()
                    .any(|world| world.recorded(setting).contains_key(&id));
                let is_cut = setting == QUOTA && given.is_some() && wanted < now;
                let holds =
                    self.judge.exempts(Exemption::OldValueIsUnrecorded, !is_recorded && !is_cut);
                self.judge.require(holds, Law::CurrentPlan, "`--expect` accepts another old value");
            }
        }
    }

    /// `plan` is that of `command`, which has begun on a cluster that could record it.
    pub(super) fn check_id_continues(
        &mut self,
        command: &Command,
        mishap: Option<Mishap>,
        plan: &Plan,
        output: &Output,
    ) {
        let was_asked =
            output.findings.first().is_some_and(|why| ["E0430", "E0431"].contains(&&*why.code));
        let is_unfinished = self
            .world
            .last_apply()
            .is_some_and(|last| last["finished"] == false && last["planID"] == *plan.plan_id);
        if !mishap.is_none_or(Mishap::only_interrupts)
            || !(was_asked || output.exit.is_none())
            || !is_unfinished
        {
            return;
        }
        // The next plan adds that member anew, which is more than the rest of a plan that only started it.
        if output.has_undone_a_join(plan) {
            return;
        }
        let (Command::Apply(flags), Some(id)) = (continuation(command, output), plan.change_id())
        else {
            return;
        };
        let scene = Scene::new(self.world.clone(), self.judge.clone(), &self.site, None);
        let refused = scene.play(Box::pin(async {
            let (rest, ..) = self.plan(&flags, false, &scene).await.ok()?;
            let why =
                check_is_expected(&rest, id, &self.client(&rest.topology, &scene)).await.err()?;
            Some(format!("  the rest:\n{}\n    {why}", Output::default().describe(Some(&rest))))
        }));
        if let Some(Some(rest)) = &refused {
            self.tell(|| rest.clone());
        }
        self.judge.require(
            matches!(refused, Some(None)),
            Law::ThereIsAWayOut,
            "`--expect` refuses the rest of its change",
        );
    }
}
