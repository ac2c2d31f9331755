//! A bootstrap needs proof that every host is empty. A host that does not answer does not count as empty.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintPremise, HintSubcommand};
use crate::model::cluster::member::ClusterId;
use crate::model::cluster::observation::BOOTSTRAP_TOKEN;
use crate::model::cluster::survey::DiskState;
use crate::model::evidence::default_ids::{clear_the_host, is_unconfigured, obstruction};
use crate::model::evidence::disks::DiskInspections;
use crate::model::evidence::hosts::{DataState, HostFacts, MemberSites, Supervisor};
use crate::model::topology::MemberSpec;
use crate::plan::Plan;
use crate::plan::start_settings::CLUSTER_STATE;

/// The findings that block a bootstrap, based on the facts of the hosts.
pub(crate) fn of_hosts(plan: &Plan, hosts: &MemberSites) -> Vec<Finding> {
    let problem = |entry: &MemberSpec| {
        let facts = match hosts.of_entry(&entry.name).map(|site| site.facts()) {
            Some(Ok(facts)) => facts,
            Some(Err(why)) => return Some(why.clone().detail(NOT_SEEN)),
            None => return Some(unseen(entry)),
        };

        let (data, path) = (&facts.data, &facts.data.path);
        // A first start that fails leaves an empty database, which the next one renames.
        let is_retry = is_unborn(facts)
            || data.owner.is_some_and(|owner| owner.cluster == plan.base.cluster_id);
        if facts.has_other_data {
            return Some(has_data(
                entry,
                "the settings on the host name another directory, which contains data".to_owned(),
            ));
        }
        if let Some(aside) =
            data.aside.iter().find(|name| !(is_retry && name.starts_with("member.old-")))
        {
            return Some(has_data(
                entry,
                format!("`{path}/{aside}` contains old data that was renamed"),
            ));
        }

        match (data.state, data.owner) {
            // A host without a supervisor is refused for that, or is checked again once it is prepared.
            (DataState::Empty, _) if data.is_guess && facts.supervisor != Supervisor::Unknown => {
                Some(unseen(entry).help(Hint::name_data_dir(None)))
            }
            (DataState::Empty, _) => None,
            (DataState::WithoutLog, _) if is_unborn(facts) => None,
            (_, Some(owner)) => of_cluster(plan, entry, owner.cluster),
            (state, None) => Some(has_data(entry, format!("`{path}` has {state}"))),
        }
    };

    plan.topology.members.iter().filter_map(problem).collect()
}

/// Returns the findings that block a bootstrap, based only on inspections of the data directories.
pub(crate) fn of_disks(plan: &Plan, remains: &DiskInspections) -> Vec<Finding> {
    let problem = |entry: &MemberSpec| match remains.inspections.get(&entry.name) {
        None if plan.topology.driver.reads_disks() => {
            Some(unseen(entry).with_causes(remains.failures.get(&entry.name).cloned()))
        }
        None => Some(
            unseen(entry)
                .help("use a driver that inspects the hosts: `ssh`, or `exec` with `check`"),
        ),
        Some(None) => None,
        Some(Some(found)) if found.disk.state == DiskState::PutAside => Some(has_data(
            entry,
            format!("the host has renamed data of cluster {}", found.disk.cluster),
        )),
        Some(Some(found)) if is_unconfigured(found.disk.current_list()) => {
            Some(obstruction(entry.address(), found.database.keys, vec![clear_the_host()]))
        }
        Some(Some(found)) => of_cluster(plan, entry, found.disk.cluster),
    };

    remains
        .failures
        .values()
        .cloned()
        .chain(plan.topology.members.iter().filter_map(problem))
        .collect()
}

const NOT_SEEN: &str =
    "etcdplan creates a cluster only after it has verified that every host is empty";

/// Whether a bootstrap has configured this host for its first start, and that start has not succeeded.
fn is_unborn(facts: &HostFacts) -> bool {
    let settings = facts.settings().unwrap_or_default();
    settings.get(&CLUSTER_STATE).is_some_and(|state| state == "new")
        && settings
            .get("ETCD_INITIAL_CLUSTER_TOKEN")
            .is_some_and(|token| token.starts_with(BOOTSTRAP_TOKEN))
}

/// Refuses a host that has data of `cluster`, unless it is the first member's data from an earlier run of this plan.
///
/// Once another member has joined, a cluster that does not answer needs `recover`: if the first member had lost its
/// data, it would bootstrap the same cluster a second time.
fn of_cluster(plan: &Plan, entry: &MemberSpec, cluster: ClusterId) -> Option<Finding> {
    let is_first = plan.steps.first().is_some_and(|step| step.action.member == entry.name);
    (!is_first || cluster != plan.base.cluster_id)
        .then(|| has_data(entry, format!("it has data of cluster {cluster}")))
}

fn unseen(entry: &MemberSpec) -> Finding {
    Code::BootstrapNeedsEmptyHost
        .refusal(format!("the data directory of {} was not inspected", entry.name))
        .detail(NOT_SEEN)
}

fn has_data(entry: &MemberSpec, evidence: String) -> Finding {
    Code::BootstrapNeedsEmptyHost
        .refusal(format!("the host of {} is not empty: `{}`", entry.name, entry.address()))
        .detail(evidence)
        .help(
            HintPremise::ClusterIsLeft
                .when("to bring that cluster back")
                .run(HintSubcommand::Recover),
        )
        .help(clear_the_host())
}
