//! What a script needs to know besides its job.

use std::collections::BTreeMap;
use std::fmt;

use crate::cluster::op::Op;
use crate::evidence::hosts::{HostFacts, Kubelet, Starter, Supervisor};
use crate::plan::host_settings::FIRST_START;
use crate::plan::job::Job;
use crate::topology::{SettingsPolicy, Topology};

/// The inputs of a script. Where a directory or the unit is `None`, a script for a person finds it there.
#[derive(Clone, Debug, Default)]
pub(in crate::machines) struct Host {
    pub runner: Option<Runner>,
    pub data_dir: Option<String>,
    pub wal_dir: Option<String>,
    /// Whether a probe has found nothing that names the data directory.
    pub is_guess: bool,
    /// Where a move takes the data from.
    pub origin: Option<MoveSource>,
    /// What etcd is started with, for a script that compares and writes settings itself.
    pub settings: BTreeMap<String, String>,
    /// Whether it may write them.
    pub writes: bool,
    /// The files to write, for a script that does not.
    pub files: Vec<FileWrite>,
    /// Whether the driver knows that nothing starts the stopped member again.
    pub is_disabled: bool,
    /// What else starts etcd on this data.
    pub other_starter: Option<Starter>,
    /// The paths of `etcd` and `etcdplan`; by default they are looked up there.
    pub etcd: Option<String>,
    pub etcdplan: Option<String>,
    pub etcdutl: Option<String>,
    /// The backup, if it was brought to the host.
    pub backup: Option<String>,
    /// The user who gets restored data; by default, the owner of the data directory.
    pub owner: Option<String>,
}

/// What runs etcd.
#[derive(Clone, Debug)]
pub(in crate::machines) enum Runner {
    /// No unit: etcd is a plain process, or something unknown starts it.
    Process,
    Unit(String),
    Pod(Kubelet),
}

/// The place that data is moved from.
#[derive(Clone, Debug, Default)]
pub(in crate::machines) struct MoveSource {
    /// `None`: the same host.
    pub host: Option<String>,
    pub data_dir: Option<String>,
    pub wal_dir: Option<String>,
}

/// A file to write, unless it has changed since it was read.
#[derive(Clone)]
pub(in crate::machines) struct FileWrite {
    pub path: String,
    /// `None`: there was no such file.
    pub before: Option<Vec<u8>>,
    pub after: Vec<u8>,
    /// The mode and the owner, if the file is new.
    pub mode: &'static str,
    pub owner: String,
}

impl Host {
    /// A host as far as the topology file describes it. The script finds the rest itself.
    pub(in crate::machines) fn from_topology(job: &Job, topology: &Topology) -> Self {
        let (place, defaults) = (job.place(), &topology.host);
        let unit = job.entry.as_ref().and_then(|entry| entry.host.unit.as_ref());
        let mut settings = job.settings();
        settings.retain(|name, _| job.is_new() || !FIRST_START.contains(&name.as_str()));
        let mut host = Self {
            runner: unit.or(defaults.unit.as_ref()).cloned().map(Runner::Unit),
            data_dir: place.data_dir.clone(),
            wal_dir: place.wal_dir.clone(),
            settings,
            writes: defaults.settings == SettingsPolicy::Write,
            ..Self::default()
        };
        if let Op::MoveData { from, to } = job.op() {
            host.origin = Some(MoveSource {
                host: (from.host != to.host).then(|| from.host.clone()),
                data_dir: from.data_dir.clone(),
                wal_dir: from.wal_dir.clone(),
            });
        }
        host
    }

    /// A host as a probe has just found it.
    pub(in crate::machines) fn probed(job: &Job, facts: &HostFacts) -> Self {
        let runner = match &facts.supervisor {
            Supervisor::Unit(unit) if job.starts() || unit.owns_data => {
                Runner::Unit(unit.name.clone())
            }
            Supervisor::Kubelet(kubelet) if job.starts() || facts.has_own_pod() => {
                Runner::Pod(kubelet.clone())
            }
            Supervisor::Unit(_) | Supervisor::Kubelet(_) | Supervisor::Unknown => Runner::Process,
        };
        Self {
            runner: Some(runner),
            data_dir: Some(facts.data.path.clone()),
            wal_dir: facts.data.wal_dir.clone(),
            is_guess: facts.data.is_guess,
            etcd: if let Supervisor::Unit(unit) = &facts.supervisor {
                unit.program.clone()
            } else {
                None
            },
            // A pod may run as any user, who then has its directory.
            owner: match &facts.supervisor {
                Supervisor::Unit(unit) if facts.stored.is_some() => Some(unit.user.clone()),
                Supervisor::Unit(_) | Supervisor::Kubelet(_) | Supervisor::Unknown => None,
            },
            other_starter: facts.other_starters.first().cloned(),
            ..Self::default()
        }
    }

    /// Whether a process that runs is replaced. One from an earlier attempt lacks what is written now.
    pub(in crate::machines) fn restarts(&self, job: &Job) -> bool {
        matches!(job.op(), Op::Restart { .. }) || !self.files.is_empty()
    }
}

/// Its content may hold secrets.
impl fmt::Debug for FileWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.path)
    }
}
