//! Recovery from a lost quorum, as an ordinary plan.
//!
//! ```text
//! remains ── roster ─┬─ start     enough disks for a quorum: nothing is lost
//!                    └─ restore   fewer: a new cluster, with all that is left
//! ```
//!
//! Both begin with the most up-to-date log that contains every entry that any disk proves committed.
//!
//! ```
//! use etcdplan::recovery::recover;
//!
//! let file = "m1 m2 m3".parse().unwrap();
//! let two_are_older = "voters=(m1-@10 m2-@10 m3-@15)".parse().unwrap();
//! let plan = recover(&file, &two_are_older, &Default::default());
//! assert_eq!(plan.steps[0].action.to_string(), "start m3");
//! ```

mod doubts;
mod election;
mod in_place;
pub(crate) mod joins;
mod roll_back;
mod roster;
mod warnings;

use std::cmp::Reverse;

use crate::base::finding::Finding;
use crate::cluster::action::{Action, Origin};
use crate::cluster::member::{ClusterId, Health, MemberId, Role, first_member};
use crate::cluster::model::kept_apart;
use crate::cluster::observation::Observation;
use crate::cluster::op::Op;
use crate::cluster::survey::{Disk, DiskState, Flaw, HostStates, Survey, second_cluster};
use crate::evidence::v2::{V2Keys, Witness};
use crate::plan::diff::{Change, ChangeKind};
use crate::plan::document::{Document, Requirements};
use crate::plan::{Plan, Purpose, Source, Step};
use crate::safety::Limits;
use crate::topology::{MemberSpec, Topology};

use doubts::{ALWAYS, RESTORE, a_disk_is_unseen, a_quorum_lives, check};
use joins::{joins, one_by_one};
use roll_back::a_majority_is_out_of_reach;
use roster::{Old, Roster, forget_other_clusters, identified};
use warnings::{v2_keys_are_lost, what_may_be_lost, who_is_left_out, who_was_a_member};

pub(crate) use roll_back::Revisions;

/// By how much a new cluster raises its revisions, so that no watcher goes back in time.
const REVISIONS: u64 = 1_000_000_000;

/// The inputs to a recovery besides the file and the survey.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct RecoveryOptions {
    /// `--in-place`
    pub(crate) in_place: bool,
    /// `--allow-outage`
    pub allow_outage: bool,
    /// What disks and members say about v2 keys.
    pub(crate) v2_keys: Vec<Witness>,
    pub(crate) hosts: HostStates,
    /// Known if there is a backup, and a member answers.
    pub(crate) revisions: Option<Revisions>,
}

/// Plans a recovery. If none is possible, the plan says why, and what would help.
pub fn recover(topology: &Topology, survey: &Survey, source: &Source) -> Plan {
    // A `Survey` says nothing about v2 keys, so the file decides. etcd does not serve them by default.
    let v2_keys = vec![Witness { name: "etcd's default".to_owned(), keys: V2Keys::NotServed }];
    plan(topology, survey, source, &RecoveryOptions { v2_keys, ..RecoveryOptions::default() })
}

/// [`recover`] with options, and with what they require of `apply`.
#[doc(hidden)]
pub fn document(
    topology: &Topology,
    survey: &Survey,
    source: &Source,
    options: &RecoveryOptions,
) -> Document {
    let plan = plan(topology, survey, source, options);
    let force_new_cluster = plan.survivor().is_some();
    let roll_back = plan.purpose() == Purpose::RollBack;
    Document::new(plan, Requirements { force_new_cluster, roll_back, ..Requirements::default() })
}

fn plan(topology: &Topology, survey: &Survey, source: &Source, options: &RecoveryOptions) -> Plan {
    // The file may pin the lost cluster and its members.
    let mut unpinned = topology.clone();
    unpinned.cluster.id = None;
    unpinned.members.iter_mut().for_each(|member| member.id = None);
    // The quorum is lost already, or the operator gives it up.
    let limits = Limits { allow_outage: true, ..Limits::default() };
    let mut survey = survey.clone();
    let overlooked = forget_other_clusters(topology, &mut survey);
    let survey = &identified(topology, survey);
    Plan::default().completed(|plan| {
        plan.findings.extend(overlooked);
        (plan.topology, plan.limits, plan.source) = (unpinned, limits, source.clone());
        let roster = Roster::new(topology, survey, &options.hosts)?;
        second_cluster(&survey.disks)?;
        let serving = roll_back::cluster_to_give_up(&roster).filter(|_| options.allow_outage);
        let quorum = if serving.is_some() { a_majority_is_out_of_reach } else { a_quorum_lives };
        check(&[quorum], &roster)?;
        plan.base = roster.observation(false);
        check(ALWAYS, &roster)?;
        let given_up = roster.members.iter().filter(|old| old.is_given_up());
        plan.confirm_lost = given_up.map(|old| old.name.clone()).collect();
        match election::quorum(&roster).filter(|_| survey.backup.is_none()) {
            Some(members) => start(plan, &roster, &members)?,
            None => restore(plan, &roster, serving, options)?,
        }
        plan.findings.extend(who_was_a_member(&roster));
        Ok(())
    })
}

/// Plans to start these members on their existing data.
fn start(plan: &mut Plan, roster: &Roster<'_>, members: &[&Old<'_>]) -> Result<(), Vec<Finding>> {
    let has_part = |old: &Old<'_>| members.iter().any(|member| member.name == old.name);
    let stopped = |old: &&&Old<'_>| old.disk.is_some_and(|disk| disk.state == DiskState::Stopped);
    let starts = members.iter().filter(stopped).filter_map(|old| {
        let start = Op::Start { at: &old.spec?.place() };
        Some(step(old, start, "the newest log first, so that it leads"))
    });
    // Members that take no part could still vote or be elected.
    let others = roster.members.iter().filter(|old| old.runs() && !has_part(old));
    let steps: Vec<_> = others.filter_map(stop).chain(starts).collect();
    if steps.is_empty() {
        return Err(kept_apart().into());
    }
    plan.changes = changes(roster, |old| match old.health() {
        Health::Stopped if has_part(old) => (ChangeKind::Restart, "its data is there"),
        _ => (ChangeKind::Keep, "as it is"),
    });
    plan.follow(one_by_one(steps))?;
    plan.findings.extend(who_is_left_out(roster, members));
    Ok(())
}

fn stop(old: &Old<'_>) -> Option<Step> {
    let stop = Op::Stop { at: &old.spec?.place() };
    Some(step(old, stop, "it must not vote or write during recovery"))
}

/// Plans a new cluster: one member restores the remaining data, and the others join as new members. `serving`
/// is the cluster that a roll-back gives up.
fn restore(
    plan: &mut Plan,
    roster: &Roster<'_>,
    serving: Option<&Observation>,
    options: &RecoveryOptions,
) -> Result<(), Vec<Finding>> {
    check(if serving.is_some() { &[a_disk_is_unseen] } else { RESTORE }, roster)?;
    let (seed, spec, from) = seed(roster, options)?;
    plan.base = roster.observation(true);
    // A supervisor starts etcd again, also on an empty directory. So its member is dead, and not stopped.
    let may_return = |old: &Old<'_>| {
        old.listed.is_some()
            && !old.health().may_run()
            && roster.hosts.supervised.contains(&old.name)
    };
    // A `putAside` step names the lost cluster. After a total loss, no disk records its id.
    if plan.base.cluster_id.known().is_none() && roster.members.iter().any(may_return) {
        plan.base.cluster_id = ClusterId::of_lost_cluster(roster.topology.cluster.id);
    }
    for old in roster.members.iter().filter(|old| may_return(old)) {
        let own =
            plan.base.members.iter_mut().filter(|it| old.listed.iter().any(|old| old.id == it.id));
        own.for_each(|member| member.health = Health::Dead);
    }
    if let Some(live) = serving {
        plan.base = roll_back::as_it_serves(plan.base.clone(), live);
    }
    let mut wanted = plan.topology.clone();
    let left_out = joins::leave_out(&mut wanted, roster, &seed.name);
    plan.changes = changes(roster, |old| match (wanted.member(&old.name), &old.listed) {
        _ if old.name == seed.name => (ChangeKind::Restart, "the new cluster begins with it"),
        (None, _) if old.spec.is_some() => (ChangeKind::Remove, "it cannot join now"),
        (None, _) => (ChangeKind::Remove, "not in the file"),
        (Some(_), None) => (ChangeKind::Add, "not in the cluster"),
        _ => (ChangeKind::Replace, "it joins the new cluster as a new member"),
    });

    let stops = roster.members.iter().filter(|old| old.runs() || may_return(old)).filter_map(stop);
    let leaving = roster.members.iter().filter(|old| !options.in_place || old.name != seed.name);
    let asides = leaving.filter_map(|old| {
        let disk = old.disk.filter(|disk| disk.state != DiskState::PutAside);
        let cluster =
            disk.map(|it| it.cluster).or(may_return(old).then_some(plan.base.cluster_id))?;
        Some(step(old, Op::PutAside { at: &old.spec?.place(), cluster }, "nothing old is deleted"))
    });
    let Beginning { restore, new_member, warning } = if options.in_place {
        in_place::beginning(seed, spec)?
    } else {
        new_cluster(&plan.base, spec, &from, options.revisions)
    };
    let start = Op::Start { at: &spec.place() };
    let begin = [restore, start.on(&seed.name)]
        .map(|action| Step::new(action, "the new cluster begins with it"));
    let begin: Vec<_> = stops.chain(asides).chain(begin).collect();
    let joins = joins(&wanted, spec, new_member, begin.len())?;
    plan.follow(one_by_one(begin.into_iter().chain(joins)))?;

    let mut losses = what_may_be_lost(roster);
    if let Some(lacks) = losses.first_mut().filter(|_| serving.is_some()) {
        *lacks = roll_back::warning(options.revisions);
    }
    plan.findings.extend(losses.into_iter().chain(left_out));
    if !options.in_place {
        plan.findings.extend(v2_keys_are_lost(roster, seed, &options.v2_keys));
    }
    if spec.role == Role::Learner {
        let message = format!("`{}` will vote in the new cluster", seed.name);
        let help = "to make it a learner again, when the cluster is back: `etcdplan plan -f FILE`";
        plan.findings.push(Finding::warning("W0485", message).help(help));
    }
    plan.findings.push(warning);
    Ok(())
}

/// How the first member of the recovered cluster comes about.
struct Beginning {
    restore: Action,
    new_member: MemberId,
    /// What that means for the cluster's id.
    warning: Finding,
}

fn new_cluster(
    lost: &Observation,
    spec: &MemberSpec,
    from: &Origin,
    revisions: Option<Revisions>,
) -> Beginning {
    // etcd makes the ids from a token that is used once.
    let time = lost.observed_at.replace(['-', ':'], "");
    let token = format!("{}-{time}", lost.cluster_id);
    let (new_member, cluster) = first_member(&spec.peer_urls, &token);
    let raise_revisions = REVISIONS + revisions.map_or(0, Revisions::given_up);
    let (at, peer_urls, token) = (&spec.place(), &spec.peer_urls, &token);
    let restore = Op::Restore { at, cluster, new_member, token, peer_urls, from, raise_revisions }
        .on(&spec.name);
    let message = format!("the new cluster will have another id: {cluster}");
    let help = format!("when it is back, set `cluster.id` in the file to `{cluster}`");
    Beginning { restore, new_member, warning: Finding::warning("W0484", message).help(help) }
}

/// The first member of the new cluster, and its data: the backup, or else the most up-to-date complete log.
fn seed<'r>(
    roster: &'r Roster<'_>,
    options: &RecoveryOptions,
) -> Result<(&'r Old<'r>, &'r MemberSpec, Origin), Finding> {
    let in_file = roster.members.iter().filter_map(|old| Some((old, old.spec?)));
    let nothing = || {
        let logs = roster.members.iter().filter(|old| old.disk.is_some());
        Finding::refusal("E0485", "there is nothing to restore the cluster from")
            .details(logs.map(|old| format!("`{}` has a log, but no intact database", old.name)))
            .help("give a backup: `--backup FILE`")
            .help("bring the disk of any member to a host in the file")
    };
    if let Some(backup) = &roster.survey.backup {
        let voters = in_file.filter(|(_, spec)| spec.role == Role::Voter);
        let (old, spec) = voters
            .min_by_key(|(old, _)| (!old.is_seen(), !old.is_looked_at))
            .ok_or_else(nothing)?;
        let (path, sha256) = (backup.path.clone(), backup.sha256.clone());
        return Ok((old, spec, Origin::Backup { path, sha256 }));
    }
    let whole = |disk: &&Disk| disk.flaw != Some(Flaw::LostData);
    let disks = in_file.filter_map(|(old, spec)| Some((old, spec, old.disk.filter(whole)?)));
    let mut disks: Vec<_> = disks.collect();
    if disks.is_empty() {
        return Err(nothing());
    }
    disks.sort_by_key(|(old, _, it)| {
        let can_go_on = options.in_place && old.startable().is_some();
        Reverse((it.log.end(), can_go_on, it.flaw.is_none(), old.votes()))
    });
    let complete = disks.iter().find(|(.., disk)| roster.survey.is_complete(&disk.log));
    let (old, spec, _) = complete.ok_or_else(|| nobody_has_everything(roster))?;
    Ok((old, spec, Origin::Log))
}

/// The logs have diverged, or the only complete disk cannot be restored.
fn nobody_has_everything(roster: &Roster<'_>) -> Finding {
    let message = "no disk that can be restored has everything that was committed";
    let details = roster.members.iter().filter_map(|old| {
        let log = &old.disk?.log;
        Some(format!("`{}`: has {}, committed up to {}", old.name, log.end(), log.proves()))
    });
    Finding::refusal("E0487", message)
        .details(details)
        .help("repair the disk that has the most")
        .help("to give up what only one disk has: move its data away, and call that member lost")
}

/// What happens to each member, by the name that the plan gives it.
fn changes(
    roster: &Roster<'_>,
    change: impl Fn(&Old<'_>) -> (ChangeKind, &'static str),
) -> Vec<Change> {
    let known = roster.members.iter().filter(|old| old.spec.is_some() || old.listed.is_some());
    let changes = known.map(|old| {
        let (kind, reason) = change(old);
        let id = old.listed.as_ref().map(|listed| listed.id);
        Change {
            kind,
            member: old.name.clone(),
            member_id: id.or_else(|| old.disk.map(|disk| disk.member)),
            entry: old.spec.map(|spec| spec.name.clone()),
            reason: reason.into(),
        }
    });
    changes.collect()
}

fn step(old: &Old<'_>, op: Op<'_>, reason: &'static str) -> Step {
    Step::new(op.on(&old.name), reason)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::json;
    use crate::cluster::survey::{Backup, ListedMember};

    #[test]
    fn a_backup_is_restored_where_units_are_enabled_and_no_data_is_left() {
        let lost: Observation = "voters=(m1 m2 m3)".parse().unwrap();
        let members = lost.members.iter().map(ListedMember::from).collect();
        let names = ["m1", "m2", "m3"].map(Into::into);
        let survey = Survey {
            disks: names.clone().map(|name| (name, None)).into(),
            backup: Some(Backup { members, ..Backup::default() }),
            lost: names.clone().into(),
            ..Survey::default()
        };
        let hosts = HostStates { supervised: names.into(), ..HostStates::default() };
        let options = RecoveryOptions { hosts, ..RecoveryOptions::default() };
        for id in [None, Some(ClusterId(7))] {
            let mut topology: Topology = "m1 m2 m3".parse().unwrap();
            topology.cluster.id = id;
            let plan = document(&topology, &survey, &Source::default(), &options);
            assert_eq!(plan.steps[3].action.to_string(), "putAside m1");
            assert_eq!(Document::from_json(&json::write(&plan)), Ok(plan));
        }
    }
}
