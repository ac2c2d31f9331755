//! Compares `cluster.name` with the name that the last apply recorded in the cluster.
//!
//! A file that is copied for another cluster gets a new name and new members, but may keep the old endpoints, and even
//! the old id. Its plan would move the old cluster onto the new hosts. A real rename keeps a member.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::cluster::member::Name;
use crate::cluster::op::Op;
use crate::evidence::settings_record::SettingsRecord;
use crate::plan::document::PlanDocument;
use crate::plan::purpose::PlanPurpose;

const CORRECT_ENDPOINTS: &str = "if the endpoints lead to another cluster, correct them";

impl PlanDocument {
    /// Whether a member stays at one of its peer URLs, and is not among the `replaced`. A member with the same name at
    /// another address does not count, because a copied file often keeps the members' names.
    pub(crate) fn keeps_a_member(&self, replaced: &BTreeSet<Name>) -> bool {
        let mut entries = self.topology.members.iter().filter(|it| !replaced.contains(&it.name));
        entries.any(|entry| {
            self.base.members.iter().any(|member| member.peer_urls.shares_any(&entry.peer_urls))
        })
    }

    /// Returns the `recorded` name if it differs from the file's.
    pub(crate) fn other_name<'n>(&self, recorded: Option<&'n str>) -> Option<&'n str> {
        recorded.filter(|name| *name != self.topology.cluster.name)
    }

    /// Refuses this plan, which keeps no member, if the cluster has `recorded` a different name.
    pub(crate) fn require_same_name(&self, recorded: Option<&str>) -> Result<(), Finding> {
        let Some(recorded) = self.other_name(recorded) else { return Ok(()) };
        let wanted = &self.topology.cluster.name;
        let reason = if self.keeps_a_member(&BTreeSet::new()) {
            "this plan would keep none of its members"
        } else {
            "the file has none of its peer URLs"
        };
        Err(Code::ClusterNameMismatch
            .refusal(format!("the cluster that answers is `{recorded}`, not `{wanted}`"))
            .detail(reason)
            .details(self.base.members.iter().map(|it| format!("{it} is at `{}`", it.peer_urls)))
            .help(CORRECT_ENDPOINTS)
            .help(format!(
                "to rename `{recorded}`, apply the rename by itself: change only `cluster.name` in its current file"
            )))
    }

    /// Warns that `apply` replaces the `recorded` name.
    pub(super) fn rename_warning(&self, recorded: Option<&str>) -> Option<Finding> {
        let recorded = self.other_name(recorded).filter(|_| self.sets_name())?;
        let wanted = &self.topology.cluster.name;
        let message = format!("`apply` renames the cluster from `{recorded}` to `{wanted}`");
        Some(Code::ClusterIsRenamed.warning(message).help(CORRECT_ENDPOINTS))
    }

    /// Puts the file's name into a record. A plan that does not set the name only adds a first one, from a file that
    /// has a member of the cluster.
    pub(crate) fn record_name(&self, record: &mut SettingsRecord) {
        let is_first = record.cluster_name.is_none() && self.keeps_a_member(&BTreeSet::new());
        if is_first || self.sets_name() {
            record.cluster_name = Some(self.topology.cluster.name.clone());
        }
    }

    /// Whether this plan replaces a recorded name. Upkeep does not, because it leaves the file out. A restore does,
    /// because its data may come from a different cluster.
    fn sets_name(&self) -> bool {
        match self.purpose() {
            PlanPurpose::Change => !self.leaves_file_out(),
            PlanPurpose::Bootstrap => true,
            PlanPurpose::Recovery | PlanPurpose::RollBack => self.has_step(Op::replaces_cluster),
            PlanPurpose::Upkeep | PlanPurpose::Destroy => false,
        }
    }
}
