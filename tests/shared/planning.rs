//! Plans that are made from an observation or a survey alone, without any other evidence.

use etcdplan::internal::{
    ChangeRequest, Evidence, Finding, Observation, Plan, PlanRequest, PlanTask, Recording,
    Requests, Source, Survey, Topology, TopologyFile, V2Keys, V2KeysReport, make,
};

/// The inputs to a plan besides the file and the cluster.
#[derive(Clone, Debug, Default)]
pub struct PlanOptions {
    pub source: Source,
    /// Warnings about the topology file.
    pub warnings: Vec<Finding>,
    pub requests: Requests,
    pub allow_outage: bool,
}

/// Plans a change of a cluster that has recorded the file's name, and no settings.
pub fn build(topology: &Topology, live: &Observation, options: &PlanOptions) -> Plan {
    let PlanOptions { source, warnings, requests, allow_outage } = options.clone();
    let file = TopologyFile { source, warnings, ..topology.clone().into() };
    let task = PlanTask::Change(ChangeRequest { members: requests, ..ChangeRequest::default() });

    let mut evidence = Evidence::default().without_record();
    evidence.cluster_name = Some(file.cluster.name.clone());
    let recording = Recording { live: live.clone(), evidence };
    make(&file, &recording, &PlanRequest { task, allow_outage, ..PlanRequest::default() })
}

/// Plans a recovery of a cluster that has served no v2 keys.
pub fn recover(topology: &Topology, survey: &Survey, source: &Source) -> Plan {
    let mut recording = Recording::default();
    let remains = &mut recording.evidence.remains;
    remains.survey = survey.clone();
    remains.v2_keys = vec![V2KeysReport { name: "m1".to_owned(), keys: V2Keys::NotServed }];

    let task = PlanTask::Recover { in_place: false };
    let file = TopologyFile { source: source.clone(), ..topology.clone().into() };
    make(&file, &recording, &PlanRequest { task, ..PlanRequest::default() })
}
