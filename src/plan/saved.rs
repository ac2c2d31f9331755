//! A plan as a file: reviewed in one job, applied in another, perhaps by a later release.
//!
//! | check | question | blocks |
//! |---|---|---|
//! | intact | Is its id the digest of what was saved? | reading |
//! | consistent | Do its ids, standings, performers and summary follow from its steps? | reading |
//! | safe now | Does today's rule book allow its steps? | `apply` |
//!
//! Reading uses neither the rule book nor any wording, so both may change between releases.

use std::fmt::Display;

use serde::Deserialize;

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintSubcommand};
use crate::base::json;
use crate::model::record::intent::is_upkeep;
use crate::plan::Plan;
use crate::plan::caveats::Caveat;
use crate::plan::diff::Change;
use crate::plan::diff::pair::fits;
use crate::plan::purpose::PlanPurpose;
use crate::plan::requirements::Requirements;
use crate::plan::step_safety::Limits;

const HELP: &str = "make the plan again: `etcdplan plan -f FILE -o PLAN`";

/// The field of a saved plan that says whether this release can read the others.
#[derive(Deserialize)]
struct SavedRequirements {
    #[serde(rename = "requires")]
    _requires: Option<Requirements>,
}

impl Plan {
    /// Parses a saved plan. Fails if it is unreadable, needs a newer etcdplan, or was edited after it was made.
    pub fn from_json(text: &str) -> Result<Self, Vec<Finding>> {
        check_is_supported(text)?;
        let mut saved: Self = serde_json::from_str(text).map_err(unreadable)?;
        saved.restore_unstored_fields();

        // The checks below build trees, so they get no text that is mostly unknown fields.
        let is_padded = text.len() > 4 * json::write(&saved).len() + (256 << 10);
        if is_padded || !saved.is_intact(text) {
            return Err(edited().into());
        }
        Ok(saved.consistent(text).ok_or_else(edited)?)
    }

    /// Fills in what a stored plan has in another form, or derives from its other fields.
    fn restore_unstored_fields(&mut self) {
        self.limits.allow_restart_outage = self.requires.restart_outage;
        self.limits.has_tls_section = self.topology.tls.is_some();
        if self.requires.reboot.is_some() {
            self.steps.iter_mut().for_each(|step| step.action.op.turn_into_reboot());
        }
        if let Some(tls) = &mut self.topology.tls {
            tls.certificates.clone_from(&self.requires.ca_certificates);
        }
        for client in &mut self.requires.clients {
            client.files =
                self.requires.client_files.get(&client.name).cloned().unwrap_or_default();
        }
        self.topology.clients.clone_from(&self.requires.clients);
        for entry in &mut self.topology.members {
            entry.host.has_tls_section = self.topology.tls.is_some();
            let listed = self.requires.listed_defaults.get(&entry.name);
            entry.host.listed_defaults.extend(listed.into_iter().flatten().cloned());
            let digests = self.requires.secret_digests.get(&entry.name);
            entry.host.secret_digests.extend(digests.cloned().unwrap_or_default());
        }
        self.limit_topology_to_requirements();
        self.caveats = Caveat::of_stored_plan(&self.findings);
        self.purpose = stored_purpose(self);
    }

    /// Whether the plan's id is the digest of its saved content.
    ///
    /// Both the text and the parsed plan are tried, because the digest depends on the fields and their order. The text
    /// may have fields that this release does not know. The parsed plan has the original order, which `jq --sort-keys`
    /// may have changed in the text.
    fn is_intact(&self, text: &str) -> bool {
        // Unlike `serde_json::Map`, this keeps the order of the text.
        let Ok(mut fields) = json::read::<serde_yaml::Mapping>(text) else { return false };
        fields.insert("planID".into(), "".into());
        if let Some(hosts) = fields.get_mut("hosts").and_then(serde_yaml::Value::as_mapping_mut) {
            hosts.shift_remove("connected");
        }
        json::digest(&fields) == self.plan_id || json::is_same(text, &self.clone().with_id())
    }
}

/// The purpose of a saved plan. It has no field of its own, because that would change the ids of stored plans.
fn stored_purpose(plan: &Plan) -> PlanPurpose {
    let purpose = match plan.requires {
        Requirements { destroy: true, .. } => PlanPurpose::Destroy,
        Requirements { bootstrap: true, .. } if !plan.steps.is_empty() => PlanPurpose::Bootstrap,
        Requirements { only_renews: true, .. } => PlanPurpose::Renewal,
        Requirements { roll_back: true, .. } => PlanPurpose::RollBack,
        _ if is_upkeep(plan.steps.iter().map(|step| &step.action)) => PlanPurpose::Upkeep,
        _ => PlanPurpose::Change,
    };
    plan.purpose_for(purpose)
}

fn check_is_supported(text: &str) -> Result<(), Finding> {
    let format = json::format_version(text).map_err(unreadable)?;
    if !json::READ_DIRECTLY.contains(&&*format) {
        return Err(unsupported(format!("it has format {format}")));
    }

    serde_json::from_str::<SavedRequirements>(text)
        .map_err(|error| unsupported(format!("in `requires`: {error}")))?;
    Ok(())
}

impl Plan {
    /// Returns this plan with its stages rebuilt, or `None` if the derived fields in `text` do not follow from the
    /// steps.
    fn consistent(&self, text: &str) -> Option<Self> {
        let mut again = self.clone();
        (again.steps, again.stages) = (Vec::new(), vec![self.first_stage()]);
        // `policy.minCanLose` does not apply to a recovery, which has no alternative.
        if !self.is_recovery() {
            again.limits.min_can_lose = Limits::from(&self.topology.policy).min_can_lose;
        }

        for step in &self.steps {
            again.append(step.clone()).ok()?;
        }
        again.derive_fields();

        // The evidence is not derived, and may be spelled as an earlier release wrote it.
        let (requires, silence) = Default::default();
        let derived = Self { requires, hosts: None, silence, ..again.clone() };
        let is_same = json::write(&again) == json::write(self) && json::agrees(text, &derived);
        (is_same && again.names_every_member()).then_some(again)
    }

    /// Whether each live member has a unique, recognizable name: its own, its id, or that of its entry.
    fn names_every_member(&self) -> bool {
        let is_known = |change: &Change| {
            let Some(id) = change.member_id else { return true };
            let entry = self.topology.member(&change.member);
            // In a recovery, a disk may show a former member.
            self.member(id).map_or(self.is_recovery(), |live| {
                live.name.as_ref() == Some(&change.member)
                    || id.to_string() == *change.member
                    || entry.is_some_and(|entry| fits(entry, live))
            })
        };

        self.first_stage().members.len() == self.base.members.len()
            && self.changes.iter().all(is_known)
    }
}

fn unreadable(reason: impl Display) -> Finding {
    Code::NotAPlan
        .error("cannot read this as a saved plan")
        .detail(reason)
        .help(Hint::when("if it is a topology file").run(HintSubcommand::Apply))
        .help(HELP)
}

pub(crate) fn unsupported(reason: impl Display) -> Finding {
    Code::NotAPlan.error("this plan needs a newer etcdplan").detail(reason).help(HELP)
}

fn edited() -> Finding {
    Code::PlanEdited.error("the plan was changed after it was made").help(HELP)
}
