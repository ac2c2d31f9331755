//! Decides which hosts are prepared, before which step, and what the `prepare` hook is told.
//!
//! The hook, or else the file's `install` and `tls` sections, are for each host on which the plan starts a member that
//! has no data there. The plan names those members whether or not the hosts were read, so its `changeID` does not
//! depend on them. `start_obstacles/unprepared.rs` decides whether a host still needs the hook.

use std::collections::BTreeSet;

use crate::base::version::Version;
use crate::model::cluster::member::{Health, Name, Role};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::{Op, Origin};
use crate::model::evidence::hosts::{
    HostSection, MemberSite, MemberSites, Supervisor, UnpreparedHost,
};
use crate::model::evidence::secret_values::{OTHER, WITHHELD, is_secret};
use crate::model::topology::Hook;
use crate::plan::hooks::{HookCall, PrepareInputs};
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::{SettingsSource, StartSettings};
use crate::plan::{Plan, Step};

impl Plan {
    /// Whether a step starts a member on a host that does not have that member's data now. The survivor of a recovery
    /// has its data, although it gets a new id.
    pub(crate) fn starts_without_data(&self, step: &Step) -> bool {
        if !matches!(step.op(), Op::Start { .. }) {
            return false;
        }

        if self.moves(&step.action.member) {
            return true;
        }

        for earlier in self.steps_of(&step.action.member).filter(|it| it.position < step.position) {
            match earlier.op() {
                Op::Restore { from: Origin::Backup { .. }, .. } => return true,
                Op::Restore { from: Origin::Log, .. } | Op::ForceNewCluster { .. } => return false,
                _ => {}
            }
        }
        step.member_id.and_then(|id| self.member(id)).is_none_or(|live| live.name.is_none())
    }

    /// Whether the host of this member may be prepared.
    pub fn prepares(&self, member: &Name) -> bool {
        self.requires.prepare.contains(member)
    }

    /// The starts whose hosts may be prepared.
    pub(crate) fn starts_to_prepare(&self) -> impl Iterator<Item = &Step> {
        let starts = self.steps.iter().filter(|step| matches!(step.op(), Op::Start { .. }));
        starts.filter(|start| self.prepares(&start.action.member))
    }

    /// The starts whose hosts are prepared just before `step`.
    pub(crate) fn prepared_before(&self, step: &Step) -> impl Iterator<Item = &Step> {
        let id = step.position;
        self.starts_to_prepare().filter(move |start| self.step_after_prepare(start) == id)
    }

    /// Returns the position of the step that needs the host of `start` to be prepared.
    ///
    /// That is the first step, so that a failure changes nothing. But an outage must not wait for an installer, so a
    /// member that joins a recovered cluster is prepared just before it is added.
    pub(crate) fn step_after_prepare(&self, start: &Step) -> usize {
        let mut own = self.steps_of(&start.action.member);
        match own.find(|step| matches!(step.op(), Op::AddLearner { .. })) {
            Some(add) if self.purpose() == PlanPurpose::Recovery => add.position,
            _ => 1,
        }
    }

    /// The hosts that were read and found to need the `prepare` hook.
    pub(crate) fn unprepared_hosts(&self) -> &[UnpreparedHost] {
        self.hosts.as_ref().map_or(&[], |hosts| &hosts.unprepared)
    }

    /// Whether the settings to write for a member are worked out again: once its host was read, or the `prepare` hook
    /// has run.
    ///
    /// An installer also rewrites the files of other new members, and those of the peers that they inherit from. A
    /// recovery is checked as a whole, so its first member counts too.
    pub(crate) fn leaves_settings_open(&self, member: &Name) -> bool {
        self.defers_host_of(member)
            || (!self.unprepared_hosts().is_empty()
                && (self.prepares(member) || self.is_recovery()))
    }

    /// Returns the part of the plan to check again around the `prepare` hook. `checked` is the result of the last
    /// check, and has the settings that were approved. If the driver reads no hosts, those of `called` count as
    /// prepared.
    pub(crate) fn to_check_again(
        &self,
        now: &Observation,
        checked: Option<HostSection>,
        called: &BTreeSet<Name>,
    ) -> Self {
        let replaces_cluster = self.steps.iter().any(|step| step.op().replaces_cluster());
        let is_whole = replaces_cluster || now.leader.is_none();
        let mut left = if is_whole { self.clone() } else { self.rest(now) };
        if checked.is_none() {
            left.requires.prepare.retain(|member| !called.contains(member));
        }
        Self { hosts: checked, ..left }
    }

    /// Returns the etcd version that a new host needs: the pinned one, or else that of its peers.
    ///
    /// The installed version of a peer counts, because that one runs after its next restart.
    pub(crate) fn version_for_new_host(
        &self,
        live: &Observation,
        hosts: Option<&MemberSites>,
    ) -> Option<Version> {
        let oldest = live.oldest_version();
        let fits = |version: &Version| oldest.is_none_or(|oldest| oldest.minor == version.minor);
        let running = live.members.iter().filter_map(|member| member.version).filter(fits).max();
        let installed = |is_peer: fn(&&MemberSite) -> bool| {
            let sites = hosts.iter().flat_map(|hosts| &hosts.0).filter(is_peer);
            let versions = sites.filter_map(|site| site.facts().ok()?.readiness.version);
            versions.filter(fits).max()
        };
        let has_data = |site: &&MemberSite| site.data().is_some_and(|data| data.owner.is_some());
        let of_peers = installed(has_data).max(running);
        self.topology.cluster.version.or(of_peers).or_else(|| installed(|_| true))
    }

    /// Builds the call of the `prepare` hook for the host of a start. `hosts` is `None` if the driver cannot read them.
    pub(crate) fn prepare_call(
        &self,
        start: &Step,
        live: &Observation,
        hosts: Option<&MemberSites>,
    ) -> Option<HookCall> {
        let job = Job::all(self).into_iter().find(|job| job.step == Some(start.number))?;
        let entry = job.entry.as_ref()?;
        let model = hosts
            .and_then(|hosts| SettingsSource::choose(entry, &self.topology, &self.base, hosts));

        // A member that moves inherits its settings like a new one.
        let arriving = Job { live: job.live.clone().filter(|_| job.arrives()), ..job.clone() };
        let facts = hosts.and_then(|hosts| job.facts(hosts)).cloned().unwrap_or_default();
        let mut settings = StartSettings::new(&arriving, &facts, model.as_ref()).effective(&facts);
        settings.retain(|key, value| {
            ![WITHHELD, OTHER].contains(&value.as_str()) && !is_secret(key.as_str(), value)
        });

        let unit_of_peer = model.as_ref().and_then(|model| match &model.facts.supervisor {
            Supervisor::Unit(unit) => Some(unit.name.clone()),
            _ => None,
        });
        let final_hosts: Vec<_> =
            self.topology.members.iter().map(|entry| entry.address().to_owned()).collect();
        let old_hosts = self.base.members.iter().map(|member| self.host_of(member));
        let inputs = PrepareInputs {
            departing_hosts: old_hosts.filter(|host| !final_hosts.contains(host)).collect(),
            hosts: final_hosts,
            peer_host: self.peer_host(&job, live, model.as_ref()),
            unit: entry.host.unit.clone().or(unit_of_peer),
            settings,
        };

        let version = self.version_for_new_host(live, hosts);
        Some(HookCall { hook: Hook::Prepare, version, start: job, prepare: Some(inputs) })
    }

    /// Chooses the host that a new one can be modeled on: that of a healthy voter, preferably one that stays. If there
    /// is none, it is the host that the member inherits its settings from.
    fn peer_host(
        &self,
        job: &Job,
        live: &Observation,
        model: Option<&SettingsSource<'_>>,
    ) -> Option<String> {
        let is_other = |host: &String| *host != job.place().host;
        let healthy =
            live.members.iter().filter(|it| it.health == Health::Healthy && it.role == Role::Voter);
        let hosts = healthy.map(|member| self.host_of(member)).filter(is_other);
        let leaves = |host: &String| self.topology.members.iter().all(|it| it.address() != host);
        hosts.min_by_key(leaves).or(model.map(|model| model.host.to_owned()).filter(is_other))
    }

    fn host_of(&self, member: &LiveMember) -> String {
        self.topology.place_of(member).host
    }
}
