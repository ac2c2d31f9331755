//! What still differs from the file after an `apply -f` has done all of its steps.
//!
//! A repair, a start in an outage or a continued apply may cover only a part of the file, and a new member may start
//! with another etcd than planned.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::help::{HintFlag, HintPremise, HintSubcommand, HintTask};
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::Observation;
use crate::model::cluster::op::Op;
use crate::model::evidence::recording::Recording;
use crate::model::topology::TopologyFile;
use crate::plan::Plan;
use crate::plan::diff::{self, Change, ChangeKind, Requests};
use crate::planner::drift::recorded;
use crate::planner::host_readiness::preflight::unlisted_listeners;
use crate::planner::host_readiness::tls_files;
use crate::planner::inputs::Planner;
use crate::planner::request::{PlanRequest, PlanTask};

impl PlanRequest {
    /// Whether the command is to make the cluster match the whole file. Reboots and upkeep leave the file's changes
    /// out, and the `plan` of a new cluster names the entries that it leaves out.
    pub fn asks_for_whole_file(&self, plan: &Plan) -> bool {
        match &self.task {
            PlanTask::Change(asked) => !asked.reboots && asked.file_of_recovery.is_none(),
            PlanTask::Recover { .. } => !plan.has_step(Op::replaces_cluster),
            PlanTask::Upkeep(_) | PlanTask::Destroy => false,
        }
    }
}

/// Compares the file with the cluster as it is `now`. Returns the error that names each difference, if there is one.
pub(crate) fn find(file: &TopologyFile, now: &Recording, request: &PlanRequest) -> Option<Finding> {
    let names_members = request.change().is_none_or(|it| it.members != Requests::default());
    let request = request.for_other_task(PlanTask::default());
    let planner = Planner::new(file, now, &request);
    let on_hosts = planner.compare_hosts();
    let with_other_settings = recorded::differing(planner, &on_hosts);

    let mut lines: Vec<_> =
        match diff::between(file, &now.live, &Requests::default(), &with_other_settings) {
            Ok(changes) => changes.iter().filter_map(describe).collect(),
            Err(refusals) => refusals.iter().map(|it| it.message.as_str().to_owned()).collect(),
        };
    if let Some(hosts) = &now.evidence.hosts {
        lines.extend(unlisted_listeners::describe_unlisted(file, hosts));
        lines.extend(tls_files::differences(file, now, request.drift.reads_hosts()));
    }
    let binaries =
        on_hosts.differing_binaries.iter().filter(|_| file.uncompared_settings.is_none());
    lines.extend(binaries.map(|name| format!("{name}: its host has another etcd than it runs")));
    let untried = now.live.members.iter().filter(|it| now.evidence.installs.of(it).is_some());
    lines.extend(untried.map(|it| format!("{it}: it has not started with the etcd on its host")));
    if lines.is_empty() {
        return None;
    }

    // A repeated `--replace` would replace the new member.
    let without = if names_members { ", without the flags that name members" } else { "" };
    let error = Code::ChangesLeft.error("the cluster does not match the file yet").details(lines);
    if needs_outage(file, &now.live, &with_other_settings) {
        let command = HintSubcommand::Apply.with([HintFlag::AllowOutage]);
        return Some(
            error.help(HintPremise::Confirmed.say("accept the outage of a restart").run(command)),
        );
    }
    let again = format!("apply the file again{without}");
    Some(error.help(if now.live.down().next().is_some() {
        HintPremise::Later.say(format!("once every member is back, {again}"))
    } else {
        HintTask::Apply.say(again)
    }))
}

/// Whether the cluster is meant to have no voter to spare, so that a plain apply would refuse these `restarts`.
fn needs_outage(file: &TopologyFile, live: &Observation, restarts: &BTreeSet<Name>) -> bool {
    live.down().next().is_none()
        && live.voters().count() < 3
        && file.voters().count() < 3
        && file.voters().any(|entry| restarts.contains(&entry.name))
        && !file.policy.allow_outage
}

fn describe(Change { kind, member, reason, .. }: &Change) -> Option<String> {
    (*kind != ChangeKind::Keep).then(|| format!("{member}: {reason}"))
}
