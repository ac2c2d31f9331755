//! The members whose start reverts an unfinished change. That change may have turned TLS on, and going back to the
//! last working state needs no consent.

use std::collections::BTreeSet;

use crate::base::url::Url;
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::given_settings::settings_of;
use crate::model::evidence::recording::{Evidence, Recording};
use crate::model::record::intent::Intent;
use crate::model::topology::{MemberSpec, TopologyFile};
use crate::plan::Plan;
use crate::plan::start_settings::{LISTENERS, is_about_tls};

/// Returns the members that the plan starts with the TLS that they had before an unfinished change. Empty for a cluster
/// without TLS.
pub(crate) fn members(
    plan: &Plan,
    file: &TopologyFile,
    Recording { live, evidence }: &Recording,
) -> BTreeSet<Name> {
    let mut urls = live.members.iter().flat_map(|it| it.client_urls.iter().chain(&it.peer_urls));
    if !urls.any(Url::is_https) {
        return BTreeSet::new();
    }

    let digest = file.digest_in_ids();
    let mut reverted = BTreeSet::new();
    for step in plan.steps.iter().filter(|step| step.op().applies_settings()) {
        if let Some(member) = step.member_id.and_then(|id| live.member(id))
            && let Some(entry) = file.member(&step.action.member)
            && is_reverted(member, entry, &digest, evidence)
        {
            reverted.insert(entry.name.clone());
        }
    }
    reverted
}

/// Whether the file with this `digest` gives a member back what an unfinished change has taken from it.
fn is_reverted(member: &LiveMember, entry: &MemberSpec, digest: &str, evidence: &Evidence) -> bool {
    let started_with = evidence.unfinished_starts.get(&member.id);
    let Some(intent) = &evidence.intent else {
        return started_with.is_some_and(|file| file != digest);
    };

    // The intent shows the state before the last apply only. If that apply was of this file, it may be the revert.
    let is_of_intent = |file: &str| intent.scopes.iter().any(|scope| scope.file == file);
    if is_of_intent(digest) {
        return started_with.is_some_and(|file| file != digest || is_begun_edit(member, intent));
    }
    if started_with.is_some_and(|file| !is_of_intent(file)) {
        return true;
    }

    let Some(old) = intent.base.member(member.id) else { return false };
    let was_changed = started_with.is_some()
        || evidence.settings.has_unfinished_start(member.id)
        || old.peer_urls != member.peer_urls;
    was_changed
        && (&old.peer_urls, &old.client_urls) == (&entry.peer_urls, &entry.client_urls)
        && has_old_settings(member, entry, intent, evidence)
}

/// Whether the unfinished apply edits a member's settings or URLs. It was accepted with that edit, so a retry of the
/// member's start is too.
fn is_begun_edit(member: &LiveMember, intent: &Intent) -> bool {
    intent.with_new_settings.contains(&member.id)
        || intent.base.member(member.id).is_some_and(|old| old.peer_urls != member.peer_urls)
}

/// Whether an entry has the TLS settings and the listeners from before the unfinished apply.
fn has_old_settings(
    member: &LiveMember,
    entry: &MemberSpec,
    intent: &Intent,
    evidence: &Evidence,
) -> bool {
    let (id, named) = (member.id, settings_of(entry));
    let is_as_before = |key: &SettingName| {
        let value = named.get(key).map(String::as_str);
        if intent.settings.contains(id, key) {
            return intent.settings.get(id, key).is_none_or(|old| key.is_same(Some(old), value));
        }
        // That apply was the first to record the setting, so the file may name the host's own value.
        evidence.settings.contains(id, key)
            && evidence.originals.get(id, key).is_none_or(|old| key.is_same(Some(old), value))
    };

    let recorded = intent.settings.0.get(&id).into_iter().flat_map(|given| given.keys());
    let keys = named.keys().chain(recorded);
    keys.filter(|key| is_about_tls(key) || LISTENERS.contains(key)).all(is_as_before)
}
