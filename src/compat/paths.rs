//! The public module paths of earlier releases, whose items are defined elsewhere. `lib.rs` and the top-level modules
//! export them.

/// Writes a topology file for an existing cluster.
pub mod adopt {
    pub use crate::compat::reporting::adopt;
}

/// Reads data directories and backups.
pub mod data {
    pub use crate::cluster::aside::aside;
    pub use crate::compat::hosts_and_disks::{inspect, salvage};
    pub use crate::storage::read_backup;
}

/// Compares the topology with the live cluster to find each member's change.
pub mod diff {
    pub use crate::compat::planning::between;
    pub use crate::plan::diff::{Change, ChangeKind, Requests, pair};
}

/// The results of a host check.
pub mod facts {
    pub use crate::compat::host_check::facts::Facts;
}

/// The dependencies between steps.
pub mod graph {
    pub use crate::plan::order::what_comes_first::{Graph, Order, explain, required};
}

/// The work on a host for one step.
pub mod job {
    pub use crate::compat::job::Job;
}

/// The journal of a run.
pub mod journal {
    pub use crate::backend::journal::{Fact, Journal, JournalEntry, folder};
}

/// A run's last observation of its cluster, and the actions that the run has completed.
pub mod known {
    pub use crate::compat::running::Known;
}

/// Judges the results of a host check.
pub mod preflight {
    pub use crate::compat::host_check::{Peers, judge};
}

/// The sequence of steps that carries out each member's change.
pub mod recipe {
    pub use crate::plan::order::steps_of_a_change::{Sequence, sequences};
}

/// Recovery from a lost quorum.
pub mod recovery {
    pub use crate::compat::planning::recover;
    pub use crate::compat::running::check_disks;
}

/// A local cluster to practice on.
pub mod sandbox {
    pub use crate::apply::sandbox::{Sandbox, down, up};
}
