//! Which certificates and CA files a run writes for the file's `tls` section, and which members must then restart.
//!
//! etcd reads its certificate at each handshake, so a renewal needs no restart. It reads its CA files only at its
//! start.

mod admin;
mod authorities;
mod ca_files;
mod certificate_files;
mod certificates;
mod expired_ca;
mod issuer_rules;
mod members;
mod predicted;
mod reasons;
mod records;
mod rotation;
mod schedule;
mod trust_rules;

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Finding, Severity};
use crate::base::url::Url;
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::{
    HostFacts, MemberSites, ReasonToIssue, TlsRecordWrite, TlsWrite,
};
use crate::model::evidence::recording::Recording;
use crate::model::topology::{MemberSpec, TlsSide, Topology};
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;

use members::{ClusterTls, MemberTls, leaving_members, new_members, reads_copy};
use schedule::{Schedule, describe, is_repair};

pub(crate) use authorities::keeps_clients_from_peers;
pub(crate) use expired_ca::restart_job;
pub(crate) use members::runs_member;
pub(crate) use schedule::unread_renewals;

/// What the `tls` section asks of one plan.
#[derive(Debug, Default)]
pub(crate) struct TlsReview {
    pub writes: Vec<TlsWrite>,
    pub records: Vec<TlsRecordWrite>,
    /// The members that restart all at once, because their CA has expired.
    pub restarts: Vec<Name>,
    pub findings: Vec<Finding>,
    /// The facts of the hosts once the files are written, by which the plan's starts are judged.
    pub hosts_afterwards: Option<MemberSites>,
}

/// Decides which files a plan writes.
pub(crate) fn review(plan: &Plan, hosts: &MemberSites) -> TlsReview {
    if matches!(plan.purpose(), PlanPurpose::Destroy | PlanPurpose::Upkeep) || plan.reboots_hosts()
    {
        return TlsReview::default();
    }
    let Some(cluster) = ClusterTls::read(&plan.topology, &plan.base, hosts) else {
        return TlsReview::default();
    };

    let (mut new, leaving) = (new_members(plan, hosts), leaving_members(plan, hosts));
    let cluster = match cluster {
        Ok(it) => it.without(&new, plan).with_leaving(&leaving).with_renamed_survivor(plan, hosts),
        // Only a new member cannot do without the CAs.
        Err(unread) if new.is_empty() && is_repair(plan) => {
            return TlsReview { findings: vec![unread.into_warning()], ..TlsReview::default() };
        }
        Err(unread) => return TlsReview { findings: vec![unread], ..TlsReview::default() },
    };
    new.retain(|_| plan.provisions_new_hosts());

    let schedule = Schedule { plan, hosts, cluster: &cluster };
    let (writes, left_out) = schedule.writes(&new);
    let hosts_afterwards = predicted::after(hosts, &writes, &cluster);
    let (restarts, of_restarts) = expired_ca::restarts(plan, &cluster, &hosts_afterwards);

    let mut findings = findings(schedule, &new, &writes);
    if findings.iter().all(|finding| finding.severity == Severity::Warning) {
        let is_empty_plan = plan.steps.is_empty() && writes.is_empty() && restarts.is_empty();
        findings.extend(of_restarts);
        findings.extend(schedule::left_out_findings(&left_out, is_empty_plan));
    }

    let records = records::writes(&cluster, &new, &writes);
    TlsReview { writes, records, restarts, findings, hosts_afterwards: Some(hosts_afterwards) }
}

/// Returns the refusals for these writes, or else what the operator has to know about them.
fn findings(schedule: Schedule<'_>, new: &[MemberTls<'_>], writes: &[TlsWrite]) -> Vec<Finding> {
    let Schedule { cluster, hosts, .. } = schedule;
    if let Some(jump) = rotation::jump_to_https(cluster) {
        return vec![jump];
    }

    // One group's refusal would only be repeated by the next in other words.
    let can_wait = schedule.must_go_on(writes);
    let groups = [
        issuer_rules::findings(cluster, writes, can_wait),
        rotation::findings(cluster, writes, hosts),
        trust_rules::findings(cluster, new, writes, can_wait),
        rotation::distrusting_clients(cluster, writes, !is_repair(schedule.plan)),
        Vec::from_iter(cluster.ends_admin_login().filter(|_| !is_repair(schedule.plan))),
    ];
    let is_refusal = |finding: &Finding| finding.severity > Severity::Warning;
    let mut findings: Vec<_> = match groups.iter().find(|group| group.iter().any(is_refusal)) {
        Some(group) => group.iter().filter(|it| is_refusal(it)).cloned().collect(),
        None => groups.concat(),
    };
    findings.extend(cluster.ignored_admin(writes));
    findings.dedup_by(|one, other| one.is_same_as(other));
    findings
}

/// Returns the members that must restart for the `tls` section, each with the reason.
pub(crate) fn restarts(plan: &Plan, hosts: &MemberSites) -> BTreeMap<Name, &'static str> {
    let Some(Ok(cluster)) = ClusterTls::read(&plan.topology, &plan.base, hosts) else {
        return BTreeMap::new();
    };
    let schedule = Schedule { plan, hosts, cluster: &cluster };
    if !schedule.is_whole() {
        return BTreeMap::new();
    }

    let restart = |member: &MemberTls<'_>| {
        let mut writes = schedule::due_writes(&cluster, member);
        writes.retain(|write| schedule.is_planned(member, write));
        Some((member.name().clone(), member.reason_to_restart(&writes)?))
    };
    cluster.members.iter().filter_map(restart).collect()
}

/// Refuses a file whose https URLs cannot work yet, which is why its cluster does not answer.
pub(crate) fn jump_to_https(topology: &Topology, hosts: &MemberSites) -> Option<Finding> {
    rotation::jump_to_https(&ClusterTls::read(topology, &Observation::default(), hosts)?.ok()?)
}

/// Whether a member trusts only a CA that has expired.
pub(crate) fn has_expired_ca<'a>(topology: &'a Topology, hosts: &'a MemberSites) -> bool {
    let member = |entry: &'a MemberSpec| {
        MemberTls::with_data(entry, hosts.of_entry(&entry.name)?.facts().ok()?)
    };
    topology.members.iter().filter_map(member).any(|member| member.has_expired_ca())
}

/// Whether a member sends an intermediate CA that has expired, so that nobody accepts its certificate.
pub(crate) fn has_expired_chain(topology: &Topology, hosts: &MemberSites) -> bool {
    let live = &Observation::default();
    let Some(Ok(cluster)) = ClusterTls::read(topology, live, hosts) else { return false };
    cluster
        .members
        .iter()
        .any(|it| TlsSide::BOTH.into_iter().any(|side| it.has_expired_chain(side)))
}

/// Describes each file that still differs from the `tls` section. With `renews_by_age`, one that is due for renewal
/// does.
pub(crate) fn differences(
    topology: &Topology,
    now: &Recording,
    renews_by_age: bool,
) -> Vec<String> {
    let Some(hosts) = &now.evidence.hosts else { return Vec::new() };
    let Some(Ok(cluster)) = ClusterTls::read(topology, &now.live, hosts) else { return Vec::new() };

    let writes = cluster.members.iter().flat_map(|member| schedule::due_writes(&cluster, member));
    let writes = writes.filter(|write| renews_by_age || write.reason() != Some(ReasonToIssue::Age));
    let restart = |member: &MemberTls<'_>| {
        Some(format!("{} must restart: {}", member.name(), member.reason_to_restart(&[])?))
    };
    let unread = unread_renewals(topology, now).filter(|_| renews_by_age);
    let unread = unread.into_iter().flat_map(|it| it.details).map(|it| it.as_str().to_owned());
    let restarts = cluster.members.iter().filter_map(restart);
    // A repair or a renewal goes on despite these.
    let fault = TlsSide::BOTH.into_iter().find_map(|side| {
        issuer_rules::stray(&cluster, side).or_else(|| trust_rules::not_dropped(&cluster, side))
    });
    let fault = fault.map(|refusal| refusal.message.as_str().to_owned());
    writes.map(|write| describe(&write)).chain(restarts).chain(unread).chain(fault).collect()
}

/// Returns the files that the `tls` section manages for an existing member, and that the probe has not looked for.
pub(crate) fn unprobed_paths(entry: &MemberSpec, facts: &HostFacts) -> BTreeSet<String> {
    const ENDINGS: [&str; 5] =
        ["CERT_FILE", "KEY_FILE", "CLIENT_CERT_FILE", "CLIENT_KEY_FILE", "TRUSTED_CA_FILE"];
    let member = MemberTls::with_data(entry, facts).filter(|_| entry.host.has_tls_section);
    let Some(member) = member else { return BTreeSet::new() };

    let paths = TlsSide::BOTH.into_iter().flat_map(|side| ENDINGS.map(|it| member.path(side, it)));
    paths.flatten().filter(|path| !member.may_write(path)).collect()
}

/// Returns the URL at which a running member shows a certificate as soon as it is written, if there is one.
pub(crate) fn url_that_shows<'t>(
    write: &TlsWrite,
    topology: &'t Topology,
    hosts: &MemberSites,
) -> Option<&'t Url> {
    let (entry, facts) =
        (topology.member(&write.member)?, hosts.of_entry(&write.member)?.facts().ok()?);
    let is_shown = entry.address() == write.host && !reads_copy(facts, &write.path);
    let running = facts.running().filter(|_| is_shown)?;
    let services = topology.services();
    let url_of = |side: TlsSide| {
        let served = facts.supervisor.host_path(running.get(&*side.variable("CERT_FILE"))?)?;
        let urls = if side == TlsSide::Peers { &entry.peer_urls } else { &entry.client_urls };
        urls.iter().find(|url| served == write.path && url.is_https() && !services.contains(url))
    };
    TlsSide::BOTH.into_iter().find_map(url_of)
}
