//! `--restart` without a quorum: the recovery that only starts members, with all the checks of `recover`.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding, permit};
use crate::base::help::{Hint, HintFlag, HintPremise, HintSubcommand};
use crate::model::cluster::member::Name;
use crate::model::cluster::op::Op;
use crate::model::cluster::survey::DiskState;
use crate::model::evidence::hosts::{Kubelet, ManifestState, Supervisor};
use crate::model::evidence::remains::RecoveryEvidence;
use crate::plan::diff::{ChangeKind, Requests};
use crate::plan::{Step, assumed_health};
use crate::planner::draft::{PlanDraft, ProposedSteps};
use crate::planner::host_readiness::start_obstacles::PUT_MANIFEST_BACK;
use crate::planner::order::outside_the_graph::one_by_one;
use crate::planner::procedures::recovery;
use crate::planner::procedures::recovery::roster::{Roster, RosterEntry};
use crate::planner::procedures::recovery::{RecoveryMethod, restart};

fn recovery_hint() -> Hint {
    HintPremise::Goal.when("to see how else the cluster can come back").run(HintSubcommand::Recover)
}

/// Proposes the starts that restore the quorum. `reverted` names the members whose unfinished change the file undoes.
pub(crate) fn plan(
    draft: &mut PlanDraft,
    remains: &RecoveryEvidence,
    asked: &Requests,
    reverted: &BTreeSet<Name>,
) -> Result<ProposedSteps, Vec<Finding>> {
    permit(asked.unknown(&draft.topology).collect())?;
    if remains.survey.disks.is_empty() {
        let message = "without a quorum, a member is started only after its disk was read";
        let detail = if draft.topology.driver.reads_disks() {
            "no disk could be read"
        } else {
            "no disk was read: that needs the `ssh` or `process` driver, or `driver.exec.check`"
        };
        return Err(Code::RestartCannotRestoreQuorum
            .refusal(message)
            .detail(detail)
            .help(recovery_hint())
            .into());
    }

    let with_way_out = |refusals: Vec<Finding>| {
        refusals.into_iter().map(|refusal| refusal.help(recovery_hint())).collect::<Vec<_>>()
    };
    let remains = &with_crashing_stopped(remains, &asked.restart);
    let means = RecoveryMethod::Start { named: &asked.restart, reverted };
    recovery::propose(draft, remains, means).map_err(with_way_out)
}

/// Returns a copy of the evidence in which members in a crash loop count as down. If such a member happens to be up, a
/// start that changes any setting replaces its process.
fn with_crashing_stopped(remains: &RecoveryEvidence, named: &BTreeSet<Name>) -> RecoveryEvidence {
    let mut remains = remains.clone();
    let mut crashing = BTreeSet::new();
    for name in &remains.hosts.crashing {
        let Some(Some(disk)) = remains.survey.disks.get_mut(name) else { continue };
        crashing.insert(disk.member);
        if disk.state == DiskState::Runs && named.contains(name) {
            disk.state = DiskState::Stopped;
        }
    }

    if let Some(live) = &mut remains.survey.live {
        assumed_health::dead_if_crashing(live, &crashing);
    }
    remains
}

pub(super) fn propose(
    draft: &mut PlanDraft,
    roster: &Roster<'_>,
    named: &BTreeSet<Name>,
    reverted: &BTreeSet<Name>,
) -> Result<ProposedSteps, Vec<Finding>> {
    let is_named = |entry: &&RosterEntry<'_>| named.contains(&entry.name);
    let may_take_part = |entry: &&RosterEntry<'_>| entry.runs() || is_named(entry);
    let members = restart::quorum(roster, may_take_part).ok_or_else(|| too_few(roster))?;
    let members = restart::without_unfit_binaries(roster, members)?;
    let mut proposal = restart::propose(draft, roster, &members, may_take_part)?;
    permit(proposal.steps.iter().filter_map(|step| goes_too_far(step, roster)).collect())?;

    // With three voters or more, and all of them back, a restart cannot cost the quorum.
    let voters = roster.members.iter().filter(|entry| entry.votes()).count();
    if voters > 2 && members.iter().filter(|entry| entry.votes()).count() == voters {
        let running = members.iter().copied().filter(is_named).filter(|entry| entry.runs());
        for entry in running.filter(|entry| entry.votes() && reverted.contains(&entry.name)) {
            proposal.steps.extend(revert(draft, entry));
        }
        proposal.steps = one_by_one(proposal.steps);
    }

    let has_no_step =
        |entry: &&RosterEntry<'_>| proposal.steps.iter().all(|it| it.action.member != entry.name);
    let message = if proposal.steps.iter().any(|step| step.op().restarts()) {
        "there is no quorum, so this plan only starts stopped members and reverts the unfinished change"
    } else {
        "there is no quorum, so this plan only starts members that are stopped"
    };
    let left_alone =
        roster.members.iter().filter(is_named).filter(has_no_step).filter_map(|entry| {
            if entry.runs() {
                return Some(format!("{} is running, and is not restarted", entry.name));
            }
            Some(format!("{}, and stays down", why_unfit(entry)?))
        });
    let notice = Code::StartsOnlyStoppedMembers.warning(message).details(left_alone).help(
        HintPremise::Later
            .say("for any other change, apply the file again once the cluster is back"),
    );
    proposal.warnings.push(notice);
    Ok(proposal)
}

/// Plans the restart that reverts a running member's unfinished change, and records the change in `draft`.
fn revert(draft: &mut PlanDraft, entry: &RosterEntry<'_>) -> Option<Step> {
    let reason = "it still has the settings of the unfinished change";
    let restart = Op::Restart { at: entry.spec?.place(), version: None };

    let change = draft.changes.iter_mut().find(|change| change.member == entry.name)?;
    (change.kind, change.reason) = (ChangeKind::Restart, reason.into());
    Some(recovery::step(entry, restart, reason))
}

fn too_few(roster: &Roster<'_>) -> Finding {
    let refusal = Code::RestartCannotRestoreQuorum
        .refusal("starting these members would not bring the quorum back");
    if restart::quorum(roster, |_| true).is_some() {
        return refusal
            .help(Hint::new("start every member that is stopped").run(HintFlag::RESTART_ALL));
    }

    let voters = || roster.members.iter().filter(|entry| entry.votes());
    let empty = voters().filter(|entry| roster.has_forgotten(entry)).map(|entry| {
        format!("{} has come back on an empty disk, and would vote for stale data", entry.name)
    });
    refusal.details(voters().filter_map(why_unfit)).details(empty)
}

fn why_unfit(entry: &RosterEntry<'_>) -> Option<String> {
    let why = match entry.data() {
        _ if entry.startable().is_some() => return None,
        Some(_) => "cannot start on its data",
        None if entry.is_seen() => "has no data of its own",
        None => "has a disk that was not read",
    };
    Some(format!("{} {why}", entry.name))
}

/// Refuses a step that stops a member, or starts an etcd that someone has disabled or uninstalled.
fn goes_too_far(step: &Step, roster: &Roster<'_>) -> Option<Finding> {
    let member = &step.action.member;
    if !step.op().starts() {
        return Some(
            Code::RestartCannotRestoreQuorum
                .refusal(format!("{member} would have to be stopped first")),
        );
    }

    let is_unsupervised = roster.topology.driver.capabilities().probes_hosts
        && !roster.hosts.supervised.contains(member);
    is_unsupervised.then(|| why_unsupervised(member, roster.hosts.supervisors.get(member)))
}

/// Says why nothing on its host would start a member.
fn why_unsupervised(member: &Name, supervisor: Option<&Supervisor>) -> Finding {
    let code = Code::RestartCannotRestoreQuorum;
    match supervisor {
        Some(Supervisor::Kubelet(Kubelet { manifest, state: ManifestState::Absent, .. })) => code
            .refusal(format!("`{manifest}`, the manifest of {member}, is missing"))
            .help(PUT_MANIFEST_BACK),
        Some(Supervisor::Unknown) => code
            .refusal(format!("no systemd unit, static pod or container was found for {member}"))
            .help("if its unit or its manifest was moved or deleted, put it back"),
        _ => code
            .refusal(format!("etcd is disabled on the host of {member}"))
            .detail("`--destroy`, a move or a recovery may have stopped it on purpose"),
    }
}
