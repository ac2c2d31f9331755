//! Gathers facts from hosts over ssh. The shell only prints raw evidence, and this module makes sense of it.
//!
//! ```text
//! inventory: processes, units, manifests ──> choice: which are the member's ──> facts ──> readiness
//! ```
//!
//! What a new member needs follows from a peer's settings. So all hosts are read side by side, and then all
//! are asked for what is to come.

mod choice;
mod edits;
mod evidence;
mod facts;
mod first_pod;
mod installation;
mod inventory;
mod kubelet;
mod readiness;
mod session;
mod target;
mod text;
mod tools;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use futures_util::future::join_all;

use crate::base::finding::Finding;
use crate::cluster::member::Name;
use crate::cluster::observation::Observation;
use crate::evidence::hosts::{HostFacts, Hosts, Supervisor};
use crate::machines::ssh::client::SshClient;
use crate::plan::host_settings::{ModelPeer, Wanted, data_dir, wal_dir};
use crate::topology::Topology;

use choice::Choice;
use evidence::Directories;
use installation::Installation;
use inventory::Inventory;
use session::Session;

pub(super) use installation::Template;
pub(super) use target::Target;
pub(super) use tools::Tool;

/// The facts of all hosts, and what `apply` needs besides.
#[derive(Clone, Default)]
pub(super) struct Gathered {
    pub hosts: Hosts,
    /// The manifest for each entry whose host has none.
    pub templates: BTreeMap<Name, Template>,
}

/// One member's host, as it is now.
pub(super) struct Probed<'a> {
    pub facts: HostFacts,
    target: Target,
    choice: Choice,
    inventory: Inventory<'a>,
}

/// Probes the hosts of all live members and all entries. The topology has its secrets.
pub(super) async fn gather(ssh: &SshClient, topology: &Topology, live: &Observation) -> Gathered {
    let mut targets = BTreeMap::<String, Vec<Target>>::new();
    for target in Target::all(topology, live) {
        targets.entry(target.host.clone()).or_default().push(target);
    }
    let inventories =
        join_all(targets.iter().map(|(host, targets)| read(ssh, host, targets))).await;
    let mut members =
        Members { topology, live, hosts: Hosts::default(), manifests: BTreeMap::new() };
    for (targets, inventory) in targets.values().zip(&inventories) {
        if let Ok(inventory) = inventory {
            members.add(inventory, targets);
        }
    }
    let rounds = targets.values().zip(inventories).map(async |(targets, mut inventory)| {
        let mut gathered = Gathered::default();
        for target in targets {
            let facts = match &mut inventory {
                Ok(inventory) => members.complete(inventory, target, &mut gathered.templates).await,
                Err(why) => Err(why.clone()),
            };
            gathered.hosts.0.push(target.site(facts));
        }
        gathered
    });
    let mut all = Gathered::default();
    for Gathered { hosts, templates } in join_all(rounds).await {
        all.hosts.0.extend(hosts.0);
        all.templates.extend(templates);
    }
    all
}

impl<'a> Probed<'a> {
    /// Finds one member on its host.
    pub(super) async fn find(
        ssh: &'a SshClient,
        target: Target,
        template: Option<&Template>,
    ) -> Result<Self, Finding> {
        let mut inventory = read(ssh, &target.host, std::slice::from_ref(&target)).await?;
        if let Some(template) = template {
            inventory.add_template(template.clone()).await?;
        }
        let choice = inventory.choose(&target, None);
        inventory.look_into([choice.directories.clone()]).await?;
        Ok(Self { facts: inventory.facts(&target, &choice), target, choice, inventory })
    }

    /// Adds what a start with these settings needs of this host alone.
    pub(super) async fn add_readiness(&mut self, wanted: &Wanted) -> Result<(), Finding> {
        let own = self.choice.installation.as_ref();
        self.inventory.add_readiness(&mut self.facts, own, wanted, &BTreeSet::new()).await
    }

    /// Whether the host has a kubelet and no trace of a member.
    pub(super) fn is_bare(&self) -> bool {
        self.target.supervisor.is_none() && self.inventory.awaits_a_pod()
    }
}

/// Takes the inventory of a host, with every directory that may be a target's.
async fn read<'a>(
    ssh: &'a SshClient,
    host: &str,
    targets: &[Target],
) -> Result<Inventory<'a>, Finding> {
    let units =
        targets.iter().filter_map(|it| it.supervisor.as_deref()).filter(|it| !it.starts_with('/'));
    let mut inventory = Inventory::take(Session::open(ssh, host)?, units.collect()).await?;
    let mut all: Vec<_> =
        inventory.installations.iter().flat_map(Installation::directories).collect();
    all.extend(targets.iter().flat_map(|target| inventory.candidates(target)));
    inventory.look_into(all).await?;
    Ok(inventory)
}

/// The installations on all hosts, which new members take after.
struct Members<'a> {
    topology: &'a Topology,
    live: &'a Observation,
    hosts: Hosts,
    /// The text of each manifest, by host and path.
    manifests: BTreeMap<(String, String), String>,
}

impl Members<'_> {
    fn add(&mut self, inventory: &Inventory<'_>, targets: &[Target]) {
        for target in targets {
            let choice = inventory.choose(target, None);
            self.hosts.0.push(target.site(Ok(inventory.facts(target, &choice))));
            if let Some(Installation::Pod { manifest, text, .. }) = choice.installation {
                self.manifests.insert((target.host.clone(), manifest), text);
            }
        }
    }

    /// All facts of a target.
    async fn complete(
        &self,
        inventory: &mut Inventory<'_>,
        target: &Target,
        templates: &mut BTreeMap<Name, Template>,
    ) -> Result<HostFacts, Finding> {
        let model = target
            .entry
            .as_ref()
            .and_then(|it| ModelPeer::choose(it, self.topology, self.live, &self.hosts));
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
        let mut choice =
            inventory.choose(target, model.as_ref().map(|model| &model.facts.supervisor));
        inventory.look_into([choice.directories.clone()]).await?;
        let mut facts = inventory.facts(target, &choice);
        let own = choice.installation.as_ref().filter(|_| is_first_pod);
        let defaults = own.and_then(|it| Some(it.stored()?.ok()?.values())).unwrap_or_default();
        facts.defaults.clone_from(&defaults);
        let job = target.job(&facts, self.live);
        let wanted = Wanted::new(&job, &facts, model.as_ref());
        let values = wanted.effective(&facts);
        if let Some(data) =
            data_dir(&values, &facts.supervisor).filter(|_| job.is_new() && facts.stored.is_some())
        {
            choice.directories = Directories { data, wal: wal_dir(&values, &facts.supervisor) };
            choice.is_guess = false;
            inventory.look_into([choice.directories.clone()]).await?;
            facts = HostFacts { defaults, ..inventory.facts(target, &choice) };
        }
        inventory
            .add_readiness(
                &mut facts,
                choice.installation.as_ref(),
                &wanted,
                &self.peers_of(target),
            )
            .await?;
        Ok(facts)
    }

    /// The peer's manifest as it would be on this host, if the peer is a static pod.
    fn template(&self, model: &ModelPeer<'_>, inventory: &Inventory<'_>) -> Option<Template> {
        let Supervisor::Kubelet(peer) = &model.facts.supervisor else { return None };
        let text = self.manifests.get(&(model.host.to_owned(), peer.manifest.clone()))?;
        let (peers_folder, name) = peer.manifest.rsplit_once('/')?;
        let folder = kubelet::folder(&inventory.kubelets, &inventory.files);
        Some(Template {
            manifest: format!("{}/{name}", folder.as_deref().unwrap_or(peers_folder)),
            text: model.renaming(&inventory.machine).apply_to_manifest(text),
        })
    }

    /// The `host:port` of the other members. Behind NAT, a host may be unable to reach its own.
    fn peers_of(&self, target: &Target) -> BTreeSet<&str> {
        let running = self.live.members.iter().filter(|member| member.health.may_run());
        // Without a quorum, the entries of members that are down are about to start.
        let is_down = |entry: &&crate::topology::MemberSpec| {
            self.live.standing().has_quorum()
                && self.live.members.iter().any(|it| {
                    !it.health.may_run() && it.name.is_some() && it.peer_urls == entry.peer_urls
                })
        };
        let entries = self.topology.members.iter().filter(|entry| !is_down(entry));
        let urls = running.map(|it| &it.peer_urls).chain(entries.map(|it| &it.peer_urls));
        let own = target
            .entry
            .iter()
            .map(|it| &it.peer_urls)
            .chain(target.member.iter().map(|it| &it.peer_urls));
        let own: Vec<_> = own.flatten().collect();
        urls.flatten()
            .filter(|url| !own.contains(url))
            .map(crate::base::url::Url::authority)
            .collect()
    }
}

impl fmt::Debug for Gathered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.hosts.fmt(f)
    }
}
