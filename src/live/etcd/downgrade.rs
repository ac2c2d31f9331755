//! etcd's downgrade API. Its answers are not reliable, so only the next observation shows what a call has done.

use std::time::Duration;

use etcd_client::{Client, DowngradeOptions, Error};
use tokio::time::{sleep, timeout};

use super::maintenance::failure;
use super::{Cluster, error_message, timeouts};
use crate::base::finding::{Code, Finding};
use crate::base::version::Version;
use crate::model::cluster::action::Action;

/// How long to wait for a downgrade to end. The leader checks every 5 s whether a downgrade is complete.
const LONGEST_END: Duration = Duration::from_secs(30);

impl Cluster {
    /// Enables a downgrade to this version, unless one is already in progress. etcd validates the version as part of
    /// this call.
    pub(crate) async fn enable_downgrade(
        &self,
        action: &Action,
        to: Version,
    ) -> Result<(), Finding> {
        match self.downgrade(DowngradeOptions::Enable(to.without_patch().to_string())).await {
            // The cluster version rises a few seconds after a start or an upgrade.
            Err(error) if error_message(&error).contains("invalid downgrade target") => {
                Err(Code::OutcomeUnknown.not_yet(format!(
                    "etcd cannot be downgraded to {to} yet: {}",
                    error_message(&error)
                )))
            }
            Err(error) if !is_in_progress(&error) => Err(failure(action, &error)),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    pub(crate) async fn cancel_downgrade(&self, action: &Action) -> Result<(), Finding> {
        match self.downgrade(DowngradeOptions::Cancel).await {
            Err(error) if !error_message(&error).contains("no inflight downgrade") => {
                Err(failure(action, &error))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Waits until the leader has ended a downgrade to this version, and returns whether it has.
    ///
    /// The status of 3.5 does not show a downgrade. So this asks etcd to validate a further downgrade, which changes
    /// nothing, and fails while one is in progress.
    pub(crate) async fn wait_for_end_of_downgrade(&self, to: Version) -> bool {
        let next = Version::new(to.major, to.minor.saturating_sub(1), 0).to_string();
        let waiting = async {
            while self
                .downgrade(DowngradeOptions::Validate(next.clone()))
                .await
                .is_err_and(|error| is_in_progress(&error))
            {
                sleep(Duration::from_millis(250)).await;
            }
        };
        timeout(LONGEST_END, waiting).await.is_ok()
    }

    async fn downgrade(&self, call: DowngradeOptions) -> Result<(), Error> {
        let send = async |client: Client| client.maintenance_client().downgrade(call.clone()).await;
        self.ask_any(timeouts::CHANGE, send).await.map(drop)
    }
}

fn is_in_progress(error: &Error) -> bool {
    error_message(error).contains("downgrade job in progress")
}
