//! Recovery from a lost quorum, as an ordinary plan.
//!
//! ```text
//! remains ── roster ─┬─ restart   enough disks for a quorum: nothing is lost
//!                    └─ restore   fewer: a new cluster, with all that is left
//! ```
//!
//! Both begin with the most up-to-date log that contains every entry that any disk proves committed.

mod backup;
mod blockers;
mod choose_survivor;
mod force_new_cluster;
mod half_done;
pub(crate) mod loss;
pub(crate) mod lost_members;
pub(crate) mod repeated;
mod restart;
mod restore;
mod roll_back;
mod roster;
pub(crate) mod stopped_members;
pub(crate) mod unconfigured_data;
mod v2_keys;
mod warnings;

use std::collections::BTreeSet;

use crate::base::finding::{Finding, permit};
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::op::Op;
use crate::model::cluster::survey::second_cluster;
use crate::model::evidence::remains::RecoveryEvidence;
use crate::plan::Step;
use crate::plan::caveats::Caveat;
use crate::plan::diff::{Change, ChangeKind};
use crate::plan::step_safety::Limits;
use crate::planner::draft::{PlanDraft, ProposedSteps};
use crate::planner::likely_mistakes::unasked_upgrade;

use blockers::{ALWAYS, a_quorum_lives, check, data_is_of_another_cluster};
use roll_back::a_majority_is_out_of_reach;
pub(crate) use roster::serving;
use roster::{Roster, RosterEntry, forget_other_clusters, identified};
use warnings::who_was_a_member;

/// The methods that a recovery may use.
#[derive(Clone, Copy)]
pub(crate) enum RecoveryMethod<'a> {
    /// A restart or a restore, as `recover` allows, with or without `--in-place`.
    Any { in_place: bool },
    /// Starts the stopped members in `named` (`--restart`). Running voters that are also in `reverted`, whose
    /// unfinished change the file undoes, may be restarted afterwards.
    Start { named: &'a BTreeSet<Name>, reverted: &'a BTreeSet<Name> },
}

/// Proposes the steps of a recovery. It restarts the old cluster if enough data is left and no backup was given.
/// Otherwise it restores a new cluster, if `means` allows that.
pub(crate) fn propose(
    draft: &mut PlanDraft,
    remains: &RecoveryEvidence,
    means: RecoveryMethod<'_>,
) -> Result<ProposedSteps, Vec<Finding>> {
    let topology = &draft.topology.clone();
    let may_roll_back = draft.limits.allow_outage;

    // The ids in the file are those of the lost cluster and its members.
    draft.topology = topology.without_ids();
    // The quorum is already lost, or the operator has agreed to end it.
    draft.limits = Limits { allow_outage: true, min_can_lose: None, ..draft.limits };

    permit(unconfigured_data::refusals(topology, remains))?;

    let continued = match means {
        RecoveryMethod::Any { in_place: false } => half_done::continued(topology, remains),
        RecoveryMethod::Any { in_place: true } | RecoveryMethod::Start { .. } => None,
    };
    let mut survey =
        if continued.is_some() { remains.survey_before_restore() } else { remains.survey.clone() };
    draft.add(forget_other_clusters(topology, &mut survey));
    let survey = &identified(topology, survey);

    let roster = Roster::new(topology, survey, remains)?;
    second_cluster(&survey.disks)?;
    let serving = if may_roll_back { roll_back::cluster_to_give_up(&roster) } else { None };
    check(&[if serving.is_some() { a_majority_is_out_of_reach } else { a_quorum_lives }], &roster)?;
    draft.base = roll_back::as_it_serves(roster.observation(false), serving);
    backup::check_is_own(&roster, serving.is_some())?;
    check(&[data_is_of_another_cluster], &roster)?;
    check(ALWAYS, &roster)?;

    let lost_unseen = roster.members.iter().filter(|entry| entry.is_given_up());
    draft.confirm_lost = lost_unseen.map(|entry| entry.name.clone()).collect();

    let mut proposal = match means {
        RecoveryMethod::Start { named, reverted } => {
            stopped_members::propose(draft, &roster, named, reverted)?
        }
        RecoveryMethod::Any { in_place } => match restart::quorum(&roster, |_| true) {
            Some(members) if survey.backup.is_none() => {
                let members = restart::without_unfit_binaries(&roster, members)?;
                let start = restart::propose(draft, &roster, &members, |_| true)?;
                let is_begun = in_place || remains.half_done_restore.is_some();
                match members[..] {
                    [first] if is_begun && draft.base.members.len() == 1 => {
                        restore::with_joins(draft, &roster, first, start, in_place)?
                    }
                    _ => start,
                }
            }
            _ => restore::propose(draft, &roster, serving, continued, in_place)?,
        },
    };

    if continued.is_none()
        && let Some(warning) = half_done::check_start(topology, remains, &proposal.steps)?
    {
        proposal.warnings.push(warning);
        proposal.caveats.push(Caveat::StartsRestoredData);
    }
    proposal.warnings.extend(backup::check(&roster, remains)?);

    // If the binaries themselves were checked, `cluster.version` does not matter.
    let starts_checked_binaries = proposal.steps.iter().all(|step| {
        step.op().starts() && remains.hosts.installed.contains_key(&step.action.member)
    });
    if !starts_checked_binaries && let Some(refusal) = warnings::unfit_version(topology, remains) {
        return Err(refusal.into());
    }

    if proposal.steps.iter().any(|step| step.op().replaces_cluster()) {
        proposal.warnings.extend(lost_members::accept_unrelated_ports(draft, &roster));
    }
    if let Some(refusal) = unasked_upgrade::check_outage(topology, remains) {
        return Err(refusal.into());
    }

    proposal.warnings.extend(who_was_a_member(&roster));
    proposal.warnings.extend(warnings::who_went_on_alone(&roster));
    proposal.warnings.extend(warnings::unjudged_data(&roster));
    proposal.warnings.extend(warnings::other_version(topology, remains));
    draft.silence = remains.silence.clone();
    Ok(proposal)
}

fn stop(entry: &RosterEntry<'_>) -> Option<Step> {
    let stop = Op::Stop { at: entry.spec?.place() };
    Some(step(entry, stop, "it must not vote or write during recovery"))
}

/// The action that creates the first member of the recovered cluster, with that member's id and a warning.
struct FirstMemberRestore {
    restore: Action,
    new_member: MemberId,
    /// Explains the consequence for the cluster's id.
    warning: Finding,
}

/// Builds a `Change` for each roster entry that is in the file or the member list. `change` supplies its kind and
/// reason.
fn changes(
    roster: &Roster<'_>,
    change: impl Fn(&RosterEntry<'_>) -> (ChangeKind, &'static str),
) -> Vec<Change> {
    let known =
        roster.members.iter().filter(|entry| entry.spec.is_some() || entry.listed.is_some());
    let changes = known.map(|entry| {
        let (kind, reason) = change(entry);
        let id = entry.listed.as_ref().map(|listed| listed.id);
        Change {
            kind,
            member: entry.name.clone(),
            member_id: id.or_else(|| entry.disk.map(|disk| disk.member)),
            entry: entry.spec.map(|spec| spec.name.clone()),
            reason: reason.into(),
        }
    });
    changes.collect()
}

fn step(entry: &RosterEntry<'_>, op: Op, reason: &'static str) -> Step {
    Step::new(op.on(&entry.name), reason)
}
