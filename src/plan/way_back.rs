//! How to back out of a change that has stopped partway. A revert of the file is advised only where it is enough.

use std::collections::BTreeSet;

use crate::base::help::{HintFlag, HintMembers};
use crate::base::version::Version;
use crate::cluster::member::Name;
use crate::cluster::op::Op;
use crate::config::SettingName;
use crate::evidence::given_settings::settings_of;
use crate::evidence::secret_values::WITHHELD;
use crate::plan::Step;
use crate::plan::document::PlanDocument;
use crate::plan::host_settings::reverts::keeps_originals;
use crate::topology::Hook;

/// The instruction for undoing new settings whose original values were not saved.
pub(crate) const NAME_OLD_VALUES: &str =
    "put the previous settings into the file, with an empty value for each that was not set";

/// Which members an interrupted change has affected.
#[derive(Debug, Default)]
pub(crate) struct ChangeReach {
    /// The members that were started with the change, by this run or an earlier one, and those added since the plan was
    /// made.
    pub changed: BTreeSet<Name>,
    /// The members that still run their old process, although work on their hosts has begun.
    pub begun: BTreeSet<Name>,
    /// The members that still have the unfinished change of a different file.
    pub earlier: BTreeSet<Name>,
    /// The members that the change has not affected.
    pub unchanged: BTreeSet<Name>,
    /// The changed members that are down.
    pub down: BTreeSet<Name>,
    pub has_removed_member: bool,
    /// Whether this same file was applied to the end before, so that the run has only corrected drift.
    pub is_file_unchanged: bool,
}

/// How to undo a change, or why that is impossible.
#[derive(Debug)]
pub(crate) enum UndoAdvice {
    /// The operator follows the instruction in `first`, then applies the file with `flags`.
    Apply { first: String, flags: Vec<HintFlag> },
    /// No apply can undo the change, for the given reason.
    Closed(&'static str),
}

pub(crate) const MEMBER_IS_REMOVED: &str =
    "a member was already removed, and can only join again as a new one";
pub(crate) const DATA_MAY_HAVE_MOVED: &str =
    "the data may already be on the new host, so finish the move and then move it back";

impl PlanDocument {
    /// Returns how to undo a run of this plan that has got as far as `reach`.
    pub(crate) fn way_back(&self, reach: &ChangeReach, has_quorum: bool) -> UndoAdvice {
        if reach.has_removed_member {
            return UndoAdvice::Closed(MEMBER_IS_REMOVED);
        }
        if self.has_step(|op| matches!(op, Op::MoveData { .. })) {
            return UndoAdvice::Closed(DATA_MAY_HAVE_MOVED);
        }

        // A member that has only just joined is removed again, so it needs no restart.
        let old_members: BTreeSet<_> = self
            .base
            .members
            .iter()
            .filter(|it| it.name.is_some())
            .map(|it| self.name(it))
            .collect();
        let touched = &(&reach.changed | &reach.begun) & &old_members;
        let (mut tasks, mut flags, mut restart) =
            (Vec::new(), Vec::new(), &reach.down & &old_members);

        match self.settings_undo() {
            SettingsUndo::Revert if reach.is_file_unchanged => {
                tasks.push(NAME_OLD_VALUES.to_owned());
            }
            // The same commit may have added the policy, without which no plan notices a deleted line.
            SettingsUndo::Revert => tasks.push("revert the file but keep its `policy`".to_owned()),
            SettingsUndo::NameOldValues => {
                tasks.extend(
                    self.changes_entries().then(|| "undo the edit of `members`".to_owned()),
                );
                tasks.push(NAME_OLD_VALUES.to_owned());
                restart.clone_from(&touched);
            }
            SettingsUndo::Nothing => {
                tasks.extend(self.changes_entries().then(|| "revert the file".to_owned()));
            }
        }

        if let Some((old, new)) = self.version_change() {
            let others = [&reach.unchanged, &reach.begun, &reach.earlier];
            let is_cluster_upgraded =
                old.minor < new.minor && others.iter().all(|it| it.is_empty());
            if is_cluster_upgraded && reach.down.is_empty() {
                if old.minor < 5 {
                    return UndoAdvice::Closed(
                        "etcd cannot downgrade to 3.4, so restore a backup from before the upgrade",
                    );
                }
                flags.push(HintFlag::Downgrade);
            }

            tasks.push(format!("set `cluster.version` to `{old}`"));
            if self.hooks().program(Hook::Install).is_none() && !self.writes_image() {
                tasks.push(format!("reinstall etcd {old} on every host that has {new}"));
            }
        }

        if tasks.is_empty() {
            tasks.push(
                "undo what was changed on the hosts, such as a binary or a certificate".to_owned(),
            );
            restart = touched;
        }
        if !reach.earlier.is_empty() {
            tasks.push("undo the earlier change too".to_owned());
        }

        if !has_quorum {
            flags.push(HintFlag::RESTART_ALL);
        } else if !restart.is_empty() {
            // The reverted file has the names from before a rename.
            let members = self.base.members.iter().filter(|it| restart.contains(&self.name(it)));
            flags.push(HintFlag::Restart(HintMembers::named(members)));
        }

        UndoAdvice::Apply { first: tasks.join(", "), flags }
    }

    /// Returns the edit of the file that undoes the settings of a start during an outage, or `None` if the file has no
    /// settings for it.
    pub(crate) fn way_back_from_start(&self, start: &Step) -> Option<&'static str> {
        if self.managed_settings(start).named.is_empty() {
            return None;
        }
        let is_restored = self.settings_base().is_some() && keeps_originals(&self.topology);
        Some(if is_restored { "revert the file" } else { NAME_OLD_VALUES })
    }

    fn settings_undo(&self) -> SettingsUndo {
        let changes: Vec<_> =
            self.starts_of_old_members().flat_map(|it| self.changed_settings(it)).collect();
        if !changes.is_empty() {
            let is_restored =
                keeps_originals(&self.topology) || changes.iter().all(|it| it.from.is_some());
            return if is_restored { SettingsUndo::Revert } else { SettingsUndo::NameOldValues };
        }

        if self.starts_of_old_members().any(|step| self.may_write_named_settings(step)) {
            SettingsUndo::NameOldValues
        } else {
            SettingsUndo::Nothing
        }
    }

    /// Whether a step may write a setting of the file that the cluster's record does not show as changed.
    pub(super) fn may_write_named_settings(&self, step: &Step) -> bool {
        let entry = self.topology.member(&step.action.member);
        let Some(entry) = entry.filter(|_| step.op().applies_settings()) else { return false };
        let named = settings_of(entry);
        match (self.settings(), self.settings_base()) {
            (Some(written), _) => {
                let own = written.iter().filter(|it| it.member == entry.name);
                own.flat_map(|it| &it.changes).any(|change| named.contains_key(&change.key))
            }
            // The record shows every change, except that of a secret.
            (None, Some(_)) => named.values().any(|value| value == WITHHELD),
            (None, None) => !named.is_empty() || self.topology.driver.capabilities().runs_locally,
        }
    }

    fn starts_of_old_members(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().filter(|step| step.op().applies_settings() && !self.arrives(step))
    }

    /// Whether the plan adds, promotes or removes a member, or changes its name or URLs.
    fn changes_entries(&self) -> bool {
        self.has_step(Op::changes_members)
            || self.changes.iter().any(|change| {
                self.live(change).zip(self.wanted(change)).is_some_and(|(live, entry)| {
                    live.name.as_ref() != Some(&entry.name) || live.client_urls != entry.client_urls
                })
            })
    }

    /// Returns the old and the new etcd version, if a member runs a different version from the file's.
    fn version_change(&self) -> Option<(Version, Version)> {
        let new = self.topology.cluster.version?;
        let old = self.base.members.iter().filter_map(|it| it.version).find(|old| *old != new)?;
        Some((old, new))
    }

    fn writes_image(&self) -> bool {
        let mut written = self.settings().into_iter().flatten().flat_map(|it| &it.changes);
        written.any(|change| change.key == SettingName::IMAGE)
    }
}

/// The edit of the file that gives the members their old settings back.
enum SettingsUndo {
    Nothing,
    Revert,
    NameOldValues,
}
