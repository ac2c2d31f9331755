//! A plan of format 1 is applied by planning again, with the topology and the cluster that it holds.
//!
//! The result is an ordinary plan, so a run finds out as usual whether it is stale or partly done.

use serde_json::{Value, json};

use crate::base::finding::{Code, Finding, Severity};
use crate::base::json;
use crate::base::url::Urls;
use crate::cluster::member::{MemberId, Name};
use crate::cluster::observation::Observation;
use crate::cluster::op::Op;
use crate::compat::format1::plan::{Format1Plan, Format1Step, Format1StepKind, HELP};
use crate::compat::planning::plan_change;
use crate::plan::diff::Requests;
use crate::plan::document::PlanDocument;
use crate::plan::{self, Plan};
use crate::topology::{TopologyFile, load_values};

impl Format1Plan {
    /// Plans again with the current planner, and returns the new plan if it has the same steps. Otherwise, fails as
    /// stale. A refused plan and a recovery always fail.
    pub(crate) fn planned_again(&self) -> Result<PlanDocument, Vec<Finding>> {
        if !self.applyable {
            let refusals =
                self.findings().into_iter().filter(|finding| finding.severity > Severity::Warning);
            let refused =
                Code::SavedPlanWasRefused.refusal("this plan was refused when it was made");
            return Err(refused.details(refusals.map(|refusal| refusal.message)).help(HELP).into());
        }
        if self.recovery.is_some() {
            return Err(stale()
                .detail("a recovery is planned from the members' disks, and this plan has no record of them")
                .help("plan the recovery again, with the same flags")
                .into());
        }

        let TopologyFile {
            source, topology, mut warnings, extra_policy, uncompared_settings, ..
        } = load_values(&self.source, &as_file(&self.topology))
            .map_err(|findings| refused(&findings))?;

        let id = &self.plan_id;
        let message = format!("plan {id} has format 1, and was planned again with the same steps");
        warnings.push(Code::OldPlanFormat.warning(message));

        // This is the only extra policy that format 1 had.
        let mut file = TopologyFile { source, warnings, uncompared_settings, ..topology.into() };
        file.extra_policy.removes_failed_joins = extra_policy.removes_failed_joins;

        let members = Requests {
            restart: self.requests.restart.clone(),
            replace: self.requests.replace.clone(),
        };
        let live = Observation::from_json(&json::write(&self.observation()))?;
        let today = plan_change(&file, live, members, self.allows_outage());

        self.check_same_steps(&today)?;
        Ok(today)
    }

    fn check_same_steps(&self, today: &Plan) -> Result<(), Finding> {
        if !today.applyable {
            return Err(refused(&today.findings));
        }

        let saved: Vec<_> = self.steps.iter().map(ComparedStep::saved).collect();
        let planned: Vec<_> = today.steps.iter().map(ComparedStep::planned).collect();
        if saved == planned {
            return Ok(());
        }

        Err(stale()
            .detail(format!("saved: {}", listed(&saved, &today.base)))
            .detail(format!("now: {}", listed(&planned, &today.base)))
            .help(HELP))
    }
}

/// The parts of a step that must match in the saved and the new plan. The next leader is not among them, because any
/// healthy voter will do.
#[derive(PartialEq, Eq)]
struct ComparedStep<'a> {
    kind: &'static str,
    target: ComparedStepTarget<'a>,
    /// The peer URLs that the step gives to etcd.
    peer_urls: Option<&'a Urls>,
}

#[derive(PartialEq, Eq)]
enum ComparedStepTarget<'a> {
    Live(MemberId),
    New(&'a Name),
    /// No particular member. Used for a backup, whose source the run chooses.
    Cluster,
}

impl<'a> ComparedStep<'a> {
    fn saved(step: &'a Format1Step) -> Self {
        let mut effect = Self::new(step.kind.into(), step.member_id, &step.member);
        match step.kind {
            Format1StepKind::Backup => effect.target = ComparedStepTarget::Cluster,
            Format1StepKind::AddLearner | Format1StepKind::UpdatePeerUrls => {
                effect.peer_urls = Some(&step.parameters.peer_urls);
            }
            _ => {}
        }
        effect
    }

    fn planned(step: &'a plan::Step) -> Self {
        let mut effect = Self::new((&step.action.kind).into(), step.member_id, &step.action.member);
        match step.op() {
            Op::Backup { .. } => effect.target = ComparedStepTarget::Cluster,
            Op::AddLearner { peer_urls } | Op::UpdatePeerUrls { peer_urls } => {
                effect.peer_urls = Some(peer_urls);
            }
            _ => {}
        }
        effect
    }

    fn new(kind: &'static str, id: Option<MemberId>, name: &'a Name) -> Self {
        Self {
            kind,
            target: id.map_or(ComparedStepTarget::New(name), ComparedStepTarget::Live),
            peer_urls: None,
        }
    }
}

/// Formats steps as a list, such as `addLearner infra3, start infra3`.
fn listed(effects: &[ComparedStep<'_>], live: &Observation) -> String {
    let words = effects.iter().map(|ComparedStep { kind, target, .. }| match target {
        ComparedStepTarget::Live(id) => {
            format!("{kind} {}", live.member(*id).map_or(id.to_string(), ToString::to_string))
        }
        ComparedStepTarget::New(name) => format!("{kind} {name}"),
        ComparedStepTarget::Cluster => (*kind).to_owned(),
    });
    if effects.is_empty() { "no step".to_owned() } else { words.collect::<Vec<_>>().join(", ") }
}

/// Converts the topology in a format 1 plan to the values of a topology file, which has no `null` and writes the driver
/// differently.
fn as_file(topology: &Value) -> Value {
    let driver = if let Some(process) = topology.pointer("/driver/process") {
        json!({ "kind": "process", "process": process })
    } else if let Some(Value::Object(exec)) = topology.pointer("/driver/exec") {
        let mut exec = exec.clone();
        if let Some(Value::Object(programs)) = exec.remove("actions") {
            exec.extend(programs);
        }
        json!({ "kind": "exec", "exec": exec })
    } else {
        json!({ "kind": topology.get("driver") })
    };

    let mut file = topology.as_object().cloned().unwrap_or_default();
    file.insert("apiVersion".to_owned(), "etcdplan/v1".into());
    file.insert("driver".to_owned(), driver);
    without_nulls(file.into())
}

fn without_nulls(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(without_nulls).collect(),
        Value::Object(fields) => {
            let present = fields.into_iter().filter(|(_, value)| !value.is_null());
            present.map(|(name, value)| (name, without_nulls(value))).collect()
        }
        other => other,
    }
}

fn refused(findings: &[Finding]) -> Finding {
    let refusals = findings.iter().filter(|finding| finding.severity > Severity::Warning);
    let reasons =
        refusals.map(|refusal| format!("now: {} [{}]", refusal.message.as_str(), refusal.code));
    stale().details(reasons).help(HELP)
}

fn stale() -> Finding {
    Code::StalePlan
        .refusal("this plan has format 1, and this etcdplan does not find the same steps")
}

#[cfg(test)]
mod tests {
    use super::{Format1Plan, Observation};
    use crate::cluster::observation::LastApply;

    #[test]
    fn another_apply_makes_the_plan_stale() {
        let text = std::fs::read_to_string("tests/released/7931256/plans/policy.json").unwrap();
        let plan = Format1Plan::from_json(&text).unwrap().planned_again().unwrap();
        let is_stale_after = |id: &str, finished| {
            let last = LastApply { plan_id: id.into(), by: "ci".into(), raft_index: 9, finished };
            let now =
                Observation { raft_index: Some(10), last_apply: Some(last), ..plan.base.clone() };
            now.apply_since(&plan.base, &plan.plan_id).is_some()
        };
        assert!(is_stale_after("another", true));
        assert!(!is_stale_after(&plan.plan_id, false));
    }
}
