//! Whether the restored cluster can serve a backup. A roll-back must know that while the old cluster still serves.

use crate::base::amount::Size;
use crate::base::finding::{Finding, Severity, permit};
use crate::cluster::observation::Observation;
use crate::evidence::databases::{QUOTA, quota_setting};
use crate::evidence::remains::Remains;
use crate::plan::recovery::roster::Roster;
use crate::topology::Topology;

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
        "E0343",
        format!("the size of the backup is {size}, but a member would have a quota of {quota}"),
    )
    .detail("the restored cluster would refuse writes")
    .details(in_use.is_none().then_some(
        "no member reports its quota, so etcdplan cannot see a quota that is set only on a host",
    ))
    .help(format!("write `{QUOTA}: \"{}\"` into `host.env`", 2 * size.0))
    .into()
}
