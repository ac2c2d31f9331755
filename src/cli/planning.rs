//! What `plan` and `apply -f` share: the request that their flags make, and its plan for a live cluster.

use std::time::Duration;

use crate::base::finding::Finding;
use crate::cli::args::{ChangeRequestFlags, HostFlags};
use crate::cli::connection::{ConnectionFlags, Overrides};
use crate::cli::console::Console;
use crate::cli::file::LoadedTopology;
use crate::cli::{fleet, unfinished};
use crate::gather::planning::{plan_live, wait_for_defragmentation};
use crate::live::drivers::Machines;
use crate::live::etcd::Cluster;
use crate::plan::{Plan, diff};
use crate::planner::cluster_identity::offer_bootstrap;
use crate::planner::host_readiness::verdict::HostCheck;
use crate::planner::plan_or_fetch::EvidenceFlags;
use crate::planner::request::{ChangeRequest, DriftMode, PlanRequest, PlanTask};

/// Plans a file against its live cluster. May first wait up to `patience` for a running defragmentation to finish.
pub(super) async fn plan_file(
    wanted: &LoadedTopology,
    request: &PlanRequest,
    flags: EvidenceFlags,
    patience: Duration,
    (cluster, machines): (&Cluster, &mut Machines),
    console: Console,
) -> Result<(Plan, HostCheck), Vec<Finding>> {
    let on_wait = || console.note("Waiting for a member that is still defragmenting.");
    wait_for_defragmentation(request, patience, cluster, on_wait).await;
    let made = Box::pin(plan_live(&wanted.file, request, flags, cluster, machines)).await;
    let overrides = Overrides::new(Some(wanted), console);
    let (plan, checked) = made.map_err(|why| {
        let why = unfinished::explain(offer_bootstrap(why, &wanted.topology), Some(wanted));
        overrides.explain(why)
    })?;
    Ok((overrides.explain_plan(plan), checked))
}

/// Builds the planner's request from the file and the flags of `plan` or `apply -f`.
pub(super) fn request(
    wanted: &LoadedTopology,
    requests: &ChangeRequestFlags,
    flags: HostFlags,
) -> PlanRequest {
    let named = |names: &[String]| names.iter().map(|name| name.as_str().into()).collect();
    let reboots = !requests.reboot.is_empty();
    let asked = if reboots { &requests.reboot } else { &requests.restart };
    let restart = if *asked == ["all"] {
        wanted.topology.members.iter().map(|member| member.name.clone()).collect()
    } else {
        named(asked)
    };

    let change = ChangeRequest {
        members: diff::Requests { restart, replace: named(&requests.replace) },
        reboots,
        trust: requests.trust.clone(),
        downgrade: requests.downgrade,
        bootstrap: requests.bootstrap,
        corrects_drift: flags.refresh && wanted.topology.driver.capabilities().probes_hosts,
        file_of_recovery: None,
    };

    let task = if requests.destroy {
        PlanTask::Destroy
    } else if let Some(upkeep) = requests.upkeep() {
        PlanTask::Upkeep(upkeep)
    } else {
        PlanTask::Change(change)
    };

    let refreshes = flags.refresh || (wanted.refreshes() && !flags.no_refresh);
    let drift = DriftMode::refresh_if(refreshes);
    PlanRequest { task, allow_outage: requests.allow_outage, drift }
}

/// Refuses the flags that only work with a single cluster.
pub(super) fn refuse_flags_for_one(
    requests: &ChangeRequestFlags,
    connection: &ConnectionFlags,
) -> Result<(), Finding> {
    fleet::refuse_flags(&[
        (connection.has_endpoints(), "--endpoints"),
        (!requests.replace.is_empty(), "--replace"),
        (!requests.restart.is_empty(), "--restart"),
        (!requests.reboot.is_empty(), "--reboot"),
        (!requests.defragment.is_empty(), "--defragment"),
        (requests.free_space, "--free-space"),
        (requests.trust.is_some(), "--trust"),
        (requests.allow_outage, "--allow-outage"),
        (requests.bootstrap, "--bootstrap"),
        (requests.downgrade, "--downgrade"),
        (requests.destroy, "--destroy"),
    ])
}
