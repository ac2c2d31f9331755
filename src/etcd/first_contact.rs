//! Questions that come before an observation, while the way to a cluster is still being found.

use std::collections::BTreeSet;

use etcd_client::Client;
use etcd_client::proto::PbMember;

use super::network::Port;
use super::{Cluster, timeouts};
use crate::base::finding::{Finding, code};
use crate::base::url::{Url, Urls};

impl Cluster {
    /// Fails if the member at these URLs rejects the client certificate. A member that is down rejects none.
    pub(crate) async fn check_certificate(&self, urls: &Urls) -> Result<(), Finding> {
        let Some(url) = urls.iter().find(|url| super::is_https(url)) else { return Ok(()) };
        let Err(error) = self.status(url).await else { return Ok(()) };
        let why = self.explain(url, &error).await.finding;
        if why.code == code::CERTIFICATE_REJECTED { Err(why) } else { Ok(()) }
    }

    /// The members, as any endpoint lists them. If none does, the observation will say why.
    pub(crate) async fn member_list(&self) -> Vec<PbMember> {
        let list =
            self.ask_any(timeouts::ANSWER, async |mut client: Client| client.member_list().await);
        list.await.map(|list| list.0.members).unwrap_or_default()
    }

    pub(crate) async fn accepts_connections(&self, url: &Url) -> bool {
        self.connector.network.try_port(url).await == Port::Open
    }

    /// The addresses of a host name.
    pub(crate) async fn resolve(&self, name: &str) -> Option<BTreeSet<String>> {
        let found = self.connector.network.resolve(name).await?;
        Some(found.iter().map(|address| address.to_canonical().to_string()).collect())
    }
}
