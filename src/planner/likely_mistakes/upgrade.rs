//! Warnings and refusals about a change of etcd's version.

use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::base::version::Version;
use crate::model::cluster::member::Name;
use crate::model::cluster::op::Op;
use crate::model::etcd_config::{SettingName, SettingUse, UnsupportedSetting};
use crate::model::evidence::disks::DiskInspections;
use crate::model::evidence::features::{NEW_AUTHENTICATION, crosses, need_raft_snapshots};
use crate::model::evidence::hosts::MemberSites;
use crate::model::evidence::recording::Evidence;
use crate::model::topology::Hook;
use crate::plan::Plan;
use crate::plan::step_safety::{advised_release, client_changes};

/// Returns the findings about starting members with `cluster.version`. Empty if the file has no version, or the plan
/// starts no member. The rule book judges the individual steps.
pub(crate) fn findings(plan: &Plan, evidence: &Evidence) -> Vec<Finding> {
    let Some(to) = plan.topology.cluster.version else { return Vec::new() };
    if !plan.has_step(Op::starts) {
        return Vec::new();
    }

    let features = evidence.features;
    let mut findings = Vec::new();
    findings.extend(client_changes::crossed(&plan.base, features, to));
    if let Some((from, to)) = plan.upgrade() {
        if crosses(from, to, NEW_AUTHENTICATION) {
            findings.push(mixed_authentication(features.authentication));
        }
        if need_raft_snapshots(from, to) {
            findings.push(raft_snapshot_notice(to));
        }
    }

    // The checks of the hosts judge all settings.
    if evidence.hosts.is_none() {
        findings.extend(removed_variables(plan, to));
    }
    findings.extend(joins_without_upgrade(plan, evidence.hosts.as_ref(), to));
    findings
}

/// Warns of new members that may join with a different version from the target of the upgrade.
///
/// A new member starts with the etcd that its host has. The `install` hook does not run for it, because a package may
/// start etcd on the empty data directory, as a new cluster.
fn joins_without_upgrade(plan: &Plan, hosts: Option<&MemberSites>, to: Version) -> Vec<Finding> {
    let is_upgrade =
        plan.base.members.iter().any(|member| member.version.is_some_and(|runs| runs < to));
    // All local processes have one program, and the restarts check its version.
    let is_checked = plan.topology.driver.capabilities().runs_locally
        && plan.hooks().program(Hook::Install).is_none();
    let joins = plan.steps.iter().filter(|step| {
        is_upgrade
            && !is_checked
            && plan.is_first_start_of_learner(step)
            && plan.version_to_install(step).is_none()
            && !(plan.topology.install.is_some() && plan.prepares(&step.action.member))
    });

    let warning = |name: &Name| {
        let installed =
            hosts.and_then(|hosts| hosts.of_entry(name)?.facts().ok()?.readiness.version);
        let message = match installed {
            Some(installed) if installed == to => return None,
            Some(installed) => format!("{name} will join with etcd {installed}, and not {to}"),
            None => {
                format!("{name} will join with the etcd on its host, which may be older than {to}")
            }
        };
        let finding = Code::JoinMayMissUpgrade
            .warning(message)
            .detail("without `install.from`, etcdplan installs nothing for a new member");
        Some(finding.help(HintTask::Install(to.minor).say(format!(
            "install etcd {to} there first, or apply the file again to upgrade that member"
        )).asks(HintTask::Apply)))
    };

    joins.filter_map(|step| warning(&step.action.member)).collect()
}

/// Refuses an upgrade to 3.6 if a database still lists removed members.
///
/// etcd 3.6 reads the members from the database, where `--force-new-cluster` and restores of older versions have left
/// removed ones (etcd issue 20967). From 3.5.26 on, etcd deletes those when it starts.
pub(crate) fn stale_members(disks: &DiskInspections) -> Option<Finding> {
    let lines = disks.inspections.iter().filter_map(|(name, found)| {
        let ids: Vec<_> = found.as_ref()?.stale_members.iter().map(ToString::to_string).collect();
        (!ids.is_empty()).then(|| format!("the database of {name} lists {}", ids.join(", ")))
    });

    let fixed = advised_release(Version::new(3, 5, 26));
    let finding = Code::RemovedMembersWouldReturn
        .refusal("members that were removed would come back with etcd 3.6")
        .details(lines)
        .help(format!("upgrade to {fixed} or later first, which deletes them"));
    (!finding.details.is_empty()).then_some(finding)
}

/// Builds the warning about authentication commands while 3.4 and 3.5 run together.
///
/// 3.4 panics on the log entry of `AuthStatus`, and finds no password in the log entries that 3.5 writes (etcd pull
/// request 11943).
fn mixed_authentication(is_enabled: Option<bool>) -> Finding {
    let crash = "`etcdctl auth status` crashes the members with 3.4 while others run 3.5";
    let unsupported = "etcd does not support a rolling upgrade from 3.4 with authentication";
    let finding = match is_enabled {
        Some(false) => Code::AuthUnsafeDuringUpgrade.warning(crash),
        Some(true) => Code::AuthUnsafeDuringUpgrade
            .warning(format!("authentication is enabled, and {unsupported}"))
            .detail(crash),
        None => Code::AuthUnsafeDuringUpgrade
            .warning(unsupported)
            .detail("could not check whether authentication is enabled")
            .detail(crash),
    };
    finding.help(
        "until all members run 3.5, do not add users, change passwords, or run any `etcdctl auth` command",
    )
}

fn raft_snapshot_notice(Version { major, minor, .. }: Version) -> Finding {
    Code::ForcesRaftSnapshots.warning("before the first start, each member is made to write a raft snapshot",
    )
    .detail(format!(
        "the log may still contain v2 requests, which prevent etcd {major}.{minor} from starting"
    ))
    .detail("`apply` appends up to `--snapshot-count` + 6000 entries that change no key")
}

/// Reports the variables in the file that etcd `to` does not support, for an upgrade or a downgrade.
fn removed_variables(plan: &Plan, to: Version) -> Vec<Finding> {
    let running = plan.base.members.iter().filter_map(|member| member.version);
    let from = running.filter(|version| *version != to).min();
    let variables = plan.topology.members.iter().flat_map(|entry| &entry.host.env);
    let mut variables: Vec<_> = variables.filter(|(_, value)| !value.is_empty()).collect();
    variables.sort();
    variables.dedup();

    let removed = variables.into_iter().filter_map(|(name, value)| {
        UnsupportedSetting::find(&SettingName::from_variable(name), value, to)
    });
    let of_all = |flag| {
        plan.topology.members.iter().map(|it| &it.host.env).fold(flag, UnsupportedSetting::given)
    };
    // The start of a member that is down must not wait for an edit of the file.
    let starts = plan.steps.iter().filter(|step| step.op().starts());
    let mut started = starts.filter_map(|step| plan.member(step.member_id?));
    let usage = if started.any(|member| member.health.serves()) {
        SettingUse::Required
    } else {
        SettingUse::Optional
    };
    removed.filter_map(|flag| of_all(flag).finding("the file", usage, from)).collect()
}

/// Refuses an etcd that is too old or too new for data with this cluster version.
pub(crate) fn cannot_open(host: &str, installed: Version, data: Version) -> Option<Finding> {
    // A new cluster has the version 3.0 for a few seconds.
    if data.minor == 0 || (data.is_beside(installed) && !installed.is_minor_before(data)) {
        return None;
    }

    let needed = format!("{}.{}", data.major, data.minor);
    let message =
        format!("`{host}`: etcd {installed} is installed, which cannot open data of etcd {needed}");
    Some(
        Code::HostNotReady
            .refusal(message)
            .help(HintTask::Install(data.minor).say(format!("install etcd {needed} there"))),
    )
}
