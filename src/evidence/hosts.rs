//! What was found on the hosts. Plans and recordings may have this evidence. It contains no
//! secret, no file content and no digest of a file.

mod api_certificate;
mod api_server;
mod boot;
mod certificate;
mod changes;
mod container;
mod crashes;
mod disks;
mod drift;
mod facts;
mod kubeadm;
mod kubespray;
mod last_start;
mod own_writes;
mod readiness;
mod relocation;
mod selinux;
mod stored_members;
mod supervisor;
mod tls_files;
mod unpublished;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Finding, Severity};
use crate::cluster::member::{MemberId, Name};

pub use api_server::{ApiReadiness, ApiServer, ControlPlane};
pub(crate) use boot::BootFacts;
pub(crate) use certificate::Certificate;
pub(crate) use changes::{MemberChanges, SettingChange};
pub(crate) use container::{Compose, Container, Recreation, Standalone, Unsupported};
pub(crate) use crashes::{CRASH_WINDOW, Crash, CrashHistory, CrashLoop, ExitReason};
pub(crate) use disks::{AtBoot, FileSystem, ListedMount};
pub(crate) use drift::{Drift, covers, has_other_scheme, listeners_of, variables};
pub(crate) use facts::{
    DataDirectory, DataState, Difference, History, HostFacts, HostIdentity, LackingTools,
    LocationField, Owner, Relocation, RunningEtcd,
};
pub(crate) use kubespray::{KubesprayFile, MemberCertificate};
pub use last_start::HostReport;
pub(crate) use last_start::{LastStart, OpenFiles, RunState, UnusedData};
pub(crate) use readiness::{
    FileState, KeyPair, Listener, Reach, Readiness, RejectedSettings, image_version,
};
pub(crate) use selinux::{Denial, FileAccess, Selinux};
pub(crate) use stored_members::{StoredCluster, StoredMembers, advertised_client_urls};
pub(crate) use supervisor::{Kubelet, ManifestState, Starter, Supervisor, Unit};
pub(crate) use tls_files::{CertificateFile, TlsFiles};
pub(crate) use unpublished::Unpublished;

/// Turns the failure to probe a host into a warning, for a plan that does not depend on that host.
pub(crate) fn unchecked(why: &Finding) -> Finding {
    Finding { severity: Severity::Warning, code: "W0510".into(), ..why.clone() }
}

/// Every location where a member runs or will run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Hosts")]
pub struct Sites(pub(crate) Vec<Site>);

/// The location of one member on a host. It belongs to a live member, to an entry of the topology file, or to
/// both.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Site {
    /// The host, as the driver reaches it.
    pub host: String,
    /// The entry of the topology file that runs or will run here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<Name>,
    /// The live member that runs or ran here.
    #[serde(rename = "memberID", default, skip_serializing_if = "Option::is_none")]
    pub member_id: Option<MemberId>,
    #[serde(flatten)]
    pub seen: Seen,
}

/// The result of probing a site.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Seen {
    /// What the probe found.
    Facts(Box<HostFacts>),
    /// Why the probe failed.
    Failure(Box<Finding>),
}

/// The `hosts` section of a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct HostSection {
    /// The state of the hosts when the plan was made.
    pub(crate) sites: Sites,
    /// The settings that `apply` writes, before it starts or restarts each of these members.
    pub(crate) settings: Vec<MemberChanges>,
}

impl Sites {
    pub(crate) fn of_entry(&self, name: &Name) -> Option<&Site> {
        self.0.iter().find(|site| site.entry.as_ref() == Some(name))
    }

    pub(crate) fn of_member(&self, id: MemberId) -> Option<&Site> {
        self.0.iter().find(|site| site.member_id == Some(id))
    }

    /// Returns the facts of a member's host, if it was read.
    pub(crate) fn facts_of_member(&self, id: MemberId) -> Option<&HostFacts> {
        self.of_member(id)?.facts().ok()
    }
}

impl Site {
    pub(crate) fn facts(&self) -> Result<&HostFacts, &Finding> {
        match &self.seen {
            Seen::Facts(facts) => Ok(facts),
            Seen::Failure(why) => Err(why),
        }
    }
}

impl From<Result<HostFacts, Finding>> for Seen {
    fn from(seen: Result<HostFacts, Finding>) -> Self {
        seen.map_or_else(|why| Self::Failure(why.into()), |facts| Self::Facts(facts.into()))
    }
}
