//! How an [`Op`] is stored in an [`Action`]. No other file knows that.
//!
//! `Action` is released, and its enums cannot grow without breaking the programs that match on them. So the later kinds
//! of step are encoded inside earlier ones:
//!
//! | `Op` | in an `Action` | in JSON |
//! |---|---|---|
//! | `ForceNewCluster` | a `Restore` whose token is `in-place-without-ID` | the same |
//! | `Compact`, and all kinds after it | a `Backup` whose `dir` is a NUL, the kind and its value | a `kind` of its own |
//! | `Reboot` | likewise | a `restart`, in a plan with `requires.reboot` |
//!
//! Every action converts to an `Op` and back without loss. A backup directory whose name looks like an encoded step is
//! escaped, so it stays a directory.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use strum::IntoStaticStr;

use crate::base::amount::Size;
use crate::base::version::Version;
use crate::cluster::action::{Action, DataLocation, HostTask, Kind, MemberCall, Origin, Upkeep};
use crate::cluster::member::{MemberId, Name};
use crate::cluster::op::{AlarmKind, Op};

const FORCE_NEW_CLUSTER: &str = "in-place-without-";

/// The prefix that encodes a compaction step in a backup's `dir`.
///
/// In all such prefixes, the second byte is `!` if the step interrupts its member, because a `const fn` can test a byte
/// but cannot parse the text.
const COMPACT: &str = "\0.compact";
const DEFRAGMENT: &str = "\0!defragment";
const DISARM: &str = "\0.disarm";
const ENABLE_DOWNGRADE: &str = "\0.enableDowngrade";
const CANCEL_DOWNGRADE: &str = "\0.cancelDowngrade";
const REBOOT: &str = "\0!reboot";
const ESCAPE: &str = "\0.backup ";

/// The location of a reboot, as JSON. It stays encoded because an [`Op`] borrows from its action, which stores only
/// this string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EncodedLocation<'a>(&'a str);

impl EncodedLocation<'_> {
    pub(crate) fn decode(self) -> DataLocation {
        // `carried` has checked the text.
        serde_json::from_str(self.0).unwrap_or_default()
    }
}

impl Action {
    pub(crate) fn op(&self) -> Op<'_> {
        self.kind.op()
    }

    /// Returns the call to etcd's membership API, if this action is one.
    pub(crate) const fn membership_call(&self) -> Option<&MemberCall> {
        if let Kind::Member(call) = &self.kind { Some(call) } else { None }
    }

    /// Returns the host task, if this action runs on a host. A reboot is returned as a restart.
    pub(crate) fn host_task(&self) -> Option<HostTask> {
        if let Kind::Host(task) = self.as_saved().kind { Some(task) } else { None }
    }

    /// Returns the action as it is saved in JSON, where a reboot becomes a restart.
    pub(crate) fn as_saved(&self) -> Self {
        let Op::Reboot { at, version } = self.op() else { return self.clone() };
        Op::Restart { at: &at.decode(), version }.on(&self.member)
    }

    /// Turns a restart into a reboot, and leaves any other action as it is.
    pub(crate) fn turn_into_reboot(&mut self) {
        if let Op::Restart { at, version } = self.op() {
            let at = serde_json::json!(at).to_string();
            *self = Op::Reboot { at: EncodedLocation(&at), version }.on(&self.member);
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind: &'static str = (&self.kind).into();
        write!(f, "{kind} {}", self.member)
    }
}

// The released predicates are `const`, so they cannot ask `Op`. A test checks that both agree.
impl Kind {
    /// Whether the member is unavailable during this action.
    pub const fn interrupts(&self) -> bool {
        match self {
            Self::Member(_) => false,
            Self::Host(task) => matches!(task, HostTask::Stop { .. } | HostTask::Restart { .. }),
            Self::Upkeep(Upkeep::Backup { dir }) => matches!(dir.as_bytes(), [0, b'!', ..]),
        }
    }

    /// Whether the action starts or restarts an etcd process.
    pub const fn starts(&self) -> bool {
        match self {
            Self::Member(_) => false,
            Self::Host(task) => matches!(task, HostTask::Start { .. } | HostTask::Restart { .. }),
            Self::Upkeep(Upkeep::Backup { dir }) => matches!(dir.as_bytes(), [0, b'!', b'r', ..]),
        }
    }

    /// Whether the action copies data to another machine.
    pub const fn moves_data(&self) -> bool {
        matches!(self, Self::Host(HostTask::MoveData { .. }))
    }

    /// Whether the action removes or interrupts its member.
    pub fn takes_down(&self) -> bool {
        self.op().takes_down()
    }

    fn op(&self) -> Op<'_> {
        match self {
            Self::Member(MemberCall::AddLearner { peer_urls }) => Op::AddLearner { peer_urls },
            Self::Member(MemberCall::Promote) => Op::Promote,
            Self::Member(MemberCall::MoveLeader { to }) => Op::MoveLeader { to },
            Self::Member(MemberCall::UpdatePeerUrls { peer_urls }) => {
                Op::UpdatePeerUrls { peer_urls }
            }
            Self::Member(MemberCall::Remove) => Op::Remove,
            Self::Host(task) => task.op(),
            Self::Upkeep(upkeep) => Maintenance::read(upkeep).into(),
        }
    }
}

impl HostTask {
    /// Where the task runs. For a move, this is the destination.
    pub(crate) const fn place(&self) -> &DataLocation {
        match self {
            Self::Start { at }
            | Self::Stop { at }
            | Self::Restart { at, .. }
            | Self::Wipe { at }
            | Self::PutAside { at, .. }
            | Self::Restore { at, .. }
            | Self::MoveData { to: at, .. } => at,
        }
    }

    pub(crate) fn op(&self) -> Op<'_> {
        match *self {
            Self::Start { ref at } => Op::Start { at },
            Self::Stop { ref at } => Op::Stop { at },
            Self::Restart { ref at, version } => Op::Restart { at, version },
            Self::MoveData { ref from, ref to } => Op::MoveData { from, to },
            Self::Wipe { ref at } => Op::Wipe { at },
            Self::PutAside { ref at, cluster } => Op::PutAside { at, cluster },
            Self::Restore {
                ref at,
                cluster,
                new_member,
                ref token,
                ref peer_urls,
                ref from,
                raise_revisions,
            } => {
                if let Some(dropped) = dropped_member(token)
                    && *from == Origin::Log
                    && raise_revisions == 0
                {
                    let survivor = new_member;
                    return Op::ForceNewCluster { at, cluster, survivor, peer_urls, dropped };
                }
                Op::Restore { at, cluster, new_member, token, peer_urls, from, raise_revisions }
            }
        }
    }
}

impl Op<'_> {
    /// Builds the action that performs this operation on `member`.
    pub(crate) fn on(self, member: &Name) -> Action {
        Action { member: member.clone(), kind: self.stored() }
    }

    fn stored(self) -> Kind {
        let upkeep = |work: Maintenance<&str>| Kind::Upkeep(work.into());
        match self {
            Self::AddLearner { peer_urls } => {
                Kind::Member(MemberCall::AddLearner { peer_urls: peer_urls.clone() })
            }
            Self::Promote => Kind::Member(MemberCall::Promote),
            Self::MoveLeader { to } => Kind::Member(MemberCall::MoveLeader { to: to.clone() }),
            Self::UpdatePeerUrls { peer_urls } => {
                Kind::Member(MemberCall::UpdatePeerUrls { peer_urls: peer_urls.clone() })
            }
            Self::Remove => Kind::Member(MemberCall::Remove),
            Self::Start { at } => Kind::Host(HostTask::Start { at: at.clone() }),
            Self::Stop { at } => Kind::Host(HostTask::Stop { at: at.clone() }),
            Self::Restart { at, version } => {
                Kind::Host(HostTask::Restart { at: at.clone(), version })
            }
            Self::MoveData { from, to } => {
                Kind::Host(HostTask::MoveData { from: from.clone(), to: to.clone() })
            }
            Self::Wipe { at } => Kind::Host(HostTask::Wipe { at: at.clone() }),
            Self::PutAside { at, cluster } => {
                Kind::Host(HostTask::PutAside { at: at.clone(), cluster })
            }
            Self::Restore { at, cluster, new_member, token, peer_urls, from, raise_revisions } => {
                Kind::Host(HostTask::Restore {
                    at: at.clone(),
                    cluster,
                    new_member,
                    token: token.to_owned(),
                    peer_urls: peer_urls.clone(),
                    from: from.clone(),
                    raise_revisions,
                })
            }
            Self::ForceNewCluster { at, cluster, survivor, peer_urls, dropped } => {
                Kind::Host(HostTask::Restore {
                    at: at.clone(),
                    cluster,
                    new_member: survivor,
                    token: force_new_cluster_token(dropped),
                    peer_urls: peer_urls.clone(),
                    from: Origin::Log,
                    raise_revisions: 0,
                })
            }
            Self::Reboot { at, version } => upkeep(Maintenance::Reboot { at: at.0, version }),
            Self::Backup { dir } => upkeep(Maintenance::Backup { dir }),
            Self::Compact { revision } => upkeep(Maintenance::Compact { revision }),
            Self::Defragment { expected_size } => upkeep(Maintenance::Defragment { expected_size }),
            Self::Disarm { alarm } => upkeep(Maintenance::Disarm { alarm }),
            Self::EnableDowngrade { to } => upkeep(Maintenance::EnableDowngrade { to }),
            Self::CancelDowngrade => upkeep(Maintenance::CancelDowngrade),
        }
    }
}

/// Builds the token that marks a restore step as a `ForceNewCluster`, both in the plan and on the member's host.
pub(crate) fn force_new_cluster_token(dropped: MemberId) -> String {
    format!("{FORCE_NEW_CLUSTER}{dropped}")
}

/// Parses the member id from a `ForceNewCluster` token. Returns `None` for any other token.
fn dropped_member(token: &str) -> Option<MemberId> {
    let dropped = token.strip_prefix(FORCE_NEW_CLUSTER)?.parse().ok()?;
    (force_new_cluster_token(dropped) == token).then_some(dropped)
}

/// Maintenance of a member's database through etcd's API.
#[derive(Clone, Copy, IntoStaticStr, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "camelCase", rename_all_fields = "camelCase")]
#[schemars(rename = "Maintenance")]
#[strum(serialize_all = "camelCase")]
enum Maintenance<Text> {
    /// Saves a verified copy of the database.
    Backup {
        /// The directory to save the backup in.
        dir: Text,
    },
    /// Drops the history before a revision, on all members. Every key keeps its value.
    Compact {
        /// The oldest revision that can still be read and watched.
        revision: u64,
    },
    /// Rewrites the database file without its free pages.
    Defragment {
        /// The estimated size of the database file after defragmentation.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expected_size: Option<Size>,
    },
    /// Clears an alarm, so that the cluster accepts writes again.
    Disarm {
        /// The alarm to clear. NOSPACE is cleared for all members, CORRUPT only for those that have left the cluster.
        alarm: AlarmKind,
    },
    /// Lowers the cluster version, and has every member convert its data to that version.
    EnableDowngrade {
        /// The etcd version to downgrade to, which the members are then restarted with.
        to: Version,
    },
    /// Cancels a downgrade.
    CancelDowngrade,
    #[serde(skip)]
    #[strum(serialize = "restart")]
    Reboot { at: Text, version: Option<Version> },
}

impl<'a> Maintenance<&'a str> {
    fn read(Upkeep::Backup { dir }: &'a Upkeep) -> Self {
        match (carried(dir), dir.strip_prefix(ESCAPE)) {
            (Some(_), Some(dir)) => Self::Backup { dir },
            (Some(work), None) => work,
            (None, _) => Self::Backup { dir },
        }
    }
}

/// Decodes the step in a backup's `dir`, after skipping any escape prefixes. Returns `None` unless the text is exactly
/// what the encoder writes.
fn carried(dir: &str) -> Option<Maintenance<&str>> {
    let text = dir.trim_start_matches(ESCAPE);
    let work = match text.split_once(' ')? {
        (COMPACT, revision) => Maintenance::Compact { revision: revision.parse().ok()? },
        (DEFRAGMENT, size) => {
            Maintenance::Defragment { expected_size: size.parse().ok().map(Size) }
        }
        (DISARM, alarm) => Maintenance::Disarm { alarm: alarm.parse().ok()? },
        (ENABLE_DOWNGRADE, to) => Maintenance::EnableDowngrade { to: to.parse().ok()? },
        (CANCEL_DOWNGRADE, _) => Maintenance::CancelDowngrade,
        (REBOOT, rest) => {
            let (version, at) = rest.split_once(' ')?;
            serde_json::from_str::<DataLocation>(at).ok()?;
            Maintenance::Reboot { at, version: version.parse().ok() }
        }
        _ => return None,
    };

    let Upkeep::Backup { dir: written } = work.into();
    (written == text).then_some(work)
}

impl<Text: AsRef<str>> From<Maintenance<Text>> for Upkeep {
    fn from(work: Maintenance<Text>) -> Self {
        let dir = match work {
            Maintenance::Backup { dir } => {
                let escape = if carried(dir.as_ref()).is_some() { ESCAPE } else { "" };
                [escape, dir.as_ref()].concat()
            }
            Maintenance::Compact { revision } => format!("{COMPACT} {revision}"),
            Maintenance::Defragment { expected_size: Some(Size(size)) } => {
                format!("{DEFRAGMENT} {size}")
            }
            Maintenance::Defragment { expected_size: None } => format!("{DEFRAGMENT} "),
            Maintenance::Disarm { alarm } => format!("{DISARM} {alarm}"),
            Maintenance::EnableDowngrade { to } => format!("{ENABLE_DOWNGRADE} {to}"),
            Maintenance::CancelDowngrade => format!("{CANCEL_DOWNGRADE} "),
            Maintenance::Reboot { at, version } => {
                let version = version.map(String::from).unwrap_or_default();
                format!("{REBOOT} {version} {}", at.as_ref())
            }
        };
        Self::Backup { dir }
    }
}

impl<'a> From<Maintenance<&'a str>> for Op<'a> {
    fn from(work: Maintenance<&'a str>) -> Self {
        match work {
            Maintenance::Backup { dir } => Self::Backup { dir },
            Maintenance::Compact { revision } => Self::Compact { revision },
            Maintenance::Defragment { expected_size } => Self::Defragment { expected_size },
            Maintenance::Disarm { alarm } => Self::Disarm { alarm },
            Maintenance::EnableDowngrade { to } => Self::EnableDowngrade { to },
            Maintenance::CancelDowngrade => Self::CancelDowngrade,
            Maintenance::Reboot { at, version } => {
                Self::Reboot { at: EncodedLocation(at), version }
            }
        }
    }
}

impl From<&Upkeep> for &'static str {
    fn from(upkeep: &Upkeep) -> Self {
        Maintenance::read(upkeep).into()
    }
}

impl From<Upkeep> for &'static str {
    fn from(upkeep: Upkeep) -> Self {
        (&upkeep).into()
    }
}

impl Serialize for Upkeep {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let work = Maintenance::read(self);
        let Maintenance::Reboot { at, version } = work else { return work.serialize(serializer) };
        HostTask::Restart { at: EncodedLocation(at).decode(), version }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Upkeep {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Maintenance::<String>::deserialize(deserializer).map(Self::from)
    }
}

impl JsonSchema for Upkeep {
    fn schema_name() -> Cow<'static, str> {
        "Upkeep".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Maintenance::<String>::json_schema(generator)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::url::Urls;
    use crate::cluster::member::ClusterId;

    #[test]
    fn a_reboot_is_saved_as_a_restart() {
        let at =
            &DataLocation { host: "a \"b".into(), data_dir: Some("/c d".into()), wal_dir: None };
        for version in [None, Some(Version::new(3, 6, 1))] {
            let restart = Op::Restart { at, version }.on(&"m1".into());
            let mut reboot = restart.clone();
            reboot.turn_into_reboot();
            assert!(matches!(reboot.op(), Op::Reboot { .. }));
            assert!(reboot.kind.starts() && reboot.kind.interrupts());
            assert_eq!(reboot.op().on(&reboot.member), reboot);
            assert_eq!(reboot.as_saved(), restart);
            assert_eq!(
                serde_json::to_string(&reboot).unwrap(),
                serde_json::to_string(&restart).unwrap()
            );
        }
    }

    #[test]
    fn every_kind_is_stored_without_loss() {
        let (at, peer_urls, name) = (&DataLocation::default(), &Urls::default(), &"m1".into());
        let (cluster, id, from) = (ClusterId::new(1), MemberId(2), &Origin::Log);
        for (op, kind) in [
            (Op::AddLearner { peer_urls }, "addLearner"),
            (Op::Promote, "promote"),
            (Op::MoveLeader { to: name }, "moveLeader"),
            (Op::UpdatePeerUrls { peer_urls }, "updatePeerURLs"),
            (Op::Remove, "remove"),
            (Op::Start { at }, "start"),
            (Op::Stop { at }, "stop"),
            (Op::Restart { at, version: None }, "restart"),
            (Op::MoveData { from: at, to: at }, "moveData"),
            (Op::Wipe { at }, "wipe"),
            (Op::PutAside { at, cluster }, "putAside"),
            (
                Op::Restore {
                    at,
                    cluster,
                    new_member: id,
                    token: "t",
                    peer_urls,
                    from,
                    raise_revisions: 0,
                },
                "restore",
            ),
            (Op::ForceNewCluster { at, cluster, survivor: id, peer_urls, dropped: id }, "restore"),
            (Op::Backup { dir: "backups" }, "backup"),
            (Op::Backup { dir: "\0.compact 7" }, "backup"),
            (Op::Compact { revision: 7 }, "compact"),
            (Op::Defragment { expected_size: None }, "defragment"),
            (Op::Defragment { expected_size: Some(Size(9)) }, "defragment"),
            (Op::Disarm { alarm: AlarmKind::NoSpace }, "disarm"),
            (Op::EnableDowngrade { to: Version::new(3, 5, 30) }, "enableDowngrade"),
            (Op::CancelDowngrade, "cancelDowngrade"),
        ] {
            let action = op.on(name);
            let json = serde_json::to_value(&action).unwrap();
            assert_eq!((action.op(), json["kind"].as_str()), (op, Some(kind)));
            assert_eq!(serde_json::from_value::<Action>(json).unwrap(), action);
            assert_eq!(
                (action.kind.interrupts(), action.kind.starts()),
                (op.interrupts(), op.starts())
            );
        }
    }

    proptest! {
        #[test]
        fn no_folder_becomes_another_step(
            dir in "(\0\\.backup )*(\0[.!](compact|defragment|disarm) ?)?(\\+?0?7|NOSPACE|x)?",
        ) {
            let (name, backup) = ("m1".into(), Op::Backup { dir: &dir });
            let action = backup.on(&name);
            prop_assert_eq!(action.op(), backup);
            prop_assert_eq!(&serde_json::to_value(&action).unwrap()["dir"], &dir);

            let by_hand = Action { kind: Kind::Upkeep(Upkeep::Backup { dir }), ..action };
            prop_assert_eq!(by_hand.op().on(&name), by_hand);
        }
    }
}
