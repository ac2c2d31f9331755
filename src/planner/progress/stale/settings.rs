//! A plan is stale if a host's settings have changed: `apply` writes the approved settings, and no others.

use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::model::cluster::observation::Observation;
use crate::model::etcd_config::StoredSetting;
use crate::model::evidence::databases::quota_setting;
use crate::model::evidence::hosts::{HostFacts, SettingChange};
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::{CLUSTER_STATE, StartSettings};

/// Returns the approved changes that the host does not have yet. Fails if the host's settings have changed in any other
/// way since the approval.
pub(crate) fn still_to_write(
    job: &Job,
    facts: &HostFacts,
    approved: &[SettingChange],
) -> Result<Vec<SettingChange>, Finding> {
    let Some(stored) = &facts.stored else { return Ok(Vec::new()) };
    let (mut left, mut surprises, mut after) = (Vec::new(), Vec::new(), stored.clone());
    for change in approved {
        let (key, now) = (&change.key, stored.get(&change.key));
        let place = stored.place_of(key, Some(&change.place.syntax));
        if key.is_same(now, change.to.as_deref()) {
            continue;
        }

        // A bootstrap uses this value temporarily for the first start, until the member has data.
        let is_passing = job.begins_a_cluster() && *key == CLUSTER_STATE && now == Some("new");
        if !is_passing && !key.is_same(now, change.from.as_deref()) {
            let [now, then] = [now, change.from.as_deref()].map(Option::unwrap_or_default);
            surprises.push(format!("{key} is `{now}`, and was `{then}`"));
        } else if *place != change.place {
            surprises.push(format!(
                "{key} now belongs in `{}`, but the plan writes it to `{}`",
                place.file, change.place.file
            ));
        }

        let (value, file) = (change.to.clone().unwrap_or_default(), place.file.clone());
        after.settings.insert(key.clone(), StoredSetting { value, file, place: place.clone() });
        left.push(change.clone());
    }

    let mut after = HostFacts { stored: Some(after), ..facts.clone() };
    // The plan has decided what becomes of the overrides on a reused host, perhaps from a peer's settings.
    if job.arrives() {
        after.originals.clear();
    }
    for SettingChange { key, from, .. } in StartSettings::new(job, &after, None).changes(&after) {
        surprises.push(format!(
            "{key} is `{}`, and the plan does not change it",
            from.unwrap_or_default()
        ));
    }

    if surprises.is_empty() {
        return Ok(left);
    }

    let (member, host) = (&job.member, &job.place().host);
    let message =
        format!("the settings of {member} on `{host}` have changed since the plan was made");
    Err(Code::StalePlan
        .refusal(message)
        .details(surprises)
        .help(HintTask::Repeat.say("plan again")))
}

/// Refuses a plan that would lower a quota that someone else has raised since the plan was made.
///
/// Recoveries are exempt: in an outage, a larger quota may appear only because its member has come back.
pub(crate) fn check_quotas(plan: &Plan, now: &Observation) -> Result<(), Finding> {
    if plan.purpose() == PlanPurpose::Recovery {
        return Ok(());
    }

    let is_given = |quota| {
        let mut given = plan.steps.iter().filter_map(|step| plan.given_quota(step));
        given.any(|value| quota_setting(Some(&value)) == Some(quota))
    };
    let raised = plan.steps.iter().find_map(|step| {
        let (then, has) = (plan.reported_quota(step, &plan.base)?, plan.reported_quota(step, now)?);
        (has > then && plan.changed_quota(step, now)?.is_cut() && !is_given(has))
            .then(|| format!("it is {has}, and was {then} when the plan was made"))
    });

    let message = "this plan would lower a quota that was raised since";
    raised.map_or(Ok(()), |it| {
        Err(Code::StalePlan.refusal(message).detail(it).help(HintTask::Repeat.say("plan again")))
    })
}
