//! The settings that a member will start with, and how they differ from those stored on its host.
//!
//! A value in the topology file has the highest precedence, followed by the host's own settings. A new member
//! inherits the remaining settings from a peer, and the first members of a new cluster get defaults.

mod inheritance;
mod leftover_overrides;
mod listeners;
pub(crate) mod new_cluster_defaults;
mod of_steps;
mod renaming;
pub(crate) mod resolution;
pub(crate) mod skippable;
pub(crate) mod tls_defaults;
pub(crate) mod whole_lists;

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::Finding;
use crate::base::version::Version;
use crate::model::cluster::member::{Health, Role};
use crate::model::cluster::observation::Observation;
use crate::model::cluster::op::Op;
use crate::model::etcd_config::{BindMount, SettingName, SettingSyntax, SettingValues};
use crate::model::evidence::hosts::{
    HostFacts, MemberSites, SettingChange, Supervisor, image_version, variables, variables_on,
};
use crate::model::evidence::originals::StartOriginals;
use crate::model::evidence::secret_values;
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::topology::{TlsSide, Topology};
use crate::plan::diff::pair::kept;
use crate::plan::job::Job;
use crate::plan::requirements::DefaultsScope;
use crate::plan::start_settings::listeners::Plain;

pub(crate) use inheritance::SettingsSource;
pub(crate) use listeners::LISTENERS;
pub(crate) use renaming::HostRenaming;
pub(crate) use resolution::keeps_originals;

/// The membership settings that etcd reads only at a member's first start. `ETCD_INITIAL_ELECTION_TICK_ADVANCE` has the
/// same prefix, but is read at every start.
pub(crate) const FIRST_START: [&str; 3] =
    ["ETCD_INITIAL_ADVERTISE_PEER_URLS", "ETCD_INITIAL_CLUSTER", "ETCD_INITIAL_CLUSTER_STATE"];

pub(crate) const CLUSTER_STATE: SettingName = SettingName::named("ETCD_INITIAL_CLUSTER_STATE");

/// The `failureThreshold` of a new member's startup probe: one day, at one probe every 10 seconds. A learner
/// never reports ready, so kubeadm's default would kill it after 24 failures.
const STARTUP_FAILURES: u32 = 8640;
const KUBEADM_STARTUP_FAILURES: u32 = 24;

/// Judges a start once more, by the facts of its host at the moment of acting. A driver calls it, but does not know it.
pub(crate) type LastCheck =
    fn(&Topology, &Job, &HostFacts, &StartSettings) -> Result<Vec<SettingChange>, Finding>;

/// The settings that a member needs for a start. An empty value removes a setting.
#[derive(Clone, Debug, Default)]
pub(crate) struct StartSettings {
    pub values: SettingValues,
    /// The settings that `host.env` sets.
    pub asked: BTreeSet<SettingName>,
    /// The settings that the member gets because its cluster is new, or `None` if it is not.
    pub of_new_cluster: Option<SettingValues>,
    /// The syntax in which the peer of a new member stores its settings. New settings use it too, if possible.
    peer_syntax: Option<SettingSyntax>,
}

impl StartSettings {
    /// Computes the settings for a job's start. `model` is the peer that a member inherits from if it is new on its
    /// host.
    pub(crate) fn new(job: &Job, facts: &HostFacts, model: Option<&SettingsSource<'_>>) -> Self {
        let settings = job.settings().into_iter();
        let mut values: SettingValues =
            settings.map(|(name, value)| (SettingName::from_variable(&name), value)).collect();
        if let Some(entry) = &job.entry {
            let is_open =
                |key: &SettingName| entry.listeners_without_address().any(|it| it == key.as_str());
            values.extend(variables_on(entry, facts).into_iter().filter(|(key, _)| is_open(key)));
        }
        if job.begins_a_cluster() || (job.is_restored() && !has_had_peers(&values, facts)) {
            // With `existing`, a member that loses its data cannot bootstrap an empty cluster.
            values.insert(CLUSTER_STATE, "existing".to_owned());
        } else if !job.is_new() {
            values.retain(|key, _| !FIRST_START.contains(&key.as_str()));
        }
        secret_values::withhold(&mut values);
        translate_directories(&mut values, facts);

        let leftovers = leftover_overrides::originals(job, facts);
        let facts = &leftover_overrides::reverted(facts, &leftovers);

        let model = if job.arrives() { model } else { None };
        let is_bare = model.is_none() && !inheritance::is_configured(facts);
        let new_cluster =
            job.new_cluster.filter(|it| is_bare || it.scope == DefaultsScope::AnyHosts);
        let inherited = match model {
            Some(model) => {
                let of_model = leftover_overrides::originals(job, model.facts);
                let dropped = of_model.keys().filter(|key| !key.is_listener());
                let dropped = dropped.chain(&job.managed.dropped);
                model.reverting(dropped, &SettingValues::new()).inherited(facts)
            }
            None => facts.defaults.clone(),
        };
        let mut own = facts.settings().unwrap_or_default();
        own.extend(inherited.clone());
        let plain = match &job.entry {
            Some(entry) if entry.host.has_tls_section && new_cluster.is_some() => Plain::Closed,
            Some(entry) if tls_defaults::gets_tls(entry, &own, TlsSide::Clients) => Plain::Doubled,
            _ => Plain::Kept,
        };
        values.extend(listeners::merged(job, facts, &inherited, plain));
        for (key, value) in inherited.into_iter().chain(leftovers) {
            values.entry(key).or_insert(value);
        }

        let asked = job.entry.iter().flat_map(variables).map(|(key, _)| key).collect();
        let peer_syntax = model.and_then(SettingsSource::syntax);
        let mut wanted = Self { values, asked, of_new_cluster: None, peer_syntax };
        if let Some(entry) = &job.entry {
            wanted.values.extend(tls_defaults::for_start(
                entry,
                &own,
                &wanted.effective(facts),
                job.is_new(),
            ));
            if let Some(new_cluster) = new_cluster {
                let defaults = new_cluster.defaults(entry, &wanted.effective(facts), facts);
                wanted.values.extend(defaults.clone());
                wanted.of_new_cluster = Some(defaults);
            }
        }
        if facts.supervisor.mounts().is_some() {
            wanted.add_container_settings(job, facts);
        }
        wanted
    }

    /// The settings of a start that writes these changes.
    pub(crate) fn planned(changes: &[SettingChange]) -> Self {
        let values = changes
            .iter()
            .map(|change| (change.key.clone(), change.to.clone().unwrap_or_default()));
        Self { values: values.collect(), ..Self::default() }
    }

    /// All settings that etcd will start with: those of the host, overridden by these.
    pub(crate) fn effective(&self, facts: &HostFacts) -> SettingValues {
        let mut values = facts.settings().unwrap_or_default();
        values.extend(self.values.clone());
        values.retain(|_, value| !value.is_empty());
        values
    }

    /// The changes that must be written to the host. Empty if its stored settings cannot be read.
    pub(crate) fn changes(&self, facts: &HostFacts) -> Vec<SettingChange> {
        let Some(stored) = &facts.stored else { return Vec::new() };
        let differing =
            self.values.iter().filter(|(key, value)| !key.is_same(stored.get(key), Some(value)));
        let changes = differing.map(|(key, value)| SettingChange {
            key: key.clone(),
            from: stored.get(key).map(str::to_owned),
            to: Some(value.clone()).filter(|value| !value.is_empty()),
            place: stored.place_of(key, self.peer_syntax.as_ref()).clone(),
        });
        changes.collect()
    }

    /// Returns the host's original values of the managed settings, which this start saves. A new member takes the
    /// originals of the peer that it inherits from.
    pub(crate) fn originals(
        &self,
        job: &Job,
        facts: &HostFacts,
        model: Option<&SettingsSource<'_>>,
        base: Option<&SettingsBase>,
    ) -> StartOriginals {
        let Some(mut host) = facts.host_settings() else { return StartOriginals::default() };
        let mut managed = job.managed.clone();
        if let Some(model) = model {
            let recorded = base.map_or_default(|base| base.originals_of(model.member.id));
            host.current.extend(model.reverting(managed.named.keys(), &recorded).inherited(facts));
            // The record of a member that has moved is about its old host.
            if model.facts.machine != facts.machine && model.is_same_member() {
                managed.recorded.clear();
            }
        }

        let mut originals = host.originals_for(&managed);
        for (key, named) in managed.named {
            // A host may spell the same value differently, or have more listeners than the file.
            let [original, next] =
                [&originals.0, &self.values].map(|all| all.get(&key).map(String::as_str));
            if key.is_same(original, next) {
                originals.0.insert(key, named);
            }
        }
        originals
    }

    /// Shortens a restarting voter's startup probe to the longest normal one among its peers.
    ///
    /// The probe that it got as a learner would hide a hanging start for a day. No start depends on this, so a plan
    /// without it is not stale.
    pub(crate) fn restore_startup_probe(
        &mut self,
        job: &Job,
        facts: &HostFacts,
        hosts: &MemberSites,
    ) {
        let failures = |facts: &HostFacts| startup_failures(&facts.settings()?);
        let votes =
            job.live.iter().any(|it| it.role == Role::Voter && it.health == Health::Healthy);
        if job.op().restarts() && votes && failures(facts) == Some(STARTUP_FAILURES) {
            let all = hosts.0.iter().filter_map(|site| failures(site.facts().ok()?));
            let usual = all.filter(|failures| *failures < STARTUP_FAILURES).max();
            let usual = usual.unwrap_or(KUBEADM_STARTUP_FAILURES);
            self.values.insert(SettingName::STARTUP_FAILURES, usual.to_string());
        }
    }

    /// Extends the startup probe of a new member, and selects the image for a change of version.
    fn add_container_settings(&mut self, job: &Job, facts: &HostFacts) {
        let effective = self.effective(facts);
        let failures = startup_failures(&effective);
        if job.is_new() && failures.is_some_and(|failures| failures < STARTUP_FAILURES) {
            self.values.insert(SettingName::STARTUP_FAILURES, STARTUP_FAILURES.to_string());
        }

        let (Op::Restart { version: Some(version), .. }, Some(image)) =
            (job.op(), effective.get(&SettingName::IMAGE))
        else {
            return;
        };
        let is_upgrade = job.live.as_ref().is_some_and(|live| live.version != Some(*version));
        if is_upgrade && image_version(image) != Some(*version) {
            let present = facts.readiness.images.as_deref().unwrap_or_default();
            self.values.insert(SettingName::IMAGE, image_for(image, *version, present));
        }
    }
}

fn startup_failures(values: &SettingValues) -> Option<u32> {
    values.get(&SettingName::STARTUP_FAILURES)?.parse().ok()
}

/// Whether the host is already configured for a member at these peer URLs, in a way that cannot bootstrap a new
/// cluster with that member alone.
fn has_had_peers(values: &SettingValues, facts: &HostFacts) -> bool {
    let own = facts.settings().unwrap_or_default();
    let is_same = |name| {
        let key = SettingName::named(name);
        key.is_same(own.get(&key).map(String::as_str), values.get(&key).map(String::as_str))
    };
    let joins = own.get(&CLUSTER_STATE).is_some_and(|state| state == "existing");
    is_same("ETCD_INITIAL_ADVERTISE_PEER_URLS") && (joins || !is_same("ETCD_INITIAL_CLUSTER"))
}

/// The host path of the data directory that these settings select. `None`: the directory is in no volume of the pod or
/// container.
pub(crate) fn data_dir(values: &SettingValues, supervisor: &Supervisor) -> Option<String> {
    let default =
        || format!("{}.etcd", values.get(&SettingName::NAME).map_or("default", String::as_str));
    supervisor.host_path(&values.get(&SettingName::DATA_DIR).cloned().unwrap_or_else(default))
}

/// Like [`data_dir`], for a separate WAL directory.
pub(crate) fn wal_dir(values: &SettingValues, supervisor: &Supervisor) -> Option<String> {
    supervisor.host_path(values.get(&SettingName::WAL_DIR)?)
}

/// Converts the data and WAL directories into the paths that etcd must be given. The topology file has host
/// paths, but the stored settings may spell the same path differently, and a pod needs the path inside its
/// container.
fn translate_directories(values: &mut SettingValues, facts: &HostFacts) {
    let stored = facts.settings().unwrap_or_default();
    if data_dir(&stored, &facts.supervisor).as_ref() == Some(&facts.data.path)
        && let Some((path, own)) =
            values.get_mut(&SettingName::DATA_DIR).zip(stored.get(&SettingName::DATA_DIR))
    {
        path.clone_from(own);
    }

    let Some(mounts) = facts.supervisor.mounts() else { return };
    for key in [SettingName::DATA_DIR, SettingName::WAL_DIR] {
        let Some(path) = values.get_mut(&key).filter(|value| Some(&**value) != stored.get(&key))
        else {
            continue;
        };
        if let Some(inside) = BindMount::in_container(mounts, path) {
            *path = inside;
        }
    }
}

/// The name of `image` at another version. Prefers a tag that is already on the host, and otherwise builds a
/// tag of the same form as the current one.
fn image_for(image: &str, version: Version, present: &[String]) -> String {
    let name = image.split('@').next().unwrap_or(image);
    let (repository, tag) =
        name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((name, ""));

    let tags = present.iter().filter(|other| image_version(other) == Some(version));
    let tags = tags.filter_map(|other| other.rsplit_once(':'));
    let found =
        tags.filter(|(other, _)| is_same_image(other, repository)).map(|(_, tag)| tag).max();

    let alike = || match image_version(image) {
        Some(old) => tag.replace(&old.to_string(), &version.to_string()),
        None => version.to_string(),
    };
    format!("{repository}:{}", found.map_or_else(alike, str::to_owned))
}

/// Whether an image that the container runtime lists is the image that a manifest names. The manifest may omit
/// the registry, or pin a digest.
pub(crate) fn is_same_image(listed: &str, named: &str) -> bool {
    if let Some((_, digest)) = named.split_once('@') {
        return listed.ends_with(digest);
    }
    listed.strip_suffix(named).is_some_and(|registry| {
        ["", "docker.io/", "docker.io/library/", "localhost/"].contains(&registry)
    })
}

/// The files that etcd reads at its start, with their host paths. Files inside a container image are omitted.
pub(crate) fn files<'a>(
    values: &'a SettingValues,
    supervisor: &'a Supervisor,
) -> impl Iterator<Item = (&'a SettingName, String)> {
    let files = values.iter().filter(|(key, _)| names_a_file(key));
    files.filter_map(|(key, path)| Some((key, supervisor.host_path(path)?)))
}

/// The paths on the host of each certificate and its key.
pub(crate) fn key_pairs(
    values: &SettingValues,
    supervisor: &Supervisor,
) -> BTreeSet<(String, String)> {
    let path = |name: String| supervisor.host_path(values.get(&*name)?);
    let uses = ["ETCD", "ETCD_CLIENT", "ETCD_PEER", "ETCD_PEER_CLIENT"].into_iter();
    uses.filter_map(|of| path(format!("{of}_CERT_FILE")).zip(path(format!("{of}_KEY_FILE"))))
        .collect()
}

pub(crate) fn names_a_file(key: &SettingName) -> bool {
    let endings = ["CERT_FILE", "KEY_FILE", "CA_FILE", "CRL_FILE"];
    key.flag().is_some() && endings.iter().any(|ending| key.as_str().ends_with(ending))
}

/// Whether etcd receives the setting as a flag. etcd exits on an unknown flag, but ignores an unknown variable.
pub(crate) const fn is_flag(syntax: &SettingSyntax) -> bool {
    use SettingSyntax::{Assignment, ConfigFile, Environment, EnvironmentFile, ManifestVariable};
    match syntax {
        SettingSyntax::EnvFile
        | SettingSyntax::EnvOption
        | SettingSyntax::ScriptEnvOption
        | SettingSyntax::QuadletEnvironment
        | SettingSyntax::Image
        | SettingSyntax::QuadletImage
        | SettingSyntax::ImageTag { .. }
        | EnvironmentFile
        | Environment
        | Assignment
        | ConfigFile
        | SettingSyntax::ComposeVariable
        | SettingSyntax::ComposeEnvFile
        | SettingSyntax::Engine
        | ManifestVariable => false,
        SettingSyntax::ExecStart
        | SettingSyntax::Script
        | SettingSyntax::Variable { .. }
        | SettingSyntax::FlagInVariable { .. }
        | SettingSyntax::Compose
        | SettingSyntax::Manifest => true,
    }
}

pub(crate) fn is_about_tls(key: &SettingName) -> bool {
    let words = ["TLS", "CIPHER", "CERT_AUTH", "CERT_ALLOWED", "SAN_VERIFICATION"];
    names_a_file(key) || words.iter().any(|word| key.as_str().contains(word))
}

/// Adds the reverts of dropped settings to the topology's entries, so that host probes report them. Besides etcd's own
/// variables, a probe reports only those that the topology names.
pub(crate) fn with_reverts(
    mut topology: Topology,
    live: &Observation,
    base: &SettingsBase,
) -> Topology {
    let ids: BTreeMap<_, _> = kept(&topology, live)
        .into_iter()
        .map(|(entry, live)| (entry.name.clone(), live.id))
        .collect();

    for entry in &mut topology.members {
        if let Some(id) = ids.get(&entry.name) {
            *entry = base.with_reverts(*id, entry);
        }
    }
    topology
}
