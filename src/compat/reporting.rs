//! The released function that reports a plan.

use crate::plan::Plan;
use crate::report::{Report, of_plan};

/// The report of a plan, whether it has changes, has none, or is refused.
pub fn report(plan: &Plan) -> Report {
    of_plan(&plan.clone().into())
}
