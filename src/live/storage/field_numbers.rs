//! The field numbers of etcd's protobuf messages: one module for each message, with the field names of its `.proto`
//! file.

/// `walpb.Record`: one record of the WAL.
pub(super) mod record {
    pub(crate) const TYPE: u32 = 1;
    pub(crate) const CRC: u32 = 2;
    pub(crate) const DATA: u32 = 3;
}

/// `etcdserverpb.Metadata`: the owner of a WAL.
pub(super) mod metadata {
    pub(crate) const NODE_ID: u32 = 1;
    pub(crate) const CLUSTER_ID: u32 = 2;
}

/// `walpb.Snapshot`: the position of a raft snapshot in the WAL.
pub(super) mod wal_snapshot {
    pub(crate) const INDEX: u32 = 1;
    pub(crate) const TERM: u32 = 2;
}

/// `raftpb.HardState`: the raft state that must survive a restart.
pub(super) mod hard_state {
    pub(crate) const TERM: u32 = 1;
    pub(crate) const VOTE: u32 = 2;
    pub(crate) const COMMIT: u32 = 3;
}

/// `raftpb.Entry`: one entry of the raft log.
pub(super) mod entry {
    pub(crate) const TYPE: u32 = 1;
    pub(crate) const TERM: u32 = 2;
    pub(crate) const INDEX: u32 = 3;
    pub(crate) const DATA: u32 = 4;
}

/// `raftpb.ConfChange`: a change of the member list.
pub(super) mod conf_change {
    pub(crate) const TYPE: u32 = 2;
    pub(crate) const NODE_ID: u32 = 3;
    pub(crate) const CONTEXT: u32 = 4;
}

/// `etcdserverpb.Request`: a request of the v2 API.
pub(super) mod v2_request {
    pub(crate) const METHOD: u32 = 2;
    pub(crate) const PATH: u32 = 3;
    pub(crate) const VAL: u32 = 4;
    pub(crate) const DIR: u32 = 5;
    pub(crate) const PREV_VALUE: u32 = 6;
    pub(crate) const PREV_INDEX: u32 = 7;
    pub(crate) const RECURSIVE: u32 = 12;
}

/// `etcdserverpb.InternalRaftRequest`: a request of the v3 API.
pub(super) mod internal_raft_request {
    pub(crate) const PUT: u32 = 4;
    pub(crate) const TXN: u32 = 6;
    pub(crate) const HEADER: u32 = 100;
    pub(crate) const CLUSTER_MEMBER_ATTR_SET: u32 = 1301;
}

/// `membershippb.ClusterMemberAttrSetRequest`: the request with which a member publishes its attributes.
pub(super) mod member_attr_set {
    pub(crate) const MEMBER_ID: u32 = 1;
    pub(crate) const MEMBER_ATTRIBUTES: u32 = 2;
}

/// `membershippb.Attributes`: what a member publishes about itself.
pub(super) mod attributes {
    pub(crate) const NAME: u32 = 1;
    pub(crate) const CLIENT_URLS: u32 = 2;
}

/// `snappb.Snapshot`: a `.snap` file, which wraps a `raftpb.Snapshot`.
pub(super) mod snapshot_file {
    pub(crate) const CRC: u32 = 1;
    pub(crate) const DATA: u32 = 2;
}

/// `raftpb.Snapshot`: a raft snapshot, whose data is the v2 store.
pub(super) mod raft_snapshot {
    pub(crate) const DATA: u32 = 1;
    pub(crate) const METADATA: u32 = 2;
}

/// `raftpb.SnapshotMetadata`: the members and the position of a raft snapshot.
pub(super) mod snapshot_metadata {
    pub(crate) const CONF_STATE: u32 = 1;
    pub(crate) const INDEX: u32 = 2;
    pub(crate) const TERM: u32 = 3;
}

/// `raftpb.ConfState`: the ids of the members.
pub(super) mod conf_state {
    pub(crate) const VOTERS: u32 = 1;
    pub(crate) const LEARNERS: u32 = 2;
}

/// `mvccpb.KeyValue`: a value in the `key` bucket.
pub(super) mod key_value {
    pub(crate) const KEY: u32 = 1;
    pub(crate) const VALUE: u32 = 5;
    pub(crate) const LEASE: u32 = 6;
}

/// `leasepb.Lease`: a value in the `lease` bucket.
pub(super) mod lease {
    pub(crate) const ID: u32 = 1;
}

/// `etcdserverpb.AlarmMember`: a key in the `alarm` bucket.
pub(super) mod alarm_member {
    pub(crate) const ALARM: u32 = 2;
}

/// `authpb.User`: a value in the `authUsers` bucket.
pub(super) mod user {
    pub(crate) const PASSWORD: u32 = 2;
    pub(crate) const ROLES: u32 = 3;
}
