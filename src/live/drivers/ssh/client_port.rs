//! Tries a member's new client port from the other hosts, once it listens. Until then, a firewall that rejects
//! connections looks like a closed port.

use std::collections::BTreeSet;

use futures_util::future::join_all;

use crate::base::finding::Finding;
use crate::base::url::Url;
use crate::live::drivers::ssh::SshDriver;
use crate::live::drivers::ssh::probe::connects_to_any;
use crate::model::evidence::hosts::PeerReachability;
use crate::model::evidence::hosts::client_ports::{blocked_client_port, outer_client_urls};
use crate::plan::job::{Job, JobKind};

/// How many times a port is tried on its own host, at intervals of one second. etcd opens it before it reads its data.
const TRIES: usize = 5;

impl SshDriver {
    /// Fails if a started member's own host can connect to its new client port, and no other host can.
    pub(super) async fn check_client_port(&self, start: &Job) -> Result<(), Finding> {
        let (hosts, own) = (&self.gathered.hosts, start.place().host.as_str());
        let is_due = start.starts() && start.is_new() && start.kind == JobKind::Change;
        let Some(entry) = start.entry.as_ref().filter(|_| is_due && hosts.have_open_client_port())
        else {
            return Ok(());
        };

        let urls = outer_client_urls(entry, &self.topology);
        let attempts = urls.iter().flat_map(|url| hosts.attempts(url, own));
        let refused = attempts.filter(|(_, how)| **how == PeerReachability::Refused);
        let others: BTreeSet<_> = refused.map(|(host, _)| host).collect();
        let Some(url) = urls.first().filter(|_| !others.is_empty()) else { return Ok(()) };

        for _ in 0..TRIES {
            if !self.is_blocked(&others, &urls).await {
                break;
            }
            // The port may have opened since the other hosts tried it.
            if matches!(connects_to_any(&self.client, own, &urls).await, Ok(Some(true))) {
                if !self.is_blocked(&others, &urls).await {
                    break;
                }
                let blocked = blocked_client_port(&entry.name, url, &PeerReachability::Refused);
                return Err(blocked.into_error());
            }
            self.wait_for_change().await;
        }
        Ok(())
    }

    /// Whether some of the hosts have tried, and none has connected.
    async fn is_blocked(&self, from: &BTreeSet<&str>, urls: &[&Url]) -> bool {
        let all = join_all(from.iter().map(|host| connects_to_any(&self.client, host, urls))).await;
        let tried: Vec<bool> = all.into_iter().flatten().flatten().collect();
        tried.contains(&false) && !tried.contains(&true)
    }
}
