//! What was found on the hosts. Plans and recordings may have this evidence. It contains no
//! secret, no file content and no digest of a file.

mod access_changes;
mod api_certificate;
pub(crate) mod api_server;
mod boot;
mod certificate;
mod changed_files;
mod changes;
pub(crate) mod client_ports;
mod clocks;
mod connected;
mod container;
mod crashes;
mod differences;
mod disks;
mod drift;
mod facts;
mod generated_files;
mod kubeadm;
mod kubespray;
pub(crate) mod last_start;
mod own_writes;
mod probed_entry;
mod published;
mod readiness;
mod relocation;
mod restore_tools;
mod secret_files;
mod selinux;
mod stored_members;
pub(crate) mod supervisor;
mod tls_files;
mod tls_records;
pub(crate) mod tls_writes;
mod unpublished;
mod variables;

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Code, Finding, Severity};
use crate::base::text::Text;
use crate::base::url::Url;
use crate::base::version::Version;
use crate::model::cluster::member::{MemberId, Name};

pub(crate) use access_changes::{AccessChange, AccessOutcome};
pub(crate) use api_server::{ApiReadiness, ApiServer, ControlPlane};
pub(crate) use boot::BootFacts;
pub(crate) use certificate::{Certificate, CertificateParty};
pub(crate) use changed_files::{RejectedClient, UntrustedAuthority, read_only_at_start};
pub(crate) use changes::{MemberChanges, SettingChange};
pub(crate) use clocks::Clocks;
pub(crate) use container::{
    ComposeServiceRef, Container, ContainerRecreation, StandaloneContainer, UnsupportedContainer,
};
pub(crate) use crashes::{CRASH_WINDOW, Crash, CrashHistory, CrashLoop, ExitReason};
pub(crate) use differences::HostDifference;
pub(crate) use disks::{FileSystem, ListedMount, MountAtBoot};
pub(crate) use drift::{MemberDrift, covers, has_other_scheme, listeners_of};
pub(crate) use facts::{
    DataDirectory, DataState, DatabaseHistory, HostFacts, HostIdentity, LackingTools,
    LocationField, LocationMismatch, Relocation, RunningEtcd, WalOwner,
};
pub(crate) use generated_files::GeneratedFile;
pub(crate) use kubespray::{KubesprayFile, MemberCertificate};
pub(crate) use last_start::HostReport;
pub(crate) use last_start::{EarlierCluster, EtcdProcessState, LastStart, OpenFiles, UnusedData};
pub(crate) use probed_entry::ProbedEntry;
pub use readiness::ProbeScope;
pub(crate) use readiness::{
    ChangedFile, CheckedKeyPair, ConnectedClient, EtcdTool, EtcdTools, FileChange, FileState,
    HostReadiness, ListeningSocket, PeerReachability, RejectedSettings, image_version,
};
pub(crate) use restore_tools::RestoreNeeds;
pub(crate) use secret_files::SecretExposure;
pub(crate) use selinux::{FileAccess, Selinux, SelinuxDenial};
pub(crate) use stored_members::{StoredCluster, StoredMembers, advertised_client_urls};
pub(crate) use supervisor::{EtcdStarter, Kubelet, ManifestState, SupervisingUnit, Supervisor};
pub(crate) use tls_files::{CertificateFile, TlsFiles};
pub(crate) use tls_records::{TlsRecord, TlsRecordWrite};
pub(crate) use tls_writes::{
    CertificateSubject, CertifiedKey, NewAuthorities, NewCertificate, ReasonToIssue, TlsContent,
    TlsWrite,
};
pub(crate) use unpublished::UnpublishedMember;
pub(crate) use variables::{variables, variables_on};

/// Turns the failure to probe a host into a warning, for a plan that does not depend on that host.
pub(crate) fn unchecked(why: &Finding) -> Finding {
    Finding {
        severity: Severity::Warning,
        code: Code::HostNotChecked.as_str().into(),
        ..why.clone()
    }
}

/// Every location where a member runs or will run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Hosts")]
pub struct MemberSites(pub(crate) Vec<MemberSite>);

/// The location of one member on a host. It belongs to a live member, to an entry of the topology file, or to
/// both.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Site")]
pub(crate) struct MemberSite {
    /// The name or address by which the driver reaches the host.
    pub host: String,
    /// The entry of the topology file that runs or will run here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<Name>,
    /// The live member that runs or ran here.
    #[serde(rename = "memberID", default, skip_serializing_if = "Option::is_none")]
    pub member_id: Option<MemberId>,
    #[serde(flatten)]
    pub probe: SiteProbeResult,
}

/// The result of probing a site.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Seen")]
pub(crate) enum SiteProbeResult {
    /// The facts that the probe collected about the member's installation.
    Facts(Box<HostFacts>),
    /// Why the probe failed.
    Failure(Box<Finding>),
}

/// The `hosts` section of a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct HostSection {
    /// The state of the hosts when the plan was made.
    pub(crate) sites: MemberSites,
    /// The settings that `apply` writes, before it starts or restarts each of these members.
    pub(crate) settings: Vec<MemberChanges>,
    /// The hosts that lack software or certificates. If there is one, the settings of all new members are final only
    /// once it is prepared.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unprepared: Vec<UnpreparedHost>,
    /// What `apply` installs for the file's `install` section.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) installs: Vec<PlannedInstall>,
    /// The certificates and CA files that `apply` writes for the file's `tls` section.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) tls: Vec<TlsWrite>,
    /// What `apply` records on the hosts about the CAs and names of that section, even if it changes nothing else.
    #[serde(rename = "tlsRecords", default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) tls_records: Vec<TlsRecordWrite>,
    /// The members that restart all at once after their files are written, because their CA has expired.
    #[serde(rename = "jointRestarts", default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) joint_restarts: Vec<Name>,
    /// Who gains or loses access.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) access: Vec<AccessChange>,
    /// The addresses that were connected to each client URL that the plan removes. No id covers them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) connected: BTreeMap<Url, BTreeSet<String>>,
}

/// The software that one member's host gets.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PlannedInstall {
    pub member: Name,
    pub host: String,
    /// The version that the host has, if any.
    pub from: Option<Version>,
    /// The version that it gets. Absent if only the host can show it.
    pub to: Option<Version>,
    /// Whether the host also gets a systemd unit.
    pub has_new_unit: bool,
}

/// A host that must be prepared before its member can start.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub(crate) struct UnpreparedHost {
    /// The member's name in the plan.
    pub member: Name,
    pub host: String,
    /// What the host lacks, in words.
    pub lacks: Vec<Text>,
}

impl MemberSites {
    pub(crate) fn of_entry(&self, name: &Name) -> Option<&MemberSite> {
        self.0.iter().find(|site| site.entry.as_ref() == Some(name))
    }

    pub(crate) fn of_member(&self, id: MemberId) -> Option<&MemberSite> {
        self.0.iter().find(|site| site.member_id == Some(id))
    }

    /// Returns `None` if no host has shown a plausible time.
    pub(crate) fn clocks(&self) -> Option<Clocks> {
        Clocks::of(self.0.iter().filter_map(|site| site.facts().ok()?.readiness.time).collect())
    }

    /// Whether etcd has crashed on any of the hosts.
    pub(crate) fn have_crashes(&self) -> bool {
        self.0.iter().any(|site| site.facts().is_ok_and(HostFacts::has_crashed))
    }

    /// Returns the facts of a member's host, if it was read.
    pub(crate) fn facts_of_member(&self, id: MemberId) -> Option<&HostFacts> {
        self.of_member(id)?.facts().ok()
    }
}

impl MemberSite {
    pub(crate) fn facts(&self) -> Result<&HostFacts, &Finding> {
        match &self.probe {
            SiteProbeResult::Facts(facts) => Ok(facts),
            SiteProbeResult::Failure(why) => Err(why),
        }
    }
}

impl From<Result<HostFacts, Finding>> for SiteProbeResult {
    fn from(result: Result<HostFacts, Finding>) -> Self {
        result.map_or_else(|why| Self::Failure(why.into()), |facts| Self::Facts(facts.into()))
    }
}
