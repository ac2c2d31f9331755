//! `apply --expect ID`: only the change that was reviewed is applied.

use crate::base::finding::{Code, Finding};
use crate::live::backend::Etcd;
use crate::live::backend::records::{last_apply, review};
use crate::model::record::intent::Intent;
use crate::model::record::reviewed_scope::ReviewedScope;
use crate::plan::Plan;
use crate::planner::host_readiness::preflight::reverts;

const DIFFERS: &str =
    "the cluster, the file or the flags differ from those of the review, so nothing was changed";
const OTHER_ORIGINALS: &str =
    "the hosts' settings differ from the record that was reviewed, so nothing was changed";

/// Refuses a plan that would act, unless it is the expected change or what an interrupted apply has left of it.
pub async fn check_is_expected(
    plan: &Plan,
    expected: &str,
    cluster: &impl Etcd,
) -> Result<(), Finding> {
    let scope = plan.scope();
    let was_saved_so =
        plan.change_id() == Some(expected) && plan.scope_by_record().id() == expected;
    let has_other_originals = plan.settings_base().is_some_and(|base| !base.corrected.is_empty())
        && plan.topology.driver.capabilities().probes_hosts
        && !plan.is_recovery();
    let does_nothing = !plan.needs_run() && !has_other_originals;
    if !plan.applyable || does_nothing || scope.id() == expected || was_saved_so {
        return Ok(());
    }

    if was_reviewed_without_hosts(plan, expected, cluster).await {
        return Ok(());
    }

    let noted = review::begun(cluster, plan, expected);
    if noted.as_ref().is_some_and(|review| review.covers(plan)) {
        return Ok(());
    }

    // Whoever can write to the cluster cannot widen a recorded scope: its id would change.
    let is_expected = |begun: &ReviewedScope| begun.id() == expected;
    let unfinished = unfinished_apply(cluster).await?;
    let continued = unfinished.as_ref().map_or_default(|it| plan.continued_scopes(it));
    // While the only voter is down for its move, only the plan has what was recorded.
    let carried = plan.requires().continues.iter().filter(|_| plan.outage_of().is_some());
    let carried = carried.flat_map(|it| &it.scopes).filter(|begun| begun.covers(&scope));
    if continued.iter().chain(carried).any(is_expected) {
        return Ok(());
    }

    let mut recorded = unfinished.iter().flat_map(|intent| &intent.scopes);
    let message = if noted.is_some() || recorded.any(is_expected) {
        "the expected change was started, but this plan is not just the rest of it"
    } else {
        "this plan is not the expected change"
    };
    let refusal = Code::ChangeIdMismatch
        .refusal(message)
        .detail(format!("expected: {expected}"))
        .detail(format!("this plan: {}", scope.id()));
    if has_other_originals {
        return Err(refusal.detail(OTHER_ORIGINALS).help(reverts::refresh_hint()));
    }
    Err(refusal.detail(DIFFERS).help(format!(
        "review the plan above. If it is right, apply it with `--expect {}`",
        scope.id()
    )))
}

/// Whether `expected` is the id of this change as it was planned without the hosts, which have since shown that some of
/// its restarts are needless.
pub(super) async fn was_reviewed_without_hosts(
    plan: &Plan,
    expected: &str,
    cluster: &impl Etcd,
) -> bool {
    plan.settings_base().is_some_and(|base| !base.found.is_empty())
        && last_apply::read(cluster, &plan.base)
            .await
            .known_settings()
            .is_ok_and(|record| plan.scope_without_hosts(&record.given).id() == expected)
}

/// Reads the intent of an unfinished apply. Returns `None` if there is none, or the cluster cannot be observed.
async fn unfinished_apply(cluster: &impl Etcd) -> Result<Option<Intent>, Finding> {
    let Ok(live) = cluster.look().await else { return Ok(None) };
    Ok(last_apply::read_with_intent(cluster, &live).await?.intent)
}
