//! What the simulated world and the real one must agree on.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use etcdplan::internal::Role;

use crate::story::{Entry, File};
use crate::world::{NETWORK, World};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// The minor version on each host that runs etcd.
    pub running: BTreeMap<u8, u16>,
    /// The hosts whose etcd has a leader.
    pub serving: BTreeSet<u8>,
    pub drained: BTreeSet<String>,
    /// Only a leader can tell this and the rest.
    pub members: BTreeSet<Listed>,
    pub version: Option<u16>,
    pub has_alarm: Option<bool>,
}

/// A member, without what differs between the worlds: its id, and the network of its addresses.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listed {
    /// Empty until it has started.
    pub name: String,
    /// `2:2380`
    peer: String,
    client: String,
    is_learner: bool,
}

impl Listed {
    pub fn new(name: &str, peer_url: &str, client_url: &str, is_learner: bool) -> Self {
        let end = |url: &str| url.rsplit('.').next().unwrap().to_owned();
        Self { name: name.to_owned(), peer: end(peer_url), client: end(client_url), is_learner }
    }

    fn wanted(entry: Entry) -> Self {
        let (peer, client) = (entry.peer_url(NETWORK), entry.client_url(NETWORK));
        Self::new(&entry.name(), &peer, &client, entry.is_learner)
    }

    pub fn host(&self) -> u8 {
        self.peer.split(':').next().unwrap().parse().unwrap()
    }
}

impl State {
    pub fn simulated(world: &World) -> Self {
        let (hosts, replica) = (|| world.hosts.iter(), world.leading());
        let members = replica.iter().flat_map(|replica| &replica.members).map(|member| {
            let (peer, client) = (member.peer_urls.to_string(), member.client_urls.to_string());
            let name = member.name.as_deref().unwrap_or_default();
            Listed::new(name, &peer, &client, member.role == Role::Learner)
        });
        Self {
            running: hosts()
                .filter_map(|(number, host)| Some((*number, host.process.as_ref()?.minor)))
                .collect(),
            serving: hosts().filter_map(|(number, host)| host.leader().map(|_| *number)).collect(),
            drained: world.drained.iter().map(ToString::to_string).collect(),
            members: members.collect(),
            version: replica.map(|replica| replica.version),
            has_alarm: replica.map(|replica| replica.has_alarm),
        }
    }

    /// How this falls short of a file. A member may be down, since a plan need not touch it. A learner may stay
    /// drained, since it takes no clients.
    pub fn misses(&self, file: &File) -> Option<&'static str> {
        let is_listed = |entry: &Entry| {
            let wanted = Listed::wanted(*entry);
            self.members.iter().any(|member| {
                // Only a member that runs publishes its name and its client URLs.
                let is_down = !self.serving.contains(&entry.host);
                *member == wanted
                    || is_down
                        && (&member.peer, member.is_learner) == (&wanted.peer, wanted.is_learner)
            })
        };
        let serving = || file.members.iter().filter(|entry| self.serving.contains(&entry.host));
        if self.members.len() != file.members.len() || !file.members.iter().all(is_listed) {
            Some("the members differ from the file")
        } else if serving().any(|entry| self.running[&entry.host] != file.minor) {
            Some("a member runs a different version")
        } else if serving().any(|entry| !entry.is_learner && self.drained.contains(&entry.name())) {
            Some("a voter that serves is drained")
        } else {
            None
        }
    }
}

impl fmt::Debug for Listed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = if self.is_learner { "/learner" } else { "" };
        write!(f, "{}@{},{}{role}", self.name, self.peer, self.client)
    }
}
