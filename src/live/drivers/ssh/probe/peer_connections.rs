//! Whether its peers have connected to a member that has just started.
//!
//! etcd's metrics cannot show that at once: a peer counts as active as soon as either end has connected, and a dropped
//! connection attempt takes 2 s to fail. The member's host knows which end has opened each connection.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use tokio::time::sleep;

use crate::base::url::Url;
use crate::live::drivers::ssh::SshDriver;
use crate::live::drivers::ssh::probe::session::{ProbeAnswer, ProbeSession};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::hosts::MemberSites;
use crate::plan::job::Job;

/// The number of raft streams that each peer opens. It sends nothing on them after its request.
const STREAMS: usize = 2;

/// How long a connection must be quiet, plus one round trip, to count as accepted. A peer that TLS or etcd rejects
/// tries again every 100 ms.
const QUIET: Duration = Duration::from_millis(150);

/// A connection that etcd has accepted on its peer port.
struct InboundPeerConnection {
    from: IpAddr,
    to: IpAddr,
    /// How much longer the connection must stay quiet to count as accepted.
    settles_in: Duration,
}

impl SshDriver {
    /// Whether every running peer has open raft streams to the member that a job has started. Also `false` if the host
    /// cannot tell: behind NAT or a proxy, or where members share an address.
    pub(in crate::live) async fn peers_have_connected(
        &self,
        start: &Job,
        live: &Observation,
    ) -> bool {
        let sites = &self.gathered.hosts;
        let Some(own) = start.live.as_ref().and_then(|own| live.member(own.id)) else {
            return false;
        };
        let Some(port) = own.peer_urls.first().and_then(Url::port) else { return false };
        let others = live.members.iter().filter(|it| it.id != own.id && it.health.may_run());
        let peers: Vec<_> = others.map(|peer| addresses(peer, sites)).collect();

        let session = ProbeSession::new(&self.client, &start.place().host);
        let ask = async || {
            let question = format!("ss -tnip state established sport = :{port}");
            settles_in(
                &inbound(&session.ask_one(question).await.ok()?),
                &addresses(own, sites),
                &peers,
            )
        };

        match ask().await {
            None => false,
            Some(Duration::ZERO) => true,
            Some(rest) => {
                sleep(rest.min(QUIET * 2)).await;
                ask().await == Some(Duration::ZERO)
            }
        }
    }
}

fn addresses(member: &LiveMember, sites: &MemberSites) -> BTreeSet<IpAddr> {
    let facts = sites.of_member(member.id).and_then(|site| site.facts().ok());
    let resolve = |host: String| {
        let known = facts.and_then(|facts| facts.resolved.get(&host).cloned());
        known.unwrap_or_else(|| [host].into())
    };
    let all = member.peer_urls.iter().map(Url::canonical_host).flat_map(resolve);
    all.filter_map(|address| address.parse().ok()).collect()
}

/// Returns the time until every peer's raft streams count as accepted, or `None` if a stream is missing.
fn settles_in(
    connections: &[InboundPeerConnection],
    own: &BTreeSet<IpAddr>,
    peers: &[BTreeSet<IpAddr>],
) -> Option<Duration> {
    let is_shared =
        |address| peers.iter().chain([own]).filter(|it| it.contains(address)).count() > 1;
    let of_peer = |peer: &BTreeSet<IpAddr>| {
        let streams = connections
            .iter()
            .filter(|it| own.contains(&it.to) && peer.contains(&it.from) && !is_shared(&it.from));
        let mut times: Vec<_> = streams.map(|it| it.settles_in).collect();
        times.sort_unstable();
        times.get(STREAMS - 1).copied()
    };

    peers.iter().map(of_peer).collect::<Option<Vec<_>>>()?.into_iter().max()
}

/// Parses the connections that etcd has accepted from the output of `ss`, which prints two lines for each socket.
fn inbound(ProbeAnswer(answer): &ProbeAnswer) -> Vec<InboundPeerConnection> {
    let address = |socket: &str| {
        let address: IpAddr = socket.rsplit_once(':')?.0.trim_matches(['[', ']']).parse().ok()?;
        Some(address.to_canonical())
    };
    let connection = |(line, details): (&str, &str)| {
        let ["0", _, to, from, owner] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return None;
        };
        let time = |name| {
            let value = details.split_whitespace().find_map(|word| word.strip_prefix(name))?;
            value.split(['.', '/']).next()?.parse().ok().map(Duration::from_millis)
        };
        let settles_in =
            (QUIET + time("rtt:")?).saturating_sub(time("lastrcv:").unwrap_or_default());
        // A filter that lets only the TCP handshake through leaves a connection that has carried nothing.
        let is_served = owner.starts_with("users:((\"etcd") && details.contains(" bytes_acked:");
        is_served.then_some(InboundPeerConnection {
            from: address(from)?,
            to: address(to)?,
            settles_in,
        })
    };

    answer.lines().zip(answer.lines().skip(1)).filter_map(connection).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_peer_needs_two_quiet_streams_from_an_address_of_its_own() {
        let stream = |from: u8, quiet: u32| {
            format!(
                "0 0 [::ffff:10.0.0.1]:2380 [::ffff:10.0.0.{from}]:4711 users:((\"etcd\",pid=7,fd=9))\n\
                 \t cubic rtt:10.5/4.2 bytes_acked:1500 lastrcv:{quiet} minrtt:0.1\n"
            )
        };
        let wait = |last: &str, peers: &[u8]| {
            let host = |number: &u8| BTreeSet::from([IpAddr::from([10, 0, 0, *number])]);
            let seen = inbound(&ProbeAnswer(stream(2, 900).repeat(4) + &stream(3, 900) + last));
            let peers: Vec<_> = peers.iter().map(host).collect();
            settles_in(&seen, &host(&1), &peers).map(|rest| rest.as_millis())
        };
        let good = stream(3, 900);
        assert_eq!(wait(&good, &[2, 3]), Some(0));
        assert_eq!(wait(&stream(3, 60), &[2, 3]), Some(100));
        assert_eq!([wait("", &[2, 3]), wait(&good, &[2, 2]), wait(&good, &[])], [None; 3]);
        for (right, wrong) in [("etcd", "socat"), ("0.1]", "0.9]"), ("bytes_acked:1500", "")] {
            assert_eq!(wait(&good.replace(right, wrong), &[2, 3]), None, "{wrong}");
        }
    }
}
