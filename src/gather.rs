//! Gathers the evidence that a plan is made from. `planner/plan_or_fetch.rs` then judges it, without any I/O.

pub(crate) mod hosts;
pub(crate) mod left_undone;
pub(crate) mod look;
pub(crate) mod lost_members;
mod outage;
pub(crate) mod planning;
pub(crate) mod recovery;
pub(crate) mod remains;
pub(crate) mod status;
pub(crate) mod unfinished;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use futures_util::future::{OptionFuture, join_all};

use crate::base::finding::Finding;
use crate::base::url::Url;
use crate::live::backend::records::{installs, last_apply, out_of_service};
use crate::live::backend::{Etcd, HostOperations};
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::features::Features;
use crate::model::evidence::hosts::{MemberSites, ProbeScope};
use crate::model::evidence::originals::HostSettings;
use crate::model::evidence::recording::{Evidence, Recording};
use crate::model::topology::{Hook, Topology, TopologyFile};
use crate::plan::diff::pair::fits;
use crate::plan::job::Job;
use crate::planner::progress::interrupted_move;

use look::{explain_silence, is_no_answer, look};

/// A topology file, and the hosts that it names.
pub(crate) struct TopologyWithHosts<'a, H> {
    pub topology: &'a TopologyFile,
    pub hosts: &'a H,
}

/// Observes the cluster, and gathers the evidence that every plan needs.
pub(crate) async fn recording(
    file: Option<TopologyWithHosts<'_, impl HostOperations>>,
    cluster: &impl Etcd,
) -> Result<Recording, Vec<Finding>> {
    let file = file.as_ref();
    let topology: Option<&Topology> = file.map(|file| &**file.topology);
    let began = cluster.now();
    let mut live = match look(cluster).await {
        Ok(live) => live,
        Err(why) => {
            let why = explain_silence(why, topology, cluster).await;
            return look_during_move(file.map(|file| file.hosts), why).await;
        }
    };

    let certificates = cluster.certificates(&live, topology, cluster.now().saturating_sub(began));
    // A driver that probes the hosts sees their listeners, and names the programs.
    let unprobed = file.filter(|file| !file.topology.driver.capabilities().probes_hosts);
    let listening =
        OptionFuture::from(unprobed.map(|file| listening(file.topology, &live, cluster)));
    let (certificates, data, listening, installs, record) = tokio::join!(
        certificates,
        cluster.compare(&live),
        listening,
        installs::read(cluster, &live),
        last_apply::read_with_intent(cluster, &live),
    );

    let has_hook = |hook| file.is_some_and(|file| file.topology.hooks.program(hook).is_some());
    let mut checks = Vec::new();
    if topology.is_some_and(Topology::can_install)
        && let Err(unread) = &installs
    {
        checks.push(unread.clone());
    }

    let evidence = Evidence {
        checks,
        databases: cluster.databases(),
        broken_links: cluster.broken_links(),
        data,
        certificates,
        installs: installs.unwrap_or_default().unproven(&live),
        listening: listening.unwrap_or_default(),
        removed_corrupt: cluster.removed_corrupt(&live).await,
        needs_admin_certificate: topology.is_some_and(|it| it.tls.is_some() && !it.has_admin())
            && cluster.needs_admin_certificate().await,
        local_settings: file.map_or_default(|file| local_settings(file, &live)),
        out_of_service: if has_hook(Hook::AfterStart) {
            out_of_service::read(cluster, &live).await
        } else {
            BTreeSet::new()
        },
        features: match file.and_then(|file| file.topology.cluster.version) {
            Some(version) => cluster.features(&live, version).await,
            None => Features::default(),
        },
        ..record?.into_evidence(&live)
    };

    live.addresses = resolve_host_names(&live.members, topology, cluster).await;

    let mut recording = Recording { live, evidence };
    if let Some(file) = file
        && interrupted_move::needs_hosts(&recording, file.topology)
    {
        recording.evidence.hosts = host_facts(file.hosts, &recording, &ProbeScope::Whole).await;
    }
    Ok(recording)
}

/// Returns the addresses of all host names, because two names may point to one machine.
async fn resolve_host_names(
    members: &[LiveMember],
    topology: Option<&Topology>,
    cluster: &impl Etcd,
) -> BTreeMap<String, BTreeSet<String>> {
    let mut names: BTreeSet<String> = BTreeSet::new();
    for member in members {
        names.extend(member.peer_urls.iter().chain(&member.client_urls).map(Url::canonical_host));
    }
    if let Some(topology) = topology {
        for entry in &topology.members {
            names.extend(entry.peer_urls.iter().chain(&entry.client_urls).map(Url::canonical_host));
        }
    }

    let names = names.into_iter().filter(|host| host.parse::<IpAddr>().is_err());
    let answers = join_all(names.map(async |name| {
        let found = cluster.resolve(&name).await?;
        Some((name, found))
    }));
    answers.await.into_iter().flatten().collect()
}

/// The settings of the members that run on this machine.
fn local_settings(
    file: &TopologyWithHosts<'_, impl HostOperations>,
    live: &Observation,
) -> BTreeMap<MemberId, HostSettings> {
    let mut all = BTreeMap::new();
    for entry in &file.topology.members {
        for member in live.members.iter().filter(|member| fits(entry, member)) {
            let job = Job { live: Some(member.clone()), ..Job::at_home(entry) };
            all.extend(file.hosts.local_settings(&job).map(|settings| (member.id, settings)));
        }
    }
    all
}

/// Returns the recording that a move of the only voter saved on its new host, because no member answers during that
/// move. Fails with `why` if there is none.
async fn look_during_move(
    hosts: Option<&impl HostOperations>,
    why: Vec<Finding>,
) -> Result<Recording, Vec<Finding>> {
    let Some(hosts) = hosts else { return Err(why) };
    if !is_no_answer(&why) {
        return Err(why);
    }

    let mut recording = match hosts.recorded_outage().await {
        Ok(recorded) => recorded.ok_or(why)?,
        Err(unread) => return Err([why, vec![unread]].concat()),
    };
    let evidence = &mut recording.evidence;
    if let Some(intent) = &evidence.intent {
        (evidence.settings, evidence.originals) =
            (intent.settings.clone(), intent.originals.clone());
    }
    Ok(recording)
}

/// Reads the facts of all hosts that a plan may work on. Returns `None` if the file's driver cannot read hosts.
pub(crate) async fn host_facts(
    hosts: &impl HostOperations,
    now: &Recording,
    scope: &ProbeScope,
) -> Option<MemberSites> {
    hosts
        .facts(&interrupted_move::members_on_hosts(now), &now.evidence.recorded_settings(), scope)
        .await
}

/// Returns the URLs of new members at which something already accepts connections. URLs of live members and shared
/// services are skipped.
async fn listening(topology: &Topology, live: &Observation, cluster: &impl Etcd) -> Vec<Url> {
    let services = topology.services();
    let live_urls = || {
        live.members.iter().flat_map(|member| member.peer_urls.iter().chain(&member.client_urls))
    };

    let mut new_urls: Vec<&Url> = Vec::new();
    for entry in &topology.members {
        let is_member = live_urls().any(|url| entry.peer_urls.iter().any(|own| own.is_at(url)));
        if !is_member {
            new_urls.extend(entry.peer_urls.iter().chain(&entry.client_urls));
        }
    }
    new_urls.retain(|url| !services.contains(url) && !live_urls().any(|taken| taken.is_at(url)));

    let attempts = new_urls
        .into_iter()
        .map(async |url| cluster.accepts_connections(url).await.then(|| url.clone()));
    join_all(attempts).await.into_iter().flatten().collect()
}
