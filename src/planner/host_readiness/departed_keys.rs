//! Which private keys a change deletes, because their member leaves their host, or the file drops `tls.admin`.
//!
//! etcd accepts a member's certificate as a client's until it expires, so a key on a retired host opens the cluster.
//! Only keys that etcdplan has generated are deleted: an installer may have given the same key to other programs.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::help::HintPremise;
use crate::model::cluster::op::Op;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::{MemberSite, MemberSites};
use crate::model::evidence::key_deletion::KeyDeletion;
use crate::model::topology::MemberSpec;
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::tls_defaults::{ADMIN_FILES, admin_paths};
use crate::plan::start_settings::{SettingsSource, StartSettings, files, key_pairs};
use crate::plan::{Plan, Step};

/// Returns the keys that a plan deletes. `pending` are those of the unfinished apply: once a member is removed, nothing
/// else shows where it ran.
pub(crate) fn deletions(
    plan: &Plan,
    hosts: &MemberSites,
    pending: &[KeyDeletion],
) -> Vec<KeyDeletion> {
    if plan.topology.tls.is_none()
        || plan.purpose() != PlanPurpose::Change
        || plan.leaves_file_out()
    {
        return Vec::new();
    }

    let mut all: Vec<_> = plan.steps.iter().filter_map(|step| of_step(plan, step, hosts)).collect();
    let of_admin = hosts.0.iter().filter_map(|site| unwanted_admin(plan, site));
    all.extend(of_admin.filter(|it| !has_leaving_step(plan, it)));
    for earlier in pending.iter().filter(|earlier| is_gone_afterwards(plan, earlier)) {
        if !all.iter().any(|it| it.member_id == earlier.member_id && it.host == earlier.host) {
            all.push(earlier.clone());
        }
    }

    for deletion in &mut all {
        for entry in entries_on_host_of(deletion, plan, hosts) {
            // An entry whose host was not read may use any file.
            let mut used = files_of(entry, plan, hosts).unwrap_or_else(|| deletion.paths.clone());
            used.retain(|path| plan.topology.has_admin() || !path.starts_with(ADMIN_FILES));
            deletion.paths.retain(|path| !used.contains(path));
        }
    }
    all.retain(|deletion| !deletion.paths.is_empty());
    all
}

/// Takes the keys of `tls.admin` on the hosts that keep their members out of `deletions`, because etcdplan has no other
/// login. That refuses any plan but a repair.
pub(crate) fn keep_admin_keys(plan: &Plan, deletions: &mut Vec<KeyDeletion>) -> Option<Finding> {
    deletions.extract_if(.., |it| !is_gone_afterwards(plan, it)).last()?;
    let message = "without `tls.admin`, authentication would lock etcdplan out";
    let finding = if plan.repairs_a_member() {
        Code::KeysNotDeleted.warning(format!("{message}, so its keys stay"))
    } else {
        Code::WouldLockClientOut.refusal(message)
    };
    let other = "log in as a user with the `root` role: `connect.user`, or `connect.certFile` and `keyFile`";
    Some(
        finding
            .help("keep `tls.admin: true` in the file")
            .help(HintPremise::OtherGoal.when("to do without it").say(other)),
    )
}

/// Returns the generated keys of the member that a step removes, or moves to another host.
fn of_step(plan: &Plan, step: &Step, hosts: &MemberSites) -> Option<KeyDeletion> {
    let member = plan.member(step.member_id?)?;
    let site = hosts
        .0
        .iter()
        .find(|site| site.member_id == Some(member.id) && leaves(step, &site.host))?;
    let facts = site.facts().ok()?;
    let settings = facts.settings_in_use()?;
    // Without data, only its name shows that the installation is this member's.
    let is_its_own = match facts.data.owner {
        Some(owner) => owner.member == member.id,
        None => member
            .name
            .as_deref()
            .is_none_or(|name| settings.get(&SettingName::NAME).is_some_and(|own| own == name)),
    };

    let pairs = key_pairs(&settings, &facts.supervisor).into_iter();
    let keys = pairs.chain(admin_paths(&settings, &facts.supervisor)).map(|(_, key)| key);
    is_its_own.then(|| KeyDeletion {
        member: step.action.member.clone(),
        member_id: member.id,
        host: site.host.clone(),
        supervisor: facts.supervisor.name().map(str::to_owned),
        paths: keys.filter(|key| facts.readiness.generated_keys.contains(key)).collect(),
    })
}

/// Returns the key of `tls.admin` on a member's host, if the file no longer asks for it.
fn unwanted_admin(plan: &Plan, site: &MemberSite) -> Option<KeyDeletion> {
    let facts = site.facts().ok().filter(|_| !plan.topology.has_admin())?;
    let (_, key) = admin_paths(&facts.settings_in_use()?, &facts.supervisor)?;
    facts.readiness.generated_keys.contains(&key).then_some(KeyDeletion {
        member: site.entry.clone()?,
        member_id: site.member_id?,
        host: site.host.clone(),
        supervisor: facts.supervisor.name().map(str::to_owned),
        paths: [key].into(),
    })
}

/// Whether a step ends its member's stay on a host.
fn leaves(step: &Step, host: &str) -> bool {
    match step.op() {
        Op::Remove => true,
        Op::MoveData { from, .. } => from.host == host,
        _ => false,
    }
}

/// Whether the member of an earlier deletion has left its host, or does so in this plan.
fn is_gone_afterwards(plan: &Plan, earlier: &KeyDeletion) -> bool {
    let Some(member) = plan.base.member(earlier.member_id) else { return true };
    plan.topology.place_of(member).host != earlier.host || has_leaving_step(plan, earlier)
}

/// Whether a step takes the member of a deletion off its host.
fn has_leaving_step(plan: &Plan, keys: &KeyDeletion) -> bool {
    plan.steps.iter().any(|step| step.member_id == Some(keys.member_id) && leaves(step, &keys.host))
}

/// Returns the entries on the machine that has the keys, under any of its addresses.
fn entries_on_host_of<'p>(
    deletion: &KeyDeletion,
    plan: &'p Plan,
    hosts: &MemberSites,
) -> Vec<&'p MemberSpec> {
    let machine_at = |host: &str| {
        let sites = hosts.0.iter().filter(|site| site.host == host);
        sites.flat_map(MemberSite::facts).map(|facts| &facts.machine).next()
    };
    let machine = machine_at(&deletion.host).filter(|it| !it.addresses.is_empty());
    let is_there = |entry: &&MemberSpec| {
        entry.address() == deletion.host
            || (machine.is_some() && machine_at(entry.address()) == machine)
    };
    plan.topology.members.iter().filter(is_there).collect()
}

/// Returns the files that an entry's member reads after the plan, or `None` if its host was not read.
fn files_of(entry: &MemberSpec, plan: &Plan, hosts: &MemberSites) -> Option<BTreeSet<String>> {
    let joins = |job: &Job| job.member == entry.name && job.starts() && job.is_new();
    let Some(start) = Job::all(plan).into_iter().find(joins) else {
        let facts = hosts.of_entry(&entry.name)?.facts().ok()?;
        return Some(facts.readiness.files.keys().cloned().collect());
    };

    // The facts also list the files of the member that it replaces in place.
    let facts = start.facts(hosts)?;
    let model = SettingsSource::choose(entry, &plan.topology, &plan.base, hosts);
    let values = StartSettings::new(&start, facts, model.as_ref()).effective(facts);
    let admin = admin_paths(&values, &facts.supervisor).map(|(_, key)| key);
    Some(files(&values, &facts.supervisor).map(|(_, path)| path).chain(admin).collect())
}
