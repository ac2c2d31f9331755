//! Queries, stops and starts the Kubernetes API server over ssh.

use std::time::Duration;

use crate::base::finding::{Code, Finding};
use crate::live::drivers::script::for_api_server;
use crate::live::drivers::{HostDriver, Machines};
use crate::model::evidence::hosts::ApiServer;

/// The timeout for querying, stopping or starting the API server. It is longer than any wait in `api_server.sh`.
const LIMIT: Duration = Duration::from_secs(60);

impl Machines {
    /// Calls `ask`, `stop` or `start` of `api_server.sh`, and returns the last line of its output.
    pub(crate) async fn on_api_server(
        &self,
        verb: &str,
        host: &str,
        server: &ApiServer,
    ) -> Result<String, Finding> {
        let failed =
            Code::CannotControlApiServer.error(format!("cannot {verb} the API server on `{host}`"));
        let HostDriver::Ssh(ssh) = &self.driver else { return Err(failed) };

        ssh.client.recent.forget();
        let script = for_api_server(verb, server);
        let call = Box::pin(ssh.client.start(
            host,
            &script,
            LIMIT,
            &format!("{verb} the API server"),
            failed,
        ))
        .await?;
        Ok(call.lines().await?.pop().unwrap_or_default())
    }
}
