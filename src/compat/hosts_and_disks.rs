//! The released functions that check hosts and read data directories. They return less than the engine finds.

use std::collections::BTreeMap;
use std::path::Path;

use crate::base::finding::Finding;
use crate::cluster::member::Name;
use crate::cluster::survey::Disk;
use crate::machines::Machines;
use crate::plan::Plan;
use crate::storage::{WalReplay, inspection};
use crate::topology::Topology;

impl Machines {
    /// Checks every host that a plan touches, and refuses the plan if a step would fail there.
    ///
    /// Returns warnings for the operator to read before confirming, above all the etcd settings that will
    /// change. [`perform`](Self::perform) writes exactly those settings.
    pub async fn check(&mut self, plan: &Plan) -> Result<Vec<Finding>, Vec<Finding>> {
        let warnings = self.check_hosts(&plan.clone().into(), None).await?;
        Ok([warnings, self.checked_hosts().unwrap_or_default().diffs()].concat())
    }

    /// Inspects the data directory of each member in the file, and returns a finding for each failure.
    /// `None`: the directory has no data. The map is empty if the driver cannot inspect disks.
    pub async fn disks(&self, topology: &Topology) -> (BTreeMap<Name, Option<Disk>>, Vec<Finding>) {
        let inspections = self.inspect_disks(topology).await;
        (inspections.disks(), inspections.failures.into_values().collect())
    }
}

/// Reads a data directory of etcd 3.4 to 3.7, including data that a recovery has put aside. `None`: it has no
/// data. `wal_dir` is etcd's `--wal-dir`, if set.
pub fn inspect(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Option<Disk>, Finding> {
    Ok(inspection(data_dir, wal_dir)?.map(|found| found.disk))
}

/// Writes a stopped member's database to a new file, and returns a description of its data directory. `etcd`
/// must be the version that wrote the data.
///
/// If the log is lost, the file has only what the database holds. Alarms are cleared.
pub async fn salvage(
    data_dir: &Path,
    wal_dir: Option<&Path>,
    etcd: &Path,
    file: &Path,
) -> Result<Disk, Finding> {
    let replay = WalReplay { data_dir, wal_dir, etcd, quota: None, may_link: false };
    replay.to_file(file).await.map(|found| found.disk)
}
