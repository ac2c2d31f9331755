//! The last round of a probe: tests whether the host has what etcd will need with its new settings.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::Finding;
use crate::base::url::Url;
use crate::base::version::Version;
use crate::live::drivers::script::guard_variables;
use crate::live::drivers::ssh::probe::crashes::EventSource;
use crate::live::drivers::ssh::probe::installation::Installation;
use crate::live::drivers::ssh::probe::inventory::HostInventory;
use crate::live::drivers::ssh::probe::session::{ProbeAnswer, ProbeSession, question};
use crate::live::drivers::ssh::probe::target::ProbeTarget;
use crate::live::drivers::ssh::probe::{
    boot, changed_files, crashes, disks, key_pair, parse, selinux,
};
use crate::live::drivers::ssh::script_runner::SshClient;
use crate::live::drivers::trial_start;
use crate::live::storage::first_index;
use crate::model::etcd_config::{SettingName, SettingValues, urls};
use crate::model::evidence::hosts::{
    Certificate, CheckedKeyPair, ConnectedClient, EtcdTool, EtcdTools, FileState, HostFacts,
    HostReadiness, ListeningSocket, PeerReachability, RunningEtcd, Supervisor,
    advertised_client_urls, image_version,
};
use crate::model::evidence::secret_values;
use crate::plan::start_settings::tls_defaults::admin_paths;
use crate::plan::start_settings::{LISTENERS, StartSettings, files, is_flag, key_pairs};

/// The questions of the readiness check.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum ReadinessQuestion {
    Account,
    Space,
    FileSystems,
    Version,
    TrialStart,
    Images,
    Validation,
    Reach,
    Connected,
    Doubt,
    Mentions,
    Restorer,
    Tools,
    Dependents,
    Links,
    Architecture,
    NextBoot,
    Selinux,
    ChangedFiles,
    Crashes(EventSource),
    File(String),
    Replaced(String),
    PublicKey(String),
}

impl ReadinessQuestion {
    /// Whether a cached answer must not be used. Another tool may replace the certificates or etcd during a rolling
    /// restart.
    const fn must_be_fresh(&self) -> bool {
        matches!(
            self,
            Self::File(_)
                | Self::Replaced(_)
                | Self::PublicKey(_)
                | Self::Version
                | Self::ChangedFiles
                | Self::Crashes(_)
        )
    }
}

/// How much a readiness check covers.
#[derive(Clone, Copy)]
pub(super) struct ReadinessScope<'a> {
    pub tests: HostTests,
    /// The peers to connect to, each given as `host:port`.
    pub peers: &'a BTreeSet<&'a str>,
    pub reads_crashes: bool,
}

/// What a host is tested for, besides its next boot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum HostTests {
    /// Nothing: a process of this version runs with the host's settings, and no step is expected there.
    None(Version),
    /// The stop of such a process.
    Stop(Version),
    /// A start. This is repeated just before each one.
    Start,
    /// A stop and a start. Beside a running member, also the programs that a recovery would need.
    Change,
    /// Those, a restore and a reboot.
    All,
}

impl HostTests {
    /// The version of the process that stands in for starting etcd's programs.
    const fn running_version(self) -> Option<Version> {
        match self {
            Self::None(version) | Self::Stop(version) => Some(version),
            Self::Start | Self::Change | Self::All => None,
        }
    }
}

impl HostInventory<'_> {
    /// Checks whether the host can start etcd with the `wanted` settings, and adds the results to `facts`.
    pub(super) async fn add_readiness(
        &self,
        target: &ProbeTarget,
        facts: &mut HostFacts,
        own: Option<&Installation>,
        wanted: &StartSettings,
        scope: ReadinessScope<'_>,
    ) -> Result<(), Finding> {
        use ReadinessQuestion::{
            Account, Architecture, Dependents, Doubt, FileSystems, Images, Links, Mentions,
            NextBoot, Reach, Restorer, Space, Tools, TrialStart, Validation,
        };

        let values = wanted.effective(facts);
        let ReadinessScope { tests, peers, reads_crashes } = scope;
        let of_program = self.program_questions(facts, own, wanted, tests).await?;
        let edited = own.map_or(Ok(Vec::new()), |own| {
            self.files_with(own, target, facts, &wanted.changes(facts))
        });
        let validation =
            own.and_then(|own| own.consumer_question(edited.as_deref().unwrap_or_default()));
        facts.unwritable = edited.err();

        let tries_tools =
            tests == HostTests::All || (tests == HostTests::Change && facts.process.is_some());
        let of_tools = tools_of_unit(facts).filter(|_| tries_tools);
        let mut questions = questions(facts, own, scope);
        let of_crashes =
            crashes::questions(&facts.supervisor).into_iter().filter(|_| reads_crashes);
        questions.extend(of_crashes.map(|(source, it)| (ReadinessQuestion::Crashes(source), it)));
        questions.extend(of_program);
        questions.extend(applicable([(Tools, of_tools.clone()), (Validation, validation)]));
        let admin = admin_pairs(facts, &values);
        let paths = file_questions(facts, &values, &admin);
        let pairs = &key_pairs(&values, &facts.supervisor) | &admin;
        questions.extend(about_files(facts, &paths, pairs.iter().map(|(_, key)| key)));
        questions
            .extend(applicable([(ReadinessQuestion::Selinux, selinux::of_start(facts, &values))]));

        let answers =
            self.session.recall_as_account(questions, ReadinessQuestion::must_be_fresh).await?;
        let answer = |topic| answers.to(&topic);

        if reads_crashes {
            facts.crash_history =
                crashes::history(facts, |it| answer(ReadinessQuestion::Crashes(it)));
        }
        facts.boot = self.boot_facts(facts, answer(NextBoot));
        facts.unknown_starter_hint =
            Some(answer(Doubt).0.clone()).filter(|doubt| !doubt.is_empty());
        facts.forced_in = facts.forced_in.take().or_else(|| parse::forced_in(answer(Mentions)));
        if let Some(own) = own {
            own.add_consumer_answer(facts, answer(Validation));
        }

        let is_generated = |path: &&String| {
            answer(ReadinessQuestion::File((*path).clone())).get("generated").is_some()
        };
        let generated_keys = self.unshared(paths.keys().filter(is_generated), facts);
        let (account, space) = (answer(Account), answer(Space));
        let version = answer(ReadinessQuestion::Version);
        let tried_image = facts.supervisor.container().and(values.get(&SettingName::IMAGE));
        let file_systems = disks::file_systems(answer(FileSystems));
        let image_of_pod = values.get(&SettingName::IMAGE).filter(|_| tried_image.is_none());

        facts.readiness = HostReadiness {
            time: self.time,
            version: match version.get("running") {
                Some(_) => tests.running_version(),
                None => installed(version, image_of_pod),
            },
            tried_image: tried_image.cloned(),
            rejection: version.0.lines().find(|line| is_rejection(line)).map(str::to_owned),
            rejected_settings: trial_start::rejection(&answer(TrialStart).0, &values),
            images: listed(answer(Images), &values),
            helper_architecture: answer(Architecture).0.lines().next().map(str::to_owned),
            lacks_etcdutl: answer(Restorer).get("missing").is_some(),
            tools: of_tools.map(|_| tools(answer(Tools))),
            dependents: dependents(answer(Dependents)),
            has_made_up_user: account.get("made-up").is_some(),
            links: answer(Links).records("path").iter().filter_map(link).collect(),
            lacks_account: account.get("missing").is_some(),
            used_kib: total_kib(space, "du"),
            wal_kib: total_kib(space, "wal"),
            wal_files: space.all("segment").map(|name| first_index(name.as_ref())).collect(),
            free_kib: file_systems.get(&facts.data.path).and_then(|disk| disk.free_kib),
            file_systems,
            foreign_file: space.get("foreign").map(str::to_owned),
            closed_file: space.get("mode").map(str::to_owned),
            missing_folder: space.get("missing").map(str::to_owned),
            closed_folder: space.get("closed").map(str::to_owned),
            selinux: selinux::parse(answer(ReadinessQuestion::Selinux)),
            changed_files: self.changed_files(facts, answer(ReadinessQuestion::ChangedFiles)),
            loaded_cas: BTreeMap::new(),
            key_pairs: checked_pairs(pairs, answer),
            generated_keys,
            files: paths
                .into_keys()
                .filter_map(|path| {
                    Some((path.clone(), file(answer(ReadinessQuestion::File(path)), account)?))
                })
                .collect(),
            listeners: self.sockets_on_ports_of(&values),
            connected: connected(answer(ReadinessQuestion::Connected)),
            reach: reached(answer(Reach), peers, own),
        };
        forget_unused(&admin, &mut facts.readiness.files);
        facts.add_loaded_cas(|path| &answer(ReadinessQuestion::Replaced(path.to_owned())).0);
        Ok(())
    }

    /// Returns the sockets that already listen on a port in these settings.
    fn sockets_on_ports_of(&self, values: &SettingValues) -> Vec<ListeningSocket> {
        let ports: Vec<_> = LISTENERS
            .iter()
            .flat_map(|key| urls(values, key).to_vec())
            .map(|url| url.port())
            .collect();
        self.listeners
            .iter()
            .filter(|listener| ports.contains(&Some(listener.port)))
            .cloned()
            .collect()
    }

    /// Builds the questions about the etcd that will start: its version, a trial start, and the available images. For a
    /// pod, only the binary of the running process can be run.
    async fn program_questions(
        &self,
        facts: &mut HostFacts,
        own: Option<&Installation>,
        wanted: &StartSettings,
        tests: HostTests,
    ) -> Result<Vec<(ReadinessQuestion, String)>, Finding> {
        let name = wanted.effective(facts).remove(&SettingName::IMAGE);
        let proof =
            tests.running_version().and(facts.process.as_ref()).map(|it| it.pid.to_string());
        let of_program = |facts: &HostFacts, program: Option<String>| {
            let function = if proof.is_some() { "version_unless_running" } else { "version" };
            let arguments =
                proof.clone().into_iter().chain([program?]).chain(flags(facts, wanted)?);
            Some(question(function, arguments))
        };
        let binary_of = |process: &RunningEtcd| format!("/proc/{}/exe", process.pid);

        let (version, images, program) =
            match (own.and_then(Installation::contained), &facts.supervisor) {
                (Some(container), _) => {
                    let image = container.image(&self.session, facts, name.as_deref()).await?;
                    let mut arguments = vec![container.facts.engine.to_string()];
                    if let Some(image) = &image {
                        image.judge_entry_point(facts);
                        image.add_defaults(&mut facts.supervisor);
                        arguments.extend(name);
                    }

                    let images =
                        container.facts.is_engine_up.then(|| question("engine_images", arguments));
                    let process =
                        image.as_ref().and_then(|image| container.process_of(image, facts));
                    (
                        image
                            .zip(flags(facts, wanted))
                            .map(|(image, flags)| container.version(&image, facts, flags)),
                        images,
                        process.map(binary_of),
                    )
                }
                (None, Supervisor::Kubelet(_)) => {
                    let program = facts.process.as_ref().map(binary_of);
                    (of_program(facts, program.clone()), Some(question("images", name)), program)
                }
                (None, supervisor) => {
                    let program = supervisor.plain_unit().and_then(|unit| unit.program.clone());
                    (of_program(facts, program.clone()), None, program)
                }
            };

        let trial = match program {
            Some(program) if facts.stored.is_some() && proof.is_none() => {
                trial_start::command(&program, &wanted.effective(facts))
            }
            _ => None,
        };
        Ok(applicable([
            (ReadinessQuestion::Version, version),
            (ReadinessQuestion::TrialStart, trial),
            (ReadinessQuestion::Images, images),
        ]))
    }
}

/// Builds the questions that do not depend on the new settings. The one for etcd's account comes first, because later
/// ones run as that account.
fn questions(
    facts: &HostFacts,
    own: Option<&Installation>,
    ReadinessScope { tests, peers, .. }: ReadinessScope<'_>,
) -> Vec<(ReadinessQuestion, String)> {
    let may_stop = !matches!(tests, HostTests::None(_));
    let (data, sandbox) = (&facts.data, facts.supervisor.sandbox());
    applicable([
        (ReadinessQuestion::Account, Some(account(facts, own))),
        (
            ReadinessQuestion::Space,
            Some(question("space", [&data.path, data.wal_dir.as_deref().unwrap_or_default()])),
        ),
        (ReadinessQuestion::FileSystems, Some(disks::of_written_paths(facts))),
        (
            ReadinessQuestion::Reach,
            (!peers.is_empty())
                .then(|| question("reach", peers.iter().map(|peer| destination(own, peer)))),
        ),
        (
            ReadinessQuestion::Connected,
            connected_question(facts).filter(|_| may_stop && tests != HostTests::Start),
        ),
        (
            ReadinessQuestion::Doubt,
            may_stop.then(|| format!("({}\ndoubt)", guard_variables(facts))),
        ),
        (ReadinessQuestion::Mentions, mentions(own)),
        (
            ReadinessQuestion::Restorer,
            facts
                .process
                .as_ref()
                .map(|it| question("restorer", [&it.pid.to_string(), &data.path])),
        ),
        (
            ReadinessQuestion::Dependents,
            facts.unit_to_stop().filter(|_| may_stop).map(|unit| question("dependents", [unit])),
        ),
        (
            ReadinessQuestion::Links,
            sandbox
                .map(|sandbox| question("links", sandbox.folders().chain(data.wal_dir.as_deref()))),
        ),
        (ReadinessQuestion::ChangedFiles, changed_files::of_process(facts)),
        (ReadinessQuestion::Architecture, Some("architecture".to_owned())),
        (ReadinessQuestion::NextBoot, Some(boot::next_boot(facts, tests == HostTests::All))),
    ])
}

/// Asks who is connected to the ports of the client URLs that the running member advertises.
fn connected_question(facts: &HostFacts) -> Option<String> {
    facts.process.as_ref()?;
    let urls = advertised_client_urls(&facts.settings_in_use()?);
    let ports: BTreeSet<_> = urls.iter().filter_map(Url::port).collect();
    Some(question("connected_to", ports.iter().map(u16::to_string)))
}

fn connected(answer: &ProbeAnswer) -> Vec<ConnectedClient> {
    let client = |line: &str| {
        let (port, from) = line.split_once(' ')?;
        Some(ConnectedClient { port: port.parse().ok()?, from: from.to_owned() })
    };
    answer.0.lines().filter_map(client).collect()
}

/// Returns where `tls.admin` has its certificate and key, now and with the next settings.
fn admin_pairs(facts: &HostFacts, next: &SettingValues) -> BTreeSet<(String, String)> {
    let all = facts.running().into_iter().chain([next]);
    all.filter_map(|values| admin_paths(values, &facts.supervisor)).collect()
}

/// Most hosts have no `tls.admin` files, and lack nothing for that. A certificate whose key was deleted counts as none.
fn forget_unused(admin: &BTreeSet<(String, String)>, files: &mut BTreeMap<String, FileState>) {
    for (certificate, key) in admin {
        let is_absent =
            |path| matches!(files.get(path), None | Some(FileState::Missing | FileState::Empty));
        let (lacks_certificate, lacks_key) = (is_absent(certificate), is_absent(key));
        files.retain(|path, _| {
            !(path == key && lacks_key)
                && !(path == certificate && (lacks_certificate || lacks_key))
        });
    }
}

/// Compares each certificate with its key.
fn checked_pairs<'a>(
    pairs: BTreeSet<(String, String)>,
    answer: impl Fn(ReadinessQuestion) -> &'a ProbeAnswer,
) -> Vec<CheckedKeyPair> {
    let compared = pairs.into_iter().filter_map(|(certificate, key)| {
        let matches = key_pair::matches(
            answer(ReadinessQuestion::File(certificate.clone())),
            answer(ReadinessQuestion::PublicKey(key.clone())),
        )?;
        Some(CheckedKeyPair { certificate, key, matches })
    });
    compared.collect()
}

/// Adds up the sizes that `du` has printed under this name.
fn total_kib(answer: &ProbeAnswer, name: &str) -> u64 {
    answer.all(name).filter_map(|line| line.split_whitespace().next()?.parse::<u64>().ok()).sum()
}

fn applicable<const N: usize>(
    all: [(ReadinessQuestion, Option<String>); N],
) -> Vec<(ReadinessQuestion, String)> {
    all.into_iter().filter_map(|(topic, question)| Some((topic, question?))).collect()
}

/// Builds a readability question for each file that etcd reads, and for its clients' certificates, keyed by path.
fn file_questions(
    facts: &HostFacts,
    values: &SettingValues,
    admin: &BTreeSet<(String, String)>,
) -> BTreeMap<String, String> {
    // Include the current certificates: a member uses them with its peers until its own restart.
    let running = facts.process.as_ref().and_then(|process| process.settings.as_ref());
    let (sandbox, mut paths) = (facts.supervisor.sandbox(), BTreeMap::new());
    for settings in running.into_iter().chain([values]) {
        for (key, path) in files(settings, &facts.supervisor) {
            let credential = settings.get(key).and_then(|path| facts.supervisor.credential(path));
            let is_given =
                credential.is_some() || sandbox.is_some_and(|sandbox| sandbox.owns(&path));
            let arguments = [path.as_str()].into_iter().chain(is_given.then_some("by-systemd"));
            paths.insert(path.clone(), question("readable", arguments));
        }
    }

    // etcd's user does not have to read the certificates of its clients.
    let of_api_server = facts.api_certificate().map(str::to_owned);
    let of_admin = admin.iter().cloned().flat_map(<[String; 2]>::from);
    for path in facts.kubeadm_certificates().into_values().chain(of_api_server).chain(of_admin) {
        paths.entry(path).or_insert_with_key(|path| question("readable", [path, "as-root"]));
    }
    paths
}

/// Asks about the files at these `paths`, the CA files that were replaced under the process, and the public parts of
/// `keys`.
fn about_files<'k>(
    facts: &HostFacts,
    paths: &BTreeMap<String, String>,
    keys: impl Iterator<Item = &'k String>,
) -> Vec<(ReadinessQuestion, String)> {
    use ReadinessQuestion::{File, PublicKey, Replaced};

    let ca_files = facts.ca_files_of_process();
    let files = paths.iter().map(|(path, question)| (File(path.clone()), question.clone()));
    let replaced =
        ca_files.iter().map(|path| (Replaced(path.clone()), question("replaced", [path])));
    let keys = keys.map(|key| (PublicKey(key.clone()), question("public_key", [key])));
    files.chain(replaced).chain(keys).collect()
}

/// Builds the probe command that selects the account that etcd runs as, for the commands after it.
pub(super) fn account(facts: &HostFacts, own: Option<&Installation>) -> String {
    let user = facts
        .supervisor
        .container()
        .and_then(|container| container.user.as_ref()?.split(':').next()?.parse::<u32>().ok());
    if let Some(user @ 1..) = user {
        return format!("container_account {user}");
    }

    let Some(Installation::Unit { service: Some(service), container: None, .. }) = own else {
        return question("account", ["root", ""]);
    };
    let (function, user) = match &service.sandbox.dynamic_user {
        Some(user) => ("dynamic_account", user.as_str()),
        None => ("account", service.user.as_deref().unwrap_or("root")),
    };
    let first = [user, service.group.as_deref().unwrap_or_default()];
    question(function, first.into_iter().chain(service.groups.iter().map(String::as_str)))
}

/// Returns the flags to try with `--version`: the stored ones, and the file's new settings.
///
/// Returns `None` if the settings are not understood: the program may then be a script, which is never run.
fn flags(facts: &HostFacts, wanted: &StartSettings) -> Option<Vec<String>> {
    let stored = facts.stored.as_ref()?;
    let changes = wanted.changes(facts);
    let mut flags = Vec::new();
    for (key, value) in wanted.effective(facts) {
        let change = changes.iter().find(|change| change.key == key);
        let is_flag = is_flag(
            &change.map_or_else(|| stored.place_of(&key, None), |change| &change.place).syntax,
        );
        // Use a placeholder, because a secret would be visible in the process list.
        let value = if [secret_values::WITHHELD, secret_values::OTHER].contains(&&*value) {
            "1"
        } else {
            &value
        };
        let is_tried = is_flag || (change.is_some() && wanted.asked.contains(&key));
        if is_tried && let Some(flag) = key.flag() {
            flags.push((!is_flag && !key.is_known(), format!("--{flag}={value}")));
        }
    }

    // etcd names only the first flag that it rejects, so the fatal ones come first.
    flags.sort();
    Some(flags.into_iter().map(|(_, flag)| flag).collect())
}

/// Builds the probe command that searches for `force-new-cluster` if the settings are not understood. Any file that a
/// wrapper names may set it.
fn mentions(own: Option<&Installation>) -> Option<String> {
    match own? {
        Installation::Unit { service: Some(service), .. } if service.etcd.is_err() => {
            let paths = service.files.iter().chain(&service.named_paths);
            let skipped = ["/proc/", "/sys/", "/dev/", "/var/log/"];
            let paths = paths.filter(|path| !skipped.iter().any(|prefix| path.starts_with(prefix)));
            Some(question("mentions", paths))
        }
        Installation::Pod { manifest, pod, .. } if pod.stored.is_err() => {
            Some(question("mentions", [manifest]))
        }
        _ => None,
    }
}

/// Parses the installed version from the output of `--version`. Falls back to the tag of a pod's image, which cannot be
/// run.
pub(super) fn installed(answer: &ProbeAnswer, image_of_pod: Option<&String>) -> Option<Version> {
    let printed =
        answer.0.lines().find_map(|line| line.strip_prefix("etcd Version: ")?.parse().ok());
    let of_image = image_of_pod.and_then(|image| image_version(image));
    printed.or(of_image)
}

/// Builds the question for etcd's programs, if a unit runs etcd without a container.
pub(super) fn tools_of_unit(facts: &HostFacts) -> Option<String> {
    Some(question("tools_beside", [facts.supervisor.plain_unit()?.program.as_ref()?]))
}

pub(super) fn tools(answer: &ProbeAnswer) -> EtcdTools {
    let tool = |record: &ProbeAnswer| {
        let (name, path) = (record.get("name")?.to_owned(), record.get("path")?.to_owned());
        Some(EtcdTool { name, path, version: record.get("version")?.parse().ok() })
    };
    EtcdTools(answer.parse("name", tool))
}

fn link(record: &ProbeAnswer) -> Option<(String, String)> {
    Some((record.get("path")?.to_owned(), record.get("real")?.to_owned()))
}

fn is_rejection(line: &str) -> bool {
    line.starts_with("flag provided but not defined") || line.starts_with("invalid ")
}

/// Parses the host's images that may be etcd's, or returns `None` if it listed no image at all. A table row has the
/// columns repository, tag and digest.
pub(super) fn listed(answer: &ProbeAnswer, values: &SettingValues) -> Option<Vec<String>> {
    let own = values
        .get(&SettingName::IMAGE)
        .and_then(|image| image.rsplit('/').next()?.split([':', '@']).next());
    let mut images = BTreeSet::new();
    for line in answer.0.lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["row", repository, tag, digest, ..] => {
                images.extend([format!("{repository}:{tag}"), format!("{repository}@{digest}")]);
            }
            [image] => drop(images.insert(image.to_owned())),
            _ => {}
        }
    }

    let is_listed = !images.is_empty();
    images.retain(|image| image.contains(own.unwrap_or("etcd")));
    is_listed.then(|| images.into_iter().collect())
}

fn file(answer: &ProbeAnswer, account: &ProbeAnswer) -> Option<FileState> {
    let mut lines = answer.0.lines().map(str::trim);
    Some(match lines.next()? {
        "missing" => FileState::Missing,
        "empty" => FileState::Empty,
        "unreadable" => FileState::Unreadable,
        // Without `setpriv`, the file was read as root, which proves nothing about etcd's user.
        _ if account.get("unusable").is_some() => return None,
        _ => {
            let text = lines.collect::<Vec<_>>().join("\n");
            Certificate::from_pem(&text).map_or(FileState::Readable, FileState::Certificate)
        }
    })
}

/// Returns the address to test for a peer. A container may map the peer's name to a different address than the host
/// does.
fn destination(own: Option<&Installation>, peer: &str) -> String {
    own.and_then(|own| own.contained()?.spec.destination(peer)).unwrap_or_else(|| peer.to_owned())
}

/// The units that depend on etcd's, without targets.
fn dependents(answer: &ProbeAnswer) -> Vec<String> {
    answer.0.lines().filter(|unit| !unit.ends_with(".target")).map(str::to_owned).collect()
}

/// Parses the result of the connection attempt to each peer.
fn reached(
    answer: &ProbeAnswer,
    peers: &BTreeSet<&str>,
    own: Option<&Installation>,
) -> BTreeMap<String, PeerReachability> {
    if answer.get("tried").is_none() {
        return BTreeMap::new();
    }

    // The engine's own DNS may know a name that the host does not.
    let has_own_dns =
        own.and_then(Installation::contained).is_some_and(|own| !own.spec.has_host_network);
    let results = peers.iter().filter_map(|peer| {
        let how = match answer.get(&destination(own, peer)) {
            Some("connected") => PeerReachability::Connected,
            Some(words) if words.ends_with("refused") => PeerReachability::Refused,
            Some(words) => {
                PeerReachability::Failed(words.rsplit(": ").next().unwrap_or(words).to_lowercase())
            }
            None => PeerReachability::Failed("timed out".to_owned()),
        };
        (!has_own_dns || !how.is_unresolved()).then(|| ((*peer).to_owned(), how))
    });
    results.collect()
}

/// Whether a host can connect to one of these URLs. Returns `None` if it could not try.
pub(in crate::live::drivers::ssh) async fn connects_to_any(
    ssh: &SshClient,
    host: &str,
    urls: &[&Url],
) -> Result<Option<bool>, Finding> {
    let addresses = urls.iter().map(|url| url.authority()).collect();
    let answer = ProbeSession::new(ssh, host).ask_one(question("reach", &addresses)).await?;
    let results = reached(&answer, &addresses, None);
    let has_connected = results.values().any(|how| *how == PeerReachability::Connected);
    Ok((!results.is_empty()).then_some(has_connected))
}
