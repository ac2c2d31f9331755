//! Names the situation that a command finds. It decides which evidence is gathered, and which planner proposes the
//! steps.

use crate::model::cluster::member::Health;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::quorum::Standing;
use crate::model::evidence::recording::Recording;
use crate::plan::Plan;
use crate::planner::request::{ChangeRequest, PlanRequest, PlanTask, UpkeepRequest};

/// What a request means, given the state of the cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Situation<'a> {
    /// The members are made to match the file.
    Change(&'a ChangeRequest),
    /// `--restart` while too few voters run for a rolling restart. The plan is a recovery that only starts members,
    /// unless it continues an apply that has stopped them on purpose.
    StartInOutage(&'a ChangeRequest),
    /// `--bootstrap` while no member answers. If one answers, that flag may only finish the bootstrap, as a change.
    Bootstrap,
    /// `--defragment` or `--free-space`.
    Upkeep(&'a UpkeepRequest),
    /// `--destroy`.
    Destroy,
    /// `recover`, with or without `--in-place`.
    Recovery { in_place: bool },
}

impl<'a> Situation<'a> {
    /// Names the situation. A recording without members means that none answers.
    pub(crate) fn of(request: &'a PlanRequest, recording: &Recording) -> Self {
        let live = &recording.live;
        match &request.task {
            PlanTask::Change(asked) if asked.bootstrap && live.members.is_empty() => {
                Self::Bootstrap
            }
            PlanTask::Change(asked) if asked.only_restarts() && is_down(live, request) => {
                Self::StartInOutage(asked)
            }
            PlanTask::Change(asked) => Self::Change(asked),
            PlanTask::Upkeep(asked) => Self::Upkeep(asked),
            PlanTask::Destroy => Self::Destroy,
            PlanTask::Recover { in_place } => Self::Recovery { in_place: *in_place },
        }
    }

    /// The flags of the change, if the plan changes the members of an existing cluster.
    pub(crate) const fn change(self) -> Option<&'a ChangeRequest> {
        match self {
            Self::Change(asked) | Self::StartInOutage(asked) => Some(asked),
            Self::Bootstrap | Self::Upkeep(_) | Self::Destroy | Self::Recovery { .. } => None,
        }
    }

    /// Whether the plan is upkeep without steps. That looks like a change, but must not write the file's certificates.
    pub(crate) const fn leaves_hosts_alone(self, plan: &Plan) -> bool {
        matches!(self, Self::Upkeep(_)) && plan.steps.is_empty()
    }

    /// Whether there is no plan unless a member answers.
    pub(crate) const fn needs_answer(self) -> bool {
        matches!(self, Self::Change(_) | Self::Upkeep(_))
    }
}

/// Whether there is no leader, and too few voters run to elect one. With `--allow-outage`, a voter of unknown health
/// counts as running: its restart may be what lets the voters reach each other.
fn is_down(live: &Observation, request: &PlanRequest) -> bool {
    let runs = |voter: &&LiveMember| {
        voter.health.may_run() && (request.allow_outage || voter.health != Health::Unknown)
    };
    let running = Standing { healthy: live.voters().filter(runs).count(), ..live.standing() };
    live.leader.is_none() && !running.has_quorum()
}
