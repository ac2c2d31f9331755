//! The quota that each member has after a plan, and whether its database fits.

use crate::base::amount::Size;
use crate::base::finding::{Finding, Severity, code};
use crate::evidence::databases::{QUOTA, quota_setting};
use crate::plan::Step;
use crate::plan::diff::{Change, ChangeKind};
use crate::plan::document::Document;

/// The first member that reaches its quota stops all writes.
pub(super) fn too_small(plan: &Document, change: &Change) -> Option<Finding> {
    let entry = plan.wanted(change)?;
    let start = plan.steps_of(&entry.name).find(|step| step.op().starts())?;
    let quota = in_effect(plan, start, change.arrives())?;
    // A new member copies a voter's database. A learner's may be larger, as it cannot be defragmented.
    let own = plan.live(change).filter(|_| !change.arrives());
    let size = plan.base.voters().chain(own).filter_map(|live| live.db_size).max()?;
    let others = plan.base.members.iter().filter_map(|live| live.quota).min();
    let is_less = change.arrives() && others.is_some_and(|others| quota < others);
    // A full cluster can still restart or replace a member with the quota that it has.
    let present = own.and_then(|own| own.quota).or(others);
    let is_usual = present.is_some_and(|present| quota >= present);
    let enough = others.filter(|others| *others >= size).unwrap_or(Size(4 * size.0)).0;
    let message = format!("{} would have a quota of {quota} for its database", entry.name);
    let is_default = entry.host.env.get(QUOTA).is_none_or(String::is_empty);
    let finding = Finding::refusal(code::QUOTA_TOO_SMALL, message)
        .details(is_default.then_some("that is etcd's default, because the file sets no quota"))
        .detail(format!("the database has {size}, and all members should have the same quota"))
        .help(format!("write `{QUOTA}: \"{enough}\"` into `host.env`"));
    if quota < size && !is_usual {
        let help = "to make the database smaller first: `etcdplan apply -f FILE --free-space`";
        return Some(finding.help(help));
    }
    (quota < size || is_less).then_some(Finding { severity: Severity::Warning, ..finding })
}

/// The quota with which a step starts its member. `None`: there is no limit, or the host's own setting counts.
fn in_effect(plan: &Document, start: &Step, arrives: bool) -> Option<Size> {
    let (entry, driver) = (plan.entry_for(start)?, plan.topology.driver.capabilities());
    // An empty value removes the setting, so that etcd's default applies.
    let given = entry.host.env.get(QUOTA);
    // A local process has only the file's settings. On a probed host, a new member inherits a peer's.
    let is_only_source = driver.runs_locally || (arrives && !driver.probes_hosts);
    if given.is_none() && !is_only_source {
        return None;
    }
    quota_setting(given)
}

/// The quota is the only setting of `host.env` that can be compared without inspecting the hosts.
pub(super) fn differ_from_file(plan: &Document) -> Option<Finding> {
    let kept = plan.changes.iter().filter(|change| change.kind == ChangeKind::Keep);
    let lines = kept.filter_map(|change| {
        let (wanted, has) = (plan.wanted(change)?.host.env.get(QUOTA)?, plan.live(change)?.quota?);
        let wanted = Size(wanted.parse().ok().filter(|bytes| *bytes != 0)?);
        (wanted != has).then(|| format!("{} has {has}, but the file says {wanted}", change.member))
    });
    let lines: Vec<_> = lines.collect();
    let flag = if plan.topology.driver.capabilities().probes_hosts {
        "--sync-settings"
    } else {
        "--restart all"
    };
    let finding = Finding::warning(
        code::OTHER_QUOTA,
        "the quota differs from the file, and this plan does not change it",
    )
    .help(format!("restart the members with the file's settings: `{flag}`"));
    let finding = if plan.settings_base().is_some() {
        finding
    } else {
        finding.help("to let every plan apply changed settings, add `policy: { syncSettings: true }` to the file")
    };
    (!lines.is_empty()).then(|| finding.details(lines))
}
