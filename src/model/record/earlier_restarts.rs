//! Whether a restart of an unfinished apply is done. The planner, the next run and `status` all ask here.
//!
//! | the member's process | its restart is done if |
//! |---|---|
//! | a run saw it start, or skipped its restart | always |
//! | replaced the one that a run asked to restart | it shows nothing that contradicts the file |
//! | was started manually, or by a service manager | it is healthy, and has all that the step was to give it |
//!
//! Without such evidence, the restart is repeated. So is one that a killed run may have sent, unless nothing else is
//! left to do: it could take effect late, while the next member is down.

use std::collections::BTreeSet;

use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, MemberId};
use crate::model::cluster::model::{is_same_process, is_same_start};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::record::intent::{Intent, Restarted};

/// How the members' processes compare with the file of an unfinished apply. A member in neither set is unknown.
#[derive(Debug, Default)]
pub(crate) struct ProcessComparison {
    /// The members that are seen to run with the file's settings.
    pub matching: BTreeSet<MemberId>,
    /// The members that report a different name, client URL, version or quota.
    pub differing: BTreeSet<MemberId>,
}

/// What completes a restart whose step changes nothing that can be seen, if no run has performed it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PlainRestart {
    /// Any new process, so that the restart is not left to do.
    NeedsNewProcess,
    /// Nothing: the operator asks for this restart again, and it may apply something that etcdplan cannot see.
    NeedsRun,
}

impl Intent {
    /// Returns the members whose current process completes their `restart` step.
    pub(crate) fn finished_restarts(
        &self,
        live: &Observation,
        seen: &ProcessComparison,
        plain: PlainRestart,
    ) -> BTreeSet<MemberId> {
        let (mut finished, mut is_work_left) = (BTreeSet::new(), false);
        for step in self.steps.iter().filter(|step| !step.op().is_upkeep()) {
            let member = step.op().restarts().then(|| self.with_member(step, live).now).flatten();
            match member.filter(|now| self.completes(step, now, seen, plain)) {
                Some(now) => _ = finished.insert(now.id),
                None => is_work_left = true,
            }
        }

        if is_work_left {
            let Restarted { done, asked, .. } = &self.restarted;
            finished.retain(|id| {
                done.contains_key(id) || asked.contains_key(id) || self.not_started.contains(id)
            });
        }
        finished
    }

    /// Whether a healthy member has a new process that no run has started. A member that failed its checks does not
    /// count, because it may be in a crash loop.
    pub(crate) fn was_restarted_otherwise(&self, now: &LiveMember) -> bool {
        let is_new = |before: &LiveMember| {
            let versions = before.version.zip(now.version);
            !is_same_process(before, now) || versions.is_some_and(|(ran, runs)| ran != runs)
        };
        now.health == Health::Healthy
            && self.base.member(now.id).is_some_and(is_new)
            && !self.was_seen_to_start(now)
            && !self.restarted.asked.contains_key(&now.id)
            && !self.restarted.failed.contains(&now.id)
    }

    /// Whether the member's restart writes settings, so that a new process alone does not complete it.
    pub(crate) fn writes_settings_of(&self, member: MemberId) -> bool {
        self.writes_unrecorded_settings || self.with_new_settings.contains(&member)
    }

    fn completes(
        &self,
        restart: &Action,
        now: &LiveMember,
        seen: &ProcessComparison,
        plain: PlainRestart,
    ) -> bool {
        let versions = restart.op().started_version(None).zip(now.version);
        if versions.is_some_and(|(wanted, runs)| wanted != runs) {
            return false;
        }
        if self.was_seen_to_start(now) || self.restarted.skipped.contains(&now.id) {
            return true;
        }
        if seen.differing.contains(&now.id) || now.name.as_ref() != Some(&restart.member) {
            return false;
        }

        match self.restarted.asked.get(&now.id) {
            Some(old) => now.health.may_run() && !is_same_start(Some(*old), now.started_at),
            None => {
                self.was_restarted_otherwise(now) && self.has_effects_of(restart, now, seen, plain)
            }
        }
    }

    fn was_seen_to_start(&self, now: &LiveMember) -> bool {
        self.restarted.done.get(&now.id).is_some_and(|at| is_same_start(*at, now.started_at))
    }

    /// Whether a process that no run has started has the version, the peer URLs and the settings of its step.
    fn has_effects_of(
        &self,
        restart: &Action,
        now: &LiveMember,
        seen: &ProcessComparison,
        plain: PlainRestart,
    ) -> bool {
        let Some(before) = self.base.member(now.id) else { return false };
        let writes_settings = self.writes_settings_of(now.id);
        let has_version =
            restart.op().started_version(None).is_none_or(|it| now.version == Some(it));
        if !has_version || (writes_settings && !seen.matching.contains(&now.id)) {
            return false;
        }

        let mut own = self.steps.iter().filter(|step| step.member == restart.member);
        let new_peer_urls = own.find_map(|step| {
            if let Op::UpdatePeerUrls { peer_urls } = step.op() { Some(peer_urls) } else { None }
        });
        let has_new_client_urls = before.client_urls != now.client_urls;
        // A member can be healthy without listening on its new peer URLs, so only its client URLs show the new address.
        if let Some(peer_urls) = new_peer_urls {
            return now.peer_urls == *peer_urls && has_new_client_urls;
        }

        let has_new_version = before.version.is_some_and(|ran| now.version != Some(ran));
        let shows_change =
            writes_settings || has_new_version || has_new_client_urls || before.name != now.name;
        shows_change || plain == PlainRestart::NeedsNewProcess
    }
}
