//! The `members` and `host` sections: each member, and the machine that it runs on.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::secret_digest::SecretDigest;
use crate::base::url::{Url, Urls};
use crate::model::cluster::member::{MemberId, Name, Role};
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::DataLocation;
use crate::model::topology::{Topology, legacy_keys};

/// Defaults for every member's host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct HostDefaults {
    /// The data directory: etcd's --data-dir.
    pub data_dir: Option<String>,
    /// The directory of the write-ahead log: etcd's --wal-dir.
    pub wal_dir: Option<String>,
    /// The systemd unit that runs etcd.
    pub unit: Option<String>,
    /// Whether etcdplan writes etcd's settings, or only checks them.
    pub settings: SettingsPolicy,
    /// Extra environment variables for etcd.
    #[schemars(extend("additionalProperties" = { "type": ["string", "number", "boolean"] }))]
    pub env: BTreeMap<String, String>,
    /// Values for the driver's programs: `ETCDPLAN_VAR_<NAME>`.
    pub vars: BTreeMap<String, String>,
}

/// Who writes the settings that etcd is started with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum SettingsPolicy {
    /// etcdplan writes each member's settings, such as its name, its URLs and `host.env`.
    #[default]
    Write,
    /// Another tool, such as Ansible or Puppet, writes the settings; etcdplan reports those that are missing.
    Check,
}

/// A member that the cluster should have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MemberSpec {
    /// The member's name: etcd's --name.
    pub name: Name,
    /// The URLs at which the other members reach this member.
    #[serde(rename = "peerURLs")]
    pub peer_urls: Urls,
    /// The URLs at which clients reach this member.
    #[serde(rename = "clientURLs")]
    pub client_urls: Urls,
    /// The member's failure domain, such as an availability zone or a rack.
    pub zone: Option<String>,
    /// Whether the member is a voter or a permanent learner.
    #[serde(default)]
    pub role: Role,
    /// Pins this entry to a member id: 16 hex digits.
    pub id: Option<MemberId>,
    /// What happens to the member's data when its address changes.
    #[serde(default)]
    pub data: DataPolicy,
    /// Refuse to replace or demote this member, or to destroy its cluster. Deleting the whole entry still removes the
    /// member.
    #[serde(default)]
    pub protect: bool,
    /// The machine that the member runs on.
    #[serde(default)]
    pub host: Host,
}

/// A member's machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Host {
    /// The address at which the driver reaches the machine; default: the host of the first peer URL.
    pub address: String,
    /// The data directory: etcd's --data-dir.
    pub data_dir: Option<String>,
    /// The directory of the write-ahead log: etcd's --wal-dir.
    pub wal_dir: Option<String>,
    /// The systemd unit that runs etcd.
    pub unit: Option<String>,
    /// etcd's --listen-peer-urls; default: the peer URLs. A list closes all other listeners except those on loopback.
    #[serde(rename = "listenPeerURLs")]
    pub listen_peer_urls: Urls,
    /// etcd's --listen-client-urls; default: the member's own client URLs. A list closes all other listeners except
    /// those on loopback and Unix sockets.
    #[serde(rename = "listenClientURLs")]
    pub listen_client_urls: Urls,
    /// The variables of the listen URLs that the file lists, although they only repeat the default. They are left out
    /// of the topology's digest, so a plan stores them in `requires`.
    #[serde(skip)]
    pub listed_defaults: BTreeSet<String>,
    /// Extra environment variables for etcd.
    #[schemars(extend("additionalProperties" = { "type": ["string", "number", "boolean"] }))]
    pub env: BTreeMap<String, String>,
    /// Values for the driver's programs: `ETCDPLAN_VAR_<NAME>`.
    pub vars: BTreeMap<String, String>,
    /// The digest of each secret in `env`, once its value is withheld. Plans store them in `requires`.
    #[serde(skip)]
    pub secret_digests: BTreeMap<String, SecretDigest>,
    /// Whether the file has a `tls` section, which gives a member without TLS its settings.
    #[serde(skip)]
    pub has_tls_section: bool,
}

/// The digests of the secrets in `host.env`, by member and variable.
pub(crate) type SecretDigests = BTreeMap<Name, BTreeMap<String, SecretDigest>>;

impl Topology {
    /// Returns the digests of all members' secret settings. A member without secrets is left out.
    pub(crate) fn secret_digests(&self) -> SecretDigests {
        let members = self.members.iter().filter(|entry| !entry.host.secret_digests.is_empty());
        members.map(|entry| (entry.name.clone(), entry.host.secret_digests.clone())).collect()
    }
}

/// What happens to a member's data when its address changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = legacy_keys::data_schema)]
pub enum DataPolicy {
    /// A new, empty member replaces the old one, with a warning if the database is larger than `policy.copyDataAbove`.
    #[default]
    Auto,
    /// The driver copies the data; the member keeps its id.
    Copy,
    /// The data is already there: the host got a new address, or the disk was re-attached.
    InPlace,
    /// A new, empty member replaces the old one.
    Replace,
}

impl MemberSpec {
    /// Returns the member's host and its data and WAL directories.
    pub fn place(&self) -> DataLocation {
        let Host { data_dir, wal_dir, .. } = self.host.clone();
        DataLocation { host: self.address().to_owned(), data_dir, wal_dir }
    }

    /// Whether this member cannot start until `other` is gone: they share an address or a directory.
    pub fn needs_place_of(&self, other: &LiveMember, topology: &Topology) -> bool {
        // An etcd that starts on a copy of a member's data publishes its own client URLs for that member.
        let serves_elsewhere = || {
            topology.members.iter().any(|entry| {
                entry.peer_urls == other.peer_urls
                    && other.endpoint.iter().any(|url| entry.client_urls.contains(url))
                    && !entry.client_urls.shares_host(&other.client_urls)
            })
        };
        let shares_own_url =
            || self.client_urls.without(&topology.services()).shares_any(&other.client_urls);

        // This runs for every pair of members, so the other members are searched only if two URLs meet.
        let shares_url = self.client_urls.shares_any(&other.client_urls);
        self.peer_urls.shares_any(&other.peer_urls)
            || (shares_url && shares_own_url() && !serves_elsewhere())
            || self.needs_directory_of(other, topology)
    }

    /// Whether this member will use the data directory of `other`.
    pub fn needs_directory_of(&self, other: &LiveMember, topology: &Topology) -> bool {
        let directory = |place: DataLocation| (place.data_dir, place.wal_dir);
        self.peer_urls.shares_host(&other.peer_urls)
            && directory(self.place()) == directory(topology.place_of(other))
            && (self.host.data_dir.is_some() || other.name.as_ref() == Some(&self.name))
    }

    /// Returns the address at which the driver reaches the member's machine.
    pub fn address(&self) -> &str {
        match self.host.address.as_str() {
            "" => self.peer_urls.first_host(),
            address => address,
        }
    }

    /// Returns the listen URLs that the file sets explicitly, each with its variable.
    pub(crate) fn own_listeners(&self) -> impl Iterator<Item = (&'static str, &Urls)> {
        let sides = [
            ("ETCD_LISTEN_PEER_URLS", &self.host.listen_peer_urls, &self.peer_urls),
            ("ETCD_LISTEN_CLIENT_URLS", &self.host.listen_client_urls, &self.client_urls),
        ];
        sides.into_iter().filter_map(|(setting, listeners, advertised)| {
            let defaults: BTreeSet<_> = advertised.iter().map(listen_url).collect();
            let is_default = |url: &Url| defaults.contains(url);
            let is_listed = self.host.listed_defaults.contains(setting);
            (is_listed || !listeners.iter().all(is_default)).then_some((setting, listeners))
        })
    }

    /// Returns the IP address that `${address}` stands for in a listen URL, or `localhost`, if the entry has one.
    pub(crate) fn listen_address(&self) -> Option<String> {
        let listeners = self.host.listen_peer_urls.iter().chain(&self.host.listen_client_urls);
        let listeners = listeners.filter(|url| !url.is_wildcard() && !url.is_loopback());
        let urls = self.peer_urls.iter().chain(&self.client_urls).chain(listeners);
        let mut hosts = [self.address()].into_iter().chain(urls.map(Url::host));
        hosts.find(|host| *host == "localhost" || host.parse::<IpAddr>().is_ok()).map(str::to_owned)
    }

    /// Returns the variables in `host.env` that listen on `${address}`, if the entry has no IP address for it.
    pub(crate) fn listeners_without_address(&self) -> impl Iterator<Item = &str> {
        let all = self.host.env.iter().filter(|(name, value)| {
            name.starts_with("ETCD_LISTEN_")
                && value.contains("${address}")
                && self.listen_address().is_none()
        });
        all.map(|(name, _)| name.as_str())
    }

    /// Returns the listen URL variables that default to `0.0.0.0`, because the member advertises a host name.
    pub(crate) fn guessed_listeners(&self) -> impl Iterator<Item = &'static str> {
        let sides = [
            ("ETCD_LISTEN_PEER_URLS", &self.host.listen_peer_urls),
            ("ETCD_LISTEN_CLIENT_URLS", &self.host.listen_client_urls),
        ];
        let guessed = sides.into_iter().filter(|(setting, listeners)| {
            listeners.iter().any(Url::is_wildcard)
                && self.own_listeners().all(|(own, _)| own != *setting)
        });
        guessed.map(|(setting, _)| setting)
    }

    /// Returns this entry with the URLs and location that the member had before its move.
    #[must_use]
    pub fn before_move(
        &self,
        live: &LiveMember,
        place: &DataLocation,
        topology: &Topology,
    ) -> Self {
        let DataLocation { host: address, data_dir, wal_dir } = place.clone();
        // Leave the listen URLs empty: `complete` derives them from the advertised URLs.
        let (listen_peer_urls, listen_client_urls, listed_defaults) = Default::default();
        let host = Host {
            address,
            data_dir,
            wal_dir,
            listen_peer_urls,
            listen_client_urls,
            listed_defaults,
            ..self.host.clone()
        };

        let (peer_urls, client_urls) = (live.peer_urls.clone(), live.client_urls.clone());
        let mut entry = Self { peer_urls, client_urls, host, ..self.clone() };
        entry.complete(&topology.host, &topology.services());
        entry
    }

    /// Notes the lists of listeners that could not be told from the defaults once `complete` has filled those in.
    pub(super) fn note_listed_defaults(&mut self) {
        for (setting, is_empty) in [
            ("ETCD_LISTEN_PEER_URLS", self.host.listen_peer_urls.is_empty()),
            ("ETCD_LISTEN_CLIENT_URLS", self.host.listen_client_urls.is_empty()),
        ] {
            if !is_empty && self.own_listeners().all(|(own, _)| own != setting) {
                self.host.listed_defaults.insert(setting.to_owned());
            }
        }
    }

    /// Fills in the defaults. Service URLs are not used as listen URLs: a member cannot bind to them.
    pub(crate) fn complete(&mut self, defaults: &HostDefaults, services: &BTreeSet<Url>) {
        self.host.address = self.address().to_owned();

        let host = &mut self.host;
        if host.listen_peer_urls.is_empty() {
            host.listen_peer_urls = self.peer_urls.iter().map(listen_url).collect();
        }
        if host.listen_client_urls.is_empty() {
            let is_own = |url: &&Url| url.is_socket() || !services.contains(url);
            host.listen_client_urls =
                self.client_urls.iter().filter(is_own).map(listen_url).collect();
        }

        host.unit = host.unit.take().or_else(|| defaults.unit.clone());
        host.data_dir = host.data_dir.take().or_else(|| defaults.data_dir.clone());
        host.wal_dir = host.wal_dir.take().or_else(|| defaults.wal_dir.clone());
        for (all, own) in [(&defaults.env, &mut host.env), (&defaults.vars, &mut host.vars)] {
            for (name, value) in all {
                own.entry(name.clone()).or_insert_with(|| value.clone());
            }
        }
    }
}

/// Returns the listen URL for an advertised URL. etcd cannot bind to a host name, so a name becomes `0.0.0.0`.
fn listen_url(url: &Url) -> Url {
    if url.has_host_name() { url.on_host("0.0.0.0") } else { url.clone() }
}
