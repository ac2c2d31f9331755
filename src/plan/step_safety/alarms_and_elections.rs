//! No member changes during an alarm, an election or a downgrade, except by the steps that end it.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintMembers, HintPremise, HintTask, StockHint};
use crate::model::cluster::member::{Health, MemberId};
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::observation::{Disturbance, LastApply, Observation};
use crate::model::cluster::op::Op;
use crate::plan::step_safety::{RuleContext, when};

/// Returns the problems of a live cluster as a whole: a lost quorum first, then alarms and other disturbances.
pub(crate) fn troubles(live: &Observation) -> Vec<Finding> {
    let mut troubles: Vec<_> =
        live.disturbances.keys().filter_map(|what| live.disturbance(*what)).collect();
    let cluster = ClusterModel::observed(live, u64::MAX, |member| member.id.to_string().into());
    let lost_quorum = live.overload().or_else(|| cluster.lost_quorum());

    // Do not report an election twice.
    if let Some(lost) = lost_quorum
        && troubles.iter().all(|trouble| trouble.code != lost.code)
    {
        troubles.insert(0, lost);
    }
    troubles
}

/// Warns if the last apply has not finished.
pub(crate) fn unfinished_apply(live: &Observation) -> Option<Finding> {
    let LastApply { plan_id, by, .. } = live.last_apply.as_ref().filter(|last| !last.finished)?;
    let (plan, by) = (plan_id.as_str(), by.as_str());
    Code::UnfinishedApply
        .warning(format!("an apply has not finished: {by}, plan {plan}"))
        .help(
            HintPremise::Confirmed
                .say(
                    "if that apply is no longer running: run its command again, with the same file \
                     and flags",
                )
                .asks(HintTask::ContinueApply),
        )
        .into()
}

/// Blocks membership changes and interruptions during an alarm, election, downgrade or disagreement, except those that
/// may resolve it.
///
/// `--allow-outage` overrides NOSPACE, and CORRUPT has its own rule.
pub(super) fn nothing_disturbs(case: &RuleContext<'_>) -> Option<Finding> {
    when(case.op.changes_members() || case.interrupts())?;

    let stands_in_the_way = |what: &&Disturbance| match what {
        // Restarts with a larger quota or another version resolve NOSPACE and a downgrade. A recovered
        // cluster needs its members back before space is freed.
        Disturbance::NoSpace if case.limits.allow_outage => false,
        // No move begins. One that has stopped its member goes on, because freeing space needs that member.
        Disturbance::NoSpace if matches!(case.op, Op::Stop { .. } | Op::UpdatePeerUrls { .. }) => {
            case.target().is_some_and(|member| member.health.may_run())
        }
        Disturbance::NoSpace | Disturbance::Downgrade | Disturbance::Inconsistent => {
            !case.interrupts()
        }
        // A restart may be what lets the voters reach each other.
        Disturbance::Election => !(case.interrupts() && case.limits.allow_outage),
        // With its old version, a member no longer lists the members that an upgrade has brought back.
        Disturbance::ListsDiffer => !undoes_upgrade(case),
        Disturbance::SecondCluster => true,
        // This alarm affects only the member that it names, and is harmless once that member has left.
        Disturbance::Corrupt => false,
    };

    let what = *case.cluster.disturbances.iter().find(stands_in_the_way)?;
    let mut finding = what.finding();
    // No space can be freed while members hold different data, so that advice would lead back here.
    let differs = case.cluster.disturbances.contains(&Disturbance::Corrupt)
        || !case.evidence.trust.differing.is_empty();
    if what == Disturbance::NoSpace && differs {
        finding.withdraw(StockHint::FreeSpace);
    }
    Some(finding)
}

/// Whether the action takes a member back to an earlier minor version.
fn undoes_upgrade(case: &RuleContext<'_>) -> bool {
    let Op::Restart { version: Some(to), .. } = case.op else { return false };
    let running = case.target().and_then(|member| member.version);
    running.is_some_and(|running| to.is_minor_before(running))
}

/// Refuses most changes and interruptions of other members while a corrupt member is listed, because its data differs
/// from theirs.
pub(super) fn a_corrupt_member_leaves_first(case: &RuleContext<'_>) -> Option<Finding> {
    when(case.op.changes_members() || case.interrupts())?;
    let health = case.target().map(|member| member.health);
    when(health != Some(Health::Corrupt))?;

    let corrupt = case.other_members().filter(|(_, other)| other.health == Health::Corrupt);
    let corrupt: Vec<_> = corrupt.map(|(name, _)| name).collect();

    // The removal of the corrupt member may have to wait for these two. A member that comes back may receive the
    // leader's database.
    let comes_back = case.op.restarts()
        && health.is_some_and(|health| !health.may_run())
        && !corrupt.iter().any(|name| case.cluster.leads(name));
    let never_started = *case.op == Op::Remove && health == Some(Health::Unstarted);
    when(!comes_back && !never_started)?;

    let name = corrupt.first()?;
    let finding = Code::CorruptAlarm
        .refusal(format!("{name} holds different data from the others"))
        .detail("the CORRUPT alarm is active for it");
    // The plan calls a member by its id if a new member takes its name.
    let unasked = corrupt.iter().filter(|name| name.parse::<MemberId>().is_err());
    let unasked: Vec<&str> = unasked.map(|name| &***name).collect();
    if unasked.is_empty() {
        return Some(finding);
    }

    let replace = HintFlag::Replace(HintMembers::named(unasked));
    Some(finding.help(Hint::new("replace it first").run(replace)))
}
