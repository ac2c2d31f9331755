//! The members of a cluster that does not answer, as the data and the settings on its hosts list them.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::base::url::{Scheme, Url, Urls};
use crate::model::cluster::member::{ClusterId, MemberId, first_member};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::etcd_config::{InitialCluster, SettingName, SettingValues, urls};
use crate::model::evidence::hosts::{MemberSites, WalOwner};

/// The member lists in one host's database and settings.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredMembers {
    pub host: String,
    pub settings: SettingValues,
    pub owner: Option<WalOwner>,
    /// The index of the last log entry applied to the host's database.
    pub index: u64,
    pub in_database: Vec<LiveMember>,
    pub removed: BTreeSet<MemberId>,
}

/// The stored member lists of all hosts that were read.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredCluster(pub Vec<StoredMembers>);

impl StoredMembers {
    /// Identifies the member that runs on this host, from its settings and its database.
    pub(crate) fn own(&self) -> Option<LiveMember> {
        let name = self.settings.get(&SettingName::NAME).map(|name| name.as_str().into());
        let in_database =
            self.in_database.iter().find(|own| Some(own.id) == self.owner.map(|it| it.member));
        let (listed, urls) = (self.in_settings(), InitialCluster::new(&self.settings).peer_urls);
        let is_here = |member: &&LiveMember| urls.iter().any(|it| it.shares_any(&member.peer_urls));
        let named = || listed.iter().filter(|own| own.name == name);
        // Before its first start, a member's name may be shared or wrong.
        let by_url = listed.iter().find(is_here).filter(|_| in_database.is_none());
        let own = named().find(is_here).or(by_url).or(named().next()).or(in_database)?.clone();

        let advertised = advertised_client_urls(&self.settings);
        // The data may be a copy of a peer's.
        let at_url =
            in_database.and(self.in_database.iter().find(|it| it.peer_urls == own.peer_urls));

        Some(LiveMember {
            id: at_url.map(|it| it.id).or(self.owner.map(|it| it.member)).unwrap_or(own.id),
            name: name.or(own.name),
            client_urls: if advertised.is_empty() { own.client_urls } else { advertised },
            ..own
        })
    }

    /// Returns the members in `ETCD_INITIAL_CLUSTER`, with the ids that a bootstrap gives them.
    pub(crate) fn in_settings(&self) -> Vec<LiveMember> {
        let initial = InitialCluster::new(&self.settings);
        let members = initial.members().into_iter().map(|(name, peer_urls)| {
            let (id, _) = first_member(&peer_urls, &initial.token);
            LiveMember { id, name: Some(name.into()), peer_urls, ..LiveMember::default() }
        });
        members.collect()
    }
}

impl MemberSites {
    /// Finds members besides the `known` ones that may be on the other side of a split.
    ///
    /// They come from the databases of split-off sites, and from the initial cluster of a member with
    /// `force-new-cluster`.
    pub(crate) fn members_beyond(&self, known: &[LiveMember]) -> Vec<LiveMember> {
        let stored = self.0.iter().filter_map(|site| {
            let facts = site.facts().ok()?;
            let history = site.history()?;
            let is_apart = self.0.iter().any(|other| other.is_apart_from(site, known));

            let mut members = StoredMembers::default();
            if facts.is_forced() {
                members.settings = facts.settings().unwrap_or_default();
            }
            if is_apart || known.is_empty() {
                members.in_database = history.members.iter().map(LiveMember::from).collect();
            }
            Some(members)
        });

        let mut all = StoredCluster(stored.collect()).candidates();
        // A restore without flags lists its member at localhost.
        all.retain(|it| {
            let is_new = |own: &LiveMember| {
                own.id != it.id
                    && !own.peer_urls.shares_host(&it.peer_urls)
                    && !own.client_urls.shares_any(&it.client_urls)
            };
            known.iter().all(is_new) && !it.peer_urls.iter().any(Url::is_localhost)
        });
        all
    }
}

/// Returns the valid client URLs in a member's settings.
pub(crate) fn advertised_client_urls(settings: &SettingValues) -> Urls {
    urls(settings, &SettingName::ADVERTISE_CLIENT_URLS).valid().collect()
}

impl StoredCluster {
    /// Returns every member that any host names, even in a stale list: any of them may be alive.
    pub(crate) fn candidates(&self) -> Vec<LiveMember> {
        let others = self.0.iter().flat_map(|own| [own.in_database.clone(), own.in_settings()]);
        self.completed(self.in_databases().chain(others.flatten()))
    }

    /// Builds an observation of the members that some database of the cluster lists and none has removed. Without a
    /// database, it uses `candidates`.
    pub(crate) fn observation(&self) -> Observation {
        let listed = self.completed(self.in_databases());
        let members = if listed.is_empty() { self.candidates() } else { listed };
        Observation { cluster_id: self.id().unwrap_or_default(), members, ..Observation::default() }
    }

    /// Describes where the member list of `observation` comes from.
    pub(crate) fn source(&self) -> String {
        let (kind, hosts) = match self.databases() {
            databases if databases.is_empty() => ("settings", self.0.iter().collect()),
            databases => ("data", databases),
        };
        let hosts: BTreeSet<_> = hosts.iter().map(|own| own.host.as_str()).collect();
        format!("the {kind} on `{}`", Vec::from_iter(hosts).join("`, `"))
    }

    fn id(&self) -> Option<ClusterId> {
        let owners: Vec<_> = self.0.iter().filter_map(|own| own.owner).collect();
        WalOwner::commonest_cluster(&owners).map(|(id, _)| id)
    }

    /// The hosts with a member list of the cluster, the most recent first.
    fn databases(&self) -> Vec<&StoredMembers> {
        let has_list = |own: &&StoredMembers| {
            own.owner.map(|owner| owner.cluster) == self.id() && !own.in_database.is_empty()
        };
        let mut all: Vec<_> = self.0.iter().filter(has_list).collect();
        all.sort_by_key(|own| Reverse(own.index));
        all
    }

    /// Returns the members that some database lists and none has removed, with duplicates.
    fn in_databases(&self) -> impl Iterator<Item = LiveMember> {
        let databases = self.databases();
        let removed: BTreeSet<_> = databases.iter().flat_map(|own| own.removed.clone()).collect();
        let all = databases.into_iter().flat_map(|own| own.in_database.clone());
        all.filter(move |member| !removed.contains(&member.id))
    }

    /// Removes duplicate members, and fills in the names and client URLs that the databases of some releases lack.
    ///
    /// They are taken from the settings. Failing that, a client URL is guessed from that of the first host.
    fn completed(&self, all: impl Iterator<Item = LiveMember>) -> Vec<LiveMember> {
        let owns: Vec<_> = self.0.iter().filter_map(StoredMembers::own).collect();
        let named: Vec<_> = self.0.iter().flat_map(StoredMembers::in_settings).collect();
        let usual = owns.iter().flat_map(|own| &own.client_urls).find(|url| !url.is_socket());

        let mut members = Vec::<LiveMember>::new();
        for mut member in all {
            let is_same = |other: &&LiveMember| {
                other.id == member.id || other.peer_urls.shares_any(&member.peer_urls)
            };
            let Some(peer) = member.peer_urls.first() else { continue };
            if members.iter().any(|other| is_same(&other)) {
                continue;
            }

            let known = owns.iter().chain(&named).find(is_same);
            if member.client_urls.is_empty() {
                let default = Url::observed("http://127.0.0.1:2379")
                    .with_scheme(peer.scheme().unwrap_or(Scheme::Http));
                let guess = [usual.unwrap_or(&default).on_host(peer.host())].into_iter().collect();
                let own = known.map(|known| known.client_urls.clone());
                member.client_urls = own.filter(|urls| !urls.is_empty()).unwrap_or(guess);
            }

            member.name = member.name.or(known.and_then(|known| known.name.clone()));
            members.push(member);
        }
        members
    }
}
