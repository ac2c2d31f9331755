//! Requires a backup before an upgrade that `--downgrade` cannot undo, unless the file declines it.

use crate::base::finding::{Code, Finding};
use crate::base::help::{HintPremise, HintTask};
use crate::base::version::Version;
use crate::model::cluster::observation::LiveMember;
use crate::model::evidence::recording::Recording;
use crate::model::topology::TopologyFile;
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;
use crate::plan::step_safety::can_downgrade;
use crate::planner::likely_mistakes::unasked_upgrade::{minor_of, version_of_data};

/// Refuses a plan that upgrades for good, if the file neither asks for a backup nor declines it.
pub(crate) fn refusal(plan: &Plan, file: &TopologyFile, recording: &Recording) -> Option<Finding> {
    if plan.is_recovery() {
        return in_outage(plan, file, recording);
    }

    let has_decided = file.policy.backup_dir.is_some() || file.policy.backup.is_some();
    if has_decided || plan.purpose() != PlanPurpose::Change || recording.live.leader.is_none() {
        return None;
    }

    let from = plan.base.members.iter().filter_map(|member| member.version).min()?;
    let to = file.cluster.version.filter(|to| from.is_minor_before(*to))?;
    // The upgrade becomes final when the last old member is restarted or removed.
    let keeps_old_member = plan.goal().members.values().any(|member| is_older(member.version, to));
    if can_downgrade(to, from) || keeps_old_member || is_under_way(recording, to) {
        return None;
    }

    let refusal = needs_backup(from, to)
        .help(
            HintPremise::OtherGoal.say(
                "to save a backup before the first step, set `policy.backupDir` to a directory",
            ),
        )
        .help(HintTask::WaiveBackup.say("if you have your own backup, set `policy.backup: none`"));
    if recording.live.down().next().is_none() {
        return Some(refusal);
    }
    Some(refusal.help(format!("to only repair the cluster, set `cluster.version` to `{from}`")))
}

/// Refuses to end an outage if every member would start with the new version. Without a quorum no backup is taken, so
/// `policy.backupDir` does not help.
fn in_outage(plan: &Plan, file: &TopologyFile, recording: &Recording) -> Option<Finding> {
    let remains = &recording.evidence.remains;
    let is_restore_of_backup = remains.backup.is_some();
    if file.policy.backup.is_some() || is_restore_of_backup || plan.steps.is_empty() {
        return None;
    }

    let from = version_of_data(remains)?;
    let to = file.cluster.version.filter(|to| from.is_minor_before(*to))?;
    let keeps_old_member = file.members.iter().any(|entry| {
        let is_started = plan.steps_of(&entry.name).any(|step| step.op().starts());
        let live = plan.base.members.iter().find(|it| it.name.as_ref() == Some(&entry.name));
        let running = live.filter(|_| !is_started).and_then(|member| member.version);
        is_older(running.or(remains.hosts.installed.get(&entry.name).copied()), to)
    });
    let runs_new = recording.live.members.iter().filter_map(|member| member.version).max();
    let has_begun = runs_new.is_some_and(|version| from.is_minor_before(version));
    if can_downgrade(to, from) || keeps_old_member || has_begun || is_under_way(recording, to) {
        return None;
    }

    let old = minor_of(from);
    let instead = if file.policy.backup_dir.is_some() { " instead of `backupDir`" } else { "" };
    let refusal = needs_backup(from, to)
        .detail("no backup can be taken without a quorum")
        .help(HintTask::Install(from.minor).say(format!(
            "until the cluster is back, install etcd {old}, and set `cluster.version` to a release of {old}"
        )).asks(HintTask::SetVersion(from.minor)))
        .help(format!("or, if you have your own backup, set `policy.backup: none`{instead}"));
    Some(refusal)
}

fn needs_backup(from: Version, to: Version) -> Finding {
    let (from, to) = (minor_of(from), minor_of(to));
    Code::UpgradeNeedsBackup
        .refusal(format!("only a backup can undo the upgrade from etcd {from} to {to}"))
}

/// Whether an unfinished apply has begun this upgrade: one of its members runs the new version, or is down.
fn is_under_way(recording: &Recording, to: Version) -> bool {
    let Some(intent) = &recording.evidence.intent else { return false };
    let mut versions = intent.steps.iter().filter_map(|step| step.op().started_version(None));
    let runs_old = |member: &LiveMember| is_older(member.version, to);
    versions.any(|version| !version.is_minor_before(to))
        && !recording.live.members.iter().all(runs_old)
}

fn is_older(version: Option<Version>, to: Version) -> bool {
    version.is_some_and(|version| version.is_minor_before(to))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::topology::Topology;
    use crate::planner::make::make;
    use crate::planner::request::{PlanRequest, PlanTask};
    use crate::shared::notation::Notation as _;

    /// Whether the start of three stopped members is refused, with this version of their data and of each binary.
    fn is_refused(data: &str, installed: [&str; 3], declines_backup: bool) -> bool {
        let mut file = TopologyFile::from("m1 m2 m3".notation::<Topology>());
        file.topology.cluster.version = installed[0].parse().ok();
        file.policy.backup =
            declines_backup.then_some(crate::model::topology::policy::BackupPolicy::None);

        let mut recording = Recording::default();
        let remains = &mut recording.evidence.remains;
        remains.survey = "voters=(m1-@10 m2-@10 m3-@10)".notation();
        for (name, version) in ["m1", "m2", "m3"].into_iter().zip(installed) {
            remains.databases.entry(name.into()).or_default().cluster_version = data.parse().ok();
            remains.hosts.installed.insert(name.into(), version.parse().unwrap());
        }

        let task = PlanTask::Recover { in_place: false };
        let plan = make(&file, &recording, &PlanRequest { task, ..PlanRequest::default() });
        let is_refused = plan.findings.iter().any(|it| it.is(Code::UpgradeNeedsBackup));
        assert_eq!(plan.applyable, !is_refused, "{:?}", plan.findings);
        is_refused
    }

    #[test]
    fn an_outage_ends_with_a_one_way_upgrade_only_if_the_backup_is_declined() {
        assert!(is_refused("3.4.0", ["3.5.32"; 3], false));
        assert!(!is_refused("3.4.0", ["3.5.32"; 3], true));
        assert!(!is_refused("3.4.0", ["3.4.30"; 3], false));
        assert!(!is_refused("3.4.0", ["3.5.32", "3.5.32", "3.4.30"], false));
        assert!(!is_refused("3.5.0", ["3.6.16"; 3], false));
    }
}
