//! The members whose TLS files a plan compares with the file's `tls` section.

use crate::base::finding::Finding;
use crate::model::access::port::{CaSource, Port};
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::{Op, Origin};
use crate::model::etcd_config::SettingValues;
use crate::model::evidence::hosts::{
    Clocks, HostFacts, MemberSite, MemberSites, Supervisor, TlsRecord, TlsWrite, variables,
};
use crate::model::topology::{MemberSpec, Tls, TlsSide, Topology};
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::{SettingsSource, StartSettings, tls_defaults};
use crate::plan::{Plan, Step};
use crate::planner::host_readiness::tls_files::authorities::FileAuthorities;

/// One member's host.
pub(super) struct MemberTls<'a> {
    pub entry: &'a MemberSpec,
    pub facts: &'a HostFacts,
    /// The settings of its next start.
    pub values: SettingValues,
    /// The settings that it has now. Empty for a new member.
    pub in_use: SettingValues,
    /// Whether the member has no data on this host yet.
    pub is_new: bool,
}

/// The file's CAs, and the members that have their data.
pub(super) struct ClusterTls<'a> {
    pub topology: &'a Topology,
    pub tls: &'a Tls,
    /// Has no members if the cluster does not answer.
    pub live: &'a Observation,
    pub clocks: Option<Clocks>,
    pub authorities: FileAuthorities,
    pub members: Vec<MemberTls<'a>>,
    /// The members that the file no longer has. Until they are removed, the others need their votes.
    pub leaving: Vec<MemberTls<'a>>,
    /// The members whose place a new one takes on the same host, as in a restore.
    pub replaced: Vec<MemberTls<'a>>,
}

/// Returns the members that the plan starts without data. On a host where the old member still runs, the files are that
/// member's, and change only as those of a member that stays.
pub(super) fn new_members<'a>(plan: &'a Plan, hosts: &'a MemberSites) -> Vec<MemberTls<'a>> {
    let member = |job: Job| {
        plan.steps
            .iter()
            .find(|step| Some(step.number) == job.step && plan.starts_without_data(step))?;
        let (entry, facts) = (plan.topology.member(&job.member)?, job.facts(hosts)?);
        if runs_member(hosts, &entry.name) {
            return None;
        }
        let model = SettingsSource::choose(entry, &plan.topology, &plan.base, hosts);
        // A member that moves inherits its settings like a new one.
        let arriving = Job { live: job.live.clone().filter(|_| job.arrives()), ..job };
        let values = StartSettings::new(&arriving, facts, model.as_ref()).effective(facts);
        Some(MemberTls { entry, facts, values, in_use: SettingValues::new(), is_new: true })
    };
    Job::all(plan).into_iter().filter_map(member).collect()
}

/// Returns an entry for each running member that the file does not have on its host, with the facts of that host.
pub(super) fn leaving_members<'a>(
    plan: &Plan,
    hosts: &'a MemberSites,
) -> Vec<(MemberSpec, &'a HostFacts)> {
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
pub(crate) fn runs_member(hosts: &MemberSites, entry: &Name) -> bool {
    let facts = hosts.of_entry(entry).and_then(|site| site.facts().ok());
    facts.is_some_and(|facts| facts.process.is_some() && facts.data.owner.is_some())
}

impl<'a> ClusterTls<'a> {
    /// Returns `None` if the file has no `tls` section, and fails if its CAs cannot be read.
    pub(super) fn read(
        topology: &'a Topology,
        live: &'a Observation,
        hosts: &'a MemberSites,
    ) -> Option<Result<Self, Finding>> {
        let tls = topology.tls.as_ref()?;
        let member = |entry: &'a MemberSpec| {
            MemberTls::with_data(entry, hosts.of_entry(&entry.name)?.facts().ok()?)
        };
        let members = topology.members.iter().filter_map(member).collect();
        Some(FileAuthorities::read(tls).map(|authorities| Self {
            topology,
            tls,
            live,
            clocks: hosts.clocks(),
            authorities,
            members,
            leaving: Vec::new(),
            replaced: Vec::new(),
        }))
    }

    /// Leaves out the members whose place a `new` one takes. A new cluster takes nothing from them.
    pub(super) fn without(mut self, new: &[MemberTls<'_>], plan: &Plan) -> Self {
        let is_replaced = |old: &mut MemberTls<'a>| new.iter().any(|it| it.name() == old.name());
        self.replaced = self.members.extract_if(.., is_replaced).collect();
        if plan.purpose() == PlanPurpose::Bootstrap {
            self.replaced.clear();
        }
        self
    }

    pub(super) fn with_leaving(self, all: &'a [(MemberSpec, &'a HostFacts)]) -> Self {
        let member = |(entry, facts): &'a (MemberSpec, &'a HostFacts)| {
            let in_use = facts.settings_in_use()?;
            Some(MemberTls { entry, facts, values: in_use.clone(), in_use, is_new: false })
        };
        Self { leaving: all.iter().filter_map(member).collect(), ..self }
    }

    /// Adds the survivor of a recovery if an earlier recovery has renamed its data. Otherwise it would pass for a new
    /// member.
    pub(super) fn with_renamed_survivor(mut self, plan: &Plan, hosts: &'a MemberSites) -> Self {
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
    pub(super) fn peers(&self) -> impl Iterator<Item = &MemberTls<'a>> {
        self.members.iter().chain(&self.leaving)
    }

    /// Returns the members that a new one takes after. Those that go do not follow the file's changes, so they count
    /// only if none stays.
    pub(super) fn models(&self) -> &[MemberTls<'a>] {
        let all = [&self.members, &self.leaving, &self.replaced];
        all.into_iter().find(|members| !members.is_empty()).unwrap_or(&self.members)
    }

    /// The time by which dates are judged.
    pub(super) fn now(&self) -> Option<i64> {
        self.clocks.map(|clocks| clocks.median)
    }

    pub(super) fn live_member(&self, member: &MemberTls<'_>) -> Option<&'a LiveMember> {
        self.live.member(member.facts.data.owner?.member)
    }

    /// Returns what earlier applies have recorded about the file that a setting names, on any member's host.
    pub(super) fn records(&self, side: TlsSide, ending: &str) -> Vec<&'a TlsRecord> {
        let of_member = |member: &MemberTls<'a>| {
            let paths = [&member.values, &member.in_use].map(|values| {
                member.facts.supervisor.host_path(values.get(&*side.variable(ending))?)
            });
            let records = &member.facts.tls_records;
            paths.into_iter().flatten().filter_map(move |path| records.get(&path))
        };
        self.peers().chain(&self.replaced).flat_map(of_member).collect()
    }
}

impl<'a> MemberTls<'a> {
    /// Returns `None` unless the host has a member's data, and settings that could be read.
    pub(super) fn with_data(entry: &'a MemberSpec, facts: &'a HostFacts) -> Option<Self> {
        facts.data.owner?;
        Self::existing(entry, facts)
    }

    /// Returns `None` unless the host's settings could be read.
    fn existing(entry: &'a MemberSpec, facts: &'a HostFacts) -> Option<Self> {
        let mut values = facts.settings()?;
        values.extend(tls_defaults::for_sides_without_tls(entry, &values));
        values.extend(variables(entry));
        values.retain(|_, value| !value.is_empty());
        Some(Self { entry, facts, values, in_use: facts.settings_in_use()?, is_new: false })
    }

    pub(super) const fn name(&self) -> &'a Name {
        &self.entry.name
    }

    /// The port as the member's next start would have it, if no file is written.
    pub(super) const fn next_port(&self, side: TlsSide) -> Port<'_> {
        Port::on_host(side, &self.values, self.facts, CaSource::Disk)
    }

    pub(super) const fn present_port(&self, side: TlsSide) -> Port<'_> {
        Port::on_host(side, &self.in_use, self.facts, CaSource::Loaded)
    }

    /// Returns the path on the host that one of a side's settings names.
    pub(super) fn path(&self, side: TlsSide, ending: &str) -> Option<String> {
        self.facts.supervisor.host_path(self.values.get(&*side.variable(ending))?)
    }

    /// Whether the probe has looked for a file. An existing member's file is never replaced unseen.
    pub(super) fn may_write(&self, path: &str) -> bool {
        self.is_new || self.facts.readiness.files.contains_key(path)
    }

    /// Whether a write is one of this member's. A member that moves has files on two hosts.
    pub(super) fn owns(&self, write: &TlsWrite) -> bool {
        write.member == self.entry.name && write.host == self.entry.address()
    }

    pub(super) fn reason_to_restart(&self, writes: &[TlsWrite]) -> Option<&'static str> {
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
pub(super) fn reads_copy(facts: &HostFacts, path: &str) -> bool {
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
