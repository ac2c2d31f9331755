//! Members join one at a time, and become voters once they are in sync.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintPremise, HintTask};
use crate::model::cluster::member::Health;
use crate::model::cluster::model::look_elsewhere;
use crate::plan::step_safety::{RuleContext, is_down, when};

/// Blocks changes to running members while another voter has never started.
///
/// A voter that has never started still counts towards quorum, so during another change a single failure can lose
/// quorum. etcd itself accepts such a removal.
pub(super) fn nothing_changes_beside_an_unstarted_voter(case: &RuleContext<'_>) -> Option<Finding> {
    // Removing a member that is down makes nothing worse, and without a quorum there is none to lose.
    let is_up = case.target().is_some_and(|member| member.health.may_run());
    when(is_up && case.before.has_quorum() && (case.op.changes_members() || case.interrupts()))?;

    let mut others = case.other_voters();
    let (name, _) = others.find(|(_, voter)| voter.health == Health::Unstarted)?;
    Code::VoterNeverStarted
        .not_yet(format!("{name} is listed as a voter and has never started"))
        .help(
            HintTask::RemoveEntry
                .say(format!("start {name}, or take it out of the file"))
                .about([name]),
        )
        .into()
}

/// Blocks adding a member while a voter is unhealthy. A dead voter still counts towards quorum, so it must leave before
/// any member joins.
pub(super) fn nothing_joins_beside_a_dead_voter(case: &RuleContext<'_>) -> Option<Finding> {
    when(case.adds())?;
    let (name, voter) = case.other_voters().find(is_down)?;

    let message = format!("cannot add {} while voter {name} is {}", case.member, voter.health);
    let finding = Code::DownVoterBlocksJoin.not_yet(message);
    if voter.health == Health::Unknown {
        return Some(look_elsewhere(finding.detail("other members may be connected to it")));
    }
    finding
        .help(Hint::bring_back(&[name]))
        .help(
            HintTask::RemoveEntry
                .say(format!("remove {name} from the file, so that the plan removes it first"))
                .about([name]),
        )
        .into()
}

/// Refuses to add a second learner. etcd up to 3.5 allows one learner. Since 3.6 the limit is `--max-learners`, which
/// defaults to one and cannot be queried.
pub(super) fn one_learner_at_a_time(case: &RuleContext<'_>) -> Option<Finding> {
    when(case.adds())?;
    let (name, _) = case.cluster.learners().find(|(name, _)| *name != case.member)?;
    Code::LearnerLimitReached
        .refusal(format!("cannot add {} while {name} is a learner", case.member))
        .detail("etcd lets one learner join at a time, and a permanent learner counts")
        .help(HintTask::RemoveEntry.say(format!(
            "make {name} a voter, or remove it from the file until the other members have joined"
        )).about([name]))
        .into()
}

/// Delays a promotion until the learner is healthy and in sync.
///
/// etcd itself promotes a learner at 90 % of the leader's log, which at 10^9 entries is 10^8 behind. It also promotes
/// an unreachable learner and, before 3.4.24 and 3.5.7, one that never started (etcd issue 15096).
pub(super) fn only_members_in_sync_vote(case: &RuleContext<'_>) -> Option<Finding> {
    when(case.promotes())?;
    let health = case.target()?.health;
    when(health != Health::Healthy)?;
    Code::LearnerNotInSync
        .not_yet(format!("{} cannot vote yet: it is {health}", case.member))
        .help("check that it is running, and that the other members can reach its peer URL")
        .into()
}

/// Delays interrupting a running member while an unhealthy learner may be catching up.
///
/// An interrupted snapshot transfer would start over. A member that is down sends none, and without a quorum nobody
/// does.
pub(super) fn learners_catch_up_undisturbed(case: &RuleContext<'_>) -> Option<Finding> {
    when(case.interrupts() && case.before.has_quorum() && case.target()?.health.may_run())?;

    // A learner does not report its progress while it receives a snapshot.
    let (name, _) = case.cluster.learners().find(|(name, learner)| {
        *name != case.member && learner.health != Health::Healthy && learner.health.may_run()
    })?;
    Code::WouldInterruptLearner.not_yet(format!("{} must wait: learner {name} is catching up", case.action.doing()),
    )
    .help(HintPremise::Confirmed.say(format!(
        "if the learner never catches up: remove {name} from the file, and apply with `--allow-outage`"
    )).asks(HintTask::RemoveEntry).asks(HintTask::Run(HintFlag::AllowOutage.into())).about([name]).changes_flags())
    .into()
}
