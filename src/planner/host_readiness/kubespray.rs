//! Warns that the next run of kubespray would undo a plan, and says how to prevent that.

mod inventory;
mod template;

use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::base::text::Text;
use crate::base::version::Version;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::{KubesprayFile, MemberChanges, MemberSites};
use crate::model::evidence::recording::Evidence;
use crate::model::topology::MemberSpec;
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;

/// Builds the warning with the inventory snippet. Returns `None` if the plan changes nothing that kubespray manages.
pub(super) fn with_snippet(
    plan: &Plan,
    hosts: &MemberSites,
    written: &[MemberChanges],
    file: KubesprayFile,
) -> Option<Finding> {
    let changes_settings = written.iter().any(|member| edits_generated_file(member, hosts));
    if !changes_settings && !releases_settings(plan) && !changes_members_or_version(plan) {
        return None;
    }

    let snippet = inventory::snippet(plan, hosts, written, file);
    let mut finding = warning(plan)
        .detail("these variables describe the hosts as this plan leaves them:")
        .details(snippet.iter().map(|line| Text::verbatim(line)));
    if file == KubesprayFile::Events {
        finding = finding.detail(
            "kubespray also gives these variables to the main cluster: keep the entries that it \
             needs",
        );
    }

    finding = finding.help(
        "after the apply, merge them with the inventory's existing group and host entries; \
         keep only the `etcd_extra_vars` shown, because a host's replaces the group's",
    );
    finding.help.extend(group_hint(plan));
    Some(finding)
}

/// Builds the warning for a plan that has not read the hosts, if an earlier apply has recorded that kubespray manages
/// them.
pub(crate) fn from_record(plan: &Plan, evidence: &Evidence) -> Option<Finding> {
    if !evidence.is_managed_by_kubespray || evidence.hosts.is_some() {
        return None;
    }

    let mut restarts = plan.steps.iter().filter(|step| step.member_id.is_some());
    let changes_settings = restarts.any(|step| !plan.shown_settings(step).is_empty());
    if !changes_settings && !releases_settings(plan) && !changes_members_or_version(plan) {
        return None;
    }

    let mut finding = warning(plan)
        .help("update the inventory before kubespray runs again; the apply prints the variables");
    finding.help.extend(group_hint(plan));
    Some(finding)
}

/// Builds the warning that the next run of kubespray may undo the plan. The caller adds the hints.
pub(super) fn warning(plan: &Plan) -> Finding {
    let stale_version = new_version(plan).map(|version| {
        format!(
            "unless `etcd_version` is {version}, it installs a different etcd on every member; \
             one that is too old for the data takes the whole cluster down"
        )
    });
    Code::KubesprayMayUndoChange
        .warning("the next run of kubespray may undo this change")
        .detail("kubespray rewrites etcd's configuration from its inventory")
        .details(stale_version)
}

/// Returns the version to which the plan upgrades or downgrades.
pub(super) fn new_version(plan: &Plan) -> Option<Version> {
    plan.steps.iter().find_map(|step| {
        let running = plan.member(step.member_id?)?.version?;
        step.op().started_version(None).filter(|next| *next != running)
    })
}

/// Returns the hint to update the inventory's `etcd` group, if the plan adds or drops a host.
///
/// That update must wait until after the apply, or kubespray would add a new host as a voter that cannot start. But
/// a `prepare` hook needs the new host in the inventory.
pub(super) fn group_hint(plan: &Plan) -> Option<Hint> {
    let (live, wanted) = (&plan.base.members, &plan.topology.members);
    let has_same_hosts = live.len() == wanted.len()
        && live
            .iter()
            .all(|old| wanted.iter().any(|new| new.peer_urls.shares_host(&old.peer_urls)));
    if has_same_hosts || !applies_members(plan) {
        return None;
    }

    let hosts = wanted.iter().map(MemberSpec::address).collect::<Vec<_>>().join("`, `");
    let group = format!(
        "give the `etcd` group exactly these hosts, each with its `etcd_member_name`: `{hosts}`"
    );
    let help = if plan.starts_to_prepare().next().is_some() {
        format!("before the apply, {group}; run the playbook yourself only afterwards")
    } else {
        format!("only after the apply, {group}")
    };
    Some(help.into())
}

/// Whether the file has dropped a setting that keeps its value. From now on, only the inventory holds that value.
fn releases_settings(plan: &Plan) -> bool {
    plan.settings_base().is_some_and(|base| !base.left_alone.is_empty())
}

fn changes_members_or_version(plan: &Plan) -> bool {
    let changes_name_or_urls = plan.changes.iter().any(|change| {
        let Some((old, new)) = plan.live(change).zip(plan.wanted(change)) else { return false };
        old.name.as_ref().is_some_and(|name| *name != new.name)
            || old.peer_urls != new.peer_urls
            || (!old.client_urls.is_empty() && old.client_urls != new.client_urls)
    });

    (changes_name_or_urls && applies_members(plan))
        || new_version(plan).is_some()
        || group_hint(plan).is_some()
}

/// Whether the plan has steps and applies the file's member list, as an ordinary change, a bootstrap or a restore does.
fn applies_members(plan: &Plan) -> bool {
    let is_full_change = plan.purpose() == PlanPurpose::Change && !plan.leaves_file_out();
    !plan.steps.is_empty() && (is_full_change || plan.new_cluster().is_some())
}

/// Whether a plan changes a lasting setting in a file that kubespray has generated.
fn edits_generated_file(member: &MemberChanges, hosts: &MemberSites) -> bool {
    let facts = hosts.of_entry(&member.member).and_then(|site| site.facts().ok());
    facts.is_some_and(|facts| facts.kubespray_file().is_some())
        && member.changes.iter().any(|change| {
            !template::is_generated(&change.key) && change.key != SettingName::PEER_URLS
        })
}
