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
mod facts;
mod file_owners;
mod file_times;
mod find_supervisor_and_data;
mod first_pod;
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
use crate::cluster::member::{Health, Name};
use crate::cluster::observation::{LiveMember, Observation};
use crate::drivers::ssh::script_runner::SshClient;
use crate::etcd_config::SettingName;
use crate::evidence::hosts::{
    ApiServer, DataState, HostFacts, HostReport, MemberSites, Relocation,
};
use crate::plan::start_settings::{SettingsSource, StartSettings, data_dir, wal_dir};
use crate::storage::add_histories;
use crate::topology::{MemberSpec, Topology};

use find_supervisor_and_data::FoundMember;
use installation::Installation;
use inventory::HostInventory;
use last_start::LastStartRelevance;
use parse::DataAndWalDirs;
use readiness::ReadinessScope;
use relocation::DisplacedMember;
use session::{ProbeSession, question};

pub(super) use boot::boot_id;
pub(super) use credentials::{CredentialProbe, EtcdOnHost, kubeadm_certificates};
pub(super) use file_owners::read_installation;
pub(super) use installation::InstallationTemplate;
pub(super) use peer_connections::peers_have_connected;
pub(super) use target::ProbeTarget;

/// The result of probing all hosts.
#[derive(Clone, Default)]
pub(super) struct ProbeResults {
    pub hosts: MemberSites,
    /// The manifest or compose file that each entry gets if its host has none.
    pub templates: BTreeMap<Name, InstallationTemplate>,
}

/// How thorough a probe of all hosts is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ProbeDepth {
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

/// Probes the hosts of all live members and all entries. `topology` must have its secrets revealed.
pub(super) async fn gather(
    ssh: &SshClient,
    topology: &Topology,
    live: &Observation,
    depth: ProbeDepth,
) -> ProbeResults {
    let (reports, templates) = probe_all(ssh, topology, live, depth).await;
    ProbeResults {
        hosts: MemberSites(reports.into_iter().map(|report| report.site).collect()),
        templates,
    }
}

/// Probes all hosts like `gather`, and also reads how each member's last start went.
pub(super) async fn examine(
    ssh: &SshClient,
    topology: &Topology,
    live: &Observation,
    depth: ProbeDepth,
) -> Vec<HostReport> {
    probe_all(ssh, topology, live, depth).await.0
}

async fn probe_all(
    ssh: &SshClient,
    topology: &Topology,
    live: &Observation,
    depth: ProbeDepth,
) -> (Vec<HostReport>, BTreeMap<Name, InstallationTemplate>) {
    let mut targets = BTreeMap::<String, Vec<ProbeTarget>>::new();
    for target in ProbeTarget::all(topology, live) {
        targets.entry(target.host.clone()).or_default().push(target);
    }
    let inventories = read_all(ssh, &targets, |targets| {
        depth == ProbeDepth::Plan && targets.iter().all(|target| target.only_leaves(topology, live))
    })
    .await;

    let reads_last_starts = matches!(depth, ProbeDepth::LastStarts | ProbeDepth::Diagnosis);
    let mut first_round = FirstProbeRound {
        topology,
        live,
        tries_clients: reads_last_starts,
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
        let (mut reports, mut templates) = (Vec::new(), BTreeMap::new());
        for target in targets {
            let mut last_start = None;
            let facts = async {
                let inventory = inventory.as_mut().map_err(|why| why.clone())?;
                let displaced = inventory.displaced(target);
                let target = displaced.as_ref().map_or(target, |displaced| &displaced.in_use);
                let mut facts = first_round.complete(inventory, target, &mut templates).await?;
                if target.entry.is_some()
                    && let Some(displaced) = &displaced
                {
                    let relocation = first_round.relocation(inventory, displaced, &mut templates);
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
                    facts.crash_history = inventory.session.crash_history(&facts).await?;
                    last_start =
                        Some(inventory.session.last_start(&facts, own.as_ref(), concern).await?);
                } else if target.member.iter().any(|it| crashes::may_have_crashed(it, live)) {
                    facts.crash_history = inventory.session.crash_history(&facts).await?;
                }
                Ok(facts)
            };
            let site = target.site(facts.await);
            reports.push(HostReport { site, last_start });
        }
        (reports, templates)
    });

    let (reports, templates): (Vec<_>, Vec<_>) = join_all(rounds).await.into_iter().unzip();
    let mut reports = reports.concat();
    let mut sites: Vec<_> = reports.iter_mut().map(|report| &mut report.site).collect();
    Box::pin(add_histories(&mut sites, live, ssh)).await;
    (reports, templates.into_iter().flatten().collect())
}

impl<'a> ProbedHost<'a> {
    /// Finds one member on its host.
    pub(super) async fn find(
        ssh: &'a SshClient,
        target: ProbeTarget,
        template: Option<&InstallationTemplate>,
    ) -> Result<Self, ProbeFailure> {
        let targets = std::slice::from_ref(&target);
        let inventory = take_inventory(ssh, &target.host, targets).await;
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
        self.inventory
            .add_readiness(&self.target, &mut self.facts, own, wanted, ReadinessScope::Start)
            .await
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
        let other_data = question("other_data", [&self.facts.data.path]);
        Ok(self
            .inventory
            .session
            .ask_one(other_data)
            .await?
            .all("path")
            .map(str::to_owned)
            .collect())
    }

    /// Reads the member's recent crashes from its supervisor, and adds them to the facts.
    pub(super) async fn add_crashes(&mut self) -> Result<(), Finding> {
        self.facts.crash_history = self.inventory.session.crash_history(&self.facts).await?;
        Ok(())
    }

    /// Reads which disks the host should have mounted for the member's data, and adds that to the facts.
    pub(super) async fn add_mounts(&mut self) -> Result<(), Finding> {
        let answer = self.inventory.session.ask_one(boot::mounts(&self.facts)).await?;
        self.facts.boot.mounts = self.inventory.boot_facts(&self.facts, &answer).mounts;
        Ok(())
    }

    /// Reports on the host with its current settings, on the member's last start, and on whether it can reach `peers`.
    pub(super) async fn report(mut self, peers: &BTreeSet<&str>) -> Result<HostReport, Finding> {
        let (own, as_it_is) = (self.found.installation.as_ref(), &StartSettings::planned(&[]));
        let scope = ReadinessScope::Whole { peers };
        self.inventory.add_readiness(&self.target, &mut self.facts, own, as_it_is, scope).await?;
        self.facts.crash_history = self.inventory.session.crash_history(&self.facts).await?;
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

/// Takes the inventory of all hosts in parallel. An optional host gets only `GRACE` longer than the others: if it is
/// off, waiting for ssh's timeout would delay its own replacement.
async fn read_all<'a>(
    ssh: &'a SshClient,
    targets: &BTreeMap<String, Vec<ProbeTarget>>,
    is_optional: impl Fn(&[ProbeTarget]) -> bool,
) -> Vec<Result<HostInventory<'a>, Finding>> {
    let needed = watch::Sender::new(targets.values().filter(|own| !is_optional(own)).count());
    let reads = targets.iter().map(async |(host, targets)| {
        if !is_optional(targets) {
            let inventory = read(ssh, host, targets).await;
            needed.send_modify(|left| *left -= 1);
            return inventory;
        }

        let patience = async {
            drop(needed.subscribe().wait_for(|left| *left == 0).await);
            sleep(GRACE).await;
        };
        tokio::select! {
            inventory = Box::pin(read(ssh, host, targets)) => inventory,
            () = patience => Err(Code::SshAccessFailed.error(format!("`{host}` was not read in time, and no step needs it"))),
        }
    });
    join_all(reads).await
}

/// Takes the inventory of a host, and reads every directory that may hold a target's data.
async fn read<'a>(
    ssh: &'a SshClient,
    host: &str,
    targets: &[ProbeTarget],
) -> Result<HostInventory<'a>, Finding> {
    let mut inventory = take_inventory(ssh, host, targets).await?;
    read_data_directories(&mut inventory, targets).await?;
    Ok(inventory)
}

async fn take_inventory<'a>(
    ssh: &'a SshClient,
    host: &str,
    targets: &[ProbeTarget],
) -> Result<HostInventory<'a>, Finding> {
    // The names of manifests and containers have characters that no unit has.
    let units = targets
        .iter()
        .filter_map(|target| target.supervisor.as_deref())
        .filter(|name| !name.contains(['/', ' ']));
    let session = ProbeSession { ssh, host: host.to_owned() };
    HostInventory::take(session, units.collect()).await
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
    /// Whether each host also connects to the client ports of the others.
    tries_clients: bool,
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
        templates: &mut BTreeMap<Name, InstallationTemplate>,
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
            templates.insert(entry.name.clone(), template);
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
        let scope = ReadinessScope::Whole { peers: &self.peers_of(target) };
        inventory.add_readiness(target, &mut facts, own, &wanted, scope).await?;
        Ok(facts)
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
        templates: &mut BTreeMap<Name, InstallationTemplate>,
    ) -> Result<Relocation, Finding> {
        let mut destination = self.complete(inventory, successor, templates).await?;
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

        let serving = self.live.members.iter().filter(|member| {
            self.tries_clients
                && member.health == Health::Healthy
                && target.member.as_ref() != Some(member)
        });
        let clients = serving.filter_map(|member| member.client_urls.first());
        let clients = clients.filter(|url| !url.is_localhost() && !url.is_socket());

        let mut own: Vec<_> = target.entry.iter().flat_map(|entry| &entry.peer_urls).collect();
        own.extend(target.member.iter().flat_map(|member| &member.peer_urls));
        urls.flatten().filter(|url| !own.contains(url)).chain(clients).map(Url::authority).collect()
    }
}

impl fmt::Debug for ProbeResults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.hosts.fmt(f)
    }
}
