//! Gathers facts from hosts over ssh. The shell only prints raw evidence, and this module makes sense of it.
//!
//! ```text
//! inventory: processes, units, manifests ──> find_member: which are its own ──> facts ──> readiness
//! ```
//!
//! A new member inherits the settings of a peer. So there are two rounds: first all hosts are read in parallel,
//! and then each host is checked against the settings that its member will get.

mod api_server;
mod boot;
mod changed_files;
mod containers;
mod crashes;
mod credentials;
mod database;
mod disks;
mod etcdctl;
mod facts;
mod file_owners;
mod file_times;
mod find_supervisor_and_data;
mod first_pod;
mod guesses;
mod installation;
mod inventory;
mod key_pair;
mod kubelet;
mod last_start;
mod originals;
mod parse;
mod peer_connections;
mod readiness;
mod recovery_questions;
mod relocation;
mod selinux;
mod session;
mod settings_files;
mod target;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::base::finding::{Code, Finding};
use crate::base::url::Url;
use crate::live::drivers::ssh::SshDriver;
use crate::live::drivers::ssh::script_runner::SshClient;
use crate::live::storage::add_histories;
use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::client_ports::new_client_urls;
use crate::model::evidence::hosts::{
    ApiServer, DataState, HostFacts, HostReport, MemberSites, ProbeScope, Relocation,
};
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::requirements::{DefaultsScope, NewCluster};
use crate::plan::start_settings::{SettingsSource, StartSettings, data_dir, wal_dir};

use find_supervisor_and_data::FoundMember;
use installation::Installation;
use inventory::HostInventory;
use last_start::LastStartRelevance;
use parse::DataAndWalDirs;
pub(super) use readiness::connects_to_any;
use readiness::{HostTests, ReadinessScope};
use relocation::DisplacedMember;
use session::{ProbeSession, question};

pub(super) use credentials::{CredentialProbe, EtcdOnHost, kubeadm_certificates};
pub(crate) use etcdctl::ClusterIdentity;
pub(super) use etcdctl::{Greeting, Service};
pub(super) use installation::InstallationTemplate;
pub(super) use target::ProbeTarget;

/// The result of probing all hosts.
#[derive(Clone, Default)]
pub(super) struct ProbeResults {
    pub hosts: MemberSites,
    /// The manifest or compose file that each entry gets if its host has none.
    pub templates: BTreeMap<Name, InstallationTemplate>,
    /// The entries whose hosts were not tested for a start or a stop.
    pub untested: BTreeSet<Name>,
}

/// What a probe has found besides the facts. See [`ProbeResults`].
#[derive(Default)]
struct ProbeNotes {
    templates: BTreeMap<Name, InstallationTemplate>,
    untested: BTreeSet<Name>,
}

/// How thorough a probe of all hosts is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::live::drivers) enum ProbeDepth {
    /// For planning: does not wait for the host of a dead member that the plan only removes.
    Plan,
    /// For an apply: waits for every host.
    Run,
    /// For a restore: also reads how each member's last start went, and its recent crashes.
    LastStarts,
    /// For a diagnosis: like `LastStarts`, but checks each host with its own settings, without those in `host.env`.
    Diagnosis,
}

/// How long to wait for a host that no step needs, after all needed hosts have answered.
const GRACE: Duration = Duration::from_secs(1);

/// The result of probing one member's host, which can be asked further questions.
pub(super) struct ProbedHost<'a> {
    pub facts: HostFacts,
    target: ProbeTarget,
    found: FoundMember,
    inventory: HostInventory<'a>,
}

/// Why a member could not be found on its host.
pub(super) struct ProbeFailure {
    pub why: Finding,
    /// The member's API server, if the host's static pods were read. A recovery can stop it although a data disk hangs.
    pub api_server: Option<Box<ApiServer>>,
}

impl SshDriver {
    /// Probes the hosts of all live members and all entries. `topology` must have its secrets revealed.
    pub(super) async fn gather(
        &self,
        topology: &Topology,
        live: &Observation,
        depth: ProbeDepth,
        scope: &ProbeScope,
    ) -> ProbeResults {
        let (reports, notes) = probe_all(&self.client, topology, live, depth, scope).await;
        let hosts = MemberSites(reports.into_iter().map(|report| report.site).collect());
        ProbeResults { hosts, templates: notes.templates, untested: notes.untested }
    }

    /// Probes all hosts like `gather`, and also reads how each member's last start went.
    pub(in crate::live::drivers) async fn examine(
        &self,
        live: &Observation,
        depth: ProbeDepth,
    ) -> Vec<HostReport> {
        probe_all(&self.client, &self.topology, live, depth, &ProbeScope::Whole).await.0
    }
}

async fn probe_all(
    ssh: &SshClient,
    topology: &Topology,
    live: &Observation,
    depth: ProbeDepth,
    scope: &ProbeScope,
) -> (Vec<HostReport>, ProbeNotes) {
    let mut targets = BTreeMap::<String, Vec<ProbeTarget>>::new();
    for target in ProbeTarget::all(topology, live) {
        targets.entry(target.host.clone()).or_default().push(target);
    }
    let is_optional = |host: &str, targets: &[ProbeTarget]| {
        targets.iter().all(|target| target.only_leaves(topology, live))
            && (depth == ProbeDepth::Plan || ssh.is_given_up(host))
    };
    let inventories = read_all(ssh, &targets, is_optional).await;

    let reads_last_starts = matches!(depth, ProbeDepth::LastStarts | ProbeDepth::Diagnosis);
    let mut first_round = FirstProbeRound {
        topology,
        live,
        scope,
        reads_last_starts,
        ignores_env: depth == ProbeDepth::Diagnosis,
        hosts: MemberSites::default(),
        inheritable: BTreeMap::new(),
    };
    for (targets, inventory) in targets.values().zip(&inventories) {
        if let Ok(inventory) = inventory {
            first_round.add(inventory, targets);
        }
    }

    let serves =
        |it: &LiveMember| it.health == Health::Healthy && !it.answers_as_copy(&live.members);
    let rounds = targets.values().zip(inventories).map(async |(targets, mut inventory)| {
        let (mut reports, mut notes) = (Vec::new(), ProbeNotes::default());
        for target in targets {
            let mut last_start = None;
            let facts = async {
                let inventory = inventory.as_mut().map_err(|why| why.clone())?;
                let displaced = inventory.displaced(target);
                let target = displaced.as_ref().map_or(target, |displaced| &displaced.in_use);
                let mut facts = first_round.complete(inventory, target, &mut notes).await?;
                if target.entry.is_some()
                    && let Some(displaced) = &displaced
                {
                    let relocation = first_round.relocation(inventory, displaced, &mut notes);
                    facts.relocation = Some(Box::pin(relocation).await?.into());
                }

                if reads_last_starts {
                    let own = inventory.find_member(target, None).installation;
                    let concern = match &target.member {
                        Some(member) if !serves(member) => LastStartRelevance::Down,
                        Some(_) if live.members.iter().all(serves) => LastStartRelevance::None,
                        Some(_) => LastStartRelevance::Witness,
                        None => LastStartRelevance::Down,
                    };
                    let mut last =
                        inventory.session.last_start(&facts, own.as_ref(), concern).await?;
                    if facts.data.first_entry.is_none() && !live.members.iter().any(serves) {
                        last.earlier_cluster = inventory.session.earlier_cluster(&facts).await?;
                    }
                    last_start = Some(last);
                }
                Ok(facts)
            };
            let site = target.site(facts.await);
            reports.push(HostReport { site, last_start });
        }
        (reports, notes)
    });

    let (mut reports, mut notes) = (Vec::new(), ProbeNotes::default());
    for (of_host, ProbeNotes { templates, untested }) in join_all(rounds).await {
        reports.extend(of_host);
        notes.templates.extend(templates);
        notes.untested.extend(untested);
    }
    let mut sites: Vec<_> = reports.iter_mut().map(|report| &mut report.site).collect();
    Box::pin(add_histories(&mut sites, live, ssh)).await;
    (reports, notes)
}

impl<'a> ProbedHost<'a> {
    /// Finds one member on its host.
    pub(super) async fn find(
        ssh: &'a SshClient,
        target: ProbeTarget,
        template: Option<&InstallationTemplate>,
    ) -> Result<Self, ProbeFailure> {
        let targets = std::slice::from_ref(&target);
        let inventory = HostInventory::take(ProbeSession::new(ssh, &target.host), targets).await;
        let mut inventory = inventory.map_err(|why| ProbeFailure { why, api_server: None })?;

        let found = async {
            read_data_directories(&mut inventory, targets).await?;
            if let Some(template) = template {
                inventory.add_template(template.clone()).await?;
            }
            let found = inventory.find_member(&target, None).unambiguous(&target.host)?;
            inventory.read_directories([found.directories.clone()]).await?;
            Ok(found)
        };
        match found.await {
            Ok(found) => {
                Ok(Self { facts: inventory.facts(&target, &found), target, found, inventory })
            }
            Err(why) => {
                let facts =
                    HostFacts { machine: inventory.machine.clone(), ..HostFacts::default() };
                Err(ProbeFailure {
                    why,
                    api_server: inventory.api_server(&target, &facts).map(Box::new),
                })
            }
        }
    }

    /// Checks whether this host is ready for a start with these settings, and adds that to the facts. Contacts no
    /// peers.
    pub(super) async fn add_readiness(&mut self, wanted: &StartSettings) -> Result<(), Finding> {
        let own = self.found.installation.as_ref();
        let scope =
            ReadinessScope { tests: HostTests::Start, peers: &[].into(), reads_crashes: false };
        self.inventory.add_readiness(&self.target, &mut self.facts, own, wanted, scope).await
    }

    /// Looks in the usual places for data whose unit was deleted or masked, so that nothing names its directory.
    pub(super) async fn find_orphaned_data(&mut self) -> Result<(), Finding> {
        let data = &self.facts.data;
        let is_unknown = data.is_guess && data.state == DataState::Empty && data.aside.is_empty();
        if !is_unknown || !self.facts.is_dismantled() || !self.inventory.processes.is_empty() {
            return Ok(());
        }

        if let [path] = &Vec::from_iter(self.data_in_usual_places().await?)[..] {
            self.found.directories.data.clone_from(path);
            self.inventory.read_directories([self.found.directories.clone()]).await?;
            self.facts = self.inventory.facts(&self.target, &self.found);
        }
        Ok(())
    }

    async fn data_in_usual_places(&self) -> Result<BTreeSet<String>, Finding> {
        let answer = self.ask(question("other_data", [&self.facts.data.path])).await?;
        Ok(answer.all("path").map(str::to_owned).collect())
    }

    /// Reads the member's recent crashes from its supervisor, and adds them to the facts.
    pub(super) async fn add_crashes(&mut self) -> Result<(), Finding> {
        self.facts.crash_history = self.inventory.session.crash_history(&self.facts).await?;
        Ok(())
    }

    /// Reads which disks the host should have mounted for the member's data, and adds that to the facts.
    pub(super) async fn add_mounts(&mut self) -> Result<(), Finding> {
        let answer = self.ask(boot::mounts(&self.facts)).await?;
        self.facts.boot.mounts = self.inventory.boot_facts(&self.facts, &answer).mounts;
        Ok(())
    }

    /// Reports on the host with its current settings, on the member's last start, and on whether it can reach `peers`.
    pub(super) async fn report(mut self, peers: &BTreeSet<&str>) -> Result<HostReport, Finding> {
        let (own, as_it_is) = (self.found.installation.as_ref(), &StartSettings::planned(&[]));
        let scope = ReadinessScope { tests: HostTests::All, peers, reads_crashes: true };
        self.inventory.add_readiness(&self.target, &mut self.facts, own, as_it_is, scope).await?;
        let last_start =
            self.inventory.session.last_start(&self.facts, own, LastStartRelevance::Down).await?;
        let last_start = Some(last_start);
        Ok(HostReport { site: self.target.site(Ok(self.facts)), last_start })
    }

    /// Whether the host has nothing of etcd: no process, no supervisor, no server binary, and no data in the usual
    /// places. A container engine that is down may hide all of these.
    pub(super) async fn is_bare(&self) -> Result<bool, Finding> {
        let HostInventory { processes, installations, engines, .. } = &self.inventory;
        let may_have_etcd = !processes.is_empty()
            || installations.iter().any(Installation::is_for_etcd)
            || engines.is_up.values().any(|is_up| !is_up);
        if may_have_etcd || self.tools(&[]).await?.0.iter().any(|tool| tool.name == "etcd") {
            return Ok(false);
        }
        Ok(self.data_in_usual_places().await?.is_empty())
    }

    /// Whether the host has a kubelet and no trace of a member.
    pub(super) fn has_only_a_kubelet(&self) -> bool {
        self.target.supervisor.is_none() && self.inventory.awaits_a_pod()
    }
}

/// Takes the inventory of all hosts in parallel. An optional host gets only `GRACE` longer than the others, and only
/// once: if it is off, waiting for ssh's timeout would delay its own replacement.
async fn read_all<'a>(
    ssh: &'a SshClient,
    targets: &BTreeMap<String, Vec<ProbeTarget>>,
    is_optional: impl Fn(&str, &[ProbeTarget]) -> bool,
) -> Vec<Result<HostInventory<'a>, Finding>> {
    let optional: BTreeSet<_> =
        targets.iter().filter(|(host, own)| is_optional(host, own)).map(|(host, _)| host).collect();
    let needed = watch::Sender::new(targets.len() - optional.len());
    let reads = targets.iter().map(async |(host, targets)| {
        if !optional.contains(host) {
            let inventory = async {
                if targets.iter().all(ProbeTarget::may_be_off) {
                    ssh.check_is_on(host).await?;
                }
                read(ssh, host, targets).await
            };
            let inventory = inventory.await;
            needed.send_modify(|left| *left -= 1);
            return inventory;
        }

        let patience = async {
            if !ssh.is_given_up(host) {
                drop(needed.subscribe().wait_for(|left| *left == 0).await);
                sleep(GRACE).await;
            }
        };
        let reading = async {
            ssh.check_is_on(host).await.ok()?;
            Some(read(ssh, host, targets).await)
        };
        tokio::select! {
            biased;
            () = patience => {}
            read = Box::pin(reading) => if let Some(inventory) = read {
                return inventory;
            },
        }
        ssh.give_up(host);
        Err(Code::SshAccessFailed
            .error(format!("`{host}` was not read in time, and no step needs it")))
    });
    join_all(reads).await
}

/// Takes the inventory of a host, and reads every directory that may hold a target's data.
async fn read<'a>(
    ssh: &'a SshClient,
    host: &str,
    targets: &[ProbeTarget],
) -> Result<HostInventory<'a>, Finding> {
    let mut inventory = HostInventory::take(ProbeSession::new(ssh, host), targets).await?;
    read_data_directories(&mut inventory, targets).await?;
    Ok(inventory)
}

async fn read_data_directories(
    inventory: &mut HostInventory<'_>,
    targets: &[ProbeTarget],
) -> Result<(), Finding> {
    let mut all: Vec<_> =
        inventory.installations.iter().flat_map(Installation::directories).collect();
    all.extend(inventory.installations.iter().flat_map(Installation::present_directories));
    all.extend(targets.iter().flat_map(|target| inventory.candidates(target)));
    all.extend(targets.iter().flat_map(|target| inventory.other_places(target)));
    inventory.read_directories(all).await
}

/// The result of the first round: the installations on all hosts, from which new members inherit settings.
struct FirstProbeRound<'a> {
    topology: &'a Topology,
    live: &'a Observation,
    scope: &'a ProbeScope,
    /// Whether each host also reports its crashes, and connects to the client ports of the others.
    reads_last_starts: bool,
    /// Whether the hosts are checked without the settings in `host.env`. The facts still show how those differ.
    ignores_env: bool,
    hosts: MemberSites,
    /// The pod manifests and compose files that a new member can inherit, by host and supervisor name.
    inheritable: BTreeMap<(String, String), InstallationTemplate>,
}

impl FirstProbeRound<'_> {
    fn add(&mut self, inventory: &HostInventory<'_>, targets: &[ProbeTarget]) {
        for target in targets {
            let displaced = inventory.displaced(target);
            let target = displaced.as_ref().map_or(target, |displaced| &displaced.in_use);
            let found = inventory.find_member(target, None);
            self.hosts.0.push(target.site(Ok(inventory.facts(target, &found))));
            if let Some(own) = found.installation
                && let Some(template) = own.template(&inventory.files)
            {
                self.inheritable.insert((target.host.clone(), own.name().to_owned()), template);
            }
        }
    }

    /// Runs the second round for one target: works out its new settings, checks the host for them, and returns all
    /// facts.
    async fn complete(
        &self,
        inventory: &mut HostInventory<'_>,
        target: &ProbeTarget,
        notes: &mut ProbeNotes,
    ) -> Result<HostFacts, Finding> {
        let model = target
            .entry
            .as_ref()
            .and_then(|entry| SettingsSource::choose(entry, self.topology, self.live, &self.hosts));
        if let Some(entry) = &target.entry {
            inventory.resolve(entry, self.live).await?;
        }

        let is_first_pod = model.is_none() && target.entry.is_some() && inventory.awaits_a_pod();
        let template = match &model {
            Some(model) => self.template(model, inventory),
            None if is_first_pod => inventory.first_pod(self.topology.cluster.version).await?,
            None => None,
        };
        if let Some((entry, template)) = target.entry.as_ref().zip(template) {
            inventory.add_template(template.clone()).await?;
            notes.templates.insert(entry.name.clone(), template);
        }

        let mut found = inventory
            .find_member(target, model.as_ref().map(|model| &model.facts.supervisor))
            .unambiguous(&target.host)?;
        if found.is_guess
            && found.installation.is_none()
            && let Some(directories) = self.data_at_path_of_peer(inventory, target).await?
        {
            (found.directories, found.is_guess) = (directories, false);
        }
        inventory.read_directories([found.directories.clone()]).await?;
        let mut facts = inventory.facts(target, &found);
        let defaults = if is_first_pod
            && let Some(own) = &found.installation
            && let Some(stored) = own.settings()
        {
            stored.values()
        } else {
            BTreeMap::new()
        };
        facts.defaults.clone_from(&defaults);

        let mut job = target.job(&facts, self.live);
        if self.ignores_env {
            job.entry.iter_mut().for_each(|entry| entry.host.env.clear());
        }
        // The defaults of a new cluster name further files.
        if job.is_new() && self.may_create_cluster(model.is_some()) {
            let scope = DefaultsScope::AnyHosts;
            job.new_cluster = Some(NewCluster { scope, issues_certificates: true });
        }
        let wanted = StartSettings::new(&job, &facts, model.as_ref());
        let values = wanted.effective(&facts);
        // A host without any etcd may still have data in the directory that it inherits.
        let inherits_directory = found.installation.is_none()
            && found.is_guess
            && facts.data.state == DataState::Empty
            && values.contains_key(&SettingName::DATA_DIR)
            && model.as_ref().is_some_and(|model| model.facts.supervisor.plain_unit().is_some());
        if job.is_new()
            && (facts.stored.is_some() || inherits_directory)
            && let Some(data) = data_dir(&values, &facts.supervisor)
        {
            found.directories = DataAndWalDirs { data, wal: wal_dir(&values, &facts.supervisor) };
            found.is_guess = false;
            inventory.read_directories([found.directories.clone()]).await?;
            facts = HostFacts { defaults, ..inventory.facts(target, &found) };
        }

        let own = found.installation.as_ref();
        let is_unchanged = own.is_some_and(|own| inventory.would_start_alike(&facts, own))
            && (target.entry.is_none() || wanted.changes(&facts).is_empty());
        let tests = self.tests_for(target, is_unchanged);
        if let (HostTests::None(_), Some(entry)) = (tests, &target.entry) {
            notes.untested.insert(entry.name.clone());
        }

        let reads_crashes = self.reads_last_starts
            || target.member.iter().any(|member| crashes::may_have_crashed(member, self.live));
        let scope = ReadinessScope { tests, peers: &self.peers_of(target), reads_crashes };
        inventory.add_readiness(target, &mut facts, own, &wanted, scope).await?;
        Ok(facts)
    }

    /// Whether no cluster runs, and the file's hosts have no settings to inherit, or have never had its members.
    fn may_create_cluster(&self, has_model: bool) -> bool {
        let was_member = |entry: &MemberSpec| {
            let mut members = self.live.members.iter().filter(|member| member.name.is_some());
            members.any(|member| member.peer_urls.shares_any(&entry.peer_urls))
        };
        self.live.leader.is_none() && !(has_model && self.topology.members.iter().any(was_member))
    }

    /// Decides what to test a target's host for. It `is_unchanged` if the next start there would equal the last.
    fn tests_for(&self, target: &ProbeTarget, is_unchanged: bool) -> HostTests {
        let ProbeScope::Changes(named) = self.scope else { return HostTests::All };
        let healthy = target.member.as_ref().filter(|member| member.health == Health::Healthy);
        let Some(runs) = healthy.and_then(|member| member.version).filter(|_| is_unchanged) else {
            return HostTests::Change;
        };

        let is_upgraded = self.topology.cluster.version.is_some_and(|wanted| wanted != runs);
        match &target.entry {
            None => HostTests::Stop(runs),
            Some(entry) if is_upgraded || named.contains(&entry.name) => HostTests::Change,
            Some(_) => HostTests::None(runs),
        }
    }

    /// Looks for a member's data at the paths that its peers use. The data outlives the unit or package that named it.
    async fn data_at_path_of_peer(
        &self,
        inventory: &mut HostInventory<'_>,
        target: &ProbeTarget,
    ) -> Result<Option<DataAndWalDirs>, Finding> {
        if target.owners.is_empty() {
            return Ok(None);
        }

        let of_peers = self.hosts.0.iter().filter_map(|site| Some(&site.facts().ok()?.data));
        let paths: Vec<_> = of_peers
            .filter(|data| data.owner.is_some())
            .map(|data| DataAndWalDirs { data: data.path.clone(), wal: data.wal_dir.clone() })
            .collect();
        inventory.read_directories(paths.clone()).await?;
        Ok(paths.into_iter().find(|paths| {
            let owner = inventory.directories.get(paths).and_then(|found| found.data.owner);
            owner.is_some_and(|owner| target.owners.contains(&owner.member))
        }))
    }

    /// Checks the unit and directories that a member must move to on its host to match the topology file.
    async fn relocation(
        &self,
        inventory: &mut HostInventory<'_>,
        DisplacedMember { successor, differences, obstacle, .. }: &DisplacedMember,
        notes: &mut ProbeNotes,
    ) -> Result<Relocation, Finding> {
        let mut destination = self.complete(inventory, successor, notes).await?;
        (destination.data.state, destination.data.owner) =
            obstacle.as_ref().map_or((DataState::Empty, None), |found| (found.state, found.owner));
        Ok(Relocation { differences: differences.clone(), destination })
    }

    /// Returns a peer's manifest or compose file, adapted to the host of `inventory`.
    fn template(
        &self,
        model: &SettingsSource<'_>,
        inventory: &HostInventory<'_>,
    ) -> Option<InstallationTemplate> {
        let (peer, renaming) = (&model.facts.supervisor, model.renaming(&inventory.machine));
        match self.inheritable.get(&(model.host.to_owned(), peer.name()?.to_owned()))? {
            InstallationTemplate::Pod { manifest, text } => {
                let (peers_folder, name) = manifest.rsplit_once('/')?;
                let folder = kubelet::folder(&inventory.kubelets, &inventory.files);
                let manifest = format!("{}/{name}", folder.as_deref().unwrap_or(peers_folder));
                Some(InstallationTemplate::Pod { manifest, text: renaming.apply_to_manifest(text) })
            }
            InstallationTemplate::Compose(compose) => {
                let has_engine = inventory.engines.is_up.contains_key(&peer.container()?.engine);
                let others = self.inheritable.iter().filter(|((host, _), _)| host != model.host);
                let others: Vec<_> = others.filter_map(|(_, other)| other.compose()).collect();
                has_engine
                    .then(|| InstallationTemplate::Compose(compose.renamed(&renaming, &others)))
            }
        }
    }

    /// Returns the `host:port` addresses that a target's host should reach. Its own are left out, because a host behind
    /// NAT may be unable to reach them.
    fn peers_of(&self, target: &ProbeTarget) -> BTreeSet<&str> {
        let running = self.live.members.iter().filter(|member| member.health.may_run());
        // Skip members that are down, unless there is no quorum: then they are about to be started.
        let is_down = |entry: &&MemberSpec| {
            self.live.standing().has_quorum()
                && self.live.members.iter().any(|member| {
                    !member.health.may_run()
                        && member.name.is_some()
                        && member.peer_urls == entry.peer_urls
                })
        };
        let entries = self.topology.members.iter().filter(|entry| !is_down(entry));
        let urls =
            running.map(|member| &member.peer_urls).chain(entries.map(|entry| &entry.peer_urls));

        // A new client port is compared with those that serve.
        let is_running = self.live.leader.is_some();
        let others = self.topology.members.iter().filter(|_| is_running);
        let new: Vec<_> =
            others.flat_map(|it| new_client_urls(it, self.topology, self.live)).collect();
        let serving = self.live.members.iter().filter(|member| {
            (self.reads_last_starts || !new.is_empty())
                && member.health == Health::Healthy
                && target.member.as_ref() != Some(member)
        });
        let clients = serving.filter_map(|member| member.client_urls.first());
        let clients = clients.filter(|url| !url.is_localhost() && !url.is_socket());

        let mut own: Vec<_> = target.entry.iter().flat_map(|entry| &entry.peer_urls).collect();
        own.extend(target.entry.iter().flat_map(|entry| &entry.client_urls));
        own.extend(target.member.iter().flat_map(|member| &member.peer_urls));
        let urls = urls.flatten().chain(new.iter().copied());
        urls.filter(|url| !own.contains(url)).chain(clients).map(Url::authority).collect()
    }
}

impl fmt::Debug for ProbeResults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.hosts.fmt(f)
    }
}
