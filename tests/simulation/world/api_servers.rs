//! Kubernetes' API servers. Each uses only the member on its host, and is ready some time after that member.

use std::collections::BTreeMap;
use std::time::Duration;

use etcdplan::internal::ApiServer;

use crate::world::{Host, NETWORK, Power, World};

/// How long an API server takes to start, or to connect to a new process of etcd.
const DELAY: Duration = Duration::from_secs(12);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pod {
    RunsSince(Duration),
    Stopped,
}

impl World {
    pub fn add_api_servers(&mut self) {
        for host in self.hosts.values_mut() {
            host.api_server = Some(Pod::RunsSince(Duration::ZERO));
        }
    }

    /// What a probe finds, by host.
    pub fn api_servers(&self) -> BTreeMap<String, ApiServer> {
        let reachable = self.hosts.iter().filter(|(_, host)| host.power == Power::On);
        let found = reachable.filter_map(|(number, host)| {
            let is_stopped = host.api_server? == Pod::Stopped;
            let manifests = vec!["/pods/api.yaml".to_owned()];
            Some((
                format!("{NETWORK}.{number}"),
                ApiServer { manifests, is_stopped, ..ApiServer::default() },
            ))
        });
        found.collect()
    }
}

impl Host {
    pub fn has_ready_api_server(&self, now: Duration) -> bool {
        let (Some(Pod::RunsSince(since)), Some(etcd)) = (self.api_server, &self.process) else {
            return false;
        };
        etcd.leader.is_some() && now >= since.max(etcd.started_at) + DELAY
    }
}
