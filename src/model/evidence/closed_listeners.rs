//! Which of a member's listeners a start closes.

use std::collections::BTreeMap;

use crate::base::url::{Url, Urls};
use crate::model::etcd_config::SettingName;
use crate::model::topology::MemberSpec;

/// The listeners that a start closes.
#[derive(Clone, Debug, Default)]
pub struct ClosedListeners {
    /// The URLs that the file has listed before, and no longer does.
    pub(crate) dropped: Urls,
    /// The file's new or edited lists, by setting. Each closes the listeners that it leaves out.
    pub(crate) new_lists: BTreeMap<SettingName, Urls>,
}

impl ClosedListeners {
    pub(crate) fn contains(&self, key: &SettingName, listener: &Url) -> bool {
        self.dropped.contains(listener)
            || self.new_lists.get(key).is_some_and(|list| is_left_out(list, listener))
    }
}

/// Returns the lists of listeners that an entry spells out, by setting.
pub(crate) fn lists_of(entry: &MemberSpec) -> BTreeMap<SettingName, Urls> {
    entry.own_listeners().map(|(name, list)| (SettingName::named(name), list.clone())).collect()
}

/// Whether a list leaves out a listener that it would have to name. Loopback addresses and Unix sockets need no
/// mention, because only the member's own host can reach them.
pub(crate) fn is_left_out(list: &Urls, listener: &Url) -> bool {
    !listener.is_socket() && !listener.is_loopback() && !list.contains(listener)
}
