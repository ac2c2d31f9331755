//! While members hold different data, no data is copied, and no member that may have the correct data is removed.
//!
//! A new member gets its data from the leader, and any voter may be elected. So every member whose data differs leaves
//! before the first new member joins.

use crate::base::finding::Finding;
use crate::model::cluster::member::Health;
use crate::model::cluster::op::Op;
use crate::plan::step_safety::{NamedEvidence, RuleContext, when};

/// Refuses actions that could copy the wrong data or discard the correct data, while members hold different data.
pub(super) fn differing_data_does_not_spread(case: &RuleContext<'_>) -> Option<Finding> {
    let RuleContext { cluster, action, evidence: NamedEvidence { trust, .. }, .. } = case;
    when(trust.differing.iter().any(|name| cluster.members.contains_key(name)))?;

    let health = cluster.members.get(&action.member).map(|member| member.health);
    let is_led_well =
        cluster.healthy_voters().any(|voter| trust.trusted.contains(voter) && cluster.leads(voter));
    let is_allowed = match case.op {
        // The history may show whose data is right, so it is not compacted.
        Op::AddLearner { .. } | Op::Promote | Op::Wipe { .. } | Op::Compact { .. } => false,
        Op::Remove => {
            // The alarm may name a member that the comparison has not singled out. Its data is kept too.
            let differs =
                trust.differing.contains(&action.member) || health == Some(Health::Corrupt);
            !health.is_some_and(Health::may_run) || (differs && is_led_well)
        }
        Op::Start { .. } | Op::Restart { .. } | Op::Reboot { .. } => {
            health != Some(Health::Unstarted)
        }
        Op::MoveLeader { .. }
        | Op::UpdatePeerUrls { .. }
        | Op::Stop { .. }
        | Op::MoveData { .. }
        | Op::PutAside { .. }
        | Op::Restore { .. }
        | Op::ForceNewCluster { .. }
        | Op::Backup { .. }
        | Op::Defragment { .. }
        | Op::Disarm { .. }
        | Op::EnableDowngrade { .. }
        | Op::CancelDowngrade => true,
    };

    if is_allowed { None } else { trust.refusal.clone() }
}
