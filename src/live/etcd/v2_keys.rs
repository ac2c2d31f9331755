//! Asks members whether they have keys of the v2 API. They can answer without a quorum.

use futures_util::future::join_all;
use serde_json::Value;

use super::Cluster;
use super::connect::PageEncoding;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::v2::{V2Keys, V2KeysReport, WITHOUT_V2};

impl Cluster {
    /// Asks each member that responded in `live` whether it has v2 keys.
    pub(crate) async fn v2_keys(&self, live: &Observation) -> Vec<V2KeysReport> {
        let answers = live.members.iter().map(async |member| {
            let endpoint = member.endpoint.as_ref()?;
            let keys = if member.version >= Some(WITHOUT_V2) {
                V2Keys::Absent
            } else {
                let page =
                    self.connector().page(endpoint, "/v2/keys/", PageEncoding::Identity).await;
                page.map_or(V2Keys::Unknown, |page| in_listing(&page))
            };
            Some(V2KeysReport { name: format!("`{member}`"), keys })
        });
        join_all(answers).await.into_iter().flatten().collect()
    }
}

/// Finds out from the response to `/v2/keys/` whether there are v2 keys.
fn in_listing(page: &str) -> V2Keys {
    match page.parse::<Value>().unwrap_or_default().get("node") {
        Some(root) if root.get("nodes").is_some() => V2Keys::Present,
        Some(_) => V2Keys::Absent,
        None if page.starts_with("404 page not found") => V2Keys::NotServed,
        // The v2 API has users of its own, and may ask for one.
        None => V2Keys::Unknown,
    }
}
