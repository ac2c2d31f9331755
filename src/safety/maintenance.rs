//! What compacting, defragmenting and disarming need besides a quorum.
//!
//! A defragmentation interrupts its member, so the rules for the quorum and the leader judge it as a restart.

use crate::base::amount::Size;
use crate::base::finding::Finding;
use crate::cluster::action::Action;
use crate::cluster::member::{Health, Role};
use crate::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::cluster::op::{AlarmKind, Op};
use crate::evidence::databases::{Databases, with_more_room};
use crate::safety::{Case, when};

/// A learner refuses the call (`isRPCSupportedForLearner` in etcd's `v3rpc/util.go`).
pub(super) fn only_healthy_voters_are_defragmented(case: &Case<'_>) -> Option<Finding> {
    when(matches!(case.op, Op::Defragment { .. }))?;
    let (name, member) = (case.member, case.target()?);
    if member.role == Role::Learner {
        return Finding::refusal("E0381", format!("cannot defragment {name}: it is a learner"))
            .help(format!("defragment the voters, then let it copy their data: `--replace {name}`"))
            .into();
    }
    when(member.health != Health::Healthy)?;
    Finding::not_yet("E0381", format!("cannot defragment {name}: it is {}", member.health))
        .help(format!("bring back {name}"))
        .into()
}

/// A voter that answers without serving reads may be about to receive a snapshot, or be defragmenting.
pub(super) fn voters_catch_up_first(case: &Case<'_>) -> Option<Finding> {
    when(
        matches!(case.op, Op::Defragment { .. })
            && case.before.has_quorum()
            && !case.limits.allow_outage,
    )?;
    let (name, _) = case
        .other_voters()
        .find(|(_, voter)| matches!(voter.health, Health::Behind | Health::Leaderless))?;
    let message = format!("{} must wait: {name} may be catching up", case.action.doing());
    Finding::not_yet("E0382", message).help("if it stays cut off: `--allow-outage`").into()
}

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

/// The rules that need more than the model has. A run asks them beside [`assess`](super::assess).
pub(crate) fn assess_databases(
    live: &Observation,
    databases: &Databases,
    action: &Action,
) -> Option<Finding> {
    no_snapshot_is_under_way(live, databases, action)
        .or_else(|| all_have_room(live, databases, action))
}

/// Before 3.4.38, 3.5.23 and 3.6.5, a member that applies a snapshot while it defragments corrupts its data.
fn no_snapshot_is_under_way(
    live: &Observation,
    databases: &Databases,
    action: &Action,
) -> Option<Finding> {
    when(matches!(action.op(), Op::Defragment { .. }))?;
    let is_busy = |it: &&LiveMember| databases.get(it).is_some_and(|it| it.transfers_snapshot);
    let member = live.members.iter().find(is_busy)?;
    let message = format!("{} must wait: {member} sends or receives a snapshot", action.doing());
    Some(Finding::not_yet("E0382", message))
}

/// The first write would raise the alarm again.
fn all_have_room(live: &Observation, databases: &Databases, action: &Action) -> Option<Finding> {
    when(matches!(action.op(), Op::Disarm { alarm: AlarmKind::NoSpace }))?;
    let is_full = |it: &&LiveMember| it.db_size.is_some_and(|size| !it.has_room_at(size));
    let full = || live.members.iter().filter(is_full);
    let size = full().filter_map(|member| member.db_size).max()?;
    let finding = Finding::refusal("E0383", "the database is still full, so the alarm stays")
        .details(full().filter_map(LiveMember::fullness));
    // A member that was down has neither compacted nor defragmented, so the others show what it could free.
    let least = live.members.iter().filter_map(|it| Some(databases.get(it)?.in_use)).min();
    if full().all(|it| {
        it.role == Role::Voter
            && least.is_some_and(|Size(size)| it.has_room_at(Size(size + size / 4)))
    }) {
        return Some(finding.detail("much of that can be freed, so plan `--free-space` again"));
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
    use crate::evidence::databases::Database;

    #[test]
    fn an_alarm_stays_while_any_member_is_full() {
        let help = |cluster: &str, sizes: [u64; 4]| {
            let mut live: Observation = cluster.parse().unwrap();
            for (member, size) in live.members.iter_mut().zip(sizes) {
                (member.db_size, member.quota) = (Some(Size(size << 20)), Some(Size(100 << 20)));
            }
            let disarm = Op::Disarm { alarm: AlarmKind::NoSpace }.on(&"m1".into());
            all_have_room(&live, &Databases::default(), &disarm).map(|finding| finding.to_string())
        };
        let cluster = "voters=(m1* m2 m3) learners=(m4)";
        assert_eq!(help(cluster, [98; 4]), None);
        assert!(help(cluster, [1, 99, 1, 1]).unwrap().contains("\"268435456\""));
        assert!(help(cluster, [1, 1, 1, 100]).unwrap().contains("--replace m4"));
        assert_eq!(help("voters=(m1* m2 m3)", [1, 1, 1, 100]), None);
    }

    #[test]
    fn nobody_defragments_during_a_snapshot() {
        let live: Observation = "voters=(m1* m2 m3)".parse().unwrap();
        let defragment = Op::Defragment { expected_size: None }.on(&"m2".into());
        let waits = |transfers_snapshot| {
            let database = Database {
                revision: 1,
                compacted: None,
                keys: None,
                in_use: Size(0),
                transfers_snapshot,
            };
            let databases =
                Databases(live.leader.map(|leader| (leader, database)).into_iter().collect());
            assess_databases(&live, &databases, &defragment).is_some()
        };
        assert!(waits(true) && !waits(false));
    }
}
