//! Replaces a client's connections and certificates during a run, after a hook may have changed those on the hosts.

use std::fmt;
use std::sync::{Arc, PoisonError};

use futures_util::future::BoxFuture;

use super::{Cluster, Settings};
use crate::base::finding::Finding;

/// Reads a client's certificates from the members' hosts.
pub(crate) trait CredentialSource: fmt::Debug + Send + Sync {
    /// Returns a client with the certificates that the hosts have now.
    fn client(&self) -> BoxFuture<'_, Result<Cluster, Finding>>;
}

impl Cluster {
    pub(crate) fn with_credentials_from(self, source: Option<Arc<dyn CredentialSource>>) -> Self {
        Self { credentials: source, ..self }
    }

    /// Marks a client that has no certificate which the members accept. It serves a run that repairs the certificates.
    pub(crate) fn rejected_for(self, why: Finding) -> Self {
        self.state().rejection = Some(why);
        self
    }

    pub(crate) fn check_not_rejected(&self) -> Result<(), Finding> {
        self.state().rejection.clone().map_or(Ok(()), Err)
    }

    /// Returns a client for the same members that has no connection yet, and has read its certificates again.
    pub(crate) async fn with_new_connections(&self) -> Result<Self, Finding> {
        let reloaded = match &self.credentials {
            Some(source) => Some(source.client().await?),
            None => None,
        };
        let holder = reloaded.as_ref().unwrap_or(self);
        let Settings { ca_file, cert_file, key_file, .. } = holder.settings.clone();

        let observed = self.state().endpoints.clone();
        let members = self.settings.members.iter().cloned().chain(observed).collect();
        let settings = Settings { members, ca_file, cert_file, key_file, ..self.settings.clone() };
        // A host that is off has been waited for already.
        Ok(Self { silent: Arc::clone(&self.silent), ..holder.with_settings(settings)? })
    }

    /// Closes this client's connections, and makes later ones as `other` does.
    pub(crate) fn take_connections(&self, other: &Self) {
        *self.connector.lock().unwrap_or_else(PoisonError::into_inner) = other.connector();
        let mut state = self.state();
        state.connections.clear();
        state.rejection = None;
    }
}
