//! The work of the file's `install` and `tls` sections: what a driver is asked about a host, and what it is told to put
//! there. `planner/host_readiness/provisioning.rs` decides that.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::base::version::Version;
use crate::model::cluster::member::Name;
use crate::model::evidence::hosts::{Clocks, HostFacts, HostSection, TlsRecordWrite, TlsWrite};
use crate::model::evidence::key_deletion::KeyDeletion;
use crate::model::topology::Hook;
use crate::plan::{Plan, Step};

/// etcd's programs, in the order in which they are installed. A host that has the last has them all.
pub(crate) const PROGRAMS: [&str; 3] = ["etcdctl", "etcdutl", "etcd"];

/// What to find out about one member's installation, beyond the facts of a probe.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct InstallationQuery {
    /// The address of the host.
    pub host: String,
    /// The member's unit, which need not exist, or its manifest or container.
    pub(crate) supervisor: Option<String>,
    /// The member's process.
    pub(crate) pid: Option<u32>,
    /// The path of the etcd binary.
    pub(crate) program: Option<String>,
    /// The files that a run would replace.
    pub(crate) files: BTreeSet<String>,
}

/// The answer to an [`InstallationQuery`].
#[derive(Clone, Debug, Default)]
pub struct InstallationAnswer {
    /// The CPU, as etcd's releases name it.
    pub architecture: String,
    /// The version of the binary, if it runs.
    pub version: Option<Version>,
    /// Whether a script stands in the binary's place.
    pub(crate) is_script: bool,
    /// The unit and its drop-ins, as one text.
    pub(crate) unit_text: String,
    /// The groups of the unit's user, beginning with the primary one.
    pub(crate) groups: Vec<String>,
    /// The package that owns each file, if one does.
    pub(crate) packages: BTreeMap<String, String>,
    /// The unit or process of another etcd that uses each existing file, if one does.
    pub(crate) other_users: BTreeMap<String, String>,
}

/// The answers to all queries of one check.
pub(crate) type InstallationAnswers =
    BTreeMap<InstallationQuery, Result<InstallationAnswer, Finding>>;

/// All that a driver puts on one member's host, in the order of the fields. It starts nothing.
#[derive(Clone, Debug, Default)]
pub struct Provision {
    /// The member that the files are for.
    pub member: Name,
    /// The address of its host.
    pub host: String,
    /// The user that runs etcd, and owns its new keys.
    pub(crate) user: String,
    pub(crate) account: Option<Account>,
    /// `None` if the host keeps its binaries.
    pub binaries: Option<Binaries>,
    /// The certificates and CA files.
    pub tls: Vec<TlsWrite>,
    /// What the host records about the CAs and names in its TLS files.
    pub records: Vec<TlsRecordWrite>,
    /// The hosts' clocks, by which the certificates are dated. `None`: no host has shown a plausible time.
    pub clocks: Option<Clocks>,
    /// `None` if the host has a unit.
    pub unit: Option<UnitFile>,
}

/// What a new host's unit needs before systemd starts it. What exists already is left alone.
#[derive(Clone, Debug)]
pub(crate) struct Account {
    /// The user's groups, beginning with the primary one.
    pub groups: Vec<String>,
    pub working_directory: Option<String>,
    pub environment_files: Vec<String>,
    /// The host's own unit, if it is to be disabled: a reboot before the join would start a cluster of its own.
    pub unused_unit: Option<String>,
}

/// The programs of one release, to install beside each other.
#[derive(Clone, Debug)]
pub struct Binaries {
    pub version: Version,
    /// The path of the etcd binary.
    pub program: String,
    pub source: BinarySource,
    /// The programs that a package owns, and that are left alone.
    pub packaged: BTreeSet<&'static str>,
}

/// Where binaries come from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BinarySource {
    /// The release archive for this architecture.
    Archive(String),
    /// The programs that another member has.
    Peer {
        /// The address of its host.
        host: String,
        /// The path of its etcd binary.
        program: String,
    },
    /// The files that the last install has replaced on the same host.
    Previous,
}

/// A systemd unit for a host that has none.
#[derive(Clone, Debug)]
pub struct UnitFile {
    pub name: String,
    pub text: String,
}

/// What a driver has put on a host.
#[derive(Debug, Default)]
pub struct Provided {
    /// One line for each install and each file.
    pub lines: Vec<Text>,
    /// The new certificates in Base64, by their paths.
    pub certificates: BTreeMap<String, String>,
}

impl Provision {
    /// Whether it replaces a certificate with which connections fail.
    pub(crate) fn repairs(&self) -> bool {
        self.tls.iter().any(TlsWrite::repairs)
    }
}

/// Returns the records about TLS files that stay as they are, in one provision for each host. The other records are
/// written with their files.
pub(crate) fn lone_records(section: &HostSection) -> Vec<Provision> {
    let mut by_host = BTreeMap::<_, Provision>::new();
    for write in
        section.tls_records.iter().filter(|it| !section.tls.iter().any(|file| it.is_about(file)))
    {
        let (member, host) = (write.member.clone(), write.host.clone());
        let empty = Provision { member, host, ..Provision::default() };
        by_host.entry(&write.host).or_insert(empty).records.push(write.clone());
    }
    by_host.into_values().collect()
}

impl Binaries {
    /// Returns the path of one of the [`PROGRAMS`].
    pub(crate) fn path_beside(program: &str, name: &str) -> String {
        match program.rsplit_once('/') {
            Some((folder, _)) if name != "etcd" => format!("{folder}/{name}"),
            _ => program.to_owned(),
        }
    }
}

impl Plan {
    /// Whether the file's `install` and `tls` sections set up new hosts. A `prepare` hook wins over both.
    pub(crate) fn provisions_new_hosts(&self) -> bool {
        self.hooks().program(Hook::Prepare).is_none() && self.topology.provisions()
    }

    /// Whether `install.from` changes the version of existing members. An `install` hook wins over it, and a recovery
    /// starts the etcd that it finds.
    pub(crate) fn installs_releases(&self) -> bool {
        self.topology.install.is_some()
            && self.hooks().program(Hook::Install).is_none()
            && !self.is_recovery()
    }

    /// Whether this run can change the etcd on a member's host, by a hook or from `install.from`.
    pub(crate) fn can_install(&self) -> bool {
        self.hooks().program(Hook::Install).is_some() || self.installs_releases()
    }

    /// Whether `install.from` applies to a host. A container keeps its image, and a wrapper script hides its binary.
    pub(crate) fn installs_release_on(&self, facts: &HostFacts) -> bool {
        self.installs_releases()
            && facts.supervisor.plain_unit().is_some_and(|unit| unit.program.is_some())
    }

    /// Whether this step starts a member on a host that the plan has left unchecked.
    pub(crate) fn starts_on_unread_host(&self, step: &Step) -> bool {
        step.op().starts() && (self.sites().is_none() || self.defers_host_of(&step.action.member))
    }

    /// Whether the plan was made from recorded hosts, which lack this member's.
    pub(crate) fn defers_host_of(&self, member: &Name) -> bool {
        let site = self.sites().and_then(|sites| sites.of_entry(member));
        site.is_some_and(|site| site.facts().is_err_and(|why| why.is(Code::CheckSkipped)))
    }

    /// The private keys that the plan deletes after its last step.
    pub(crate) fn key_deletions(&self) -> &[KeyDeletion] {
        &self.requires().delete_keys
    }

    /// The certificates and CA files that the plan writes.
    pub(crate) fn tls_writes(&self) -> &[TlsWrite] {
        self.hosts.as_ref().map_or(&[], |hosts| &hosts.tls)
    }

    /// The members that restart all at once, without a step, because their CA has expired.
    pub fn joint_restarts(&self) -> &[Name] {
        self.hosts.as_ref().map_or(&[], |hosts| &hosts.joint_restarts)
    }

    /// Whether the plan writes a TLS file, or has members load one without a step.
    pub(crate) fn changes_tls_files(&self) -> bool {
        !self.tls_writes().is_empty() || !self.joint_restarts().is_empty()
    }
}
