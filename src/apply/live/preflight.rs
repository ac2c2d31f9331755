//! What `apply` checks before it asks for confirmation: the hosts, the user's rights, and the evidence for a saved plan.

use crate::base::finding::{Finding, code, permit};
use crate::base::version::Version;
use crate::cluster::op::{Channel, Op};
use crate::etcd::Cluster;
use crate::evidence::recording::{Evidence, Recording};
use crate::machines::Machines;
use crate::plan::Step;
use crate::plan::document::Document;
use crate::plan::purpose::Purpose;

/// Checks the hosts of the steps that are left. `Ok` has warnings for the operator to read before confirming.
pub(crate) async fn check_hosts(
    plan: &Document,
    cluster: &Cluster,
    machines: &mut Machines,
) -> Result<Vec<Finding>, Vec<Finding>> {
    let driver = &plan.topology.driver;
    let may_be_begun = match plan.purpose() {
        Purpose::Change | Purpose::Upkeep => {
            driver.capabilities().probes_hosts || driver.has_check()
        }
        Purpose::Bootstrap => true,
        Purpose::Recovery | Purpose::RollBack | Purpose::Destroy => false,
    };
    // If the cluster does not answer, the run reports that.
    let now = if may_be_begun { cluster.look().await.ok() } else { None };
    let left = now.map_or_else(|| plan.clone(), |now| plan.rest(&now));
    machines.check_hosts(&left, plan.settings()).await
}

/// Refuses to destroy a cluster while another one answers at its endpoints: the operator may mean that one.
pub(crate) async fn check_is_alone(plan: &Document, cluster: &Cluster) -> Result<(), Finding> {
    if plan.purpose() == Purpose::Destroy
        && let Ok(live) = cluster.look().await
        && let Some(other) = live.another_cluster()
    {
        return Err(Finding {
            details: other.details,
            ..Finding::refusal("E0546", "another cluster answers too")
        }
        .help("if the endpoints lead to another cluster, correct them"));
    }
    Ok(())
}

/// Refuses a user whom etcd would refuse at some step, perhaps after a member has stopped.
pub(crate) async fn check_rights(plan: &Document, cluster: &Cluster) -> Result<(), Finding> {
    // Earlier releases let any user move leadership.
    let guards_leader =
        plan.base.members.iter().filter_map(|member| member.version).any(|version| {
            (Version::new(3, 5, 30)..Version::new(3, 6, 0)).contains(&version)
                || version >= Version::new(3, 6, 9)
        });
    let needs_root = |step: &&Step| {
        let op = step.op();
        let changes_members =
            op.channel() == Channel::Membership && (guards_leader || !op.is_upkeep());
        changes_members
            || matches!(
                op,
                Op::Backup { .. }
                    | Op::Defragment { .. }
                    | Op::EnableDowngrade { .. }
                    | Op::CancelDowngrade
            )
    };
    // The steps of the other plans need the rights of a cluster that does not exist yet.
    let has_cluster = matches!(plan.purpose(), Purpose::Change | Purpose::Upkeep);
    if !has_cluster
        || !plan.steps.iter().any(|step| needs_root(&step))
        || !cluster.denies_root().await
    {
        return Ok(());
    }
    let left = cluster.look().await.map_or_else(|_| plan.clone(), |now| plan.rest(&now));
    let Some(Step { action, .. }) = left.steps.iter().find(needs_root) else { return Ok(()) };
    Err(Finding::refusal(code::NOT_PERMITTED, format!("etcd would refuse `{action}` to this user"))
        .help("log in as a user with the role `root`"))
}

/// Judges the steps that are left by today's certificates, which may have expired since the plan was saved.
pub(crate) async fn check_certificates(
    plan: &Document,
    cluster: &Cluster,
) -> Result<Vec<Finding>, Vec<Finding>> {
    let starts_again = |step: &Step| step.op().starts() && step.member_id.is_some();
    let is_needed = plan.purpose() == Purpose::Change
        && plan.base.has_tls_peers()
        && plan.steps.iter().any(starts_again);
    // If the cluster does not answer, the run reports that.
    if is_needed && let Ok(live) = cluster.look().await {
        let certificates = cluster.fresh_certificates(&live, &plan.topology).await;
        let seen = Recording { live, evidence: Evidence { certificates, ..Evidence::default() } };
        return permit(plan.judge_remaining_steps(&seen));
    }
    Ok(Vec::new())
}
