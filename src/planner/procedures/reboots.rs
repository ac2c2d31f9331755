//! `--reboot`: a rolling restart in which each member is restarted by a reboot of its host.
//!
//! To the cluster, a reboot is a slow restart. So the order and the rules of restarts apply to it. A plan with
//! reboots changes nothing else, and writes no settings.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding, permit};
use crate::base::help::{HintFlag, HintPremise, HintTask};
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::{Disturbance, LiveMember};
use crate::model::evidence::installs::InstallRecords;
use crate::model::evidence::recording::Recording;
use crate::model::record::reboots::{HostRebootState, Reboots};
use crate::plan::Plan;
use crate::plan::diff::{Change, ChangeKind};
use crate::plan::purpose::PlanPurpose;
use crate::planner::continuation::at_start_of;
use crate::planner::draft::PlanDraft;
use crate::planner::host_readiness::preflight::reboots::shared_host;
use crate::planner::order::what_comes_first::Graph;

/// Selects the hosts to reboot, skipping those that an unfinished apply has already rebooted. Fails if a reboot is
/// impossible or unsafe.
pub(super) fn select(
    draft: &mut PlanDraft,
    recording: &Recording,
    drifted: &BTreeSet<Name>,
    untried: &InstallRecords,
) -> Result<(), Vec<Finding>> {
    let earlier = &recording.evidence.reboots();
    check_is_possible(draft)?;
    check_changes_nothing_else(draft, drifted, untried)?;

    for change in draft.changes.iter_mut().filter(|change| change.kind == ChangeKind::Restart) {
        change.reason = "asked for by --reboot".into();
        if change.member_id.is_some_and(|id| earlier.is_done(id)) {
            change.kind = ChangeKind::Keep;
            change.reason = "the unfinished apply has rebooted its host".into();
        }
    }
    draft.add(continuation(draft, earlier));

    let refusals = draft.changes.iter().filter_map(|change| {
        member_is_down(draft, change, earlier)
            .or_else(|| host_is_shared(draft, change))
            .or_else(|| boot_would_not_show(draft, change, earlier))
    });
    permit(refusals.collect()).map(drop)
}

/// Orders the reboots that an earlier apply has requested before all others, because those hosts may go down at any
/// moment.
pub(super) fn requested_first(graph: &mut Graph<'_>, earlier: &Reboots) {
    let (first, later): (Vec<_>, Vec<_>) = graph
        .node_indices()
        .partition(|node| graph[*node].live.is_some_and(|live| earlier.is_requested(live.id)));
    for first in first {
        for later in &later {
            graph.add_edge(first, *later, "the reboot that has begun ends first");
        }
    }
}

/// Refuses reboots if the members run on this host, or an alarm keeps the cluster from recording them.
fn check_is_possible(plan: &Plan) -> Result<(), Finding> {
    if plan.topology.driver.capabilities().runs_locally {
        return Err(Code::WouldRebootOwnHost
            .refusal("the members run on the same host as etcdplan")
            .detail("the `process` driver reboots nothing")
            .help("to restart only etcd, use `--restart` instead of `--reboot`"));
    }

    let alarms = [Disturbance::NoSpace, Disturbance::Corrupt];
    let Some(alarm) = alarms.into_iter().find_map(|alarm| plan.base.disturbance(alarm)) else {
        return Ok(());
    };
    let refusal = Code::CannotRecordReboot.refusal("the cluster cannot record a reboot");
    Err(Finding { help: alarm.help, ..refusal.detail(alarm.message.as_str()) })
}

/// Refuses reboots while any other change is pending. A host boots with what is on its disk, so a reboot cannot stand
/// in for a restart that is due for another reason.
fn check_changes_nothing_else(
    plan: &Plan,
    drifted: &BTreeSet<Name>,
    untried: &InstallRecords,
) -> Result<(), Finding> {
    let mut others = Vec::new();
    for change in &plan.changes {
        let (live, entry) = (plan.live(change), plan.wanted(change));
        let why = if !matches!(change.kind, ChangeKind::Keep | ChangeKind::Restart) {
            &change.reason
        } else if drifted.contains(&change.member) {
            "its settings differ from the file"
        } else if live.is_some_and(|live| untried.of(live).is_some()) {
            "the hook `install` may have left another etcd on its host"
        } else if live.map(|live| live.role) != entry.map(|entry| entry.role) {
            "it is still a learner"
        } else {
            continue;
        };
        others.push(format!("{}: {why}", change.member));
    }

    if others.is_empty() { Ok(()) } else { Err(other_changes().details(others)) }
}

pub(super) fn other_changes() -> Finding {
    Code::RebootWithOtherChanges
        .refusal("hosts are rebooted only while the cluster matches the file")
        .help(HintTask::Apply.say("first apply the file without `--reboot`"))
}

/// Refuses reboots if this member is not serving, and its host is due for a reboot or has just had one. There is no
/// evidence that such a member comes back after a reboot.
fn member_is_down(plan: &Plan, change: &Change, earlier: &Reboots) -> Option<Finding> {
    let live = plan.live(change)?;
    let is_concerned = change.kind == ChangeKind::Restart || earlier.is_done(live.id);
    (is_concerned && !live.health.serves() && !earlier.is_requested(live.id)).then(|| {
        let message = format!("no host is rebooted while {live} is {}", live.health);
        with_repairs(Code::MemberBlocksReboots.refusal(message), live)
    })
}

/// Adds hints on how to bring back or replace a member that blocks the reboots.
pub(crate) fn with_repairs(finding: Finding, member: &LiveMember) -> Finding {
    finding
        .help(
            HintTask::BringBack
                .say(format!("bring back {member}, and run the same command again"))
                .about([member]),
        )
        .help(
            HintPremise::DataIsLost
                .when("if its data is lost")
                .say("replace it, without `--reboot`")
                .run(HintFlag::replace(member)),
        )
        .help(
            HintPremise::HostIsGone
                .say(
                    "if its host is gone, replace its entry in the file with one for a new host, \
                     and leave out `--reboot`",
                )
                .asks(HintTask::ReplaceHost),
        )
}

/// Blocks a reboot that could not be detected afterwards. Without a probe of the host, only the start time of etcd
/// shows a reboot.
fn boot_would_not_show(plan: &Plan, change: &Change, earlier: &Reboots) -> Option<Finding> {
    if change.kind != ChangeKind::Restart {
        return None;
    }

    let live = plan.live(change)?;
    let would_show = plan.topology.driver.capabilities().probes_hosts || live.started_at.is_some();
    (!would_show && !earlier.is_requested(live.id)).then(|| no_start_time(live))
}

pub(crate) fn no_start_time(member: &LiveMember) -> Finding {
    let message = format!("nothing would show that the host of {member} has rebooted");
    Code::CannotRecordReboot
        .not_yet(message)
        .detail(format!("the metrics of {member} do not say when its process started"))
}

fn host_is_shared(plan: &Plan, change: &Change) -> Option<Finding> {
    if change.kind != ChangeKind::Restart {
        return None;
    }

    let own = plan.wanted(change)?;
    let addresses = plan.addresses_of(own.address());
    let mut others = plan.topology.members.iter().filter(|other| other.name != own.name);
    let other = others.find(|other| !plan.addresses_of(other.address()).is_disjoint(&addresses))?;
    Some(shared_host(own.address(), &own.name, &other.name))
}

/// Warns that the plan continues an unfinished apply, and lists the reboots that have begun or finished.
fn continuation(plan: &Plan, earlier: &Reboots) -> Option<Finding> {
    let members = plan.changes.iter().filter_map(|change| plan.live(change));
    let lines = members.filter_map(|member| match earlier.0.get(&member.id)? {
        HostRebootState::Due => None,
        HostRebootState::Requested { .. } => Some(format!(
            "the reboot for {member} has begun: its hook has run, and the request is repeated only \
             if the host has not gone down"
        )),
        HostRebootState::Done => Some(format!(
            "the host of {member} has booted{}, and is not rebooted again",
            at_start_of(member)
        )),
    });

    let lines: Vec<_> = lines.collect();
    let warning =
        Code::UnfinishedReboots.warning("this continues the reboots of an unfinished apply");
    (!lines.is_empty()).then(|| warning.details(lines))
}

/// Returns the plan reduced to the steps whose hosts are checked while planning.
pub(crate) fn left_to_check(plan: &Plan, recording: &Recording) -> Plan {
    if plan.is_recovery() || plan.purpose() == PlanPurpose::Destroy {
        return plan.clone();
    }
    plan.rest(&recording.live).without_begun_reboots(&recording.evidence.reboots())
}
