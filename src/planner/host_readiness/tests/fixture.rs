//! A cluster of three with the facts of its hosts, and a bare fourth host, for tests.

use std::collections::BTreeMap;

use crate::base::finding::Finding;
use crate::base::url::{Scheme, Urls};
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::Observation;
use crate::model::etcd_config::{
    BindMount, SettingLocation, SettingName, SettingSyntax, StoredSetting, StoredSettings,
};
use crate::model::evidence::given_settings::GivenSettings;
use crate::model::evidence::hosts::{
    Certificate, DataDirectory, DataState, FileState, HostFacts, HostIdentity, HostReadiness,
    Kubelet, ManifestState, MemberSite, MemberSites, PeerReachability, RunningEtcd,
    SiteProbeResult, SupervisingUnit, Supervisor, WalOwner,
};
use crate::model::evidence::recording::Recording;
use crate::model::topology::{DriverKind, TopologyFile};
use crate::plan::Plan;
use crate::plan::diff::Requests;
use crate::planner::advice::assumed_remains;
use crate::planner::host_readiness::preflight::{PreflightResult, review};
use crate::planner::make::make;
use crate::planner::request::{ChangeRequest, DriftMode, PlanRequest, PlanTask};
use crate::shared::notation::Notation as _;
use crate::shared::planning::{PlanOptions, build};

pub(crate) const FILE: &str = "/etc/etcd.env";

pub(crate) struct Bed {
    pub topology: TopologyFile,
    pub live: Observation,
    pub hosts: MemberSites,
    pub requests: Requests,
}

impl Bed {
    /// m4 takes the place of m3.
    pub(crate) fn replacement() -> Self {
        Self::new("m1 m2 m4")
    }

    /// A new m3 takes the place of the old one, on the same host.
    pub(crate) fn replacement_in_place() -> Self {
        let mut bed = Self::new("m1 m2 m3");
        bed.requests.replace.insert("m3".into());
        bed
    }

    pub(crate) fn restart() -> Self {
        let mut bed = Self::new("m1 m2 m3");
        bed.requests.restart.insert("m3".into());
        bed
    }

    pub(crate) fn new(wanted: &str) -> Self {
        Self::of(wanted, "voters=(m1* m2 m3)")
    }

    /// Has a host for each live member, and one more.
    pub(crate) fn of(wanted: &str, live: &str) -> Self {
        let mut topology: TopologyFile = wanted.notation();
        let mut live: Observation = live.notation();
        topology.driver.kind = DriverKind::Ssh;
        let secure = |urls: &mut Urls| {
            *urls = urls.iter().map(|url| url.with_scheme(Scheme::Https)).collect();
        };
        for entry in &mut topology.members {
            secure(&mut entry.peer_urls);
            secure(&mut entry.client_urls);
            secure(&mut entry.host.listen_peer_urls);
            secure(&mut entry.host.listen_client_urls);
            entry.host.data_dir = None;
        }
        for member in &mut live.members {
            secure(&mut member.peer_urls);
            secure(&mut member.client_urls);
            member.version = "3.5.30".parse().ok();
        }
        let sites = (1..=live.members.len() + 1).map(|number| {
            let (name, member) = (format!("m{number}"), live.members.get(number - 1));
            let owner =
                member.map(|member| WalOwner { member: member.id, cluster: live.cluster_id });
            MemberSite {
                host: format!("10.0.0.{number}"),
                entry: topology.member(&name).map(|entry| entry.name.clone()),
                member_id: member.map(|member| member.id),
                probe: Ok(host(number, owner)).into(),
            }
        });
        Self { hosts: MemberSites(sites.collect()), topology, live, requests: Requests::default() }
    }

    /// Gives the entries their default listeners, as loading a file does.
    pub(crate) fn with_listeners(mut self) -> Self {
        for entry in &mut self.topology.members {
            entry.host.listen_peer_urls = entry.peer_urls.clone();
            entry.host.listen_client_urls = entry.client_urls.clone();
        }
        self
    }

    /// Adds a `prepare` hook to the file.
    pub(crate) fn with_hook(mut self) -> Self {
        self.topology.hooks =
            serde_json::from_value(serde_json::json!({ "prepare": ["./prepare"] })).unwrap();
        self
    }

    /// Turns all hosts into those of static pods.
    pub(crate) fn with_pods(mut self) -> Self {
        for number in 1..=4 {
            let facts = self.host(number);
            let state = if number == 4 { ManifestState::Absent } else { ManifestState::Active };
            let mounts = ["/data", "/pki"]
                .map(|path| BindMount { host: path.into(), container: path.into() })
                .into();
            let manifest = "/pods/etcd.yaml".to_owned();
            facts.supervisor = Supervisor::Kubelet(Kubelet {
                runs: true,
                manifest,
                state,
                copies: Vec::new(),
                probes: Urls::default(),
                mounts,
                owns_data: number < 4,
            });
            facts.readiness.images = Some(vec!["registry/etcd:3.5.30-0".to_owned()]);
            if number < 4 {
                self.store(number, "image", "registry/etcd:3.5.30-0");
                self.store(number, "startupProbe.failureThreshold", "24");
            }
        }
        self
    }

    pub(crate) fn host(&mut self, number: usize) -> &mut HostFacts {
        let SiteProbeResult::Facts(facts) = &mut self.hosts.0[number - 1].probe else { panic!() };
        facts
    }

    pub(crate) fn unit(&mut self, number: usize) -> &mut SupervisingUnit {
        let Supervisor::Unit(unit) = &mut self.host(number).supervisor else { panic!() };
        unit
    }

    pub(crate) fn pod(&mut self, number: usize) -> &mut Kubelet {
        let Supervisor::Kubelet(pod) = &mut self.host(number).supervisor else { panic!() };
        pod
    }

    /// The file of a host's certificate.
    pub(crate) fn file(&mut self, number: usize) -> &mut FileState {
        self.host(number).readiness.files.values_mut().next().unwrap()
    }

    pub(crate) fn certificate(&mut self, number: usize) -> &mut Certificate {
        let FileState::Certificate(certificate) = self.file(number) else { panic!() };
        certificate
    }

    pub(crate) fn put_certificate(&mut self, number: usize, path: &str, content: Certificate) {
        self.host(number).readiness.files.insert(path.into(), FileState::Certificate(content));
    }

    /// Sets what happens when a host connects to an address.
    pub(crate) fn reach(&mut self, number: usize, to: &str, how: PeerReachability) {
        self.host(number).readiness.reach.insert(to.to_owned(), how);
    }

    pub(crate) fn kill(&mut self, number: usize) {
        self.live.members[number - 1].health = Health::Dead;
        self.host(number).process = None;
    }

    pub(crate) fn stored(&mut self, number: usize) -> &mut BTreeMap<SettingName, StoredSetting> {
        &mut self.host(number).stored.as_mut().unwrap().settings
    }

    /// Gives a host a stored setting, as if its process had started with it.
    pub(crate) fn store(&mut self, number: usize, key: &str, value: &str) {
        let (facts, key) = (self.host(number), SettingName::from_variable(key));
        facts.stored.as_mut().unwrap().settings.insert(key.clone(), setting(value));
        if let Some(running) = facts.process.as_mut().and_then(|process| process.settings.as_mut())
        {
            running.insert(key, value.to_owned());
        }
    }

    pub(crate) fn store_everywhere(&mut self, key: &str, value: &str) {
        (1..=3).for_each(|number| self.store(number, key, value));
    }

    /// Changes a stored setting, while the process keeps the old value.
    pub(crate) fn edit(&mut self, number: usize, key: &str, value: &str) {
        value.clone_into(&mut self.stored(number).get_mut(key).unwrap().value);
    }

    /// Like `ask_for`, but only in the file's third entry.
    pub(crate) fn ask_of_third(&mut self, key: &str, value: &str) {
        self.topology.members[2].host.env.insert(key.to_owned(), value.to_owned());
    }

    pub(crate) fn ask_for(&mut self, key: &str, value: &str) {
        for entry in &mut self.topology.members {
            entry.host.env.insert(key.to_owned(), value.to_owned());
        }
    }

    pub(crate) fn plan(&self) -> Plan {
        let options = PlanOptions { requests: self.requests.clone(), ..PlanOptions::default() };
        let plan = build(&self.topology, &self.live, &options);
        assert!(plan.applyable, "{:?}", plan.findings);
        plan
    }

    /// The plan that reboots the hosts of the members to restart, made without the facts of those hosts.
    pub(crate) fn reboots(&self) -> Plan {
        let change =
            ChangeRequest { members: self.requests.clone(), reboots: true, ..<_>::default() };
        let request = PlanRequest { task: PlanTask::Change(change), ..<_>::default() };
        make(&self.topology, &self.live.clone().into(), &request)
    }

    /// The plan of a file with `policy.refresh`, for a cluster with this record.
    pub(crate) fn refreshed(&self, record: &GivenSettings) -> Plan {
        let mut seen = self.recording();
        seen.evidence.settings = record.clone();
        make(&self.topology, &seen, &PlanRequest { drift: DriftMode::Refresh, ..self.request() })
    }

    /// Like `refreshed`, for a cluster without a record.
    pub(crate) fn planned(&self) -> Plan {
        self.refreshed(&GivenSettings::default())
    }

    /// The plan of a file without `policy.refresh`, from what was `seen`.
    pub(crate) fn plan_from(&self, seen: &Recording) -> Plan {
        make(&self.topology, seen, &self.request())
    }

    fn request(&self) -> PlanRequest {
        let change = ChangeRequest { members: self.requests.clone(), ..<_>::default() };
        PlanRequest { task: PlanTask::Change(change), ..<_>::default() }
    }

    /// What the disks would show if no member answered.
    pub(crate) fn recording_of_outage(&self) -> Recording {
        let mut seen = Recording::default();
        seen.evidence.remains = assumed_remains(&self.topology, &self.live, Some(&self.hosts), &[]);
        seen
    }

    pub(crate) fn recording(&self) -> Recording {
        let mut seen = Recording::from(self.live.clone());
        seen.evidence.hosts = Some(self.hosts.clone());
        seen
    }

    pub(crate) fn review(&self) -> PreflightResult {
        review(&self.plan(), &self.hosts, None)
    }

    pub(crate) fn findings(&self) -> String {
        self.review().findings.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
    }

    #[track_caller]
    pub(crate) fn assert_finds(&self, words: &str) {
        assert!(self.findings().contains(words), "no `{words}` in:\n{}", self.findings());
    }

    #[track_caller]
    pub(crate) fn assert_lacks(&self, words: &str) {
        assert!(!self.findings().contains(words), "`{words}` in:\n{}", self.findings());
    }

    pub(crate) fn codes(&self) -> String {
        codes(&self.review().findings)
    }

    /// The new lines of all files.
    pub(crate) fn written(&self) -> Vec<String> {
        let changes = self.review().settings.into_iter().flat_map(|member| member.changes);
        changes.map(|change| format!("{}={}", change.key, change.to.unwrap_or_default())).collect()
    }
}

pub(crate) fn codes(findings: &[Finding]) -> String {
    findings.iter().map(|finding| &*finding.code).collect::<Vec<_>>().join(" ")
}

fn place() -> SettingLocation {
    SettingLocation { file: FILE.to_owned(), syntax: SettingSyntax::EnvironmentFile }
}

fn setting(value: &str) -> StoredSetting {
    StoredSetting { value: value.to_owned(), file: FILE.to_owned(), place: place() }
}

fn host(number: usize, owner: Option<WalOwner>) -> HostFacts {
    let address = format!("10.0.0.{number}");
    let settings = [
        ("ETCD_NAME", format!("m{number}")),
        ("ETCD_DATA_DIR", format!("/data/m{number}")),
        ("ETCD_ADVERTISE_CLIENT_URLS", format!("https://{address}:2379")),
        ("ETCD_LISTEN_CLIENT_URLS", format!("https://{address}:2379,https://127.0.0.1:2379")),
        ("ETCD_LISTEN_PEER_URLS", format!("https://{address}:2380")),
        ("ETCD_CERT_FILE", format!("/pki/node{number}.pem")),
        ("ETCD_PEER_CERT_FILE", format!("/pki/node{number}.pem")),
    ];
    let settings = settings.into_iter().filter(|_| owner.is_some());
    let settings =
        settings.map(|(key, value)| (SettingName::named(key), setting(&value))).collect();
    let stored = StoredSettings { settings, for_flags: vec![place()], for_variables: place() };
    let certificate = Certificate {
        begins: 0,
        expires: 200,
        names: vec![address.clone()],
        is_for_clients: true,
        ..Certificate::default()
    };
    let path = format!("/data/m{number}");
    HostFacts {
        machine: HostIdentity {
            name: format!("node{number}"),
            addresses: BTreeMap::from([
                ("eth0".to_owned(), vec![address]),
                ("eth1".to_owned(), vec![format!("192.168.0.{number}")]),
            ]),
        },
        supervisor: Supervisor::Unit(SupervisingUnit {
            name: "etcd.service".to_owned(),
            user: "etcd".to_owned(),
            program: Some("/usr/local/bin/etcd".to_owned()),
            owns_data: true,
            ..SupervisingUnit::default()
        }),
        process: owner.map(|_| RunningEtcd {
            pid: 7,
            settings: Some(stored.values()),
            is_supervised: true,
            has_deleted_database: false,
        }),
        stored: Some(stored),
        data: DataDirectory {
            real_path: path.clone(),
            path,
            state: if owner.is_some() { DataState::Whole } else { DataState::Empty },
            owner,
            ..DataDirectory::default()
        },
        readiness: HostReadiness {
            time: Some(100),
            version: "3.5.30".parse().ok(),
            used_kib: if owner.is_some() { 100_000 } else { 0 },
            free_kib: Some(500_000),
            files: [(format!("/pki/node{number}.pem"), FileState::Certificate(certificate))].into(),
            ..HostReadiness::default()
        },
        ..HostFacts::default()
    }
}
