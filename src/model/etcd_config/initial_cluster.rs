//! The settings that etcd reads only while it has no data: the members of a new cluster, and which of them it is.

use std::collections::BTreeSet;

use crate::base::url::{Url, Urls};
use crate::model::etcd_config::{SettingMistake, SettingName, SettingValues, urls};

const LIST: &str = "ETCD_INITIAL_CLUSTER";

/// `ETCD_INITIAL_CLUSTER` and the settings that must agree with it.
#[derive(Clone, Debug)]
pub(crate) struct InitialCluster {
    /// The `NAME=URL` pairs, in their order.
    entries: Vec<(String, Url)>,
    pub name: String,
    /// The advertised peer URLs, or `None` if etcd uses its default.
    pub peer_urls: Option<Urls>,
    pub token: String,
    /// Whether etcd joins a running cluster instead of creating one.
    pub joins: bool,
}

impl InitialCluster {
    pub(crate) fn new(settings: &SettingValues) -> Self {
        let get = |name: &str| settings.get(name).map_or("", String::as_str);
        let entries = get(LIST).split(',').filter_map(|entry| {
            let (name, url) = entry.split_once('=')?;
            Some((name.trim().to_owned(), Url::parse(url.trim()).ok()?))
        });
        let peer_urls = urls(settings, &SettingName::PEER_URLS).valid().collect();
        Self {
            entries: entries.collect(),
            name: settings.get(&SettingName::NAME).map_or("default", String::as_str).to_owned(),
            peer_urls: Some(peer_urls).filter(|urls: &Urls| !urls.is_empty()),
            token: get("ETCD_INITIAL_CLUSTER_TOKEN").to_owned(),
            joins: get("ETCD_INITIAL_CLUSTER_STATE") == "existing",
        }
    }

    /// Returns the name and the peer URLs of each listed member.
    ///
    /// A repeated name is one member with several addresses. If that is more addresses than this member has, it is
    /// several hosts that were given one name.
    pub(crate) fn members(&self) -> Vec<(&str, Urls)> {
        let mut members = Vec::<(&str, Urls)>::new();
        for (name, url) in &self.entries {
            let urls = if self.is_shared(name) {
                self.urls_of(name).iter().filter(|it| it.host() == url.host()).cloned().collect()
            } else {
                self.urls_of(name)
            };
            if members.iter().all(|(_, known)| !known.contains(url)) {
                members.push((name, urls));
            }
        }
        members
    }

    pub(crate) fn urls(&self) -> BTreeSet<&Url> {
        self.entries.iter().map(|(_, url)| url).collect()
    }

    /// Returns why etcd exits with these settings if it has no data.
    pub(crate) fn mistake(&self) -> Option<SettingMistake> {
        let (name, listed) = (&self.name, self.urls_of(&self.name));
        let own = self.peer_urls.clone().unwrap_or(Urls::observed(&["http://localhost:2380"]));
        let at_own_url = self.entries.iter().find(|(_, url)| own.contains(url));

        let (problem, remedy) = if self.entries.is_empty() {
            return None;
        } else if let Some(url) = self.repeated_url() {
            (format!("`{LIST}` has `{url}` twice"), format!("list each member once in `{LIST}`"))
        } else if self.is_shared(name) {
            (
                format!("`{LIST}` gives the same name, `{name}`, to several hosts"),
                format!("give each member its own name, in `ETCD_NAME` and in `{LIST}`"),
            )
        } else if let Some((meant, _)) = at_own_url.filter(|(meant, _)| meant != name) {
            (
                format!(
                    "`ETCD_NAME` is `{name}`, but `{LIST}` calls the member at `{own}` `{meant}`"
                ),
                if listed.is_empty() {
                    format!("set `ETCD_NAME={meant}`")
                } else {
                    format!("correct `ETCD_NAME` or `{}`", SettingName::PEER_URLS)
                },
            )
        } else if listed.is_empty() {
            (
                format!("`ETCD_NAME` is `{name}`, and `{LIST}` has no member of that name"),
                format!("correct `ETCD_NAME`, or add `{name}={own}` to `{LIST}`"),
            )
        } else if may_be_same(&own, &listed) {
            return None;
        } else {
            let setting = SettingName::PEER_URLS;
            // At localhost, each host would start a cluster of its own.
            let drops_tls = own.iter().any(Url::is_https) && !listed.iter().all(Url::is_https);
            let remedy = if drops_tls || listed.iter().any(Url::is_localhost) {
                format!("list all members in `{LIST}`, and this one as `{name}={own}`")
            } else {
                format!("set `{setting}={listed}`, or correct `{name}` in every host's `{LIST}`")
            };
            (format!("`{setting}` is `{own}`, but `{LIST}` has `{listed}` for `{name}`"), remedy)
        };
        Some(SettingMistake { problem, remedy })
    }

    fn urls_of(&self, name: &str) -> Urls {
        self.entries.iter().filter(|(own, _)| own == name).map(|(_, url)| url.clone()).collect()
    }

    fn is_shared(&self, name: &str) -> bool {
        let hosts = |urls: &Urls| urls.iter().map(Url::host).collect::<BTreeSet<_>>().len();
        self.peer_urls.as_ref().is_some_and(|own| hosts(&self.urls_of(name)) > hosts(own))
    }

    fn repeated_url(&self) -> Option<&Url> {
        let mut seen = BTreeSet::new();
        self.entries.iter().map(|(_, url)| url).find(|url| !seen.insert(*url))
    }
}

/// Whether etcd may accept two lists as equal. It resolves host names before it compares them.
fn may_be_same(own: &Urls, listed: &Urls) -> bool {
    let is_resolved = |url: &Url| url.has_host_name() && !url.is_localhost();
    let fits = |one: &Url, other: &Url| {
        (one.scheme(), one.port()) == (other.scheme(), other.port())
            && (one.is_at(other)
                || is_resolved(one)
                || is_resolved(other)
                || (one.is_localhost() && other.is_localhost()))
    };
    own.len() == listed.len() && own.iter().all(|one| listed.iter().any(|other| fits(one, other)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `list` has names and the last bytes of addresses, as in `a=1,b=2`.
    fn settings(name: &str, own: &str, list: &str) -> InitialCluster {
        let entries = list.split(',').map(|it| it.replace('=', "=http://192.0.2.") + ":2380");
        let list = entries.collect::<Vec<_>>().join(",");
        let all = [("ETCD_NAME", name), ("ETCD_INITIAL_ADVERTISE_PEER_URLS", own), (LIST, &list)];
        InitialCluster::new(&all.map(|(key, it)| (SettingName::named(key), it.to_owned())).into())
    }

    const FIRST: &str = "http://192.0.2.1:2380";

    #[test]
    fn the_name_the_list_and_the_peer_url_must_agree() {
        for (name, own, list, expected) in [
            ("a", FIRST, "a=1,b=2", ""),
            ("a", "http://etcd1.example:2380", "a=1,b=2", ""),
            ("a", "http://192.0.2.1:2380,http://192.0.2.9:2380", "a=1,a=9,b=2", ""),
            ("a", FIRST, "a=1,a=2,a=3", "the same name"),
            ("a", FIRST, "a=1,b=1", "twice"),
            ("x", FIRST, "a=1,b=2", "calls the member"),
            ("b", FIRST, "a=1,b=2", "calls the member"),
            ("x", FIRST, "a=2,b=3", "no member of that name"),
            ("a", "https://192.0.2.1:2380", "a=1,b=2", "but `ETCD_INITIAL_CLUSTER` has"),
            ("a", "http://192.0.2.1:2379", "a=1,b=2", "but `ETCD_INITIAL_CLUSTER` has"),
            ("a", "", "a=1,b=2", "is `http://localhost:2380`"),
        ] {
            let found = settings(name, own, list).mistake().map_or_default(|it| it.problem);
            assert!(found.contains(expected) && found.is_empty() == expected.is_empty(), "{found}");
        }
    }

    #[test]
    fn no_remedy_leads_to_localhost_or_away_from_tls() {
        let remedy = |own, listed| {
            let mut settings = settings("a", own, "a=1");
            settings.entries = vec![("a".to_owned(), Url::parse(listed).unwrap())];
            settings.mistake().unwrap().remedy
        };
        assert!(remedy("http://192.0.2.1:2379", FIRST).contains(FIRST));
        assert!(!remedy(FIRST, "http://localhost:2380").contains("localhost"));
        assert!(!remedy("https://192.0.2.1:2380", FIRST).contains(FIRST));
    }

    #[test]
    fn hosts_that_share_a_name_are_not_one_member() {
        assert_eq!(settings("a", FIRST, "a=1,a=2,a=3").members().len(), 3);
        assert_eq!(settings("a", FIRST, "a=1,b=2,b=3").members().len(), 3);
        let two = "http://192.0.2.1:2380,http://192.0.2.9:2380";
        assert_eq!(settings("a", two, "a=1,a=9,b=2,b=8").members().len(), 2);
    }
}
