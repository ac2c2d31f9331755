//! What compacting and disarming need besides a quorum.

use crate::base::amount::Size;
use crate::base::finding::{Finding, Severity};
use crate::cluster::member::{Health, Role};
use crate::cluster::observation::{Disturbance, LiveMember};
use crate::cluster::op::{AlarmKind, Op};
use crate::evidence::databases::with_more_room;
use crate::safety::{Case, NamedEvidence, when};

/// etcd applies no compaction during a CORRUPT alarm.
pub(super) fn only_sound_data_is_compacted(case: &Case<'_>) -> Option<Finding> {
    when(matches!(case.op, Op::Compact { .. }))?;
    let mut alarms = [Disturbance::Corrupt, Disturbance::Inconsistent].into_iter();
    alarms.find(|alarm| case.cluster.disturbances.contains(alarm)).map(Disturbance::finding)
}

/// Without its alarm, a corrupt member would serve its data again.
pub(super) fn corrupt_members_keep_their_alarm(case: &Case<'_>) -> Option<Finding> {
    when(matches!(case.op, Op::Disarm { alarm: AlarmKind::Corrupt }))?;
    when(case.cluster.members.values().any(|member| member.health == Health::Corrupt))?;
    Some(Disturbance::Corrupt.finding())
}

/// If a member is still out of space, the first write would raise the alarm again.
pub(super) fn all_have_room(case: &Case<'_>) -> Option<Finding> {
    when(case.op == Op::Disarm { alarm: AlarmKind::NoSpace })?;
    still_full(case.evidence)
}

/// The error for a NOSPACE alarm that was disarmed, and is still seen.
pub(crate) fn alarm_is_back(evidence: &NamedEvidence) -> Finding {
    let raised =
        || Finding::error("E0383", "the alarm was disarmed, and a write has raised it again");
    Finding { severity: Severity::Error, ..still_full(evidence).unwrap_or_else(raised) }
}

fn still_full(evidence: &NamedEvidence) -> Option<Finding> {
    let (live, databases) = (&evidence.live, evidence.databases.as_ref()?);
    let is_full =
        |member: &&LiveMember| member.db_size.is_some_and(|size| !member.has_room_at(size));
    let full = || live.members.iter().filter(is_full);
    let size = full().filter_map(|member| member.db_size).max()?;
    let finding = Finding::refusal("E0383", "the database is still full, so the alarm stays")
        .details(full().filter_map(LiveMember::fullness));
    // A member that was down has neither compacted nor defragmented, so the others show what it could free.
    let least = live.members.iter().filter_map(|member| Some(databases.get(member)?.in_use)).min();
    if full().all(|member| {
        member.role == Role::Voter
            && least.is_some_and(|Size(size)| member.has_room_at(Size(size + size / 4)))
    }) {
        return Some(
            finding.detail("much of that space can be freed, so run `--free-space` again"),
        );
    }
    match full().find(|member| member.role == Role::Learner) {
        Some(learner) if full().all(|member| member.role == Role::Learner) => {
            Some(finding.help(format!("a learner cannot be defragmented, so replace it: `--replace {learner} --allow-outage`")))
        }
        Some(_) | None => Some(with_more_room(finding, size)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::observation::Observation;
    use crate::evidence::databases::Databases;

    #[test]
    fn an_alarm_stays_while_any_member_is_full() {
        let help = |cluster: &str, sizes: [u64; 4]| {
            let mut live: Observation = cluster.parse().unwrap();
            for (member, size) in live.members.iter_mut().zip(sizes) {
                (member.db_size, member.quota) = (Some(Size(size << 20)), Some(Size(100 << 20)));
            }
            let databases = Some(Databases::default());
            still_full(&NamedEvidence { live, databases, ..NamedEvidence::default() })
                .map(|finding| finding.to_string())
        };
        let cluster = "voters=(m1* m2 m3) learners=(m4)";
        assert_eq!(help(cluster, [98; 4]), None);
        assert!(help(cluster, [1, 99, 1, 1]).unwrap().contains("\"268435456\""));
        assert!(help(cluster, [1, 1, 1, 100]).unwrap().contains("--replace m4"));
        assert_eq!(help("voters=(m1* m2 m3)", [1, 1, 1, 100]), None);
    }
}
