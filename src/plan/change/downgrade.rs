//! The step that enables a downgrade before the restarts, or calls one off.
//!
//! ```text
//! enableDowngrade -> restart each member, the leader last -> the leader ends the downgrade
//! ```

use crate::base::version::Version;
use crate::cluster::observation::{Disturbance, Observation};
use crate::cluster::op::Op;
use crate::plan::{Dependency, Plan, Step};
use crate::safety::can_downgrade;

/// The step that must precede all restarts, if there is one. `may_enable` is `--downgrade`.
pub(super) fn first_step(plan: &Plan, may_enable: bool) -> Option<Op<'static>> {
    let wanted = plan.topology.cluster.version?;
    let is_enabled = plan.base.disturbances.contains_key(&Disturbance::Downgrade);
    let newest = plan.base.members.iter().filter_map(|member| member.version).max()?;
    if is_enabled && !wanted.is_minor_before(newest) {
        return Some(Op::CancelDowngrade);
    }
    // If it is enabled already, the step only waits until the members have converted their data.
    let is_needed = can_downgrade(plan.base.version?, wanted) && can_downgrade(newest, wanted);
    (is_needed && (may_enable || is_enabled)).then_some(Op::EnableDowngrade { to: wanted })
}

/// The cluster after that step, for which the other steps are planned.
pub(super) fn cluster_after(plan: &Plan, first: Op<'_>) -> Observation {
    let mut live = plan.base.clone();
    let model = plan.base_model().after(&first.on(&"".into())).unwrap_or_default();
    live.version = model.version;
    live.disturbances.remove(&Disturbance::Downgrade);
    if model.disturbances.contains(&Disturbance::Downgrade) {
        live.disturbances.insert(Disturbance::Downgrade, "this plan enables it".into());
    }
    live
}

/// Puts that step before all others but the backup, which is to be of the cluster as it was.
pub(super) fn insert(steps: &mut Vec<Step>, plan: &Plan, first: Op<'_>) {
    let leader = plan.base_model().leader;
    let Some(member) = leader.or_else(|| Some(plan.changes.first()?.member.clone())) else {
        return;
    };
    let reason = match first {
        Op::CancelDowngrade => "the file has the newer version",
        _ => "the older etcd cannot start on data in the newer format",
    };
    let mut step = Step::new(first.on(&member), reason);
    let at = steps.iter().take_while(|step| matches!(step.op(), Op::Backup { .. })).count();
    step.depends_on
        .extend((at > 0).then(|| Dependency { step: at, reason: "the backup comes first".into() }));
    let dependencies = steps.iter_mut().flat_map(|later| &mut later.depends_on);
    dependencies
        .filter(|dependency| dependency.step > at)
        .for_each(|dependency| dependency.step += 1);
    if let Some(next) = steps.get_mut(at) {
        next.depends_on.push(Dependency { step: at + 1, reason: reason.into() });
    }
    steps.insert(at, step);
}

impl Plan {
    /// The version in the file, if a step takes a member back to it from a later minor version.
    pub(crate) fn downgrade(&self) -> Option<Version> {
        self.steps.iter().find_map(|step| {
            let Op::Restart { version, .. } = step.op() else { return None };
            let runs = self.base.member(step.member_id?)?.version?;
            version.filter(|version| version.is_minor_before(runs))
        })
    }

    /// Whether a step enables or cancels a downgrade.
    pub(crate) fn controls_downgrade(&self) -> bool {
        self.steps.iter().any(|step| step.op().controls_downgrade())
    }
}
