//! The keys that name the members for which the hook `afterStart` has yet to run.
//!
//! They are apart from the record of the last apply, because they must outlast any other apply.

use std::collections::BTreeSet;

use etcd_client::{Client, GetOptions, GetResponse};

use super::{Cluster, error_message, timeouts};
use crate::cluster::member::MemberId;
use crate::cluster::observation::Observation;

/// Each key ends with a member's id, and its value names the run that wrote it.
const PREFIX: &str = "etcdplan/out-of-service/";

impl Cluster {
    /// An alarm or missing rights may hide the keys. That must not block a repair, and a later apply still finds them.
    pub(crate) async fn out_of_service(&self, seen: &Observation) -> BTreeSet<MemberId> {
        let all = GetOptions::new().with_prefix().with_keys_only();
        let all = if seen.standing().has_quorum() { all } else { all.with_serializable() };
        let get = async |mut client: Client| client.get(PREFIX, Some(all.clone())).await;
        let found = self.ask_any(timeouts::KEY, get).await;
        let keys = found.iter().flat_map(GetResponse::kvs);
        keys.filter_map(|key| key.key_str().ok()?.strip_prefix(PREFIX)?.parse().ok()).collect()
    }

    /// The error is etcd's message.
    pub(crate) async fn record_out_of_service(
        &self,
        member: MemberId,
        holder: &str,
    ) -> Result<(), String> {
        let put =
            async |mut client: Client| client.put(format!("{PREFIX}{member}"), holder, None).await;
        self.ask_any(timeouts::KEY, put).await.map(drop).map_err(|error| error_message(&error))
    }

    /// If this fails, the next apply runs the hook once more, which hooks must allow.
    pub(crate) async fn record_in_service(&self, member: MemberId) {
        let delete =
            async |mut client: Client| client.delete(format!("{PREFIX}{member}"), None).await;
        let _ = self.ask_any(timeouts::KEY, delete).await;
    }
}
