//! An operation and its member, as plans and journals have it.
//!
//! ```json
//! { "member": "m4", "kind": "start", "at": { "host": "10.0.0.4", "dataDir": "/var/lib/etcd" } }
//! ```

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::cluster::member::Name;
use crate::model::cluster::op::{Op, stored};

/// An operation and the member that it applies to.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Action {
    /// The member's name in the plan.
    pub member: Name,
    /// The operation to perform on the member.
    #[serde(flatten, with = "stored")]
    #[schemars(with = "Op")]
    pub op: Op,
}

impl Action {
    /// Returns the operation.
    pub const fn op(&self) -> &Op {
        &self.op
    }

    /// Returns the action as it reads back from JSON without its plan: a reboot becomes a restart.
    pub(crate) fn as_saved(&self) -> Self {
        self.op.without_reboot().on(&self.member)
    }

    /// The action as a phrase for messages: `removing m2`. Its `Display` has the stored name, which is not for people.
    pub fn doing(&self) -> String {
        let verb = match &self.op {
            Op::AddLearner { .. } => "adding",
            Op::Promote => "promoting",
            Op::MoveLeader { .. } => "moving leadership away from",
            Op::UpdatePeerUrls { .. } => "setting the peer URLs of",
            Op::Remove => "removing",
            Op::Start { .. } => "starting",
            Op::Stop { .. } => "stopping",
            Op::Restart { .. } => "restarting",
            Op::Reboot { .. } => "rebooting the host of",
            Op::MoveData { .. } => "copying the data of",
            Op::Wipe { .. } => "deleting the data of",
            Op::PutAside { .. } => "renaming the data directory of",
            Op::Restore { .. } | Op::ForceNewCluster { .. } => "restoring",
            Op::Backup { .. } => "saving a backup from",
            Op::Defragment { .. } => "defragmenting",
            Op::Compact { .. } => return "compacting the history".to_owned(),
            Op::Disarm { alarm } => return format!("disarming the {alarm} alarm"),
            Op::EnableDowngrade { .. } => return "starting the downgrade".to_owned(),
            Op::CancelDowngrade => return "cancelling the downgrade".to_owned(),
        };
        format!("{verb} {}", self.member)
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.op.stored_name(), self.member)
    }
}

impl Op {
    /// Builds the action that performs this operation on `member`.
    pub fn on(self, member: &Name) -> Action {
        Action { member: member.clone(), op: self }
    }
}
