//! Why one member does not serve. The facts of its host come first. Its log confirms them, or is quoted.

use super::log_patterns::{cause_in, last_error};
use crate::base::amount::age;
use crate::base::finding::Finding;
use crate::base::text::{Text, shortened};
use crate::base::url::Url;
use crate::cluster::member::Name;
use crate::cluster::observation::LiveMember;
use crate::config::{Key, Mistake};
use crate::evidence::hosts::{
    DataState, HostFacts, Kubelet, LastStart, ManifestState, Reach, RunState, Supervisor,
};
use crate::plan::host_settings::urls;
use crate::plan::job::Job;
use crate::plan::start_obstacles::{
    Cause, Obstacle, Occasion, Peer, Start, has_urls, obstacles, occupies_port, peers_accept,
};
use crate::topology::Topology;

/// A quoted message takes at most three lines.
const QUOTED_BYTES: usize = 170;

/// One member, and all that is known about its host.
pub(crate) struct MemberOnHost<'a> {
    pub topology: &'a Topology,
    pub members: &'a [LiveMember],
    /// The job that would start it.
    pub job: Job,
    pub facts: &'a HostFacts,
    pub last_start: &'a LastStart,
    /// The other members that run.
    pub peers: Vec<(Name, &'a HostFacts)>,
}

/// Why a member does not serve.
#[derive(Clone, Debug)]
pub(crate) struct Fault {
    pub cause: Cause,
    /// Whether its process runs.
    pub runs: bool,
    /// If not, only its log names the cause, or nothing does.
    pub is_from_facts: bool,
    /// The first line says the most.
    pub evidence: Vec<Text>,
    /// What the operator must do on the host first.
    pub repair: Option<Text>,
}

impl Fault {
    pub(super) const fn new(cause: Cause, evidence: Vec<Text>) -> Self {
        Self { cause, runs: false, is_from_facts: true, evidence, repair: None }
    }

    /// Whether all that is known is that its process runs, and what that has logged.
    pub(crate) const fn is_vague(&self) -> bool {
        self.runs && !self.is_from_facts
    }

    /// Whether no start on the same data can succeed.
    pub(crate) const fn needs_replacement(&self) -> bool {
        self.repair.is_none()
            && matches!(self.cause, Cause::MissingData | Cause::DamagedData | Cause::Removed)
    }

    fn repaired_by(self, repair: impl Into<Text>) -> Self {
        Self { repair: Some(repair.into()), ..self }
    }
}

impl From<Obstacle> for Fault {
    fn from(Obstacle { cause, finding }: Obstacle) -> Self {
        let Finding { message, details, help, .. } = finding;
        let evidence = [message].into_iter().chain(details).collect();
        Self { repair: help.into_iter().next(), ..Self::new(cause, evidence) }
    }
}

impl MemberOnHost<'_> {
    pub(crate) fn fault(&self) -> Fault {
        let runs = !self.last_start.state.has_ended();
        let by_facts = if runs { self.of_process() } else { self.of_start() };
        let mut fault = by_facts.unwrap_or_else(|| self.with_other_version(self.by_last_start()));
        fault.evidence.extend(self.last_words(fault.cause));
        Fault { runs, ..fault }
    }

    /// The obstacles to a start with the settings that the host has now.
    pub(super) fn obstacles(&self, occasion: Occasion) -> Vec<Obstacle> {
        let Self { topology, members, job, facts, .. } = self;
        let values = &facts.settings().unwrap_or_default();
        let peers = &self.peers.iter().map(|(_, peer)| &peer.readiness).collect::<Vec<_>>();
        let (changes, awaits_install) = (&[], false);
        let start = Start {
            occasion,
            topology,
            members,
            job,
            facts,
            values,
            changes,
            peers,
            awaits_install,
        };
        let mut found = obstacles(&start);
        // If some peers accept it, the fault is with the others. One that has lost its settings accepts nobody.
        let witnesses =
            self.peers.iter().filter(|(_, it)| it.settings().is_none_or(|it| has_urls(&it)));
        let distrust = witnesses.map(|(name, facts)| {
            let peer = Peer { name: name.clone(), facts, values: facts.settings()? };
            peers_accept(&start, &[peer])
        });
        if let Some(mut finding) =
            distrust.collect::<Option<Vec<_>>>().and_then(|mut all| all.pop())
            && self.has_settings()
        {
            finding.help =
                vec!["give it a certificate and a CA file that fit those of its peers".into()];
            found.push(Obstacle { cause: Cause::Certificates, finding });
        }
        if self.last_start.is_database_damaged {
            let finding = Finding::refusal("E0512", self.at_host("its database is damaged"))
                .detail(format!(
                    "`{}/member/snap/db` has no valid header, or is cut short",
                    facts.data.path
                ));
            found.insert(0, Obstacle { cause: Cause::DamagedData, finding });
        }
        found
    }

    /// If not, they are lost or unknown, and their absence proves nothing about certificates.
    fn has_settings(&self) -> bool {
        self.facts.settings().is_some_and(|values| has_urls(&values))
    }

    /// What keeps a member that is down from starting.
    fn of_start(&self) -> Option<Fault> {
        if let Some(fault) = self.of_manifest() {
            return Some(fault);
        }
        let logged = cause_in(&self.last_start.log).map(|(cause, _)| cause);
        let lacks_data = self.facts.data.state != DataState::Whole && !self.job.is_new();
        let mut found = self.obstacles(Occasion::AsItIs);
        found.retain(|obstacle| match obstacle.cause {
            Cause::Mount => lacks_data,
            Cause::Unsupported => false,
            Cause::MissingData if self.facts.data.is_guess => false,
            // No firewall makes etcd exit.
            Cause::Network => obstacle.is_certain() && self.last_start.state == RunState::Stopped,
            _ => obstacle.is_certain(),
        });
        // No other repair is of use to a member without its data.
        found.sort_by_key(|Obstacle { cause, .. }| {
            let is_data = matches!(cause, Cause::MissingData | Cause::DamagedData);
            (*cause != Cause::Mount, !is_data, Some(*cause) != logged)
        });
        let mut found = found.into_iter();
        let mut fault = Fault::from(found.next()?);
        match fault.cause {
            Cause::MissingData | Cause::DamagedData => return Some(self.with_other_data(fault)),
            Cause::Mount => {
                fault.evidence.splice(
                    ..1,
                    [self.at_host(&format!("`{}` has no data", self.facts.data.path))],
                );
                return Some(fault);
            }
            Cause::Settings => fault.evidence.extend(self.value_of_peers()),
            _ => {}
        }
        let is_new =
            |other: &Obstacle| other.cause != fault.cause || fault.cause == Cause::Certificates;
        let second =
            found.find(is_new).map(|other| format!("also {}", other.finding.message.as_str()));
        fault.evidence.extend(second.map(Text::from));
        Some(fault)
    }

    /// Moving its manifest away is the usual way to stop a static pod.
    fn of_manifest(&self) -> Option<Fault> {
        let Supervisor::Kubelet(Kubelet { manifest, state, .. }) = &self.facts.supervisor else {
            return None;
        };
        let missing = self.at_host(&format!("`{manifest}` is missing"));
        match (state, &self.facts.not_understood) {
            (ManifestState::Parked, _) => Some(Fault::new(Cause::Stopped, vec![missing])),
            (ManifestState::Absent, _) => Some(
                Fault::new(Cause::Stopped, vec![missing]).repaired_by("put that manifest back"),
            ),
            (ManifestState::Active, Some(unread)) => {
                let evidence = self.at_host(&format!("`{}`: {}", unread.file, unread.why));
                Some(Fault::new(Cause::Settings, vec![evidence]).repaired_by("correct that file"))
            }
            (ManifestState::Active, None) => None,
        }
    }

    /// A mistake in the path of the data or the WAL looks like its loss.
    fn with_other_data(&self, mut fault: Fault) -> Fault {
        let data = &self.facts.data;
        let of_peers = self.peers.iter().find_map(|(_, peer)| peer.data.wal_dir.as_ref());
        if let (DataState::WithoutLog, None, Some(path)) = (data.state, &data.wal_dir, of_peers) {
            return fault.repaired_by(format!(
                "if its WAL is in `{path}`, as on its peers, set `ETCD_WAL_DIR` to that path"
            ));
        }
        let own = self.job.live.as_ref().map(|live| live.id);
        let mut others = self.last_start.other_data.iter();
        let found = others.find(|(path, owner)| {
            Some(owner.member) == own
                && Some(owner.cluster) == self.job.cluster
                && *path != self.facts.data.path
        });
        fault.repair = found.map(|(path, _)| {
            format!(
                "unless `{path}` is an old copy of its data, set `ETCD_DATA_DIR` back to that path"
            )
            .into()
        });
        fault
    }

    fn value_of_peers(&self) -> Option<Text> {
        let values = self.facts.settings()?;
        let (key, _) =
            values.iter().find(|(key, value)| Mistake::in_value(key, value, None).is_some())?;
        let (peer, facts) = self.peers.first()?;
        Some(format!("{peer} has `{}`", facts.settings()?.get(key)?).into())
    }

    /// What keeps a process from serving.
    fn of_process(&self) -> Option<Fault> {
        let thaw =
            match (self.last_start.state, &self.facts.process, self.facts.supervisor.container()) {
                (RunState::Suspended, Some(process), _) => {
                    Some(format!("kill -CONT {}", process.pid))
                }
                (RunState::Paused, _, Some(container)) => {
                    Some(format!("{} unpause {}", container.engine, container.names.first()?))
                }
                (RunState::Paused, ..) => {
                    Some(format!("systemctl thaw {}", self.facts.supervisor.name()?))
                }
                _ => None,
            };
        if let Some(thaw) = thaw {
            let evidence = self.at_host("its process is suspended, as by SIGSTOP or a pause");
            let fault = Fault::new(Cause::Frozen, vec![evidence]);
            return Some(fault.repaired_by(format!("on that host: `sudo {thaw}`")));
        }
        let mut found = self.obstacles(Occasion::AsItIs);
        found.retain(Obstacle::is_certain);
        let mut with = |cause| Some(found.extract_if(.., |it| it.cause == cause).next()?.into());
        if !self.has_settings() && self.facts.running().is_some_and(|values| !has_urls(values)) {
            return with(Cause::Settings);
        }
        self.of_schemes()
            .or_else(|| with(Cause::Certificates))
            .or_else(|| with(Cause::Network))
            .or_else(|| self.of_listeners())
            .or_else(|| with(Cause::FullDisk))
            .or_else(|| with(Cause::UnwritableDisk))
    }

    /// The port is open, but one side speaks TLS and the other does not.
    fn of_schemes(&self) -> Option<Fault> {
        let (values, member) = (self.facts.running()?, self.job.live.as_ref()?);
        for (advertised, setting) in [
            (&member.peer_urls, "ETCD_LISTEN_PEER_URLS"),
            (&member.client_urls, "ETCD_LISTEN_CLIENT_URLS"),
        ] {
            let (url, listeners) = (advertised.first()?, urls(values, &Key::named(setting)));
            let at_port = || listeners.iter().filter(|own| own.port() == url.port());
            if let Some(own) = at_port().next()
                && at_port().all(|own| own.scheme() != url.scheme())
            {
                let evidence = format!("`{setting}` has `{own}`, but it is called at `{url}`");
                let fault = Fault::new(Cause::Address, vec![self.at_host(&evidence)]);
                return Some(fault.repaired_by(format!("write `{}` in that URL", url.scheme()?)));
            }
        }
        None
    }

    /// The checks of a start expect that connections to the member are refused.
    fn of_listeners(&self) -> Option<Fault> {
        let (facts, member) = (self.facts, self.job.live.as_ref()?);
        facts.process.as_ref()?;
        let own = || facts.readiness.listeners.iter().filter(|listener| facts.is_own(listener));
        own().next()?;
        let is_unheard = |url: &&Url| {
            facts.machine.has_address(url.host())
                && !url.is_socket()
                && !own().any(|listener| {
                    occupies_port(listener, url)
                        || (url.has_host_name() && url.port() == Some(listener.port))
                })
        };
        let is_refused = |url: &&Url| {
            let mut attempts =
                self.peers.iter().map(|(_, peer)| peer.readiness.reach.get(url.authority()));
            attempts.any(|how| how == Some(&Reach::Refused))
        };
        let refused = member.peer_urls.iter().find(is_refused);
        let client = member.client_urls.first().filter(|_| member.endpoint.is_none());
        for (url, setting) in
            [(refused, "ETCD_LISTEN_PEER_URLS"), (client, "ETCD_LISTEN_CLIENT_URLS")]
        {
            let Some(url) = url.filter(is_unheard) else { continue };
            let evidence = self.at_host(&format!("etcd does not listen on `{url}`"));
            let fault = Fault::new(Cause::Address, vec![evidence]);
            return Some(fault.repaired_by(format!("add that URL to `{setting}` on that host")));
        }
        let evidence = self
            .at_host(&format!("etcd listens on `{}`, but its peers are refused there", refused?));
        Some(
            Fault::new(Cause::Network, vec![evidence])
                .repaired_by("check the firewalls between the hosts"),
        )
    }

    /// For a member whose facts show no obstacle.
    fn by_last_start(&self) -> Fault {
        let LastStart { state, log, .. } = self.last_start;
        let cause = match (state, cause_in(log)) {
            (RunState::OutOfMemory, _) => Cause::Memory,
            // What it has logged before did not end it.
            (RunState::Killed { signal: 9 } | RunState::Vanished, _) => Cause::Killed,
            (RunState::Running, Some((Cause::Certificates, _))) => Cause::Certificates,
            (RunState::Running, _) => Cause::Unknown,
            (RunState::Stopped, _) if !log.is_fatal => Cause::Stopped,
            (_, Some((cause, _))) => cause,
            _ => Cause::Unknown,
        };
        let repair = match cause {
            Cause::Stopped
            | Cause::Killed
            | Cause::MissingData
            | Cause::DamagedData
            | Cause::Removed
            | Cause::OtherCluster => None,
            Cause::Memory => Some("give etcd more memory, or raise its limit"),
            Cause::FullDisk => Some("make room for etcd's data, or mount a larger disk"),
            _ => Some("correct that on the host, unless somebody already has"),
        };
        let is_from_facts = state.has_ended();
        Fault { is_from_facts, repair: repair.map(Text::from), ..Fault::new(cause, Vec::new()) }
    }

    /// Two minor versions may run side by side, so only a failed start shows that the cluster or the data is past that.
    fn with_other_version(&self, fault: Fault) -> Fault {
        let running = self.members.iter().filter_map(|member| member.version).min();
        let Some((installed, needed)) = self.facts.readiness.version.zip(running) else {
            return fault;
        };
        if fault.cause != Cause::Program || installed.minor == needed.minor {
            return fault;
        }
        let evidence = format!("etcd {installed} is installed, and its peers run {needed}");
        Fault::new(Cause::Program, vec![self.at_host(&evidence)])
            .repaired_by(format!("install etcd {needed} there"))
    }

    /// As in "`etcd.service` failed 4 min ago: invalid value".
    fn last_words(&self, cause: Cause) -> Option<Text> {
        let LastStart { state, seconds, log, .. } = self.last_start;
        let named = cause_in(log).filter(|(logged, _)| *logged == cause || log.is_fatal);
        let message = named.map(|(_, message)| message).or_else(|| {
            last_error(log).filter(|_| cause == Cause::Unknown || *state == RunState::Failed)
        });
        let what = match state {
            RunState::Running if message.is_some() => "runs, and has logged".to_owned(),
            RunState::Running if cause == Cause::Unknown => {
                "runs, and has logged no error".to_owned()
            }
            RunState::Running | RunState::Suspended | RunState::Paused => return None,
            RunState::Stopped if message.is_none() => "was stopped".to_owned(),
            RunState::Stopped | RunState::Failed => "failed".to_owned(),
            RunState::OutOfMemory => "was killed for lack of memory".to_owned(),
            RunState::Killed { signal: 9 } => {
                "was killed by SIGKILL, by a person or for lack of memory,".to_owned()
            }
            RunState::Vanished => {
                "ended without an error, as after a kill or for lack of memory,".to_owned()
            }
            RunState::Killed { signal } => format!("was killed by signal {signal}"),
        };
        let supervisor = match &self.facts.supervisor {
            Supervisor::Kubelet(Kubelet { state: ManifestState::Active, .. }) => {
                "the static pod".to_owned()
            }
            Supervisor::Kubelet(_) => return None,
            other => format!("`{}`", other.name().unwrap_or("etcd")),
        };
        let when =
            seconds.filter(|_| state.has_ended()).map(|seconds| format!(" {} ago", age(seconds)));
        let quoted =
            message.map(|message| format!(": {}", shortened(message.as_str(), QUOTED_BYTES)));
        let what = format!("{supervisor} {what}{}", when.unwrap_or_default());
        Some(self.at_host(&format!("{}{}", what.trim_end_matches(','), quoted.unwrap_or_default())))
    }

    pub(super) fn at_host(&self, words: &str) -> Text {
        format!("`{}`: {words}", self.job.place().host).into()
    }
}
