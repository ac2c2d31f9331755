//! Checks a move with data. The new host is checked as for a new member that inherits the old host's settings.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintPremise, HintTask};
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::LiveMember;
use crate::model::evidence::hosts::{DataState, HostFacts};
use crate::plan::Plan;
use crate::plan::diff::ChangeKind;
use crate::plan::job::Job;
use crate::planner::host_readiness::preflight::{PreflightChecker, PreflightResult};

/// Returns the live member with this name, if the plan moves it.
pub(super) fn moved<'a>(plan: &'a Plan, name: &Name) -> Option<&'a LiveMember> {
    let mut changes = plan.changes.iter();
    plan.live(changes.find(|change| change.kind == ChangeKind::Move && change.member == *name)?)
}

/// Returns the plan's jobs, treating the start of a moved member as the start of a new member.
pub(super) fn jobs(plan: &Plan) -> Vec<Job> {
    let mut jobs = Job::all(plan);
    for job in jobs.iter_mut().filter(|job| job.starts() && moved(plan, &job.member).is_some()) {
        job.live = None;
    }
    jobs
}

/// Returns a host's facts as if the member's data were not there. The host is either the one that the member has left,
/// or the one to which an earlier run copied the data.
pub(super) fn without_data_of(member: &LiveMember, mut facts: HostFacts) -> HostFacts {
    if facts.data.owner.is_some_and(|owner| owner.member == member.id) {
        (facts.data.state, facts.data.owner) = (DataState::Empty, None);
        facts.readiness.foreign_file = None;
    }
    facts
}

impl PreflightChecker<'_> {
    /// The findings that block the moves themselves.
    pub(super) fn of_moves(&self, review: &PreflightResult) -> Vec<Finding> {
        let moves = self.jobs.iter().filter(|job| job.op().moves_data());
        moves.filter_map(|job| self.of_move(job, review).err()).collect()
    }

    fn of_move(&self, job: &Job, review: &PreflightResult) -> Result<(), Finding> {
        let (Some(stop), Some(live)) = (job.stop_before(), &job.live) else { return Ok(()) };
        let start = job.start_there();
        let (source, target) = (self.facts(&stop)?, self.facts(&start)?);
        let (member, from, to) = (&job.member, &stop.place().host, &job.place().host);
        let refusal = Code::CannotMoveBetweenHosts
            .refusal(format!("cannot move {member} from `{from}` to `{to}`"));

        if source.machine == target.machine {
            return Err(refusal
                .detail(format!("both are the machine `{}`", source.machine.name))
                .help(
                    HintPremise::SameMachine
                        .say(format!("if {member} stays on its machine: `data: inPlace`"))
                        .asks(HintTask::StayInPlace)
                        .about([member]),
                ));
        }

        let has_data = |facts: &HostFacts| {
            let owner = facts.data.owner.map(|owner| owner.member);
            facts.data.state == DataState::Whole && owner == Some(live.id)
        };
        if !has_data(source) && !has_data(target) {
            return Err(refusal
                .detail(format!("`{}` on `{from}` does not have its data", source.data.path))
                .help(HintTask::CheckMount.say("mount the member's disk"))
                .help(Hint::name_data_dir(stop.place().data_dir.as_deref()))
                .help(Hint::replace_if_lost(member)));
        }

        // An upgrade has its own rules, which a move to a host with another version would bypass.
        let versions = live.version.or(source.readiness.version).zip(target.readiness.version);
        if let Some((old, new)) = versions.filter(|(old, new)| old.is_minor_before(*new))
            && !review.is_unprepared(member)
        {
            return Err(refusal
                .detail(format!("it has etcd {old}, and would start with {new}"))
                .help(Hint::install_there(old)));
        }

        Ok(())
    }
}
