//! The inventory of everything that runs etcd on one host, or could: processes, units, manifests and data directories.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::Finding;
use crate::base::url::Url;
use crate::live::drivers::script::quote;
use crate::live::drivers::ssh::probe::containers::{ContainerEngines, volume_folder};
use crate::live::drivers::ssh::probe::file_times::milliseconds;
use crate::live::drivers::ssh::probe::installation::{Installation, InstallationTemplate};
use crate::live::drivers::ssh::probe::parse::{
    DataAndWalDirs, RawDirectory, RawProcess, UnitState,
};
use crate::live::drivers::ssh::probe::session::{ProbeAnswer, ProbeSession, question};
use crate::live::drivers::ssh::probe::{ProbeTarget, kubelet, parse};
use crate::model::cluster::observation::Observation;
use crate::model::etcd_config::{FetchedFiles, SystemdManager};
use crate::model::evidence::hosts::{HostIdentity, LackingTools, ListeningSocket, TlsRecord};
use crate::model::topology::MemberSpec;

/// The most rounds of fetching files. Each fetched file may name further ones.
const MAX_ROUNDS: usize = 10;

/// The questions of the first round trip to a host.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum InventoryQuestion {
    Lacking,
    Machine,
    Addresses,
    Listeners,
    Environment,
    Databases,
    Kubelets,
    Units,
    Engines,
    Originals,
    TlsRecords,
}

pub(super) struct HostInventory<'a> {
    pub session: ProbeSession<'a>,
    pub machine: HostIdentity,
    /// The host's clock, in seconds since 1970.
    pub time: Option<i64>,
    pub lacking: LackingTools,
    pub has_io_log: bool,
    /// The host's own addresses for each host name in a member's URLs. See `HostFacts::resolved`.
    pub resolved: BTreeMap<String, BTreeSet<String>>,
    pub manager: SystemdManager,
    pub listeners: Vec<ListeningSocket>,
    pub processes: Vec<RawProcess>,
    /// The command line of each kubelet that runs.
    pub kubelets: Vec<Vec<String>>,
    /// Whether the host has yet to be joined by kubeadm. See `HostFacts::awaits_kubeadm`.
    pub awaits_kubeadm: bool,
    pub engines: ContainerEngines,
    pub files: FetchedFiles,
    /// The host's files of saved original settings, by file name.
    pub originals: ProbeAnswer,
    pub tls_records: BTreeMap<String, TlsRecord>,
    pub installations: Vec<Installation>,
    pub directories: BTreeMap<DataAndWalDirs, RawDirectory>,
    units: Vec<UnitState>,
    templates: Vec<InstallationTemplate>,
}

impl<'a> HostInventory<'a> {
    /// Takes the inventory, usually in two round trips. It includes the units that the `targets` name, even if those do
    /// not appear to run etcd.
    pub(super) async fn take(
        session: ProbeSession<'a>,
        targets: &[ProbeTarget],
    ) -> Result<Self, Finding> {
        let questions = [
            (InventoryQuestion::Lacking, "lacking"),
            (InventoryQuestion::Machine, "machine"),
            (InventoryQuestion::Addresses, "ip -o address show scope global"),
            (InventoryQuestion::Listeners, "ss -ltnp"),
            (InventoryQuestion::Environment, "systemctl show-environment"),
            (InventoryQuestion::Databases, "databases"),
            (InventoryQuestion::Kubelets, "kubelets"),
            (InventoryQuestion::Units, "found_units"),
            (InventoryQuestion::Engines, "engines"),
            (InventoryQuestion::Originals, "originals"),
            (InventoryQuestion::TlsRecords, "tls_records"),
        ];
        let answers = session
            .recall_named(questions.map(|(topic, question)| (topic, question.to_owned())).into())
            .await?;

        let (machine, environment) =
            (answers.to(&InventoryQuestion::Machine), answers.to(&InventoryQuestion::Environment));
        let get = |name| machine.get(name).unwrap_or_default();
        let lacking = lacking_tools(&session.host, answers.to(&InventoryQuestion::Lacking))?;
        if machine.get("systemd").is_some() && environment.0.is_empty() {
            return Err(session.cannot_look().detail("`systemctl` does not answer"));
        }

        let now = parse::clock(get("time"));
        let booted = now.zip(milliseconds(get("uptime"))).map(|(now, uptime)| now - uptime);
        let processes = parse::processes(answers.to(&InventoryQuestion::Databases), booted);

        let found_units = answers.to(&InventoryQuestion::Units);
        let mut units = parse::units(found_units);
        let given = targets.iter().filter_map(ProbeTarget::unit);
        let named = processes.iter().filter_map(|process| process.unit.as_deref()).chain(given);
        let others: BTreeSet<_> =
            named.filter(|name| !units.iter().any(|unit| unit.is_called(name))).collect();
        if !others.is_empty() {
            units.extend(parse::units(&session.recall_one(&question("units", others)).await?));
            units.sort_by(|one, other| one.names.cmp(&other.names));
            units.dedup_by(|one, other| one.names == other.names);
        }

        let mut inventory = Self {
            session,
            machine: HostIdentity {
                name: get("name").to_owned(),
                addresses: parse::addresses(answers.to(&InventoryQuestion::Addresses)),
            },
            time: now.map(|now| now / 1000),
            lacking,
            has_io_log: machine.get("logged").is_some(),
            manager: SystemdManager {
                host_name: get("name").to_owned(),
                machine_id: get("id").to_owned(),
                environment: parse::variables(environment.0.lines()),
            },
            listeners: parse::listeners(answers.to(&InventoryQuestion::Listeners)),
            kubelets: answers
                .to(&InventoryQuestion::Kubelets)
                .records("arguments")
                .iter()
                .map(|kubelet| kubelet.words("arguments"))
                .collect(),
            awaits_kubeadm: answers.to(&InventoryQuestion::Kubelets).get("unjoined").is_some(),
            units,
            engines: ContainerEngines::parse(answers.to(&InventoryQuestion::Engines), &processes),
            processes,
            files: FetchedFiles::default(),
            originals: ProbeAnswer(answers.to(&InventoryQuestion::Originals).0.clone()),
            tls_records: tls_records(answers.to(&InventoryQuestion::TlsRecords)),
            installations: Vec::new(),
            directories: BTreeMap::new(),
            resolved: BTreeMap::new(),
            templates: Vec::new(),
        };

        let guesses = inventory.guesses(found_units, targets);
        inventory.read_installations(&guesses).await?;
        Ok(inventory)
    }

    /// Adds a static pod or a compose file that the host does not have yet.
    pub(super) async fn add_template(
        &mut self,
        template: InstallationTemplate,
    ) -> Result<(), Finding> {
        self.templates.push(template.clone());
        if let InstallationTemplate::Compose(compose) = template {
            // First fetch any file that the host already has at the template's path.
            self.read_installations(&[]).await?;
            compose.stand_in(&mut self.files);
        }
        self.read_installations(&[]).await
    }

    /// Inspects the given data directories on the host, skipping those that were already read.
    pub(super) async fn read_directories(
        &mut self,
        all: impl IntoIterator<Item = DataAndWalDirs>,
    ) -> Result<(), Finding> {
        let new: BTreeSet<_> = all
            .into_iter()
            .filter(|directories| !self.directories.contains_key(directories))
            .collect();
        let questions = new.iter().map(directory_question);
        let answers = self.session.recall(&questions.collect::<Vec<_>>()).await?;

        for (directories, answer) in new.into_iter().zip(answers) {
            let found = parse::directory(&answer, &directories.data, directories.wal.as_deref());
            self.directories.insert(directories, found);
        }
        Ok(())
    }

    /// Finds the host's own addresses for the names in an entry's URLs. A host may resolve its own name to a loopback
    /// address, so the addresses in the observation count too.
    pub(super) async fn resolve(
        &mut self,
        entry: &MemberSpec,
        live: &Observation,
    ) -> Result<(), Finding> {
        let Some(question) = resolve_question(entry) else { return Ok(()) };
        let answer = self.session.recall_once(question).await?;

        for name in host_names(entry) {
            let here = live.addresses.get(&name).into_iter().flatten().map(String::as_str);
            let is_own = |address: &&str| {
                self.machine.addresses.values().flatten().any(|own| own == address)
            };
            let own = answer.all(&name).chain(here).filter(is_own).map(str::to_owned).collect();
            self.resolved.insert(name, own);
        }
        Ok(())
    }

    /// The process that has this database open. A backup tool may also have it open, so a listener is preferred.
    pub(super) fn process_on(&self, directory: &RawDirectory) -> Option<&RawProcess> {
        let holders = self.processes.iter().filter(|process| self.uses(process, directory));
        holders.max_by_key(|process| {
            self.listeners.iter().any(|listener| listener.pid == Some(process.pid))
        })
    }

    /// Whether a process has this directory's database open. A deleted database can only be matched by its path.
    pub(super) fn uses(&self, process: &RawProcess, directory: &RawDirectory) -> bool {
        if process.has_deleted_database {
            let path = self.engines.host_path(process, &process.data_dir);
            let paths = [&directory.data.path, &directory.data.real_path];
            return path.is_some_and(|path| paths.contains(&&path));
        }
        Some(&process.database) == directory.database.as_ref()
    }

    /// Looks up the host directories of container volumes that are not known yet, and returns whether there were any.
    async fn read_volumes(&mut self) -> Result<bool, Finding> {
        let before = self.engines.volumes.len();
        for spec in self.installations.iter().filter_map(|own| Some(&own.contained()?.spec)) {
            for name in spec.volumes.iter().filter_map(|volume| volume.name.as_ref()) {
                if let Entry::Vacant(folder) =
                    self.engines.volumes.entry((spec.engine, name.clone()))
                {
                    let answer = self
                        .session
                        .recall_one(&question("volume", [&spec.engine.to_string(), name]))
                        .await?;
                    folder.insert(volume_folder(&answer));
                }
            }
        }
        Ok(self.engines.volumes.len() > before)
    }

    /// Finds the host's installations in its units, manifests and compose files, fetching each file that they refer to.
    async fn read_installations(&mut self, guesses: &[String]) -> Result<(), Finding> {
        for _ in 0..MAX_ROUNDS {
            let units = self
                .units
                .iter()
                .filter_map(|unit| Installation::unit(unit, &self.manager, &self.files));
            let mut installations: Vec<_> =
                units.filter(|unit| !unit.is_alias_of_masked(&self.units, &self.files)).collect();
            installations.extend(kubelet::pods(&self.kubelets, &self.templates, &self.files));
            let inherited: Vec<_> =
                self.templates.iter().filter_map(InstallationTemplate::compose).cloned().collect();
            self.engines.add_to(&mut installations, &inherited, &self.files);
            for own in &mut installations {
                own.read_working_dir(&self.session).await?;
            }
            self.installations = installations;

            let has_new_volumes = self.read_volumes().await?;
            let lacking = self.files.take_lacking();
            if lacking.is_empty() && !has_new_volumes {
                break;
            }

            let questions: Vec<_> = lacking.iter().map(|it| files_question(it)).collect();
            let answers = self.session.recall_with_guesses(&questions, guesses).await?;
            for (pattern, answer) in lacking.into_iter().zip(answers) {
                self.files.insert(pattern, parse::files(&answer));
            }
        }
        Ok(())
    }
}

pub(super) fn files_question(pattern: &str) -> String {
    format!("files {}", shell_pattern(pattern))
}

pub(super) fn directory_question(paths: &DataAndWalDirs) -> String {
    question("directory", [&paths.data, paths.wal.as_deref().unwrap_or_default()])
}

/// Returns `None` if the entry's URLs have no host names.
pub(super) fn resolve_question(entry: &MemberSpec) -> Option<String> {
    let names = host_names(entry);
    (!names.is_empty()).then(|| question("resolve", names))
}

fn host_names(entry: &MemberSpec) -> BTreeSet<String> {
    let urls = entry.peer_urls.iter().chain(&entry.client_urls);
    urls.filter(|url| url.has_host_name()).map(Url::canonical_host).collect()
}

/// Parses which tools a host lacks. Fails if the probe itself needs one of them, because its other answers would be
/// wrong.
fn lacking_tools(host: &str, answer: &ProbeAnswer) -> Result<LackingTools, Finding> {
    let tools = |work| answer.all(work).map(str::to_owned).collect::<Vec<_>>();
    let lacking =
        LackingTools { steps: tools("step"), moves: tools("move"), checks: tools("check") };
    if answer.get("probe").is_none() {
        return Ok(lacking);
    }
    Err(LackingTools::refusal(host, &[tools("probe"), lacking.steps].concat()))
}

/// A damaged record counts as absent, so that its CAs and names are left alone.
fn tls_records(answer: &ProbeAnswer) -> BTreeMap<String, TlsRecord> {
    let all = answer.parse("record", |it| serde_json::from_slice(&it.bytes("record")?).ok());
    all.into_iter().map(|record: TlsRecord| (record.path.clone(), record)).collect()
}

/// Quotes a glob pattern as one shell word, leaving only its wildcards unquoted.
fn shell_pattern(pattern: &str) -> String {
    let (mut word, mut literal, mut characters) = (String::new(), String::new(), pattern.chars());
    let mut is_in_brackets = false;
    while let Some(character) = characters.next() {
        let is_special = "*?[".contains(character)
            || (is_in_brackets && (character.is_ascii_alphanumeric() || "]-!".contains(character)));
        if is_special {
            is_in_brackets = character == '[' || (is_in_brackets && character != ']');
            word.extend((!literal.is_empty()).then(|| quote(&std::mem::take(&mut literal))));
            word.push(character);
        } else {
            literal.extend(if character == '\\' { characters.next() } else { Some(character) });
        }
    }

    word + &quote(&literal)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_no_command() {
        assert_eq!(shell_pattern("/etc/a b/[0-9]*.env"), "'/etc/a b/'[0-9]*'.env'");
        assert_eq!(shell_pattern("/[$(x);]"), "'/'['$('x');']''");
        assert_eq!(shell_pattern(&FetchedFiles::literal("/it's*")), r"'/it'\''s*'");
    }
}
