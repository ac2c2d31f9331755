//! The inputs of a plan. `make.rs` chooses its scope, and `stages.rs` builds it.

use std::collections::BTreeSet;

use crate::model::cluster::member::Name;
use crate::model::evidence::recording::Recording;
use crate::model::topology::TopologyFile;
use crate::planner::drift::on_hosts::HostComparison;
use crate::planner::request::{ChangeRequest, PlanRequest};
use crate::planner::situation::Situation;

/// What is asked, and the evidence that it is planned from.
#[derive(Clone, Copy)]
pub(crate) struct Planner<'a> {
    pub file: &'a TopologyFile,
    pub recording: &'a Recording,
    pub request: &'a PlanRequest,
    pub situation: Situation<'a>,
}

/// How much of the request a plan covers.
#[derive(Clone, Copy)]
pub(super) struct PlanScope<'a> {
    /// The drift to correct.
    pub drift: &'a HostComparison,
    /// Whether no member is restarted for its settings alone.
    pub only_repairs: bool,
}

/// The restarts of an interrupted apply, for rebuilding its plan from the same file. The hosts have changed since, and
/// no longer show them.
pub(crate) struct BegunRestarts {
    pub members: BTreeSet<Name>,
    /// All members with a step, in the order of their steps.
    pub order: Vec<Name>,
}

impl<'a> Planner<'a> {
    pub(crate) fn new(
        file: &'a TopologyFile,
        recording: &'a Recording,
        request: &'a PlanRequest,
    ) -> Self {
        let situation = Situation::of(request, recording);
        Self { file, recording, request, situation }
    }

    /// Returns the planner for a variant of this change: with adapted flags, or for the cluster as it was earlier. Only
    /// the operator's own flags make it a start in an outage.
    pub(super) fn for_change(self, recording: &'a Recording, asked: &'a ChangeRequest) -> Self {
        let situation = match Situation::of(self.request, recording) {
            start @ Situation::StartInOutage(_) => start,
            _ => Situation::Change(asked),
        };
        Self { recording, situation, ..self }
    }
}
