//! `--hosts`: reads the hosts over ssh, whichever driver the file names. The exception is the `process` driver, whose
//! members run on this machine.

use std::collections::BTreeSet;
use std::env;
use std::path::{Path, PathBuf, absolute};
use std::sync::Arc;

use crate::base::finding::{Code, Finding};
use crate::base::help::StockHint;
use crate::base::url::{Url, Urls};
use crate::cli::args::HostLoginFlags;
use crate::cli::console::Console;
use crate::cli::file::{self, LoadedTopology};
use crate::diagnosis::outage::{HostEvidence, HostVerdict, RemedyPlanInput};
use crate::gather::look::while_logging_in;
use crate::live::backend::records::last_apply;
use crate::live::drivers::{Dialer, Machines};
use crate::live::etcd::Cluster;
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::discovered_route::DiscoveredRoute;
use crate::model::evidence::hosts::{
    MemberSite, MemberSites, ProbeScope, RejectedClient, StoredCluster,
};
use crate::model::evidence::recording::{Evidence, Recording};
use crate::model::evidence::settings_record::{SettingsBase, SettingsRecord};
use crate::model::topology::{
    Connect, Driver, DriverKind, Host, MemberSpec, Ssh, Topology, TopologyFile,
};
use crate::plan::start_settings::with_reverts;
use crate::report::adopt::{self, ReachedHosts};

/// The inputs that a command uses to find the hosts and log in to them.
#[derive(Clone, Copy)]
pub(super) struct HostSource<'a> {
    pub login: &'a HostLoginFlags,
    pub wanted: Option<&'a LoadedTopology>,
    pub route: &'a DiscoveredRoute,
    /// The client endpoints. Their hosts are read if neither a file nor a member list names any.
    pub endpoints: &'a Urls,
    /// Whether to skip the file's hosts that have no member in the live member list. It has no effect if no member
    /// answers.
    pub skips_unlisted: bool,
    /// The logins that all readings of the hosts share.
    pub dialer: &'a Arc<Dialer>,
    pub console: Console,
}

/// The evidence from the hosts, including each member's last start, and the topology that remedies are planned with.
pub(super) struct ExaminedHosts {
    pub evidence: HostEvidence,
    pub topology: TopologyFile,
    /// The recording that is kept on the destination host while a cluster's only voter is down for a move. It is read
    /// only if a topology file is given and no member answers.
    pub move_of_only_voter: Option<Recording>,
    has_file: bool,
    /// The recorded settings that the hosts were also probed for.
    recorded: Option<SettingsBase>,
}

impl ExaminedHosts {
    pub(super) fn verdict(&self, evidence: &Evidence) -> HostVerdict {
        let file = RemedyPlanInput {
            topology: &self.topology,
            exists: self.has_file,
            evidence,
            recorded: self.recorded.as_ref(),
        };
        let mut verdict = self.evidence.verdict(file);
        if env::var_os("ETCDPLAN_HOST_PROGRAM").is_some_and(|program| !program.is_empty()) {
            verdict.risks.retain(|risk| !risk.is(Code::HostCannotRunEtcdplan));
        }
        verdict
    }
}

impl HostSource<'_> {
    /// Runs `work`, which observes the cluster, and meanwhile logs in to the members' hosts.
    pub(super) async fn while_logging_in<T>(
        self,
        cluster: &Cluster,
        work: impl Future<Output = T>,
    ) -> T {
        // With `--from-host`, only the member list shows by which names ssh knows the hosts.
        let has_names = self.login.hosts && self.login.ssh.host().is_none();
        let nothing = &Observation::default();
        match (Self { skips_unlisted: false, ..self }).machines(Some(nothing), nothing, None) {
            Ok((_, machines)) if has_names => while_logging_in(cluster, &machines, work).await,
            _ => work.await,
        }
    }

    /// Reads the hosts of a cluster in which no member answers. `why` has the errors of the connections.
    pub(super) async fn examine_unanswered(
        self,
        cluster: Option<&Cluster>,
        why: &[Finding],
    ) -> Result<ExaminedHosts, Finding> {
        let mut examined = Box::pin(self.examine(None, None)).await?;
        let mut hints = why.iter().flat_map(|finding| &finding.help).map(StockHint::stored_as);
        if hints.any(|hint| hint == Some(StockHint::NameTrustedCertificate)) {
            // There is no client if etcd has rejected every certificate that was read from a host.
            examined.evidence.rejected_client = match cluster {
                Some(cluster) => {
                    cluster.client_certificate().map(|it| RejectedClient::Own(it.into()))
                }
                None => Some(RejectedClient::OfHosts),
            };
        }
        Ok(examined)
    }

    /// Reads the hosts of a cluster that answers. With a file, that includes the settings which its
    /// record has, and the file has dropped.
    pub(super) async fn examine_live(
        self,
        cluster: &Cluster,
        live: &Observation,
    ) -> Result<ExaminedHosts, Finding> {
        let mut recorded = None;
        if self.wanted.is_some()
            && let Ok(SettingsRecord { given, originals, .. }) =
                last_apply::read(cluster, live).await.known_settings()
        {
            recorded = Some(SettingsBase { given, originals, ..SettingsBase::default() });
        }
        Box::pin(self.examine(Some(live), recorded)).await
    }

    /// Reads the hosts. Without a topology file, also derives the topology that `adopt` would write.
    /// `recorded` has the settings on the cluster's record, if that was read.
    pub(super) async fn examine(
        self,
        live: Option<&Observation>,
        recorded: Option<SettingsBase>,
    ) -> Result<ExaminedHosts, Finding> {
        let mut known = self.known_members(live);
        let read = async |known: &Observation| {
            let (topology, machines) = self.machines(live, known, recorded.as_ref())?;
            let reports = machines.diagnose(live.unwrap_or(&Observation::default())).await;
            Ok::<_, Finding>((
                topology,
                HostEvidence { live: live.cloned(), reports, rejected_client: None },
            ))
        };
        let (mut probed, mut evidence) = Box::pin(read(&known)).await?;

        if let Some(wanted) = self.wanted {
            let move_of_only_voter = match live {
                None => {
                    self.machines(None, &known, None)?.1.recorded_outage().await.unwrap_or_default()
                }
                Some(_) => None,
            };
            return Ok(ExaminedHosts {
                evidence,
                topology: wanted.file.clone(),
                move_of_only_voter,
                has_file: true,
                recorded,
            });
        }

        let further = evidence.sites().members_beyond(&known.members);
        let all = Observation { members: [&known.members[..], &further].concat(), ..known.clone() };
        let is_extended = !further.is_empty() && adopted(&all, self.route, None).is_some();
        if is_extended {
            known = all;
        }
        if is_extended && self.login.ssh.host().is_some() {
            (probed, evidence) = Box::pin(read(&known)).await?;
        }

        // Only the hosts show the name of a member that has never started.
        let reached = ReachedHosts { ssh: &Ssh::default(), hosts: &evidence.sites() };
        let topology = adopted(&known, self.route, Some(reached)).map(|it| it.file.topology);
        for site in evidence.reports.iter_mut().map(|report| &mut report.site) {
            let entry = topology.as_ref().and_then(|it| entry_of(site, &probed, &known, it));
            site.entry = entry.or(site.entry.take());
        }

        Ok(ExaminedHosts {
            evidence,
            topology: topology.unwrap_or(probed).into(),
            move_of_only_voter: None,
            has_file: false,
            recorded,
        })
    }

    pub(super) async fn facts(self, live: &Observation) -> Result<MemberSites, Finding> {
        let (_, machines) = self.machines(Some(live), &self.known_members(Some(live)), None)?;
        Ok(machines
            .host_facts(live, &SettingsBase::default(), &ProbeScope::Changes([].into()))
            .await
            .unwrap_or_default())
    }

    /// Returns the topology whose hosts are to be read, and a driver that reaches them.
    fn machines(
        self,
        live: Option<&Observation>,
        known: &Observation,
        recorded: Option<&SettingsBase>,
    ) -> Result<(Topology, Machines), Finding> {
        let drafted = self.login.ssh.host().and_then(|_| adopted(known, self.route, None));
        let wanted = self.wanted.or(drafted.as_ref());
        let mut topology = match wanted {
            Some(wanted) => wanted.topology.clone(),
            None if live.is_some() => Topology::default(),
            None => of_endpoints(self.endpoints),
        };
        if let Some((live, recorded)) = live.zip(recorded) {
            topology = with_reverts(topology, live, recorded);
        }
        if self.skips_unlisted
            && let Some(live) = live
        {
            topology.members.retain(|entry| has_member_on_host(entry, live));
        }

        if topology.driver.kind == DriverKind::Process {
            // The members are judged by their own settings, and not by those that a plan would write.
            topology.members.iter_mut().for_each(|entry| entry.host.env.clear());
        } else {
            let ssh = Some(ssh_settings(self.login, &topology)?);
            topology.driver = Driver { kind: DriverKind::Ssh, ssh, exec: None, process: None };
        }

        let machines = match wanted {
            Some(wanted) => wanted.machines_of(&topology, self.console),
            None => Machines::new(&topology, Path::new("")).with_terminal(self.console),
        };
        Ok((topology, machines.with_dialer(self.dialer)))
    }

    /// Returns the members that are known before the hosts are read, including the one on the `--from-host` host.
    fn known_members(self, live: Option<&Observation>) -> Observation {
        let stored = || self.route.stored.as_ref().map(StoredCluster::observation);
        let listed =
            || Observation { members: self.route.listed.clone(), ..Observation::default() };
        let mut known = live.cloned().or_else(stored).unwrap_or_else(listed);

        let own = self.route.own.clone().filter(|own| {
            // With the same id and name, it is a listed member whose host has a new address.
            let is_readdressed =
                live.is_none() && known.member(own.id).is_some_and(|it| it.name == own.name);
            !is_readdressed
                && !known.members.is_empty()
                && known.members.iter().all(|member| !member.peer_urls.shares_host(&own.peer_urls))
        });
        known.members.extend(own);
        known
    }
}

/// Whether the cluster lists a member on the host of this entry.
pub(super) fn has_member_on_host(entry: &MemberSpec, live: &Observation) -> bool {
    live.members.iter().any(|member| entry.peer_urls.shares_host(&member.peer_urls))
}

/// Builds the topology file that `adopt` would write for these members. Returns `None` if that file is invalid.
fn adopted(
    known: &Observation,
    route: &DiscoveredRoute,
    reached: Option<ReachedHosts<'_>>,
) -> Option<LoadedTopology> {
    let (text, _) = adopt::topology_file(known, None, None, &Connect::default(), route, reached);
    file::parse_topology("-", text.as_bytes()).ok()
}

/// Calls `check` with the topology file against which suggested commands are checked: the operator's file, or else the
/// one that `adopt` would write, if that is valid.
pub(super) fn with_file_for_advice(
    file: Option<&LoadedTopology>,
    live: &Observation,
    check: impl FnOnce(&TopologyFile),
) {
    let reached = ReachedHosts { ssh: &Ssh::default(), hosts: &MemberSites::default() };
    let drafted =
        file.is_none().then(|| adopted(live, &DiscoveredRoute::default(), Some(reached))).flatten();
    if let Some(wanted) = file.or(drafted.as_ref()) {
        check(&wanted.file);
    }
}

/// Returns the name in the `adopted` topology of the member on `site`, which was read using the `probed` topology.
fn entry_of(
    site: &MemberSite,
    probed: &Topology,
    known: &Observation,
    adopted: &Topology,
) -> Option<Name> {
    let entry = site.entry.as_ref().and_then(|name| probed.member(name));
    let id = site.member_id.or_else(|| Some(site.data()?.owner?.member));
    let urls = entry.map(|entry| &entry.peer_urls).filter(|urls| !urls.is_empty());
    let urls = urls.or_else(|| Some(&known.member(id?)?.peer_urls))?;
    Some(adopted.members.iter().find(|entry| entry.peer_urls == *urls)?.name.clone())
}

/// Builds a placeholder topology with one member for each host in `endpoints`.
fn of_endpoints(endpoints: &Urls) -> Topology {
    let hosts: BTreeSet<_> = endpoints.iter().map(Url::host).collect();
    let entries = hosts.into_iter().map(|host| MemberSpec {
        name: host.into(),
        host: Host { address: host.to_owned(), ..Host::default() },
        ..MemberSpec::default()
    });
    Topology { members: entries.collect(), ..Topology::default() }
}

/// Whether an error may mean that the cluster is down, as opposed to a usage or login error. If so, the hosts may show
/// the cause.
pub(super) fn may_be_outage(why: &Finding) -> bool {
    !why.is_any_of(&[Code::Usage, Code::WrongUserOrPassword, Code::PermissionDenied])
}

/// Returns the ssh user and config file, each from the flags or else from the topology.
fn ssh_settings(login: &HostLoginFlags, topology: &Topology) -> Result<Ssh, Finding> {
    let (flags, of_file) = (login.ssh.settings(), topology.driver.ssh.clone().unwrap_or_default());
    let config_file = flags.config_file.as_deref().map(whole_path).transpose()?;
    Ok(Ssh { user: flags.user.or(of_file.user), config_file: config_file.or(of_file.config_file) })
}

/// Reads the topology file, if there is one, and overrides its ssh settings with the flags.
pub(super) fn topology_with_login(
    path: Option<&PathBuf>,
    login: &HostLoginFlags,
) -> Result<Option<LoadedTopology>, Vec<Finding>> {
    path.map(|path| Ok(with_login(file::topology(path)?, login)?)).transpose()
}

/// Overrides the ssh settings of a topology file with the flags.
pub(super) fn with_login(
    mut wanted: LoadedTopology,
    login: &HostLoginFlags,
) -> Result<LoadedTopology, Finding> {
    wanted.file.driver.ssh = Some(ssh_settings(login, &wanted.topology)?);
    Ok(wanted)
}

/// Makes a flag's path absolute, so that a topology file in any directory can use it.
pub(super) fn whole_path(path: &str) -> Result<String, Finding> {
    let whole = absolute(path).map_err(|error| file::unreadable(Path::new(path), &error))?;
    Ok(whole.display().to_string())
}
