//! Whether clients keep keys in etcd's v2 API. Those keys are in the log and the raft snapshots, but not in
//! the database, so no backup has them and no restore keeps them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::json;
use crate::base::version::Version;
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::survey::Disk;
use crate::model::evidence::restored_data::UnstartedRestore;
use crate::model::topology::Topology;

/// The first version that does not start on data with v2 keys.
pub(crate) const WITHOUT_V2: Version = Version::new(3, 6, 0);

/// Whether a disk or a member has keys of the v2 API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "they would change the form of the schema")]
pub enum V2Keys {
    Present,
    Absent,
    /// The member has the v2 API switched off.
    NotServed,
    #[default]
    Unknown,
}

/// The result of inspecting a data directory, as `etcdplan inspect` prints it.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Inspection {
    /// The data directory's owner, log and member list.
    #[serde(flatten)]
    pub disk: Disk,
    /// Whether the data has keys of the v2 API.
    pub v2_keys: V2Keys,
    /// The revision of the database, which may lag behind the log. Absent if there is no readable database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// The members that the database lists, although raft has removed them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub stale_members: Vec<MemberId>,
    /// Whether a part of the log is missing or unreadable. It is not serialized, so only a local inspection sets it.
    #[serde(skip)]
    pub has_incomplete_log: bool,
    /// The cluster state in the database.
    #[serde(flatten)]
    pub database: StoredState,
    /// Present if the data was restored, and etcd has never started on it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unstarted_restore: Option<UnstartedRestore>,
    /// The old data that the restore in `unstarted_restore` renamed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaced: Option<Box<Self>>,
}

/// The cluster state that a database stores. All fields are empty if the database cannot be read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct StoredState {
    /// The cluster version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_version: Option<Version>,
    /// The size that etcd compares with its quota.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub db_size: Option<Size>,
    /// The number of keys, which is counted only for an unconfigured etcd.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// Whether an alarm is active.
    #[serde(skip_serializing_if = "json::is_default")]
    pub has_alarm: bool,
    /// Whether a downgrade is enabled.
    #[serde(skip_serializing_if = "json::is_default")]
    pub is_downgrading: bool,
}

impl Inspection {
    /// Parses the output of `etcdplan inspect`. Only the fields that [`Disk::from_json`] needs are required, because
    /// earlier releases print fewer.
    pub(crate) fn from_json(member: &Name, text: &str) -> Result<Option<Self>, Finding> {
        #[derive(Default, Deserialize)]
        #[serde(default, rename_all = "camelCase")]
        struct Fields {
            v2_keys: V2Keys,
            revision: Option<u64>,
            stale_members: Vec<MemberId>,
            unstarted_restore: Option<UnstartedRestore>,
            replaced: Option<serde_json::Value>,
        }

        let database = json::read(text).unwrap_or_default();
        let Fields { v2_keys, revision, stale_members, unstarted_restore, replaced } =
            json::read(text).unwrap_or_default();
        let replaced = match replaced {
            Some(old) => Self::from_json(member, &old.to_string())?.map(Box::new),
            None => None,
        };

        Ok(Disk::from_json(member, text)?.map(|disk| Self {
            disk,
            v2_keys,
            revision,
            stale_members,
            has_incomplete_log: false,
            database,
            unstarted_restore,
            replaced,
        }))
    }
}

impl StoredState {
    /// Returns the version that wrote the data, if this release does not know it. Such data has no flaw, but is not
    /// known to be intact either.
    pub(crate) fn unknown_version(self) -> Option<Version> {
        self.cluster_version.filter(|version| version.is_unknown())
    }
}

/// Whether one named disk or member has v2 keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V2KeysReport {
    /// The member, or whatever else gave the answer.
    pub name: String,
    /// The answer.
    pub keys: V2Keys,
}

/// Warns that `product`, such as a backup, will lack the keys of the v2 API. Returns `None` if the cluster appears not
/// to use that API.
pub(crate) fn warning(
    product: &str,
    witnesses: &[V2KeysReport],
    topology: Option<&Topology>,
) -> Option<Finding> {
    let saying = |keys| {
        witnesses.iter().filter(move |witness| witness.keys == keys).map(|witness| &*witness.name)
    };
    let is_said = |keys| saying(keys).next().is_some();

    let evidence = if is_said(V2Keys::Present) {
        format!("v2 keys were found on {}", saying(V2Keys::Present).collect::<Vec<_>>().join(", "))
    } else if is_said(V2Keys::Absent) {
        return None;
    } else if topology.is_some_and(enables_v2) {
        "there may be v2 keys: the file sets `ETCD_ENABLE_V2`".to_owned()
    } else if is_said(V2Keys::NotServed) && !is_said(V2Keys::Unknown)
        || topology.is_some_and(|topology| topology.cluster.version >= Some(WITHOUT_V2))
    {
        return None;
    } else {
        "could not check whether there are any v2 keys".to_owned()
    };

    let message = format!("{product} will not have the v2 API keys");
    Some(Code::V2KeysNotKept.warning(message).detail(evidence))
}

fn enables_v2(topology: &Topology) -> bool {
    let mut values =
        topology.members.iter().filter_map(|entry| entry.host.env.get("ETCD_ENABLE_V2"));
    values.any(|value| matches!(&*value.to_lowercase(), "1" | "t" | "true"))
}
