//! The simulated hosts, as a driver and the hooks work on them. The guards are those of `src/live/drivers/shell`.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use etcdplan::internal::wipes_of_unseen_data;
use etcdplan::internal::{
    ApiReadiness, ApiServer, BootId, ClusterId, Disk, DiskInspections, DiskState, EtcdStarter,
    Finding, Flaw, Health, Hint, HintFlag, HintMembers, HintPremise, HintTask, Hook, HookCall,
    HostOperations, HostReport, HostSettings, HostWait, InspectedData, Inspection,
    InstallationAnswer, InstallationQuery, Job, JobKind, KeyDeletion, ListedMember, Log,
    MemberSites, Name, Observation, OldData, OldHost, OnCopy, Op, Origin, Plan, PlanFacts,
    PlanPurpose, ProbeScope, ProcessIds, Provided, Provision, Recording, RemainingEtcd, Say,
    Script, SettingsBase, Size, StartOriginals, StoredState, Text, Topology, UnstartedRestore,
    Urls, V2Keys, check_before_start, check_owner, needs_own_data, old_host,
};

use crate::laws::{Effect, warns_of_lost_writes};
use crate::scene::{Failed, Scene, State};
use crate::story::{Driver, HookKind, Policy, Site, Supply, release};
use crate::world::api_servers::Pod;
use crate::world::bare_hosts::{Lack, Unconfigured};
use crate::world::provisions::HostFile;
use crate::world::{
    Data, HEARTBEAT, Host, NETWORK, Power, Process, QUOTA, Replica, SECOND, Settings, Wal, World,
    host_number, in_effect, short_time,
};

/// How long a driver waits for a program that hangs.
const PATIENCE: Duration = Duration::from_secs(20);

/// A slow stop returns this long after etcd has ended, which is longer than the lock lasts.
const SLOW_STOP: Duration = Duration::from_secs(20);

pub struct Machines(pub Scene);

pub(super) fn failed(problem: &str) -> Finding {
    Finding::error("E0511", problem)
}

fn foreign_data(number: u8) -> Finding {
    let host = format!("{NETWORK}.{number}");
    failed("the directory has the data of another member").help(
        HintPremise::Confirmed
            .say(format!("if nobody needs that data, move it away on `{host}`"))
            .asks(HintTask::MoveForeignData)
            .about([host]),
    )
}

impl World {
    pub(super) fn reach(&mut self, address: &str) -> Result<&mut Host, Finding> {
        let host = self.host(host_number(address));
        if host.power == Power::On {
            Ok(host)
        } else {
            Err(failed(&format!("`{address}` does not answer")))
        }
    }

    fn inspect(&mut self, address: &str) -> Result<Option<Inspection>, Finding> {
        let is_probed = self.was_meddled_with;
        let host = self.reach(address)?;
        if is_probed && host.is_data_hidden() {
            return Ok(None);
        }
        if let Some(data) = host.unconfigured_data() {
            let runs = host.unconfigured == Some(Unconfigured::Runs);
            let state = if runs { DiskState::Runs } else { DiskState::Stopped };
            return Ok(Some(inspection(&data, state)));
        }
        let (state, data) = match (&host.process, &host.data, &host.aside) {
            (Some(_), Some(data), _) => (DiskState::Runs, data),
            (None, Some(data), _) => (DiskState::Stopped, data),
            (_, None, Some(data)) => (DiskState::PutAside, data),
            (_, None, None) => return Ok(None),
        };
        let mut found = inspection(data, state);
        found.unstarted_restore = host.unstarted_restore();
        if found.unstarted_restore.is_some() {
            found.replaced =
                host.aside.as_ref().map(|old| inspection(old, DiskState::PutAside).into());
        }
        Ok(Some(found))
    }

    /// Reaches a host on which a job is to put data, or start etcd.
    fn reach_to_use(&mut self, address: &str) -> Result<&mut Host, Finding> {
        let host = self.reach(address)?;
        if host.lacks == Some(Lack::Everything) {
            return Err(failed(&format!("`{address}` has no etcd")).help(
                HintTask::SetUpHost
                    .say("set all of that up on the host, and run the same command again"),
            ));
        }
        if host.unconfigured.is_some() {
            return Err(foreign_data(host_number(address)));
        }
        Ok(host)
    }

    fn inherit_quota(&mut self, job: &Job, site: &Site) {
        if !site.refreshes() {
            return;
        }
        let of_peers = self
            .hosts
            .values()
            .filter_map(|host| Some(host.process.as_ref()?.settings.quota))
            .max();
        let host = self.host(host_number(&job.place().host));
        let own = host.stored.as_ref().map(|stored| stored.quota);
        host.inherited_quota = own.filter(|quota| *quota != in_effect(QUOTA, None)).or(of_peers);
    }

    /// Stops and disables etcd, unless the host has the data of another member.
    fn stop(&mut self, job: &Job, address: &str) -> Result<(), Finding> {
        let host = self.reach(address)?;
        if host.data.as_ref().is_none_or(|data| is_own(job, data)) {
            (host.process, host.starts_at_boot) = (None, false);
        }
        Ok(())
    }

    fn start(&mut self, job: &Job, site: &Site, live: &Observation) -> Result<(), Finding> {
        let driver = site.driver;
        let number = host_number(&job.place().host);
        let host = self.reach_to_use(&job.place().host)?;
        let is_removed = |data: &mut Data| {
            data.replica.cluster == live.cluster_id
                && live.standing().has_quorum()
                && live.member(data.member).is_none()
        };
        if driver == Driver::Process
            && job.is_new()
            && job.kind == JobKind::Change
            && host.process.is_none()
        {
            host.data.take_if(is_removed);
        }
        if host.data.as_ref().is_some_and(|data| !is_own(job, data) && data.wal != Wal::Deleted) {
            return Err(foreign_data(number));
        }
        if driver == Driver::Process {
            check_program(job, host)?;
        }
        if site.keeps_originals() {
            [_, host.originals] = host.local_settings().originals_around(job);
        }
        // A restart for an expired CA has no entry, and keeps the host's settings.
        if job.entry.is_some() {
            host.stored = Some(settings(job, host, site));
        }
        host.starts_at_boot = true;
        // Over ssh, a start that writes settings replaces a process that the supervisor has started meanwhile.
        let mut both = host.process.iter().zip(&host.stored);
        let is_outdated = both.any(|(Process { settings: old, .. }, new)| {
            old.heartbeat != new.heartbeat || old.access != new.access
        });
        if matches!(job.op, Op::Restart { .. }) || (site.refreshes() && is_outdated) {
            host.process = None;
        }
        if host.process.is_some() {
            return Ok(());
        }
        host.poisoning.crashed_at.clear();
        match self.launch(number) {
            Err(why) if driver == Driver::Process => {
                Err(failed(&format!("etcd has exited: {why}"))
                    .help(HintTask::FixCause.say(format!("correct the cause on host {number}"))))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn move_data(&mut self, job: &Job, from: &str, to: &str) -> Result<(), Finding> {
        self.stop(job, from)?;
        let is_there = self.reach_to_use(to)?.data.as_ref().is_some_and(|data| is_own(job, data));
        if self.reach(to)?.process.is_some() && !is_there {
            return Err(failed("a process is still using the data"));
        }
        match self.reach(from)?.data.take_if(|data| is_own(job, data)) {
            Some(data) => self.reach(to)?.data = Some(data),
            None if is_there => {}
            None => {
                let replace = HintFlag::Replace(HintMembers::Named(vec![job.member.to_string()]));
                let help = Hint::from("let a new member take its place").run(replace);
                return Err(failed("there is no data").help(help));
            }
        }
        Ok(())
    }

    fn put_aside(&mut self, job: &Job, cluster: ClusterId) -> Result<(), Finding> {
        let host = self.reach(&job.place().host)?;
        let is_meant = |data: &Data| match job.kind {
            JobKind::Restore { .. } => data.replica.cluster == cluster,
            _ => is_own(job, data),
        };
        if host.data.as_ref().is_some_and(is_meant) {
            (host.process, host.starts_at_boot) = (None, false);
            let data = host.data.take();
            if job.kind != JobKind::Change {
                host.aside = data;
            }
        }
        Ok(())
    }

    fn restore(&mut self, job: &Job, may_lack_writes: bool) -> Result<(), Finding> {
        let Op::Restore { at, cluster, new_member, peer_urls, from, .. } = &job.op else {
            return Ok(());
        };
        let backup = match from {
            Origin::Backup { path, .. } => self
                .backups
                .iter()
                .find(|(name, _)| name == path)
                .map(|(_, replica)| Rc::clone(replica)),
            Origin::Log => None,
        };
        let generation = self.newest().map_or(0, |replica| replica.generation) + 1;
        let host = self.reach_to_use(&at.host)?;
        match &host.data {
            Some(data) if data.replica.cluster == *cluster => return Ok(()),
            Some(_) => return Err(foreign_data(host_number(&at.host))),
            None => {}
        }
        let old = backup
            .or_else(|| Some(Rc::clone(&host.aside.as_ref()?.replica)))
            .ok_or_else(|| failed("there is no data"))?;
        // Only the restore of 3.5 resets the cluster version, and a log is replayed by the installed etcd.
        if host.installed < old.version && (host.installed > 5 || *from == Origin::Log) {
            let help = Hint::install_there(release(old.version));
            return Err(failed(&format!("`{}`: invalid downgrade", at.host)).help(help));
        }
        // A backup has no log entries, so any later etcd starts on it: 3.7.3 does on one of 3.5.30.
        let oldest = if *from == Origin::Log { 0 } else { host.installed - 1 };
        let only = ListedMember {
            id: *new_member,
            name: Some(job.member.clone()),
            peer_urls: peer_urls.clone(),
            ..ListedMember::default()
        };
        let replica = Replica {
            generation,
            keys: Rc::clone(&old.keys),
            lock: old.lock,
            downgrade: old.downgrade,
            writes: old.writes,
            authors: Rc::clone(&old.authors),
            history: old.history,
            // An earlier plan has given those writes up, and was interrupted before its data served.
            may_lack_writes: may_lack_writes || old.may_lack_writes,
            ..Replica::new(*cluster, vec![only], old.version.clamp(oldest, host.installed))
        };
        host.data =
            Some(Data { marker: job.restore_marker(), ..Data::new(*new_member, Rc::new(replica)) });
        Ok(())
    }
}

impl Host {
    pub(super) fn unstarted_restore(&self) -> Option<UnstartedRestore> {
        let data =
            self.data.as_ref().filter(|data| data.replica.index == 1 && data.wal == Wal::Whole)?;
        let marker = Some(data.marker.clone()?);
        self.process.is_none().then_some(UnstartedRestore { marker })
    }
}

fn inspection(data: &Data, state: DiskState) -> Inspection {
    let replica = &data.replica;
    let log = Log {
        terms: (*replica.terms).clone(),
        last: replica.index,
        committed: replica.index,
        beginning: replica.beginning().filter(|_| data.wal == Wal::Whole),
    };
    let lists = [replica.members.clone(), replica.members.clone()];
    let flaw = match data.wal {
        Wal::Whole => None,
        _ if replica.members.is_empty() => Some(Flaw::LostData),
        _ => Some(Flaw::LostLog),
    };
    // Only the WAL has the ids.
    let ids = (data.wal != Wal::Deleted).then_some((data.member, replica.cluster));
    let (member, cluster) = ids.unwrap_or_default();
    let disk = Disk { member, cluster, state, flaw, log, lists };
    let revision = Some(replica.revision());
    Inspection {
        disk,
        v2_keys: V2Keys::Absent,
        revision,
        database: StoredState {
            cluster_version: format!("3.{}.0", replica.version).parse().ok(),
            db_size: Some(Size(data.file_size)),
            keys: None,
            has_alarm: replica.has_alarm,
            is_downgrading: replica.downgrade.is_some(),
        },
        ..Inspection::default()
    }
}

fn force_new_cluster(host: &mut Host, job: &Job, may_lack_writes: bool) -> Result<(), Finding> {
    host.check_starts().map_err(|why| {
        failed(why).help(
            HintTask::FixCause
                .say(format!("correct the cause on host {}", host_number(&job.place().host))),
        )
    })?;
    let data = host
        .data
        .as_mut()
        .filter(|data| is_own(job, data))
        .ok_or_else(|| failed("there is no data"))?;
    // The script leaves a mark, because doing it twice would drop the members that have joined since.
    if data.replica.forced_by == job.plan {
        return Ok(());
    }
    if host.process.is_some() {
        return Err(failed("a process is still using the data"));
    }
    data.drop_other_members();
    let replica = Rc::make_mut(&mut data.replica);
    (replica.may_lack_writes, replica.has_alarm) = (may_lack_writes, false);
    replica.generation += 1;
    replica.forced_by.clone_from(&job.plan);
    Ok(())
}

fn is_own(job: &Job, data: &Data) -> bool {
    job.live.as_ref().is_some_and(|live| live.id == data.member)
        && job.cluster == Some(data.replica.cluster)
        || matches!(job.kind, JobKind::Restore { lost, .. } if lost == data.replica.cluster && !starts(job))
}

pub fn starts(job: &Job) -> bool {
    matches!(job.op, Op::Start { .. } | Op::Restart { .. })
}

/// Before a restart, the installed etcd must be the planned one, and know the flags.
fn check_program(job: &Job, host: &Host) -> Result<(), Finding> {
    let Op::Restart { at, version: Some(version) } = &job.op else { return Ok(()) };
    if version.minor != host.installed {
        let message = format!("`{}`: {} must run etcd {version}", at.host, job.member);
        return Err(Finding::refusal("E0512", message).help(Hint::install_there(*version)));
    }
    if host.only_minor.is_some_and(|only| only != host.installed) {
        return Err(Finding::refusal("E0512", format!("etcd rejects a setting of {}", job.member)));
    }
    Ok(())
}

/// The settings that a start leaves on a host. The `exec` and `ssh` drivers change only those that they are given.
pub fn settings(job: &Job, host: &Host, site: &Site) -> Settings {
    let keeps_others = site.driver == Driver::Exec || site.refreshes();
    let all = job.settings();
    let urls = |name: &str| Urls::observed(&[&all[name]]);
    // Over ssh, a restored member starts with `existing`, so that it cannot begin an empty cluster later.
    let is_new = all["ETCD_INITIAL_CLUSTER_STATE"] == "new"
        && !(site.refreshes() && matches!(job.kind, JobKind::Restore { .. }));
    let listed = all["ETCD_INITIAL_CLUSTER"].split(',').filter_map(|member| member.split_once('='));
    let number = |setting| match (all.get(setting), &host.stored) {
        (None, Some(stored)) if keeps_others && !job.is_new() => stored.get(setting),
        (None, _) if setting == QUOTA && job.is_new() => {
            host.inherited_quota.unwrap_or(in_effect(QUOTA, None))
        }
        (given, _) => in_effect(setting, given),
    };
    Settings {
        name: all["ETCD_NAME"].as_str().into(),
        peer_urls: urls("ETCD_INITIAL_ADVERTISE_PEER_URLS"),
        client_urls: urls("ETCD_ADVERTISE_CLIENT_URLS"),
        quota: number(QUOTA),
        heartbeat: number(HEARTBEAT),
        initial_cluster: listed.map(|(name, url)| (name.into(), Urls::observed(&[url]))).collect(),
        token: is_new.then(|| all.get("ETCD_INITIAL_CLUSTER_TOKEN").cloned().unwrap_or_default()),
        forces_new_cluster: keeps_others
            && host.stored.as_ref().is_some_and(|stored| stored.forces_new_cluster),
        access: if site.provisions { approved_access(job, host) } else { BTreeMap::new() },
    }
}

/// The `ssh` driver writes only the changes that the check of the hosts has approved.
fn approved_access(job: &Job, host: &Host) -> BTreeMap<String, String> {
    let mut access = host.stored.as_ref().map_or_default(|stored| stored.access.clone());
    for (name, value) in job.approval.changes().filter(|it| Settings::is_about_access(it.0)) {
        match value {
            Some(value) => access.insert(name.to_owned(), value.to_owned()),
            None => access.remove(name),
        };
    }
    access
}

impl State {
    fn work(&mut self, job: &Job, live: &Observation) -> Result<(), Finding> {
        let world = &mut self.world;
        let may_lack_writes = || self.shown.as_deref().is_some_and(warns_of_lost_writes);
        match &job.op {
            Op::Start { .. } | Op::Restart { .. } => world.start(job, &self.site, live),
            Op::Stop { at } => world.stop(job, &at.host),
            Op::MoveData { from, to } => world.move_data(job, &from.host, &to.host),
            Op::Wipe { at } => {
                world.stop(job, &at.host)?;
                let host = world.reach(&at.host)?;
                host.data.take_if(|data| is_own(job, data));
                host.data.as_ref().map_or(Ok(()), |_| Err(foreign_data(host_number(&at.host))))
            }
            Op::PutAside { cluster, .. } => world.put_aside(job, *cluster),
            Op::Restore { .. } => world.restore(job, may_lack_writes()),
            Op::ForceNewCluster { at, .. } => {
                force_new_cluster(world.reach_to_use(&at.host)?, job, may_lack_writes())
            }
            op => panic!("{op:?} is no job"),
        }
    }

    fn hook(&mut self, call: &HookCall) -> Result<(), Finding> {
        let HookCall { hook, version, start, .. } = call;
        // A hook knows a member by the name that its etcd has.
        let name: Name = start.settings()["ETCD_NAME"].as_str().into();
        match hook {
            Hook::Prepare => self.world.prepare(call, &self.site)?,
            Hook::BeforeStop => _ = self.world.drained.insert(name),
            Hook::AfterStart => _ = self.world.drained.remove(&name),
            Hook::BeforeReboot => {
                let host = self.world.reach(&start.place().host)?;
                if self.site.has(HookKind::Package) && host.process.take().is_some() {
                    self.world.launch(host_number(&start.place().host)).map_err(failed)?;
                }
            }
            Hook::Install => {
                let now = self.world.now;
                let host = self.world.reach(&start.place().host)?;
                host.untried_since = Some(now);
                host.installed = version.ok_or_else(|| failed("no version"))?.minor;
                host.is_installed_by_hook = true;
                if self.site.has(HookKind::Package) && host.starts_at_boot && host.data.is_some() {
                    host.process = None;
                    self.world.launch(host_number(&start.place().host)).map_err(failed)?;
                }
            }
        }
        Ok(())
    }
}

impl Machines {
    fn settings_on(&self, address: &str) -> Option<HostSettings> {
        self.0.with(|State { world, site, .. }| {
            let host = world.reach(address).ok()?;
            site.keeps_originals().then(|| host.local_settings().redacted())
        })
    }

    /// No mishap is aimed at a record. One at the first file or the last separates the records from the files.
    fn write_records(&self, provision: &Provision, after: bool) -> Result<(), Finding> {
        self.0.with(|State { world, judge, shown, site, .. }| {
            judge.before_effect(Effect::Key, shown.as_deref(), world, site);
            world.write_records(provision, after)
        })
    }

    fn inspected(&self, job: &Job) -> Result<InspectedData, Finding> {
        self.0.with(|state| state.world.inspect(&job.place().host)).map(InspectedData::from)
    }

    fn check_program(&self, job: &Job) -> Result<(), Finding> {
        self.0.with(|state| match state.site.driver {
            Driver::Process => check_program(job, state.world.reach(&job.place().host)?),
            Driver::Exec => Ok(()),
        })
    }
}

impl HostOperations for Machines {
    fn local_settings(&self, job: &Job) -> Option<HostSettings> {
        if self.0.with(|state| state.site.refreshes()) {
            return None;
        }
        let live = job.live.as_ref().map(|live| live.peer_urls.first_host());
        self.settings_on(live.unwrap_or(&job.place().host))
    }

    fn originals(&self, start: &Job) -> StartOriginals {
        self.settings_on(&start.place().host)
            .map_or_default(|host| host.originals_for(&start.managed))
    }

    async fn forget_obsolete_originals(&self, job: &Job) -> Result<(), Finding> {
        self.0.with(|state| {
            let host = state.world.reach(&job.place().host)?;
            let settings = host.local_settings().redacted();
            host.originals = host.originals.clone().without_obsolete(&job.managed, &settings);
            Ok(())
        })
    }

    async fn check_started(&self, start: &Job) -> Result<(), Finding> {
        self.0.with(|state| {
            let host = state.world.host(host_number(&start.place().host));
            if host.process.is_some() {
                host.originals = host.originals.clone().without_restored(&start.managed);
            }
        });
        Ok(())
    }

    async fn adopt_process(&self, restart: &Job) -> bool {
        self.0.with(|State { world, site, .. }| {
            let Ok(host) = world.reach(&restart.place().host) else { return false };
            let matches = |settings: &Settings| {
                let mut named = restart.entry.iter().flat_map(|entry| &entry.host.env);
                named.all(|(name, value)| settings.get(name) == in_effect(name, Some(value)))
                    && restart.entry.as_ref().is_none_or(|entry| settings.listens_as_listed(entry))
            };
            let is_proven = site.keeps_originals()
                && host.process.as_ref().is_some_and(|process| matches(&process.settings))
                && host.stored.as_ref().is_some_and(matches);
            if is_proven && !site.refreshes() {
                [_, host.originals] = host.local_settings().originals_around(restart);
            }
            is_proven
        })
    }

    async fn process_ids(&self, start: &Job) -> Option<ProcessIds> {
        self.0.with(|State { world, site, .. }| {
            if site.driver == Driver::Exec && !site.refreshes() {
                return None;
            }
            let process = world.reach(&start.place().host).ok()?.process.iter();
            Some(process.map(|it| short_time(it.started_at)).collect())
        })
    }

    async fn has_installed_snapshot(&self, start: &Job) -> Option<bool> {
        self.0.with(|State { world, .. }| {
            let has_joined = world.reach(&start.place().host).ok()?.leader().is_some();
            world.joins_stall.then_some(has_joined)
        })
    }

    async fn peers_have_connected(&self, start: &Job, _: &Observation) -> bool {
        self.0.with(|State { world, probed_file, .. }| {
            let host = world.reach(&start.place().host);
            probed_file.is_some() && host.is_ok_and(|host| host.leader().is_some())
        })
    }

    /// Only the lives with a slow database have their starts diagnosed.
    async fn report(&self, start: &Job, _: &Observation) -> Option<HostReport> {
        self.0.with(|State { world, .. }| {
            (!world.database_opens_in.is_zero()).then(|| world.report_of(&start.place().host))
        })
    }

    async fn facts(
        &self,
        live: &Observation,
        _: &SettingsBase,
        _: &ProbeScope,
    ) -> Option<MemberSites> {
        self.0.with(|state| Some(state.world.facts_of_all(state.probed_file.as_ref()?, Some(live))))
    }

    async fn inspect_disks(&self, topology: &Topology) -> DiskInspections {
        let mut all = DiskInspections::default();
        let mut servers = self.0.with(|state| state.world.api_servers());
        for entry in &topology.members {
            if let Some(server) = servers.remove(entry.address()) {
                all.hosts.api_servers.insert(entry.name.clone(), server);
            }
            if let Some(settings) = self.settings_on(entry.address()) {
                all.hosts.settings.insert(entry.name.clone(), settings);
            }
            self.0.with(|State { world, site, .. }| {
                let Ok(host) = world.reach(entry.address()) else { return };
                if site.refreshes() && host.starts_at_boot {
                    all.hosts.supervised.insert(entry.name.clone());
                }
                if site.refreshes() && host.is_looping() {
                    all.hosts.crashing.insert(entry.name.clone());
                }
            });
            match self.0.with(|state| state.world.inspect(entry.peer_urls.first_host())) {
                Ok(found) => _ = all.inspections.insert(entry.name.clone(), found),
                Err(failure) => {
                    all.failures.insert(entry.name.clone(), failure);
                    // The hosts of these lives are read as over ssh.
                    if self.0.with(|state| state.world.was_meddled_with || state.site.refreshes()) {
                        all.hosts.unreachable.insert(entry.name.clone());
                    }
                }
            }
        }
        all
    }

    async fn find_lost_member(&self, job: &Job, _: HostWait) -> OldHost {
        let (address, inspected) = (&job.place().host, self.inspected(job));
        let is_enabled = self.0.with(|State { world, site, .. }| {
            site.refreshes() && world.reach(address).is_ok_and(|host| host.starts_at_boot)
        });
        if let Ok(InspectedData::Found(found)) = &inspected
            && is_enabled
            && found.disk.state != DiskState::PutAside
            && job.live.as_ref().is_some_and(|live| live.id == found.disk.member)
            && job.cluster.is_none_or(|cluster| cluster == found.disk.cluster)
        {
            return OldHost::HasMember(RemainingEtcd {
                host: address.to_owned(),
                runs: found.disk.state == DiskState::Runs,
                starter: Some(EtcdStarter::Unit("etcd.service".to_owned())),
            });
        }
        old_host(job, inspected)
    }

    async fn read_for(&mut self, plan: &Plan) -> PlanFacts {
        let mut facts = PlanFacts::default();
        if plan.purpose() == PlanPurpose::Bootstrap {
            facts.disks = Some(self.inspect_disks(&plan.topology).await);
        }
        for wipe in wipes_of_unseen_data(plan) {
            facts.old_data.push((wipe.clone(), self.old_data(&wipe).await));
        }
        for job in Job::all(plan) {
            if matches!(job.op, Op::Restart { .. }) && !plan.awaits_install(&job) {
                facts.trials.extend(self.check_program(&job).err());
            }
            let is_dead = job.live.as_ref().is_some_and(|live| live.health == Health::Dead);
            if is_dead && needs_own_data(&job) && !plan.moves_data_of(&job) {
                facts.data_to_start.push((job.clone(), self.inspected(&job)));
            }
        }

        self.0.with(|State { world, site, .. }| {
            facts.api_servers = world.api_servers();
            // Judging a probe takes longer than the rest of a command, so sound worlds go without.
            if site.refreshes() || world.was_meddled_with {
                facts.sites = Some(world.facts_of_all(&plan.topology, Some(&plan.base)));
            } else if world.hosts.values().any(|host| !host.defects.is_empty()) {
                facts.sites = Some(world.facts(plan));
            }
        });
        facts
    }

    async fn read_installation(
        &self,
        query: &InstallationQuery,
    ) -> Result<InstallationAnswer, Finding> {
        self.0.with(|state| state.world.read_installation(&query.host))
    }

    async fn fetch_supplies(&self, provision: &Provision) -> Vec<Finding> {
        self.0.with(|State { world, judge, .. }| {
            let missing = world.missing_for(provision);
            for supply in &missing {
                judge.coverage.count_missing(*supply);
            }
            missing.into_iter().map(Supply::refusal).collect()
        })
    }

    /// Each file is an effect of its own, so a mishap may leave some of them written.
    async fn provide(&self, provision: &Provision) -> Result<Provided, Finding> {
        let mut provided = Provided::default();
        self.write_records(provision, false)?;
        for file in HostFile::all(provision) {
            let write = |State { world, shown, .. }: &mut State| {
                world.write_file(provision, file, &shown.as_ref().unwrap().topology, &mut provided)
            };
            let done = self.0.effect(Effect::Provide(provision, file), PATIENCE, write).await;
            done.unwrap_or_else(|Failed| Err(failed("the program has failed")))?;
        }
        self.write_records(provision, true)?;
        self.0.sleep(SECOND / 2).await;
        Ok(provided)
    }

    async fn delete_keys(
        &self,
        deletion: &KeyDeletion,
        _: &Observation,
    ) -> Result<BTreeMap<String, String>, Finding> {
        unreachable!("no simulated host reports a generated key: {deletion:?}")
    }

    async fn old_data(&self, wipe: &Job) -> OldData {
        self.0.with(|State { world, site, .. }| {
            // The `ssh` driver reads nothing here: its probe has the free space.
            if site.refreshes() {
                return OldData::default();
            }
            let host = world.host(host_number(&wipe.place().host));
            let is_small = site.policies.contains(&Policy::SmallDisks) && !host.has_larger_disk;
            let free_space = is_small.then(|| ("/data".to_owned(), 1));
            OldData { is_gone: host.data.is_none(), free_space }
        })
    }

    fn data_directory(&self, job: &Job) -> Option<String> {
        job.place().data_dir.clone()
    }

    async fn ask_api_server(&self, host: &str, _: &ApiServer) -> ApiReadiness {
        self.0.with(|state| {
            let now = state.world.now;
            match state.world.reach(host) {
                Ok(host) if host.has_ready_api_server(now) => ApiReadiness::Ready,
                Ok(_) => ApiReadiness::NotReady,
                Err(why) => ApiReadiness::Unknown(why.message.as_str().into()),
            }
        })
    }

    async fn stop_api_server(&self, host: &str, _: &ApiServer) -> Result<(), Finding> {
        let stop = |state: &mut State| {
            state.world.reach(host).map(|host| host.api_server = Some(Pod::Stopped))
        };
        let done = self.0.effect(Effect::StopApiServer(host), PATIENCE, stop).await;
        done.unwrap_or_else(|Failed| Err(failed("the program has failed")))
    }

    async fn start_api_server(&self, host: &str, _: &ApiServer) -> Result<bool, Finding> {
        if self.0.with(|state| state.world.reach(host).map(|it| it.api_server))?
            != Some(Pod::Stopped)
        {
            return Ok(false);
        }
        let start = |state: &mut State| {
            state.world.reach(host)?.api_server = Some(Pod::RunsSince(state.world.now));
            Ok(true)
        };
        let done = self.0.effect(Effect::StartApiServer(host), PATIENCE, start).await;
        done.unwrap_or_else(|Failed| Err(failed("the program has failed")))
    }

    async fn check_installed(&self, job: &Job) -> Result<(), Finding> {
        let checked = self.check_program(job);
        self.0.with(|state| state.judge.was_checked(job, checked.is_ok()));
        checked
    }

    fn by_hand(&self, _: &Job) -> Option<Script> {
        None
    }

    async fn perform(&self, job: &Job, live: &Observation, _: &mut Say<'_>) -> Result<(), Finding> {
        check_before_start(job, async { self.inspected(job) }).await?;
        check_owner(job, async { self.inspected(job) }).await?;
        self.0.with(|state| state.world.inherit_quota(job, &state.site));
        let done = self.0.effect(Effect::Job(job), PATIENCE, |state| state.work(job, live)).await;
        done.unwrap_or_else(|Failed| Err(failed("the program has failed")))?;
        if matches!(job.op, Op::Stop { .. }) && self.0.with(|state| state.site.stops_slowly) {
            self.0.sleep(SLOW_STOP).await;
        }
        // A driver returns once etcd has opened its data.
        let number = host_number(&job.place().host);
        let opens = |state: &mut State| {
            Some(
                state.world.host(number).process.as_ref()?.ready_at.saturating_sub(state.world.now),
            )
        };
        if let Some(left) = self.0.with(opens).filter(|left| *left > SECOND) {
            self.0.sleep(left).await;
        }
        Ok(())
    }

    async fn run_hook(
        &self,
        plan: &Plan,
        call: &HookCall,
        limit: Duration,
        _: &mut Say<'_>,
    ) -> Result<(), Finding> {
        let before = (call.hook == Hook::Prepare).then(|| self.0.with(|state| state.world.clone()));
        let done = self.0.effect(Effect::Hook(call), limit, |state| state.hook(call)).await;
        if let Some(before) = before {
            let succeeded = matches!(done, Ok(Ok(())));
            self.0.with(|it| it.judge.after_prepare(succeeded, plan, &before, &it.world, &it.site));
        }
        self.0.sleep(SECOND / 2).await;
        let message = format!("the `{}` hook failed for {}", call.hook, call.start.member);
        done.ok().and_then(Result::ok).ok_or_else(|| Finding::error("E0438", message))
    }

    async fn read_for_reboots(&self, plan: &Plan) -> PlanFacts {
        let try_out = |job: Job| {
            let checked =
                self.0.with(|state| check_program(&job, state.world.reach(&job.place().host)?));
            self.0.with(|state| state.judge.was_checked(&job, checked.is_ok()));
            checked.err()
        };
        let trials = Job::all(plan).into_iter().filter_map(try_out).collect();
        PlanFacts { trials, ..PlanFacts::default() }
    }

    /// The hosts with an odd number answer as over ssh.
    async fn boot_id(&self, job: &Job) -> Result<Option<BootId>, Finding> {
        if host_number(&job.place().host).is_multiple_of(2) {
            return Ok(None);
        }
        self.0.with(|state| match state.world.reach(&job.place().host)? {
            Host { goes_down_at: Some(_), .. } => Err(failed("the host is shutting down")),
            Host { boots, .. } => Ok(Some(BootId(boots.to_string()))),
        })
    }

    async fn reboot(
        &self,
        _: &Plan,
        job: &Job,
        boot: Option<&BootId>,
        limit: Duration,
        _: &mut Say<'_>,
    ) -> Result<(), Finding> {
        let request = |state: &mut State| {
            let time = state.world.now + state.world.shutdown_delay;
            let host = state.world.reach(&job.place().host)?;
            if boot.is_none_or(|boot| boot.0 == host.boots.to_string()) {
                host.goes_down_at.get_or_insert(time);
            }
            Ok(())
        };
        let done = self.0.effect(Effect::Reboot(job), limit, request).await;
        done.unwrap_or_else(|Failed| Err(failed("the program has failed")))
    }

    async fn copy_ahead(&self, _: &Job, _: &mut OnCopy<'_>) -> Result<Text, Finding> {
        Err(failed("only the `ssh` driver streams data"))
    }

    async fn move_data(&self, _: &Job, _: &mut OnCopy<'_>) -> Result<Text, Finding> {
        Err(failed("only the `ssh` driver streams data"))
    }

    async fn record_outage(&self, _: Option<&Recording>) -> Result<(), Finding> {
        Ok(())
    }

    async fn recorded_outage(&self) -> Result<Option<Recording>, Finding> {
        Ok(None)
    }

    async fn prepare_restore(&self, _: &Plan, _: &Job, _: &mut Say<'_>) -> Result<(), Finding> {
        Ok(())
    }

    async fn delete_uploaded_backup(&self, _: &Plan) -> Result<(), Finding> {
        Ok(())
    }
}
