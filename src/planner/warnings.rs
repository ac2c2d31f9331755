//! Warnings that reviewers should see before they approve a plan.
//!
//! They are all derived from the plan itself, so `apply` shows those that a saved plan lacks.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintPremise};
use crate::base::url::Url;
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::Disturbance;
use crate::model::cluster::op::Op;
use crate::model::cluster::quorum::Standing;
use crate::model::evidence::hosts::MemberSites;
use crate::model::topology::DataPolicy;
use crate::plan::diff::{Change, ChangeKind};
use crate::plan::step_safety::{known_bugs_of_target, troubles, unfinished_apply};
use crate::plan::{Plan, Step, listening, quotas};
use crate::planner::host_readiness::delete_or_rename_data::warnings_of_wipes;
use crate::planner::likely_mistakes::invalid_settings;
use crate::planner::procedures::change::downgrade::{is_cancelled_by_file, members_first};

/// The warnings that do not belong to a single step. If the `hosts` were read, the host checks judge the quota and the
/// other settings.
pub(super) fn of_plan(plan: &Plan, hosts: Option<&MemberSites>) -> Vec<Finding> {
    let mut warnings = of_cluster(plan, hosts);
    if hosts.is_none() {
        warnings.extend(invalid_settings::warnings(plan));
    }
    warnings.extend(listening::warnings(plan));
    warnings
}

fn of_cluster(plan: &Plan, hosts: Option<&MemberSites>) -> Vec<Finding> {
    let is_recovery = !plan.steps.is_empty() || plan.limits.allow_outage;
    if (is_recovery || plan.base.members.is_empty()) && plan.first_stage().lost_quorum().is_some() {
        // A recovery has its own warnings about what may be lost, and a new cluster has no quorum to lose.
        return bugs_of_next_version(plan).into_iter().chain(less_fault_tolerance(plan)).collect();
    }

    let mut warnings = Vec::new();
    warnings.extend(no_voter_to_spare(plan));
    warnings.extend(less_fault_tolerance(plan));
    // The rest of a change has a notice of its own. Without steps, only this code tells a script of the open change.
    let is_rest = plan.continues() && !plan.steps.is_empty();
    warnings.extend(unfinished_apply(&plan.base).filter(|_| !is_rest));
    warnings.extend(programs_run_unchecked(plan));
    warnings.extend(bugs_of_next_version(plan));
    if hosts.is_none() {
        warnings.extend(quotas::differ_from_file(plan));
    }
    if !plan.is_refused() {
        warnings.extend(plan.base.another_cluster());
    }

    for change in &plan.changes {
        warnings.extend(
            a_member_is_down(plan, change, hosts).or_else(|| data_is_sent_anew(plan, change)),
        );
    }
    warnings.extend(plan.changes.iter().filter_map(|change| no_certificate(plan, change)));
    warnings.extend(warnings_of_wipes(plan));

    let mut lasting = plan.base.clone();
    for step in &plan.steps {
        if let Op::Disarm { alarm } = step.op() {
            lasting.disturbances.remove(&(*alarm).into());
        }
    }
    if plan.controls_downgrade() || plan.downgrade().is_some() || is_cancelled_by_file(plan) {
        lasting.disturbances.remove(&Disturbance::Downgrade);
    }
    warnings.extend(members_first(plan, troubles(&lasting)).into_iter().map(Finding::into_warning));
    warnings
}

/// Warns of the steps during which one more voter failure would lose the quorum.
fn no_voter_to_spare(plan: &Plan) -> Option<Finding> {
    // If the cluster never has a spare voter, the table of steps already shows that.
    let has_spare = |step: &Step| step.before.can_lose() > 0 || step.after.can_lose() > 0;
    plan.steps.iter().find(|step| has_spare(step))?;

    let tight =
        plan.steps.iter().filter(|step| step.lowest.can_lose() == 0).map(|step| step.number);
    let tight: Vec<usize> = tight.collect();
    let runs = tight.chunk_by(|one, next| one + 1 == *next).map(|run| match run {
        [first, .., last] => format!("{first}-{last}"),
        run => run.iter().map(ToString::to_string).collect(),
    });
    let steps = match tight.as_slice() {
        [] => return None,
        [step] => format!("step {step}"),
        _ => format!("steps {}", runs.collect::<Vec<_>>().join(", ")),
    };

    let finding = Code::NoSpareVoter
        .warning(format!("during {steps}, one more voter failure stops the cluster"));
    if plan.steps.first()?.before.can_lose() > 0 {
        return Some(finding);
    }
    Some(finding.detail(
        "the cluster has no voter to spare even now, so waiting does not make the plan safer",
    ))
}

/// Warns if the plan ends with so few voters that the cluster tolerates fewer failures, or has only one voter left.
fn less_fault_tolerance(plan: &Plan) -> Option<Finding> {
    let before = plan.steps.first()?.before.voters;
    // A plan that only restores the quorum leaves the file's other voters to the next plan.
    let after = plan.steps.last()?.after.voters.max(plan.topology.voters().count());
    let tolerance = |voters| Standing { voters, healthy: voters }.can_lose();
    if after >= before || (after > 1 && tolerance(after) == tolerance(before)) {
        return None;
    }

    let failures = match tolerance(after) {
        0 => "no failure".to_owned(),
        1 => "only 1 failure".to_owned(),
        count => format!("only {count} failures"),
    };
    let mut finding = Code::FaultToleranceReduced
        .warning(format!("after this plan, the cluster tolerates {failures}"))
        .detail(format!("it shrinks permanently from {before} voters to {after}"));
    if after == 1 {
        finding =
            finding.detail("losing that voter's disk can lose all data since the last backup");
    }
    Some(
        finding.help(
            HintPremise::Mistake
                .say(format!("if that is not intended, keep {before} voters in the file")),
        ),
    )
}

/// Warns of known bugs in a version that the plan introduces. The safety rules judge the running versions, and `doctor`
/// reports a version that all members already have.
fn bugs_of_next_version(plan: &Plan) -> Option<Finding> {
    let wanted = plan.topology.cluster.version;
    let next = plan.steps.iter().find_map(|step| step.op().started_version(wanted))?;
    let running: Vec<_> = plan.base.members.iter().filter_map(|member| member.version).collect();
    let is_new = running.is_empty() || running.iter().any(|version| *version != next);
    if !is_new {
        return None;
    }
    known_bugs_of_target(next)
}

/// Warns if `driver.exec` programs stop members or clear their data without a `check` program.
///
/// etcdplan's own scripts recognize their member's data, but an operator's program acts on whichever host the file
/// names.
fn programs_run_unchecked(plan: &Plan) -> Option<Finding> {
    let driver = &plan.topology.driver;
    let is_unchecked = |step: &Step| {
        step.op().keeps_down()
            && !step.op().moves_data()
            && driver.program(&step.op().without_reboot()).is_some()
    };

    let finding = Code::NoCheckProgram
        .warning("etcdplan cannot verify that your programs stop or wipe the correct member")
        .help(HintPremise::OtherGoal.say("add the `check` program to `driver.exec`"));
    (!driver.has_check() && plan.steps.iter().any(is_unchecked)).then_some(finding)
}

/// Warns of an unhealthy member that the plan leaves as it is, changes without checking its disk, or removes although
/// it may be working.
///
/// A plan starts an unchanged member only on request. The disk of a dead member may be gone.
fn a_member_is_down(plan: &Plan, change: &Change, hosts: Option<&MemberSites>) -> Option<Finding> {
    let (live, Change { kind, member, .. }) = (plan.live(change)?, change);
    let is_well = matches!(live.health, Health::Healthy | Health::Behind);
    let is_kept = *kind == ChangeKind::Keep;
    let is_read = hosts.is_some_and(|hosts| hosts.facts_of_member(live.id).is_some());
    let so = match live.health {
        _ if *kind == ChangeKind::CleanUp => return None,
        _ if is_kept && !is_well => "the plan does not change that",
        Health::Dead if !kind.removes() && !plan.reboots_hosts() && !is_read => {
            "its disk has not been checked"
        }
        Health::Unknown if kind.removes() && live.is_heard_of() => {
            "the plan removes it although it may be working"
        }
        _ => return None,
    };

    let message = format!("{member} is {}, and {so}", live.health);
    let mut finding = Code::MemberUnhealthy.warning(message);
    finding.details.extend(live.reason_text());
    if is_kept && !live.health.may_run() {
        finding = finding.help(Hint::new("start it").run(HintFlag::restart(member)));
    }
    if is_kept && live.health == Health::Isolated {
        finding = finding.help(
            HintPremise::OtherPeerUrls
                .when("if it does not listen at its peer URLs yet")
                .run(HintFlag::restart(member)),
        );
    }
    if !live.health.may_run() || live.health == Health::Corrupt {
        finding = finding.help(Hint::replace_if_lost(member));
    }
    Some(finding)
}

/// Warns if a replacement makes the leader send a large database, where `data: copy` is an alternative. The advantage
/// of the replacement is that it needs no spare voter.
fn data_is_sent_anew(plan: &Plan, change: &Change) -> Option<Finding> {
    let (entry, live) = (plan.wanted(change)?, plan.live(change)?);
    let size = plan.base.db_size().filter(|size| *size > plan.topology.policy.copy_data_above)?;
    let could_copy = entry.data == DataPolicy::Auto && live.name.as_ref() == Some(&entry.name);
    if change.kind != ChangeKind::Replace || !could_copy || !live.health.may_run() {
        return None;
    }

    Code::LargeDatabaseTransfer
        .warning(format!("the leader sends {size} to the new {}", entry.name))
        .help(HintPremise::OtherGoal.say(format!(
            "to stop the member and copy its data instead: set `data: copy` for {}",
            entry.name
        )))
        .into()
}

/// Warns if a new or moved member has https URLs, but no certificate in the file. The ssh driver checks the host
/// itself. With other drivers, only the file shows a new member's settings.
fn no_certificate(plan: &Plan, change: &Change) -> Option<Finding> {
    if !change.arrives() || plan.topology.driver.capabilities().probes_hosts {
        return None;
    }

    let entry = plan.wanted(change)?;
    let sides = [
        (&entry.peer_urls, "ETCD_PEER_CERT_FILE", "ETCD_PEER_AUTO_TLS"),
        (&entry.client_urls, "ETCD_CERT_FILE", "ETCD_AUTO_TLS"),
    ];
    let mut lacking = Vec::new();
    for (urls, certificate, automatic) in sides {
        let is_set = [certificate, automatic].iter().any(|name| entry.host.env.contains_key(*name));
        if !is_set && urls.iter().any(Url::is_https) {
            lacking.push(format!("`{certificate}`"));
        }
    }
    if lacking.is_empty() {
        return None;
    }

    let message = format!(
        "{} has https URLs, and `host.env` has no {}",
        entry.name,
        lacking.join(" and no ")
    );
    let finding = Code::NewMemberLacksCertificate
        .warning(message)
        .detail(
            "etcd does not start without a certificate, so the host's own settings or your start \
             program must provide one",
        )
        .help("write the paths of its certificate, its key and the CA into `host.env`");
    Some(finding)
}
