//! What a `changeID` covers. Two plans of the same change have the same id, whenever and by whomever they are made.
//!
//! The texts of the effects are hashed. If one is reworded, all open pull requests must be planned again.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::model::cluster::member::{ClusterId, MemberId, Name, Role};
use crate::model::cluster::op::{DataLocation, Op};
use crate::model::etcd_config::SettingName;
use crate::model::evidence::databases::QUOTA;
use crate::model::evidence::given_settings::{ChangedSetting, GivenSettings};
use crate::model::evidence::hosts::TlsWrite;
use crate::model::evidence::originals::is_placeholder;
use crate::model::record::intent::Intent;
use crate::model::record::last_change::{LastChange, RecordedStart};
use crate::model::record::reviewed_scope::ReviewedScope;
use crate::plan::caveats::Caveat;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::skippable::are_unrecorded;
use crate::plan::{Plan, Step};

const RUN_HOOKS: &str = "run the hooks of the file";

impl Plan {
    /// The id for `apply --expect`. A refused plan has none, and neither has a plan that was saved without one.
    pub fn change_id(&self) -> Option<&str> {
        self.change_id.as_deref()
    }

    /// Returns the plan with the change id that follows from its other fields.
    #[must_use]
    pub fn with_change_id(mut self) -> Self {
        self.change_id = self.applyable.then(|| self.scope().id());
        self
    }

    /// Returns everything that the change id covers. If the plan lowers a quota, the old quota is included even without
    /// a record, so that a reviewed increase cannot be applied as a decrease.
    pub(crate) fn scope(&self) -> ReviewedScope {
        let mut scope = self.scope_by_record();
        for step in &self.steps {
            let cut = self.changed_quota(step, &self.base).filter(|quota| quota.is_cut());
            if cut.is_some() && self.takes_quota_of_peers(step) {
                scope.effects.insert(format!("lower the quota with {}", step.action.member));
            } else if let Some((id, cut)) = step.member_id.zip(cut) {
                let old = scope.old_values.0.entry(id).or_default();
                old.insert(SettingName::named(QUOTA), Some(cut.from.0.to_string()));
            }
        }
        scope
    }

    /// Returns the reviewed changes of an unfinished apply that this plan merely continues.
    pub(crate) fn continued_scopes(&self, earlier: &Intent) -> Vec<ReviewedScope> {
        let own = self.scope_after(earlier);
        let in_recovery = earlier.recovery().map(|it| self.scope_in_recovery(Some(it.old_cluster)));
        let covers = |begun: &&ReviewedScope| {
            in_recovery.iter().chain([&own]).any(|rest| earlier.covers(begun, rest))
        };
        earlier.scopes.iter().filter(covers).cloned().collect()
    }

    /// Returns the scope without the settings of the members that an unfinished apply has added. Its review has them
    /// join with whatever the file says.
    fn scope_after(&self, earlier: &Intent) -> ReviewedScope {
        let mut scope = self.scope();
        for start in self.steps.iter().filter(|step| step.op().starts()) {
            let Some(member) = start.member_id.and_then(|id| self.member(id)) else { continue };
            if member.role == Role::Learner && earlier.base.member(member.id).is_none() {
                let own = self.effects_of_start(start);
                scope.effects.retain(|effect| !own.contains(effect));
                scope.old_values.0.remove(&member.id);
            }
        }
        scope
    }

    /// Returns the scope as the review of the recovery that this plan finishes has it. That was for the `lost` cluster,
    /// and for members that start with whatever the file says.
    pub(crate) fn scope_in_recovery(&self, lost: Option<ClusterId>) -> ReviewedScope {
        let mut scope = self.scope();
        scope.cluster = lost;
        scope.file = self.file_of_recovery.clone().unwrap_or_else(|| {
            self.topology.without_ids().file_digest(self.extras_digest.as_deref())
        });
        // A learner restarts if the recovery was killed before it could record that member's settings.
        let is_learner = |id| self.member(id).is_some_and(|it| it.role == Role::Learner);
        let is_first_start = |step: &&Step| {
            matches!(step.op(), Op::Start { .. })
                || (matches!(step.op(), Op::Restart { .. })
                    && step.member_id.is_some_and(is_learner))
        };
        for start in self.steps.iter().filter(is_first_start) {
            let own = self.effects_of_start(start);
            scope.effects.retain(|effect| !own.contains(effect));
        }
        // A backup harms nothing, and the reviewed file asks for one before each change.
        let backups = self.steps.iter().filter(|step| matches!(step.op(), Op::Backup { .. }));
        for backup in backups.filter_map(effect) {
            scope.effects.remove(&backup);
        }
        // The restore has dropped the lost members, and a disk now has only their ids.
        for member in self.confirm_lost.iter().filter(|_| !self.has_step(Op::replaces_cluster)) {
            scope.effects.remove(&loss_effect(member));
        }
        // A recovery starts each API server that it stops.
        for name in self.requires.start_api_servers.keys() {
            scope.effects.remove(&api_server_effect("start", name));
            scope.effects.insert(api_server_effect("stop", name));
        }
        scope
    }

    /// Returns what the change id covers, taking old settings only from the cluster's record. The change ids of
    /// etcdplan 0.3 cover no more than this.
    pub(crate) fn scope_by_record(&self) -> ReviewedScope {
        let steps = self.steps.iter().filter_map(effect);
        let starts = self.steps.iter().filter(|step| step.op().starts());
        let starts = starts.flat_map(|step| self.effects_of_start(step));
        ReviewedScope {
            cluster: (self.purpose() != PlanPurpose::Bootstrap).then_some(self.base.cluster_id),
            file: self.topology.file_digest(self.extras_digest.as_deref()),
            effects: steps.chain(starts).chain(self.permissions()).collect(),
            min_can_lose: self.summary.min_can_lose,
            old_values: self.old_values(),
        }
    }

    /// Returns the scope of the same change as it is planned without the hosts, from this `record` alone. That plan
    /// also restarts the members whose unrecorded settings were found on their hosts, so its review covers this one.
    pub(crate) fn scope_without_hosts(&self, record: &GivenSettings) -> ReviewedScope {
        let mut scope = self.scope();
        let found = self.settings_base().into_iter().flat_map(|base| &base.found);
        for live in found.filter_map(|id| self.base.member(*id)) {
            let Some(entry) = self.topology.member(&self.name(live)) else { continue };
            let changes = record.changes(Some(live.id), entry);
            if !are_unrecorded(&changes, live.id, record) {
                continue;
            }

            scope.effects.extend([start_effect(&entry.name, &entry.place()), RUN_HOOKS.to_owned()]);
            scope.effects.extend(changes.iter().map(|it| setting_effect(&entry.name, &it.key)));
            if live.role == Role::Voter {
                scope.min_can_lose = scope.min_can_lose.min(self.base.standing().can_lose() - 1);
            }
        }
        scope
    }

    /// Builds the record of the last change, which the cluster stores when this plan begins or finishes.
    ///
    /// A retry keeps the first attempt's list of members that were already down, so that it never includes one that the
    /// change itself took down. `started_now` has the members that this run has begun to start.
    pub(crate) fn last_change(
        &self,
        earlier: Option<&LastChange>,
        started_now: &BTreeSet<MemberId>,
        finished: bool,
    ) -> Option<LastChange> {
        if self.purpose() != PlanPurpose::Change
            || self.leaves_file_out()
            || self.has(Caveat::OnlyRepairs)
        {
            return earlier.cloned();
        }

        let topology = self.scope().file;
        let continued =
            earlier.filter(|last| !last.finished || last.topology == topology || !self.needs_run());
        let down_before =
            continued.map_or_else(|| self.base.down().collect(), |it| it.down_before.clone());

        let unfinished = earlier.filter(|last| !last.finished);
        let mut started = unfinished.map_or_default(|last| last.started.clone());
        for member in started_now {
            let planned = self.base.member(*member).and_then(|member| member.started_at);
            let old_process = started.get(member).map_or(planned, |earlier| earlier.old_process);
            started.insert(*member, RecordedStart { topology: topology.clone(), old_process });
        }

        // The base of a continued plan lacks the members that have joined since.
        let failed = match earlier {
            Some(last) if last.finished => last.suspects(&self.base),
            Some(last) => last.failed.clone(),
            None => BTreeMap::new(),
        };
        let plan_id = self.plan_id.clone();
        Some(LastChange { plan_id, topology, finished, down_before, started, failed })
    }

    /// Returns the recorded values that the plan's settings replace. The id covers them, because the same new value may
    /// be an increase or a decrease, depending on the old one.
    fn old_values(&self) -> GivenSettings {
        let mut old = GivenSettings::default();
        for step in &self.steps {
            for ChangedSetting { key, from, .. } in self.reviewed_settings(step) {
                if let Some(id) = step.member_id
                    && from.as_ref().is_some_and(|from| !is_placeholder(from))
                {
                    old.0.entry(id).or_default().insert(key, from);
                }
            }
        }
        old
    }

    /// Returns the changed settings of a step that the id covers. A recovery has none, because its id must not depend
    /// on whether the record happens to be readable during the outage.
    fn reviewed_settings(&self, step: &Step) -> Vec<ChangedSetting> {
        let is_its_rest = self.requires.continues.as_ref().is_some_and(|it| it.only_starts);
        if self.is_recovery() || is_its_rest { Vec::new() } else { self.changed_settings(step) }
    }

    /// Describes what a start changes about its member. The topology has the new values.
    fn effects_of_start(&self, step: &Step) -> Vec<String> {
        let mut effects = Vec::new();
        let member = &step.action.member;
        if let Op::Reboot { .. } = step.op() {
            effects
                .push(format!("reboot the host of {member} with {}", json!(self.reboot_program())));
        }

        let restored = self.restored_settings(step);
        for setting in self.reviewed_settings(step) {
            effects.push(setting_effect(member, &setting.key));
            if let Some(original) = restored.get(&setting.key) {
                effects.push(format!("restore {} of {member} to {original}", setting.key));
            }
        }

        let live = step.member_id.and_then(|id| self.member(id));
        let started = live.filter(|live| live.name.is_some());
        let Some((live, entry)) = started.zip(self.topology.member(member)) else { return effects };
        if live.name.as_ref() != Some(member) {
            effects.push(format!("rename {} to {member}", live.id));
        }
        if live.client_urls != entry.client_urls {
            effects.push(format!("change the client URLs {} of {member}", live.client_urls));
        }
        if let Some((runs, wanted)) = live.version.zip(self.topology.cluster.version)
            && runs != wanted
        {
            effects.push(format!("change the version {runs} of {member}"));
        }
        effects
    }

    /// Describes the safety overrides of the plan, and everything that `apply` may do besides the steps.
    fn permissions(&self) -> Vec<String> {
        let requires = self.requires();
        let mut all = Vec::new();
        if self.limits.allow_outage {
            all.push("allow an outage".to_owned());
        }
        if requires.restart_outage {
            all.push("allow an outage for restarts".to_owned());
        }
        if requires.weaker_tls {
            all.push("allow weaker TLS".to_owned());
        }
        if requires.remove_failed_joins {
            all.push("remove failed joins".to_owned());
        }
        if let Some(divergence) = &requires.divergence {
            all.push(format!("trust the data of {}", json!(divergence.trust)));
        }

        // Even a plan without steps may have a hook to run.
        if self.needs_run() {
            all.push(RUN_HOOKS.to_owned());
        }

        all.extend(requires.api_servers.keys().map(|name| api_server_effect("stop", name)));
        let parked = requires.start_api_servers.keys();
        all.extend(parked.map(|name| api_server_effect("start", name)));
        // What a new host gets follows from the file.
        let renewed = self.tls_writes().iter().filter(|write| !self.prepares(&write.member));
        all.extend(renewed.map(TlsWrite::effect));
        all.extend(
            self.joint_restarts().iter().map(|name| format!("restart {name} with the others")),
        );
        all.extend(self.confirm_lost.iter().map(loss_effect));
        all
    }
}

/// Describes a step for the change id, or returns `None` for a leadership transfer.
///
/// A member that loses something is named by its id, because a new member may take its name. A step for the whole
/// cluster names no member, because its member is the leader.
pub(crate) fn effect(step: &Step) -> Option<String> {
    let name = &step.action.member;
    let id = step.member_id.map_or_else(|| name.to_string(), |id| id.to_string());
    Some(match step.op() {
        Op::MoveLeader { .. } => return None,
        Op::AddLearner { peer_urls } => format!("add {name} at {peer_urls}"),
        Op::Promote => format!("promote {name}"),
        Op::UpdatePeerUrls { peer_urls } => format!("readdress {id} to {peer_urls}"),
        Op::Remove => format!("remove {id}"),
        // A restart that is interrupted may leave only a start to do, and a start may have to be repeated.
        Op::Start { at } | Op::Restart { at, .. } | Op::Reboot { at, .. } => start_effect(name, at),
        Op::Stop { at } => format!("stop {id} at {}", json!(at)),
        Op::MoveData { from, to } => format!("move {id} from {} to {}", json!(from), json!(to)),
        Op::Wipe { at } => format!("delete the data of {id} at {}", json!(at)),
        Op::PutAside { at, .. } => format!("rename the data of {id} at {}", json!(at)),
        Op::Restore { at, from, .. } => format!("restore {} at {}", json!(from), json!(at)),
        Op::ForceNewCluster { survivor, .. } => format!("keep only {survivor}"),
        Op::Backup { dir } => format!("back up to {dir}"),
        Op::Compact { .. } => "compact".to_owned(),
        Op::Defragment { .. } => format!("defragment {id}"),
        Op::Disarm { alarm } => format!("disarm {alarm}"),
        Op::EnableDowngrade { to } => format!("enable a downgrade to {to}"),
        Op::CancelDowngrade => "cancel the downgrade".to_owned(),
    })
}

fn start_effect(member: &Name, at: &DataLocation) -> String {
    format!("start {member} at {}", json!(at))
}

fn loss_effect(member: &Name) -> String {
    format!("give up {member}")
}

fn api_server_effect(verb: &str, member: &Name) -> String {
    format!("{verb} the API server of {member}")
}

fn setting_effect(member: &Name, key: &SettingName) -> String {
    format!("change {key} of {member}")
}
