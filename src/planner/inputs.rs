//! The inputs of a plan. `make.rs` chooses its scope, and `stages.rs` builds it.

use crate::model::evidence::recording::Recording;
use crate::model::topology::TopologyFile;
use crate::planner::drift::on_hosts::HostComparison;
use crate::planner::open_change::OpenChange;
use crate::planner::request::PlanRequest;
use crate::planner::situation::Situation;

/// What is asked, and the evidence that it is planned from.
#[derive(Clone, Copy)]
pub(crate) struct Planner<'a> {
    pub file: &'a TopologyFile,
    pub recording: &'a Recording,
    pub request: &'a PlanRequest,
    pub situation: Situation<'a>,
    pub(super) open: Option<&'a OpenChange>,
}

/// How much of the request a plan covers.
#[derive(Clone, Copy)]
pub(super) struct PlanScope<'a> {
    /// The drift to correct.
    pub drift: &'a HostComparison,
    /// Whether no member is restarted for its settings alone.
    pub only_repairs: bool,
    /// Whether optional work is left out, unless the review of the open change has covered it.
    pub keeps_to_review: bool,
}

impl<'a> PlanScope<'a> {
    pub(super) const fn whole(drift: &'a HostComparison) -> Self {
        Self { drift, only_repairs: false, keeps_to_review: false }
    }
}

impl<'a> Planner<'a> {
    pub(crate) fn new(
        file: &'a TopologyFile,
        recording: &'a Recording,
        request: &'a PlanRequest,
    ) -> Self {
        let situation = Situation::of(request, recording);
        Self { file, recording, request, situation, open: None }
    }

    /// Returns the planner that knows of an unfinished apply, and leaves out the members that it is done with.
    pub(super) fn after(self, open: &'a OpenChange) -> Self {
        let situation = match (self.situation, &open.flags) {
            (Situation::Change(_), Some(rest)) => Situation::Change(rest),
            (Situation::StartInOutage(_), Some(rest)) if open.outage_of.is_some() => {
                Situation::Change(rest)
            }
            (situation, _) => situation,
        };
        Self { situation, open: Some(open), ..self }
    }
}
