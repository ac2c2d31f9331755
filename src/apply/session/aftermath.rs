//! What a run leaves behind: the cluster's standing, and the members that went down without being asked to.

use crate::apply::operator::Operator;
use crate::apply::session::Session;
use crate::backend::{Backend, Etcd as _};
use crate::base::finding::{Finding, code};
use crate::cluster::member::Health;
use crate::cluster::model::is_same_process;
use crate::cluster::observation::LiveMember;
use crate::cluster::quorum::Standing;

/// The cluster after a run that has acted.
#[derive(Debug, Default)]
pub struct Aftermath {
    /// The standing after a run that has stopped early. Absent if the cluster could not be observed then.
    pub standing: Option<Standing>,
    /// The members that went down although no step stops them, or that ssh hides, and what the API servers need.
    pub warnings: Vec<Finding>,
}

impl<B: Backend, O: Operator + Send> Session<'_, B, O> {
    /// A run may stop long after its last observation, for example in a hook or a job that has taken a member down.
    pub(super) async fn aftermath(&mut self, has_stopped_early: bool) -> Aftermath {
        if !self.history.has_acted {
            return Aftermath::default();
        }
        if !has_stopped_early {
            return Aftermath { standing: None, warnings: Vec::from_iter(self.who_went_down()) };
        }
        self.limits.interrupts.mark_unchanged();
        let look = tokio::select! {
            biased;
            Ok(()) = self.limits.interrupts.changed() => return Aftermath::default(),
            look = self.etcd.look() => look,
        };
        let has_answered = look.is_ok();
        let standing = match self.progress.observe(look) {
            Ok(cluster) => cluster.standing(),
            // The plan is stale, but the cluster was seen.
            Err(_) if has_answered => self.progress.seen.standing(),
            Err(why) => {
                let hidden = why.into_iter().find(|why| why.code == code::NO_TUNNEL);
                let warning = hidden.map(Finding::into_warning);
                return Aftermath { standing: None, warnings: Vec::from_iter(warning) };
            }
        };
        Aftermath { standing: Some(standing), warnings: Vec::from_iter(self.who_went_down()) }
    }

    fn who_went_down(&self) -> Option<Finding> {
        let is_left_running = |member: &&LiveMember| {
            let name = self.plan.name(member);
            member.health == Health::Healthy
                && !self.chores.changed.has_failed(&name)
                && self.plan.steps_of(&name).all(|step| step.op().is_upkeep())
        };
        let went_down = |then: &LiveMember| {
            let now = self.progress.seen.member(then.id)?;
            if !now.health.may_run() {
                return Some(format!("{now} is down"));
            }
            (!is_same_process(then, now))
                .then(|| format!("{now} crashed or was restarted, and is running as a new process"))
        };
        let members = self.history.members_at_start.iter().flatten().filter(is_left_running);
        let lines: Vec<_> = members.filter_map(went_down).collect();
        let finding = Finding::warning("W0428", "a member went down unexpectedly");
        (!lines.is_empty()).then(|| finding.details(lines).detail("etcd's log shows the cause"))
    }
}
