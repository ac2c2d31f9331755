//! Which settings each step of a plan sets, restores and removes.

use crate::model::cluster::member::MemberId;
use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::closed_listeners::{ClosedListeners, lists_of};
use crate::model::evidence::databases::QUOTA;
use crate::model::evidence::given_settings::{
    ChangedSetting, GivenSettings, settings_of, settings_to_record,
};
use crate::model::evidence::hosts::{HostFacts, MemberDrift};
use crate::model::evidence::originals::ManagedSettings;
use crate::model::evidence::secret_values::WITHHELD;
use crate::model::evidence::settings_record::{SettingsBase, SettingsRecord, is_named};
use crate::model::topology::{MemberSpec, identity};
use crate::plan::start_settings::whole_lists;
use crate::plan::{Plan, Step};

impl Plan {
    /// Returns the recorded settings that the plan compares the file with, or `None` if it makes no such comparison.
    pub(crate) const fn settings_base(&self) -> Option<&SettingsBase> {
        self.requires.sync_settings.as_ref()
    }

    /// Returns the entry of a step's member, if the step gives it the file's settings.
    fn entry_to_apply(&self, step: &Step) -> Option<&MemberSpec> {
        self.topology.member(&step.action.member).filter(|_| step.op().applies_settings())
    }

    /// The recorded settings that a step changes.
    pub(crate) fn changed_settings(&self, step: &Step) -> Vec<ChangedSetting> {
        let both = self.settings_base().zip(self.entry_to_apply(step));
        both.map_or_default(|(base, entry)| base.changes(step.member_id, entry))
    }

    /// Returns the changed settings to display for a step. The old quota comes from etcd itself, so it needs no record.
    pub(crate) fn shown_settings(&self, step: &Step) -> Vec<ChangedSetting> {
        let mut shown = self.changed_settings(step);

        // If the host shows why the member restarts, drop the changes whose old value is unknown or is not the real
        // one.
        if self.drift_at(step).is_some() {
            let running = self.facts_before(step).and_then(HostFacts::running);
            shown.retain(|ChangedSetting { key, from, .. }| {
                from.is_some()
                    && running.is_none_or(|values| {
                        key.is_same(values.get(key).map(String::as_str), from.as_deref())
                    })
            });
        }

        if let Some((quota, to)) = self.changed_quota(step, &self.base).zip(self.given_quota(step))
        {
            let (key, from) = (SettingName::named(QUOTA), Some(quota.from.0.to_string()));
            shown.retain(|change| change.key != key);
            shown
                .insert(shown.partition_point(|it| it.key < key), ChangedSetting { key, from, to });
        }
        shown
    }

    /// Returns how the host differs from the file before a restart. Returns `None` if the host matches or was not read,
    /// or if the step is not a restart that applies settings.
    pub(crate) fn drift_at(&self, step: &Step) -> Option<MemberDrift> {
        if !step.op().restarts() || !step.op().applies_settings() {
            return None;
        }

        let facts = self.facts_before(step)?;
        let drift =
            MemberDrift::between(&self.entry_for(step)?, &self.closed_listeners(step), facts);
        (!drift.from_file.is_empty()).then_some(drift)
    }

    fn facts_before(&self, step: &Step) -> Option<&HostFacts> {
        self.sites()?.facts_of_member(step.member_id?)
    }

    /// Returns the topology entry of a step's member. For a start, it includes the settings that the file has dropped:
    /// each with its original value, or an empty one to remove it.
    pub(crate) fn entry_for(&self, step: &Step) -> Option<MemberSpec> {
        let mut entry = self.topology.member(&step.action.member)?.clone();
        if !step.op().starts() {
            return Some(entry);
        }
        let Some(base) = self.settings_base() else { return Some(entry) };

        let inherited = self.inherited_originals(step);
        if inherited.is_empty()
            && let Some(id) = self.settings_owner(step)
        {
            entry = base.with_originals(id, &entry).into_owned();
        }

        let mut given = base.given.clone();
        // Another host may still have a setting that was removed from this one.
        if self.arrives(step) {
            given.forget_values();
        }
        for id in step.member_id.into_iter().chain(self.predecessor(step)) {
            given.add_removals(id, &mut entry);
        }
        for peer in self.peers_to_copy(step) {
            for removed in self.changed_settings(peer).into_iter().filter(|it| it.to.is_empty()) {
                entry.host.env.entry(removed.key.to_string()).or_default();
            }
        }

        entry.host.env.retain(|name, _| !inherited.contains_key(name.as_str()));
        Some(entry)
    }

    /// The settings whose originals a step keeps or restores.
    pub(crate) fn managed_settings(&self, step: &Step) -> ManagedSettings {
        let Some(entry) = self.entry_to_apply(step) else { return ManagedSettings::default() };

        let mut managed = match self.settings_base().zip(self.settings_owner(step)) {
            Some((base, id)) => base.managed(id, entry),
            None => ManagedSettings { named: settings_of(entry), ..ManagedSettings::default() },
        };
        managed.dropped.extend(self.inherited_originals(step).into_keys());
        managed
    }

    /// Returns the original values that a step restores on its member.
    pub(crate) fn restored_settings(&self, step: &Step) -> SettingValues {
        match (self.settings_base(), self.settings_owner(step), self.entry_to_apply(step)) {
            (Some(base), Some(id), Some(entry)) => base.restored(id, entry),
            _ => SettingValues::new(),
        }
    }

    /// Returns the reverted settings whose original values a new or moved member inherits from another host.
    ///
    /// They may contain that host's name or address, so `inheritance.rs` rewrites them, and they stay out of the entry.
    fn inherited_originals(&self, step: &Step) -> SettingValues {
        let Some(entry) = self.topology.member(&step.action.member) else {
            return SettingValues::new();
        };
        let probes_hosts = self.topology.driver.capabilities().probes_hosts;
        if !probes_hosts
            || self.is_recovery()
            || !self.arrives(step)
            || self.predecessor(step).is_some()
        {
            return SettingValues::new();
        }

        let mut originals = self.restored_settings(step);
        originals.extend(self.peers_to_copy(step).flat_map(|peer| self.restored_settings(peer)));
        originals.retain(|key, _| !is_named(entry, key) && !key.is_listener());
        originals
    }

    /// Returns the restarts of the peers whose old settings a new learner may inherit. Empty unless `step` is the
    /// learner's first start, and the driver probes hosts.
    fn peers_to_copy(&self, step: &Step) -> impl Iterator<Item = &Step> {
        let copies = self.topology.driver.capabilities().probes_hosts
            && self.is_first_start_of_learner(step);
        self.steps.iter().filter(move |peer| copies && peer.op().restarts())
    }

    /// Returns the member id under which the settings of a step's host are recorded: that of the member replaced on the
    /// same host, or else the step's own.
    pub(crate) fn settings_owner(&self, step: &Step) -> Option<MemberId> {
        self.predecessor(step).or(step.member_id)
    }

    /// The listeners that the steps change, with their new values.
    pub(crate) fn new_listeners(&self) -> GivenSettings {
        let mut all = GivenSettings::default();
        for step in &self.steps {
            let Some(id) = step.member_id else { continue };
            for ChangedSetting { key, to, .. } in self.changed_settings(step) {
                if identity(key.as_str()).is_some() {
                    all.0.entry(id).or_default().insert(key, Some(to));
                }
            }
        }
        all
    }

    /// The listeners that a step closes.
    pub(crate) fn closed_listeners(&self, step: &Step) -> ClosedListeners {
        let Some(entry) = self.entry_to_apply(step) else { return ClosedListeners::default() };

        let mut closed = match self.settings_base().zip(self.settings_owner(step)) {
            Some((base, id)) => base.given.closed_listeners(id, &base.with_originals(id, entry)),
            None => ClosedListeners::default(),
        };

        // No client depends on a host that is new to the cluster. An outage may hide whether a list was edited.
        let has_served =
            self.base.members.iter().any(|member| {
                member.name.is_some() && member.peer_urls.shares_any(&entry.peer_urls)
            });
        if self.is_recovery() && (has_served || !self.arrives(step)) {
            closed.new_lists.clear();
        } else if self.arrives(step) && self.predecessor(step).is_none() {
            closed.new_lists = lists_of(entry);
        }
        closed
    }

    /// Returns the id of the member that the step's member replaces on the same host. The old member's settings are
    /// still on that host.
    fn predecessor(&self, step: &Step) -> Option<MemberId> {
        let mut replaced = self.changes.iter().filter(|change| change.kind.removes());
        let change = replaced.find(|change| change.entry.as_ref() == Some(&step.action.member))?;
        let (new, old) = (self.wanted(change)?, self.live(change)?);
        new.peer_urls.shares_host(&old.peer_urls).then_some(old.id)
    }

    /// Updates the cluster's record of settings with what the plan found on the hosts.
    pub(crate) fn update_record(&self, record: &mut SettingsRecord) {
        if let Some(base) = self.settings_base() {
            record.update_from(base);
            whole_lists::complete_record(self, base, record);
        }
        if let Some(hosts) = self.sites() {
            record.note_installer(hosts);
        }
    }

    /// Whether a step may write a setting of the file that the cluster's record does not show as changed.
    pub(crate) fn may_write_named_settings(&self, step: &Step) -> bool {
        let Some(entry) = self.entry_to_apply(step) else { return false };
        let named = settings_of(entry);
        match (self.settings(), self.settings_base()) {
            (Some(written), _) => {
                let own = written.iter().filter(|it| it.member == entry.name);
                own.flat_map(|it| &it.changes).any(|change| named.contains_key(&change.key))
            }
            // The record shows every change, except that of a secret without a digest.
            (None, Some(_)) => settings_to_record(entry).values().any(|value| value == WITHHELD),
            (None, None) => !named.is_empty() || self.topology.driver.capabilities().runs_locally,
        }
    }
}
