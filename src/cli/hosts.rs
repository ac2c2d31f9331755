//! Looking at the hosts for a command that changes nothing.

use std::path::{Path, absolute};

use crate::base::finding::Finding;
use crate::cli::args::Login;
use crate::cli::file::{self, Wanted};
use crate::cluster::action::Action;
use crate::cluster::member::Health;
use crate::cluster::observation::{LiveMember, Observation};
use crate::cluster::op::Op;
use crate::evidence::hosts::Hosts;
use crate::evidence::recording::Recording;
use crate::machines::Machines;
use crate::topology::{Driver, DriverKind, Ssh, Topology};

/// The facts of all hosts that a plan may work on. `None`: the file's driver cannot see them.
pub(super) async fn for_plan(wanted: &Wanted, now: &Recording) -> Result<Option<Hosts>, Finding> {
    // An unfinished apply may still have to clean up after a member that it has removed.
    let earlier = now.evidence.intent.iter().flat_map(|intent| &intent.base.members);
    let removed = earlier.filter(|old| now.live.member(old.id).is_none());
    let removed = removed.map(|old| LiveMember { health: Health::Stopped, ..old.clone() });
    // One that it moves may have its new peer URLs, and its data and settings on the old host.
    let listed = now.live.members.iter().map(|live| match before_move(now, live) {
        Some(old) => LiveMember { peer_urls: old.peer_urls.clone(), ..live.clone() },
        None => live.clone(),
    });
    let members = removed.chain(listed).collect();
    Ok(wanted.machines()?.hosts(&Observation { members, ..now.live.clone() }).await)
}

/// Whether only its host can show that a dead member can move with its data.
pub(super) fn are_needed(wanted: &Wanted, now: &Recording) -> bool {
    now.dead_to_move(&wanted.topology).any(|dead| before_move(now, dead).is_none())
}

/// A member as it was, if an unfinished apply moves it and it has not started at its new place.
fn before_move<'a>(now: &'a Recording, live: &LiveMember) -> Option<&'a LiveMember> {
    let intent = now.evidence.intent.as_ref()?;
    let is_its = |step: &Action| {
        matches!(step.op(), Op::MoveData { .. }) && live.name.as_ref() == Some(&step.member)
    };
    let old = intent.base.member(live.id).filter(|old| old.client_urls == live.client_urls);
    old.filter(|_| intent.steps.iter().any(is_its))
}

/// The facts of the live members' hosts, for `--hosts`. The flag asks for ssh, whatever driver a file names.
pub(super) async fn of_members(
    login: &Login,
    wanted: Option<&Wanted>,
    live: &Observation,
) -> Result<Hosts, Finding> {
    let mut topology = wanted.map_or_else(Topology::default, |wanted| wanted.topology.clone());
    let of_file = topology.driver.ssh.take().unwrap_or_default();
    let flag = login.ssh_config.as_deref().map(whole_path).transpose()?;
    let ssh = Ssh {
        user: login.ssh_user.clone().or(of_file.user),
        config_file: flag.or(of_file.config_file),
    };
    topology.driver = Driver { kind: DriverKind::Ssh, ssh: Some(ssh), exec: None, process: None };
    topology
        .members
        .retain(|entry| live.members.iter().any(|it| entry.peer_urls.shares_host(&it.peer_urls)));
    let machines = Machines::new(&topology, &wanted.map(Wanted::folder).unwrap_or_default())?;
    Ok(machines.hosts(live).await.unwrap_or_default())
}

/// A flag's path, as a file in any folder can name it.
pub(super) fn whole_path(path: &str) -> Result<String, Finding> {
    let whole = absolute(path).map_err(|error| file::unreadable(Path::new(path), &error))?;
    Ok(whole.display().to_string())
}

pub(super) fn needs_ssh(flag: &str) -> Finding {
    Finding::refusal("E0519", format!("`{flag}` needs the driver `ssh`"))
        .help("write `driver: { kind: ssh }` into the file")
        .help("to give every member the file's settings with this driver: `--restart all`")
}
