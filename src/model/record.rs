//! What an apply records in the cluster, in the key `etcdplan/last-apply`. Only `stored.rs` knows how that key
//! is stored, and `live/backend/records/last_apply.rs` reads and writes it.

mod continued;
pub(crate) mod earlier_restarts;
pub(crate) mod intent;
pub(crate) mod last_change;
pub(crate) mod member_list_change;
pub(crate) mod pending;
pub(crate) mod reboots;
pub(crate) mod remaining;
pub(crate) mod reviewed_scope;
pub(crate) mod stored;

use std::collections::BTreeMap;

use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::{LastApply, Observation};
use crate::model::evidence::recording::Evidence;
use crate::model::evidence::settings_record::SettingsRecord;
use crate::model::evidence::unread_keys::UnreadKeys;

use intent::Intent;
use last_change::{ApplyOutcome, LastChange, RecordedFailure};

/// The record of the last apply. The default is that of a cluster without one.
#[derive(Debug, Default)]
pub(crate) struct Record {
    /// Absent if only the settings or the name were ever recorded.
    pub apply: Option<LastApply>,
    pub outcome: ApplyOutcome,
    /// What the last apply has set out to do, until it has finished. That may be the restore that created this cluster.
    pub intent: Option<Intent>,
    /// The interrupted starts in an outage that have suspended `intent`. Only this machine has them.
    pub starts_in_outage: Option<Intent>,
    pub change: Option<LastChange>,
    pub settings: SettingsRecord,
    /// Why the key could not be read. The other fields then have their defaults.
    pub unread: Option<UnreadKeys>,
}

impl Record {
    /// Returns the unfinished apply that was planned for this cluster, and not for one that it has replaced.
    pub(crate) fn unfinished(&self, live: &Observation) -> Option<&Intent> {
        self.intent.as_ref().filter(|intent| intent.base.cluster_id == live.cluster_id)
    }

    /// Returns the settings and the name, unless the key could not be read.
    pub(crate) fn known_settings(self) -> Result<SettingsRecord, UnreadKeys> {
        self.unread.map_or(Ok(self.settings), Err)
    }

    /// Returns the members that are suspect because they failed a change.
    pub(crate) fn suspects(&self, live: &Observation) -> BTreeMap<MemberId, RecordedFailure> {
        self.change.as_ref().map_or_default(|last| last.suspects(live))
    }

    /// Returns all that a plan takes from the record.
    pub(crate) fn into_evidence(self, live: &Observation) -> Evidence {
        let unfinished_starts = live.members.iter().filter_map(|member| {
            Some((member.id, self.change.as_ref()?.unfinished_start(member)?.topology.clone()))
        });
        // Every step of a finished apply is done, so its starts matter only if a member has failed since.
        let has_ended = self.apply.iter().all(|it| it.finished) && live.down().next().is_none();
        Evidence {
            unfinished_starts: unfinished_starts.filter(|_| !has_ended).collect(),
            suspects: self.suspects(live).into_keys().collect(),
            intent: self.unfinished(live).cloned(),
            settings: self.settings.given,
            originals: self.settings.originals,
            is_managed_by_kubespray: self.settings.is_managed_by_kubespray,
            lacks_listed_defaults: self.settings.lacks_listed_defaults,
            cluster_name: self.settings.cluster_name,
            unread_keys: self.unread,
            ..Evidence::default()
        }
    }
}
