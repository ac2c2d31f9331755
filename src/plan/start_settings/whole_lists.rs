//! An explicit list of listeners is the whole list: a new or edited one closes the other listeners.

use crate::base::url::{Url, UrlSet, Urls};
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::{SettingName, SettingValues, urls};
use crate::model::evidence::closed_listeners::{is_left_out, lists_of};
use crate::model::evidence::settings_record::{SettingsBase, SettingsRecord};
use crate::model::topology::MemberSpec;
use crate::plan::Plan;
use crate::plan::listening::Traffic;

/// Whether these settings have a listener that the entry's list for `key` leaves out.
pub(super) fn has_unlisted(entry: &MemberSpec, key: &SettingName, values: &SettingValues) -> bool {
    lists_of(entry).get(key).is_some_and(|list| !unlisted(list, &urls(values, key)).is_empty())
}

/// Takes the lists that only repeat the default to be as last applied. Use it for the record of a release before 0.8,
/// which never has them.
pub(crate) fn assume_applied(base: &mut SettingsBase, entry: &MemberSpec, member: &LiveMember) {
    for traffic in Traffic::BOTH {
        let key = traffic.setting();
        if entry.host.listed_defaults.contains(key.as_str())
            && !base.given.contains(member.id, &key)
            && traffic.advertised_by(member) == traffic.advertised_in_file(entry)
        {
            base.given.insert(member.id, &key, Some(&traffic.listeners_in_file(entry).to_string()));
        }
    }
}

/// Completes the record of a release before 0.8 with the lists that the plan took to be as last applied.
pub(super) fn complete_record(plan: &Plan, base: &SettingsBase, record: &mut SettingsRecord) {
    if !std::mem::take(&mut record.lacks_listed_defaults) {
        return;
    }

    for member in &plan.base.members {
        let Some(entry) = plan.topology.member(&plan.name(member)) else { continue };
        for key in entry.host.listed_defaults.iter().map(|name| SettingName::from_variable(name)) {
            if let Some(list) = base.given.get(member.id, &key)
                && !record.given.contains(member.id, &key)
            {
                record.given.insert(member.id, &key, Some(list));
            }
        }
    }
}

/// Returns the `open` listeners that accept connections which the `list` does not.
pub(crate) fn unlisted(list: &Urls, open: &Urls) -> Urls {
    let listed = UrlSet::new(list);
    let is_beyond = |url: &&Url| !listed.covers(url) && is_left_out(list, url);
    open.iter().filter(is_beyond).cloned().collect()
}
