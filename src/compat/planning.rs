//! The released functions that make and judge plans. They have no evidence besides an observation or a survey.

use std::collections::BTreeSet;

use crate::base::finding::Finding;
use crate::base::json;
use crate::cluster::action::Action;
use crate::cluster::member::Name;
use crate::cluster::model::ClusterModel;
use crate::cluster::observation::Observation;
use crate::cluster::survey::Survey;
use crate::evidence::recording::{Evidence, Recording};
use crate::evidence::remains::RecoveryEvidence;
use crate::evidence::v2::{V2Keys, V2KeysReport};
use crate::plan::diff::{self, Change, Requests};
use crate::plan::document::PlanDocument;
use crate::plan::make::{make, make_with};
use crate::plan::order::what_comes_first::{Graph, Order};
use crate::plan::planner::Planner;
use crate::plan::request::{ChangeRequest, PlanRequest, PlanTask};
use crate::plan::summary::AffectedMembers;
use crate::plan::{Plan, Source, Step, cluster_identity, order, saved};
use crate::safety::{Limits, NamedEvidence, judge};
use crate::topology::{Topology, TopologyFile};

/// The inputs to a plan besides the file and the cluster.
#[derive(Clone, Debug, Default)]
pub struct PlanOptions {
    /// The topology file, and its digest.
    pub source: Source,
    /// Warnings about the topology file.
    pub warnings: Vec<Finding>,
    /// Restarts and replacements requested on the command line.
    pub requests: Requests,
    /// Whether steps may stop the cluster from accepting writes (`--allow-outage`).
    pub allow_outage: bool,
}

/// Plans the steps from the live cluster to the wanted one. If no safe plan exists, its findings say why.
pub fn build(topology: &Topology, live: &Observation, options: &PlanOptions) -> Plan {
    let file = TopologyFile {
        source: options.source.clone(),
        warnings: options.warnings.clone(),
        ..topology.clone().into()
    };
    in_format_2(plan_change(&file, live.clone(), options.requests.clone(), options.allow_outage))
}

/// Plans a recovery. If none is possible, the plan says why, and what would help.
///
/// ```
/// use etcdplan::recovery::recover;
///
/// let file = "m1 m2 m3".parse().unwrap();
/// let two_are_older = "voters=(m1-@10 m2-@10 m3-@15)".parse().unwrap();
/// let plan = recover(&file, &two_are_older, &Default::default());
/// assert_eq!(plan.steps[0].action.to_string(), "start m3");
/// ```
pub fn recover(topology: &Topology, survey: &Survey, source: &Source) -> Plan {
    // A `Survey` says nothing about v2 keys, so the file decides. etcd does not serve them by default.
    let v2_keys = vec![V2KeysReport { name: "etcd's default".to_owned(), keys: V2Keys::NotServed }];
    let mut recording = Recording::default();
    recording.evidence.remains =
        RecoveryEvidence { survey: survey.clone(), v2_keys, ..RecoveryEvidence::default() };

    let task = PlanTask::Recover { in_place: false };
    let file = TopologyFile { source: source.clone(), ..topology.clone().into() };
    in_format_2(make(&file, &recording, &PlanRequest { task, ..PlanRequest::default() }))
}

/// Converts to a `Plan` of format 2, and recomputes its id.
///
/// This drops the change id and any requirement, which a `Plan` cannot hold. Here, only a topology with the text
/// `(withheld)` produces a requirement.
fn in_format_2(document: PlanDocument) -> Plan {
    let format_version = json::FORMAT_VERSION.to_owned();
    let plan = Plan { format_version, plan_id: String::new(), ..document.into_plan() };
    Plan { plan_id: json::digest(&plan), ..plan }
}

/// Plans a change. It leaves out steps that disarm an alarm, which formats 1 and 2 cannot hold.
pub(super) fn plan_change(
    file: &TopologyFile,
    live: Observation,
    members: Requests,
    allow_outage: bool,
) -> PlanDocument {
    let task = PlanTask::Change(ChangeRequest { members, ..ChangeRequest::default() });
    let request = PlanRequest { task, allow_outage, ..PlanRequest::default() };
    let mut recording = Recording { live, evidence: Evidence::default().without_record() };
    // An `Observation` has no recorded name. `apply` compares the names when it gets the plan.
    recording.evidence.cluster_name = Some(file.cluster.name.clone());
    make_with(Planner::new(file, &recording, &request).without_disarm())
}

/// Compares the topology with the live cluster, and returns a change for every member, sorted by name.
///
/// # Errors
///
/// Every change that is refused, and every entry that cannot be matched unambiguously.
pub fn between(
    topology: &Topology,
    live: &Observation,
    asked: &Requests,
) -> Result<Vec<Change>, Vec<Finding>> {
    cluster_identity::is_this_cluster(topology, live)?;
    diff::between(topology, live, asked, &BTreeSet::new())
}

/// Finds the safest order for the steps in `graph`, or reports why no order is safe.
pub fn safest(graph: &Graph<'_>, plan: &Plan) -> Result<Order, Vec<Finding>> {
    order::find_safest(graph, plan, &NamedEvidence::default())
}

/// Checks an action against the safety rules, and returns the findings. An empty list means that the action is safe.
pub fn assess(cluster: &ClusterModel, action: &Action, limits: &Limits) -> Vec<Finding> {
    let (Ok(findings) | Err(findings)) = judge(cluster, action, &NamedEvidence::default(), limits);
    findings
}

/// Returns a digest of the whole plan except its id. For an intact plan that has lost its change id by being read as a
/// `Plan`, returns the original plan id.
pub fn digest(plan: &Plan) -> String {
    if PlanDocument::from(plan.clone()).has_lost_change_id() {
        return plan.plan_id.clone();
    }
    json::digest(&Plan { plan_id: String::new(), ..plan.clone() })
}

impl Plan {
    /// Reads a saved plan of format 2 that is intact and consistent. A run judges each step again.
    pub fn from_json(text: &str) -> Result<Self, Vec<Finding>> {
        let document = PlanDocument::from_json(text)?;
        if !json::is_default(document.requires()) {
            return Err(saved::unsupported("it has a section `requires`").into());
        }
        Ok(document.into_plan())
    }

    /// Appends a step, unless a safety rule refuses it or a run could not be resumed after it.
    pub fn push(&mut self, step: Step) -> Result<(), Vec<Finding>> {
        self.push_judged(step, &NamedEvidence::default())
    }

    /// The model of an observed cluster, using the plan's member names.
    pub fn observed(&self, live: &Observation) -> ClusterModel {
        PlanDocument::from(self.clone()).observed(live)
    }

    /// The members that join, those that stay and change, and those that leave.
    pub fn turnover(&self) -> [BTreeSet<&Name>; 3] {
        let AffectedMembers { joining, changing, leaving } =
            AffectedMembers::of(self, PlanDocument::from(self.clone()).purpose());
        [joining, changing, leaving]
    }
}
