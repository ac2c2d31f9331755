//! The released functions that describe a plan or a cluster.

use crate::base::finding::Finding;
use crate::cluster::observation::Observation;
use crate::machines::DiscoveredRoute;
use crate::plan::Plan;
use crate::report::adopt::topology_file;
use crate::report::{Report, of_plan};
use crate::topology::Connect;

/// The report of a plan, whether it has changes, has none, or is refused.
pub fn report(plan: &Plan) -> Report {
    of_plan(&plan.clone().into())
}

/// Returns the text of a topology file for a live cluster, and any warnings. `name` is the cluster's display name.
pub fn adopt(live: &Observation, name: Option<&str>, connect: &Connect) -> (String, Vec<Finding>) {
    topology_file(live, Some(&<_>::default()), name, connect, &DiscoveredRoute::default(), None)
}
