//! Which of the due TLS files a plan writes. A repair must not wait for a CA's key that it can do without, and trust
//! changes on all members or on none.

use std::collections::BTreeSet;

use crate::base::amount::date;
use crate::base::finding::{Code, Finding};
use crate::base::help::{HintFlag, HintPremise, HintSubcommand};
use crate::base::text::listed;
use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::{Clocks, MemberSites, ReasonToIssue, TlsWrite};
use crate::model::evidence::recording::Recording;
use crate::model::record::reviewed_scope::ReviewedScope;
use crate::model::topology::Topology;
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;
use crate::planner::host_readiness::tls_files::members::{ClusterTls, MemberTls};

/// A plan, and the state of its members' files.
#[derive(Clone, Copy)]
pub(super) struct Schedule<'a> {
    pub plan: &'a Plan,
    pub hosts: &'a MemberSites,
    pub cluster: &'a ClusterTls<'a>,
}

/// Returns all that differs from the `tls` section on the host of an existing member, in the order of writing.
pub(super) fn due_writes(cluster: &ClusterTls<'_>, member: &MemberTls<'_>) -> Vec<TlsWrite> {
    let (cas, certificates) = (cluster.ca_writes(member), cluster.certificate_writes(member));
    // After an interruption, only the expired CA can vouch for the certificates that are left.
    if member.has_expired_ca() { [certificates, cas] } else { [cas, certificates] }.concat()
}

impl Schedule<'_> {
    /// Returns the writes of the plan, and those that it leaves for later.
    pub(super) fn writes(self, new: &[MemberTls<'_>]) -> (Vec<TlsWrite>, Vec<TlsWrite>) {
        let Self { plan, hosts, cluster } = self;
        let (mut writes, mut left_out) = (Vec::new(), Vec::new());
        for member in &cluster.members {
            for write in due_writes(cluster, member) {
                let is_planned = self.is_planned(member, &write) && self.was_shown(&write);
                if is_planned { &mut writes } else { &mut left_out }.push(write);
            }
        }

        let begins_a_cluster = plan.purpose() == PlanPurpose::Bootstrap;
        for member in new {
            let cas = cluster.ca_writes_for_new(member, &writes, begins_a_cluster);
            let all = cas.into_iter().chain(cluster.certificate_writes(member));
            // The old member may have run there when the plan was shown.
            writes.extend(all.filter(|write| self.has_shown_path(write) || is_vital(hosts, write)));
        }
        // The key is needed anyway then, and a successor must have the names that the others get.
        if writes.iter().any(|write| write.certificate().is_some()) {
            let is_for_successor = |write: &mut TlsWrite| {
                write.reason() == Some(ReasonToIssue::LacksName)
                    && plan.steps_of(&write.member).any(|step| plan.starts_without_data(step))
                    && self.was_shown(write)
            };
            writes.extend(left_out.extract_if(.., is_for_successor));
        }
        // A removal needs no CA's key, unless the cluster cannot do without that member.
        if plan.purpose() == PlanPurpose::Renewal {
            let all = cluster.leaving.iter().flat_map(|member| cluster.certificate_writes(member));
            writes.extend(all.filter(|write| write.repairs() && self.was_shown(write)));
        }
        (writes, left_out)
    }

    /// Whether the plan writes this file of an existing member.
    pub(super) fn is_planned(self, member: &MemberTls<'_>, write: &TlsWrite) -> bool {
        let Self { plan, hosts, .. } = self;
        let is_started = plan.steps_of(&write.member).any(|step| step.op().starts());
        let replaces_expired_ca = write.sides.iter().any(|side| member.trusts_only_expired(*side))
            && (plan.purpose() == PlanPurpose::Renewal || is_started);
        // A member that runs without TLS so far may have the expired CA in its file.
        let renews_unloaded_ca = plan.purpose() == PlanPurpose::Renewal
            && write.authorities().is_some_and(|it| !it.renews.is_empty())
            && write.sides.iter().all(|side| member.present_port(*side).trust().is_none());
        if write.repairs() || replaces_expired_ca || renews_unloaded_ca {
            return true;
        }
        if self.is_beyond_review(write) && !(is_started && is_vital(hosts, write)) {
            return false;
        }

        // A member starts without it, but authentication may be what keeps etcdplan out.
        if write.adds_admin() {
            return match plan.purpose() {
                PlanPurpose::Renewal => self.cluster.is_issuer_trusted_by(member),
                _ => !is_repair(plan) && self.are_all_read(),
            };
        }

        match write.reason() {
            Some(ReasonToIssue::Age) => plan.requires().renews_by_age && !is_repair(plan),
            Some(ReasonToIssue::Missing) | None => {
                let is_lost = write
                    .authorities()
                    .is_none_or(|it| it.drops.is_empty() && is_absent(hosts, write));
                self.is_whole()
                    || (is_lost && is_started)
                    || (write.authorities().is_some() && self.successor_would_lag(member))
            }
            Some(_) => self.is_whole() || (!is_repair(plan) && self.are_all_read()),
        }
    }

    /// Whether a new member takes this one's place and files, and only those lack the file's CAs. It must accept what
    /// its peers accept.
    fn successor_would_lag(self, member: &MemberTls<'_>) -> bool {
        let Self { plan, cluster, .. } = self;
        let mut peers = cluster.members.iter().filter(|it| it.name() != member.name()).peekable();
        plan.steps_of(member.name()).any(|step| plan.starts_without_data(step))
            && peers.peek().is_some()
            && peers.all(|peer| cluster.ca_writes(peer).is_empty())
    }

    /// Whether every member is healthy, and its host was read.
    pub(super) fn is_whole(self) -> bool {
        let base = &self.plan.base;
        self.plan.purpose() != PlanPurpose::Renewal
            && self.plan.file_of_recovery.is_none()
            && base.leader.is_some()
            && base.members.iter().all(|it| it.health == Health::Healthy)
            && self.are_all_read()
    }

    /// Whether the plan is too urgent to be refused for a fault of the file that it does not make worse: it repairs,
    /// renews, gives a small cluster another voter, or is the rest of a change that was accepted.
    pub(super) fn must_go_on(self, writes: &[TlsWrite]) -> bool {
        let plan = self.plan;
        let is_existing = |write: &&TlsWrite| self.cluster.members.iter().any(|it| it.owns(write));
        let mut of_existing = writes.iter().filter(is_existing);
        let adds_spare_voter = plan.purpose() == PlanPurpose::Change
            && plan.base.voters().count() < 3
            && plan.has_step(|op| *op == Op::Promote);
        // Without its steps, a plan does not show whether it would repair that member.
        let may_repair = plan.is_refused()
            && plan.steps.is_empty()
            && plan.base.members.iter().any(|it| it.health != Health::Healthy);
        is_repair(plan)
            || may_repair
            || adds_spare_voter
            || of_existing
                .any(|write| write.repairs() || write.reason() == Some(ReasonToIssue::Age))
            || plan.sites().is_some()
            || plan.continues()
    }

    /// Whether the plan keeps to a change that was reviewed without this write. A repair leaves some files out, and
    /// time makes others due.
    fn is_beyond_review(self, write: &TlsWrite) -> bool {
        let open = self.plan.requires().continues.as_ref().filter(|it| it.keeps_to_review);
        let covers = |scope: &ReviewedScope| scope.effects.contains(&write.effect());
        open.is_some_and(|open| !open.scopes.iter().any(covers))
            && !self.plan.prepares(&write.member)
    }

    fn are_all_read(self) -> bool {
        self.plan.base.members.iter().all(|it| self.hosts.facts_of_member(it.id).is_some())
    }

    /// Whether a write is within a plan that lists its writes. Time may have made others due since its review.
    fn was_shown(self, write: &TlsWrite) -> bool {
        let cas = write.authorities().map(|it| &it.pem);
        self.has_shown(write, |shown| shown.authorities().map(|it| &it.pem) == cas)
    }

    /// Like `was_shown`, but with any content. A new member gets the CAs that its peers have when it joins.
    fn has_shown_path(self, write: &TlsWrite) -> bool {
        self.has_shown(write, |_| true)
    }

    fn has_shown(self, write: &TlsWrite, is_alike: impl Fn(&TlsWrite) -> bool) -> bool {
        let plan = self.plan;
        let is_same = |shown: &TlsWrite| {
            (&shown.member, &shown.path) == (&write.member, &write.path) && is_alike(shown)
        };
        plan.sites().is_none()
            || (plan.prepares(&write.member) && plan.defers_host_of(&write.member))
            || plan.tls_writes().iter().any(is_same)
    }
}

/// Whether the member cannot run without this write.
fn is_vital(hosts: &MemberSites, write: &TlsWrite) -> bool {
    let is_missing = write.reason() == Some(ReasonToIssue::Missing) || is_absent(hosts, write);
    write.repairs() || (is_missing && !write.adds_admin())
}

fn is_absent(hosts: &MemberSites, write: &TlsWrite) -> bool {
    let facts = hosts.of_entry(&write.member).and_then(|site| site.facts().ok());
    facts.is_some_and(|facts| facts.certificate_at(&write.path).is_none())
}

pub(super) fn is_repair(plan: &Plan) -> bool {
    plan.is_recovery()
        || plan.file_of_recovery.is_some()
        || plan.purpose() == PlanPurpose::Renewal
        || plan.repairs_a_member()
}

/// Reports the files that a plan leaves as they are. That refuses a plan which would do nothing else, unless only time
/// has made them due.
pub(super) fn left_out_findings(writes: &[TlsWrite], is_empty_plan: bool) -> Vec<Finding> {
    let (aging, others): (Vec<_>, Vec<_>) =
        writes.iter().partition(|it| it.reason() == Some(ReasonToIssue::Age));
    let mut findings = Vec::new();
    if !aging.is_empty() {
        let members: BTreeSet<_> = aging.iter().map(|write| &write.member).collect();
        let renew = HintPremise::Later
            .when("to renew them")
            .run(HintSubcommand::Apply.with([HintFlag::Refresh]));
        findings.push(not_renewed(members).help(renew));
    }
    if !others.is_empty() {
        let message =
            "these TLS files change only while every member is healthy, and its host answers";
        let finding = if is_empty_plan {
            Code::TlsFilesMustWait.refusal(message)
        } else {
            Code::RenewalLeftOut.warning(message)
        };
        let help =
            HintPremise::Later.say("repair or remove the other members, and apply the file again");
        findings.push(finding.details(others.into_iter().map(describe)).help(help));
    }
    findings
}

/// Warns of the certificates that a handshake shows to be due, on hosts that were not read.
pub(crate) fn unread_renewals(topology: &Topology, recording: &Recording) -> Option<Finding> {
    let Recording { live, evidence } = recording;
    let (tls, hosts) = (topology.tls.as_ref()?, evidence.hosts.as_ref()?);
    let now = hosts.clocks().or_else(|| Clocks::of_observation(live))?.median;

    let (mut members, mut lines) = (BTreeSet::new(), Vec::new());
    for shown in &evidence.certificates.in_use {
        if let Some(site) = shown.member_id.and_then(|id| hosts.of_member(id))
            && let Some(name) = site.entry.as_ref().filter(|_| site.facts().is_err())
            && shown.validity.expires < now.saturating_add(tls.renewal_window())
        {
            members.insert(name);
            let (kind, host, end) = (shown.kind, &site.host, date(shown.validity.expires));
            lines.push(format!(
                "{name}: its {kind} certificate expires at {end}, and `{host}` was not read"
            ));
        }
    }
    let help = HintPremise::Later.say("apply the file again once that host answers");
    (!members.is_empty()).then(|| not_renewed(members).details(lines).help(help))
}

fn not_renewed(members: BTreeSet<&Name>) -> Finding {
    let members = listed(members);
    let message =
        format!("the certificates of {members} expire soon, and this plan does not renew them");
    Code::RenewalLeftOut.warning(message)
}

pub(super) fn describe(write @ TlsWrite { member, path, .. }: &TlsWrite) -> String {
    match write.reason() {
        Some(ReasonToIssue::Missing) => format!("{member}: `{path}` is missing"),
        Some(reason) => format!("{member}: `{path}` {reason}"),
        None => format!("{member}: `{path}` does not have the file's CAs"),
    }
}
