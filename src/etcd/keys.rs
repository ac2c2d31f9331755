//! Reads and writes plain keys. Each error is etcd's message.

use std::collections::BTreeMap;

use etcd_client::{Client, GetOptions};

use super::{Cluster, error_message, timeouts};

/// Which keys are read.
#[derive(Clone, Copy, Debug)]
pub enum Keys<'a> {
    /// This key.
    One(&'a str),
    /// All keys that begin with this text.
    Below(&'a str),
}

impl Cluster {
    /// Without a quorum, a member answers from its own data.
    pub(crate) async fn read_keys(
        &self,
        keys: Keys<'_>,
        has_quorum: bool,
    ) -> Result<BTreeMap<String, Vec<u8>>, String> {
        let (key, range) = match keys {
            Keys::One(key) => (key, GetOptions::new()),
            Keys::Below(prefix) => (prefix, GetOptions::new().with_prefix()),
        };
        let range = if has_quorum { range } else { range.with_serializable() };
        let get = async |mut client: Client| client.get(key, Some(range.clone())).await;
        let found =
            self.ask_any(timeouts::KEY, get).await.map_err(|error| error_message(&error))?;
        let pairs = found.kvs().iter();
        Ok(pairs
            .map(|pair| (String::from_utf8_lossy(pair.key()).into(), pair.value().into()))
            .collect())
    }

    pub(crate) async fn write_key(&self, key: &str, value: &str) -> Result<(), String> {
        let put = async |mut client: Client| client.put(key, value, None).await;
        self.ask_any(timeouts::KEY, put).await.map(drop).map_err(|error| error_message(&error))
    }

    pub(crate) async fn delete_key(&self, key: &str) -> Result<(), String> {
        let delete = async |mut client: Client| client.delete(key, None).await;
        self.ask_any(timeouts::KEY, delete).await.map(drop).map_err(|error| error_message(&error))
    }
}
