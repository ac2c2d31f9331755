//! Keeps a plan from restarting members or reverting settings for a file that has not asked for that.
//!
//! | the file | a plan may not |
//! |---|---|
//! | is v1, and never compared its settings | restart a member for its settings, or revert one |
//! | is v1, and never read the hosts | restart a member for what only its host shows |
//! | has `policy.allowReverts: false` | revert a setting |
//!
//! A repair is not refused: `make.rs` plans it without those restarts, and its starts keep the settings.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding};
use crate::base::text::listed;
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::recording::Recording;
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::topology::uncompared_settings::{UncomparedSettings, UncomparedWith};
use crate::model::topology::{MemberSpec, TopologyFile};
use crate::plan::Plan;
use crate::plan::diff::pair::kept;
use crate::plan::diff::untouched;
use crate::planner::drift::on_hosts::HostComparison;
use crate::planner::inputs::Planner;
use crate::planner::request::ChangeRequest;

type MembersBySetting<'a> = BTreeMap<SettingName, Vec<&'a Name>>;

/// Refuses to give the file's settings to the `drifted` members, if the file has not asked for that.
pub(crate) fn check(
    plan: &Plan,
    planner: Planner<'_>,
    asked: &ChangeRequest,
    drifted: &BTreeSet<Name>,
    on_hosts: &HostComparison,
) -> Result<(), Finding> {
    let Planner { file, recording, .. } = planner;
    if file.uncompared_settings.is_none() && file.policy.allow_reverts {
        return Ok(());
    }

    let base = plan.settings_base().cloned().unwrap_or_default();
    let recorded = recording.evidence.recorded_settings();
    let untouched = untouched(file, &recording.live, &asked.members);
    let (mut reverts, mut restarts) = (MembersBySetting::new(), MembersBySetting::new());

    for (entry, live) in kept(file, &recording.live) {
        let name = &entry.name;
        if !drifted.contains(name) {
            continue;
        }

        let is_untouched = untouched.contains(&live.id);
        // The `process` driver has always started a v1 file's members with only that file's settings.
        let has_always_reverted =
            !is_untouched && file.driver.capabilities().runs_locally && file.policy.allow_reverts;
        if !may_revert(file, recording, live.id) && !has_always_reverted {
            for key in base.dropped(live.id, entry) {
                reverts.entry(key).or_default().push(name);
            }
        }

        let is_new_difference = match file.uncompared_settings.as_ref().map(|it| it.with) {
            Some(UncomparedWith::Anything) => !has_unfinished_change(recording, live.id),
            Some(UncomparedWith::Hosts) => recorded.changes(Some(live.id), entry).is_empty(),
            None => false,
        };
        if is_new_difference && is_untouched && !asked.corrects_drift {
            for key in differing_keys(&base, on_hosts, entry, live) {
                restarts.entry(key).or_default().push(name);
            }
        }
    }

    restarts.retain(|key, _| !reverts.contains_key(key));
    let reverts = lines(&reverts, "is not in the file, but is set on");
    let restarts = lines(&restarts, "is not known to match the file on");
    if !file.policy.allow_reverts && !reverts.is_empty() {
        return Err(forbidden_reverts(reverts));
    }
    match &file.uncompared_settings {
        Some(uncompared) if !reverts.is_empty() || !restarts.is_empty() => {
            Err(never_compared(uncompared).details(reverts).details(restarts))
        }
        _ => Ok(()),
    }
}

/// Takes the reverts that the file has not asked for out of a plan, so that its starts leave those settings alone. The
/// `process` driver cannot do that: it gives etcd only the file's settings.
pub(crate) fn keep_dropped(base: &mut SettingsBase, planner: Planner<'_>) {
    let Planner { file, recording, .. } = planner;
    if file.driver.capabilities().runs_locally {
        return;
    }

    for (entry, live) in kept(file, &recording.live) {
        if !may_revert(file, recording, live.id) {
            for key in base.dropped(live.id, entry) {
                base.given.remove(live.id, &key);
                base.originals.remove(live.id, &key);
            }
        }
    }
}

/// Whether a plan may revert the settings that a member was given and the file lacks.
pub(super) fn may_revert(file: &TopologyFile, recording: &Recording, member: MemberId) -> bool {
    file.policy.allow_reverts
        && (!file.has_never_compared() || has_unfinished_change(recording, member))
}

/// The revert of a failed change may also take `apiVersion` back to v1. It is no surprise.
fn has_unfinished_change(recording: &Recording, member: MemberId) -> bool {
    recording.evidence.unfinished_starts.contains_key(&member)
}

fn differing_keys(
    base: &SettingsBase,
    on_hosts: &HostComparison,
    entry: &MemberSpec,
    live: &LiveMember,
) -> BTreeSet<SettingName> {
    let mut keys = on_hosts.restarts.get(&entry.name).cloned().unwrap_or_default();
    if keys.is_empty() {
        keys.extend(base.changes(Some(live.id), entry).into_iter().map(|change| change.key));
    }
    keys
}

fn lines(settings: &MembersBySetting<'_>, verb: &str) -> Vec<String> {
    settings.iter().map(|(key, members)| format!("`{key}` {verb} {}", listed(members))).collect()
}

fn forbidden_reverts(reverts: Vec<String>) -> Finding {
    Code::RevertNotAllowed
        .refusal("an earlier apply wrote settings that this plan would revert")
        .details(reverts)
        .help("to keep them, add them to the file")
        .help("to revert them, delete `policy.allowReverts`")
}

fn never_compared(UncomparedSettings { with, at, new_line }: &UncomparedSettings) -> Finding {
    let message = match with {
        UncomparedWith::Anything => {
            "this file has never compared its settings, and a plan would now restart members for them"
        }
        UncomparedWith::Hosts => {
            "this file has never read the hosts, and a plan would now restart members for their drift"
        }
    };
    let mut refusal = Code::SettingsNeverCompared
        .refusal(message)
        .help(format!("change this line to `{new_line}`, and review the next plan"));
    refusal.at.extend(at.clone());
    refusal
}
