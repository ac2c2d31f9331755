//! When a recovery stops and starts Kubernetes' API servers.
//!
//! ```text
//! stop all API servers -> stop the members -> restore -> for each member: start or join it -> start its API server
//! ```
//!
//! An API server that runs through a restore keeps objects in its cache that no longer exist. It also hangs without etcd,
//! and the kubelet waits for its answer before it starts etcd's pod.

use crate::base::finding::Finding;
use crate::evidence::disks::HostStates;
use crate::evidence::hosts::ApiServer;
use crate::plan::Step;
use crate::plan::document::Document;
use crate::plan::draft::Draft;

/// An API server that a plan stops and starts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PausedApiServer<'p> {
    pub host: &'p str,
    pub server: &'p ApiServer,
    /// The number of the step after which it starts.
    pub starts_after: usize,
}

/// Records the API servers as a requirement for `apply`. A plan that only starts members stops none.
pub(super) fn require(draft: &mut Draft, hosts: &HostStates) {
    if draft.first_start_of_restored().is_none() || hosts.api_servers.is_empty() {
        return;
    }
    draft.requires.api_servers.clone_from(&hosts.api_servers);
    let skipped = hosts.unreachable.iter().filter_map(|name| draft.topology.member(name));
    let skipped: Vec<_> = skipped.map(|entry| format!("`{}`", entry.address())).collect();
    if !skipped.is_empty() {
        let message = format!("no API server is stopped on {}", skipped.join(", "));
        draft.add([Finding::warning("W0572", message).detail(
            "ssh does not get there; if an API server still runs, it serves outdated objects",
        )]);
    }
}

impl Document {
    pub(crate) fn paused_api_servers(&self) -> impl Iterator<Item = PausedApiServer<'_>> {
        self.requires.api_servers.iter().filter_map(|(member, server)| {
            let last = self.steps_of(member).last().map(|step| step.id);
            let starts_after = last.max(self.first_start_of_restored().map(|step| step.id))?;
            let host = self.topology.member(member)?.address();
            Some(PausedApiServer { host, server, starts_after })
        })
    }

    /// The step that starts the first member of the recovered cluster. Until it is done, no API server may run.
    pub(crate) fn first_start_of_restored(&self) -> Option<&Step> {
        let mut rest = self.steps.iter().skip_while(|step| !step.op().replaces_cluster());
        rest.find(|step| step.op().starts())
    }
}
