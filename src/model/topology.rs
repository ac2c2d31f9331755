//! The desired state: the topology file.
//!
//! These types define the format. `serde_yaml` reads a file into them, the schema for editors is generated from
//! them, and the rest of the program uses them unchanged.

mod api_version;
pub(crate) mod clients;
pub(crate) mod connect;
mod deserialize;
pub(crate) mod driver;
mod extends;
pub(crate) mod file;
mod findings;
pub(crate) mod hooks;
mod install;
mod legacy_keys;
pub(crate) mod load;
pub(crate) mod members;
mod parse;
mod paste_errors;
mod paths;
pub(crate) mod policy;
mod reserved_variables;
pub(crate) mod schema;
mod short_forms;
mod source;
mod stored;
mod tls;
pub(crate) mod uncompared_settings;
mod validate;
mod yaml_positions;

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::base::url::{Url, Urls};
use crate::base::version::Version;
use crate::model::cluster::member::{ClusterId, Role};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::DataLocation;

pub(crate) use api_version::is_in as has_api_version;
pub(crate) use clients::{Client, ClientFiles, WRITTEN_BY_ISSUE};
pub(crate) use connect::{Connect, SshAccess};
pub(crate) use driver::{Driver, DriverKind, Exec, Process, Ssh};
pub(crate) use extends::merged_values;
pub(crate) use file::TopologyFile;
pub(crate) use hooks::{Hook, Hooks};
pub(crate) use install::Install;
pub(crate) use load::load;
pub(crate) use load::{TopologyContents, check_policy, errors_in, load_file, not_a_cluster};
pub(crate) use members::SecretDigests;
pub(crate) use members::{DataPolicy, Host, HostDefaults, MemberSpec, SettingsPolicy};
pub(crate) use paths::{SharedFiles, is_yaml};
pub(crate) use policy::{BackupPolicy, MinCanLose, OnFailedJoin, Policy, ZoneSpread};
pub(crate) use reserved_variables::identity;
pub(crate) use tls::{Authority, LONGEST_LIFETIME, SHORTEST_LIFETIME, Tls, TlsSide};

/// The desired state of an etcd cluster: its members, and how to reach and change them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(title = "etcdplan topology")]
pub struct Topology {
    /// The version of this format: `etcdplan/v2`, or `etcdplan/v1`. Plans always say `etcdplan/v1`.
    pub api_version: String,
    /// The cluster's identity, and the etcd version it should run.
    pub cluster: Cluster,
    /// How the cluster is reached.
    #[serde(default)]
    pub connect: Connect,
    /// How etcd is started and stopped on the hosts.
    #[serde(default)]
    pub driver: Driver,
    /// Where etcd's binaries come from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub install: Option<Install>,
    /// The CAs that issue the members' certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
    /// Defaults for every member's host; a member's own entries win.
    #[serde(default)]
    pub host: HostDefaults,
    /// The members that the cluster should have.
    pub members: Vec<MemberSpec>,
    /// The applications that must keep their access.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clients: Vec<Client>,
    /// Safety limits and options for plans.
    #[serde(default)]
    pub policy: Policy,
    /// Your own programs that run around the steps of a member.
    #[serde(default)]
    pub hooks: Hooks,
}

/// The `cluster.name` that `adopt` writes if it knows none.
pub(crate) const PLACEHOLDER_NAME: &str = "my-cluster";

/// The cluster's identity, and the etcd version it should run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Cluster {
    /// The cluster's display name; etcd does not know this name.
    pub name: String,
    /// The cluster id, as 16 hex digits. Any other cluster is refused.
    pub id: Option<ClusterId>,
    /// The etcd version that every member should run, in quotes.
    pub version: Option<Version>,
}

impl Topology {
    /// The members that should vote.
    pub fn voters(&self) -> impl Iterator<Item = &MemberSpec> {
        self.members.iter().filter(|member| member.role == Role::Voter)
    }

    /// Whether every plan reads the hosts, and corrects their settings.
    pub(crate) fn refreshes(&self) -> bool {
        self.policy.refresh.unwrap_or(self.driver.kind == DriverKind::Ssh)
    }

    /// Whether the file has an `install` or a `tls` section.
    pub(crate) const fn provisions(&self) -> bool {
        self.install.is_some() || self.tls.is_some()
    }

    /// Whether each member's host gets a client certificate for etcd's `root` user.
    pub(crate) fn has_admin(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.admin)
    }

    /// Returns what was read of each client's files, by the client's name.
    pub(crate) fn client_files(&self) -> BTreeMap<String, ClientFiles> {
        self.clients.iter().map(|it| (it.name.clone(), it.files.clone())).collect()
    }

    /// Whether an apply can change the etcd on a member's host, by a hook or from `install.from`.
    pub(crate) fn can_install(&self) -> bool {
        self.install.is_some() || self.hooks.program(Hook::Install).is_some()
    }

    /// Returns the member with this name, if the file has one.
    pub fn member(&self, name: &str) -> Option<&MemberSpec> {
        self.members.iter().find(|member| &*member.name == name)
    }

    /// Returns the client URLs that lead to a service in front of several members.
    pub fn services(&self) -> BTreeSet<Url> {
        Urls::services(self.members.iter().map(|member| &member.client_urls))
    }

    /// Returns where a live member runs: from its entry if the host matches, else from its URLs and the defaults.
    pub fn place_of(&self, live: &LiveMember) -> DataLocation {
        let entry = live.name.as_ref().and_then(|name| self.member(name));
        let entry = entry.filter(|entry| entry.peer_urls.shares_host(&live.peer_urls));
        entry.map_or_else(|| self.last_place_of(live), MemberSpec::place)
    }

    /// Returns where a member last ran, judging by its published client URLs. Its peer URLs may already
    /// point to its next host.
    pub(crate) fn last_place_of(&self, live: &LiveMember) -> DataLocation {
        let clients = live.client_urls.without(&self.services());
        let urls = if clients.is_empty() { &live.peer_urls } else { &clients };
        let (data_dir, wal_dir) = (self.host.data_dir.clone(), self.host.wal_dir.clone());
        DataLocation { host: urls.first_host().to_owned(), data_dir, wal_dir }
    }
}

impl Cluster {
    /// Refuses a live cluster whose id differs from `cluster.id`.
    pub(crate) fn check_id(&self, live: &Observation) -> Result<(), Finding> {
        let Some(wanted) = self.id.filter(|id| *id != live.cluster_id) else { return Ok(()) };
        Err(Code::ClusterIdMismatch
            .refusal("this is not the cluster in the file")
            .detail(format!("in the file: {wanted}"))
            .detail(format!("live: {}", live.cluster_id))
            .help(HintTask::SetClusterId(None).say("correct `cluster.id`, or the endpoints")))
    }
}
