//! The name and the client URLs of a member that has not published them, as its host or its peers suggest them.

use crate::base::url::{Scheme, Url, Urls};
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::hosts::advertised_client_urls;

/// Infers the name and client URLs of a member for the topology file, in case the member list has no usable ones.
#[derive(Clone, Copy)]
pub(crate) struct UnpublishedMember<'a> {
    pub member: &'a LiveMember,
    /// All members, which may include this one.
    pub listed: &'a [LiveMember],
    /// The settings on the member's host. They may be a package's defaults, or a copy of a peer's.
    pub settings: &'a SettingValues,
}

impl UnpublishedMember<'_> {
    /// Returns the name in the host's settings, if they were written for this member and the name is valid and unused.
    pub(crate) fn name_on_host(self) -> Option<Name> {
        self.client_urls_on_host()?;
        let name = Name::from(self.settings.get(&SettingName::NAME)?.as_str());
        let is_taken = self.peers().any(|peer| peer.name.as_ref() == Some(&name));
        (!is_taken && name.problem().is_none()).then_some(name)
    }

    /// Returns the client URLs in the host's settings, unless one is a wildcard, localhost, or a peer's.
    pub(crate) fn client_urls_on_host(self) -> Option<Urls> {
        let urls = advertised_client_urls(self.settings);
        let is_own = |url: &Url| {
            !url.is_wildcard()
                && !url.is_localhost()
                && self.peers().all(|peer| !peer.client_urls.contains(url))
        };
        (!urls.is_empty() && urls.iter().all(is_own)).then_some(urls)
    }

    /// Guesses a client URL from the member's own unusable one, or else from those of its peers. URLs with TLS are
    /// preferred.
    pub(crate) fn guessed_client_url(self) -> Url {
        let with_port = |member: &LiveMember| {
            let urls = member.client_urls.iter().filter(|url| url.port().is_some());
            urls.filter(|url| !url.is_socket()).min_by_key(|url| is_plain(url)).cloned()
        };
        let of_peers = || self.peers().filter_map(with_port).min_by_key(is_plain);
        let usual = || {
            let scheme = self.member.peer_urls.first().and_then(Url::scheme);
            Url::observed("http://127.0.0.1:2379").with_scheme(scheme.unwrap_or(Scheme::Http))
        };

        let model = with_port(self.member).or_else(of_peers).unwrap_or_else(usual);
        model.on_host(self.member.peer_urls.first_host())
    }

    /// Suggests a peer URL like those of the other members, if `member add` was given the client port by mistake.
    pub(crate) fn corrected_peer_urls(self) -> Option<Urls> {
        if self.member.name.is_some() {
            return None;
        }

        let added = self.member.peer_urls.first()?;
        let guess = || [self.guessed_client_url()].into_iter().collect();
        self.client_urls_on_host().unwrap_or_else(guess).iter().find(|url| url.is_at(added))?;

        let models = self.peers().flat_map(|peer| &peer.peer_urls);
        let url = models.map(|url| url.on_host(added.host())).find(|url| !url.is_at(added))?;
        Some([url].into_iter().collect())
    }

    fn peers(&self) -> impl Iterator<Item = &LiveMember> {
        self.listed.iter().filter(|peer| *peer != self.member)
    }
}

fn is_plain(url: &Url) -> bool {
    !url.is_https()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::observation::Observation;
    use crate::shared::notation::Notation as _;

    /// Returns the name, client URLs and guessed URL for a new member of a TLS cluster, given its host's name and URL.
    fn found(name: &str, url: &str) -> (Option<Name>, Option<Urls>, String) {
        let mut live: Observation = "voters=(m1* m2) learners=(m3?)".notation();
        for member in &mut live.members {
            member.client_urls =
                member.client_urls.iter().map(|it| it.with_scheme(Scheme::Https)).collect();
        }
        let settings = [
            (SettingName::NAME, name.to_owned()),
            (SettingName::ADVERTISE_CLIENT_URLS, url.to_owned()),
        ];
        let member = live.members.iter().find(|member| member.name.is_none()).unwrap();
        let own = UnpublishedMember { member, listed: &live.members, settings: &settings.into() };
        (own.name_on_host(), own.client_urls_on_host(), own.guessed_client_url().to_string())
    }

    #[test]
    fn the_settings_of_its_host_count() {
        let (name, urls, _) = found("third", "https://10.0.0.3:4001");
        assert_eq!(name, Some("third".into()));
        assert_eq!(urls, Some(Urls::observed(&["https://10.0.0.3:4001"])));
    }

    #[test]
    fn defaults_and_copies_give_way_to_the_scheme_of_the_peers() {
        for (name, url) in [("default", "http://localhost:2379"), ("m1", "https://10.0.0.1:2379")] {
            assert_eq!(found(name, url), (None, None, "https://10.0.0.3:2379".to_owned()));
        }
    }
}
