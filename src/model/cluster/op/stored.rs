//! The two kinds of step that are stored as another kind.
//!
//! | `Op` | in JSON |
//! |---|---|
//! | `ForceNewCluster` | a `restore` whose token is `in-place-without-ID` |
//! | `Reboot` | a `restart`. `plan/saved.rs` turns it back, if its plan has `requires.reboot` |

use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};

use crate::model::cluster::member::MemberId;
use crate::model::cluster::op::{Op, Origin};

const FORCE_NEW_CLUSTER: &str = "in-place-without-";

impl Op {
    /// The step's `kind` in JSON.
    pub fn stored_name(&self) -> &'static str {
        self.stored().into()
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "any other step is stored as it is")]
    fn stored(&self) -> Self {
        match self.without_reboot() {
            Self::ForceNewCluster { at, cluster, survivor, peer_urls, dropped } => Self::Restore {
                at,
                cluster,
                new_member: survivor,
                token: force_new_cluster_token(dropped),
                peer_urls,
                from: Origin::Log,
                raise_revisions: 0,
            },
            other => other,
        }
    }
}

pub(crate) fn serialize<S: Serializer>(op: &Op, serializer: S) -> Result<S::Ok, S::Error> {
    op.stored().serialize(serializer)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Op, D::Error> {
    let op = Op::deserialize(deserializer)?;
    if let Op::Restore {
        at,
        cluster,
        new_member: survivor,
        token,
        peer_urls,
        from: Origin::Log,
        raise_revisions: 0,
    } = op.clone()
        && let Some(dropped) = dropped_member(&token)
    {
        return Ok(Op::ForceNewCluster { at, cluster, survivor, peer_urls, dropped });
    }
    Ok(op)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::url::Urls;
    use crate::model::cluster::action::Action;
    use crate::model::cluster::member::ClusterId;
    use crate::model::cluster::op::DataLocation;

    fn read_back(op: Op) -> (serde_json::Value, Op) {
        let json = serde_json::to_value(op.on(&"m1".into())).unwrap();
        (json.clone(), serde_json::from_value::<Action>(json).unwrap().op)
    }

    #[test]
    fn a_reboot_is_stored_as_a_restart() {
        let (at, version) = (DataLocation::default(), None);
        let (json, read) = read_back(Op::Reboot { at: at.clone(), version });
        assert_eq!((json["kind"].as_str(), read), (Some("restart"), Op::Restart { at, version }));
    }

    #[test]
    fn a_recovery_in_place_is_stored_as_a_restore() {
        let op = Op::ForceNewCluster {
            at: DataLocation::default(),
            cluster: ClusterId::new(1),
            survivor: MemberId(2),
            peer_urls: Urls::default(),
            dropped: MemberId(3),
        };
        let (json, read) = read_back(op.clone());
        assert_eq!(
            [&json["kind"], &json["token"]],
            ["restore", "in-place-without-0000000000000003"]
        );
        assert_eq!(read, op);
    }
}
