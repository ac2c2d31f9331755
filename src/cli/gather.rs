//! Gathers the evidence that a plan is made from. `plan/make.rs` then judges it, without any I/O.

pub(super) mod remains;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use futures_util::future::{OptionFuture, join_all};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, timeout};

use crate::base::finding::{Finding, code};
use crate::base::url::Url;
use crate::cli::file::Wanted;
use crate::cli::look::look;
use crate::cluster::member::Health;
use crate::cluster::observation::{LiveMember, Observation};
use crate::etcd::Cluster;
use crate::evidence::features::Features;
use crate::evidence::hosts::Hosts;
use crate::evidence::recording::{Evidence, Recording};
use crate::machines::Machines;
use crate::plan::progress::interrupted_move;
use crate::plan::request::ChangeRequest;
use crate::topology::{Hook, MemberSpec, Topology};

/// An observation with its evidence. Host names are resolved too, because two names may point to one machine.
pub(super) async fn recording(
    file: Option<(&Wanted, &Machines)>,
    cluster: &Cluster,
) -> Result<Recording, Vec<Finding>> {
    let (wanted, machines) = file.unzip();
    let began = Instant::now();
    let live = match look(cluster).await {
        Ok(live) => live,
        Err(why) => return look_during_move(machines, why).await,
    };
    let certificates =
        cluster.certificates(&live, wanted.map(|wanted| &wanted.topology), began.elapsed());
    // A driver that probes the hosts sees their listeners, and names the programs.
    let unprobed = wanted.filter(|wanted| !wanted.topology.driver.capabilities().probes_hosts);
    let listening = OptionFuture::from(unprobed.map(|wanted| listening(&wanted.topology, &live)));
    let (certificates, data, listening) =
        tokio::join!(certificates, cluster.compare(&live), listening);
    let evidence = Evidence {
        databases: cluster.databases(),
        data,
        certificates,
        listening: listening.unwrap_or_default(),
        removed_corrupt: cluster.removed_corrupt(&live).await,
        intent: cluster.intent(&live).await?,
        out_of_service: match wanted
            .filter(|wanted| wanted.hooks.program(Hook::AfterStart).is_some())
        {
            Some(_) => cluster.out_of_service(&live).await,
            None => BTreeSet::new(),
        },
        features: match wanted.and_then(|wanted| wanted.topology.cluster.version) {
            Some(version) => cluster.features(&live, version).await,
            None => Features::default(),
        },
        ..Evidence::default()
    };
    let entries = wanted.iter().flat_map(|wanted| &wanted.topology.members);
    let entries = entries.flat_map(|member| [&member.peer_urls, &member.client_urls]);
    let urls = live.members.iter().flat_map(|member| [&member.peer_urls, &member.client_urls]);
    let names: BTreeSet<_> = urls.chain(entries).flatten().map(Url::canonical_host).collect();
    let names = names.into_iter().filter(|host| host.parse::<IpAddr>().is_err());
    let answers = join_all(names.map(async |name| {
        let found = timeout(Duration::from_secs(3), lookup_host((&*name, 0))).await.ok()?.ok()?;
        let found = found.map(|found| found.ip().to_canonical().to_string()).collect();
        Some((name, found))
    }));
    let addresses = answers.await.into_iter().flatten().collect();
    let mut now = Recording { live: Observation { addresses, ..live }, evidence };
    if let Some((_, machines)) =
        file.filter(|(wanted, _)| interrupted_move::needs_hosts(&now, &wanted.topology))
    {
        now.evidence.hosts = hosts(machines, &now).await;
    }
    Ok(now)
}

/// No member answers while the only voter is down for a move. The last observation is then read from its new host.
async fn look_during_move(
    machines: Option<&Machines>,
    why: Vec<Finding>,
) -> Result<Recording, Vec<Finding>> {
    let is_silent = why.iter().all(|finding| finding.code == code::NO_ANSWER);
    let Some(machines) = machines.filter(|_| is_silent) else { return Err(why) };
    match Box::pin(machines.recorded_outage()).await {
        Ok(recorded) => recorded.ok_or(why),
        Err(unread) => Err([why, vec![unread]].concat()),
    }
}

/// The facts of all hosts that a plan may work on. `None`: the file's driver cannot see them.
pub(super) async fn hosts(machines: &Machines, now: &Recording) -> Option<Hosts> {
    machines.host_facts(&interrupted_move::members_on_hosts(now)).await
}

/// Whether a plan needs the members' hashes. A run that finds a difference by hashes advises `--trust` and
/// `--replace`, so a plan with these flags must find that difference too.
pub(super) fn needs_hashes(asked: &ChangeRequest, live: &Observation) -> bool {
    let is_replaced = |member: &LiveMember| {
        member.health == Health::Healthy && asked.members.replace.contains(&*member.to_string())
    };
    asked.trust.is_some() || live.members.iter().any(is_replaced)
}

/// The URLs of the file at which something accepts connections, although no live member has them.
pub(super) async fn listening(topology: &Topology, live: &Observation) -> Vec<Url> {
    let services = topology.services();
    let listed = || {
        live.members.iter().flat_map(|member| member.peer_urls.iter().chain(&member.client_urls))
    };
    let is_new =
        |entry: &&MemberSpec| !listed().any(|url| entry.peer_urls.iter().any(|own| own.is_at(url)));
    let own = topology
        .members
        .iter()
        .filter(is_new)
        .flat_map(|entry| entry.peer_urls.iter().chain(&entry.client_urls));
    let is_free = |url: &&Url| !services.contains(url) && !listed().any(|taken| taken.is_at(url));
    let attempts = own.filter(is_free).map(async |url| {
        let connection = TcpStream::connect((url.host(), url.port()?));
        timeout(Duration::from_secs(1), connection).await.ok()?.ok().map(|_| url.clone())
    });
    join_all(attempts).await.into_iter().flatten().collect()
}
