//! What a start with a newer etcd needs first: logs that this version can replay.

use crate::apply::Event;
use crate::apply::live::{Live, Operator};
use crate::base::finding::{Finding, code};
use crate::cluster::action::Action;
use crate::cluster::member::Health;
use crate::cluster::op::Op;

impl<O: Operator + Send> Live<'_, O> {
    /// Prepares all members that run an older minor version, once in a run. `Ok(true)`: that took time.
    ///
    /// The new program is installed by now, so a member that crashes would start with it too.
    pub(super) async fn prepare_upgrade(&mut self, before: &Action) -> Result<bool, Finding> {
        let (seen, cluster) = (&self.known.seen, &self.access.cluster);
        let to = if let Op::Restart { version, .. } = before.op() {
            version
        } else {
            self.known.plan.topology.cluster.version.filter(|_| before.op().starts())
        };
        let Some(to) = to else { return Ok(false) };
        let mut old = seen.members.clone();
        old.retain(|it| gets_entries(it.health) && !self.prepared.contains(&it.id));
        old.retain(|it| it.version.is_some_and(|from| from.is_minor_before(to)));
        let Some(from) = old.iter().filter_map(|it| it.version).min() else { return Ok(false) };

        let features = cluster.features(seen, to).await;
        features.v2_refusal(from, to).map_or(Ok(()), Err)?;
        if features.need_raft_snapshots(from, to) {
            let names = old.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            let line =
                format!("appending empty log entries until there is a raft snapshot on {names}");
            self.access.journal.remark(&line)?;
            self.operator.show(Event::Output(&line.into()));
            let entries = tokio::select! {
                entries = Box::pin(cluster.cause_raft_snapshots(&old)) => entries?,
                Ok(_) = self.access.interrupts.wait_for(|interrupts| *interrupts > 0) => {
                    return Err(Finding::error(code::INTERRUPTED, "interrupted"));
                }
            };
            self.operator.show(Event::Output(&format!("appended {entries} entries").into()));
        }
        self.prepared.extend(old.iter().map(|member| member.id));
        Ok(true)
    }
}

const fn gets_entries(health: Health) -> bool {
    matches!(health, Health::Healthy | Health::Behind | Health::Isolated)
}
