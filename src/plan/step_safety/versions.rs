//! Which etcd versions can run in one cluster.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintPremise, HintTask};
use crate::base::version::Version;
use crate::model::cluster::member::Name;
use crate::model::cluster::op::Op;
use crate::plan::step_safety::{RuleContext, is_down, when};

/// Refuses to add or promote a member while the members' versions are incompatible.
///
/// Members may be at most one minor version apart, and none may be older than the cluster version: such a process exits
/// with `incompatible with current running cluster`.
pub(super) fn versions_fit_together(case: &RuleContext<'_>) -> Option<Finding> {
    when(case.adds() || case.promotes())?;
    let versions = || case.cluster.members.values().filter_map(|member| member.version);
    let (oldest, newest) = (versions().min()?, versions().max()?);
    let cluster = case.cluster.version.unwrap_or(oldest);
    when(!oldest.is_beside(newest) || oldest.is_minor_before(cluster))?;

    let newest = newest.max(cluster);
    let message =
        format!("a member with etcd {oldest} is not compatible with a cluster that runs {newest}");
    Code::MemberVersionTooOld
        .refusal(message)
        .help("upgrade the older members first, one minor version at a time")
        .into()
}

/// Refuses a restart with a version that is incompatible with the cluster version.
///
/// The cluster version rises once the last member is upgraded. From then on, the old etcd exits with
/// `invalid downgrade`. Before that, no member may skip ahead. This also covers members whose version is unknown.
pub(super) fn restart_fits_the_cluster(case: &RuleContext<'_>) -> Option<Finding> {
    let (Op::Restart { version: Some(to), .. } | Op::Reboot { version: Some(to), .. }) = case.op
    else {
        return None;
    };

    // A new cluster reports 3.0 for a few seconds.
    let cluster = case.cluster.version.filter(|cluster| *cluster > Version::new(3, 0, 0))?;
    when(to.is_minor_before(cluster) || !cluster.is_beside(*to))?;

    let Version { major, minor, .. } = cluster;
    let message = format!(
        "{} cannot start with etcd {to}: the cluster version is {major}.{minor}",
        case.member
    );
    let next = if to.is_minor_before(cluster) { minor } else { minor + 1 };
    Code::IncompatibleVersion
        .refusal(message)
        .help(
            HintTask::SetVersion(next)
                .say(format!(
                    "set `cluster.version` to a release of {major}.{next}, and apply that first"
                ))
                .asks(HintTask::Apply),
        )
        .into()
}

/// Delays enabling a downgrade until every member is healthy. etcd accepts a downgrade while a member is down, and then
/// does not lower the version until that member is back.
pub(super) fn all_take_part_in_a_downgrade(case: &RuleContext<'_>) -> Option<Finding> {
    when(matches!(case.op, Op::EnableDowngrade { .. }))?;
    let down = case.cluster.members.iter().filter(is_down);
    let down: Vec<_> = down.map(|(name, member)| format!("{name} is {}", member.health)).collect();
    when(!down.is_empty())?;

    Code::NotReadyForDowngrade
        .not_yet("a downgrade needs every member to be healthy")
        .details(down)
        .help(
            HintTask::SetRunningVersion
                .say(
                    "first bring back or remove each unhealthy member, with `cluster.version` set \
                     to the running version",
                )
                .asks(HintTask::BringBackOrRemove),
        )
        .into()
}

/// Refuses a downgrade to 3.5 with several learners. etcd 3.5 has no `--max-learners`, and allows only one.
pub(super) fn learners_fit_the_older_etcd(case: &RuleContext<'_>) -> Option<Finding> {
    let Op::EnableDowngrade { to } = case.op else { return None };
    let learners = case.cluster.learners().count();
    when(*to < Version::new(3, 6, 0) && learners > 1)?;
    Code::NotReadyForDowngrade
        .refusal(format!("etcd {to} allows one learner, and there are {learners}"))
        .help(HintTask::SetRunningVersion.say(
            "first promote or remove the extra learners, with `cluster.version` set to the running \
             version",
        ))
        .into()
}

/// Whether etcd can lower its cluster version to that of `wanted`. A downgrade from 3.5 to 3.4 is excluded, because it
/// needs a special flag and does not convert the data.
pub(crate) fn can_downgrade(cluster: Version, wanted: Version) -> bool {
    wanted.is_minor_before(cluster) && wanted.is_beside(cluster) && wanted >= Version::new(3, 5, 0)
}

/// Whether a member returns to the minor version that is still the cluster version.
pub(crate) fn goes_back(cluster: Version, live: Version, wanted: Version) -> bool {
    (cluster.major, cluster.minor) == (wanted.major, wanted.minor) && live.is_beside(wanted)
}

/// Refuses a change of version that a restart cannot make: to an earlier minor version, or past the next one.
pub(crate) fn unreachable_version(name: &Name, live: Version, wanted: Version) -> Option<Finding> {
    if wanted.is_minor_before(live) {
        return Some(refuse_downgrade(name, live, wanted));
    }

    when(!live.is_beside(wanted))?;
    let message = format!("{name} runs etcd {live}, and cannot go to {wanted} in one step");
    Code::SkipsMinorVersion.refusal(message).help(go_first_to(live.major, live.minor + 1)).into()
}

/// The refusal of a restart with an earlier minor version. It says how to downgrade, if that is possible.
fn refuse_downgrade(name: &Name, live: Version, wanted: Version) -> Finding {
    let message = format!("{name} runs etcd {live}: a restart cannot downgrade it to {wanted}");
    let finding = Code::DowngradeNotAllowed.refusal(message);
    let finding = if can_downgrade(live, wanted) {
        finding.help(
            HintPremise::Goal
                .when("to downgrade, which converts the members' data first")
                .run(HintFlag::Downgrade),
        )
    } else if wanted >= Version::new(3, 5, 0) {
        finding.help(go_first_to(live.major, live.minor.saturating_sub(1)))
    } else {
        finding.detail("`--downgrade` goes back one minor version at a time, and not below 3.5")
    };
    finding
        .help(HintTask::SetVersion(live.minor).say(format!("set `cluster.version` back to {live}")))
}

fn go_first_to(major: u16, minor: u16) -> Hint {
    HintTask::SetVersion(minor)
        .say(format!("go to {major}.{minor} first: one minor version at a time"))
}
