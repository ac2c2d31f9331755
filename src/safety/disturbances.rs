//! No member changes during an alarm, an election or a downgrade, except by the steps that end it.

use crate::base::finding::Finding;
use crate::cluster::member::Health;
use crate::cluster::model::ClusterModel;
use crate::cluster::observation::{Disturbance, LastApply, Observation};
use crate::safety::{Case, when};

/// What is wrong with a live cluster as a whole.
pub fn troubles(live: &Observation) -> Vec<Finding> {
    let mut troubles: Vec<_> =
        live.disturbances.keys().filter_map(|what| live.disturbance(*what)).collect();
    let cluster = ClusterModel::observed(live, u64::MAX, |member| member.id.to_string().into());
    // Do not report an election twice.
    let lost = cluster
        .lost_quorum()
        .filter(|lost| troubles.iter().all(|trouble| trouble.code != lost.code));
    troubles.splice(0..0, lost);
    troubles
}

/// Warns if the last apply has not finished.
pub fn unfinished_apply(live: &Observation) -> Option<Finding> {
    let LastApply { plan_id, by, .. } = live.last_apply.as_ref().filter(|last| !last.finished)?;
    let (plan, by) = (plan_id.as_str(), by.as_str());
    Finding::warning("W0420", format!("an apply has not finished: {by}, plan {plan}"))
        .help("if it no longer runs: run its command again, with the same file and flags")
        .into()
}

/// Alarms, downgrades and disagreements must be resolved before members change.
pub(super) fn nothing_disturbs(case: &Case<'_>) -> Option<Finding> {
    when(case.changes_members() || case.interrupts())?;
    let stands_in_the_way = |what: &&Disturbance| match what {
        // Restarts with a larger quota or another version resolve NOSPACE and a downgrade. A recovered
        // cluster needs its members back before space is freed.
        Disturbance::NoSpace if case.limits.allow_outage => false,
        Disturbance::NoSpace | Disturbance::Downgrade | Disturbance::Inconsistent => {
            !case.interrupts()
        }
        // A restart may be what lets the voters reach each other.
        Disturbance::Election => !(case.interrupts() && case.limits.allow_outage),
        Disturbance::ListsDiffer | Disturbance::SecondCluster => true,
        // This alarm affects only the member that it names, and is harmless once that member has left.
        Disturbance::Corrupt => false,
    };
    case.cluster.disturbances.iter().find(stands_in_the_way).map(|what| what.finding())
}

/// A corrupt member's data differs from the others', so no other member changes while it is listed.
pub(super) fn a_corrupt_member_leaves_first(case: &Case<'_>) -> Option<Finding> {
    when(case.changes_members() || case.interrupts())?;
    when(case.target().is_none_or(|member| member.health != Health::Corrupt))?;
    let (name, _) = case.other_members().find(|(_, other)| other.health == Health::Corrupt)?;
    Finding::refusal("E0331", format!("{name} holds different data from the others"))
        .detail("the CORRUPT alarm is active for it")
        .help(format!("replace it first: `--replace {name}`"))
        .into()
}
