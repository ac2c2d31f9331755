//! All that a plan knows of a live cluster: what `observe` writes, and `plan --live` reads.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::amount::Size;
use crate::base::finding::Finding;
use crate::base::json;
use crate::base::url::Url;
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::observation::{Observation, invalid_recording};
use crate::model::evidence::certificates::Certificates;
use crate::model::evidence::comparison::Comparison;
use crate::model::evidence::databases::Databases;
use crate::model::evidence::features::Features;
use crate::model::evidence::given_settings::GivenSettings;
use crate::model::evidence::hosts::{MemberSites, ProbedEntry};
use crate::model::evidence::installs::InstallRecords;
use crate::model::evidence::links::BrokenLink;
use crate::model::evidence::originals::HostSettings;
use crate::model::evidence::recorded_secrets::read_redacted;
use crate::model::evidence::remains::RecoveryEvidence;
use crate::model::evidence::settings_record::{RecordedOriginals, SettingsBase};
use crate::model::evidence::unread_keys::UnreadKeys;
use crate::model::record::intent::Intent;
use crate::model::record::reboots::Reboots;

/// One observation of a cluster, with its evidence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "Observation")]
pub struct Recording {
    /// The members and their health.
    #[serde(flatten)]
    pub live: Observation,
    /// The evidence that was collected after the observation.
    #[serde(flatten)]
    pub evidence: Evidence,
}

/// What a plan knows about a cluster beyond its members and their health, such as its data, certificates and hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Evidence {
    /// The result of comparing the members' data.
    #[serde(skip_serializing_if = "json::is_default")]
    pub data: Comparison,
    /// The revision and the space in use, by member id.
    #[serde(skip_serializing_if = "json::is_default")]
    pub databases: Databases,
    /// The pairs of followers that cannot reach each other.
    #[serde(rename = "brokenLinks", skip_serializing_if = "Vec::is_empty")]
    pub broken_links: Vec<BrokenLink>,
    /// Former members whose CORRUPT alarm is still active.
    #[serde(rename = "removedCorrupt", skip_serializing_if = "BTreeSet::is_empty")]
    pub removed_corrupt: BTreeSet<MemberId>,
    /// The expiry dates of the certificates. A plan compares them with `observedAt`.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) certificates: Certificates,
    /// The inputs and progress of the last apply, if it is unfinished.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub intent: Option<Intent>,
    /// The settings that each member was last given.
    #[serde(skip_serializing_if = "json::is_default")]
    #[serde(deserialize_with = "read_redacted")]
    pub(crate) settings: GivenSettings,
    /// The values that `settings` had before the topology file named them.
    #[serde(skip_serializing_if = "json::is_default")]
    #[serde(deserialize_with = "read_redacted")]
    pub(crate) originals: RecordedOriginals,
    /// Whether `settings` is from a release before 0.8. Those leave out a list of listeners that equals the default.
    #[serde(rename = "lacksListedDefaults", skip_serializing_if = "json::is_default")]
    pub(crate) lacks_listed_defaults: bool,
    /// Whether an apply has recorded that kubespray manages the hosts.
    #[serde(rename = "kubespray", skip_serializing_if = "json::is_default")]
    pub(crate) is_managed_by_kubespray: bool,
    /// The `cluster.name` that an apply has recorded in the cluster.
    #[serde(rename = "clusterName", skip_serializing_if = "Option::is_none")]
    pub cluster_name: Option<String>,
    /// With the `process` driver: the settings of each member on this machine.
    #[serde(skip)]
    pub(crate) local_settings: BTreeMap<MemberId, HostSettings>,
    /// The members that an unfinished change has started, each with the digest of the topology that it was given.
    #[serde(rename = "unfinishedStarts", skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) unfinished_starts: BTreeMap<MemberId, String>,
    /// The members that failed a change, and were not reverted or checked successfully since.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) suspects: BTreeSet<MemberId>,
    /// Why the record of the last apply and of the settings is missing, if it could not be read.
    #[serde(rename = "unreadKeys", skip_serializing_if = "Option::is_none")]
    pub(crate) unread_keys: Option<UnreadKeys>,
    /// Whether authentication is on, and etcdplan has logged in with the certificate of a `tls.admin` that the file
    /// drops.
    #[serde(rename = "needsAdminCertificate", skip_serializing_if = "json::is_default")]
    pub(crate) needs_admin_certificate: bool,
    /// The members for which an apply has yet to run the `afterStart` hook.
    #[serde(rename = "outOfService", skip_serializing_if = "BTreeSet::is_empty")]
    pub out_of_service: BTreeSet<MemberId>,
    /// The hosts on which the `install` hook may have left an etcd that has not run there yet.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) installs: InstallRecords,
    /// The facts about the members' hosts, if they were probed, as with `observe --hosts`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hosts: Option<MemberSites>,
    /// What the topology file said of each member when `hosts` was recorded.
    #[serde(rename = "probedEntries", skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) probed_entries: BTreeMap<Name, ProbedEntry>,
    /// The features in use that affect an upgrade to the file's version.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) features: Features,
    /// For an upgrade: a member whose data directory has keys of the v2 API.
    #[serde(skip)]
    pub(crate) disk_with_v2_keys: Option<Name>,
    /// The database quota that each member will start with, as found by checking its host.
    #[serde(skip)]
    pub(crate) quotas_on_hosts: BTreeMap<Name, Size>,
    /// The evidence from the disks and surviving members, for a recovery, or for a start or `--destroy` in an outage.
    #[serde(skip)]
    pub remains: RecoveryEvidence,
    /// The URLs of new members at which something accepts connections.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) listening: Vec<Url>,
    /// The findings of checks that need their own I/O, such as those of a backup, of etcdplan's keys, and of the hosts.
    #[serde(skip)]
    pub(crate) checks: Vec<Finding>,
}

impl Evidence {
    /// Marks the cluster's record of its settings as not read, so that a plan does not take it for empty.
    #[must_use]
    pub fn without_record(self) -> Self {
        Self { unread_keys: Some(UnreadKeys::NotAsked), ..self }
    }

    /// Returns the settings as the cluster records them, without corrections from reading the hosts.
    pub(crate) fn recorded_settings(&self) -> SettingsBase {
        let (given, originals) = (self.settings.clone(), self.originals.clone());
        SettingsBase { given, originals, ..SettingsBase::default() }
    }

    /// Returns the name in the cluster's record, if it has one, or why that record could not be read.
    pub(crate) fn recorded_name(&self) -> Result<Option<&str>, &UnreadKeys> {
        match (&self.cluster_name, &self.unread_keys) {
            (None, Some(unread)) => Err(unread),
            (name, _) => Ok(name.as_deref()),
        }
    }

    /// Whether an unfinished apply has begun to start this member. That start may not have happened.
    pub(crate) fn has_begun_start(&self, member: MemberId) -> bool {
        self.unfinished_starts.contains_key(&member)
            || self.intent.as_ref().is_some_and(|intent| {
                intent.has_restarted(member) || self.settings.has_unfinished_start(member)
            })
    }

    /// Returns the reboots of the unfinished apply, if there is one.
    pub(crate) fn reboots(&self) -> Reboots {
        self.intent.as_ref().map_or_default(|intent| intent.reboots.clone())
    }
}

impl Recording {
    /// Serializes the recording as JSON.
    pub fn to_json(&self) -> String {
        json::write(self)
    }

    /// Parses a recording.
    pub fn from_json(text: &str) -> Result<Self, Finding> {
        let live = Observation::from_json(text)?;
        let evidence = json::read(text).map_err(|error| invalid_recording(&error))?;
        Ok(Self { live, evidence })
    }
}

impl From<Observation> for Recording {
    fn from(live: Observation) -> Self {
        Self { live, evidence: Evidence::default() }
    }
}
