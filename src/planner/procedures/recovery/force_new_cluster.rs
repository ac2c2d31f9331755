//! `recover --in-place`: the survivor drops the other members, and the cluster keeps its id.

use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::model::cluster::op::Op;
use crate::model::topology::MemberSpec;
use crate::planner::procedures::recovery::FirstMemberRestore;
use crate::planner::procedures::recovery::roster::{Roster, RosterEntry};

/// Builds the step that makes `seed` the only member. Refuses if etcd could not continue with its data.
pub(super) fn beginning(
    roster: &Roster<'_>,
    seed: &RosterEntry<'_>,
    spec: &MemberSpec,
) -> Result<FirstMemberRestore, Finding> {
    let refusal = |reason: &str| {
        Code::CannotRecoverInPlace
            .refusal(format!("`{}` cannot be recovered in place: {reason}", seed.name))
            .detail("it has the most complete log")
            .help(
                Hint::new("restore a new cluster from it: leave out `--in-place`").changes_flags(),
            )
    };

    // This method rewrites the log, and keeps no copy.
    if let Some(version) = roster.unknown_version_of(seed) {
        return Err(refusal(&version.describe_as_unknown()));
    }
    let disk = seed.data().ok_or_else(|| refusal("its data belongs to a former member"))?;
    if disk.survivor().map_err(refusal)?.peer_urls != spec.peer_urls {
        return Err(refusal("the file gives it different peer URLs"));
    }
    let dropped = disk.current_list().iter().find(|other| other.id != disk.member);
    let dropped = dropped.ok_or_else(|| refusal("it is the only member already"))?;

    let restore = Op::ForceNewCluster {
        at: spec.place(),
        cluster: disk.cluster,
        survivor: disk.member,
        peer_urls: spec.peer_urls.clone(),
        dropped: dropped.id,
    }
    .on(&seed.name);
    Ok(FirstMemberRestore { restore, new_member: disk.member, warning: warning(seed) })
}

pub(super) fn warning(seed: &RosterEntry<'_>) -> Finding {
    Code::RecoveryKeepsClusterId
        .warning("the cluster keeps its id: the lost members must never start again")
        .detail("a majority of the lost members would form a second cluster with the same id")
        .detail(format!("the data of `{}` is changed in place, and no copy is kept", seed.name))
        .detail("revisions are not raised: restart clients that watch or cache keys")
}
