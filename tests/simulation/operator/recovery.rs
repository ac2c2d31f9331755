//! Plans a recovery, for `recover` or for `apply -f` with the same flags.

use etcdplan::internal::{
    DiskReading, EvidenceFlags, FilePlan, Finding, Name, Plan, PlanRequest, PlanTask, Recording,
    TopologyFile, make, plan_recovery, plan_recovery_or_rest, survey,
};

use super::Life;
use super::inputs::named_remains;
use crate::scene::Scene;
use crate::story::{Flags, Switch};
use crate::world::client::Client;
use crate::world::driver::Machines;

/// The request for a recovery, and what is left of its cluster.
struct Surveyed {
    file: TopologyFile,
    request: PlanRequest,
    cluster: Client,
    seen: Recording,
    disks: DiskReading,
}

impl Life {
    pub(super) async fn plan_recovery(
        &self,
        flags: &Flags,
        scene: &Scene,
    ) -> Result<Plan, Vec<Finding>> {
        let Surveyed { file, request, cluster, seen, .. } = self.survey(flags, scene).await?;
        let (flags, hosts) = (EvidenceFlags::default(), &mut Machines(scene.clone()));
        let (plan, _) = plan_recovery(&file, seen, &request, flags, &cluster, hosts).await?;
        scene.with(|state| state.judge.plan_ids.push(plan.plan_id.clone()));
        Ok(plan)
    }

    pub(super) async fn plan_recovery_or_rest(
        &self,
        flags: &Flags,
        scene: &Scene,
    ) -> Result<(FilePlan, DiskReading), Vec<Finding>> {
        let Surveyed { file, request, cluster, seen, disks } = self.survey(flags, scene).await?;
        let flags = EvidenceFlags { is_for_apply: true, ..EvidenceFlags::default() };
        let hosts = &mut Machines(scene.clone());
        let topology = self.topology_with(self.cluster_id);
        scene.with(|state| state.probed_file = self.site.refreshes().then_some(topology));
        let made =
            Box::pin(plan_recovery_or_rest(&file, seen, &request, flags, &cluster, hosts)).await?;
        scene.with(|state| {
            state.judge.plan_is_made(&made.plan, &state.world);
            // A refused recovery describes the disks, and not a running cluster.
            if made.plan.applyable {
                state.judge.check_is_for_the_present(&made.plan, &state.world);
            }
        });
        Ok((made, disks))
    }

    async fn survey(&self, flags: &Flags, scene: &Scene) -> Result<Surveyed, Vec<Finding>> {
        let mut named = scene.with(|state| named_remains(flags, &state.world))?;
        named.survey.lost.extend(flags.lost.iter().map(|name| Name::from(name.as_str())));
        let topology = self.topology_with(self.cluster_id);
        let (cluster, hosts) = (self.client(&topology, scene), Machines(scene.clone()));
        let (remains, disks) = survey(&topology, named, [].into(), &cluster, &hosts, drop).await?;
        let mut seen = Recording::default();
        seen.evidence.remains = remains;

        let request =
            self.request(PlanTask::Recover { in_place: flags.has(Switch::InPlace) }, flags);
        let file = self.file_of(&topology);
        let plan = make(&file, &seen, &request);
        // The operator names every member whose host is gone, also one that no disk lists.
        let is_unknown = |name: &Name| {
            let says = |words: String| {
                plan.findings.iter().any(|finding| finding.message.as_str().starts_with(&words))
            };
            let is_typed = flags.lost.iter().any(|typed| typed == &**name);
            says(format!("`--lost {name}`:"))
                || (!is_typed && says(format!("`{name}` is not lost")))
        };
        seen.evidence.remains.survey.lost.retain(|name| !is_unknown(name));
        Ok(Surveyed { file, request, cluster, seen, disks })
    }
}
