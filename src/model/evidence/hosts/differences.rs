//! How a member's host differs from the topology file, and from its running process. `plan` and `doctor` both report
//! these differences. Each decides which of them matter, and adds its own hints.

use crate::base::finding::{Code, Finding};
use crate::base::text::listed;
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::Observation;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::closed_listeners::ClosedListeners;
use crate::model::evidence::hosts::changed_files::UnloadedFile;
use crate::model::evidence::hosts::drift::pending_edits;
use crate::model::evidence::hosts::{HostFacts, MemberDrift, Relocation, Supervisor};
use crate::model::topology::MemberSpec;

/// One difference on a member's host. It names no member, so that equal ones can share a finding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HostDifference<'a> {
    /// The member runs in another directory or unit than the topology file says.
    Location(&'a Relocation),
    /// The stored or running settings differ from the topology file.
    FromFile(MemberDrift),
    /// The topology file has settings for the member, and the host shows none.
    NotCompared,
    /// The next start will have other settings than the process. Each line names one change.
    Pending(Vec<String>),
    File(UnloadedFile),
    /// The file of originals at this path cannot be parsed.
    DamagedOriginals(&'a str),
}

impl HostFacts {
    /// Compares this host with its process, and with the member's `entry` if a topology file has one. `closed` has
    /// the listeners that the file closes.
    pub(crate) fn differences(
        &self,
        entry: Option<&MemberSpec>,
        closed: &ClosedListeners,
    ) -> Vec<HostDifference<'_>> {
        let mut drift = match entry {
            Some(entry) => MemberDrift::between(entry, closed, self),
            None => MemberDrift { pending: pending_edits(self), ..MemberDrift::default() },
        };
        let mut pending = std::mem::take(&mut drift.pending);
        pending.extend(self.newer_config_file().filter(|_| !drift.has_unverified()));
        pending.extend(self.unloaded_unit());

        let of_entry = entry.and_then(|entry| match &self.relocation {
            Some(relocation) => Some(HostDifference::Location(relocation)),
            None if self.settings().is_none() && !entry.host.env.is_empty() => {
                Some(HostDifference::NotCompared)
            }
            None => (!drift.from_file.is_empty()).then_some(HostDifference::FromFile(drift)),
        });
        let pending = (!pending.is_empty()).then_some(HostDifference::Pending(pending));
        let files = self.unloaded_files().into_iter().map(HostDifference::File);
        let damaged = self.damaged_originals.as_deref().map(HostDifference::DamagedOriginals);
        of_entry.into_iter().chain(pending).chain(files).chain(damaged).collect()
    }

    /// Describes a configuration file that has changed since the process read it. Its old values are unknown.
    fn newer_config_file(&self) -> Option<String> {
        let path = self.stored.as_ref()?.get(&SettingName::CONFIG_FILE)?;
        let is_newer = self.process.as_ref()?.settings.is_none();
        is_newer
            .then(|| format!("`{path}` is newer than the process, which read it only at its start"))
    }

    fn unloaded_unit(&self) -> Option<String> {
        let Supervisor::Unit(unit) = &self.supervisor else { return None };
        let name = &unit.name;
        unit.needs_reload.then(|| {
            format!("`{name}` was edited, and `systemctl daemon-reload` has not run since")
        })
    }
}

impl HostDifference<'_> {
    /// Builds the warning for the members that have this difference.
    pub(crate) fn warning(&self, members: &[Name], cluster: &Observation) -> Finding {
        let (names, they) = (listed(members), if members.len() == 1 { "it" } else { "they" });
        match self {
            Self::Location(relocation) => Finding {
                code: Code::SettingsDifferFromFile.as_str().into(),
                ..relocation.refusal(&names, cluster).into_warning()
            },
            Self::FromFile(drift) => {
                Code::SettingsDifferFromFile.warning(drift.headline(&names)).details(drift.lines())
            }
            Self::NotCompared => Code::CheckSkipped
                .warning(format!("the settings of {names} were not compared"))
                .detail(
                    "etcdplan found neither stored settings nor a running process for this member",
                ),
            Self::Pending(lines) => Code::SettingsPendingRestart
                .warning(format!("the settings of {names} were changed after {they} started"))
                .details(lines),
            Self::File(file) => file.warning(members),
            Self::DamagedOriginals(path) => Code::OriginalsLost
                .warning(format!("the saved originals of {names} are damaged"))
                .detail(format!("`{path}` cannot be parsed"))
                .detail("a revert uses the cluster's copy instead, which has no secrets and needs a quorum"),
        }
    }
}
