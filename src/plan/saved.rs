//! A plan as a file: reviewed in one job, applied in another.

use sha2::{Digest as _, Sha256};

use crate::diff::Change;
use crate::diff::pair::fits;
use crate::finding::Finding;
use crate::json;
use crate::plan::Plan;
use crate::safety::Limits;

/// A digest of the whole plan except its id.
pub fn digest(plan: &Plan) -> String {
    let unnamed = Plan { plan_id: String::new(), ..plan.clone() };
    let digest = Sha256::digest(json::write(&unnamed));
    let start = digest.first_chunk().copied().unwrap_or_default();
    format!("{:016x}", u64::from_be_bytes(start))
}

impl Plan {
    /// Reads and verifies a saved plan: its steps are judged again, and everything derived from them must
    /// match the file.
    pub fn from_json(text: &str) -> Result<Self, Vec<Finding>> {
        const HELP: &str = "make the plan again: `etcdplan plan -o PLAN`";
        let saved: Self = json::read_versioned(text).map_err(|reason| {
            Finding::error("E0411", "cannot read this as a saved plan")
                .detail(reason)
                .help("if it is a topology file: `etcdplan apply -f FILE`")
                .help(HELP)
        })?;
        let mut again = saved.clone();
        // `policy.minCanLose` does not apply to a recovery, which has no alternative.
        if saved.base.standing().has_quorum() {
            again.limits.min_can_lose = Limits::from(&saved.topology.policy).min_can_lose;
        }
        again.follow(saved.steps.clone())?;
        let again = again.sealed();
        if !json::is_same(text, &again) || !again.names_every_member() {
            let message = "the plan was changed after it was made";
            return Err(Finding::error("E0413", message).help(HELP).into());
        }
        Ok(again)
    }

    /// Whether each live member has a unique, recognizable name: its own, its id, or that of its entry.
    fn names_every_member(&self) -> bool {
        let is_known = |change: &Change| {
            let Some(id) = change.member_id else { return true };
            let entry = self.topology.member(&change.member);
            // In a recovery, a disk may show a former member.
            self.base.member(id).map_or(!self.base.standing().has_quorum(), |live| {
                live.name.as_ref() == Some(&change.member)
                    || id.to_string() == *change.member
                    || entry.is_some_and(|entry| fits(entry, live))
            })
        };
        self.first_stage().members.len() == self.base.members.len()
            && self.changes.iter().all(is_known)
    }
}
