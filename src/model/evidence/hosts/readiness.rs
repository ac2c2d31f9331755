//! What etcd needs from its host in order to start: a binary, disk space, files, ports and a network.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Code, Finding};
use crate::base::json::is_default;
use crate::base::text::Text;
use crate::base::version::Version;
use crate::model::cluster::member::Name;
use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::hosts::Certificate;
use crate::model::evidence::hosts::disks::FileSystem;
use crate::model::evidence::hosts::selinux::Selinux;
use crate::model::evidence::secret_values::{OTHER, WITHHELD, is_secret};

/// The results of checking a host against the settings that etcd will start with. An absent value is unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(rename = "Readiness")]
pub(crate) struct HostReadiness {
    /// The host's clock, in seconds since 1970.
    #[serde(skip_serializing_if = "is_default")]
    pub time: Option<i64>,
    /// The version of the etcd binary that starts next.
    pub version: Option<Version>,
    /// The Docker or podman image that `version` was read from.
    #[serde(skip_serializing_if = "is_default")]
    pub tried_image: Option<String>,
    /// The error with which the etcd binary rejects its flags.
    #[serde(skip_serializing_if = "is_default")]
    pub rejection: Option<String>,
    /// The settings that were tried with the etcd binary, and its error, if it rejected them.
    #[serde(skip_serializing_if = "is_default")]
    pub rejected_settings: Option<RejectedSettings>,
    /// The images of etcd that the container runtime has.
    #[serde(skip_serializing_if = "is_default")]
    pub images: Option<Vec<String>>,
    /// Whether no etcdutl was found for the etcd that runs.
    #[serde(skip_serializing_if = "is_default")]
    pub lacks_etcdutl: bool,
    /// The programs that a restore can choose from. Absent unless a unit runs etcd without a container, and the
    /// programs were tried.
    #[serde(skip_serializing_if = "is_default")]
    pub tools: Option<EtcdTools>,
    /// The CPU that an uploaded etcdplan must be built for, as `uname -m` names it. Absent if the host has its own
    /// etcdplan.
    #[serde(skip_serializing_if = "is_default")]
    pub helper_architecture: Option<String>,
    /// The running units that systemd stops or restarts with etcd's.
    #[serde(skip_serializing_if = "is_default")]
    pub dependents: Vec<String>,
    /// Whether the unit's user or one of its groups does not exist.
    #[serde(skip_serializing_if = "is_default")]
    pub lacks_account: bool,
    /// Whether systemd allocates a dynamic user for the unit at each start.
    #[serde(skip_serializing_if = "is_default")]
    pub has_made_up_user: bool,
    /// The real path of each WAL directory or unit sandbox directory that is reached through a symbolic link.
    #[serde(skip_serializing_if = "is_default")]
    pub links: BTreeMap<String, String>,
    /// The disk space that the member's data uses, in KiB.
    #[serde(rename = "usedKiB")]
    pub used_kib: u64,
    /// The free space on the data directory's file system, in KiB.
    #[serde(rename = "freeKiB")]
    pub free_kib: Option<u64>,
    /// How much of the data is in a separate WAL directory.
    #[serde(rename = "walKiB", skip_serializing_if = "is_default")]
    pub wal_kib: u64,
    /// The index of the first entry in each file of the WAL, in order.
    #[serde(skip_serializing_if = "is_default")]
    pub wal_files: Vec<u64>,
    /// The file system of each path that a step may write to.
    #[serde(skip_serializing_if = "is_default")]
    pub file_systems: BTreeMap<String, FileSystem>,
    /// A file of the data that does not belong to the unit's user.
    #[serde(skip_serializing_if = "is_default")]
    pub foreign_file: Option<String>,
    /// A data file whose mode keeps the unit's user from reading or writing it.
    #[serde(skip_serializing_if = "is_default")]
    pub closed_file: Option<String>,
    /// A parent directory of the data or the WAL that the unit's user cannot enter, or cannot create the WAL in.
    #[serde(skip_serializing_if = "is_default")]
    pub closed_folder: Option<String>,
    /// The parent folder of the data or the WAL, if it does not exist.
    #[serde(skip_serializing_if = "is_default")]
    pub missing_folder: Option<String>,
    /// The file accesses that SELinux would deny to the unit.
    #[serde(skip_serializing_if = "is_default")]
    pub selinux: Selinux,
    /// The files that etcd reads, and the certificates of its clients there, by their paths on the host.
    pub files: BTreeMap<String, FileState>,
    /// The files that have changed since the running etcd read them, by their paths on the host.
    #[serde(skip_serializing_if = "is_default")]
    pub changed_files: BTreeMap<String, ChangedFile>,
    /// What each CA file had before etcdplan replaced it, if the running etcd has started before that.
    #[serde(rename = "loadedCAs", skip_serializing_if = "is_default")]
    pub loaded_cas: BTreeMap<String, Certificate>,
    /// Whether each certificate matches its private key. Pairs that could not be checked are left out.
    #[serde(skip_serializing_if = "is_default")]
    pub key_pairs: Vec<CheckedKeyPair>,
    /// The keys among those files that etcdplan has generated, and that no other etcd on the host names.
    #[serde(skip_serializing_if = "is_default")]
    pub generated_keys: BTreeSet<String>,
    /// The sockets on the ports that etcd listens on.
    pub listeners: Vec<ListeningSocket>,
    /// Who is connected to the member's client ports. Only a recording has this.
    #[serde(skip_serializing_if = "is_default")]
    pub connected: Vec<ConnectedClient>,
    /// The result of connecting to the `host:port` of each other member.
    pub reach: BTreeMap<String, PeerReachability>,
}

/// An address that has a connection to one of a member's client ports.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub(crate) struct ConnectedClient {
    pub port: u16,
    pub from: String,
}

/// Which hosts a probe tests for a start and a stop. Those tests start etcd's programs, and cost more than all else.
#[derive(Clone, Debug)]
pub enum ProbeScope {
    /// Every host, also for a restore and a reboot.
    Whole,
    /// The hosts of these members, and those on which the next start would differ from the running process. On any
    /// other host, that process shows that the program and its settings work.
    Changes(BTreeSet<Name>),
}

/// Settings with which etcd's own validation has failed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub(crate) struct RejectedSettings {
    /// The settings that etcd was asked to validate. The rejection does not apply to a start with different settings.
    pub tried: SettingValues,
    /// The error message with which etcd rejected the settings.
    pub reason: Text,
}

impl RejectedSettings {
    /// Selects the settings that etcd can validate without side effects. Returns `None` if there are none, or if the
    /// result could be wrong.
    pub(crate) fn to_try(values: &SettingValues) -> Option<SettingValues> {
        // The validation opens the log, and a log level can hide its result. The other words are those of paths,
        // secrets and the member's identity. No rule of etcd ties a setting that is left out to one that is tried.
        const LEFT_OUT: &str = "_LOG _DEBUG _FILE _DIR _TOKEN _DISCOVERY _PROXY _CLUSTER _PEER_URLS _CLIENT_URLS \
             ETCD_NAME ETCD_VERSION";
        // The keys of a configuration file are tried as variables, except those that etcd checks more strictly that
        // way.
        const STRICTER_AS_VARIABLE: [&str; 2] =
            ["ETCD_V2_DEPRECATION", "ETCD_EXPERIMENTAL_SNAPSHOT_CATCHUP_ENTRIES"];

        let mut tried = values.clone();
        if values.contains_key(&SettingName::CONFIG_FILE) {
            tried.retain(|key, _| !STRICTER_AS_VARIABLE.contains(&key.as_str()));
        }
        tried.retain(|key, value| {
            let is_left_out = LEFT_OUT.split(' ').any(|word| key.as_str().contains(word));
            let is_read = key.is_known() || key.as_str() == "ETCD_UNSUPPORTED_ARCH";
            is_read && !is_left_out && !value.is_empty()
        });

        let is_plain = tried.iter().all(|(key, value)| {
            !(value.contains('$')
                || [WITHHELD, OTHER].contains(&value.as_str())
                || is_secret(key.as_str(), value))
        });
        (is_plain && !tried.is_empty()).then_some(tried)
    }

    pub(crate) fn refusal(&self, host: &str, member: &str) -> Finding {
        Code::HostNotReady
            .refusal(format!("`{host}`: etcd rejects the settings of {member}"))
            .detail(self.reason.as_str())
            .help("correct it in `host.env`; an empty value there removes a setting")
    }
}

/// The state of a file, as the unit's user sees it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum FileState {
    /// The file does not exist.
    Missing,
    /// The file is empty.
    Empty,
    /// The unit's user cannot read the file.
    Unreadable,
    /// The file is readable, and contains no certificate.
    Readable,
    /// The file is readable, and begins with this certificate.
    Certificate(Certificate),
}

/// A file that has changed since the member's process started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ChangedFile {
    pub change: FileChange,
    /// When the process started, in seconds since 1970.
    pub process_start: i64,
}

/// The evidence that a file has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum FileChange {
    /// Only the file's inode is newer than the process, as after `mv` or `cp -p`, but also after `chown`.
    Inode,
    /// The file was written after the process started, possibly with the same content.
    Written,
    /// The process sees a copy with different content: a systemd credential, or a single file that is mounted into its
    /// container.
    OldCopy,
}

/// An etcd program found on a host, such as `etcd` or `etcdutl`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub(crate) struct EtcdTool {
    pub name: String,
    pub path: String,
    /// The version, or `None` if the program is a script or does not run.
    pub version: Option<Version>,
}

/// etcd's programs on a host, in the order of preference.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub(crate) struct EtcdTools(pub Vec<EtcdTool>);

/// A certificate and the key that etcd will load with it, by their paths on the host.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "KeyPair")]
pub(crate) struct CheckedKeyPair {
    pub certificate: String,
    pub key: String,
    /// Whether the certificate matches the private key.
    pub matches: bool,
}

/// A listening socket.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Listener")]
pub(crate) struct ListeningSocket {
    pub address: String,
    pub port: u16,
    pub program: String,
    pub pid: Option<u32>,
}

/// The result of opening a connection.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
    strum::Display,
    strum::EnumString,
)]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "lowercase")]
#[schemars(rename = "Reach")]
pub(crate) enum PeerReachability {
    /// The peer's port accepted the connection.
    Connected,
    /// Nothing listens on the peer's port, or a firewall rejects the connection.
    Refused,
    /// There was no answer, or the system reported this error.
    #[strum(default)]
    Failed(String),
}

impl PeerReachability {
    /// Whether the host name could not be resolved, according to the error messages of glibc and musl.
    pub(crate) fn is_unresolved(&self) -> bool {
        let endings = ["not known", "name resolution", "with hostname", "does not resolve"];
        matches!(self, Self::Failed(words) if endings.iter().any(|end| words.ends_with(end)))
    }
}

/// Returns the version in an image's tag: `3.5.21-0`, or `v3.5.21`.
pub(crate) fn image_version(image: &str) -> Option<Version> {
    let (_, tag) = image.split('@').next()?.rsplit_once(':')?;
    tag.trim_start_matches('v').parse().ok()
}
