//! What was seen on the hosts: evidence beside an observation, which `--check-hosts` adds to plans and
//! recordings. It holds no secret, no text of a file and no digest of one.

mod certificate;
mod changes;
mod drift;
mod facts;
mod readiness;
mod supervisor;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Finding, Severity};
use crate::cluster::member::{MemberId, Name};

pub(crate) use certificate::Certificate;
pub(crate) use changes::{MemberChanges, SettingChange};
pub(crate) use drift::{Drift, covers, has_other_scheme, variables};
pub(crate) use facts::{DataDirectory, DataState, HostFacts, HostIdentity, Owner, RunningEtcd};
pub(crate) use readiness::{FileState, Listener, Reach, Readiness, image_version};
pub(crate) use supervisor::{Kubelet, ManifestState, Starter, Supervisor, Unit};

/// The warning for a host that was not seen, where nothing depends on it.
pub(crate) fn unchecked(why: &Finding) -> Finding {
    Finding { severity: Severity::Warning, code: "W0510".into(), ..why.clone() }
}

/// Every place at which a member runs, or is to run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Hosts(pub(crate) Vec<Site>);

/// The place of one member on a host: a live member, an entry of the file, or both.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Site {
    /// The host, as the driver reaches it.
    pub host: String,
    /// The entry of the file that runs here, or will.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<Name>,
    /// The live member that runs here, or did.
    #[serde(rename = "memberID", default, skip_serializing_if = "Option::is_none")]
    pub member_id: Option<MemberId>,
    #[serde(flatten)]
    pub seen: Seen,
}

/// The result of probing a site.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Seen {
    /// What is there.
    Facts(Box<HostFacts>),
    /// Why nothing was seen.
    Failure(Box<Finding>),
}

/// The section `hosts` of a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub(crate) struct HostSection {
    /// What was seen when the plan was made.
    pub(crate) sites: Hosts,
    /// The settings that `apply` writes, before it starts or restarts each of these members.
    pub(crate) settings: Vec<MemberChanges>,
}

impl Hosts {
    pub(crate) fn of_entry(&self, name: &Name) -> Option<&Site> {
        self.0.iter().find(|site| site.entry.as_ref() == Some(name))
    }

    pub(crate) fn of_member(&self, id: MemberId) -> Option<&Site> {
        self.0.iter().find(|site| site.member_id == Some(id))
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
