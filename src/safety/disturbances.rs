//! No member changes during an alarm, an election or a downgrade, except by the steps that end it.

use crate::finding::Finding;
use crate::member::Health;
use crate::model::ClusterModel;
use crate::observation::{Disturbance, LastApply, Observation};
use crate::safety::{Case, when};

/// What is wrong with a live cluster as a whole.
pub fn troubles(live: &Observation) -> Vec<Finding> {
    let mut troubles: Vec<_> =
        live.disturbances.keys().filter_map(|what| live.disturbance(*what)).collect();
    let cluster = ClusterModel::observed(live, u64::MAX, |member| member.id.to_string().into());
    // An election is told already.
    let lost = cluster.lost_quorum().filter(|lost| troubles.iter().all(|it| it.code != lost.code));
    troubles.splice(0..0, lost);
    troubles
}

/// Warns if the last apply has not finished.
pub fn unfinished_apply(live: &Observation) -> Option<Finding> {
    let LastApply { plan_id, by, .. } = live.last_apply.as_ref().filter(|it| !it.finished)?;
    let (plan, by) = (plan_id.as_str(), by.as_str());
    Finding::warning("W0420", format!("an apply has not finished: {by}, plan {plan}"))
        .help("if it no longer runs, continue: `etcdplan apply -f FILE`")
        .into()
}

/// Alarms, downgrades and disputes are settled before members change.
pub(super) fn nothing_disturbs(case: &Case<'_>) -> Option<Finding> {
    when(case.changes_members() || case.interrupts())?;
    let stands_in_the_way = |what: &&Disturbance| match what {
        // Restarts, with a larger quota or another version, are the way out of these two. And a
        // cluster that was lost needs its members before its space.
        Disturbance::NoSpace if case.limits.allow_outage => false,
        Disturbance::NoSpace | Disturbance::Downgrade | Disturbance::Inconsistent => {
            !case.interrupts()
        }
        // Restarts may be what brings them together.
        Disturbance::Election => !(case.interrupts() && case.limits.allow_outage),
        Disturbance::ListsDiffer | Disturbance::SecondCluster => true,
        // It concerns the member that it is up for, and nobody once that has left.
        Disturbance::Corrupt => false,
    };
    case.cluster.disturbances.iter().find(stands_in_the_way).map(|what| what.finding())
}

/// Its data differs from the others', so nothing that needs them to agree is changed beside it.
pub(super) fn a_corrupt_member_leaves_first(case: &Case<'_>) -> Option<Finding> {
    when(case.changes_members() || case.interrupts())?;
    when(case.target().is_none_or(|member| member.health != Health::Corrupt))?;
    let (name, _) = case.other_members().find(|(_, other)| other.health == Health::Corrupt)?;
    Finding::refusal("E0331", format!("{name} holds different data from the others"))
        .detail("the alarm CORRUPT is up for it")
        .help(format!("replace it first: `--replace {name}`"))
        .into()
}
