//! Finds the main reason why one member does not serve. The state of its host comes first. Its log confirms the cause,
//! or is quoted.

use std::collections::BTreeSet;

use super::MemberFault;
use super::last_words::describe_last_exit;
use super::log_patterns::{cause_in, is_start_without_data};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintTask, StockHint};
use crate::base::text::{Text, listed};
use crate::base::url::{Scheme, Url};
use crate::diagnosis::process::{FILES_HELP, clients_hint, lacks_files};
use crate::model::access::port::CaSource;
use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::{SettingMistake, SettingName, urls};
use crate::model::evidence::certificates::AFTER_THE_CA;
use crate::model::evidence::default_ids::DEFAULT_IDS;
use crate::model::evidence::hosts::{
    DataState, EtcdProcessState, HostFacts, Kubelet, LastStart, ManifestState, OpenFiles,
    PeerReachability, Supervisor, WalOwner, advertised_client_urls,
};
use crate::model::topology::Topology;
use crate::plan::job::Job;
use crate::planner::host_readiness::start_obstacles::{
    FIT_THE_PEERS, FailureCause, PUT_MANIFEST_BACK, PeerWithSettings, StartContext, StartObstacle,
    StartTrigger, has_urls, obstacles, occupies_port, peers_accept,
};

/// One member, and all that is known about its host.
pub(crate) struct MemberOnHost<'a> {
    pub topology: &'a Topology,
    pub members: &'a [LiveMember],
    /// Whether the cluster or a database has listed `members`. If not, they come from the file, and their ids are
    /// guesses.
    pub has_member_list: bool,
    /// The job that would start the member.
    pub job: Job,
    pub facts: &'a HostFacts,
    pub last_start: &'a LastStart,
    /// The other running members, with the facts about their hosts. With a quorum, only those that serve are included.
    /// Empty when `apply` diagnoses a start.
    pub peers: Vec<(Name, &'a HostFacts)>,
}

impl MemberOnHost<'_> {
    /// Diagnoses the member from the state of its host, or else from its last start.
    pub(crate) fn fault(&self) -> MemberFault {
        if let Some(fault) = self.stray_process_fault() {
            return fault;
        }

        let runs = !self.last_start.state.has_ended();
        let by_facts = if runs { self.process_fault() } else { self.start_fault() };
        let mut fault = by_facts.unwrap_or_else(|| self.with_other_version(self.by_last_start()));

        let is_unexplained = matches!(
            fault.cause,
            FailureCause::Stopped | FailureCause::Killed | FailureCause::Unknown
        );
        if is_unexplained
            && !self.last_start.log.is_fatal
            && let Some(timeout) = self.start_timeout()
        {
            return MemberFault { runs, ..timeout.into() };
        }

        let last_words = describe_last_exit(self.facts, self.last_start, fault.cause);
        fault.evidence.extend(last_words.iter().map(|line| self.at_host(line)));
        MemberFault { runs, ..fault }
    }

    pub(super) fn certain_obstacles(&self) -> impl Iterator<Item = StartObstacle> + use<> {
        self.obstacles(StartTrigger::AsItIs).into_iter().filter(StartObstacle::is_certain)
    }

    /// Detects an etcd that was started manually, without the member's settings or as another user. Its lock on the
    /// database makes each start by the supervisor fail as if the data were damaged.
    fn stray_process_fault(&self) -> Option<MemberFault> {
        let supervisor = self.facts.supervisor.name()?;
        let process = self.facts.process.as_ref()?;
        if process.is_supervised || self.facts.stored.is_none() {
            return None;
        }

        // With the member's settings, it may only be waiting for a quorum.
        let answers = self.job.live.iter().any(|live| live.endpoint.is_some());
        let has_quorum = self.members.iter().any(|member| member.health == Health::Healthy);
        if answers || (!has_quorum && self.facts.running().is_none_or(has_urls)) {
            return None;
        }

        let pid = process.pid;
        let path = &self.facts.data.path;
        let evidence = format!(
            "process {pid} was started manually, outside of `{supervisor}`, and uses `{path}`"
        );
        let fault = self
            .fault_at_host(FailureCause::RunByHand, &evidence)
            .repaired_by(Hint::new("stop the process").run_on_host(format!("sudo kill {pid}")));

        let mut facts =
            HostFacts { process: None, supervisor_runs_other_data: false, ..self.facts.clone() };
        facts.readiness.listeners.retain(|listener| listener.pid != Some(pid));
        let job = self.job.clone();
        let peers = self.peers.clone();
        let left = MemberOnHost { facts: &facts, job, peers, ..*self }.certain_obstacles();
        Some(left.filter(|it| it.cause != FailureCause::Unsupported).fold(fault, MemberFault::and))
    }

    /// The obstacles to a start with the settings that the host has now.
    pub(super) fn obstacles(&self, occasion: StartTrigger) -> Vec<StartObstacle> {
        let Self { topology, members, job, facts, .. } = self;
        let values = &facts.settings().unwrap_or_default();
        let peers = &self.peers.iter().map(|(_, peer)| &peer.readiness).collect::<Vec<_>>();
        let start = StartContext {
            occasion,
            topology,
            members,
            job,
            facts,
            values,
            changes: &[],
            peers,
            awaits_install: false,
            lacks_install_hook: false,
        };
        let mut found = obstacles(&start);

        if let Some(mut finding) = self.rejected_by_all_peers(&start)
            && self.has_settings()
            // An expired certificate needs no other CA.
            && !found.iter().any(|it| it.finding.help.contains(&StockHint::RenewOnHost.into()))
        {
            if finding.help != [AFTER_THE_CA.into()] {
                finding.help = vec![FIT_THE_PEERS.into()];
            }
            found.push(StartObstacle { cause: FailureCause::Certificates, finding });
        }

        if self.last_start.is_database_damaged {
            let finding = Code::HostNotReady
                .refusal(self.at_host("its database is damaged"))
                .detail(format!(
                    "`{}/member/snap/db` has no valid header, or is truncated",
                    facts.data.path
                ));
            found.insert(0, StartObstacle { cause: FailureCause::DamagedData, finding });
        }
        found
    }

    /// Returns a finding if every configured peer rejects this member's certificate. If only some do, the fault is
    /// theirs.
    fn rejected_by_all_peers(&self, start: &StartContext<'_>) -> Option<Finding> {
        let mut rejection = None;
        for (name, facts) in &self.peers {
            let values = facts.settings()?;
            // A peer that has lost its settings accepts nobody.
            if has_urls(&values) {
                rejection = Some(peers_accept(
                    start,
                    &[PeerWithSettings {
                        name: name.clone(),
                        facts,
                        values,
                        source: CaSource::Loaded,
                    }],
                )?);
            }
        }
        rejection
    }

    /// Whether the member's settings were found, with its URLs. Lost or unknown settings prove nothing about
    /// certificates.
    fn has_settings(&self) -> bool {
        self.facts.settings().is_some_and(|values| has_urls(&values))
    }

    /// Finds the fault that keeps a member that is down from starting.
    fn start_fault(&self) -> Option<MemberFault> {
        let has_no_data = self.facts.has_no_data(self.topology.driver.kind) && !self.job.is_new();
        if let Some(fault) = self.manifest_fault().filter(|_| !has_no_data) {
            return Some(fault);
        }

        let logged = cause_in(&self.last_start.log).map(|(cause, _)| cause);
        let lacks_data = self.facts.data.state != DataState::Whole && !self.job.is_new();
        let mut found = self.obstacles(StartTrigger::AsItIs);
        found.retain(|obstacle| match obstacle.cause {
            FailureCause::Mount => lacks_data,
            FailureCause::Unsupported => false,
            FailureCause::MissingData if self.facts.data.is_guess => has_no_data,
            // No firewall makes etcd exit, but systemd ends a start that waits for its peers.
            FailureCause::Network if self.last_start.exceeded_timeout.is_some() => {
                obstacle.is_certain()
            }
            FailureCause::Network => {
                obstacle.is_certain() && self.last_start.state == EtcdProcessState::Stopped
            }
            _ => obstacle.is_certain(),
        });

        // No other repair is of use to a member without its data.
        found.sort_by_key(|StartObstacle { cause, .. }| {
            let is_data = matches!(cause, FailureCause::MissingData | FailureCause::DamagedData);
            (*cause != FailureCause::Mount, !is_data, Some(*cause) != logged)
        });

        let mut found = found.into_iter();
        let mut fault = MemberFault::from(found.next()?);
        match fault.cause {
            FailureCause::MissingData | FailureCause::DamagedData => {
                return Some(self.with_other_data(fault));
            }
            FailureCause::Mount => {
                fault.evidence.splice(
                    ..1,
                    [self.at_host(&format!("`{}` has no data", self.facts.data.path))],
                );
                return Some(fault);
            }
            FailureCause::Settings => fault.evidence.extend(self.value_of_peers()),
            _ => {}
        }
        Some(found.fold(fault, MemberFault::and))
    }

    /// Detects a static pod manifest that is missing or unreadable. Moving the manifest away is the usual way to stop
    /// the pod.
    fn manifest_fault(&self) -> Option<MemberFault> {
        let Supervisor::Kubelet(Kubelet { manifest, state, .. }) = &self.facts.supervisor else {
            return None;
        };

        let missing =
            || self.fault_at_host(FailureCause::Stopped, &format!("`{manifest}` is missing"));
        match (state, &self.facts.not_understood) {
            (ManifestState::Parked, _) => Some(missing()),
            (ManifestState::Absent, _) => Some(missing().repaired_by(PUT_MANIFEST_BACK)),
            (ManifestState::Active, Some(unread)) => {
                let evidence = format!("`{}`: {}", unread.file, unread.why);
                let fault = self.fault_at_host(FailureCause::Settings, &evidence);
                Some(fault.repaired_by("correct that file"))
            }
            (ManifestState::Active, None) => None,
        }
    }

    /// Checks whether missing or damaged data is really a wrong data or WAL path, which looks the same. If that is
    /// likely, correcting the path becomes the fault's only repair. Otherwise it has none.
    fn with_other_data(&self, mut fault: MemberFault) -> MemberFault {
        let data = &self.facts.data;
        fault.repairs.clear();
        let of_peers = self.peers.iter().find_map(|(_, peer)| peer.data.wal_dir.as_ref());
        if let (DataState::WithoutLog, None, Some(path)) = (data.state, &data.wal_dir, of_peers) {
            return fault.repaired_by(format!(
                "if its WAL is in `{path}`, as on its peers, set `ETCD_WAL_DIR` to that path"
            ));
        }

        let own = self.job.live.as_ref().map(|live| live.id);
        let is_own = |owner: &WalOwner| {
            if self.has_member_list {
                Some(owner.member) == own && Some(owner.cluster) == self.job.cluster
            } else {
                self.job.cluster.map_or(*owner != DEFAULT_IDS, |id| id == owner.cluster)
            }
        };
        let others = self.last_start.other_data.iter();
        let found = others.filter(|(path, owner)| is_own(owner) && *path != data.path);
        let paths: BTreeSet<_> = found.map(|(path, _)| format!("`{path}`")).collect();

        let check = match (paths.first(), paths.len()) {
            (None, _) => return fault,
            (Some(path), 1) if self.has_member_list => {
                format!("unless {path} is an old copy of its data,")
            }
            (Some(path), 1) => format!("unless {path} is an old copy, or belongs to another etcd,"),
            (Some(_), _) => format!("find which of {} has its newest data, and", listed(&paths)),
        };
        fault.repaired_by(format!("{check} set `ETCD_DATA_DIR` back to that path"))
    }

    /// Quotes a peer's value for the first setting that is invalid on this member.
    fn value_of_peers(&self) -> Option<Text> {
        let values = self.facts.settings()?;
        let (key, _) = values
            .iter()
            .find(|(key, value)| SettingMistake::in_value(key, value, None).is_some())?;
        let (peer, facts) = self.peers.first()?;
        Some(format!("on {peer}, it is set to `{}`", facts.settings()?.get(key)?).into())
    }

    /// Finds the fault that keeps a running process from serving.
    fn process_fault(&self) -> Option<MemberFault> {
        let thaw =
            match (self.last_start.state, &self.facts.process, self.facts.supervisor.container()) {
                (EtcdProcessState::Suspended, Some(process), _) => {
                    Some(format!("kill -CONT {}", process.pid))
                }
                (EtcdProcessState::Paused, _, Some(container)) => {
                    Some(format!("{} unpause {}", container.engine, container.names.first()?))
                }
                (EtcdProcessState::Paused, ..) => {
                    Some(format!("systemctl thaw {}", self.facts.supervisor.name()?))
                }
                _ => None,
            };
        if let Some(thaw) = thaw {
            let evidence = "its process is suspended, as by SIGSTOP or a pause";
            let fault = self.fault_at_host(FailureCause::Frozen, evidence);
            return Some(fault.repaired_by(Hint::default().run_on_host(format!("sudo {thaw}"))));
        }

        // A certificate that is not for the client URL is only a risk as long as the member answers there.
        let answers = self.job.live.iter().any(|live| live.endpoint.is_some());
        let mut found = self.obstacles(StartTrigger::AsItIs);
        found.retain(|it| {
            it.is_certain() || (!answers && it.finding.is(Code::CertificateOmitsClientUrl))
        });
        let mut with = |cause| Some(found.extract_if(.., |it| it.cause == cause).next()?.into());
        if !self.has_settings() && self.facts.running().is_some_and(|values| !has_urls(values)) {
            return with(FailureCause::Settings);
        }

        let fault = self
            .scheme_fault()
            .or_else(|| with(FailureCause::Certificates))
            .or_else(|| with(FailureCause::Names))
            .or_else(|| self.listener_fault())
            .or_else(|| with(FailureCause::Network))
            .or_else(|| self.firewall_fault())
            .or_else(|| self.open_files_fault())
            .or_else(|| with(FailureCause::FullDisk))
            .or_else(|| with(FailureCause::UnwritableDisk))?;

        // The remaining obstacles would block a restart too.
        let is_other = |it: &StartObstacle| {
            ![FailureCause::Unsupported, FailureCause::Network].contains(&it.cause)
        };
        Some(found.into_iter().filter(is_other).fold(fault, MemberFault::and))
    }

    fn open_files_fault(&self) -> Option<MemberFault> {
        let OpenFiles { open, limit } = self.last_start.open_files?;
        let evidence =
            format!("etcd has {open} of {limit} files open, and accepts no new connections");
        let fault = self.fault_at_host(FailureCause::OpenFiles, &evidence);
        lacks_files(open, limit).then(|| fault.repaired_by(clients_hint()).repaired_by(FILES_HELP))
    }

    /// Detects a listener whose scheme differs from the advertised URL's: the port is open, but only one side uses TLS.
    fn scheme_fault(&self) -> Option<MemberFault> {
        let (values, member) = (self.facts.running()?, self.job.live.as_ref()?);
        // A member publishes its client URLs only with a quorum, so the listed ones may be outdated.
        let has_quorum = self.members.iter().any(|member| member.health == Health::Healthy);
        let own_clients = advertised_client_urls(values);
        let clients =
            if has_quorum || own_clients.is_empty() { &member.client_urls } else { &own_clients };

        for (advertised, setting) in
            [(&member.peer_urls, "ETCD_LISTEN_PEER_URLS"), (clients, "ETCD_LISTEN_CLIENT_URLS")]
        {
            let (url, listeners) =
                (advertised.first()?, urls(values, &SettingName::named(setting)));
            let at_port = || listeners.iter().filter(|own| own.port() == url.port());
            if let Some(own) = at_port().next()
                && at_port().all(|own| own.scheme() != url.scheme())
            {
                let evidence = format!("`{setting}` has `{own}`, but it is called at `{url}`");
                let fault = self.fault_at_host(FailureCause::Address, &evidence);
                // The side that has TLS is the one to keep.
                return Some(fault.repaired_by(if url.is_https() {
                    "write `https` in that URL".to_owned()
                } else if own_clients.contains(&url.with_scheme(Scheme::Https)) {
                    format!("write `https` in `{url}` in the topology file")
                } else {
                    format!("write `https` in `{url}`, in the topology file and in the member's settings")
                }));
            }
        }
        None
    }

    /// Detects an advertised URL on which the running etcd does not listen.
    ///
    /// The checks before a start miss this, because they expect connections to the member to be refused.
    fn listener_fault(&self) -> Option<MemberFault> {
        let (facts, member) = (self.facts, self.listening_member()?);
        let is_unheard = |url: &&Url| {
            let mut own = facts.readiness.listeners.iter().filter(|it| facts.is_own(it));
            facts.machine.has_address(url.host())
                && !url.is_socket()
                && !own.any(|listener| {
                    occupies_port(listener, url)
                        || (url.has_host_name() && url.port() == Some(listener.port))
                })
        };

        let for_peers = self.refused_peer_url().filter(is_unheard);
        let for_clients = member.client_urls.first().filter(|_| member.endpoint.is_none());
        let (url, setting) = match for_peers {
            Some(url) => (url, "ETCD_LISTEN_PEER_URLS"),
            None => (for_clients.filter(is_unheard)?, "ETCD_LISTEN_CLIENT_URLS"),
        };
        let evidence = format!("etcd does not listen on `{url}`");
        let fault = self.fault_at_host(FailureCause::Address, &evidence);
        Some(fault.repaired_by(Hint::new(format!("add that URL to `{setting}`")).on_host()))
    }

    /// Detects a peer URL that refuses the peers. Only valid if [`Self::listener_fault`] has found nothing.
    fn firewall_fault(&self) -> Option<MemberFault> {
        let url = self.refused_peer_url()?;
        let evidence = format!("etcd listens on `{url}`, but its peers are refused there");
        let fault = self.fault_at_host(FailureCause::Network, &evidence);
        Some(fault.repaired_by("check the firewalls between the hosts"))
    }

    /// The member, if its etcd runs and has opened a port.
    fn listening_member(&self) -> Option<&LiveMember> {
        let facts = self.facts;
        let listens = facts.readiness.listeners.iter().any(|listener| facts.is_own(listener));
        self.job.live.as_ref().filter(|_| facts.process.is_some() && listens)
    }

    /// The first peer URL of a listening member at which a peer was refused.
    fn refused_peer_url(&self) -> Option<&Url> {
        self.listening_member()?.peer_urls.iter().find(|url| {
            let mut attempts =
                self.peers.iter().map(|(_, peer)| peer.readiness.reach.get(url.authority()));
            attempts.any(|how| how == Some(&PeerReachability::Refused))
        })
    }

    /// Derives the fault from the state and the log of the last start. Used if the host shows no obstacle.
    fn by_last_start(&self) -> MemberFault {
        let LastStart { state, log, .. } = self.last_start;
        let cause = match (state, cause_in(log)) {
            (EtcdProcessState::OutOfMemory, _) => FailureCause::Memory,
            // The process was killed, so earlier errors in its log are not the cause.
            (EtcdProcessState::Killed { signal: 9 } | EtcdProcessState::Vanished, _) => {
                FailureCause::Killed
            }
            (
                EtcdProcessState::Running,
                Some((cause @ (FailureCause::Certificates | FailureCause::Names), _)),
            ) => cause,
            (EtcdProcessState::Running, _) => FailureCause::Unknown,
            (EtcdProcessState::Stopped, _) if !log.is_fatal => FailureCause::Stopped,
            // The data is back, as after a mount.
            (_, Some((_, line)))
                if self.facts.data.state == DataState::Whole && is_start_without_data(line) =>
            {
                FailureCause::Stopped
            }
            (_, Some((cause, _))) => cause,
            _ => FailureCause::Unknown,
        };

        let repair = match cause {
            FailureCause::Stopped
            | FailureCause::Killed
            | FailureCause::MissingData
            | FailureCause::DamagedData
            | FailureCause::Removed
            | FailureCause::OtherCluster => None,
            FailureCause::Names => Some(
                "make the names in the peer URLs resolve on every host, in DNS or in `/etc/hosts`"
                    .into(),
            ),
            FailureCause::Memory => Some("give etcd more memory, or raise its limit".into()),
            FailureCause::FullDisk => Some(Hint::free_disk_space()),
            _ => Some(
                HintTask::CorrectSetup.say("correct that on the host, unless somebody already has"),
            ),
        };

        let repairs = repair.into_iter().collect();
        MemberFault {
            is_from_facts: state.has_ended() || cause == FailureCause::Names,
            repairs,
            ..MemberFault::new(cause, Vec::new())
        }
    }

    /// Attributes a fault of the etcd binary to its version, if its minor version differs from the peers'.
    ///
    /// Two minor versions may run side by side, so only a failed start shows that the cluster or the data no longer
    /// allows that.
    fn with_other_version(&self, fault: MemberFault) -> MemberFault {
        let running = self.members.iter().filter_map(|member| member.version).min();
        let Some((installed, needed)) = self.facts.readiness.version.zip(running) else {
            return fault;
        };
        if fault.cause != FailureCause::Program || installed.minor == needed.minor {
            return fault;
        }

        let evidence = format!("etcd {installed} is installed, and its peers run {needed}");
        self.fault_at_host(FailureCause::Program, &evidence).repaired_by(
            HintTask::Install(needed.minor).say(format!("install etcd {needed} there")),
        )
    }

    fn fault_at_host(&self, cause: FailureCause, evidence: &str) -> MemberFault {
        MemberFault::new(cause, vec![self.at_host(evidence)])
    }

    pub(super) fn at_host(&self, words: &str) -> Text {
        format!("`{}`: {words}", self.job.place().host).into()
    }
}
