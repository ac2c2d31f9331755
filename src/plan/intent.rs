//! What a run of a plan records in the cluster before its first action.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::evidence::recorded_secrets::Redact as _;
use crate::model::record::intent::{Intent, Restarted};
use crate::plan::Plan;
use crate::plan::caveats::Caveat;

impl Plan {
    /// Builds the intent that a run of this plan stores in the cluster, so that an interrupted apply can be continued.
    pub fn intent(&self, restarted: Restarted) -> Intent {
        let changing = self.steps.iter().filter(|step| !self.changed_settings(step).is_empty());
        let names_settings = self.topology.members.iter().any(|entry| !entry.host.env.is_empty());
        let renamed = self.base.members.iter().filter(|old| {
            let name = self.name(old);
            old.name.as_ref() != Some(&name) && self.topology.member(&name).is_some()
        });

        Intent {
            writes_unrecorded_settings: names_settings
                && self.settings_base().is_none()
                && self.steps.iter().any(|step| self.may_write_named_settings(step)),
            only_repairs: self.has(Caveat::OnlyRepairs),
            new_names: renamed.map(|old| (self.name(old), old.id)).collect(),
            base: self.base.clone(),
            divergence: self.requires.divergence.clone(),
            topology_digest: self.topology.digest(),
            secrets_digest: self.topology.secrets_digest(),
            steps: self.steps.iter().map(|step| step.action.as_saved()).collect(),
            restarted,
            not_started: BTreeSet::new(),
            readdressed: BTreeSet::new(),
            skippable_restarts: self.skippable_restarts.clone(),
            hashed: BTreeSet::new(),
            snapshotted: BTreeMap::new(),
            converted: BTreeSet::new(),
            settings: self.settings_base().map_or_default(|base| base.given.clone().redacted()),
            originals: self
                .settings_base()
                .map_or_default(|base| base.originals.clone().redacted()),
            listeners: self.new_listeners(),
            with_new_settings: changing.filter_map(|step| step.member_id).collect(),
            scopes: Vec::new(),
            reboots: self.due_reboots(),
            replace: BTreeSet::new(),
            ready_api_servers: BTreeSet::new(),
            undo: None,
            continued_recovery: None,
            delete_keys: self.key_deletions().to_vec(),
            removed: self.requires.clean_ups.iter().map(|it| it.removed.clone()).collect(),
            cleaned_up: None,
            restart: None,
            defragmented: BTreeMap::new(),
            until: None,
        }
    }
}
