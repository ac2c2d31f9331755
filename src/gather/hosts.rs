//! Has the driver read the hosts of a plan, and the checks judge them.

use std::collections::BTreeSet;

use futures_util::future::join_all;

use crate::live::backend::HostOperations;
use crate::plan::Plan;
use crate::planner::host_readiness::provisioning::{self, Need, Provisions};
use crate::planner::host_readiness::verdict::{
    HostCheck, check_disks_for_upgrade, needs_disks_for_upgrade,
};

/// Checks every host that a plan touches. If the plan lists the settings to write, only those are approved.
pub async fn check_hosts(plan: &Plan, hosts: &mut impl HostOperations) -> HostCheck {
    let mut check = HostCheck::new(plan, &hosts.read_for(plan).await);
    // Reading the disks may upload etcdplan to the hosts, which a refused plan does not need.
    if needs_disks_for_upgrade(plan) && !check.is_refused() {
        let disks = hosts.inspect_disks(&plan.topology).await;
        check.findings.extend(check_disks_for_upgrade(plan, &disks));
    }
    if plan.topology.provisions() && !check.is_refused() {
        Box::pin(add_provisions(&mut check, plan, hosts)).await;
    }
    check
}

/// Decides what the file's `install` and `tls` sections put on each host, and fetches all that this needs.
async fn add_provisions(check: &mut HostCheck, plan: &Plan, hosts: &impl HostOperations) {
    let Some(section) = &check.hosts else { return };
    let needs = provisioning::needs(plan, section);
    let queries: BTreeSet<_> = needs.iter().flat_map(Need::queries).collect();
    let answers = queries
        .into_iter()
        .map(async |query| (query.clone(), hosts.read_installation(query).await));

    match Provisions::new(&needs, &join_all(answers).await.into_iter().collect(), section) {
        Ok(provisions) => check.provisions = provisions,
        Err(refusals) => return check.findings.extend(refusals),
    }
    for provision in check.provisions.all() {
        let refusals = hosts.fetch_supplies(provision).await;
        let new: Vec<_> = refusals.into_iter().filter(|it| !it.is_among(&check.findings)).collect();
        check.findings.extend(new);
    }
}
