//! The backend for a run on real servers and hosts. `session/` makes every decision, and `live/backend/real/` acts.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::watch;

use crate::base::finding::Finding;
use crate::live::backend::{Backend, JournalLine};
use crate::live::drivers::Machines;
use crate::live::etcd::Cluster;
use crate::live::journal::Journal;
use crate::model::cluster::member::Name;

/// The resources that a run uses, and its interrupt signal.
#[derive(Debug)]
pub struct Access {
    /// The cluster. Its endpoints include the client URLs of members that move.
    pub cluster: Arc<Cluster>,
    /// The machines that host the cluster's members.
    pub machines: Machines,
    /// Where each action is recorded.
    pub journal: Journal,
    /// How often Ctrl-C was pressed.
    pub interrupts: watch::Receiver<u32>,
}

impl Backend for Access {
    type Etcd = Cluster;
    type Hosts = Machines;

    fn etcd(&self) -> &Arc<Cluster> {
        &self.cluster
    }

    fn hosts(&self) -> &Machines {
        &self.machines
    }

    fn hosts_mut(&mut self) -> &mut Machines {
        &mut self.machines
    }

    fn interrupts(&self) -> &watch::Receiver<u32> {
        &self.interrupts
    }

    fn write_journal(&mut self, line: JournalLine<'_>) -> Result<(), Finding> {
        match line {
            JournalLine::Begin(by, plan) => self.journal.begin(by, plan),
            JournalLine::Fact(fact) => self.journal.write(fact),
            JournalLine::Remark(text) => self.journal.remark(text),
        }
    }

    fn earlier_stops(&self) -> BTreeMap<Name, i64> {
        self.journal.earlier_stops.clone()
    }

    fn finished_at(&self) -> Option<&str> {
        self.journal.finished_at()
    }
}
