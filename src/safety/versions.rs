//! Which etcd versions can run in one cluster.

use crate::base::finding::Finding;
use crate::base::version::Version;
use crate::cluster::member::Name;
use crate::cluster::op::Op;
use crate::safety::{Case, when};

/// Members may be at most one minor version apart, and none may be older than the cluster version: such a
/// process exits with `incompatible with current running cluster`.
pub(super) fn versions_fit_together(case: &Case<'_>) -> Option<Finding> {
    when(case.adds() || case.promotes())?;
    let versions = || case.cluster.members.values().filter_map(|member| member.version);
    let (oldest, newest) = (versions().min()?, versions().max()?);
    let cluster = case.cluster.version.unwrap_or(oldest);
    when(!oldest.is_beside(newest) || oldest.is_minor_before(cluster))?;
    let newest = newest.max(cluster);
    let message = format!("a member with etcd {oldest} does not fit into a cluster with {newest}");
    Finding::refusal("E0336", message)
        .help("upgrade the older members first, one minor version at a time")
        .into()
}

/// The cluster version rises once the last member is upgraded. From then on, the old etcd exits with `invalid
/// downgrade`. Before that, no member may skip ahead. This also covers members whose version is unknown.
pub(super) fn restart_fits_the_cluster(case: &Case<'_>) -> Option<Finding> {
    let Op::Restart { version: Some(to), .. } = case.op else {
        return None;
    };
    // A new cluster reports 3.0 for a few seconds.
    let cluster = case.cluster.version.filter(|cluster| *cluster > Version::new(3, 0, 0))?;
    when(to.is_minor_before(cluster) || !cluster.is_beside(to))?;
    let Version { major, minor, .. } = cluster;
    let message =
        format!("{} cannot start with etcd {to}: the cluster runs as {major}.{minor}", case.member);
    let next = if to.is_minor_before(cluster) { minor } else { minor + 1 };
    Finding::refusal("E0213", message)
        .help(format!(
            "write a release of {major}.{next} as `cluster.version`, and apply that first"
        ))
        .into()
}

/// Whether a member returns to the minor version that is still the cluster version.
pub(crate) fn goes_back(cluster: Version, live: Version, wanted: Version) -> bool {
    (cluster.major, cluster.minor) == (wanted.major, wanted.minor) && live.is_beside(wanted)
}

/// What keeps a member from being restarted with another version.
pub fn unreachable_version(name: &Name, live: Version, wanted: Version) -> Option<Finding> {
    if wanted.is_minor_before(live) {
        let message = format!("{name} runs etcd {live}: a restart cannot downgrade it to {wanted}");
        return Finding::refusal("E0209", message)
            .detail(
                "going back is possible only while another member still runs that minor version",
            )
            .help(format!("write {live}"))
            .into();
    }
    when(!live.is_beside(wanted))?;
    let (major, next) = (live.major, live.minor + 1);
    let message = format!("{name} runs etcd {live}, and cannot go to {wanted} in one step");
    Finding::refusal("E0208", message)
        .help(format!("go to {major}.{next} first: one minor version at a time"))
        .into()
}
