//! The measurements of `doctor`. Its JSON output includes them, so a verdict can be checked without the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::base::text::Text;
use crate::base::url::Url;
use crate::model::cluster::member::MemberId;
use crate::model::etcd_config::{SettingName, SettingProblem, SettingValues};
use crate::model::evidence::histogram::Histogram;
use crate::model::evidence::keyspace::Keyspace;
use crate::model::evidence::speed::{Latency, ProcessMetrics, ReadLatencies, SpeedMetrics};

/// The settings that all members should share, each with its default.
const SHARED: [(&str, &str); 7] = [
    ("ETCD_AUTO_COMPACTION_MODE", "periodic"),
    ("ETCD_AUTO_COMPACTION_RETENTION", "0"),
    ("ETCD_ELECTION_TIMEOUT", "1000"),
    ("ETCD_HEARTBEAT_INTERVAL", "100"),
    ("ETCD_MAX_REQUEST_BYTES", "1572864"),
    ("ETCD_MAX_TXN_OPS", "128"),
    // Its default depends on the version.
    ("ETCD_SNAPSHOT_COUNT", "the default"),
];

/// The measurements of a live cluster, or of a backup.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Examination {
    /// For how long the members were watched. Absent for a backup.
    pub(crate) window_seconds: Option<u64>,
    /// The measurements of each member, sorted by name with shorter names first, so that m2 precedes m10.
    pub(crate) members: Vec<ExaminedMember>,
    pub(crate) keyspace: Option<Keyspace>,
    pub(crate) leases: Option<LeaseCount>,
    pub(crate) not_measured: Vec<NotMeasured>,
    /// How late the timers of this machine were during the window.
    #[serde(default)]
    pub(crate) own_delays: Histogram,
    /// Whether the last apply finished. Absent if the cluster has no record of an apply, or the record was not read.
    pub(crate) last_apply: Option<LastApplyStatus>,
    /// The problems found in the settings of each member whose host was read.
    #[serde(skip)]
    pub(crate) setting_problems: BTreeMap<MemberId, Vec<SettingProblem>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum LastApplyStatus {
    Unfinished,
    Finished,
}

/// The result of connecting to a member's client URL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Contact {
    /// The process answers requests.
    #[default]
    Answers,
    /// The kernel accepts a connection, and the process does not serve it.
    Hangs,
    /// The process answers, but not with its metrics, which wait for a lock of the database.
    Blocked,
    /// No connection is made, or the member gave no usable answer although it does not hang.
    Fails,
}

/// How a URL turns etcdplan's own client away. A timeout is none of these.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EndpointRejection {
    /// Nothing listens there.
    Refused,
    /// Only one side seems to use TLS. A proxy that closes the connection for lack of a backend looks the same.
    OtherScheme,
    /// The TLS handshake fails, for this reason.
    Handshake(Text),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ExaminedMember {
    pub id: MemberId,
    pub name: Text,
    /// The host in the member's first peer URL.
    pub host: Text,
    /// Whether the member was the leader before the measurement window.
    pub leader: bool,
    /// Whether the member answered before the window, but had no leader. Its reads then fail, however fast it is.
    #[serde(default)]
    pub leaderless: bool,
    #[serde(default)]
    pub contact: Contact,
    #[serde(default, rename = "peerTLS")]
    pub peer_tls: bool,
    /// A URL at which the member served a read without a client certificate or a login.
    #[serde(default, rename = "openURL", skip_serializing_if = "Option::is_none")]
    pub open_url: Option<Url>,
    pub settings: ExaminedSettings,
    pub database: Option<DatabaseState>,
    pub speed: Option<SpeedMetrics>,
    pub reads: Option<ReadLatencies>,
    pub process: Option<ProcessMetrics>,
}

/// Settings that no metric shows. No other setting is kept, because it may hold a secret.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ExaminedSettings {
    pub heartbeat_milliseconds: Option<u64>,
    pub auto_compaction_retention: Option<Text>,
    pub auto_compaction_mode: Option<Text>,
    pub election_timeout_milliseconds: Option<u64>,
    /// The known values of the settings that should be equal on all members, by variable name.
    #[serde(default)]
    pub shared: BTreeMap<String, Text>,
    /// The settings in `shared` that are neither a flag nor in `host.env`. Their defaults are assumed, although etcd's
    /// environment may set them.
    #[serde(default)]
    pub assumed: BTreeSet<String>,
    #[serde(skip)]
    pub source: ExaminedSettingsSource,
}

/// Where the settings of a member were read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ExaminedSettingsSource {
    /// etcd's command line and the topology file. Its environment and its configuration file may have other settings.
    #[default]
    FlagsAndFile,
    /// The process on its host, which shows all of them.
    Process,
    /// The host, where the configuration file has changed since the process read it. No value is known.
    ChangedConfigFile,
}

/// What is known about the settings that a source lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum AbsentSettings {
    Default,
    AssumedDefault,
    Unknown,
}

impl ExaminedSettings {
    pub(crate) fn new(values: &SettingValues, absent: AbsentSettings) -> Self {
        let setting = |name: &str| values.get(name).map(String::as_str).filter(|it| !it.is_empty());
        let number = |name| SettingName::number(setting(name)?);
        let shared = SHARED.into_iter().filter_map(|(name, default)| {
            let default = (absent != AbsentSettings::Unknown).then_some(default);
            Some((name.to_owned(), setting(name).or(default)?.into()))
        });
        let is_assumed =
            |name: &&str| absent == AbsentSettings::AssumedDefault && setting(name).is_none();

        Self {
            heartbeat_milliseconds: number("ETCD_HEARTBEAT_INTERVAL"),
            election_timeout_milliseconds: number("ETCD_ELECTION_TIMEOUT"),
            // `0`, `0s` and `0h` turn it off.
            auto_compaction_retention: setting("ETCD_AUTO_COMPACTION_RETENTION")
                .filter(|value| value.contains(|digit| ('1'..='9').contains(&digit)))
                .map(Into::into),
            auto_compaction_mode: setting("ETCD_AUTO_COMPACTION_MODE").map(Into::into),
            shared: shared.collect(),
            assumed: SHARED
                .into_iter()
                .map(|(name, _)| name)
                .filter(is_assumed)
                .map(Into::into)
                .collect(),
            source: ExaminedSettingsSource::FlagsAndFile,
        }
    }

    pub(crate) fn are_all_known(&self) -> bool {
        self.shared.len() == SHARED.len()
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DatabaseState {
    pub file_bytes: u64,
    pub free_bytes: u64,
    /// The quota, or `None` if it is disabled or not reported.
    pub quota_bytes: Option<u64>,
    pub keys: u64,
    pub revision: u64,
    /// The revision of the last compaction. Absent if the history was never compacted.
    pub compacted_revision: Option<u64>,
    /// A lower bound on the time since the last compaction. Absent if etcd does not report it.
    pub seconds_without_compaction: Option<u64>,
}

/// How many leases exist.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct LeaseCount {
    pub count: u64,
    /// Whether `count` is exact. It is only a lower bound if the list of leases was too long to receive.
    pub exact: bool,
}

/// A check that could not run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct NotMeasured {
    pub what: Text,
    pub reason: Text,
    /// Whether most runs lack this check, so that only `-v` names it.
    #[serde(skip)]
    pub is_routine: bool,
}

impl Examination {
    pub(crate) fn member(&self, id: MemberId) -> Option<&ExaminedMember> {
        self.members.iter().find(|member| member.id == id)
    }

    /// Returns the members whose metrics were read.
    pub(crate) fn speeds(&self) -> impl Iterator<Item = (&ExaminedMember, &SpeedMetrics)> {
        self.members.iter().filter_map(|member| Some((member, member.speed.as_ref()?)))
    }

    pub(crate) fn processes(&self) -> impl Iterator<Item = (&ExaminedMember, &ProcessMetrics)> {
        self.members.iter().filter_map(|member| Some((member, member.process.as_ref()?)))
    }

    /// By how many seconds the clock of each member is ahead of this machine's.
    pub(crate) fn clocks(&self) -> impl Iterator<Item = (&ExaminedMember, i64)> {
        self.processes()
            .filter_map(|(member, process)| Some((member, process.clock_ahead_seconds?)))
    }

    pub(crate) fn leader(&self) -> Option<&ExaminedMember> {
        self.members.iter().find(|member| member.leader)
    }

    pub(crate) fn databases(&self) -> impl Iterator<Item = (&ExaminedMember, DatabaseState)> {
        self.members.iter().filter_map(|member| Some((member, member.database?)))
    }

    /// Returns the leader's auto-compaction retention, because no other member compacts. Without a leader, returns that
    /// of the first member.
    pub(crate) fn auto_compaction(&self) -> Option<&Text> {
        self.leader().or(self.members.first())?.settings.auto_compaction_retention.as_ref()
    }

    /// Whether `auto_compaction` was read from the process on its host.
    pub(crate) fn sees_compaction_setting(&self) -> bool {
        let member = self.leader().or(self.members.first());
        member.is_some_and(|it| it.settings.source == ExaminedSettingsSource::Process)
    }

    /// Records the measured members of which some settings are unknown, with the reason.
    pub(crate) fn name_unknown_settings(&mut self) {
        for (source, reason) in [
            (
                ExaminedSettingsSource::FlagsAndFile,
                "doctor sees flags and `host.env`, but not etcd's environment or configuration file",
            ),
            (
                ExaminedSettingsSource::ChangedConfigFile,
                "the configuration file has changed since etcd read it",
            ),
        ] {
            let members = self.speeds().map(|(member, _)| member);
            let unknown =
                members.filter(|it| it.settings.source == source && !it.settings.are_all_known());
            let names: Vec<_> = unknown.map(ToString::to_string).collect();
            if !names.is_empty() {
                self.skip(format!("some settings of {}", names.join(", ")), reason);
            }
        }
    }

    pub(crate) fn set_keyspace(&mut self, keys: Keyspace) {
        (self.leases, self.keyspace) =
            (Some(LeaseCount { count: keys.leases, exact: true }), Some(keys));
    }

    /// Returns each unordered pair of members.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&ExaminedMember, &ExaminedMember)> {
        let members = self.members.iter().enumerate();
        members.flat_map(|(index, one)| {
            self.members.iter().skip(index + 1).map(move |other| (one, other))
        })
    }

    /// Records a check that could not run.
    pub(crate) fn skip(&mut self, what: impl Into<Text>, reason: impl Into<Text>) {
        self.not_measured.push(NotMeasured {
            what: what.into(),
            reason: reason.into(),
            is_routine: false,
        });
    }

    /// Records a check that most runs skip, so that only `-v` lists it.
    pub(crate) fn skip_as_usual(&mut self, what: impl Into<Text>, reason: impl Into<Text>) {
        self.not_measured.push(NotMeasured {
            what: what.into(),
            reason: reason.into(),
            is_routine: true,
        });
    }
}

impl ExaminedMember {
    pub(crate) fn round_trips_to(&self, peer: &Self) -> Option<&Latency> {
        self.speed.as_ref()?.round_trips.get(&peer.id)
    }
}

impl fmt::Display for LeaseCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (more, plural) =
            (if self.exact { "" } else { "more than " }, if self.count == 1 { "" } else { "s" });
        write!(f, "{more}{} lease{plural}", self.count)
    }
}

impl fmt::Display for ExaminedMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name.as_str())
    }
}
