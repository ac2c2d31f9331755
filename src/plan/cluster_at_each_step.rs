//! The stages of a plan: the model of the cluster before each step, and after the last one.

use std::sync::LazyLock;

use crate::base::finding::{Code, Finding};
use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::model::{ClusterModel, is_same_process};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::record::pending::CleanUp;
use crate::plan::diff::Change;
use crate::plan::step_safety::{NamedEvidence, judge};
use crate::plan::{Plan, Step, assumed_health};

impl Plan {
    /// Returns the model of the cluster after the last step.
    pub fn goal(&self) -> &ClusterModel {
        static NOTHING: LazyLock<ClusterModel> = LazyLock::new(ClusterModel::default);
        self.stages.last().unwrap_or(&NOTHING)
    }

    /// Returns the name under which a live member appears in this plan.
    pub fn name(&self, member: &LiveMember) -> Name {
        let is_it = |change: &&Change| change.member_id == Some(member.id);
        if let Some(change) = self.changes.iter().find(is_it) {
            return change.member.clone();
        }

        // Match only members that the plan adds: an unknown member at a kept member's address is not the kept member.
        let joined = self.steps.iter().find(|step| match step.op() {
            Op::AddLearner { peer_urls }
            | Op::Restore { peer_urls, .. }
            | Op::ForceNewCluster { peer_urls, .. } => *peer_urls == member.peer_urls,
            _ => false,
        });
        joined.map_or_else(|| member.id.to_string().into(), |step| step.action.member.clone())
    }

    /// The model of the cluster that the plan was made for.
    pub(crate) fn base_model(&self) -> ClusterModel {
        self.before_first_step(self.model_of(&self.base))
    }

    /// Adds what a run waits for, and what earlier runs have left, to the model of the observed cluster.
    fn before_first_step(&self, mut cluster: ClusterModel) -> ClusterModel {
        assumed_health::caught_up(&mut cluster);
        if let Some(cause) = self.outage_of().and_then(|id| self.base.member(id)) {
            assumed_health::only_waiting_for(&self.name(cause), &mut cluster);
        }
        cluster.has_backup = self.requires.continues.as_ref().is_some_and(|it| it.has_backup);
        for CleanUp { removed, is_stopped, .. } in &self.requires.clean_ups {
            let name = self.name(removed);
            let may_run = !is_stopped && !matches!(removed.health, Health::Stopped | Health::Wiped);
            cluster.leftover.extend(may_run.then(|| name.clone()));
            cluster.uncleared.insert(name);
        }
        cluster
    }

    /// Appends a step, unless the rule book refuses it or a run could not be resumed after it.
    pub fn push_judged(
        &mut self,
        step: Step,
        evidence: &NamedEvidence,
    ) -> Result<(), Vec<Finding>> {
        let warnings = judge(self.goal(), &step.action, evidence, &self.limits)?;
        self.merge_warnings(warnings);
        self.append(step)?;

        if self.position(self.goal()) != Some(self.steps.len()) {
            let number = self.finished_steps() + self.steps.len();
            let message = format!("after step {number} the cluster matches an earlier stage");
            let help = "split the change into two files, and apply them one at a time";
            return Err(Code::PlanNotResumable.refusal(message).help(help).into());
        }
        Ok(())
    }

    /// Appends a step without judging its safety. Fills in its number and voter counts, and records the resulting
    /// cluster as the next stage.
    pub(super) fn append(&mut self, step: Step) -> Result<(), Finding> {
        let (position, cluster) = (self.steps.len() + 1, self.goal());
        let number = self.finished_steps() + position;
        let next = cluster.after(&step.action)?;
        let (before, after) = (cluster.standing(), next.standing());
        let lowest = cluster.lowest(&step.action, &next);
        self.steps.push(Step { number, position, before, lowest, after, ..step });
        self.stages.push(next);
        Ok(())
    }

    /// Adds warnings. If the plan has a finding with the same message, that finding gets the warning's evidence.
    pub(crate) fn merge_warnings(&mut self, warnings: Vec<Finding>) {
        for warning in warnings {
            match self.findings.iter_mut().find(|known| known.is_same_as(&warning)) {
                Some(known) => known.details = warning.details,
                None => self.findings.push(warning),
            }
        }
    }

    /// The model of an observed cluster, with the plan's member names.
    fn model_of(&self, live: &Observation) -> ClusterModel {
        let max_lag = self.topology.policy.max_learner_lag;
        let mut cluster = ClusterModel::observed(live, max_lag, |member| self.name(member));
        for member in &live.members {
            let (name, before) = (self.name(member), self.base.member(member.id));
            let Some(now) = cluster.members.get_mut(&name) else { continue };

            // A member that crashed may have restarted with its old settings: it then publishes its old URLs.
            let entry = self.topology.member(&name).map(|entry| &entry.client_urls);
            let has_old_settings = |before: &LiveMember| {
                let (old, now) = (&before.client_urls, &member.client_urls);
                before.health.may_run() && old == now && entry.is_some_and(|wanted| wanted != now)
            };
            now.has_old_process = before
                .is_some_and(|before| is_same_process(before, member) || has_old_settings(before));
            now.data_moved = self.begun_move_of(member.id).is_some_and(|it| it.is_copied);
        }
        cluster
    }
}

impl Plan {
    /// The cluster before the first step.
    pub(crate) fn first_stage(&self) -> ClusterModel {
        self.before_first_step(self.observed(&self.base))
    }

    /// The model of an observed cluster, in the form in which it can be compared with the stages.
    pub fn observed(&self, live: &Observation) -> ClusterModel {
        let mut cluster = self.model_of(live);
        if self.has_dropped_others(live.members.iter().map(|member| member.id)) {
            cluster.id = live.cluster_id.after_force_new_cluster();
            cluster.members.values_mut().for_each(|member| member.has_old_process = false);
        }
        if self.ends_cluster(cluster.id) {
            assumed_health::without_quorum(&mut cluster);
        }
        cluster
    }
}
