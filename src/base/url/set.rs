//! A set of URLs for repeated lookups, so that two long lists are not compared pair by pair.

use std::collections::BTreeSet;

use super::{Scheme, Url};

/// URLs, indexed for the questions that are asked about listeners.
#[derive(Debug)]
pub(crate) struct UrlSet<'u> {
    urls: BTreeSet<&'u Url>,
    ports: BTreeSet<(Option<Scheme>, Option<u16>)>,
    wildcard_ports: BTreeSet<(Option<Scheme>, Option<u16>)>,
}

impl<'u> UrlSet<'u> {
    pub(crate) fn new(urls: impl IntoIterator<Item = &'u Url>) -> Self {
        let urls: BTreeSet<_> = urls.into_iter().collect();
        let wildcards = urls.iter().copied().filter(|url| url.is_wildcard());
        Self {
            ports: urls.iter().copied().map(scheme_and_port).collect(),
            wildcard_ports: wildcards.map(scheme_and_port).collect(),
            urls,
        }
    }

    /// Whether a process that listens on all these URLs serves `wanted`.
    pub(crate) fn covers(&self, wanted: &Url) -> bool {
        self.urls.contains(wanted) || self.wildcard_ports.contains(&scheme_and_port(wanted))
    }

    /// Whether a process that listens on `listener` serves one of these URLs.
    pub(crate) fn has_one_covered_by(&self, listener: &Url) -> bool {
        self.urls.contains(listener)
            || (listener.is_wildcard() && self.ports.contains(&scheme_and_port(listener)))
    }
}

fn scheme_and_port(url: &Url) -> (Option<Scheme>, Option<u16>) {
    (url.scheme(), url.port())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::url::Urls;

    const URL: &str = r"https?://(a|A|10\.0\.0\.1|0\.0\.0\.0|\[::\]):[12]";

    proptest::proptest! {
        #[test]
        fn the_set_answers_as_its_urls_do(list in proptest::collection::vec(URL, 0..5), url in URL) {
            let (list, url) = (Urls::observed(&list), Url::observed(&url));
            let covers = |listener: &Url, wanted: &Url| {
                listener == wanted || (listener.is_wildcard() && scheme_and_port(listener) == scheme_and_port(wanted))
            };
            let set = UrlSet::new(&list);
            assert_eq!(set.covers(&url), list.iter().any(|listener| covers(listener, &url)));
            assert_eq!(set.has_one_covered_by(&url), list.iter().any(|wanted| covers(&url, wanted)));
        }
    }
}
