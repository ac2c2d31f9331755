//! Which members an unfinished change has affected.

use std::collections::BTreeSet;

use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::model::is_same_process;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::record::intent::Intent;
use crate::model::record::last_change::LastChange;

/// How far an unfinished change has affected each member.
#[derive(Debug)]
pub(crate) struct ChangeReach {
    pub members: Vec<ReachedMember>,
}

/// A live member, and how far an unfinished change has affected it.
#[derive(Debug)]
pub(crate) struct ReachedMember {
    pub id: MemberId,
    pub name: Name,
    pub extent: ChangeExtent,
    /// Whether the change has left the member down.
    pub is_down: bool,
}

/// How far an unfinished change has affected a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeExtent {
    /// The member was started with the change, or was added since the plan was made.
    Changed,
    /// The member still runs its old process, although work on its host has begun.
    Begun,
    /// The member still has the unfinished change of a different file.
    Earlier,
    Unchanged,
}

/// The evidence of which members a change has started.
#[derive(Clone, Copy)]
pub(crate) struct BegunStarts<'a> {
    /// The cluster's record of the starts.
    pub recorded: Option<&'a LastChange>,
    /// The members whose start has begun, and may be missing from that record.
    pub unrecorded: &'a BTreeSet<MemberId>,
    /// Whether the observation is newer than all of those starts.
    pub is_observed: bool,
}

impl ChangeReach {
    /// Classifies the members of `live`, and calls each by `name`.
    pub(crate) fn new(
        intent: &Intent,
        live: &Observation,
        starts: BegunStarts<'_>,
        name: impl Fn(&LiveMember) -> Name,
    ) -> Self {
        let next = intent.next_member(live).map(|member| member.id);
        let reached = |member: &LiveMember| {
            let extent = extent(intent, member, starts);
            // A move stops its member long before it starts it.
            let is_stopped = Some(member.id) == next
                && intent.base.member(member.id).is_some_and(|old| old.health.may_run());
            let is_down =
                !member.health.may_run() && (extent == ChangeExtent::Changed || is_stopped);
            ReachedMember { id: member.id, name: name(member), extent, is_down }
        };
        Self { members: live.members.iter().map(reached).collect() }
    }

    /// The names of the members that the change has affected to this extent.
    pub(crate) fn names(&self, extent: ChangeExtent) -> BTreeSet<&Name> {
        self.members.iter().filter(|it| it.extent == extent).map(|it| &it.name).collect()
    }
}

fn extent(intent: &Intent, member: &LiveMember, starts: BegunStarts<'_>) -> ChangeExtent {
    let Some(before) = intent.base.member(member.id) else { return ChangeExtent::Changed };
    let file = intent.scopes.last().map(|scope| &scope.file);
    let unfinished = starts.recorded.filter(|last| !last.finished);
    let start = unfinished.and_then(|last| last.started.get(&member.id));
    let is_of_this_file = start.is_some_and(|start| Some(&start.topology) == file);
    let has_new_process = unfinished.is_some_and(|last| last.unfinished_start(member).is_some());

    let is_begun = starts.unrecorded.contains(&member.id);
    // A member that does not answer may well run a new process, and its start time may be from an older observation.
    let has_old_process = starts.is_observed
        && member.endpoint.is_some()
        && before.started_at.is_some()
        && member.started_at.is_some()
        && is_same_process(before, member);
    // Someone may have upgraded the member manually.
    let has_new_version = before.version.zip(member.version).is_some_and(|(ran, runs)| ran != runs);

    if (is_of_this_file && has_new_process) || (is_begun && !has_old_process) || has_new_version {
        ChangeExtent::Changed
    } else if is_begun || is_of_this_file {
        ChangeExtent::Begun
    } else if has_new_process {
        ChangeExtent::Earlier
    } else {
        ChangeExtent::Unchanged
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::member::Health;
    use crate::model::record::intent::Restarted;

    use crate::model::topology::Topology;
    use crate::shared::notation::Notation as _;
    use crate::shared::planning::{PlanOptions, build};

    #[test]
    fn only_an_answer_of_the_old_process_shows_that_a_member_was_not_restarted() {
        let mut live: Observation = "voters=(m1* m2 m3)".notation();
        live.members[1].started_at = Some(5000);
        live.members[1].endpoint = live.members[1].client_urls.first().cloned();
        let topology: Topology = "m1 m2 m3".notation();
        let plan = build(&topology, &live, &PlanOptions::default());
        let intent = plan.intent(Restarted::default());

        let old = &live.members[1];
        let starts =
            BegunStarts { recorded: None, unrecorded: &[old.id].into(), is_observed: true };
        assert_eq!(extent(&intent, old, starts), ChangeExtent::Begun);
        for started_at in [None, old.started_at] {
            let silent =
                LiveMember { health: Health::Unknown, endpoint: None, started_at, ..old.clone() };
            assert_eq!(extent(&intent, &silent, starts), ChangeExtent::Changed);
        }
    }
}
