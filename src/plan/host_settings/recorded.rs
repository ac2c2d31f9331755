//! `policy.syncSettings`: restarts each member whose recorded settings differ from the file.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Finding, code};
use crate::base::url::Urls;
use crate::cluster::member::{MemberId, Name};
use crate::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::config::Key;
use crate::evidence::databases::{QUOTA, quota_setting};
use crate::evidence::given_settings::{ChangedSetting, GivenSettings, SettingsBase};
use crate::evidence::hosts::{Drift, HostFacts};
use crate::evidence::recording::Recording;
use crate::plan::Step;
use crate::plan::diff::ChangeKind;
use crate::plan::diff::pair::pair;
use crate::plan::document::Document;
use crate::plan::draft::Draft;
use crate::plan::host_settings::sync::{Mode, SettingsSync};
use crate::plan::request::{Request, Task};
use crate::topology::{MemberSpec, Topology, identity};

/// What each member was last given, if the file compares that.
pub(crate) fn record(
    topology: &Topology,
    seen: &Recording,
    request: &Request,
) -> Option<GivenSettings> {
    let may_start = !matches!(request.task, Task::Upkeep(_) | Task::Destroy);
    if !request.syncs_settings || !may_start || seen.evidence.unread_keys.is_some() {
        return None;
    }
    let mut given = seen.evidence.settings.clone();
    if let Some((intent, pairing)) =
        seen.evidence.intent.as_ref().zip(pair(topology, &seen.live).ok())
    {
        for (entry, live) in pairing.kept {
            given.recall_listeners(live.id, entry, &intent.settings, &intent.listeners);
        }
    }
    Some(given)
}

/// If the file has the policy, every plan that may start a member shows the settings that it changes, and records them.
pub(crate) fn add_record(draft: &mut Draft, seen: &Recording, request: &Request) {
    let given = record(&draft.topology, seen, request);
    draft.requires.sync_settings =
        given.map(|given| SettingsBase { given, found: BTreeSet::new() });
}

/// The members to restart for their settings, by the record and by the hosts.
pub(crate) fn drifted(
    draft: &mut Draft,
    seen: &Recording,
    request: &Request,
    on_hosts: &SettingsSync,
) -> Result<BTreeSet<Name>, Vec<Finding>> {
    let begun = request.change().and_then(|change| change.begun_restarts.as_ref());
    Ok(match begun.filter(|_| on_hosts.mode != Mode::Sync) {
        Some(begun) if on_hosts.mode == Mode::Refresh && !request.syncs_settings => begun.clone(),
        // The record in the intent has what the hosts showed then.
        Some(begun) => &compare(draft, seen, request, &SettingsSync::default())? & begun,
        None => {
            &compare(draft, seen, request, on_hosts)? | &on_hosts.restarts.keys().cloned().collect()
        }
    })
}

/// Corrects the record by what the members and the hosts show. Returns the members whose record differs from the file.
fn compare(
    draft: &mut Draft,
    seen: &Recording,
    request: &Request,
    on_hosts: &SettingsSync,
) -> Result<BTreeSet<Name>, Vec<Finding>> {
    let mut restarts = BTreeSet::new();
    if !request.syncs_settings || !matches!(request.task, Task::Change(_) | Task::Bootstrap) {
        return Ok(restarts);
    }
    if let Some(unread) = &seen.evidence.unread_keys {
        // The record must not block the repair of a cluster that serves no keys.
        let alarms = [Disturbance::Corrupt, Disturbance::Inconsistent];
        let is_corrupt = alarms.iter().any(|alarm| seen.live.disturbances.contains_key(alarm));
        if seen.live.serves() && !is_corrupt {
            return Err(unread.refusal().into());
        }
        let message = "the cluster serves no keys, so the settings were not compared";
        draft.add([Finding::warning(code::OTHER_SETTINGS, message)]);
        return Ok(restarts);
    }
    let mut base = draft.requires.sync_settings.take().unwrap_or_default();
    let is_refresh = on_hosts.mode == Mode::Refresh;
    for (entry, live) in pair(&draft.topology, &seen.live)?.kept {
        let differs = |given: &GivenSettings| !given.changes(Some(live.id), entry).is_empty();
        // Without a record, only the host can show a difference.
        let is_left_to_host = is_refresh && !base.given.0.contains_key(&live.id);
        correct_quota(&mut base.given, live);
        if seen.evidence.databases.get(live).is_some_and(|database| database.has_no_quota)
            && entry.host.env.get(QUOTA).is_some_and(|it| quota_setting(Some(it)).is_some())
        {
            base.given.0.entry(live.id).or_default().insert(Key::named(QUOTA), Some("-1".into()));
        }
        if on_hosts.matching.contains(&live.id) && differs(&base.given) {
            let mut entry = entry.clone();
            base.given.add_removals(live.id, &mut entry);
            base.given.confirm(live.id, &entry);
            base.found.insert(live.id);
        }
        if let Some(drifted) = on_hosts.restarts.get(&entry.name).filter(|_| is_refresh) {
            base.given.disprove(live.id, entry, drifted);
        }
        // The new settings of an unfinished apply may be why a member is down.
        let was_restarted = seen.evidence.intent.as_ref().is_some_and(|intent| {
            intent.has_restarted(live.id) || seen.evidence.settings.has_unfinished_start(live.id)
        });
        if differs(&base.given) && !is_left_to_host && (live.health.may_run() || was_restarted) {
            restarts.insert(entry.name.clone());
        }
    }
    draft.requires.sync_settings = Some(base);
    Ok(restarts)
}

/// etcd shows its quota, and what it shows counts. A quota is often raised during an alarm, when nothing can be recorded.
fn correct_quota(given: &mut GivenSettings, live: &LiveMember) {
    let recorded = given.0.get_mut(&live.id).and_then(|given| given.get_mut(&Key::named(QUOTA)));
    if let (Some(Some(recorded)), Some(quota)) = (recorded, live.quota)
        && Key::number(recorded).is_some_and(|bytes| bytes != 0 && bytes != quota.0)
    {
        *recorded = quota.0.to_string();
    }
}

/// A warning for each member that keeps other settings because it is down.
pub(crate) fn left_out(plan: &Document) -> Vec<Finding> {
    let Some(base) = plan.settings_base().filter(|_| !plan.is_recovery()) else {
        return Vec::new();
    };
    let kept = plan.changes.iter().filter(|change| {
        change.kind == ChangeKind::Keep && plan.live(change).is_none_or(|it| !it.health.may_run())
    });
    let warnings = kept.filter_map(|change| {
        let (name, changes) =
            (&change.member, base.given.changes(change.member_id, plan.wanted(change)?));
        let message = format!("{name} is down, so this plan does not give it the file's settings");
        let warning = Finding::warning(code::OTHER_SETTINGS, message)
            .details(changes.iter().map(|setting| format!("`{}` may differ", setting.key)))
            .help("apply the file again once the member is back");
        (!changes.is_empty()).then_some(warning)
    });
    warnings.collect()
}

/// The topology with the settings that it has dropped. A probe of a host reports only those variables, besides etcd's own,
/// that the topology names.
pub(crate) fn with_removals(
    mut topology: Topology,
    live: &Observation,
    given: &GivenSettings,
) -> Topology {
    let kept = pair(&topology, live).map(|pairing| pairing.kept).unwrap_or_default();
    let ids: BTreeMap<_, _> =
        kept.into_iter().map(|(entry, live)| (entry.name.clone(), live.id)).collect();
    for entry in &mut topology.members {
        if let Some(id) = ids.get(&entry.name) {
            given.add_removals(*id, entry);
        }
    }
    topology
}

impl Document {
    /// `None`: the plan does not compare settings with the record.
    pub(crate) const fn settings_base(&self) -> Option<&SettingsBase> {
        self.requires.sync_settings.as_ref()
    }

    /// The recorded settings that a step changes.
    pub(crate) fn changed_settings(&self, step: &Step) -> Vec<ChangedSetting> {
        match (self.settings_base(), self.topology.member(&step.action.member)) {
            (Some(base), Some(entry)) if step.op().applies_settings() => {
                base.given.changes(step.member_id, entry)
            }
            _ => Vec::new(),
        }
    }

    /// The same for people. etcd reports its quota, so that old value needs no record.
    pub(crate) fn shown_settings(&self, step: &Step) -> Vec<ChangedSetting> {
        let mut shown = self.changed_settings(step);

        // If the host shows why the member restarts, drop the changes whose old value is unknown or is not the real one.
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
            let (key, from) = (Key::named(QUOTA), Some(quota.from.0.to_string()));
            shown.retain(|change| change.key != key);
            shown
                .insert(shown.partition_point(|it| it.key < key), ChangedSetting { key, from, to });
        }
        shown
    }

    /// How the host differs from the file before a restart. Returns `None` if it matches, or was not read.
    pub(crate) fn drift_at(&self, step: &Step) -> Option<Drift> {
        if !step.op().restarts() || !step.op().applies_settings() {
            return None;
        }

        let facts = self.facts_before(step)?;
        let drift = Drift::between(&self.entry_for(step)?, &self.closed_listeners(step), facts);
        (!drift.from_file.is_empty()).then_some(drift)
    }

    fn facts_before(&self, step: &Step) -> Option<&HostFacts> {
        self.sites()?.of_member(step.member_id?)?.facts().ok()
    }

    /// The entry of a step's member, with an empty value for each setting that the step removes.
    pub(crate) fn entry_for(&self, step: &Step) -> Option<MemberSpec> {
        let mut entry = self.topology.member(&step.action.member)?.clone();
        let Some(base) = self.settings_base().filter(|_| step.op().starts()) else {
            return Some(entry);
        };
        let mut given = base.given.clone();
        // Another host may still have a setting that was removed from this one.
        if self.arrives(step) {
            given.forget_values();
        }
        for id in step.member_id.into_iter().chain(self.predecessor(step)) {
            given.add_removals(id, &mut entry);
        }
        // A new member copies settings from a peer, which may have yet to lose them.
        let copies = self.topology.driver.capabilities().probes_hosts
            && self.is_first_start_of_learner(step);
        for peer in self.steps.iter().filter(|peer| copies && peer.op().restarts()) {
            for removed in self.changed_settings(peer).into_iter().filter(|it| it.to.is_empty()) {
                entry.host.env.entry(removed.key.to_string()).or_default();
            }
        }
        Some(entry)
    }

    /// The listeners that the steps change, with their new values.
    pub(crate) fn new_listeners(&self) -> GivenSettings {
        let mut all = GivenSettings::default();
        for step in &self.steps {
            for ChangedSetting { key, to, .. } in self.changed_settings(step) {
                if let Some(id) = step.member_id.filter(|_| identity(key.as_str()).is_some()) {
                    all.0.entry(id).or_default().insert(key, Some(to));
                }
            }
        }
        all
    }

    /// The listeners that a step closes.
    pub(crate) fn closed_listeners(&self, step: &Step) -> Urls {
        let base = self.settings_base().filter(|_| step.op().applies_settings());
        let own = base.zip(self.topology.member(&step.action.member));
        let closed = own.zip(self.predecessor(step).or(step.member_id));
        closed.map(|((base, entry), id)| base.given.closed_listeners(id, entry)).unwrap_or_default()
    }

    /// The member that a step's member replaces on the same host, where it finds that member's settings.
    fn predecessor(&self, step: &Step) -> Option<MemberId> {
        let mut replaced = self.changes.iter().filter(|change| change.kind.removes());
        let change = replaced.find(|change| change.entry.as_ref() == Some(&step.action.member))?;
        let (new, old) = (self.wanted(change)?, self.live(change)?);
        new.peer_urls.shares_host(&old.peer_urls).then_some(old.id)
    }

    /// Adds to a record the settings that the hosts were found to have.
    pub(crate) fn add_found_settings(&self, record: &mut GivenSettings) {
        let Some(SettingsBase { given, found }) = self.settings_base() else { return };
        record.0.extend(found.iter().filter_map(|id| Some((*id, given.0.get(id)?.clone()))));
    }
}
