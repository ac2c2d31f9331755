//! Requests that are sent before the first observation, to find out how to connect to a cluster.

use std::collections::BTreeSet;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use super::ask_member::{get_members, unobserved};
use super::network::PortState;
use super::{Cluster, timeouts};
use crate::base::finding::{Code, Finding};
use crate::base::url::{Url, Urls};
use crate::model::cluster::observation::LiveMember;

impl Cluster {
    /// Fails if the member at these URLs rejects the client certificate. A member that is down rejects none.
    pub(crate) async fn check_certificate(&self, urls: &Urls) -> Result<(), Finding> {
        let Some(url) = urls.iter().find(|url| url.is_https()) else { return Ok(()) };
        let Err(error) = self.status(url).await else { return Ok(()) };
        let why = self.explain(url, &error).await.finding;
        if why.is(Code::ClientCertificateRequired) { Err(why) } else { Ok(()) }
    }

    /// Returns the member list of the first endpoint that answers. It is empty if none does, and the observation then
    /// reports why.
    pub(crate) async fn member_list(&self) -> Vec<LiveMember> {
        let ask = |url| self.ask(url, timeouts::ANSWER, get_members);
        let mut lists: FuturesUnordered<_> = self.settings.endpoints.iter().map(ask).collect();

        while let Some(answer) = lists.next().await {
            let Ok(list) = answer else { continue };
            return list.0.members.iter().map(unobserved).collect();
        }
        Vec::new()
    }

    pub(crate) async fn accepts_connections(&self, url: &Url) -> bool {
        !self.silent.is_silent(url).await
            && self.connector().network.try_port(url).await == PortState::Open
    }

    /// Resolves a host name to its IP addresses. Returns `None` if the lookup fails.
    pub(crate) async fn resolve(&self, name: &str) -> Option<BTreeSet<String>> {
        let found = self.connector().network.resolve(name).await?;
        Some(found.iter().map(|address| address.to_canonical().to_string()).collect())
    }
}
