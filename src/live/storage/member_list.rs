//! Rebuilds the member list from a raft snapshot and the entries after it.
//!
//! Raft's configuration gives the roles. etcd's own member list adds names and URLs, as JSON.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde::Deserialize;
use serde_json::Value;

use super::field_numbers::{
    attributes, conf_change, conf_state, internal_raft_request, member_attr_set, raft_snapshot,
    snapshot_file, snapshot_metadata, v2_request,
};
use super::protobuf::{encode, number, numbers, part, parts};
use super::v2_keys;
use crate::base::url::{Url, Urls};
use crate::model::cluster::member::{MemberId, Role};
use crate::model::cluster::survey::ListedMember;

pub(super) type MembersById = BTreeMap<MemberId, ListedMember>;

/// A change that a log entry makes to the member list.
#[derive(Clone, Debug)]
pub(super) enum ConfChange {
    /// Adds the member, or changes its role.
    List(MemberId, Role, MemberAttributes),
    /// Updates the member's name or URLs.
    Describe(MemberId, MemberAttributes),
    Remove(MemberId),
}

/// etcd's JSON for a member. Some records contain only a few of the fields.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct MemberAttributes {
    id: u64,
    name: String,
    #[serde(rename = "peerURLs")]
    peer_urls: Option<Urls>,
    #[serde(rename = "clientURLs")]
    client_urls: Option<Urls>,
    is_learner: bool,
}

#[derive(Debug, Default)]
pub(super) struct RaftSnapshot {
    pub members: MembersById,
    pub v2_names: v2_keys::V2TopLevelNames,
}

/// Reads a snapshot file (`snappb.Snapshot` around `raftpb.Snapshot`). `None`: the file is unreadable, in which
/// case etcd does not use it either.
pub(super) fn in_snapshot(path: &Path) -> Option<RaftSnapshot> {
    let file = fs::read(path).ok()?;
    let snapshot = part(&file, snapshot_file::DATA);
    if u64::from(crc32c::crc32c(snapshot)) != number(&file, snapshot_file::CRC) {
        return None;
    }

    let store: Value = serde_json::from_slice(part(snapshot, raft_snapshot::DATA)).ok()?;
    let attributes = |id: u64, part: &str| {
        // etcd writes ids without leading zeros.
        let path =
            format!("/Root/Children/0/Children/members/Children/{id:x}/Children/{part}/Value");
        let text = store.pointer(&path).and_then(Value::as_str).unwrap_or_default();
        serde_json::from_str::<MemberAttributes>(text).unwrap_or_default()
    };

    let list = part(part(snapshot, raft_snapshot::METADATA), snapshot_metadata::CONF_STATE);
    let voters = numbers(list, conf_state::VOTERS).map(|id| (id, Role::Voter));
    let learners = numbers(list, conf_state::LEARNERS).map(|id| (id, Role::Learner));
    let mut members = MembersById::new();
    for (id, role) in voters.chain(learners) {
        ConfChange::List(MemberId(id), role, attributes(id, "raftAttributes")).apply(&mut members);
        ConfChange::Describe(MemberId(id), attributes(id, "attributes")).apply(&mut members);
    }

    Some(RaftSnapshot { members, v2_names: v2_keys::in_store(&store) })
}

/// Parses a member stored in the database, where its role may be wrong (etcd issue 19557).
pub(super) fn in_database(json: &[u8]) -> Option<ListedMember> {
    let attributes: MemberAttributes = serde_json::from_slice(json).ok()?;
    let role = if attributes.is_learner { Role::Learner } else { Role::Voter };
    let mut members = MembersById::new();
    ConfChange::List(MemberId(attributes.id), role, attributes).apply(&mut members);
    members.into_values().next()
}

impl ConfChange {
    /// The type of the log entries that hold a membership change (`raftpb.EntryConfChange`).
    pub(super) const KIND: u64 = 1;

    /// Returns the change that a log entry makes to the member list, if any.
    pub(super) fn read(kind: u64, data: &[u8]) -> Option<Self> {
        if kind != Self::KIND {
            return Self::publication(data);
        }

        let attributes =
            serde_json::from_slice(part(data, conf_change::CONTEXT)).unwrap_or_default();
        let member = MemberId(number(data, conf_change::NODE_ID));
        match number(data, conf_change::TYPE) {
            0 => Some(Self::List(member, Role::Voter, attributes)),
            1 => Some(Self::Remove(member)),
            2 => Some(Self::Describe(member, attributes)),
            3 => Some(Self::List(member, Role::Learner, attributes)),
            _ => None,
        }
    }

    /// Whether etcd rejects this addition when it applies the entry (`ValidateConfigurationChange` in
    /// `cluster.go`). The log also contains rejected additions, such as a repeated `member add`. If the member
    /// later published its name, it was evidently accepted.
    pub(super) fn is_refused(
        &self,
        at: u64,
        log: &BTreeMap<u64, Self>,
        members: &MembersById,
    ) -> bool {
        let Self::List(id, role, MemberAttributes { peer_urls, .. }) = self else { return false };
        let is_in_the_way = |member: &ListedMember| {
            let taken = member.peer_urls.to_strings();
            let mut urls = peer_urls.iter().flat_map(Urls::to_strings);
            [*role, member.role] == [Role::Learner; 2] || urls.any(|url| taken.contains(&url))
        };

        let joins = |change: &Self| matches!(change, Self::Describe(known, _) if known == id);
        log.range(..at).any(|(_, change)| matches!(change, Self::Remove(removed) if removed == id))
            || (members.values().any(is_in_the_way) && !log.values().any(joins))
    }

    /// Encodes the configuration change that makes a learner a voter.
    pub(super) fn promotion(member: MemberId) -> Vec<u8> {
        let context = format!(r#"{{"id":{},"peerURLs":null,"isPromote":true}}"#, member.0);
        encode(&[0, 0, member.0], context.as_bytes())
    }

    /// Encodes the configuration change that removes a member.
    pub(super) fn removal(member: MemberId) -> Vec<u8> {
        encode(&[0, 1, member.0], &[])
    }

    /// Parses a member's published attributes: a write to a path up to 3.5 (`etcdserverpb.Request`), and
    /// `ClusterMemberAttrSetRequest` later. They may be missing from the database (seen on 3.5.16).
    fn publication(request: &[u8]) -> Option<Self> {
        let text = |bytes| std::str::from_utf8(bytes).ok();
        if let Some(request) = parts(request, internal_raft_request::CLUSTER_MEMBER_ATTR_SET).next()
        {
            let member = MemberId(number(request, member_attr_set::MEMBER_ID));
            let published = part(request, member_attr_set::MEMBER_ATTRIBUTES);
            let client_urls = parts(published, attributes::CLIENT_URLS)
                .filter_map(text)
                .map(Url::observed)
                .collect();
            let name = text(part(published, attributes::NAME))?.to_owned();
            let published = MemberAttributes {
                name,
                client_urls: Some(client_urls),
                ..MemberAttributes::default()
            };
            return Some(Self::Describe(member, published));
        }

        let path = text(part(request, v2_request::PATH))?.strip_prefix("/0/members/")?;
        let member = path.strip_suffix("/attributes")?.parse().ok()?;
        Some(Self::Describe(member, serde_json::from_slice(part(request, v2_request::VAL)).ok()?))
    }

    pub(super) fn apply(&self, members: &mut MembersById) {
        let (id, attributes) = match self {
            Self::Remove(id) => return drop(members.remove(id)),
            Self::Describe(id, attributes) => (id, attributes),
            Self::List(id, role, attributes) => {
                members.entry(*id).or_default().role = *role;
                (id, attributes)
            }
        };

        let Some(member) = members.get_mut(id) else { return };
        member.id = *id;
        if !attributes.name.is_empty() {
            member.name = Some(attributes.name.as_str().into());
        }
        attributes.peer_urls.iter().for_each(|urls| member.peer_urls.clone_from(urls));
        attributes.client_urls.iter().for_each(|urls| member.client_urls.clone_from(urls));
    }
}
