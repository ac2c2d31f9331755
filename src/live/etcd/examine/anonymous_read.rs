//! Finds out whether a member serves a client that has neither a certificate nor a user.

use etcd_client::GetOptions;
use tokio::time::timeout;

use crate::base::url::{Scheme, Url};
use crate::live::etcd::connect::Connector;
use crate::live::etcd::{Cluster, Settings, timeouts};
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::LiveMember;
use crate::model::record::intent::LAST_APPLY_KEY;

impl Cluster {
    /// Returns the client URL at which an anonymous read succeeds, if any. The settings cannot show this: a CA file
    /// alone makes etcd check certificates, and its users are stored in its data.
    pub(super) async fn open_url(&self, member: &LiveMember) -> Option<Url> {
        // Probe only healthy members: etcd logs a refusal, which would mislead someone who is looking for a fault.
        if member.health != Health::Healthy {
            return None;
        }
        let endpoint = member.endpoint.as_ref()?;

        // A member may have a plain port beside the one with TLS.
        let is_plain =
            |url: &&Url| url.scheme() == Some(Scheme::Http) && url.host() == endpoint.host();
        let url = member.client_urls.iter().find(is_plain).unwrap_or(endpoint);

        let endpoints = [url.clone()].into_iter().collect();
        let ca_file = self.settings.ca_file.clone();
        let anonymous = Settings { endpoints, ca_file, ..Settings::default() };
        let connector =
            Connector::new(self.connector().network.clone(), &anonymous, &self.files).ok()?;
        connector.network.prepare(url).await;
        let mut client = connector.connection(url, None).await.map(|it| it.client).ok()?;

        let options = GetOptions::new().with_serializable().with_count_only();
        let read =
            timeout(timeouts::ANSWER, client.get(LAST_APPLY_KEY, Some(options))).await.ok()?;
        (read.ok()?.header()?.member_id() == member.id.0).then(|| url.clone())
    }
}
