//! The rules for compacting and for disarming alarms, apart from the need for a quorum.

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::help::{HintFlag, HintMembers, HintTask};
use crate::model::cluster::member::{Health, Role};
use crate::model::cluster::observation::{Disturbance, LiveMember};
use crate::model::cluster::op::{AlarmKind, Op};
use crate::model::evidence::databases::{leaves_room, with_more_room};
use crate::plan::step_safety::{NamedEvidence, RuleContext, when};

/// Blocks a compaction while the cluster is corrupt or inconsistent. etcd applies no compaction during a CORRUPT alarm.
pub(super) fn only_sound_data_is_compacted(case: &RuleContext<'_>) -> Option<Finding> {
    when(matches!(case.op, Op::Compact { .. }))?;
    let mut alarms = [Disturbance::Corrupt, Disturbance::Inconsistent].into_iter();
    alarms.find(|alarm| case.cluster.disturbances.contains(alarm)).map(Disturbance::finding)
}

/// Refuses to disarm the CORRUPT alarm while a corrupt member is listed. Without its alarm, a corrupt member would
/// serve its data again.
pub(super) fn corrupt_members_keep_their_alarm(case: &RuleContext<'_>) -> Option<Finding> {
    when(matches!(case.op, Op::Disarm { alarm: AlarmKind::Corrupt }))?;
    when(case.cluster.members.values().any(|member| member.health == Health::Corrupt))?;
    Some(Disturbance::Corrupt.finding())
}

/// Refuses to disarm the NOSPACE alarm while a member is still full, because the first write would raise it again.
pub(super) fn all_have_room(case: &RuleContext<'_>) -> Option<Finding> {
    when(*case.op == Op::Disarm { alarm: AlarmKind::NoSpace })?;
    still_full(case.evidence, None)
}

/// The error for a NOSPACE alarm that was disarmed, and is still seen. If a member does not report its quota, the
/// alarm shows that the largest database has reached it.
pub(crate) fn alarm_is_back(evidence: &NamedEvidence) -> Finding {
    if let Some(finding) = still_full(evidence, None) {
        return finding.into_error();
    }

    let raised =
        Code::DatabaseStillFull.error("the alarm was disarmed, and a write has raised it again");
    let mut running = evidence.live.members.iter().filter(|member| member.health.may_run());
    if running.all(|member| member.db_size.is_some())
        && let Some(largest) = evidence.live.db_size()
        && let Some(finding) = still_full(evidence, Some(largest))
    {
        return Finding { message: raised.message, ..finding }.into_error();
    }

    raised.detail("a write did not fit into the quota, so run `--free-space` again").into_error()
}

/// Returns a refusal with the fitting remedy if any member's database is still full. `assumed_quota` stands in for the
/// quota of the members that do not report theirs.
fn still_full(evidence: &NamedEvidence, assumed_quota: Option<Size>) -> Option<Finding> {
    let live = &evidence.live;
    let databases = evidence.databases.as_ref()?;
    let has_room = |member: &LiveMember, size| {
        member.quota.or(assumed_quota).is_none_or(|quota| leaves_room(size, quota))
    };
    let is_full = |member: &&LiveMember| member.db_size.is_some_and(|size| !has_room(member, size));
    let full = || live.members.iter().filter(is_full);
    let size = full().filter_map(|member| member.db_size).max()?;

    let finding = Code::DatabaseStillFull
        .refusal("the database is still full, so the alarm stays")
        .details(full().filter_map(LiveMember::fullness));
    if full().all(|member| member.role == Role::Learner) {
        let help = HintTask::UndoEdits.say(
            "a learner cannot be defragmented, so replace it, with a file that changes nothing \
             else",
        );
        let flags = HintFlag::Replace(HintMembers::named(full())).and(HintFlag::AllowOutage);
        return Some(finding.help(help.run(flags)));
    }

    let cut_off: Vec<_> = full().filter(|member| member.health == Health::Isolated).collect();
    if !cut_off.is_empty() {
        let help = HintTask::UndoEdits.say(
            "only a healthy member is defragmented, so restart it, with a file that changes \
             nothing else",
        );
        let flags = HintFlag::Restart(HintMembers::named(&cut_off)).and(HintFlag::AllowOutage);
        return Some(finding.help(help.run(flags)));
    }

    // A member that was down has neither compacted nor defragmented, so the others show what it could free.
    let least = live.members.iter().filter_map(|member| Some(databases.get(member)?.in_use)).min();
    if let Some(Size(in_use)) = least
        && full().all(|member| has_room(member, Size(in_use + in_use / 4)))
    {
        return Some(
            finding.detail("much of that space can be freed, so run `--free-space` again"),
        );
    }

    let keys = full().filter_map(|member| databases.get(member)?.keys).max();
    let keys = keys.map_or_default(|keys| format!("; the number of keys is {keys}"));
    let finding = finding.detail(format!("keys and leases take that space{keys}"));
    Some(with_more_room(finding, size))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::observation::Observation;
    use crate::model::evidence::databases::Databases;
    use crate::shared::notation::Notation as _;

    /// Evidence with these database sizes in MiB, and the same quota on each member.
    fn evidence(cluster: &str, sizes: [u64; 4], quota: Option<Size>) -> NamedEvidence {
        let mut live: Observation = cluster.notation();
        for (member, size) in live.members.iter_mut().zip(sizes) {
            (member.db_size, member.quota) = (Some(Size(size << 20)), quota);
        }
        NamedEvidence { live, databases: Some(Databases::default()), ..NamedEvidence::default() }
    }

    #[test]
    fn an_alarm_stays_while_any_member_is_full() {
        let help = |cluster, sizes| {
            let evidence = evidence(cluster, sizes, Some(Size(100 << 20)));
            still_full(&evidence, None).map(|finding| finding.to_string())
        };
        let cluster = "voters=(m1* m2 m3) learners=(m4)";
        assert_eq!(help(cluster, [98; 4]), None);
        assert!(help(cluster, [1, 99, 1, 1]).unwrap().contains("\"268435456\""));
        assert!(help(cluster, [1, 1, 1, 100]).unwrap().contains("--replace m4"));
        assert_eq!(help("voters=(m1* m2 m3)", [1, 1, 1, 100]), None);
    }

    #[test]
    fn an_alarm_that_returns_shows_a_quota_that_nobody_reports() {
        let cluster = "voters=(m1* m2 m3) learners=(m4)";
        let told = |sizes| alarm_is_back(&evidence(cluster, sizes, None)).to_string();
        let all_full = told([100; 4]);
        assert!(all_full.contains("\"268435456\"") && all_full.contains("leases"), "{all_full}");
        assert!(told([1, 1, 1, 100]).contains("--replace m4"));
    }
}
