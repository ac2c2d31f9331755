//! Keeps a host from bringing a later minor version of etcd than the cluster has, unless `cluster.version` asks for it.
//!
//! A start runs whichever etcd is installed. Once every member runs a later minor version, etcd upgrades the cluster
//! without any of the checks for an upgrade, and a restart cannot undo that.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintTask};
use crate::base::version::Version;
use crate::model::cluster::member::Name;
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::op::Op;
use crate::model::evidence::remains::RecoveryEvidence;
use crate::model::topology::Topology;
use crate::plan::{Plan, Step};

/// Refuses to promote a learner that runs a later minor version than the `cluster` and the file.
pub(crate) fn check_promotion(
    plan: &Plan,
    cluster: &ClusterModel,
    learner: &Name,
) -> Option<Finding> {
    check_running(plan, cluster, learner, plan.topology.cluster.version)
}

/// Refuses to continue if the `start` step has brought its member up with a later minor version than it may. Only
/// this shows the version of a host that the driver cannot read.
pub(crate) fn check_version_of_started(
    plan: &Plan,
    cluster: &ClusterModel,
    start: &Step,
) -> Option<Finding> {
    check_running(plan, cluster, &start.action.member, Some(plan.version_limit(start)?))
}

/// Checks the promotions of the learners that already run.
pub(crate) fn check_promotions(plan: &Plan) -> Vec<Finding> {
    let promotions = plan.steps.iter().zip(&plan.stages).filter(|(it, _)| it.op() == &Op::Promote);
    promotions
        .filter_map(|(step, before)| check_promotion(plan, before, &step.action.member))
        .collect()
}

/// Refuses a member that runs a later minor version than is `allowed`, while another member is still older.
fn check_running(
    plan: &Plan,
    cluster: &ClusterModel,
    member: &Name,
    allowed: Option<Version>,
) -> Option<Finding> {
    let runs = cluster.members.get(member)?.version?;
    let oldest = cluster.members.values().filter_map(|other| other.version).min();
    let limit = oldest.max(allowed)?;
    if !limit.is_minor_before(runs) {
        return None;
    }

    let (host, minor) = (plan.topology.member(member)?.address(), minor_of(limit));
    let help = HintTask::Install(limit.minor)
        .say(format!(
            "install etcd {minor} on `{host}`, restart etcd there, and run the same command again"
        ))
        .asks(HintTask::Restart)
        .about([host]);
    Some(refusal(&format!("{member} runs etcd {runs}"), runs, limit, help))
}

/// Refuses a start on a `host` whose `installed` etcd is a later minor version than the `limit`.
pub(crate) fn check_installed(
    host: &str,
    member: &Name,
    installed: Version,
    limit: Version,
) -> Option<Finding> {
    limit.is_minor_before(installed).then(|| {
        let problem = format!("`{host}`: {member} would start with etcd {installed}");
        let help = format!("install etcd {} on `{host}`", minor_of(limit));
        refusal(&problem, installed, limit, HintTask::Install(limit.minor).say(help).about([host]))
    })
}

/// Refuses to end an outage if every member would start with a later minor version than its data and the file have.
/// While one member has the old version, the cluster keeps it too.
pub(crate) fn check_outage(topology: &Topology, remains: &RecoveryEvidence) -> Option<Finding> {
    let data = version_of_data(remains)?;
    let limit = topology.cluster.version.map_or(data, |asked| asked.max(data));
    let installed = &remains.hosts.installed;
    let oldest = topology.members.iter().map(|entry| installed.get(&entry.name)).min()??;
    limit.is_minor_before(*oldest).then(|| {
        let problem = format!("all members would start with etcd {}", minor_of(*oldest));
        let help = HintTask::Install(limit.minor)
            .say(format!("install etcd {} on the members' hosts", minor_of(limit)));
        refusal(&problem, *oldest, limit, help)
    })
}

/// Returns the cluster version that a recovery keeps: the latest one on the disks or in the backup. Returns `None` if a
/// downgrade is under way.
pub(crate) fn version_of_data(remains: &RecoveryEvidence) -> Option<Version> {
    if remains.is_downgrading() {
        return None;
    }
    let on_disks = remains.databases.values().filter_map(|database| database.cluster_version);
    let latest = on_disks.chain(remains.backup.and_then(|backup| backup.version)).max();
    // A new cluster has the version 3.0 for a few seconds.
    latest.filter(|version| version.minor > 0)
}

fn refusal(problem: &str, found: Version, limit: Version, help: Hint) -> Finding {
    let refusal = Code::UnaskedUpgrade
        .refusal(format!("{problem}, but the cluster has {}", minor_of(limit)))
        .detail("once all members run that version, the cluster is upgraded without any checks")
        .help(help);
    if !limit.is_beside(found) {
        return refusal;
    }
    refusal.help(format!("or ask for that upgrade: `cluster.version: \"{found}\"`"))
}

/// Returns a version without its patch: `3.5`.
pub(super) fn minor_of(Version { major, minor, .. }: Version) -> String {
    format!("{major}.{minor}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::notation::Notation as _;
    use crate::shared::planning::{PlanOptions, build};

    fn plan(live: &str, wanted: &str, pinned: Option<&str>) -> Plan {
        let mut topology: Topology = wanted.notation();
        topology.cluster.version = pinned.map(|version| version.parse().unwrap());
        build(&topology, &live.notation(), &PlanOptions::default())
    }

    #[test]
    fn a_learner_with_a_later_minor_version_is_promoted_only_on_request() {
        for (runs, pinned, is_refused) in
            [("3.6.16", None, true), ("3.5.33", None, false), ("3.6.16", Some("3.6.16"), false)]
        {
            let live = format!("voters=(m1*@3.5.32 m2@3.5.32) learners=(m3@{runs})");
            let findings = plan(&live, "m1 m2 m3", pinned).findings;
            let refused = findings.iter().any(|finding| finding.is(Code::UnaskedUpgrade));
            assert_eq!(refused, is_refused, "{runs} {pinned:?}: {findings:?}");
        }
    }

    #[test]
    fn a_new_member_does_not_finish_an_upgrade_that_nobody_asked_for() {
        let plan = plan("voters=(m1*@3.6.16 m2@3.6.16 m3@3.5.32)", "m1 m2 m4", None);
        let start = plan.steps.iter().find(|step| step.op().starts()).unwrap();
        assert_eq!(plan.version_limit(start), "3.5.32".parse().ok());
    }

    #[test]
    fn an_outage_is_prolonged_only_if_every_member_would_be_upgraded() {
        let mut topology: Topology = "m1 m2".notation();
        let mut remains = RecoveryEvidence::default();
        for name in ["m1", "m2"] {
            let database = remains.databases.entry(name.into()).or_default();
            database.cluster_version = "3.5.0".parse().ok();
            remains.hosts.installed.insert(name.into(), "3.5.32".parse().unwrap());
        }

        remains.hosts.installed.insert("m1".into(), "3.6.16".parse().unwrap());
        assert_eq!(check_outage(&topology, &remains), None);
        remains.hosts.installed.insert("m2".into(), "3.6.16".parse().unwrap());
        assert!(check_outage(&topology, &remains).is_some());
        topology.cluster.version = "3.5.32".parse().ok();
        assert!(check_outage(&topology, &remains).is_some());
        topology.cluster.version = "3.6.16".parse().ok();
        assert_eq!(check_outage(&topology, &remains), None);
    }
}
