//! What a script needs to know besides its job.

use std::collections::BTreeMap;
use std::fmt;

use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::{
    ComposeServiceRef, Container, EtcdStarter, HostFacts, Kubelet, StandaloneContainer,
    SupervisingUnit, Supervisor,
};
use crate::model::evidence::originals::OriginalsFile;
use crate::model::record::reboots::BootId;
use crate::model::topology::{SettingsPolicy, Topology};
use crate::plan::job::Job;
use crate::plan::start_settings::FIRST_START;

/// The inputs of a script. If a directory or the runner is `None`, the script searches the host for it.
#[derive(Clone, Debug, Default)]
pub(in crate::live::drivers) struct ScriptInputs {
    pub runner: Option<ScriptSupervisor>,
    pub data_dir: Option<String>,
    pub wal_dir: Option<String>,
    /// Whether `data_dir` is only the usual path, because the probe found nothing that names one.
    pub is_guess: bool,
    /// The source host and directories, if the job moves data.
    pub move_source: Option<MoveSource>,
    /// The settings that etcd is started with, for a script that compares and writes settings itself.
    pub settings: BTreeMap<String, String>,
    /// Whether the script may write `settings`, rather than only compare them.
    pub may_write_settings: bool,
    /// The edited settings files, for a script over ssh, which does not compare settings.
    pub files: Vec<FileWrite>,
    /// Whether a running etcd stays although `files` are written, because it would ignore that change.
    pub keeps_process: bool,
    /// The update to the host's saved original settings, if they change.
    pub originals: Option<OriginalsWrite>,
    /// Whether the driver knows that nothing starts the stopped member again.
    pub is_disabled: bool,
    /// Another unit or manifest that starts etcd on this data.
    pub other_starter: Option<EtcdStarter>,
    /// The path of the etcd binary on the host. If it is `None`, the script searches for the program, as it does for
    /// `etcdplan` and `etcdutl`.
    pub etcd: Option<String>,
    pub etcdplan: Option<String>,
    pub etcdutl: Option<String>,
    /// The path of the backup, if it was uploaded to the host.
    pub backup: Option<String>,
    /// The user who gets restored data; by default, the owner of the data directory.
    pub owner: Option<String>,
    /// The host's boot id before a reboot.
    pub boot: Option<BootId>,
}

/// The supervisor that a script uses to start and stop etcd.
#[derive(Clone, Debug)]
pub(in crate::live::drivers) enum ScriptSupervisor {
    /// No supervisor is used: etcd is a plain process, something unknown starts it, or its supervisor does not own the
    /// data.
    Process,
    Unit(String),
    Pod(Kubelet),
    Container(Box<Container>, ContainerMaker),
}

/// The tool that creates a member's container.
#[derive(Clone, Debug)]
pub(in crate::live::drivers) enum ContainerMaker {
    Unit(String),
    Quadlet(String),
    Compose(ComposeServiceRef),
    /// Nothing recreates the container, so only the existing one can be started.
    Nothing,
}

impl ScriptSupervisor {
    /// Chooses how a script controls etcd, given the supervisor that a probe found. A supervisor that does not own the
    /// member's data is used only for a start.
    pub(super) fn of(supervisor: &Supervisor, starts: bool) -> Self {
        let inside =
            |container: &Container, maker| Self::Container(container.clone().into(), maker);
        match supervisor {
            _ if !starts && !supervisor.owns_data() => Self::Process,
            Supervisor::Unknown => Self::Process,
            Supervisor::Kubelet(kubelet) => Self::Pod(kubelet.clone()),
            Supervisor::Unit(SupervisingUnit { name, container, is_quadlet, .. }) => {
                match container {
                    None => Self::Unit(name.clone()),
                    Some(container) if *is_quadlet => {
                        inside(container, ContainerMaker::Quadlet(name.clone()))
                    }
                    Some(container) => inside(container, ContainerMaker::Unit(name.clone())),
                }
            }
            Supervisor::Engine(StandaloneContainer { container, compose, .. }) => inside(
                container,
                compose.clone().map_or(ContainerMaker::Nothing, ContainerMaker::Compose),
            ),
        }
    }
}

/// The place that data is moved from.
#[derive(Clone, Debug, Default)]
pub(in crate::live::drivers) struct MoveSource {
    /// The source host, or `None` if the data moves within one host.
    pub host: Option<String>,
    pub data_dir: Option<String>,
    pub wal_dir: Option<String>,
}

/// A file to write, unless it has changed since it was read.
#[derive(Clone)]
pub(in crate::live::drivers) struct FileWrite {
    pub path: String,
    /// The content when the file was read, or `None` if it did not exist.
    pub before: Option<Vec<u8>>,
    pub after: Vec<u8>,
    /// The file mode. Like `owner`, it applies only if the file is new.
    pub mode: &'static str,
    pub owner: String,
    /// If the file holds a secret: the user who must be able to read it. Others lose their access.
    pub private_to: Option<String>,
}

/// The content of a host's file of original settings, before and after new settings are written.
#[derive(Clone, Debug)]
pub(in crate::live::drivers) struct OriginalsWrite {
    pub name: String,
    pub before: OriginalsFile,
    pub after: OriginalsFile,
}

impl ScriptInputs {
    /// Builds a script's inputs from the topology file alone. The script finds the rest itself.
    pub(in crate::live::drivers) fn from_topology(job: &Job, topology: &Topology) -> Self {
        let (place, defaults) = (job.place(), &topology.host);
        let unit = job.entry.as_ref().and_then(|entry| entry.host.unit.as_ref());
        let mut settings = job.settings();
        settings.retain(|name, _| job.is_new() || !FIRST_START.contains(&name.as_str()));

        let mut host = Self {
            runner: unit.or(defaults.unit.as_ref()).cloned().map(ScriptSupervisor::Unit),
            data_dir: place.data_dir.clone(),
            wal_dir: place.wal_dir.clone(),
            settings,
            may_write_settings: defaults.settings == SettingsPolicy::Write,
            ..Self::default()
        };

        if let Op::MoveData { from, to } = job.op() {
            host.move_source = Some(MoveSource {
                host: (from.host != to.host).then(|| from.host.clone()),
                data_dir: from.data_dir.clone(),
                wal_dir: from.wal_dir.clone(),
            });
        }
        host
    }

    /// Builds a script's inputs from the facts of a fresh probe.
    pub(in crate::live::drivers) fn probed(job: &Job, facts: &HostFacts) -> Self {
        let unit = facts.supervisor.plain_unit();
        Self {
            runner: Some(ScriptSupervisor::of(&facts.supervisor, job.starts())),
            data_dir: Some(facts.data.path.clone()),
            wal_dir: facts.data.wal_dir.clone(),
            is_guess: facts.data.is_guess,
            etcd: unit.and_then(|unit| unit.program.clone()),
            // A container may run as any user. That user already owns the data directory, so the default is right.
            owner: match unit {
                Some(unit) if facts.stored.is_some() => Some(unit.user.clone()),
                _ => None,
            },
            other_starter: facts.other_starters.first().cloned(),
            ..Self::default()
        }
    }
}

/// Shows only the path, because the content may hold secrets.
impl fmt::Debug for FileWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.path)
    }
}
