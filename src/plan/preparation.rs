//! Work that a run does before some steps. It changes no member, but it can take long, so the plan mentions it.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding};
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, MemberId, Name};
use crate::model::cluster::model::is_same_start;
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::cluster::quorum::Standing;
use crate::model::evidence::comparison::Verification;
use crate::model::evidence::features::need_raft_snapshots;
use crate::plan::{Plan, Step};

/// The raft index at which etcd, with default settings, has dropped the first entry of its log.
const SHORTENED_AT: u64 = 105_000;

/// A task that a run performs before a step, and that changes no member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Preparation {
    /// Copies a member's data to its new host while the member still serves, so that it is down only while later
    /// changes are copied.
    CopyAhead { member: Name, host: String },
    /// Makes these members write a raft snapshot, so that the newer etcd replays none of their old log. The newer
    /// etcd is installed by then, and a member that crashes would start with it too. So all are prepared at once.
    ForceSnapshots { members: Vec<LiveMember> },
    /// Makes these voters write a raft snapshot, so that a new member of a full cluster receives their database. If it
    /// replayed the whole log, the history that was compacted away would fill it too.
    ShortenLog { voters: Vec<LiveMember> },
    /// Compares hashes before the first new member copies the leader's data, and before the data of a healthy member
    /// is first discarded.
    VerifyHashes(VerifiedFor),
}

/// The preparations that a run has done.
#[derive(Debug, Default)]
pub(crate) struct CompletedPreparations {
    copied: BTreeSet<Name>,
    /// The members that were made to write a raft snapshot, each with the start time of its process if it reports one.
    snapshotted: BTreeMap<MemberId, Option<u64>>,
    has_shortened_log: bool,
    verified: VerifiedFor,
    /// Whether `--no-verify` turns off the comparison of hashes.
    pub(crate) skips_hashes: bool,
    /// The members whose hash has matched another member's when they were last compared.
    pub(crate) hashed: BTreeSet<MemberId>,
}

/// The kinds of step that the last comparison of hashes covers. Each variant includes those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum VerifiedFor {
    #[default]
    Nothing,
    Joins,
    /// Removals and wipes. A removal after a join needs a new comparison, which includes the new member.
    Removals,
}

impl CompletedPreparations {
    /// Creates the state of a run that has prepared nothing yet. `skips_hashes` is set by `--no-verify`.
    pub(crate) fn new(skips_hashes: bool) -> Self {
        Self { skips_hashes, ..Self::default() }
    }

    /// Records the result of [`Preparation::VerifyHashes`]. Fails if the leader's data could not be verified and would
    /// spread to new members, because the copies would outvote the other members. `before` is the cluster when
    /// the change began, unless all members have their data from one, as in a new or a recovered cluster.
    pub(crate) fn record_hashes(
        &mut self,
        plan: &Plan,
        before: Option<Standing>,
        hashes: &Verification,
        live: &Observation,
    ) -> Result<(), Finding> {
        self.hashed.retain(|id| live.member(*id).is_none());
        self.hashed.extend(&hashes.matched);
        let Some(before) = before else { return Ok(()) };

        let adds = plan.steps.iter().filter(|step| matches!(step.op(), Op::AddLearner { .. }));
        let joined = live.members.iter().filter(|member| plan.base.member(member.id).is_none());
        let copies = adds.count().saturating_sub(joined.count());
        // One member can always be replaced, also a leader that gives no hash.
        let grows = plan.goal().standing().voters > before.voters;
        let spreads = copies > usize::from(!grows);

        // The rule book reports a difference, and etcd a missing permission.
        let is_reported = !hashes.comparison.groups.is_empty() || hashes.is_denied;
        let is_unchecked = live.standing().healthy > 1
            && live.leader.is_some_and(|leader| !self.hashed.contains(&leader));
        if !spreads || is_reported || !is_unchecked {
            return Ok(());
        }

        Err(Code::DataComparisonRequired
            .refusal("new members copy the leader's data, which could not be compared")
            .detail(hashes.obstacle(live))
            .help("to continue without that check: `--no-verify`"))
    }

    /// Records a preparation as done.
    pub(crate) fn mark_done(&mut self, preparation: &Preparation) {
        match preparation {
            Preparation::CopyAhead { member, .. } => _ = self.copied.insert(member.clone()),
            Preparation::ForceSnapshots { members } => {
                self.snapshotted.extend(members.iter().map(|it| (it.id, it.started_at)));
            }
            Preparation::ShortenLog { .. } => self.has_shortened_log = true,
            Preparation::VerifyHashes(purpose) => self.verified = *purpose,
        }
    }

    /// Returns the start times of the processes that have written their raft snapshot.
    pub(crate) fn snapshots(&self) -> BTreeMap<MemberId, u64> {
        self.snapshotted.iter().filter_map(|(id, started)| Some((*id, (*started)?))).collect()
    }

    /// Takes over the raft snapshots of an earlier run. They are void once any member has started with the old version
    /// again, because each such start appends a v2 request to every log.
    pub(crate) fn inherit_snapshots(
        &mut self,
        earlier: &BTreeMap<MemberId, u64>,
        plan: &Plan,
        live: &Observation,
    ) {
        let Some(new) = plan.topology.cluster.version else { return };
        let is_unchanged = |member: &LiveMember| {
            let starts = earlier.get(&member.id).zip(member.started_at);
            member.version.is_some_and(|version| !version.is_minor_before(new))
                || starts.is_some_and(|(before, now)| is_same_start(Some(*before), Some(now)))
        };
        if live.members.iter().all(is_unchanged) {
            self.snapshotted.extend(earlier.iter().map(|(id, started)| (*id, Some(*started))));
        }
    }

    /// Whether the hashes are still to be compared before a member is removed.
    pub(crate) fn awaits_hashes(&self) -> bool {
        !self.skips_hashes && self.verified < VerifiedFor::Removals
    }

    /// The next preparation that is due before an action.
    pub(crate) fn next(
        &self,
        plan: &Plan,
        action: &Action,
        live: &Observation,
    ) -> Option<Preparation> {
        self.copy_ahead(plan, action, live)
            .or_else(|| self.force_snapshots(plan, action, live))
            .or_else(|| self.shorten_log(plan, action, live))
            .or_else(|| self.verify_hashes(plan, action, live))
    }

    fn copy_ahead(&self, plan: &Plan, action: &Action, live: &Observation) -> Option<Preparation> {
        let host = plan.copy_ahead_to(action, live)?.to_owned();
        let member = action.member.clone();
        (!self.copied.contains(&member)).then_some(Preparation::CopyAhead { member, host })
    }

    fn force_snapshots(
        &self,
        plan: &Plan,
        action: &Action,
        live: &Observation,
    ) -> Option<Preparation> {
        let version = action.op().started_version(plan.topology.cluster.version)?;
        plan.upgrade()?;

        let is_due = |member: &&LiveMember| {
            matches!(member.health, Health::Healthy | Health::Behind | Health::Isolated)
                && member.version.is_some_and(|from| from.is_minor_before(version))
                && !self.snapshotted.contains_key(&member.id)
        };
        let members: Vec<_> = live.members.iter().filter(is_due).cloned().collect();
        let oldest = members.iter().filter_map(|member| member.version).min()?;

        // Nothing can be appended without a leader, and the start of a member that is down may bring one back.
        let may_end_outage = live.leader.is_none()
            && members.iter().all(|member| plan.name(member) != action.member);
        (need_raft_snapshots(oldest, version) && !may_end_outage)
            .then_some(Preparation::ForceSnapshots { members })
    }

    fn shorten_log(&self, plan: &Plan, action: &Action, live: &Observation) -> Option<Preparation> {
        let leader = plan.base.leader.and_then(|id| plan.base.member(id));
        let leader_has_room = leader.is_some_and(|leader| !leader.is_nearly_full());
        // The log of a recovered cluster begins with a snapshot. A full leader's database would be no smaller.
        let is_due = matches!(action.op(), Op::AddLearner { .. })
            && !self.has_shortened_log
            && plan.goal().id == plan.base.cluster_id
            && plan.base.disturbances.contains_key(&Disturbance::NoSpace)
            && plan.base.raft_index.is_some_and(|index| index < SHORTENED_AT)
            && leader_has_room;

        let voters = live.voters().filter(|voter| voter.health == Health::Healthy);
        is_due.then(|| Preparation::ShortenLog { voters: voters.cloned().collect() })
    }

    fn verify_hashes(
        &self,
        plan: &Plan,
        action: &Action,
        live: &Observation,
    ) -> Option<Preparation> {
        let needed = plan.needs_hashes(action, live)?;
        (!self.skips_hashes && needed > self.verified).then_some(Preparation::VerifyHashes(needed))
    }
}

impl Plan {
    /// The preparations that a run may do if the cluster stays as planned, each with the step that it precedes.
    pub(crate) fn preparations(&self) -> Vec<(&Step, Preparation)> {
        let (mut prepared, mut all) = (CompletedPreparations::default(), Vec::new());
        for step in &self.steps {
            while let Some(next) = prepared.next(self, &step.action, &self.base) {
                prepared.mark_done(&next);
                all.push((step, next));
            }
        }
        all
    }

    /// The step that moves a member's data, if the data streams through etcdplan.
    pub(crate) fn streamed_move(&self, member: &Name) -> Option<&Step> {
        if !self.topology.driver.capabilities().streams_data {
            return None;
        }
        self.steps_of(member).find(|step| step.op().moves_data())
    }

    /// Returns the comparison of hashes that an action needs first, if any.
    fn needs_hashes(&self, action: &Action, live: &Observation) -> Option<VerifiedFor> {
        if matches!(action.op(), Op::AddLearner { .. }) {
            // All data of a new cluster comes from its first member.
            let has_copies =
                self.base.standing().healthy > 1 && self.goal().id == self.base.cluster_id;
            return has_copies.then_some(VerifiedFor::Joins);
        }

        // A member that is no longer listed is judged by the health that it had when the plan was made.
        let mut members = live.members.iter().chain(&self.base.members);
        let member = members.find(|member| self.name(member) == action.member)?;
        let discards = action.op().discards_data();
        (discards && member.health == Health::Healthy).then_some(VerifiedFor::Removals)
    }

    /// Returns the host to which a member's data can be copied ahead of `action`, while the member still serves.
    ///
    /// The action must lead up to a streamed move. A leadership transfer does not count, because the copy waits for it.
    fn copy_ahead_to(&self, action: &Action, live: &Observation) -> Option<&str> {
        if action.op().is_upkeep() {
            return None;
        }

        let moved = self.streamed_move(&action.member)?;
        let Op::MoveData { to, .. } = moved.op() else { return None };
        let comes_first =
            self.steps.iter().take(moved.position - 1).any(|step| step.action == *action);
        let health = live.member(moved.member_id?)?.health;
        (comes_first && health.may_run() && health != Health::Unknown).then_some(&to.host)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::topology::Topology;
    use crate::shared::notation::Notation as _;
    use crate::shared::planning::{PlanOptions, build};

    #[test]
    fn raft_snapshots_come_before_3_6_unless_the_start_may_end_an_outage() {
        const HEALTHY: &str = "voters=(m1*@3.5.32 m2@3.5.32 m3@3.5.32)";
        let mut topology: Topology = "m1 m2 m3".notation();
        topology.cluster.version = "3.6.16".parse().ok();
        let plan = build(&topology, &HEALTHY.notation(), &PlanOptions::default());
        for (live, is_due) in [(HEALTHY, true), ("voters=(m1^@3.5.32 m2! m3!)", false)] {
            let next = CompletedPreparations::default().next(
                &plan,
                &plan.steps[0].action,
                &live.notation(),
            );
            assert_eq!(matches!(next, Some(Preparation::ForceSnapshots { .. })), is_due, "{live}");
        }
    }

    #[test]
    fn a_retry_keeps_the_raft_snapshots_unless_an_old_member_has_restarted() {
        let mut topology: Topology = "m1 m2 m3".notation();
        topology.cluster.version = "3.6.16".parse().ok();
        let mut live: Observation = "voters=(m1*@3.5.32 m2@3.5.32 m3@3.5.32)".notation();
        live.members.iter_mut().for_each(|member| member.started_at = Some(5000));
        let plan = build(&topology, &live, &PlanOptions::default());
        let mut first = CompletedPreparations::default();
        first.mark_done(&Preparation::ForceSnapshots { members: live.members.clone() });

        for (version, started_at, is_due) in
            [("3.5.32", 5000, false), ("3.6.16", 9000, false), ("3.5.32", 9000, true)]
        {
            live.members[2].version = version.parse().ok();
            live.members[2].started_at = Some(started_at);
            let mut retry = CompletedPreparations::default();
            retry.inherit_snapshots(&first.snapshots(), &plan, &live);
            let next = retry.next(&plan, &plan.steps[0].action, &live);
            assert_eq!(matches!(next, Some(Preparation::ForceSnapshots { .. })), is_due);
        }
    }
}
