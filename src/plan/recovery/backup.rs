//! Whether a backup is this cluster's, and whether the restored cluster can serve it. A roll-back must know that while
//! the old cluster still serves.

use crate::base::amount::Size;
use crate::base::finding::{Finding, Severity, code, permit};
use crate::cluster::observation::Observation;
use crate::cluster::survey::ListedMember;
use crate::evidence::databases::{QUOTA, quota_setting};
use crate::evidence::remains::Remains;
use crate::plan::recovery::roster::Roster;
use crate::topology::Topology;

/// Refuses a backup that shares neither a member id nor a peer URL with the file, the live members or any disk.
pub(super) fn check_is_own(roster: &Roster<'_>, is_roll_back: bool) -> Result<(), Finding> {
    let Roster { survey, topology, .. } = roster;
    let Some(backup) = survey.backup.as_ref().filter(|_| !roster.accepts_foreign_backup) else {
        return Ok(());
    };
    // The roster itself is no witness: after a total loss, its members come from the backup.
    let in_file = topology.members.iter().map(|entry| (entry.id, &entry.peer_urls));
    let live = survey.live.iter().flat_map(|live| &live.members);
    let on_disks = survey.disks().flat_map(|disk| disk.lists.iter().flatten());
    let own: Vec<_> = in_file
        .chain(live.map(|member| (Some(member.id), &member.peer_urls)))
        .chain(on_disks.map(|member| (Some(member.id), &member.peer_urls)))
        .collect();
    let is_own = |member: &ListedMember| {
        own.iter().any(|(id, urls)| *id == Some(member.id) || urls.shares_any(&member.peer_urls))
    };
    // A backup that lists nobody shows nothing, which is no reason to prolong an outage. The plan warns of it.
    if backup.members.iter().any(is_own) || (backup.members.is_empty() && !is_roll_back) {
        return Ok(());
    }
    // After a total loss, the operator can vouch for the backup by naming its members. A name that is also in the file
    // proves nothing, because staging and production often use the same names.
    let from_backup = roster.members.iter().filter(|entry| entry.listed.is_some());
    let is_total_loss = survey.live.is_none() && survey.disks().next().is_none();
    let has_other_names = is_total_loss && from_backup.clone().all(|entry| entry.spec.is_none());
    if has_other_names && from_backup.clone().all(|entry| entry.is_lost) {
        return Ok(());
    }
    let listed = backup.members.iter();
    let mut finding =
        Finding::refusal("E0495", "the backup has no member in common with this cluster")
            .details(listed.map(|member| format!("it lists a member at `{}`", member.peer_urls)));
    if has_other_names {
        let flags: Vec<_> = from_backup.map(|entry| format!("--lost {}", entry.name)).collect();
        finding = finding.help(format!(
            "if these were this cluster's members, and are gone: `{}`",
            flags.join(" ")
        ));
    }
    Err(finding.help("to replace this cluster's data with the backup anyway: `--foreign-backup`"))
}

/// `Ok` has the warnings. `serving` is the cluster that a roll-back replaces. The drivers check the installed etcd.
pub(super) fn check(
    roster: &Roster<'_>,
    remains: &Remains,
    serving: Option<&Observation>,
) -> Result<Vec<Finding>, Vec<Finding>> {
    let Some(backup) = remains.backup else { return Ok(Vec::new()) };
    let topology = roster.topology;
    backup.check_etcd(topology.cluster.version)?;
    let live = remains.survey.live.as_ref();
    let too_large = exceeds_quota(topology, live, backup.size).map(|finding| {
        // After a loss, a cluster that serves only reads is better than none.
        if serving.is_some() { finding } else { Finding { severity: Severity::Warning, ..finding } }
    });
    let unknown_revision = (remains.revision.is_none() && !roster.makes_a_copy()).then(|| {
        Finding::warning("W0494", "no member and no disk shows the revision of the lost cluster")
            .detail("if the cluster was restored after this backup was taken, revision numbers will go backwards: restart all watchers")
    });
    permit(too_large.into_iter().chain(unknown_revision).collect())
}

fn exceeds_quota(topology: &Topology, live: Option<&Observation>, size: Size) -> Option<Finding> {
    // A member without the setting keeps the quota that its host has.
    let in_use = live.iter().flat_map(|live| &live.members).filter_map(|member| member.quota).min();
    let quotas = topology.members.iter().filter_map(|entry| match entry.host.env.get(QUOTA) {
        None => in_use.or(quota_setting(None)),
        set => quota_setting(set),
    });
    let quota = quotas.min().filter(|quota| *quota < size)?;
    Finding::refusal(
        code::QUOTA_TOO_SMALL,
        format!("the size of the backup is {size}, but a member would have a quota of {quota}"),
    )
    .detail("the restored cluster would refuse writes")
    .details(in_use.is_none().then_some(
        "no member reports its quota, so etcdplan cannot see a quota that is set only on a host",
    ))
    .help(format!("write `{QUOTA}: \"{}\"` into `host.env`", 2 * size.0))
    .into()
}
