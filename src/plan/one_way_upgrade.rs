//! Requires a backup before an upgrade that `--downgrade` cannot undo, unless the file declines it.

use crate::base::finding::{Code, Finding};
use crate::base::version::Version;
use crate::cluster::observation::LiveMember;
use crate::evidence::recording::Recording;
use crate::plan::document::PlanDocument;
use crate::plan::purpose::PlanPurpose;
use crate::safety::can_downgrade;
use crate::topology::TopologyFile;

/// Refuses a plan that upgrades for good, if the file neither asks for a backup nor declines it.
pub(super) fn refusal(
    plan: &PlanDocument,
    file: &TopologyFile,
    recording: &Recording,
) -> Option<Finding> {
    let has_decided = file.policy.backup_dir.is_some() || file.extra_policy.declines_backup;
    // Without a leader, the plan only ends an outage.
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

    let minor = |version: Version| format!("{}.{}", version.major, version.minor);
    let message =
        format!("only a backup can undo the upgrade from etcd {} to {}", minor(from), minor(to));
    let refusal = Code::UpgradeNeedsBackup
        .refusal(message)
        .help("to save a backup before the first step, set `policy.backupDir` to a directory")
        .help("if you have your own backup, set `policy.backup: none`");
    if recording.live.down().next().is_none() {
        return Some(refusal);
    }
    Some(refusal.help(format!("to only repair the cluster, set `cluster.version` to `{from}`")))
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
