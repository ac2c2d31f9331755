//! Detects a new member that was started, and has bootstrapped its own cluster instead of joining.

use crate::apply::operator::Operator;
use crate::apply::session::Session;
use crate::backend::{Backend, Etcd as _};
use crate::base::finding::Finding;
use crate::cluster::member::Health;
use crate::cluster::observation::LiveMember;

impl<B: Backend, O: Operator + Send> Session<'_, B, O> {
    /// Such a process waits for a leader forever. It answers no client, but its peer port reports its cluster id.
    pub(super) async fn detect_foreign_cluster(&mut self) -> Option<Finding> {
        let (plan, seen) = (self.plan, &self.progress.seen);
        let start = self.progress.done.last().filter(|action| action.op().starts())?;
        let is_waited_for = |member: &&LiveMember| {
            member.health == Health::Unstarted && plan.name(member) == start.member
        };
        let url = seen.members.iter().find(is_waited_for)?.peer_urls.first()?;
        let other = self.etcd.cluster_at_peer_url(url).await.filter(|id| *id != seen.cluster_id)?;
        let message = format!("the etcd that runs as {} belongs to another cluster", start.member);
        let finding = Finding::error("E0436", message)
            .detail(format!("`{url}` has the cluster id {other}, and this cluster {}", seen.cluster_id))
            .detail("the cause is `initial-cluster-state: new`, or old data; note that with `--config-file`, etcd reads no ETCD_ variable")
            .help("stop it, move its data away, and let it start with `initial-cluster-state: existing`");
        Some(finding)
    }
}
