//! Checks the steps of a plan against the safety rules, using the evidence of a recording.

use std::collections::BTreeSet;

use crate::base::finding::Finding;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::Name;
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::comparison::{Comparison, DataGroup, Divergence};
use crate::model::evidence::links::BrokenLink;
use crate::model::evidence::recording::{Evidence, Recording};
use crate::plan::Plan;
use crate::plan::step_safety::{DataTrust, NamedEvidence, judge};

impl Plan {
    /// Converts a recording into evidence for the safety rules, with the names that this plan gives to members.
    pub(crate) fn named_evidence(&self, recording: &Recording) -> NamedEvidence {
        let mut live = recording.live.clone();
        // A busy member does not report its quota in every observation.
        for member in &mut live.members {
            member.quota = member.quota.or_else(|| self.base.member(member.id)?.quota);
        }

        let untried =
            live.members.iter().filter(|member| recording.evidence.installs.of(member).is_some());
        NamedEvidence {
            untried_installs: untried.map(|member| self.name(member)).collect(),
            names: live.members.iter().map(|member| (member.id, self.name(member))).collect(),
            trust: self.trust_now(&recording.evidence.data, &live),
            overload: live.overload(),
            broken_links: self.named_links(&recording.evidence, &recording.live),
            suspects: self.named_suspects(&recording.evidence, &recording.live),
            certificates: recording.evidence.certificates.clone(),
            features: recording.evidence.features,
            disk_with_v2_keys: recording.evidence.disk_with_v2_keys.clone(),
            databases: Some(recording.evidence.databases.clone()),
            next_quotas: self.next_quotas(&live, &recording.evidence),
            wanted_version: self.topology.cluster.version,
            probes_hosts: self.topology.driver.capabilities().probes_hosts,
            live,
        }
    }

    /// The broken links of an observation, with the names that this plan gives to their ends.
    pub(crate) fn named_links(&self, evidence: &Evidence, live: &Observation) -> Vec<[Name; 2]> {
        let name = |id| Some(self.name(live.member(id)?));
        let links = evidence.broken_links.iter();
        links.filter_map(|&BrokenLink([one, other])| Some([name(one)?, name(other)?])).collect()
    }

    /// The names that this plan gives to the members that failed a change.
    pub(crate) fn named_suspects(&self, evidence: &Evidence, live: &Observation) -> BTreeSet<Name> {
        let suspects = evidence.suspects.iter().filter_map(|id| live.member(*id));
        suspects.map(|member| self.name(member)).collect()
    }

    /// Judges the remaining steps in advance, using the evidence of a recording. Returns the first refusal of each kind
    /// or, if there is none, the kinds of warning that the plan does not have yet.
    pub(crate) fn judge_remaining_steps(&self, recording: &Recording) -> Vec<Finding> {
        let mut evidence = NamedEvidence { databases: None, ..self.named_evidence(recording) };
        let rest = self.rest(&recording.live);

        let mut warnings = Vec::new();
        let mut refusals = Vec::new();
        for (step, before) in rest.steps.iter().zip(&rest.stages) {
            match judge(before, &step.action, &evidence, &self.limits) {
                Ok(found) => warnings.extend(found),
                Err(found) => refusals.extend(found),
            }
            evidence.forget_after(&step.action);
        }

        warnings.retain(|found| self.findings.iter().all(|known| known.code != found.code));
        let mut findings = if refusals.is_empty() { warnings } else { refusals };
        let mut codes = BTreeSet::new();
        findings.retain(|finding| codes.insert(finding.code.clone()));
        findings
    }

    /// Refuses to stop a member or to move its data, if an alarm would then block the change of its peer URLs. The
    /// member could start on neither host.
    pub(crate) fn check_move_can_finish(
        &self,
        action: &Action,
        now: &ClusterModel,
    ) -> Result<(), Vec<Finding>> {
        let begins_move = matches!(action.op(), Op::Stop { .. } | Op::MoveData { .. });
        let mut disturbances = now.disturbances.clone();
        // An election ends by itself.
        disturbances.remove(&Disturbance::Election);
        if !begins_move || disturbances.is_empty() {
            return Ok(());
        }

        let later = self.steps.iter().zip(&self.stages).skip_while(|(it, _)| it.action != *action);
        let mut own = later.filter(|(step, _)| step.action.member == action.member);
        let Some((update, planned)) =
            own.find(|(step, _)| matches!(step.op(), Op::UpdatePeerUrls { .. }))
        else {
            return Ok(());
        };
        let then = ClusterModel { disturbances, ..planned.clone() };
        judge(&then, &update.action, &self.planned_evidence(), &self.limits).map(drop)
    }
}

impl Plan {
    /// Returns the evidence for the safety rules that the plan itself contains: the trusted data.
    pub(crate) fn planned_evidence(&self) -> NamedEvidence {
        NamedEvidence { trust: self.planned_trust(), ..NamedEvidence::default() }
    }

    /// Which members' data was trusted when the plan was made.
    pub(crate) fn planned_trust(&self) -> DataTrust {
        let Some(divergence) = &self.requires.divergence else { return DataTrust::default() };
        let named =
            |members: Vec<&LiveMember>| members.iter().map(|member| self.name(member)).collect();
        DataTrust {
            trusted: named(divergence.trusted(&self.base)),
            differing: named(divergence.differing(&self.base)),
            refusal: Some(divergence.finding(&self.base)),
        }
    }

    /// Which members' data is trusted now. If the data differs in a way that the plan does not record, nobody has
    /// reviewed the difference, so no member is trusted.
    pub(crate) fn trust_now(&self, data: &Comparison, live: &Observation) -> DataTrust {
        let Some(found) = self.unplanned_divergence(data) else { return self.planned_trust() };
        DataTrust {
            trusted: BTreeSet::new(),
            differing: live.members.iter().map(|member| self.name(member)).collect(),
            refusal: Some(found.finding(live)),
        }
    }

    /// A difference among members whose data was the same when the plan was made.
    pub(crate) fn unplanned_divergence(&self, data: &Comparison) -> Option<Divergence> {
        let known =
            self.requires.divergence.iter().flat_map(|divergence| divergence.differing(&self.base));
        let known: BTreeSet<_> = known.map(|member| member.id).collect();
        let has_others = |group: &&DataGroup| !group.members.is_subset(&known);
        data.by_majority().filter(|found| found.groups.iter().filter(has_others).count() > 1)
    }
}
