//! The steps that make the members match the file: joins, removals, moves, restarts and upgrades.

mod corruption;
mod downgrade;

use std::collections::BTreeSet;

use crate::base::finding::Finding;
use crate::cluster::member::Name;
use crate::evidence::recording::Recording;
use crate::plan::draft::{Draft, Proposal};
use crate::plan::order::{self, graph};
use crate::plan::request::ChangeRequest;
use crate::plan::{Step, assumed_health, diff, divergence};
use crate::safety::NamedEvidence;

/// Finds each member's change, and the safest order of their steps. `drifted` are the members that
/// `--sync-settings` restarts.
pub(super) fn propose(
    draft: &mut Draft,
    seen: &Recording,
    asked: &ChangeRequest,
    drifted: &BTreeSet<Name>,
) -> Result<Proposal, Vec<Finding>> {
    draft.plan.base = assumed_health::stopped_if_data_was_seen(seen, &draft.topology);
    let (base, first) = (draft.base.clone(), downgrade::first_step(draft, asked.downgrade));
    if let Some(first) = first {
        draft.plan.base = downgrade::cluster_after(draft, first);
    }
    let steps = steps_of_members(draft, asked, drifted);
    draft.plan.base = base;
    let mut steps = steps?;
    if let Some(first) = first {
        downgrade::insert(&mut steps, draft, first);
    }
    if !asked.omits_disarm {
        corruption::disarm(&mut steps, draft, &seen.evidence.removed_corrupt);
    }
    Ok(Proposal { steps, warnings: Vec::new() })
}

fn steps_of_members(
    draft: &mut Draft,
    asked: &ChangeRequest,
    drifted: &BTreeSet<Name>,
) -> Result<Vec<Step>, Vec<Finding>> {
    draft.plan.changes = diff::between(&draft.topology, &draft.base, &asked.members, drifted)?;
    divergence::check_consent(draft, &asked.members)?;

    let evidence = NamedEvidence::from(draft.planned_trust());
    let mut graph = graph::required(draft)?;
    divergence::adapt(&mut graph, draft, &evidence.trust);
    let order = order::find_safest(&graph, draft, &evidence)?;
    let mut steps = graph::explain(graph, order, draft);

    divergence::back_up_trusted(&mut steps, &evidence.trust);
    Ok(steps)
}
