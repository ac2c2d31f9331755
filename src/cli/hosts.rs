//! `--hosts` of `status` and `adopt`, which read the hosts over ssh whatever driver a file names.

use std::collections::BTreeSet;
use std::path::{Path, absolute};

use crate::base::finding::Finding;
use crate::base::url::{Url, Urls};
use crate::cli::args::Login;
use crate::cli::console::Console;
use crate::cli::file::{self, Wanted};
use crate::cluster::observation::Observation;
use crate::evidence::given_settings::GivenSettings;
use crate::evidence::hosts::Hosts;
use crate::machines::Machines;
use crate::report::adopt::{self, Route};
use crate::topology::{Connect, Driver, DriverKind, Host, MemberSpec, Ssh, Topology};

/// The facts of the live members' hosts, for `--hosts`. The flag asks for ssh, whatever driver a file names.
pub(super) async fn of_members(
    login: &Login,
    wanted: Option<&Wanted>,
    live: &Observation,
    console: Console,
) -> Result<Hosts, Finding> {
    let mut topology = wanted.map_or_else(Topology::default, |wanted| wanted.topology.clone());
    topology.members.retain(|entry| {
        live.members.iter().any(|member| entry.peer_urls.shares_host(&member.peer_urls))
    });
    probe(login, wanted, topology, live, console).await
}

/// The facts of the hosts of a cluster that does not answer: those in the file, or else those of the endpoints.
pub(super) async fn without_members(
    login: &Login,
    wanted: Option<&Wanted>,
    endpoints: &Urls,
    console: Console,
) -> Result<Hosts, Finding> {
    let of_endpoints = || {
        let hosts: BTreeSet<_> = endpoints.iter().map(Url::host).collect();
        let entries = hosts.into_iter().map(|host| MemberSpec {
            name: host.into(),
            host: Host { address: host.to_owned(), ..Host::default() },
            ..MemberSpec::default()
        });
        Topology { members: entries.collect(), ..Topology::default() }
    };
    let topology = wanted.map_or_else(of_endpoints, |wanted| wanted.topology.clone());
    probe(login, wanted, topology, &Observation::default(), console).await
}

async fn probe(
    login: &Login,
    wanted: Option<&Wanted>,
    mut topology: Topology,
    live: &Observation,
    console: Console,
) -> Result<Hosts, Finding> {
    let ssh = ssh_settings(login, &topology)?;
    topology.driver = Driver { kind: DriverKind::Ssh, ssh: Some(ssh), exec: None, process: None };
    let machines = Machines::new(&topology, &wanted.map(Wanted::folder).unwrap_or_default())?;
    Ok(machines
        .with_access(&wanted.map(|wanted| wanted.access.clone()).unwrap_or_default())
        .with_terminal(console)
        .host_facts(live, &GivenSettings::default())
        .await
        .unwrap_or_default())
}

/// The flags for ssh, or else what the file says.
pub(super) fn ssh_settings(login: &Login, topology: &Topology) -> Result<Ssh, Finding> {
    let (flags, of_file) = (login.ssh.settings(), topology.driver.ssh.clone().unwrap_or_default());
    let config_file = flags.config_file.as_deref().map(whole_path).transpose()?;
    Ok(Ssh { user: flags.user.or(of_file.user), config_file: config_file.or(of_file.config_file) })
}

/// The file that `adopt` would write before it has seen the hosts.
pub(super) fn draft_file(live: &Observation, route: &Route) -> Option<Wanted> {
    let (text, _) = adopt::topology_file(live, None, &Connect::default(), route, None);
    file::parse_topology("-", text.as_bytes()).ok()
}

/// Converts a flag's path into a form that a topology file in any folder can use.
pub(super) fn whole_path(path: &str) -> Result<String, Finding> {
    let whole = absolute(path).map_err(|error| file::unreadable(Path::new(path), &error))?;
    Ok(whole.display().to_string())
}
