//! What the host of a new member still lacks: etcd, its user, its supervisor, or valid certificates.
//!
//! The file's `install` and `tls` sections or its `prepare` hook can provide these. The rest is refused together, so
//! that the operator sets the host up in one go. Every other obstacle refuses the plan either way.

use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::HintTask;
use crate::base::text::{Text, listed};
use crate::base::url::Url;
use crate::base::version::Version;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::{Certificate, Supervisor};
use crate::plan::start_settings::SettingsSource;
use crate::planner::host_readiness::start_obstacles::certificates::{
    self, PEER, PEER_CLIENT, SERVER,
};
use crate::planner::host_readiness::start_obstacles::{
    FailureCause, INSTALLATION, PeerWithSettings, READINESS, StartCheck, StartContext,
    StartObstacle, obstacles, peers_accept, program, supervisor,
};

const USE_THE_SECTIONS: &str = "or let `apply` set the host up, with `install` and `tls` in the \
    file: see `etcdplan explain E0512`";

const USE_THE_HOOK: &str = "or let `apply` set the host up, with a `prepare` hook in the file: see \
    `etcdplan explain E0512`";

/// The checks for the right etcd, its user and its supervisor.
const SOFTWARE: &[StartCheck] = &[
    (FailureCause::Supervisor, supervisor::exists),
    (FailureCause::Program, program::exists),
    (FailureCause::Program, program::image_is_present),
    (FailureCause::Program, program::runs),
    (FailureCause::Program, program::version_fits),
];

/// The host of a member that has no data there, with what that host should be like.
pub(crate) struct NewHost<'a> {
    pub start: StartContext<'a>,
    /// The peer that the member inherits its settings from.
    pub model: Option<&'a SettingsSource<'a>>,
    /// The members that run when this one starts.
    pub peers: &'a [PeerWithSettings<'a>],
    /// The etcd version that the host needs, if that is known.
    pub version: Option<Version>,
    pub preparer: Preparer,
}

/// Who provides what a new host lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Preparer {
    Nobody,
    /// The file's `install` section provides etcd, its user and its unit.
    InstallSection,
    /// The `prepare` hook provides the certificates too.
    Hook,
}

/// The obstacles on a new host, divided by whether preparing it removes them.
pub(crate) struct NewHostObstacles {
    /// What the host lacks, one item a line. Empty if the host is prepared.
    pub lacks: Vec<Text>,
    /// The one refusal for all that the host lacks, and that nothing provides.
    pub refusal: Option<Finding>,
    /// The findings that preparing the host would not resolve.
    pub others: Vec<Finding>,
}

impl NewHost<'_> {
    /// Runs all checks for the start.
    pub(crate) fn obstacles(&self) -> NewHostObstacles {
        let software = self.missing_software();
        let others = self.other_obstacles(!software.is_empty());
        let needs = if software.is_empty() { None } else { self.needed_software() };
        let certificates = self.unfit_certificates();
        let missing = [&software[..], &certificates].concat();
        let lacks = self.lines(needs.as_ref(), &missing);

        let refusal = match self.preparer {
            Preparer::Nobody => self.refusal(needs.as_ref(), &missing),
            Preparer::InstallSection => self.refusal(None, &certificates),
            Preparer::Hook => None,
        };
        let others = others.into_iter().map(|obstacle| obstacle.finding);
        let others = others.filter(|other| !other.is_among(&missing)).collect();
        NewHostObstacles { lacks, refusal, others }
    }

    fn lines(&self, needs: Option<&Text>, missing: &[Finding]) -> Vec<Text> {
        // The line about the needs says the same as the finding that there is no supervisor.
        let repeated =
            if self.has_supervisor() { Vec::new() } else { supervisor::exists(&self.start) };
        let problems = missing.iter().filter(|it| !it.is_among(&repeated)).map(one_line);
        needs.cloned().into_iter().chain(problems).collect()
    }

    fn refusal(&self, needs: Option<&Text>, missing: &[Finding]) -> Option<Finding> {
        match missing {
            [] => None,
            [only] => Some(only.clone().details(needs.cloned()).help(self.way_to_automate())),
            _ => Some(self.refusal_of_all(&self.lines(needs, missing))),
        }
    }

    /// The file's sections provide no containers, and no files but certificates.
    fn way_to_automate(&self) -> &'static str {
        let StartContext { topology, facts, .. } = self.start;
        let is_contained = [facts]
            .into_iter()
            .chain(self.model.map(|model| model.facts))
            .any(|it| it.supervisor.mounts().is_some());
        if is_contained || (topology.install.is_some() && topology.tls.is_some()) {
            USE_THE_HOOK
        } else {
            USE_THE_SECTIONS
        }
    }

    /// Finds what is wrong with etcd, its user and its supervisor. A version that would only cause a warning counts too
    /// if the run can install the right one.
    fn missing_software(&self) -> Vec<Finding> {
        let found = self.start.run(SOFTWARE).into_iter().filter(StartObstacle::is_certain);
        let mut missing: Vec<_> = found.map(|obstacle| obstacle.finding).collect();

        let pinned = self.start.topology.cluster.version;
        if self.preparer != Preparer::Nobody
            && missing.is_empty()
            && let Some((installed, needed)) =
                program::installed_version(&self.start).zip(self.version)
            && installed != needed
            && (pinned.is_some() || installed < needed || installed.minor != needed.minor)
        {
            missing.push(
                self.start
                    .refusal(format!("etcd {installed} is installed, but {needed} is needed")),
            );
        }
        missing
    }

    /// Finds the obstacles besides the certificates that the peers reject. Settings and permissions cannot be judged
    /// without the right etcd and its user, so they are left out until then.
    fn other_obstacles(&self, lacks_software: bool) -> Vec<StartObstacle> {
        use FailureCause::{Certificates, Program, Rights, Settings};
        let mut found = obstacles(&self.start);
        if !lacks_software {
            return found;
        }

        for hidden in [self.start.run(INSTALLATION), self.start.run(READINESS)].concat() {
            if found.iter().all(|known| !known.finding.is_same_as(&hidden.finding)) {
                found.push(hidden);
            }
        }
        found.retain(|it| {
            let may_go_away = [Certificates, Program, Rights, Settings].contains(&it.cause);
            it.is_certain() && (!may_go_away || it.finding.is(Code::ForceNewClusterSet))
        });
        found
    }

    /// Finds the TLS files that are missing or invalid, or that the peers would reject.
    fn unfit_certificates(&self) -> Vec<Finding> {
        let start = &self.start;
        let mut unfit = Vec::new();
        for (key, finding) in certificates::unreadable_files(start) {
            // Only a person needs to be told what belongs into the file.
            let details = match self.needed_content(key) {
                _ if self.preparer == Preparer::Hook => Vec::new(),
                Some(content) => vec![content.into()],
                None => finding.details,
            };
            unfit.push(Finding { details, ..finding });
        }
        unfit.extend(certificates::match_their_keys(start));
        unfit.extend(certificates::are_valid(start));
        unfit.extend(peers_accept(start, self.peers));
        unfit.retain(|finding| finding.severity > Severity::Warning);
        unfit
    }

    /// Names what no check can ask for on a host without etcd: its version, and the user and supervisor of a peer.
    fn needed_software(&self) -> Option<Text> {
        if program::installed_version(&self.start).is_some() && self.has_supervisor() {
            return None;
        }

        let mut needs = Vec::from_iter(self.version.map(|version| format!("etcd {version}")));
        if !self.has_supervisor() {
            needs.extend(self.needed_supervisor());
        }
        (!needs.is_empty())
            .then(|| format!("`{}` needs {}", self.start.host(), listed(&needs)).into())
    }

    fn needed_supervisor(&self) -> Vec<String> {
        match self.model.map(|model| &model.facts.supervisor) {
            Some(Supervisor::Unit(unit)) => {
                let user = (unit.user != "root").then(|| format!("the user `{}`", unit.user));
                user.into_iter().chain([format!("the unit `{}`", unit.name)]).collect()
            }
            Some(Supervisor::Engine(own)) => vec![format!("`{}`", own.container.engine)],
            Some(Supervisor::Kubelet(_)) => vec!["a kubelet".to_owned()],
            Some(Supervisor::Unknown) | None => vec!["a systemd unit for etcd".to_owned()],
        }
    }

    fn has_supervisor(&self) -> bool {
        self.start.facts.supervisor != Supervisor::Unknown
    }

    /// Describes what the file of a setting must contain, if that is a certificate or a CA.
    fn needed_content(&self, key: &SettingName) -> Option<String> {
        let of_peer = self.certificate_of_peer(key);
        if key.as_str().ends_with("CA_FILE") {
            let names: Vec<_> = of_peer?.all().map(|ca| format!("`{}`", ca.subject.name)).collect();
            return Some(format!("it must contain the certificate of the CA {}", listed(&names)));
        }
        if !key.as_str().ends_with("CERT_FILE") {
            return None;
        }

        // One file may serve both the clients and the peers.
        let entry = self.start.job.entry.as_ref()?;
        let serves = |setting| self.start.get(setting) == self.start.get(key.as_str());
        let sides = [(PEER, &entry.peer_urls), (SERVER, &entry.client_urls)];
        let urls = sides.into_iter().filter(|(setting, _)| serves(setting)).flat_map(|(_, it)| it);
        let mut names: Vec<_> =
            urls.filter(|url| url.is_https()).map(Url::canonical_host).collect();

        let is_client =
            serves(PEER_CLIENT) || (serves(PEER) && self.start.get(PEER_CLIENT).is_none());
        let is_client = is_client || of_peer.is_some_and(|it| it.is_for_clients);
        let is_server = !names.is_empty() || of_peer.is_some_and(|it| !it.lacks_server_auth);
        let usages = [(is_server, "serverAuth"), (is_client, "clientAuth")];
        let usages: Vec<_> = usages.iter().filter(|(has, _)| *has).map(|(_, it)| *it).collect();

        let mut issuer = None;
        if let Some((model, certificate)) = self.model.zip(of_peer) {
            let renaming = model.renaming(&self.start.facts.machine);
            let renamed = certificate.names.iter().map(|name| renaming.apply(name));
            names.extend(renamed.filter(|name| !self.is_of_another_member(name)));
            issuer = Some(&certificate.issuer.name).filter(|name| !name.is_empty());
        }
        names.sort();
        names.dedup();

        let issuer = issuer.map(|name| format!(" from `{name}`"));
        let names = (!names.is_empty()).then(|| format!(" for {}", listed(&names)));
        let usages = (!usages.is_empty()).then(|| format!(", with {}", listed(&usages)));
        let properties: String = [issuer, names, usages].into_iter().flatten().collect();
        Some(format!("it must be a certificate{properties}"))
    }

    /// Whether a name belongs to another member. With some installers, one certificate lists all members.
    fn is_of_another_member(&self, name: &str) -> bool {
        let StartContext { members, job, .. } = self.start;
        let is_own = *job.member == *name || job.place().host == name;
        !is_own
            && members.iter().any(|it| it.to_string() == name || it.peer_urls.first_host() == name)
    }

    fn certificate_of_peer(&self, key: &SettingName) -> Option<&Certificate> {
        let peer = self.model?.facts;
        peer.certificate_at(&peer.supervisor.host_path(peer.settings()?.get(key)?)?)
    }

    fn refusal_of_all(&self, lacks: &[Text]) -> Finding {
        let (host, member) = (self.start.host(), &self.start.job.member);
        let mut refusal = Code::HostNotReady
            .refusal(format!("`{host}` is not prepared for {member}"))
            .details(lacks.iter().cloned())
            .help(HintTask::SetUpHost.say("set all of that up on the host, and do not start etcd"))
            .help(self.way_to_automate());
        if !self.has_supervisor() && self.preparer == Preparer::Nobody {
            refusal = refusal.help(format!(
                "if etcd is installed there, {}",
                supervisor::name_the_unit(&self.start)
            ));
        }
        refusal
    }
}

/// Joins the message and the details of a finding.
fn one_line(finding: &Finding) -> Text {
    let parts = [&finding.message].into_iter().chain(&finding.details).map(Text::as_str);
    parts.collect::<Vec<_>>().join("; ").into()
}
