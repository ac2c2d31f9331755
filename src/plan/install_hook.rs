//! Decides before which steps etcd is installed: by the `install` hook, or else from `install.from`.
//!
//! The installed version is never inferred from the running one. etcd is installed if a member that stays on its host
//! does not run the wanted version, or if its host may have another.

use crate::base::version::Version;
use crate::model::cluster::member::Health;
use crate::plan::Plan;
use crate::plan::Step;
use crate::plan::job::Job;

impl Plan {
    /// Returns the version that is installed before this step, if any.
    pub(crate) fn version_to_install(&self, step: &Step) -> Option<Version> {
        if !self.can_install() || !step.op().applies_settings() || self.keeps_software_of(step) {
            return None;
        }

        let wanted = step.op().started_version(self.topology.cluster.version)?;
        let existing = step.member_id.and_then(|id| self.member(id));
        let may_change = existing.is_some_and(|member| {
            // A person has provided the etcd for a new member, and for one that moves to another host.
            let arrives = member.health == Health::Unstarted || self.moves(&step.action.member);
            !arrives && member.version != Some(wanted)
        });
        (may_change || self.requires.reinstall.contains(&step.action.member)).then_some(wanted)
    }

    /// Whether the run installs the etcd binary for this job, so that it cannot be checked before the first step.
    pub fn awaits_install(&self, job: &Job) -> bool {
        let step = self.steps.iter().find(|step| Some(step.number) == job.step);
        step.is_some_and(|step| self.version_to_install(step).is_some())
    }

    /// For a step that downgrades, returns the version that is installed again if the older one fails.
    pub(crate) fn version_to_put_back(&self, step: &Step) -> Option<Version> {
        let older = self.version_to_install(step)?;
        let newer = match self.member(step.member_id?)?.version {
            Some(running) => running,
            // A member that an earlier attempt at the downgrade has left down does not say what it ran.
            None if self.is_downgrading() => {
                self.base.members.iter().filter_map(|member| member.version).max()?
            }
            None => return None,
        };
        older.is_minor_before(newer).then_some(newer)
    }

    /// Whether a step's host is known to be one that `install.from` leaves alone.
    fn keeps_software_of(&self, step: &Step) -> bool {
        let facts =
            self.sites().and_then(|sites| sites.of_entry(&step.action.member)?.facts().ok());
        self.installs_releases() && facts.is_some_and(|facts| !self.installs_release_on(facts))
    }
}
