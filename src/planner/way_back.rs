//! How to back out of a change that has stopped partway. A revert of the file is advised only where it is enough.
//!
//! The way back follows from the intent and the cluster. So the run that failed and `status` on any machine give the
//! same one.
//!
//! | question | answer |
//! |---|---|
//! | Which edit of the file undoes the plan? | `file_edit.rs`, whose answer is stored in the intent |
//! | Which members have the change? | `reach.rs` |

pub(crate) mod file_edit;
pub(crate) mod reach;

use std::fmt;

use crate::base::help::{HintFlag, HintMembers};
use crate::base::version::Version;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::record::earlier_restarts::ProcessComparison;
use crate::model::record::intent::{FileUndo, Intent, SettingsUndo};

use file_edit::NAME_OLD_VALUES;
use reach::{ChangeExtent, ChangeReach};

const MEMBER_IS_REMOVED: &str =
    "a member was already removed, and can only join again as a new one";
const DATA_MAY_HAVE_MOVED: &str =
    "the data may already be on the new host, so finish the move and then move it back";
const NO_DOWNGRADE_TO_3_4: &str =
    "etcd cannot downgrade to 3.4, so restore a backup from before the upgrade";

/// The present state, from which the way back begins.
#[derive(Clone, Copy)]
pub(crate) struct StoppedChange<'a> {
    pub live: &'a Observation,
    pub reach: &'a ChangeReach,
    pub has_quorum: bool,
    /// Whether the operator's file has an `install` hook.
    pub has_install_hook: bool,
    /// Whether a run or a host shows that a member's data was copied to its new host. The cluster does not show that.
    pub has_copied_data: bool,
}

/// How to undo a change: the operator does the `tasks`, then applies the file with `flags`.
#[derive(Debug)]
pub(crate) struct WayBack {
    pub tasks: Vec<UndoTask>,
    pub flags: Vec<HintFlag>,
}

/// What the operator must do before applying the file again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UndoTask {
    RevertFile,
    /// The same, for a change of settings.
    RevertSettings,
    RevertMembers,
    NameOldValues,
    SetVersion(Version),
    Reinstall {
        old: Version,
        new: Version,
    },
    UndoOnHosts,
    /// No revert undoes a setting that someone has written on a host: it has no saved original.
    UndoManualEdits,
    UndoEarlierChange,
}

/// Returns how to undo this change, or an error that says why no apply can undo it.
pub(crate) fn way_back_from(
    intent: &Intent,
    now: StoppedChange<'_>,
) -> Result<WayBack, &'static str> {
    let StoppedChange { live, reach, has_quorum, .. } = now;
    if intent.base.members.iter().any(|old| live.member(old.id).is_none()) {
        return Err(MEMBER_IS_REMOVED);
    }
    if may_have_moved_data(intent, now) {
        return Err(DATA_MAY_HAVE_MOVED);
    }

    let undo = intent.file_undo();
    let mut way = WayBack { tasks: edits(undo), flags: Vec::new() };
    if let Some((old, new)) = version_change(intent) {
        way.tasks.push(UndoTask::SetVersion(old));
        if !now.has_install_hook && !undo.writes_image {
            way.tasks.push(UndoTask::Reinstall { old, new });
        }

        let is_cluster_upgraded = old.minor < new.minor
            && reach.members.iter().all(|it| it.extent == ChangeExtent::Changed && !it.is_down);
        if is_cluster_upgraded && old.minor < 5 {
            return Err(NO_DOWNGRADE_TO_3_4);
        }
        way.flags.extend(is_cluster_upgraded.then_some(HintFlag::Downgrade));
    }

    if way.tasks.is_empty() && undo.writes_tls {
        way.tasks.push(UndoTask::RevertFile);
    }

    // In these cases, no plan sees that a running member has the change.
    let restarts_running = way.tasks.is_empty() || undo.settings == SettingsUndo::NameOldValues;
    if way.tasks.is_empty() {
        way.tasks.push(UndoTask::UndoOnHosts);
    }
    let edited: Vec<_> =
        live.members.iter().filter(|it| may_have_manual_edit(intent, it)).map(|it| it.id).collect();
    if !edited.is_empty() {
        way.tasks.push(UndoTask::UndoManualEdits);
    }
    if reach.members.iter().any(|it| it.extent == ChangeExtent::Earlier) {
        way.tasks.push(UndoTask::UndoEarlierChange);
    }

    if has_quorum {
        way.flags.extend(restart_flag(intent, reach, restarts_running, &edited));
        way.flags.extend(has_outage(intent).then_some(HintFlag::AllowOutage));
    } else {
        way.flags.push(HintFlag::RESTART_ALL);
    }
    Ok(way)
}

/// Whether someone has restarted a member that was to get new settings, perhaps to finish the change by hand.
fn may_have_manual_edit(intent: &Intent, member: &LiveMember) -> bool {
    intent.with_new_settings.contains(&member.id) && intent.was_restarted_otherwise(member)
}

/// Whether the plan has a step without a quorum.
fn has_outage(intent: &Intent) -> bool {
    intent.scopes.last().is_some_and(|scope| scope.min_can_lose < 0)
}

fn may_have_moved_data(intent: &Intent, now: StoppedChange<'_>) -> bool {
    let is_move = |op: &&Op| op.moves_data();
    let all = intent.steps.iter().map(Action::op).filter(is_move).count();
    let remaining = intent.remaining(now.live, &ProcessComparison::default());
    let left = remaining.iter().map(|step| step.action.op()).filter(is_move).count();
    all > 0 && (left < all || now.has_copied_data || !now.has_quorum)
}

/// Returns the old and the new etcd version, if a step changes a member's version.
fn version_change(intent: &Intent) -> Option<(Version, Version)> {
    intent.steps.iter().find_map(|step| {
        let new = step.op().started_version(None)?;
        let old = intent.old_member(&step.member)?.version?;
        (old != new).then_some((old, new))
    })
}

/// Builds `--restart` for the members that the change has left down, or for all that it has touched. The
/// members that may be `edited` by hand are always among them.
fn restart_flag(
    intent: &Intent,
    reach: &ChangeReach,
    restarts_running: bool,
    edited: &[MemberId],
) -> Option<HintFlag> {
    let is_touched = |extent| matches!(extent, ChangeExtent::Changed | ChangeExtent::Begun);
    let chosen = reach.members.iter().filter(|it| {
        it.is_down || edited.contains(&it.id) || (restarts_running && is_touched(it.extent))
    });
    // A member that has only just joined is removed again. The reverted file has the names from before a rename.
    let names: Vec<_> = chosen.filter_map(|it| intent.base.member(it.id)?.name.as_ref()).collect();
    (!names.is_empty()).then(|| HintFlag::Restart(HintMembers::named(names)))
}

/// Returns the edits of the file that undo a change of members and settings.
fn edits(undo: FileUndo) -> Vec<UndoTask> {
    match (undo.settings, undo.changes_members) {
        (SettingsUndo::Nothing, false) => Vec::new(),
        (SettingsUndo::Nothing, true) => vec![UndoTask::RevertFile],
        (SettingsUndo::Revert, _) => vec![UndoTask::RevertSettings],
        (SettingsUndo::NameOldValues, true) => {
            vec![UndoTask::RevertMembers, UndoTask::NameOldValues]
        }
        (SettingsUndo::NameOldValues, false) | (SettingsUndo::NameDriftedValues, _) => {
            vec![UndoTask::NameOldValues]
        }
    }
}

impl WayBack {
    /// Lists the tasks as one instruction.
    pub(crate) fn instruction(&self) -> String {
        self.tasks.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    }
}

impl fmt::Display for UndoTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RevertFile | Self::RevertSettings => f.write_str("revert the file"),
            Self::RevertMembers => f.write_str("undo the edit of `members`"),
            Self::NameOldValues => f.write_str(NAME_OLD_VALUES),
            Self::SetVersion(old) => write!(f, "set `cluster.version` to `{old}`"),
            Self::Reinstall { old, new } => {
                write!(f, "reinstall etcd {old} on every host that has {new}")
            }
            Self::UndoOnHosts => {
                f.write_str("undo what was changed on the hosts, such as a binary or a certificate")
            }
            Self::UndoManualEdits => {
                f.write_str("undo any edit that was made by hand on the hosts")
            }
            Self::UndoEarlierChange => f.write_str("undo the earlier change too"),
        }
    }
}
