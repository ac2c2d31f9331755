//! What a driver has read on the hosts for one plan. The checks of the hosts judge it.

use std::collections::BTreeMap;

use crate::base::finding::Finding;
use crate::model::evidence::disks::DiskInspections;
use crate::model::evidence::hosts::{ApiServer, MemberSites};
use crate::plan::data_owner::InspectedData;
use crate::plan::job::Job;

/// A job, and what was found in the data directory that it works on.
pub(crate) type DataOfJob = (Job, Result<InspectedData, Finding>);

/// The facts of a plan's hosts. A driver leaves out what it cannot read, and what its `sites` already show.
#[derive(Debug, Default)]
pub struct PlanFacts {
    /// All that a probe has found on each host.
    pub sites: Option<MemberSites>,
    /// The Kubernetes API server of each host that has one.
    pub api_servers: BTreeMap<String, ApiServer>,
    /// The data directories of all members in the file.
    pub disks: Option<DiskInspections>,
    /// The data of each `wipe` job whose member is down.
    pub old_data: Vec<(Job, OldData)>,
    /// The data on which members are to start again.
    pub data_to_start: Vec<DataOfJob>,
    /// The data whose member is to be stopped, or that is to be removed.
    pub data_to_stop: Vec<DataOfJob>,
    /// The local processes and their data.
    pub local_sites: Option<MemberSites>,
    /// The jobs whose host is this machine.
    pub on_this_machine: Vec<Job>,
    /// What etcd, its tools and its key files said when they were tried.
    pub trials: Vec<Finding>,
    /// A refusal for each hook whose program cannot be run.
    pub missing_hooks: Vec<Finding>,
}

/// What is known about the data that a `wipe` job would have to keep.
#[derive(Debug, Default)]
pub struct OldData {
    /// Whether the directory was seen to have no data.
    pub is_gone: bool,
    /// The data directory, and the KiB that are free beside it.
    pub free_space: Option<(String, u64)>,
}
