//! Plans what `apply -f` does with the flags of a recovery: that recovery, or what an earlier run has left of it.

use crate::base::finding::Finding;
use crate::gather::lost_members;
use crate::gather::planning::{plan_live, plan_recovery};
use crate::live::backend::records::last_apply;
use crate::live::backend::{Etcd, HostOperations};
use crate::model::cluster::observation::Disturbance;
use crate::model::evidence::recording::Recording;
use crate::model::topology::{TopologyFile, check_policy};
use crate::plan::Plan;
use crate::planner::host_readiness::verdict::HostCheck;
use crate::planner::plan_or_fetch::EvidenceFlags;
use crate::planner::procedures::recovery::repeated::{self, RecoveredCluster};
use crate::planner::procedures::recovery::serving;
use crate::planner::request::{PlanRequest, PlanTask};

/// A plan for `apply -f`, with what it was made from.
#[derive(Debug)]
pub struct FilePlan {
    /// The plan, accepted or refused.
    pub plan: Plan,
    /// The file that the cluster matches afterwards.
    pub file: TopologyFile,
    /// The request that the plan answers.
    pub request: PlanRequest,
    /// The check of the plan's hosts.
    pub hosts: HostCheck,
}

/// Plans a recovery from the `recording` of its remains, as `recover` does. If the cluster has its quorum back, plans
/// only the members that it still lacks.
pub async fn plan_recovery_or_rest(
    written: &TopologyFile,
    recording: Recording,
    request: &PlanRequest,
    flags: EvidenceFlags,
    cluster: &impl Etcd,
    hosts: &mut impl HostOperations,
) -> Result<FilePlan, Vec<Finding>> {
    let file = &written.for_recovery();
    let remains = &recording.evidence.remains;
    if let Some(live) = serving(file, &remains.survey)
        && let record = last_apply::read_with_intent(cluster, live).await.unwrap_or_default()
        && let intent = record.starts_in_outage.or(record.intent)
        && let Some(recovered) = RecoveredCluster::new(file, remains, live, intent.as_ref())
    {
        match &recovered.begun {
            Some(begun) => {
                let survey = &remains.survey;
                Box::pin(lost_members::check_none_is_back(
                    begun, file, survey, live, cluster, &*hosts,
                ))
                .await?;
            }
            None => check_policy(&written.warnings)?,
        }

        // `--allow-outage` was given for the restore, and does not carry over. But a full cluster accepts no writes
        // anyway, and its recovery adds the members before space is freed.
        let mut request = request.for_other_task(PlanTask::Change(recovered.flags()));
        request.allow_outage =
            recovered.begun.is_some() && live.disturbances.contains_key(&Disturbance::NoSpace);
        let (plan, hosts) =
            Box::pin(plan_live(&recovered.file, &request, flags, cluster, hosts)).await?;
        recovered.check_hints_apply(&plan)?;
        let plan = recovered.with_stopped_api_servers(plan, &recording);
        return Ok(FilePlan {
            plan: recovered.restrict(plan),
            file: recovered.file,
            request,
            hosts,
        });
    }

    // This refusal comes first, because the hints of the others lead towards the restore.
    repeated::check_backup(remains)?;
    let (plan, hosts) = plan_recovery(file, recording, request, flags, cluster, hosts).await?;
    Ok(FilePlan { plan, file: file.clone(), request: request.clone(), hosts })
}
