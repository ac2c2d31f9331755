//! Reads and writes plain keys. Each error is etcd's message.

use std::collections::BTreeMap;

use etcd_client::{Client, Compare, CompareOp, Error, GetOptions, Txn, TxnOp};
use tonic::Code;

use super::lock::{LOCK_IS_LOST, is_alarm};
use super::login::has_expired;
use super::{Cluster, error_message, timeouts};
use crate::base::url::Url;

/// The key or key range to read.
#[derive(Clone, Copy, Debug)]
pub enum Keys<'a> {
    /// The single key with this name.
    One(&'a str),
    /// All keys with this prefix.
    Below(&'a str),
}

/// Why a write through one member failed, with etcd's message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteError {
    /// The member refuses this request, and would do so again.
    Rejected(String),
    /// No member would accept the write, as during an alarm or without permission.
    Impossible(String),
    /// A retry may succeed.
    Transient(String),
}

impl Cluster {
    /// Counts all keys of one member, which needs no quorum.
    pub(crate) async fn count_keys(&self, endpoint: &Url) -> Option<u64> {
        let range = GetOptions::new().with_all_keys().with_count_only().with_serializable();
        let get = async |mut client: Client| client.get("", Some(range.clone())).await;
        self.ask(endpoint, timeouts::KEY, get).await.ok()?.count().try_into().ok()
    }

    /// Reads keys and their values from any member. Without a quorum, a member answers from its own data.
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
        self.with_lock(vec![TxnOp::put(key, value, None)]).await
    }

    /// Deletes a key, unless this client has lost its lock. If the database is full, the lock is not checked: etcd 3.4
    /// then accepts a deletion, but no transaction.
    pub(crate) async fn delete_key(&self, key: &str) -> Result<(), String> {
        match self.with_lock(vec![TxnOp::delete(key, None)]).await {
            Err(why) if why.contains("space exceeded") => {}
            done => return done,
        }
        let delete = async |mut client: Client| client.delete(key, None).await;
        self.ask_any(timeouts::KEY, delete).await.map(drop).map_err(|error| error_message(&error))
    }

    /// Writes a key's current value again, through the member at this endpoint and no other.
    ///
    /// The transaction has no effect if the key is missing or has just changed, but it still passes the member's limits
    /// and goes through raft. So it needs no lock, and cannot overwrite another run's value.
    pub(crate) async fn rewrite_key_through(
        &self,
        endpoint: &Url,
        key: &str,
    ) -> Result<(), WriteError> {
        let rewrite = async |mut client: Client| {
            let found = client.get(key, None).await?;
            let (condition, value) = match found.kvs().first() {
                Some(pair) => (
                    Compare::mod_revision(key, CompareOp::Equal, pair.mod_revision()),
                    pair.value(),
                ),
                None => (Compare::mod_revision(key, CompareOp::Less, 0), &[][..]),
            };
            client.txn(Txn::new().when([condition]).and_then([TxnOp::put(key, value, None)])).await
        };
        let Err(error) = self.ask(endpoint, 2 * timeouts::KEY, rewrite).await else {
            return Ok(());
        };

        let message = error_message(&error);
        let is_invalid =
            matches!(&error, Error::GRpcStatus(status) if status.code() == Code::InvalidArgument);
        Err(if is_alarm(&message) || self.is_denied(endpoint, &message) {
            WriteError::Impossible(message)
        } else if is_invalid && !has_expired(&error) {
            WriteError::Rejected(message)
        } else {
            WriteError::Transient(message)
        })
    }

    /// Applies changes, unless this client has lost its lock. The check and the changes are one transaction, so no
    /// pause of this process can come between them.
    async fn with_lock(&self, change: Vec<TxnOp>) -> Result<(), String> {
        let txn = Txn::new().when(self.still_has_lock()).and_then(change);
        let send = async |mut client: Client| client.txn(txn.clone()).await;
        let answer =
            self.ask_any(timeouts::KEY, send).await.map_err(|error| error_message(&error))?;
        if answer.succeeded() { Ok(()) } else { Err(LOCK_IS_LOST.to_owned()) }
    }
}
