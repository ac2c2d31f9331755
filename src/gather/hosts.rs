//! Has the driver read the hosts of a plan, and the checks judge them.

use crate::backend::HostOperations;
use crate::host_checks::verdict::{HostCheck, check_disks_for_upgrade, needs_disks_for_upgrade};
use crate::plan::Plan;

/// Checks every host that a plan touches. If the plan lists the settings to write, only those are approved.
pub async fn check_hosts(plan: &Plan, hosts: &mut impl HostOperations) -> HostCheck {
    let mut check = HostCheck::new(plan, &hosts.read_for(plan).await);
    // Reading the disks may upload etcdplan to the hosts, which a refused plan does not need.
    if needs_disks_for_upgrade(plan) && !check.is_refused() {
        let disks = hosts.inspect_disks(&plan.topology).await;
        check.findings.extend(check_disks_for_upgrade(plan, &disks));
    }
    check
}
