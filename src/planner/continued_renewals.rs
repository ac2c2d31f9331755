//! Keeps the rest of an interrupted change to the TLS files that were reviewed with it.
//!
//! A repair leaves some files out, and time makes others due. With those, the rest would be more than its `changeID` covers.

use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::{HostSection, MemberSites, TlsWrite};
use crate::model::evidence::recording::Recording;
use crate::model::record::intent::Intent;
use crate::plan::{Plan, Step};
use crate::planner::host_readiness::preflight::{self, PreflightResult};
use crate::planner::host_readiness::tls_files;

/// Checks the hosts for the steps that are left.
pub(super) fn review(plan: &Plan, recording: &Recording, hosts: &MemberSites) -> PreflightResult {
    let mut left = plan.left_to_check(recording);
    let whole = preflight::review(&left, hosts, None);
    let intent = recording.evidence.intent.as_ref();
    let Some(intent) = intent.filter(|it| !whole.tls.is_empty() && is_rest_of(it, plan)) else {
        return whole;
    };

    let stays = |write: &&TlsWrite| {
        let is_started = left.steps_of(&write.member).any(|step| step.op().starts());
        write.repairs()
            || (is_started && tls_files::is_vital(hosts, write))
            || plan.prepares(&write.member)
            || intent.scopes.iter().any(|scope| scope.effects.contains(&write.effect()))
    };
    let tls: Vec<_> = whole.tls.iter().filter(stays).cloned().collect();
    if tls.len() == whole.tls.len() || restarts_only_for_files(plan, hosts) {
        return whole;
    }
    left.hosts = Some(HostSection { sites: hosts.clone(), tls, ..HostSection::default() });
    preflight::review(&left, hosts, None)
}

/// Whether the plan has steps, and all are those of the interrupted one. Leadership may have moved since.
fn is_rest_of(intent: &Intent, plan: &Plan) -> bool {
    let was_planned = |step: &Step| {
        matches!(step.op(), Op::MoveLeader { .. }) || intent.steps.contains(&step.action)
    };
    !plan.steps.is_empty() && intent.is_for(&plan.topology) && plan.steps.iter().all(was_planned)
}

/// Whether a member restarts only to load new TLS files, which must then be written.
fn restarts_only_for_files(plan: &Plan, hosts: &MemberSites) -> bool {
    let reasons = tls_files::restarts(plan, hosts);
    plan.changes.iter().any(|it| reasons.get(&it.member).is_some_and(|reason| it.reason == *reason))
}
