//! Reports connections that the members reject: from members of another cluster, and from clients without a valid
//! certificate.

use std::collections::BTreeSet;

use super::{DiagnosedHost, OutageContext};
use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::base::text::listed;
use crate::base::url::{Url, is_localhost};
use crate::model::cluster::member::{ClusterId, MemberId};
use crate::model::evidence::etcd_log::RejectedCallers;
use crate::model::evidence::hosts::EtcdStarter;

/// The most rejected clients to list. A whole fleet of clients may be rejected for one reason.
const SHOWN_CLIENTS: usize = 5;

impl OutageContext<'_> {
    /// Reports members of another cluster that call this one, as when lost hosts boot after a recovery. Skips hosts
    /// that were read, because they get their own incident.
    pub(super) fn foreign_members(&self) -> Option<Finding> {
        let is_unseen = |(cluster, member): &&(ClusterId, Option<MemberId>)| {
            let mut owners = self.places.iter().filter_map(|place| place.site.owner());
            !owners.any(|it| it.cluster == *cluster && member.is_none_or(|id| id == it.member))
        };

        let (mut called, mut lines, mut hosts) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
        for (place, callers) in self.callers() {
            for (cluster, member) in callers.foreign.iter().filter(is_unseen) {
                let who = member.map_or("a member".to_owned(), |id| format!("member {id}"));
                lines.insert(format!("{who} of cluster {cluster} has just called"));
                hosts.extend(callers.connected.iter().filter(|host| !self.is_of_member(host)));
                called.push(place);
            }
        }
        called.dedup_by_key(|place| &place.name);

        let stop =
            match called.first()?.facts()?.supervisor.starter() {
                Some(EtcdStarter::Manifest(file)) => Hint::default()
                    .run_on_host(shell_words::join(["sudo", "mv", &file, "/root/old-etcd.yaml"])),
                Some(starter) => starter.how_to_disable(),
                None => Hint::default().on_host(),
            };
        let stop = Hint {
            step: stop.step,
            ..Hint::when("if it is the old cluster from before a recovery")
        };

        let whereabouts = if hosts.is_empty() {
            "etcd does not log their addresses: look on the hosts of former members".to_owned()
        } else {
            let hosts = listed(hosts.iter().map(|host| format!("`{host}`")));
            format!("by the connections to the peer port, that cluster probably runs on {hosts}")
        };
        let names = listed(called.iter().map(|place| &place.name));
        Code::ForeignPeerTraffic
            .problem(format!("members of another cluster are calling {names}"))
            .details(lines)
            .detail(whereabouts)
            .detail(
                "with a quorum of its own, that cluster accepts writes that this one never gets",
            )
            .help(stop.say("stop etcd permanently").at("each of its hosts"))
            .help(format!(
                "if that cluster is meant to run, remove the address of {names} from its members"
            ))
            .into()
    }

    pub(super) fn rejected_clients(&self) -> Option<Finding> {
        let mut lines = Vec::new();
        for (place, callers) in self.callers().filter(|(place, _)| place.serves()) {
            // The API server has a finding of its own.
            let is_told = place.probed.is_some_and(|(it, _)| it.api_certificate_fault().is_some());
            let others =
                callers.rejected.iter().filter(|(host, _)| !(is_told && is_localhost(host)));
            lines.extend(others.map(|(host, why)| {
                format!("{} has rejected `{host}`: {}", place.name, why.as_str())
            }));
        }

        if lines.is_empty() {
            return None;
        }
        Code::EtcdRejectsClients
            .warning("etcd has rejected clients in the last two minutes")
            .details(lines.into_iter().take(SHOWN_CLIENTS))
            .help("if they are yours, give them a valid certificate from a CA that etcd trusts")
            .into()
    }

    /// Returns each host with this cluster's data, together with the peers and clients that its etcd has rejected.
    fn callers(&self) -> impl Iterator<Item = (&DiagnosedHost<'_>, &RejectedCallers)> {
        let own =
            self.places.iter().filter(|it| it.site.owner().map(|it| it.cluster) == self.cluster);
        own.filter_map(|place| Some((place, &place.probed?.1.callers)))
    }

    /// Whether an address is localhost, or belongs to a member's host.
    fn is_of_member(&self, address: &str) -> bool {
        let machines = self.callers().filter_map(|(place, _)| Some(&place.facts()?.machine));
        let on_hosts = machines.flat_map(|machine| machine.addresses.values().flatten().cloned());
        let listed = self.members.iter().flat_map(|it| &it.peer_urls).map(Url::canonical_host);
        is_localhost(address) || on_hosts.chain(listed).any(|own| own == address)
    }
}
