//! What an apply set out to do. It is written to the cluster before the first action.
//!
//! During an apply, the member list alone is misleading: a member that was stopped for a move looks dead, a removed
//! member is gone although its host is not cleaned up, and a new member has the name given to `--replace`.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::json;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{ClusterId, Health, MemberId, Name};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::{Op, Origin};
use crate::model::evidence::comparison::Divergence;
use crate::model::evidence::given_settings::GivenSettings;
use crate::model::evidence::key_deletion::KeyDeletion;
use crate::model::evidence::recorded_secrets::read_redacted;
use crate::model::evidence::settings_record::RecordedOriginals;
use crate::model::record::reboots::Reboots;
use crate::model::record::reviewed_scope::{ReviewedScope, read_lost_id};
use crate::model::topology::Topology;

/// The key that records the last apply. Every observation reads it.
pub const LAST_APPLY_KEY: &str = "etcdplan/last-apply";

/// The progress of a plan's restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Restarted {
    /// The members that were restarted, each with the start time of the new process if it reports one.
    pub(crate) done: BTreeMap<MemberId, Option<u64>>,
    /// The members whose restart was asked for and not seen yet, each with the start time of the old process.
    pub(crate) asked: BTreeMap<MemberId, u64>,
    /// The members that crashed or rejected writes after their start, and that no run has restarted since.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) failed: BTreeSet<MemberId>,
    /// The members that were not restarted, because they already ran with the file's settings.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) skipped: BTreeSet<MemberId>,
}

/// The inputs and progress of an unfinished change, over all of its runs. A later plan takes only facts from it, and
/// its steps from the operator's own file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Intent {
    /// The cluster when the plan was made.
    pub(crate) base: Observation,
    /// The difference between the members' data when the plan was made, if any.
    pub(crate) divergence: Option<Divergence>,
    /// A digest of the topology. The topology itself may hold secrets.
    pub(crate) topology_digest: String,
    /// A digest of the slow digests of the topology's secret settings. Absent if it has none, and before 0.8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) secrets_digest: Option<String>,
    /// The steps: those that earlier runs have finished, and then those of the last plan.
    pub(crate) steps: Vec<Action>,
    /// The progress of the plan's restarts.
    pub(crate) restarted: Restarted,
    /// The members with a restart that no run has begun. For any other, a killed run may have sent the restart.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) not_started: BTreeSet<MemberId>,
    /// The members that an earlier change has given new peer URLs, and has not restarted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) readdressed: BTreeSet<MemberId>,
    /// The members that need their restart only if they lack the file's settings.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) skippable_restarts: BTreeSet<Name>,
    /// The members whose hash has matched another member's, so that their data may be wiped.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) hashed: BTreeSet<MemberId>,
    /// The members that have written a raft snapshot for this upgrade, each with the start time of its process.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) snapshotted: BTreeMap<MemberId, u64>,
    /// The members that have converted their data for the enabled downgrade.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) converted: BTreeSet<MemberId>,
    /// The recorded settings when the plan was made.
    #[serde(default, skip_serializing_if = "json::is_default")]
    #[serde(deserialize_with = "read_redacted")]
    pub(crate) settings: GivenSettings,
    /// The values that `settings` had before the topology file named them.
    #[serde(default, skip_serializing_if = "json::is_default")]
    #[serde(deserialize_with = "read_redacted")]
    pub(crate) originals: RecordedOriginals,
    /// The listen URLs that the plan writes. They are added to the cluster's record of settings only after a start has
    /// succeeded.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub(crate) listeners: GivenSettings,
    /// The members whose recorded settings the plan changes.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) with_new_settings: BTreeSet<MemberId>,
    /// Whether the plan's starts write `host.env` without a record, so that nothing shows which members have those
    /// settings.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub(crate) writes_unrecorded_settings: bool,
    /// Whether the plan repairs, and leaves the file's settings pending on the members that run.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub(crate) only_repairs: bool,
    /// The ids of the members that do not have their name from the topology file yet, by that name. The steps already
    /// use it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) new_names: BTreeMap<Name, MemberId>,
    /// The changes that this apply finishes: its own, and those of the interrupted applies that it continues.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) scopes: Vec<ReviewedScope>,
    /// With `--reboot`: the state of each host's reboot.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub(crate) reboots: Reboots,
    /// The names given to `--replace`. They cannot be derived from the steps, since a name may have had no member to
    /// replace.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) replace: BTreeSet<Name>,
    /// The hosts whose API server this apply has seen ready.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) ready_api_servers: BTreeSet<String>,
    /// What it takes to undo the change in the topology file. Absent unless the plan is a change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) undo: Option<FileUndo>,
    /// The interrupted recovery that this apply continues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) continued_recovery: Option<BegunRecovery>,
    /// The keys to delete after the last step. A later plan shows them, and each host is checked before it loses any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) delete_keys: Vec<KeyDeletion>,
    /// The members that an earlier change has removed, and whose hosts the steps clean up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) removed: Vec<LiveMember>,
    /// How far the hosts of removed members are cleaned up. Before 0.9, only a later step that is done shows that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cleaned_up: Option<CleanedUp>,
    /// The names that the last run was given for `--restart`. Absent for a saved plan, and before 0.9.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) restart: Option<BTreeSet<Name>>,
    /// When each member was defragmented.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) defragmented: BTreeMap<MemberId, String>,
    /// What the last `--until` has meant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) until: Option<Until>,
}

/// The removed members whose hosts a run has worked on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct CleanedUp {
    /// Their processes are stopped and disabled.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub stopped: BTreeSet<MemberId>,
    /// Their data is deleted or renamed.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub cleared: BTreeSet<MemberId>,
}

/// What an `--until` has allowed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Until {
    /// The value of the flag.
    pub step: usize,
    /// The effects of the steps up to that one, as in a change id.
    pub effects: BTreeSet<String>,
}

/// What a recovery has left behind, and what it has restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BegunRecovery {
    /// The id of the cluster that had lost its quorum.
    #[serde(deserialize_with = "read_lost_id")]
    pub old_cluster: ClusterId,
    /// Its members.
    pub old_members: Vec<LiveMember>,
    /// The SHA-256 digest of the backup, if one was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
}

/// What a change has edited in the topology file, besides the version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FileUndo {
    /// The edit that gives the members their old settings back.
    pub settings: SettingsUndo,
    /// Whether the entries in `members` have changed.
    pub changes_members: bool,
    /// Whether the starts write a container image, so that a different version needs no installation.
    pub writes_image: bool,
    /// Whether a member gets another certificate or CA file.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub writes_tls: bool,
}

/// The edit of the topology file that gives the members their old settings back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum SettingsUndo {
    /// No setting changes.
    Nothing,
    /// The previous file restores them.
    Revert,
    /// No record has the old values, so the file must name them, and the members need `--restart`.
    NameOldValues,
    /// The change only corrects drift, so no earlier file has the old values.
    NameDriftedValues,
}

/// Whether the steps are pure maintenance, which changes neither a member nor the cluster version. False if there are
/// no steps.
pub(crate) fn is_upkeep<'a>(steps: impl IntoIterator<Item = &'a Action>) -> bool {
    let mut steps = steps.into_iter().peekable();
    steps.peek().is_some()
        && steps.all(|step| step.op().is_upkeep() && !step.op().controls_downgrade())
}

impl Intent {
    /// The recovery that this apply performs or continues.
    pub(crate) fn recovery(&self) -> Option<BegunRecovery> {
        let Some(restore) = self.steps.iter().map(Action::op).find(|op| op.replaces_cluster())
        else {
            return self.continued_recovery.clone();
        };
        Some(BegunRecovery {
            old_cluster: self.base.cluster_id,
            old_members: self.base.members.clone(),
            backup: match restore {
                Op::Restore { from: Origin::Backup { sha256, .. }, .. } => Some(sha256.clone()),
                _ => None,
            },
        })
    }

    pub(crate) fn is_upkeep(&self) -> bool {
        is_upkeep(&self.steps)
    }

    /// The first member of the cluster, if the apply is its bootstrap.
    pub(crate) fn founder(&self) -> Option<MemberId> {
        let [only] = &self.base.members[..] else { return None };
        (only.health == Health::Unstarted).then_some(only.id)
    }

    /// Whether the apply was planned without a leader, and only starts and stops members.
    pub(crate) fn only_ends_outage(&self) -> bool {
        self.base.leader.is_none()
            && self.base.members.iter().any(|old| old.name.is_some())
            && self.steps.iter().all(|it| it.op().starts() || matches!(it.op(), Op::Stop { .. }))
    }

    /// Whether this member was down when the plan was made, and no step starts it.
    pub(crate) fn leaves_down(&self, member: MemberId) -> bool {
        let mut starts = self.steps.iter().filter(|step| step.op().starts());
        self.base.down().any(|id| id == member)
            && starts.all(|step| self.old_member(&step.member).is_none_or(|it| it.id != member))
    }

    /// Returns the members that the plan's steps restart.
    pub(crate) fn restarts(&self) -> BTreeSet<Name> {
        let restarts = self.steps.iter().filter(|step| step.op().restarts());
        restarts.map(|step| step.member.clone()).collect()
    }

    /// The members that a later plan must restart, even if they run with its settings. A different file
    /// withdraws the restarts that only wrote this file's settings.
    pub(crate) fn required_restarts(&self, later: &Topology) -> BTreeSet<Name> {
        let is_withdrawn = |name: &Name| {
            let mut own = self.steps.iter().filter(|step| step.member == *name);
            !self.is_for(later)
                && own.all(|step| matches!(step.op(), Op::Restart { .. } | Op::MoveLeader { .. }))
                && self.old_member(name).is_some_and(|it| self.with_new_settings.contains(&it.id))
        };
        let mut required = &self.restarts() - &self.skippable_restarts;
        required.retain(|name| !is_withdrawn(name));
        required
    }

    /// The member that the steps call by this name, as it was when the plan was made.
    pub(crate) fn old_member(&self, name: &Name) -> Option<&LiveMember> {
        if let Some(id) = self.new_names.get(name) {
            return self.base.member(*id);
        }
        let named = self.base.members.iter().find(|old| old.name.as_ref() == Some(name));
        let mut all = self.base.members.iter().chain(&self.removed);
        // A new member may join under the name of one that an earlier change has removed.
        let joins =
            |step: &Action| step.member == *name && matches!(step.op(), Op::AddLearner { .. });
        let removed = self.removed.iter().find(|old| old.name.as_ref() == Some(name));
        named
            .or_else(|| all.find(|old| old.id.to_string() == **name))
            .or(removed.filter(|_| !self.steps.iter().any(joins)))
    }

    /// Whether a start gives its member new settings, a new version or a new name.
    pub(crate) fn changes_member(&self, start: &Action) -> bool {
        self.old_member(&start.member).is_some_and(|old| {
            let versions = start.op().started_version(None).zip(old.version);
            self.with_new_settings.contains(&old.id)
                || versions.is_some_and(|(new, old)| new != old)
                || old.name.as_ref() != Some(&start.member)
        })
    }

    /// Returns the names given to `--restart`. Where those are not recorded, they are the members that restart for no
    /// other known reason.
    pub(crate) fn named_restarts(&self) -> BTreeSet<Name> {
        self.restart.clone().unwrap_or_else(|| {
            let plain =
                self.steps.iter().filter(|it| it.op().restarts() && !self.changes_member(it));
            plain.map(|step| step.member.clone()).collect()
        })
    }

    /// Whether the apply has requested or completed a restart of this member, or a reboot of its host.
    pub(crate) fn has_restarted(&self, member: MemberId) -> bool {
        self.restarted.done.contains_key(&member)
            || self.restarted.asked.contains_key(&member)
            || self.reboots.has_begun(member)
    }

    /// Whether one of this apply's scopes covers the scope of a new plan.
    pub(crate) fn covers(&self, begun: &ReviewedScope, rest: &ReviewedScope) -> bool {
        // etcdplan 0.2 has the old values only in the intent.
        let old_values =
            if begun.old_values.0.is_empty() { &self.settings } else { &begun.old_values };
        ReviewedScope { old_values: old_values.clone(), ..begun.clone() }.covers(rest)
    }

    /// Whether the apply was planned from this topology, with the same secrets.
    pub(crate) fn is_for(&self, topology: &Topology) -> bool {
        self.topology_digest == topology.digest()
            && self
                .secrets_digest
                .clone()
                .zip(topology.secrets_digest())
                .is_none_or(|(a, b)| a == b)
    }

    /// Returns what it takes to undo this change in the file. Earlier releases do not store that, so it is estimated
    /// for their intents.
    pub(crate) fn file_undo(&self) -> FileUndo {
        self.undo.unwrap_or_else(|| {
            let settings = if !self.with_new_settings.is_empty() {
                SettingsUndo::Revert
            } else if self.writes_unrecorded_settings && !self.restarts().is_empty() {
                SettingsUndo::NameOldValues
            } else {
                SettingsUndo::Nothing
            };
            let changes_members =
                !self.new_names.is_empty() || self.steps.iter().any(|it| it.op().changes_members());
            FileUndo { settings, changes_members, writes_image: false, writes_tls: false }
        })
    }
}
