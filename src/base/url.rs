//! The URLs of members, as etcd reads them.
//!
//! etcd compares peer URLs as strings and never checks them in `MemberUpdate`:
//! a list that `types.NewURLs` refuses makes every other member crash for ever
//! (etcd issue 9173). So a [`Url`] that will be sent has passed [`Url::parse`],
//! which applies the rules of `client/pkg/types/urls.go`.

mod set;

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::net::{IpAddr, Ipv6Addr};
use std::ops::Deref;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::text::without_userinfo;

pub(crate) use set::UrlSet;

const USER: &str = "the user belongs in `--user` or `connect.user`";

/// One URL of a member: `http://192.0.2.11:2380`.
///
/// Two URLs are equal if they name the same address: `http://Infra0:2380/` and `http://infra0:2380`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(from = "String", into = "String")]
#[schemars(with = "String")]
pub struct Url {
    /// The URL as it was written, with userinfo redacted so that no password leaks into plans and messages.
    written: Arc<str>,
    /// The canonical form, used for comparison.
    place: Arc<str>,
}

/// The scheme of a URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Scheme {
    /// HTTP without TLS.
    Http,
    /// HTTP over TLS.
    Https,
}

impl Url {
    /// Parses and validates a URL that will be given to etcd. The error says what is wrong with it.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        if text.is_empty() {
            return Err("it is empty");
        }
        if text.chars().any(|c| c.is_whitespace() || c.is_control()) {
            return Err("it has a space or a control character");
        }

        let (_, authority) = split_scheme(text).ok_or_else(|| scheme_error(text))?;
        if authority.contains('@') {
            return Err(USER);
        }
        if authority.contains(['/', '?', '#']) {
            return Err("only scheme, host and port are allowed");
        }

        let (host, port) = split_port(authority).ok_or("missing port")?;
        if host.is_empty() || host == "[]" {
            return Err("missing host");
        }
        if let Some(address) = host.strip_circumfix('[', ']') {
            let (address, zone) = address.split_at(address.find('%').unwrap_or(address.len()));
            if !zone.is_empty() && !zone.strip_prefix("%25").is_some_and(is_name) {
                return Err("write a zone after %25: [fe80::1%25eth0]");
            }
            if address.parse::<Ipv6Addr>().is_err() {
                return Err("invalid IPv6 address");
            }
        } else if host.contains(':') {
            return Err("write an IPv6 address in brackets");
        } else if !is_name(host) {
            return Err("invalid host name");
        } else if host.chars().all(|c| c.is_ascii_digit() || c == '.')
            && host.parse::<IpAddr>().is_err()
        {
            return Err("invalid IPv4 address");
        }

        match port.parse::<u16>() {
            Ok(1..) if port.bytes().all(|b| b.is_ascii_digit()) => Ok(Self::observed(text)),
            _ if port.is_empty() => Err("missing port"),
            Ok(_) | Err(_) => Err("the port is not a number from 1 to 65535"),
        }
    }

    /// Creates a URL without validating it, because a live member may advertise a malformed one.
    pub fn observed(text: &str) -> Self {
        // This must be idempotent, or a document would differ after it is written and read back.
        let text = text.strip_suffix('/').filter(|rest| !rest.ends_with('/')).unwrap_or(text);
        let written: Arc<str> = without_userinfo(text).into();
        let url = Self { place: Arc::clone(&written), written };

        let authority = (url.scheme(), url.canonical_host(), url.port());
        let (Some(scheme), host, Some(port)) = authority else { return url };
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let place = format!("{scheme}://{host}:{port}");
        if place == text { url } else { Self { place: place.into(), ..url } }
    }

    /// The URL as text.
    pub fn as_str(&self) -> &str {
        &self.written
    }

    /// Returns the scheme, if it is `http` or `https`.
    pub fn scheme(&self) -> Option<Scheme> {
        split_scheme(self.as_str()).map(|(scheme, _)| scheme)
    }

    pub(crate) fn is_https(&self) -> bool {
        self.scheme() == Some(Scheme::Https)
    }

    /// Returns the host without the brackets of an IPv6 address; empty if there is none.
    pub fn host(&self) -> &str {
        let authority = self.authority();
        let host = split_port(authority).map_or(authority, |(host, _)| host);
        host.trim_start_matches('[').trim_end_matches(']')
    }

    /// Returns the host in canonical form, for comparison.
    pub fn canonical_host(&self) -> String {
        canonical_host(self.host())
    }

    /// Whether both URLs have the same host and port, whatever the scheme.
    pub fn is_at(&self, other: &Self) -> bool {
        self.address() == other.address()
    }

    /// Returns `host:port` in canonical form, for comparison.
    pub(crate) fn address(&self) -> &str {
        self.place.rsplit_once("://").map_or(&self.place, |(_, address)| address)
    }

    /// Whether the host is a wildcard address such as `0.0.0.0`, which identifies no machine.
    pub fn is_wildcard(&self) -> bool {
        let address = self.host().parse::<IpAddr>();
        address.is_ok_and(|address| address.to_canonical().is_unspecified())
    }

    /// Whether this is a Unix socket, which only clients on the member's own host can use.
    pub(crate) fn is_socket(&self) -> bool {
        let is_odd = |c: char| c.is_whitespace() || c.is_control() || matches!(c, ',' | '@');
        let path = self.written.strip_prefix("unix:").or(self.written.strip_prefix("unixs:"));
        path.is_some_and(|path| !path.trim_matches('/').is_empty() && !path.contains(is_odd))
    }

    /// Whether the host is localhost, which etcd advertises by default.
    pub fn is_localhost(&self) -> bool {
        is_localhost(&self.canonical_host())
    }

    /// Whether the host is localhost or any other loopback address.
    pub(crate) fn is_loopback(&self) -> bool {
        is_loopback(&self.canonical_host())
    }

    /// Whether the host is a name that etcd cannot listen on, which is any name but `localhost`.
    pub(crate) fn has_host_name(&self) -> bool {
        !self.is_socket() && self.host() != "localhost" && self.host().parse::<IpAddr>().is_err()
    }

    /// Returns the same URL on another host.
    #[must_use]
    pub fn on_host(&self, host: &str) -> Self {
        let scheme = self.scheme().unwrap_or(Scheme::Http);
        let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        let port = self.port().map(|port| format!(":{port}"));
        Self::observed(&format!("{scheme}://{host}{}", port.unwrap_or_default()))
    }

    /// Returns the same URL with another scheme.
    #[must_use]
    pub fn with_scheme(&self, scheme: Scheme) -> Self {
        Self::observed(&format!("{scheme}://{}", self.authority()))
    }

    /// The port, if there is one.
    pub fn port(&self) -> Option<u16> {
        split_port(self.authority())?.1.parse().ok()
    }

    /// Returns the `host:port` part.
    pub fn authority(&self) -> &str {
        let authority = split_scheme(self.as_str()).map_or("", |(_, authority)| authority);
        let authority = authority.rsplit_once('@').map_or(authority, |(_, authority)| authority);
        authority.trim_end_matches('/')
    }
}

/// Returns a host in canonical form, for comparison.
pub(crate) fn canonical_host(host: &str) -> String {
    let (address, zone) = host.split_at(host.find('%').unwrap_or(host.len()));
    match address.parse::<IpAddr>() {
        Ok(address) => format!("{}{zone}", address.to_canonical()),
        Err(_) => host.trim_end_matches('.').to_ascii_lowercase(),
    }
}

/// Whether a canonical host is one of the localhost entries in `/etc/hosts` on Debian or Red Hat.
pub(crate) fn is_localhost(host: &str) -> bool {
    matches!(host, "127.0.0.1" | "127.0.1.1" | "::1" | "ip6-localhost" | "ip6-loopback")
        || host.split('.').any(|label| matches!(label, "localhost" | "localhost4" | "localhost6"))
}

/// Whether a canonical host is localhost or any other loopback address.
pub(crate) fn is_loopback(host: &str) -> bool {
    is_localhost(host) || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || matches!(c, '-' | '_' | '.'))
}

fn scheme_error(text: &str) -> &'static str {
    let small = text.to_ascii_lowercase();
    if split_scheme(&small).is_some() {
        "write http in lower case"
    } else {
        "missing http:// or https://"
    }
}

fn split_scheme(text: &str) -> Option<(Scheme, &str)> {
    let plain = text.strip_prefix("http://").map(|rest| (Scheme::Http, rest));
    plain.or_else(|| text.strip_prefix("https://").map(|rest| (Scheme::Https, rest)))
}

fn split_port(authority: &str) -> Option<(&str, &str)> {
    let (host, port) = authority.rsplit_once(':')?;
    // The colon of `[::1]` belongs to the address.
    (!port.contains(']')).then_some((host, port))
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl PartialEq for Url {
    fn eq(&self, other: &Self) -> bool {
        self.place == other.place
    }
}

impl Eq for Url {}

impl PartialOrd for Url {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Url {
    fn cmp(&self, other: &Self) -> Ordering {
        self.place.cmp(&other.place)
    }
}

impl Hash for Url {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.place.hash(state);
    }
}

/// Strips a trailing slash from user input: `etcdctl` accepts one, but `etcd` does not.
impl From<String> for Url {
    fn from(text: String) -> Self {
        Self::observed(&text)
    }
}

impl From<Url> for String {
    fn from(url: Url) -> Self {
        url.as_str().to_owned()
    }
}

/// URLs of a member. Their order is preserved, but ignored in comparisons. Cheap to copy.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
#[schemars(with = "Vec<Url>")]
pub struct Urls(Arc<[Url]>);

impl PartialEq for Urls {
    fn eq(&self, other: &Self) -> bool {
        // The first two checks settle nearly every comparison without an allocation.
        self.0 == other.0
            || (self.first().is_some_and(|url| other.contains(url))
                && self.to_set() == other.to_set())
    }
}

impl Eq for Urls {}

impl Hash for Urls {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.to_set().hash(state);
    }
}

impl Deref for Urls {
    type Target = [Url];

    fn deref(&self) -> &[Url] {
        &self.0
    }
}

impl Urls {
    /// Creates a list from the URLs that a live member advertises, without validating them.
    pub fn observed<S: AsRef<str>>(texts: &[S]) -> Self {
        texts.iter().map(|text| Url::observed(text.as_ref())).collect()
    }

    /// Splits the value of one of etcd's settings at its commas, without validating the URLs. etcd trims each one.
    pub(crate) fn from_setting(list: &str) -> Self {
        list.split(',').map(str::trim).filter(|url| !url.is_empty()).map(Url::observed).collect()
    }

    /// Returns those of the URLs that are valid.
    pub(crate) fn valid(&self) -> impl Iterator<Item = Url> {
        self.iter().filter_map(|url| Url::parse(url.as_str()).ok())
    }

    /// Returns the problems in user-supplied URLs, by index. If any URL has userinfo, none is quoted: a comma in the
    /// password may have split it across two URLs.
    pub fn problems(&self) -> impl Iterator<Item = (usize, String)> {
        let has_user = self.iter().any(|url| url.as_str().contains('@'));
        self.iter().enumerate().filter_map(move |(index, url)| {
            let error = Url::parse(url.as_str()).err()?;
            let shown = format!(" `{url}`: {error}");
            Some((index, if has_user { format!(": {USER}") } else { shown }))
        })
    }

    /// Returns the distinct URLs, for repeated lookups.
    pub(crate) fn to_set(&self) -> BTreeSet<&Url> {
        self.iter().collect()
    }

    /// Returns the host of the first URL; empty if there is none.
    pub fn first_host(&self) -> &str {
        self.first().map_or("", Url::host)
    }

    /// Whether both sets have a host and port in common, whatever the scheme.
    pub fn shares_any(&self, other: &Self) -> bool {
        self.shares(other, Url::address)
    }

    /// Whether some host of `self` is also a host of `other`.
    pub fn shares_host(&self, other: &Self) -> bool {
        self.shares(other, Url::canonical_host)
    }

    fn shares<'u, P: Ord>(&'u self, other: &'u Self, part: impl Fn(&'u Url) -> P) -> bool {
        if let [only] = &**self {
            let mine = part(only);
            return other.iter().any(|theirs| part(theirs) == mine);
        }
        let mine: BTreeSet<_> = self.iter().map(&part).collect();
        other.iter().any(|theirs| mine.contains(&part(theirs)))
    }

    /// Whether these are all loopback URLs, which a member at `others` cannot reach because it is on another machine.
    ///
    /// A host name in `others` counts as remote only if these URLs are all localhost: members that share a machine may
    /// each have their own loopback address, and a host name for it.
    pub fn is_hidden_from(&self, others: &Self) -> bool {
        if self.iter().all(Url::is_localhost) {
            return !others.iter().all(Url::is_loopback);
        }
        self.iter().all(Url::is_loopback) && others.has_remote_address()
    }

    /// Whether one of the URLs has an IP address that is not a loopback address.
    pub(crate) fn has_remote_address(&self) -> bool {
        self.iter().any(|url| !url.is_loopback() && url.canonical_host().parse::<IpAddr>().is_ok())
    }

    /// Returns the client URLs that several members share, which belong to a service in front of them.
    ///
    /// If a member has no URL of its own, that is treated as a copy-and-paste mistake, and its URLs are excluded.
    pub fn services<'a>(members: impl Iterator<Item = &'a Self> + Clone) -> BTreeSet<Url> {
        let mut seen = BTreeSet::new();
        let all = members.clone().flat_map(Self::to_set);
        let mut shared: BTreeSet<Url> = all.filter(|url| !seen.insert(*url)).cloned().collect();

        let has_none = |urls: &&Self| urls.iter().all(|url| shared.contains(url));
        let copied: BTreeSet<_> = members.filter(has_none).flatten().collect();
        shared.retain(|url| !copied.contains(url));
        shared
    }

    /// Returns the URLs that are not in `others`.
    #[must_use]
    pub fn without(&self, others: &BTreeSet<Url>) -> Self {
        self.iter().filter(|url| !others.contains(url)).cloned().collect()
    }

    /// Returns the URLs as strings for etcd's API, or why they are invalid as peer URLs.
    ///
    /// ```
    /// # use etcdplan::internal::Urls;
    /// assert!(Urls::observed(&["http://a:2380"]).as_peer_urls().is_ok());
    /// for bad in [&[][..], &["http://a"], &["a:2380"], &["http://a:2380", "http://b:2380/path"]] {
    ///     assert!(Urls::observed(bad).as_peer_urls().is_err());
    /// }
    /// ```
    pub fn as_peer_urls(&self) -> Result<Vec<String>, String> {
        if self.is_empty() {
            return Err("there is no peer URL".to_owned());
        }

        let problem = self.iter().find_map(|url| {
            let error = Url::parse(url.as_str()).err()?;
            Some(format!("invalid peer URL `{url}`: {error}"))
        });
        problem.map_or_else(|| Ok(self.to_strings()), Err)
    }

    /// The URLs as they were written.
    pub fn to_strings(&self) -> Vec<String> {
        self.iter().map(ToString::to_string).collect()
    }
}

impl<'a> IntoIterator for &'a Urls {
    type Item = &'a Url;
    type IntoIter = std::slice::Iter<'a, Url>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl FromIterator<Url> for Urls {
    fn from_iter<I: IntoIterator<Item = Url>>(urls: I) -> Self {
        Self(urls.into_iter().collect())
    }
}

impl fmt::Display for Urls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.to_strings().join(","))
    }
}
