//! Checks the disks for keys of the v2 API. These keys stay in the data after that API is switched off, and no
//! request shows them then.

use crate::base::finding::Finding;
use crate::evidence::features::crosses;
use crate::evidence::v2::{V2Keys, WITHOUT_V2};
use crate::machines::Machines;
use crate::plan::Plan;
use crate::safety::has_v2_keys;

impl Machines {
    /// Refuses an upgrade to 3.6 if a member's data has such keys. Warns about disks that could not be read.
    pub(super) async fn check_v2_keys(&self, plan: &Plan) -> Option<Finding> {
        plan.upgrade().filter(|(from, to)| crosses(*from, *to, WITHOUT_V2))?;
        let inspected = self.remains(&plan.topology).await;
        let mut disks = inspected.inspections.iter();
        match disks
            .find(|(_, disk)| disk.as_ref().is_some_and(|disk| disk.v2_keys == V2Keys::Present))
        {
            Some((name, _)) => Some(has_v2_keys(&format!("they are in the data of {name}"))),
            None => inspected.unchecked(&plan.topology, "whether the data has keys of the v2 API"),
        }
    }
}
