//! Which certificates and CA files a run writes for the file's `tls` section, and which members must then restart.
//!
//! etcd reads its certificate at each handshake, so a renewal needs no restart. It reads its CA files only at its start.

mod authorities;
mod certificates;
mod predicted;
mod rotation;

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding};
use crate::base::help::{HintFlag, HintPremise, HintSubcommand};
use crate::base::text::listed;
use crate::base::url::Url;
use crate::cluster::member::{Health, Name};
use crate::cluster::op::{Op, Origin};
use crate::etcd_config::SettingValues;
use crate::evidence::hosts::{
    HostFacts, MemberSite, MemberSites, ReasonToIssue, Supervisor, TlsWrite, variables,
};
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::{SettingsSource, StartSettings, tls_defaults};
use crate::plan::{Plan, Step};
use crate::topology::{MemberSpec, Tls, TlsSide, Topology};

use authorities::FileAuthorities;

/// What the `tls` section asks of one plan.
#[derive(Debug, Default)]
pub(crate) struct TlsReview {
    pub writes: Vec<TlsWrite>,
    pub findings: Vec<Finding>,
    /// The facts of the hosts once the files are written, by which the plan's starts are judged.
    pub hosts_afterwards: Option<MemberSites>,
}

/// One member's host, with the settings of its next start.
struct MemberTls<'a> {
    entry: &'a MemberSpec,
    facts: &'a HostFacts,
    values: SettingValues,
    /// Whether the member has no data on this host yet.
    is_new: bool,
}

/// The file's CAs, and the members that have their data.
struct ClusterTls<'a> {
    topology: &'a Topology,
    tls: &'a Tls,
    authorities: FileAuthorities,
    members: Vec<MemberTls<'a>>,
    /// The members that the file no longer has. Until they are removed, the others need their votes.
    leaving: Vec<MemberTls<'a>>,
}

/// Decides which files a plan writes.
pub(crate) fn review(plan: &Plan, hosts: &MemberSites) -> TlsReview {
    let Some(tls) = &plan.topology.tls else { return TlsReview::default() };
    if matches!(plan.purpose(), PlanPurpose::Destroy | PlanPurpose::Upkeep) || plan.reboots_hosts()
    {
        return TlsReview::default();
    }

    let new = new_members(plan, hosts);
    let is_kept = |name: &Name| new.iter().all(|it| it.entry.name != *name);
    let leaving = leaving_members(plan, hosts);
    let cluster = match ClusterTls::new(tls, &plan.topology, hosts, is_kept) {
        Ok(cluster) => cluster.with_leaving(&leaving).with_renamed_survivor(plan, hosts),
        // Only a new member cannot do without the CAs.
        Err(unread) if new.is_empty() && is_repair(plan) => {
            return TlsReview { findings: vec![unread.into_warning()], ..TlsReview::default() };
        }
        Err(unread) => return TlsReview { findings: vec![unread], ..TlsReview::default() },
    };

    let all = cluster.members.iter().flat_map(|member| cluster.writes(member));
    let (mut writes, left_out): (Vec<_>, Vec<_>) =
        all.partition(|write| is_planned(plan, hosts, write) && was_shown(plan, write));
    if plan.provisions_new_hosts() {
        // The old member may have run there when the plan was shown.
        let all = new.iter().flat_map(|member| cluster.writes(member));
        writes.extend(all.filter(|write| was_shown(plan, write) || is_vital(hosts, write)));
    }
    // A removal needs no CA's key, unless the cluster cannot do without that member.
    if plan.purpose() == PlanPurpose::Renewal {
        let all = cluster.leaving.iter().flat_map(|member| cluster.certificate_writes(member));
        writes.extend(
            all.filter(|it| reason(it) == Some(ReasonToIssue::Expired) && was_shown(plan, it)),
        );
    }

    let mut findings = rotation::findings(&cluster, &writes, hosts);
    findings.extend(left_out_findings(&left_out, plan.steps.is_empty() && writes.is_empty()));
    let hosts_afterwards = Some(predicted::after(hosts, &writes, &cluster));
    TlsReview { writes, findings, hosts_afterwards }
}

/// Returns the members that must restart for the `tls` section, each with the reason.
pub(crate) fn restarts(plan: &Plan, hosts: &MemberSites) -> BTreeMap<Name, &'static str> {
    let tls = plan.topology.tls.as_ref().filter(|_| is_whole(plan, hosts));
    let Some(Ok(cluster)) = tls.map(|tls| ClusterTls::new(tls, &plan.topology, hosts, |_| true))
    else {
        return BTreeMap::new();
    };

    let restart = |member: &MemberTls<'_>| {
        let mut writes = cluster.writes(member);
        writes.retain(|write| is_planned(plan, hosts, write));
        Some((member.entry.name.clone(), member.reason_to_restart(&writes)?))
    };
    cluster.members.iter().filter_map(restart).collect()
}

/// Refuses a file whose https URLs cannot work yet, which is why its cluster does not answer.
pub(crate) fn jump_to_https(topology: &Topology, hosts: &MemberSites) -> Option<Finding> {
    rotation::jump_to_https(
        &ClusterTls::new(topology.tls.as_ref()?, topology, hosts, |_| true).ok()?,
    )
}

/// Describes each file that still differs from the `tls` section, except by its age.
pub(crate) fn differences(topology: &Topology, hosts: &MemberSites) -> Vec<String> {
    let Some(Ok(cluster)) =
        topology.tls.as_ref().map(|tls| ClusterTls::new(tls, topology, hosts, |_| true))
    else {
        return Vec::new();
    };
    let writes = cluster.members.iter().flat_map(|member| cluster.writes(member));
    let writes = writes
        .filter(|write| reason(write) != Some(ReasonToIssue::Age))
        .map(|write| describe(&write));
    let restart = |member: &MemberTls<'_>| {
        Some(format!("{} must restart: {}", member.entry.name, member.reason_to_restart(&[])?))
    };
    writes.chain(cluster.members.iter().filter_map(restart)).collect()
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

fn reason(write: &TlsWrite) -> Option<ReasonToIssue> {
    Some(write.certificate()?.reason)
}

/// Whether the plan writes this file of an existing member. A repair must not wait for a CA's key that it can do without,
/// and trust changes on all members or on none.
fn is_planned(plan: &Plan, hosts: &MemberSites, write: &TlsWrite) -> bool {
    match reason(write) {
        Some(ReasonToIssue::Expired | ReasonToIssue::OtherKey) => true,
        Some(ReasonToIssue::Age) => plan.requires().renews_by_age && !is_repair(plan),
        Some(ReasonToIssue::LacksName | ReasonToIssue::OtherIssuer) => {
            is_whole(plan, hosts) || (!is_repair(plan) && are_all_read(plan, hosts))
        }
        Some(ReasonToIssue::Missing) | None => {
            let is_lost =
                write.authorities().is_none_or(|it| it.drops.is_empty() && is_absent(hosts, write));
            is_whole(plan, hosts)
                || (is_lost && plan.steps_of(&write.member).any(|it| it.op().starts()))
        }
    }
}

/// Whether a write is within a plan that lists its writes. Time may have made others due since its review.
fn was_shown(plan: &Plan, write: &TlsWrite) -> bool {
    let is_same = |shown: &TlsWrite| {
        (&shown.member, &shown.path, shown.authorities())
            == (&write.member, &write.path, write.authorities())
    };
    plan.sites().is_none()
        || (plan.prepares(&write.member) && plan.defers_host_of(&write.member))
        || plan.tls_writes().iter().any(is_same)
}

/// Whether the member cannot run without this write.
pub(crate) fn is_vital(hosts: &MemberSites, write: &TlsWrite) -> bool {
    use ReasonToIssue::{Expired, Missing, OtherKey};
    matches!(reason(write), Some(Missing | OtherKey | Expired)) || is_absent(hosts, write)
}

fn is_absent(hosts: &MemberSites, write: &TlsWrite) -> bool {
    let facts = hosts.of_entry(&write.member).and_then(|site| site.facts().ok());
    facts.is_some_and(|facts| facts.certificate_at(&write.path).is_none())
}

fn is_repair(plan: &Plan) -> bool {
    plan.is_recovery() || plan.purpose() == PlanPurpose::Renewal || plan.repairs_a_member()
}

/// Whether every member is healthy, and its host was read.
fn is_whole(plan: &Plan, hosts: &MemberSites) -> bool {
    plan.purpose() != PlanPurpose::Renewal
        && plan.base.leader.is_some()
        && plan.base.members.iter().all(|it| it.health == Health::Healthy)
        && are_all_read(plan, hosts)
}

fn are_all_read(plan: &Plan, hosts: &MemberSites) -> bool {
    plan.base.members.iter().all(|it| hosts.facts_of_member(it.id).is_some())
}

/// Reports the files that a plan leaves as they are. That refuses a plan which would do nothing else, unless only time has
/// made them due.
fn left_out_findings(writes: &[TlsWrite], is_empty_plan: bool) -> Vec<Finding> {
    let (aging, others): (Vec<_>, Vec<_>) =
        writes.iter().partition(|it| reason(it) == Some(ReasonToIssue::Age));
    let mut findings = Vec::new();
    if !aging.is_empty() {
        let members: BTreeSet<_> = aging.iter().map(|write| &write.member).collect();
        let message = format!(
            "the certificates of {} expire soon, and this plan does not renew them",
            listed(members)
        );
        let renew = HintPremise::Later
            .when("to renew them")
            .run(HintSubcommand::Apply.with([HintFlag::Refresh]));
        findings.push(Code::RenewalLeftOut.warning(message).help(renew));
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

fn describe(write @ TlsWrite { member, path, .. }: &TlsWrite) -> String {
    match reason(write) {
        Some(ReasonToIssue::Missing) => format!("{member}: `{path}` is missing"),
        Some(reason) => format!("{member}: `{path}` {reason}"),
        None => format!("{member}: `{path}` does not have the file's CAs"),
    }
}

/// Returns the members that the plan starts without data. On a host where the old member still runs, the files are that
/// member's, and change only as those of a member that stays.
fn new_members<'a>(plan: &'a Plan, hosts: &'a MemberSites) -> Vec<MemberTls<'a>> {
    let member = |job: Job| {
        plan.steps
            .iter()
            .find(|step| Some(step.id) == job.step && plan.starts_without_data(step))?;
        let (entry, facts) = (plan.topology.member(&job.member)?, hosts.facts_of(&job)?);
        if runs_member(hosts, &entry.name) {
            return None;
        }
        let model = SettingsSource::choose(entry, &plan.topology, &plan.base, hosts);
        // A member that moves inherits its settings like a new one.
        let arriving = Job { live: job.live.clone().filter(|_| job.arrives()), ..job };
        let values = StartSettings::new(&arriving, facts, model.as_ref()).effective(facts);
        Some(MemberTls { entry, facts, values, is_new: true })
    };
    Job::all(plan).into_iter().filter_map(member).collect()
}

/// Returns an entry for each running member that the file does not have on its host, with the facts of that host.
fn leaving_members<'a>(plan: &Plan, hosts: &'a MemberSites) -> Vec<(MemberSpec, &'a HostFacts)> {
    let member = |site: &'a MemberSite| {
        let (live, facts) = (plan.base.member(site.member_id?)?, site.facts().ok()?);
        facts.process.as_ref()?;
        let mut entry = MemberSpec {
            name: plan.name(live),
            peer_urls: live.peer_urls.clone(),
            client_urls: live.client_urls.clone(),
            ..MemberSpec::default()
        };
        entry.host.address.clone_from(&site.host);
        Some((entry, facts))
    };
    hosts
        .0
        .iter()
        .filter(|site| site.entry.is_none() && !plan.is_recovery())
        .filter_map(member)
        .collect()
}

/// Whether an etcd runs on the data that the host of this entry has.
pub(super) fn runs_member(hosts: &MemberSites, entry: &Name) -> bool {
    let facts = hosts.of_entry(entry).and_then(|site| site.facts().ok());
    facts.is_some_and(|facts| facts.process.is_some() && facts.data.owner.is_some())
}

impl<'a> ClusterTls<'a> {
    fn new(
        tls: &'a Tls,
        topology: &'a Topology,
        hosts: &'a MemberSites,
        is_kept: impl Fn(&Name) -> bool,
    ) -> Result<Self, Finding> {
        let member = |entry: &'a MemberSpec| {
            let facts =
                hosts.of_entry(&entry.name).filter(|_| is_kept(&entry.name))?.facts().ok()?;
            MemberTls::with_data(entry, facts)
        };
        let members = topology.members.iter().filter_map(member).collect();
        let authorities = FileAuthorities::read(tls)?;
        Ok(Self { topology, tls, authorities, members, leaving: Vec::new() })
    }

    fn with_leaving(self, all: &'a [(MemberSpec, &'a HostFacts)]) -> Self {
        let member = |(entry, facts): &'a (MemberSpec, &'a HostFacts)| {
            Some(MemberTls { entry, facts, values: facts.settings_in_use()?, is_new: false })
        };
        Self { leaving: all.iter().filter_map(member).collect(), ..self }
    }

    /// Adds the survivor of a recovery if an earlier recovery has renamed its data. Otherwise it would pass for a new member.
    fn with_renamed_survivor(mut self, plan: &Plan, hosts: &'a MemberSites) -> Self {
        let is_from_log = |step: &&Step| matches!(step.op(), Op::Restore { from: Origin::Log, .. });
        let survivor = plan.steps.iter().find(is_from_log).and_then(|step| {
            let entry = self.topology.member(&step.action.member)?;
            let facts = hosts.of_entry(&entry.name)?.facts().ok()?;
            MemberTls::existing(entry, facts).filter(|_| facts.data.owner.is_none())
        });
        self.members.extend(survivor);
        self
    }

    /// Returns the members that must accept each other while the files are written.
    fn peers(&self) -> impl Iterator<Item = &MemberTls<'a>> {
        self.members.iter().chain(&self.leaving)
    }

    /// Returns all that differs from the `tls` section on one host.
    fn writes(&self, member: &MemberTls<'_>) -> Vec<TlsWrite> {
        [self.authority_writes(member), self.certificate_writes(member)].concat()
    }
}

impl<'a> MemberTls<'a> {
    /// Returns `None` unless the host has a member's data, and settings that could be read.
    fn with_data(entry: &'a MemberSpec, facts: &'a HostFacts) -> Option<Self> {
        facts.data.owner?;
        Self::existing(entry, facts)
    }

    /// Returns `None` unless the host's settings could be read.
    fn existing(entry: &'a MemberSpec, facts: &'a HostFacts) -> Option<Self> {
        let mut values = facts.settings()?;
        values.extend(tls_defaults::for_sides_without_tls(entry, &values));
        values.extend(variables(entry));
        values.retain(|_, value| !value.is_empty());
        Some(Self { entry, facts, values, is_new: false })
    }

    /// Returns the path on the host that one of a side's settings names.
    fn path(&self, side: TlsSide, ending: &str) -> Option<String> {
        self.facts.supervisor.host_path(self.values.get(&*side.variable(ending))?)
    }

    /// Whether the probe has looked for a file. An existing member's file is never replaced unseen.
    fn may_write(&self, path: &str) -> bool {
        self.is_new || self.facts.readiness.files.contains_key(path)
    }

    fn reason_to_restart(&self, writes: &[TlsWrite]) -> Option<&'static str> {
        let running = self.facts.settings_in_use()?;
        if !tls_defaults::for_sides_without_tls(self.entry, &running).is_empty() {
            Some("it gets its first certificates")
        } else if writes.iter().any(|write| write.authorities().is_some())
            || self.facts.unloaded_authority().is_some()
        {
            Some("etcd reads its CAs only at its start")
        } else if writes.iter().any(|write| reads_copy(self.facts, &write.path))
            || self.facts.has_old_copy()
        {
            Some("etcd reads a copy of its certificate")
        } else {
            None
        }
    }
}

/// Whether etcd goes on reading the old content after this file is replaced: from a systemd credential, or from a mount
/// of that one file.
fn reads_copy(facts: &HostFacts, path: &str) -> bool {
    match (&facts.supervisor, facts.supervisor.mounts()) {
        (_, Some(mounts)) => mounts.iter().any(|mount| mount.host == path),
        (Supervisor::Unit(unit), None) => {
            let values = facts.settings_in_use().unwrap_or_default();
            let mut credentials =
                values.values().filter(|value| unit.sandbox.credential(value).is_some());
            credentials.any(|value| facts.supervisor.host_path(value).as_deref() == Some(path))
        }
        _ => false,
    }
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
