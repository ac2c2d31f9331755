//! Whether the `prepare` hook has changed the cluster so that the plan must not continue.
//!
//! An installer's playbook may also rewrite the certificates, settings and binaries of the running members.

use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintPremise, HintTask};
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::{FileState, HostFacts, MemberSite, MemberSites};
use crate::model::evidence::peer_certificates::PeerIssuers;
use crate::plan::Plan;
use crate::plan::start_settings::files;
use crate::planner::likely_mistakes::upgrade::cannot_open;

/// Stops the run if the CA file of a running member has changed, or can no longer be read. The finding is a *not yet*
/// if no file has another CA, because an installer may be about to write it again.
///
/// etcd reads that file only at its start, but reads its certificate at each handshake. So a member would go on
/// trusting the old CA, and show a certificate of the new one.
pub(crate) fn check_authorities(
    before: &MemberSites,
    after: &MemberSites,
    cluster: &Observation,
) -> Result<(), Finding> {
    let (mut changes, mut severity) = (Vec::new(), Severity::NotYet);
    for old in &before.0 {
        let Some(facts) = old.facts().ok().filter(|facts| facts.process.is_some()) else {
            continue;
        };
        let is_same = |new: &&MemberSite| (&new.host, new.member_id) == (&old.host, old.member_id);
        let Some(new) = after.0.iter().find(is_same) else { continue };
        let is_dead =
            old.member_id.and_then(|id| cluster.member(id)).is_some_and(|it| !it.health.may_run());

        for (path, state) in authorities(facts) {
            let now = match new.facts() {
                Ok(facts) => facts.readiness.files.get(&path),
                Err(_) if is_dead => continue,
                Err(why) => return Err(why.clone().into_error()),
            };
            if now != Some(state) {
                if matches!(now, Some(FileState::Certificate(_))) {
                    severity = Severity::Error;
                }
                changes.push(format!("`{path}` on `{}`", old.host));
            }
        }
    }
    if changes.is_empty() {
        return Ok(());
    }

    changes.dedup();
    let finding = Code::ChangedByPrepareHook
        .error("the CA file of a running member has changed")
        .details(changes)
        .detail("etcd trusts the old CA until it restarts, so new connections may fail")
        .help(HintTask::PutCaBack.say(
            "put the old CA and certificates back on those hosts, and restart no member before \
             that",
        ))
        .help("make the hook issue certificates from this cluster's CA")
        .help(run_again());
    Err(Finding { severity, ..finding })
}

/// Returns the path and the content of each CA file that a member's process uses.
fn authorities(facts: &HostFacts) -> Vec<(String, &FileState)> {
    let values = facts.running().cloned().or_else(|| facts.settings()).unwrap_or_default();
    let paths =
        files(&values, &facts.supervisor).filter(|(key, _)| key.as_str().ends_with("CA_FILE"));
    paths.filter_map(|(_, path)| Some((path.clone(), facts.readiness.files.get(&path)?))).collect()
}

/// Checks that every member that was healthy still is, as seen over new connections.
pub(crate) fn check_health(before: &Observation, after: &Observation) -> Result<(), Finding> {
    let were_healthy = before.members.iter().filter(|it| it.health == Health::Healthy);
    let lines: Vec<_> = were_healthy
        .filter_map(|old| after.member(old.id))
        .filter(|now| now.health != Health::Healthy)
        .map(|now| format!("{now} is {}", now.health))
        .collect();
    if lines.is_empty() && after.standing().has_quorum() {
        return Ok(());
    }
    Err(unhealthy().details(lines))
}

/// Checks that the members still show their peers a certificate from the same CA. The quorum does not prove that: it
/// rests on connections that are already open.
pub(crate) fn check_peer_issuers(
    before: &PeerIssuers,
    after: &PeerIssuers,
    cluster: &Observation,
) -> Result<(), Finding> {
    let lines = cluster.members.iter().filter_map(|member| {
        let old = before.0.get(&member.id)?;
        match after.0.get(&member.id) {
            None => Some(format!("{member} shows no certificate at its peer URL")),
            Some(new) if new.is_unlike(old) => {
                Some(format!("{member} shows its peers a certificate from a different CA"))
            }
            Some(_) => None,
        }
    });
    let lines: Vec<_> = lines.collect();
    if lines.is_empty() { Ok(()) } else { Err(unhealthy().details(lines)) }
}

/// The error for a cluster that accepts no new connection. It may still serve the old ones, so the hints of `causes`,
/// which are for an outage, are left out.
pub(crate) fn without_answer(causes: Vec<Finding>) -> Finding {
    Finding { help: unhealthy().help, ..unhealthy().with_causes(causes) }
}

fn unhealthy() -> Finding {
    Code::ChangedByPrepareHook
        .error("over new connections, the cluster is not as healthy as before")
        .help(HintPremise::OtherGoal.say("find the cause: `etcdplan doctor -f FILE`"))
        .help(run_again())
}

/// Stops the run if members were added, removed or promoted, or run another version. A new plan would have other steps.
pub(crate) fn check_members(before: &Observation, after: &Observation) -> Result<(), Finding> {
    let mut lines = Vec::new();
    for old in &before.members {
        match after.member(old.id) {
            None => lines.push(format!("{old} was removed")),
            Some(now) if (now.role, &now.peer_urls) != (old.role, &old.peer_urls) => {
                lines.push(format!("{now} has another role or other peer URLs"));
            }
            Some(now) => {
                let versions = old.version.zip(now.version).filter(|(old, new)| old != new);
                lines.extend(
                    versions.map(|(old, new)| format!("{now} runs etcd {new}, and ran {old}")),
                );
            }
        }
    }
    let added = after.members.iter().filter(|now| before.member(now.id).is_none());
    lines.extend(added.map(|now| format!("a member was added at {}", now.peer_urls)));
    if lines.is_empty() { Ok(()) } else { Err(steps_differ().details(lines)) }
}

/// Stops the run for a warning about a host that the hook has caused: if a running member could no longer restart, or
/// if a new plan would restart a member for its drift.
///
/// While a member is down, no plan corrects drift, so the repair continues.
pub(crate) fn check_new_warnings(
    plan: &Plan,
    cluster: &Observation,
    warnings: &[Finding],
) -> Result<(), Finding> {
    let having = |codes: &[Code]| -> Vec<_> {
        warnings.iter().filter(|warning| warning.is_any_of(codes)).cloned().collect()
    };

    let broken = having(&[Code::NextStartMayFail, Code::ForceNewClusterPending]);
    if !broken.is_empty() {
        return Err(cannot_restart(broken));
    }

    let drift = having(&[Code::SettingsDifferFromFile]);
    if plan.requires().exact_settings && cluster.down().next().is_none() && !drift.is_empty() {
        let lines = drift.into_iter().flat_map(|it| [vec![it.message], it.details].concat());
        return Err(steps_differ().details(lines));
    }
    Ok(())
}

/// Stops a recovery if a member that it has started now has an etcd that cannot open its data. The checks of the hosts
/// do not see that, because they judge a recovery by the lost cluster.
pub(crate) fn check_recovered_binaries(
    before: &MemberSites,
    after: &MemberSites,
    cluster: &Observation,
) -> Result<(), Finding> {
    let refusal = |site: &MemberSite| {
        let old = site.facts().ok().filter(|facts| facts.process.is_some())?.readiness.version?;
        let now = after.0.iter().find(|it| it.host == site.host)?;
        let new = now.facts().ok()?.readiness.version.filter(|new| *new != old)?;
        cannot_open(&site.host, new, cluster.version?)
    };
    let broken: Vec<_> = before.0.iter().filter_map(refusal).collect();
    if broken.is_empty() { Ok(()) } else { Err(cannot_restart(broken)) }
}

fn cannot_restart(causes: Vec<Finding>) -> Finding {
    Code::ChangedByPrepareHook
        .error("a running member may no longer be able to restart")
        .with_causes(causes)
        .help(run_again())
}

/// Warns of each running member whose host now has another etcd. With `cluster.version`, the checks of the hosts do
/// that.
pub(crate) fn replaced_binaries(
    plan: &Plan,
    before: &MemberSites,
    after: &MemberSites,
) -> Vec<Finding> {
    let warning = |site: &MemberSite| {
        let old = site.facts().ok().filter(|facts| facts.process.is_some())?.readiness.version?;
        let new = after.of_member(site.member_id?)?.facts().ok()?.readiness.version?;
        let message = format!(
            "`{}`: the hook has replaced etcd {old} with {new}, which runs after the next restart",
            site.host
        );
        (old != new).then(|| Code::InstalledVersionDiffers.warning(message))
    };
    before
        .0
        .iter()
        .filter(|_| plan.topology.cluster.version.is_none())
        .filter_map(warning)
        .collect()
}

fn steps_differ() -> Finding {
    Code::ChangedByPrepareHook
        .error("the cluster has changed, so the plan would now have other steps")
        .help(HintTask::Apply.say("plan and apply the file again"))
}

fn run_again() -> Hint {
    HintPremise::Goal
        .say("once that is resolved, plan and apply the file again")
        .asks(HintTask::Apply)
}
