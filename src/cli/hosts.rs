//! `--hosts`, which reads the hosts over ssh whatever driver a file names. The driver `process` has them on this machine.

use std::collections::BTreeSet;
use std::path::{Path, absolute};

use crate::base::finding::{Finding, code};
use crate::base::url::{Url, Urls};
use crate::cli::args::Login;
use crate::cli::console::Console;
use crate::cli::file::{self, Wanted};
use crate::cluster::observation::Observation;
use crate::diagnosis::outage::{HostEvidence, HostVerdict};
use crate::evidence::given_settings::GivenSettings;
use crate::evidence::hosts::{Hosts, StoredCluster};
use crate::machines::{Machines, Route};
use crate::report::adopt;
use crate::topology::{Connect, Driver, DriverKind, Host, MemberSpec, Ssh, Topology};

/// What a command knows about the hosts before it has seen the cluster.
#[derive(Clone, Copy)]
pub(super) struct HostSource<'a> {
    pub login: &'a Login,
    pub wanted: Option<&'a Wanted>,
    pub route: &'a Route,
    /// Where the hosts are if nothing else names them.
    pub endpoints: &'a Urls,
    /// Whether only the hosts of listed members are read, if a member answers.
    pub skips_unlisted: bool,
    pub console: Console,
}

impl HostSource<'_> {
    /// The hosts with the last start of each member, and what they explain.
    pub(super) async fn examine(
        self,
        live: Option<&Observation>,
    ) -> Result<(HostEvidence, HostVerdict), Finding> {
        let (topology, machines) = self.machines(live)?;
        let reports = machines.examine(live.unwrap_or(&Observation::default())).await;
        let evidence = HostEvidence { live: live.cloned(), reports };
        let verdict = evidence.verdict(&topology);
        Ok((evidence, verdict))
    }

    pub(super) async fn facts(self, live: &Observation) -> Result<Hosts, Finding> {
        let (_, machines) = self.machines(Some(live))?;
        Ok(machines.host_facts(live, &GivenSettings::default()).await.unwrap_or_default())
    }

    fn machines(self, live: Option<&Observation>) -> Result<(Topology, Machines), Finding> {
        let drafted = self.login.ssh.host().and_then(|_| self.draft_file(live));
        let wanted = self.wanted.or(drafted.as_ref());
        let mut topology = match wanted {
            Some(wanted) => wanted.topology.clone(),
            None if live.is_some() => Topology::default(),
            None => of_endpoints(self.endpoints),
        };
        if let Some(live) = live.filter(|_| self.skips_unlisted) {
            topology.members.retain(|entry| {
                live.members.iter().any(|member| entry.peer_urls.shares_host(&member.peer_urls))
            });
        }
        // The hosts are judged by their own settings, and not by those that a plan would write.
        topology.members.iter_mut().for_each(|entry| entry.host.env.clear());
        if topology.driver.kind != DriverKind::Process {
            let ssh = Some(ssh_settings(self.login, &topology)?);
            topology.driver = Driver { kind: DriverKind::Ssh, ssh, exec: None, process: None };
        }
        let machines = match wanted {
            Some(wanted) => wanted.machines_of(&topology, self.console)?,
            None => Machines::new(&topology, Path::new(""))?.with_terminal(self.console),
        };
        Ok((topology, machines))
    }

    /// The file that `adopt` would write before it has seen the hosts, with the member of `--from-host`.
    fn draft_file(self, live: Option<&Observation>) -> Option<Wanted> {
        let stored = || self.route.stored.as_ref().map(StoredCluster::observation);
        let listed = Observation { members: self.route.listed.clone(), ..Observation::default() };
        let listed = Some(listed).filter(|listed| !listed.members.is_empty());
        let mut known = live.cloned().or_else(stored).or(listed)?;
        let own = self.route.own.clone().filter(|own| {
            known.members.iter().all(|member| !member.peer_urls.shares_host(&own.peer_urls))
        });
        known.members.extend(own);
        let (text, _) =
            adopt::topology_file(&known, None, None, &Connect::default(), self.route, None);
        file::parse_topology("-", text.as_bytes()).ok()
    }
}

fn of_endpoints(endpoints: &Urls) -> Topology {
    let hosts: BTreeSet<_> = endpoints.iter().map(Url::host).collect();
    let entries = hosts.into_iter().map(|host| MemberSpec {
        name: host.into(),
        host: Host { address: host.to_owned(), ..Host::default() },
        ..MemberSpec::default()
    });
    Topology { members: entries.collect(), ..Topology::default() }
}

/// Whether the cluster may be down, as opposed to a mistake of the operator. Its hosts can then tell more.
pub(super) fn may_be_outage(why: &Finding) -> bool {
    ![code::USAGE, code::WRONG_PASSWORD, code::NOT_PERMITTED].contains(&&*why.code)
}

/// The flags for ssh, or else what the file says.
fn ssh_settings(login: &Login, topology: &Topology) -> Result<Ssh, Finding> {
    let (flags, of_file) = (login.ssh.settings(), topology.driver.ssh.clone().unwrap_or_default());
    let config_file = flags.config_file.as_deref().map(whole_path).transpose()?;
    Ok(Ssh { user: flags.user.or(of_file.user), config_file: config_file.or(of_file.config_file) })
}

/// Reads a topology file, whose way to log in the flags override.
pub(super) fn topology_with_login(path: &Path, login: &Login) -> Result<Wanted, Vec<Finding>> {
    let mut wanted = file::topology(path)?;
    wanted.topology.driver.ssh = Some(ssh_settings(login, &wanted.topology)?);
    Ok(wanted)
}

/// Converts a flag's path into a form that a topology file in any folder can use.
pub(super) fn whole_path(path: &str) -> Result<String, Finding> {
    let whole = absolute(path).map_err(|error| file::unreadable(Path::new(path), &error))?;
    Ok(whole.display().to_string())
}
