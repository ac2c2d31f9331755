//! The plans of `--defragment` and `--free-space`: compact, defragment one member at a time, and disarm the alarm.
//!
//! They change no member, whatever the file says, so a full cluster gets its space back first.

use std::collections::BTreeSet;

use crate::base::amount::seconds;
use crate::base::finding::{Code, Finding};
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, Name, Role};
use crate::model::cluster::observation::{Disturbance, LiveMember};
use crate::model::cluster::op::{AlarmKind, Op};
use crate::model::evidence::comparison::names;
use crate::model::evidence::databases::{Database, Databases};
use crate::model::evidence::recording::Evidence;
use crate::model::record::intent::Intent;
use crate::plan::diff::{Change, ChangeKind};
use crate::plan::left_out::changes_left_out;
use crate::plan::purpose::PlanPurpose;
use crate::plan::step_safety::NamedEvidence;
use crate::plan::{Dependency, Plan, Step};
use crate::planner::draft::{PlanDraft, ProposedSteps};
use crate::planner::order::what_comes_first;
use crate::planner::progress::done::restarts::has_expired;
use crate::planner::request::UpkeepRequest;

/// Proposes the steps of `--defragment` or `--free-space`.
pub(crate) fn propose(
    draft: &mut PlanDraft,
    evidence: &Evidence,
    request: &UpkeepRequest,
) -> Result<ProposedSteps, Vec<Finding>> {
    draft.add(changes_left_out(draft));
    draft.changes = keep_all_members(draft);

    let (databases, earlier) = (&evidence.databases, evidence.intent.as_ref());
    let broken_links = draft.named_links(evidence, &draft.base);
    let suspects = draft.named_suspects(evidence, &draft.base);
    let leadership = &NamedEvidence { broken_links, suspects, ..NamedEvidence::default() };
    let planner = UpkeepPlanner { plan: draft, request, databases, leadership, earlier };
    let proposal = ProposedSteps::new(PlanPurpose::Upkeep, planner.steps()?);
    Ok(ProposedSteps { warnings: planner.warnings(), ..proposal })
}

/// Returns a `Keep` change for each live member, under its current name even if the file renames it.
fn keep_all_members(plan: &Plan) -> Vec<Change> {
    let keep = |live: &LiveMember| {
        let name = unique_name(plan, live).cloned();
        Change {
            kind: ChangeKind::Keep,
            member: name.clone().unwrap_or_else(|| live.id.to_string().into()),
            member_id: Some(live.id),
            entry: name.filter(|name| plan.topology.member(name).is_some()),
            reason: "maintenance does not change members".into(),
        }
    };
    let mut changes: Vec<_> = plan.base.members.iter().map(keep).collect();
    changes.sort_by_key(|change| change.member.clone());
    changes
}

/// Returns the member's name, unless another member has the same name.
fn unique_name<'a>(plan: &Plan, live: &'a LiveMember) -> Option<&'a Name> {
    let name = live.name.as_ref()?;
    let namesakes = plan.base.members.iter().filter(|other| other.name == live.name);
    (namesakes.count() == 1).then_some(name)
}

struct UpkeepPlanner<'a> {
    plan: &'a Plan,
    request: &'a UpkeepRequest,
    databases: &'a Databases,
    /// The evidence that decides which voter leads next.
    leadership: &'a NamedEvidence,
    /// The intent of an earlier apply that did not finish, if any.
    earlier: Option<&'a Intent>,
}

impl UpkeepPlanner<'_> {
    fn steps(&self) -> Result<Vec<Step>, Finding> {
        let mut cluster = self.plan.first_stage();
        if let Some(lost) = self.plan.base.overload().or_else(|| cluster.lost_quorum()) {
            return Err(lost);
        }

        let leader = cluster.leader.clone().unwrap_or_default();
        let defragmentations = self.defragmentations()?;
        let mut steps = Vec::new();
        if *self.request == UpkeepRequest::FreeSpace && !defragmentations.is_empty() {
            let compact = Op::Compact { revision: self.revision()? }.on(&leader);
            steps.push(Step::new(
                compact,
                "old revisions take space; a watcher that is behind has to list again",
            ));
        }

        for (done, action) in defragmentations.iter().enumerate() {
            if let Some(first) = self.leadership.leader_move_before(
                &cluster,
                action,
                defragmentations.iter().skip(done),
            ) {
                cluster = cluster.after(&first)?;
                steps.push(Step::new(first, "a leader that defragments blocks all writes"));
            }
            steps.push(Step::new(
                action.clone(),
                "the quota limits the file size, and only defragmentation shrinks the file",
            ));
        }

        if *self.request == UpkeepRequest::FreeSpace
            && cluster.disturbances.contains(&Disturbance::NoSpace)
        {
            let disarm = Op::Disarm { alarm: AlarmKind::NoSpace };
            let leader = cluster.leader.as_ref().unwrap_or(&leader);
            steps.push(Step::new(
                disarm.on(leader),
                "etcd does not clear the alarm when space is freed",
            ));
        }

        if !defragmentations.is_empty() {
            steps.splice(0..0, what_comes_first::backup(self.plan));
        }

        for (before, step) in steps.iter_mut().enumerate().skip(1) {
            let reason = "one step at a time, the leader last".into();
            step.depends_on = vec![Dependency { step: before, reason }];
        }
        Ok(steps)
    }

    /// Returns a defragmentation for each selected member that still needs one. The leader comes last, so that
    /// leadership moves once.
    fn defragmentations(&self) -> Result<Vec<Action>, Finding> {
        let mut members = self.members()?;
        members.retain(|member| !self.is_done(member) && self.too_little_free(member).is_none());
        members.sort_by_key(|member| (self.plan.base.leads(member), self.plan.name(member)));
        members.dedup();

        let defragment = |member: &LiveMember| {
            let expected_size = self.databases.get(member).map(|database| database.in_use);
            Op::Defragment { expected_size }.on(&self.plan.name(member))
        };
        Ok(members.into_iter().map(defragment).collect())
    }

    /// Returns the members that `--defragment` names, or all healthy voters if it names none.
    fn members(&self) -> Result<Vec<&LiveMember>, Finding> {
        let all = &self.plan.base.members;
        let UpkeepRequest::Defragment { members: Some(asked), .. } = self.request else {
            return Ok(all.iter().filter(|member| can_be_defragmented(member)).collect());
        };

        let find = |name: &Name| {
            let is_named = |member: &&LiveMember| {
                self.plan.name(member) == *name || name.parse() == Ok(member.id)
            };
            all.iter().find(is_named).ok_or_else(|| {
                let known: Vec<_> =
                    self.plan.changes.iter().map(|change| &*change.member).collect();
                Code::UnknownMemberInFlag
                    .refusal(format!("`--defragment {name}` names no member"))
                    .help(format!("name one of these: {}", known.join(", ")))
            })
        };
        asked.iter().map(find).collect()
    }

    /// Why `--if-free` skips this member, if it does. A member whose sizes are unknown is not skipped.
    fn too_little_free(&self, member: &LiveMember) -> Option<String> {
        let UpkeepRequest::Defragment { if_free: Some(least), .. } = self.request else {
            return None;
        };
        let (size, free) = self.databases.size_and_free(member)?;
        let percent = free.0.saturating_mul(100).checked_div(size.0).unwrap_or_default();
        (!least.is_reached(free, size)).then(|| {
            format!("{member} has {free} free of {size} ({percent} %), which is less than {least}")
        })
    }

    /// Whether an earlier run has defragmented this member, or has left nothing to free on it.
    fn is_done(&self, member: &LiveMember) -> bool {
        let name = self.plan.name(member);
        let earlier = self.earlier.filter(|earlier| earlier.is_upkeep());
        let had = |is_meant: &dyn Fn(&Action) -> bool| {
            earlier.is_some_and(|intent| intent.steps.iter().any(is_meant))
        };

        let done_at = earlier.and_then(|earlier| seconds(earlier.defragmented.get(&member.id)?));
        if let Some(at) = done_at.filter(|_| self.plan.continues())
            && matches!(self.request, UpkeepRequest::Defragment { .. })
            && !has_expired(Some(at.cast_unsigned() * 1000), &self.plan.base)
        {
            return true;
        }

        // Before and during a compaction, the history counts as in use.
        let is_without_history = match self.request {
            UpkeepRequest::Defragment { .. } => earlier.is_some(),
            UpkeepRequest::FreeSpace => {
                let then = earlier.and_then(|earlier| earlier.base.member(member.id)?.db_size);
                let was_left_out =
                    !had(&|step| matches!(step.op(), Op::Defragment { .. }) && step.member == name);
                let was_freed = had(&|step| matches!(step.op(), Op::Compact { .. }))
                    && (was_left_out || member.db_size < then);
                // A cluster that is out of space cannot record an intent.
                let is_compacted = self.databases.get(member).is_some_and(Database::is_compacted);
                (was_freed || is_compacted) && !member.is_nearly_full()
            }
        };
        is_without_history && self.databases.has_nothing_to_free(member)
    }

    /// Returns the revision to compact to: the highest of the leader and the healthy voters. A follower may have
    /// acknowledged a large deletion that the leader is still applying.
    fn revision(&self) -> Result<u64, Finding> {
        let healthy = self.plan.base.voters().filter(|voter| voter.health == Health::Healthy);
        let others = healthy.filter_map(|voter| Some(self.databases.get(voter)?.revision));
        let of_leader = self.leader_database().map(|database| database.revision);
        let revision = of_leader
            .filter(|revision| *revision > 0)
            .map(|revision| others.fold(revision, u64::max));

        revision.ok_or_else(|| {
            Code::LeaderRevisionUnknown
                .refusal("the leader's revision is not known, so nothing can be compacted")
                .help("record the cluster again: `etcdplan observe > live.json`")
        })
    }

    fn leader_database(&self) -> Option<Database> {
        self.databases.get(self.plan.base.member(self.plan.base.leader?)?)
    }

    fn warnings(&self) -> Vec<Finding> {
        let names_members =
            matches!(self.request, UpkeepRequest::Defragment { members: Some(_), .. });

        let mut warnings = Vec::new();
        if !names_members {
            warnings.extend(self.left_out());
        }
        warnings.extend(self.skipped());
        warnings.extend(self.unchecked());
        warnings
    }

    /// Warns of the members that `--if-free` skips.
    fn skipped(&self) -> Option<Finding> {
        let members = self.members().ok()?.into_iter();
        let lines: BTreeSet<_> =
            members.filter_map(|member| self.too_little_free(member)).collect();
        let finding = Code::LittleSpaceToReclaim
            .warning("`--if-free` skips members that have little to free");
        (!lines.is_empty()).then(|| finding.details(lines))
    }

    /// Warns of the learners and unhealthy voters, which are not defragmented.
    fn left_out(&self) -> Option<Finding> {
        let members = self.plan.base.members.iter().filter(|member| !can_be_defragmented(member));
        let lines = members.map(|member| match member.role {
            Role::Learner => format!("{member} is a learner, which etcd does not defragment"),
            Role::Voter => format!("{member} is {}", member.health),
        });
        let lines: Vec<_> = lines.collect();

        let finding = Code::DefragmentSkipsMembers.warning("not every member is defragmented");
        let alarm = "any member with a full database raises the alarm again, including a member that returns later";
        let alarm = (*self.request == UpkeepRequest::FreeSpace).then_some(alarm);
        (!lines.is_empty()).then(|| finding.details(lines).details(alarm))
    }

    /// Warns of the members whose metrics could not be read.
    fn unchecked(&self) -> Option<Finding> {
        let is_silent = |member: &&LiveMember| {
            self.databases.get(member).is_some_and(|database| database.keys.is_none())
        };
        let silent = names(self.plan.base.members.iter().filter(is_silent), ", ");
        let finding = Code::DefragmentWithoutMetrics
            .warning(format!("`/metrics` of {silent} could not be read"))
            .detail(
                "without the metrics, `apply` may not detect a snapshot transfer in progress, or a \
                 quota that is too small",
            );
        (!silent.is_empty()).then_some(finding)
    }
}

fn can_be_defragmented(member: &LiveMember) -> bool {
    member.role == Role::Voter && member.health == Health::Healthy
}
