//! `apply --expect ID`: only the change that was reviewed is applied.

use crate::backend::Etcd;
use crate::backend::keys::last_apply;
use crate::base::finding::{Finding, code};
use crate::evidence::scope::Scope;
use crate::plan::document::Document;

/// Refuses a plan that would act, unless it is the expected change or what an interrupted apply has left of it.
pub async fn check_is_expected(
    plan: &Document,
    expected: &str,
    cluster: &impl Etcd,
) -> Result<(), Finding> {
    let scope = plan.scope();
    if !plan.applyable || !plan.needs_run() || scope.id() == expected {
        return Ok(());
    }
    // Whoever can write to the cluster cannot widen a recorded scope: its id would change.
    let begun = unfinished_changes(cluster).await?.into_iter().find(|begun| begun.id() == expected);
    let message = match begun {
        Some(begun) if begun.covers(&scope) => return Ok(()),
        Some(_) => "the expected change was begun, but this plan is not just the rest of it",
        None => "this plan is not the expected change",
    };
    Err(Finding::refusal(code::OTHER_CHANGE, message)
        .detail(format!("expected: {expected}"))
        .detail(format!("this plan: {}", scope.id()))
        .detail("the cluster, the file or the flags differ from those of the review, so nothing was changed")
        .help(format!("review the plan above. If it is right, apply it with `--expect {}`", scope.id())))
}

async fn unfinished_changes(cluster: &impl Etcd) -> Result<Vec<Scope>, Finding> {
    let Ok(live) = cluster.look().await else { return Ok(Vec::new()) };
    Ok(last_apply::intent(cluster, &live).await?.map(|intent| intent.scopes).unwrap_or_default())
}
