//! The result of observing a live cluster once: everything that a plan knows about the cluster.
//!
//! `etcdplan observe` writes it as JSON, and `plan --live` reads it back: the plan is the same, byte
//! for byte. The time and all other external inputs are therefore recorded here.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::help::{
    Hint, HintFlag, HintMembers, HintPremise, HintSubcommand, HintTask, StockHint,
};
use crate::base::json;
use crate::base::text::Text;
use crate::base::url::{Url, Urls, is_localhost};
use crate::base::version::Version;
use crate::model::cluster::member::{ClusterId, Health, MemberId, Name, Role};
use crate::model::cluster::op::AlarmKind;
use crate::model::cluster::quorum::Standing;
use crate::model::cluster::unhealthy_reason::UnhealthyReason;

/// The prefix of the `--initial-cluster-token` that a bootstrap uses.
pub(crate) const BOOTSTRAP_TOKEN: &str = "etcdplan-";

/// The maximum number of members in a topology file or a recording. It is generous: etcd's manual advises against more
/// than seven.
pub(crate) const MEMBER_LIMIT: usize = 100;

/// The state of a cluster, from asking all its members once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Observation {
    /// The version of this format.
    pub format_version: String,
    /// When the cluster was observed: UTC, RFC 3339, whole seconds.
    pub observed_at: String,
    /// The cluster id that the members report; absent if it is unknown, for example if only a backup is left.
    #[serde(rename = "clusterID", default, skip_serializing_if = "json::is_default")]
    pub cluster_id: ClusterId,
    /// The cluster version: the lowest minor version of its members, or the target of a downgrade once all are ready
    /// for it.
    pub version: Option<Version>,
    /// The members, sorted by id.
    pub members: Vec<LiveMember>,
    /// The leader followed by all members that serve reads.
    pub leader: Option<MemberId>,
    /// Conditions that currently make a membership change risky, each with its evidence.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub disturbances: BTreeMap<Disturbance, Text>,
    /// The leader's raft index or, if no leader answered, the highest index that a member reported.
    pub raft_index: Option<u64>,
    /// The IP addresses that each member's host name resolves to, including the hosts in the topology file.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub addresses: BTreeMap<String, BTreeSet<String>>,
    /// URLs where a process other than the expected member answers, with its cluster id (0 if unknown).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(deserialize_with = "read_strangers")]
    pub strangers: BTreeMap<Url, ClusterId>,
    /// The most recent apply that changed the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_apply: Option<LastApply>,
}

/// Deserializes `strangers`, accepting zero for an unknown cluster id. Zero is not a valid cluster id anywhere else.
fn read_strangers<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<BTreeMap<Url, ClusterId>, D::Error> {
    let unknown = ClusterId::Unknown;
    let mut strangers = BTreeMap::new();
    for (url, id) in BTreeMap::<Url, String>::deserialize(from)? {
        let id = if id == unknown.to_string() { Ok(unknown) } else { id.parse() };
        strangers.insert(url, id.map_err(D::Error::custom)?);
    }
    Ok(strangers)
}

/// The record that an apply writes to the cluster, before its first action and when it finishes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LastApply {
    /// The id of the applied plan.
    #[serde(rename = "planID")]
    pub plan_id: Text,
    /// Who ran the apply, and on which machine.
    pub by: Text,
    /// The raft index that the apply had observed when it wrote this record; 0 if unknown.
    pub raft_index: u64,
    /// Whether every step was done.
    pub finished: bool,
}

/// A member as etcd lists it, with its observed state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LiveMember {
    /// The member id that etcd assigned.
    pub id: MemberId,
    /// The member's name: absent until the member has started, and not necessarily unique.
    pub name: Option<Name>,
    /// The URLs at which the other members reach this member.
    #[serde(rename = "peerURLs")]
    pub peer_urls: Urls,
    /// The client URLs that the member advertises; empty until it has started.
    #[serde(rename = "clientURLs")]
    pub client_urls: Urls,
    /// Whether the member is a voter or a learner.
    pub role: Role,
    /// The member's health, judged from all available evidence.
    pub health: Health,
    /// Whether the member seems to run although it does not answer: a peer is connected to it, or a process listens at
    /// its address. For a dead member: a peer still has a silent connection to it.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub connected: bool,
    /// A human-readable reason why the member is not healthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Text>")]
    pub reason: Option<UnhealthyReason>,
    /// The member's etcd version, if known.
    pub version: Option<Version>,
    /// The URL at which the member answered.
    pub endpoint: Option<Url>,
    /// How many log entries the member has yet to apply to reach the cluster's `raftIndex`.
    pub lag: Option<u64>,
    /// The size of the member's database file.
    pub db_size: Option<Size>,
    /// The member's database size limit; absent if it has none or did not report one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<Size>,
    /// When the member's process started, in milliseconds since 1970 by its host's clock.
    pub started_at: Option<u64>,
}

/// A cluster condition that makes a membership change risky.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
    strum::Display,
    strum::EnumString,
)]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "camelCase")]
pub enum Disturbance {
    /// The NOSPACE alarm is active: the cluster accepts no writes.
    #[serde(rename = "NOSPACE")]
    #[strum(serialize = "NOSPACE")]
    NoSpace,
    /// The CORRUPT alarm is active: members hold different data. The affected member has the health `corrupt`, unless
    /// it does not answer or was removed.
    #[serde(rename = "CORRUPT")]
    #[strum(serialize = "CORRUPT")]
    Corrupt,
    /// The CORRUPT alarm is active, and names either no member, or so many voters that the rest are not a quorum.
    Inconsistent,
    /// A downgrade is enabled: a new member would have to be exactly one minor version lower.
    Downgrade,
    /// An election may be in progress: members report different leaders or terms, or a quorum of voters answers without
    /// a common leader.
    Election,
    /// Members disagree on the member list.
    ListsDiffer,
    /// Other processes form a separate cluster with the same id, or two processes answer as the same member.
    SecondCluster,
}

/// Whether two addresses belong to the same machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Machine {
    /// Both addresses belong to the same machine.
    Same,
    /// The addresses belong to different machines.
    Other,
    /// A host name could not be resolved, or the evidence conflicts.
    Unknown,
}

impl Observation {
    /// The member with this id.
    pub fn member(&self, id: MemberId) -> Option<&LiveMember> {
        self.members.iter().find(|member| member.id == id)
    }

    /// Whether `member` is the leader.
    pub fn leads(&self, member: &LiveMember) -> bool {
        self.leader == Some(member.id)
    }

    /// All voters, including those that are down.
    pub fn voters(&self) -> impl Iterator<Item = &LiveMember> {
        self.members.iter().filter(|member| member.role == Role::Voter)
    }

    /// Counts the voters, and those that are healthy.
    pub fn standing(&self) -> Standing {
        let healthy = self.voters().filter(|member| member.health == Health::Healthy);
        Standing { voters: self.voters().count(), healthy: healthy.count() }
    }

    /// Returns the oldest version that a member runs, or else the cluster version.
    pub(crate) fn oldest_version(&self) -> Option<Version> {
        let running = self.members.iter().filter_map(|member| member.version).min();
        running.or(self.version.filter(|version| version.minor > 0))
    }

    /// Whether the cluster has a leader and a healthy voter. That voter has served a linearizable read, which proves a
    /// quorum even if the others are unreachable.
    pub(crate) fn serves(&self) -> bool {
        self.standing().healthy > 0 && self.leader.is_some()
    }

    /// Whether the cluster accepts writes: it has a leader, a healthy voter, and no alarm.
    pub(crate) fn takes_writes(&self) -> bool {
        let alarms = [Disturbance::NoSpace, Disturbance::Corrupt, Disturbance::Inconsistent];
        self.serves() && !alarms.iter().any(|alarm| self.disturbances.contains_key(alarm))
    }

    /// Returns the ids of the unhealthy members, except learners whose health is `Behind`.
    pub(crate) fn down(&self) -> impl Iterator<Item = MemberId> {
        let members = self.members.iter();
        members.filter(|it| !matches!(it.health, Health::Healthy | Health::Behind)).map(|it| it.id)
    }

    /// The finding for this disturbance, with its evidence, if it was observed.
    pub fn disturbance(&self, what: Disturbance) -> Option<Finding> {
        self.disturbances.get(&what).map(|evidence| what.finding().detail(evidence.as_str()))
    }

    /// Describes the process that answers at a URL instead of the expected member.
    pub fn stranger(&self, url: &Url) -> String {
        let is_advertised = self.members.iter().any(|member| member.client_urls.contains(url));
        match self.strangers.get(url).and_then(|id| id.known()) {
            None => "a process that refuses our connection".to_owned(),
            Some(other) if other != self.cluster_id => {
                format!("a member of another cluster: {other}")
            }
            _ if is_advertised => "a process other than the member that advertises it".to_owned(),
            _ => "a process that is not a member of this cluster".to_owned(),
        }
    }

    /// The warning that another cluster answers at one of the URLs used to reach this cluster.
    pub(crate) fn another_cluster(&self) -> Option<Finding> {
        let others = self.strangers.iter().filter(|(_, id)| id.is_other_than(self.cluster_id));
        let others: Vec<_> =
            others.map(|(url, id)| format!("`{url}` has the cluster id {id}")).collect();
        (!others.is_empty()).then(|| {
            Code::ForeignClusterResponds
                .warning("another cluster answers too: clients that reach it get different data")
                .details(others)
                .help(
                    "if a recovery has replaced the other cluster, stop its etcd permanently; \
                     otherwise remove that URL from the file",
                )
        })
    }

    /// Whether a member has an https URL for its peers.
    pub(crate) fn has_tls_peers(&self) -> bool {
        let mut urls = self.members.iter().flat_map(|member| &member.peer_urls);
        urls.any(Url::is_https)
    }

    /// The size of the database: the largest that a member reports.
    pub fn db_size(&self) -> Option<Size> {
        self.members.iter().filter_map(|member| member.db_size).max()
    }

    /// Determines whether a member runs on the machine that these peer and client URLs point to.
    pub fn machine_at(&self, member: &LiveMember, peers: &Urls, clients: &Urls) -> Machine {
        let services = Urls::services(self.members.iter().map(|member| &member.client_urls));
        let wanted = || clients.iter().chain(peers);

        // A machine that was renumbered answers at its new address, and its etcd advertises the old one.
        let answers = member.endpoint.iter().filter(|url| !services.contains(url));
        let ran = match self.compare_hosts(wanted(), answers) {
            Machine::Same => Machine::Same,
            // Its client URLs show where it last ran, so a half-finished move is detected too.
            _ => self.compare_hosts(wanted(), &member.client_urls.without(&services)),
        };

        let listed = self.compare_hosts(peers, &member.peer_urls);
        match (ran, listed) {
            (Machine::Other, _) | (Machine::Unknown, Machine::Other) => Machine::Other,
            // Its peers cannot reach it at its listed address.
            (Machine::Same, Machine::Other) if member.health == Health::Isolated => Machine::Same,
            (Machine::Same, Machine::Other) => Machine::Unknown,
            // Correcting etcd's default peer URL (localhost) does not count as a move.
            (Machine::Unknown, Machine::Unknown)
                if !member.peer_urls.iter().all(Url::is_localhost) =>
            {
                Machine::Unknown
            }
            _ => Machine::Same,
        }
    }

    /// Determines whether two sets of URLs point to the same machine.
    pub fn compare_hosts<'u>(
        &self,
        urls: impl IntoIterator<Item = &'u Url>,
        others: impl IntoIterator<Item = &'u Url>,
    ) -> Machine {
        let (hosts, others) = (self.hosts(urls), self.hosts(others));
        if !hosts.is_disjoint(&others) {
            return Machine::Same;
        }

        let mut both = [hosts, others].into_iter();
        let is_known = both.all(|hosts| hosts.iter().any(|host| host.parse::<IpAddr>().is_ok()));
        if is_known { Machine::Other } else { Machine::Unknown }
    }

    /// Returns the URLs' host names and resolved addresses, except localhost and resolved addresses that identify no
    /// single machine.
    pub(crate) fn hosts<'u>(&self, urls: impl IntoIterator<Item = &'u Url>) -> BTreeSet<String> {
        let found = |url: &Url| self.addresses.get(&url.canonical_host()).into_iter().flatten();
        // An address at which members share a port is a load balancer or a wildcard DNS answer.
        let is_shared = |address: &String| {
            let mut ports = BTreeSet::new();
            let urls = self.members.iter().flat_map(|member| &member.peer_urls);
            let mut there = urls.filter(|url| found(url).any(|found| found == address));
            there.any(|url| !ports.insert(url.port()))
        };

        let hosts = urls.into_iter().flat_map(|url| {
            let addresses = found(url).filter(|address| !is_shared(address));
            addresses.cloned().chain([url.canonical_host()])
        });
        // On Debian, a machine's own name resolves to 127.0.1.1.
        hosts.filter(|host| !is_localhost(host)).collect()
    }

    /// The token for a cluster that is bootstrapped after this observation. It ensures that no earlier cluster had the
    /// same ids.
    pub(crate) fn bootstrap_token(&self) -> String {
        format!("{BOOTSTRAP_TOKEN}{}", self.observed_at.replace(['-', ':'], ""))
    }

    /// Reads a recorded observation, with its members in any order.
    pub fn from_json(text: &str) -> Result<Self, Finding> {
        let format = json::format_version(text).map_err(|error| invalid_recording(&error))?;
        if !json::READ_DIRECTLY.contains(&&*format) {
            let newest = json::FORMAT_VERSION;
            let reason = format!("it has format {format}, and this etcdplan reads up to {newest}");
            return Err(invalid_recording(&reason));
        }

        let mut observation: Self =
            serde_json::from_str(text).map_err(|error| invalid_recording(&error))?;
        json::FORMAT_VERSION.clone_into(&mut observation.format_version);
        observation.members.sort_by_key(|member| member.id);

        let ids: BTreeSet<_> = observation.members.iter().map(|member| member.id).collect();
        if ids.len() < observation.members.len() {
            return Err(invalid_recording(&"an id appears twice"));
        }
        if ids.len() > MEMBER_LIMIT {
            let message = format!("no cluster has more than {MEMBER_LIMIT} members");
            return Err(Code::TooManyMembers.refusal(message).help(HELP));
        }
        if let Some(leader) = observation.leader.filter(|id| observation.member(*id).is_none()) {
            return Err(invalid_recording(&format!("the leader {leader} is not a member")));
        }

        Ok(observation)
    }
}

const HELP: &str = "record the cluster again: `etcdplan observe > live.json`";

pub(crate) fn invalid_recording(reason: &dyn fmt::Display) -> Finding {
    Code::NotARecording
        .error("cannot read this as a recorded observation")
        .detail(reason)
        .help(HELP)
}

impl Disturbance {
    /// Describes the disturbance and how to resolve it.
    pub fn finding(self) -> Finding {
        match self {
            Self::NoSpace => Code::NoSpaceAlarm
                .refusal("the cluster is out of space")
                .detail("the NOSPACE alarm is active: etcd accepts no writes")
                .help(StockHint::FreeSpace)
                .help(
                    HintPremise::Goal
                        .when("to change members before you free space")
                        .run(HintFlag::AllowOutage),
                ),
            Self::Corrupt => Code::CorruptAlarm
                .refusal("members hold different data")
                .detail("the CORRUPT alarm is active")
                .help(
                    Hint::new("replace the member that the alarm names")
                        .run(HintFlag::Replace(HintMembers::NAME)),
                )
                .help(
                    Hint::when("if that member has already left the cluster")
                        .say("disarm the alarm")
                        .run(HintSubcommand::Apply),
                ),
            Self::Inconsistent => Code::CorruptAlarm
                .refusal("most voters may hold corrupt data")
                .help("find the member that differs: `etcdplan status --check-data`")
                .help(
                    Hint::new("`etcdctl alarm disarm`, and replace that member")
                        .run(HintFlag::Replace(HintMembers::NAME))
                        .next(),
                )
                .help(
                    Hint::when("if no member has the right data")
                        .say("stop all members, and restore a backup")
                        .run(HintSubcommand::Recover.with([HintFlag::Backup("FILE".into())])),
                ),
            Self::Downgrade => Code::DowngradeBlocksChange
                .refusal("a downgrade of etcd is enabled")
                .detail("a new member would have to be exactly one minor version lower")
                .help(
                    HintTask::FinishDowngrade
                        .say(
                            "first set `cluster.version` to the older version to finish the \
                             downgrade, or to the newer version to cancel it, and apply only that \
                             change",
                        )
                        .asks(HintTask::ListMembers)
                        .asks(HintTask::Apply),
                ),
            Self::Election => Code::NoAgreedLeader
                .not_yet("an election is in progress")
                .help(HintTask::Repeat.say(
                    "try again: an election takes 2 s, or longer with a larger \
                     `--election-timeout`",
                ))
                .help(
                    "if the election does not end, check the members' network, clocks and \
                     certificates",
                ),
            Self::ListsDiffer => Code::MemberListsDisagree
                .not_yet("members disagree on the member list")
                .help("wait until they agree")
                .help(
                    "if they keep disagreeing during an upgrade to 3.6: set \
                     `cluster.version` back, and apply the file",
                )
                .help(
                    Hint::new(
                        "if a member still lists removed members after that: stop its etcd, and \
                         replace it with `--replace NAME`",
                    )
                    .changes_flags(),
                ),
            Self::SecondCluster => Code::SplitBrain
                .refusal("two clusters have the same id")
                .detail(
                    "one of the clusters was split off by `--force-new-cluster`, or was \
                     restarted on old data",
                )
                .help(
                    "decide which cluster to keep, and permanently stop every process of \
                     the other cluster",
                ),
        }
    }
}

impl From<AlarmKind> for Disturbance {
    fn from(alarm: AlarmKind) -> Self {
        match alarm {
            AlarmKind::NoSpace => Self::NoSpace,
            AlarmKind::Corrupt => Self::Corrupt,
        }
    }
}

impl LiveMember {
    /// The explanation of why the member is not healthy.
    pub(crate) fn reason_text(&self) -> Option<Text> {
        self.reason.as_ref().map(|reason| reason.text().clone())
    }

    /// Whether a peer that started on a copy of this member's data has overwritten this member's name and client URLs.
    /// Only a restart of this member publishes the correct ones again.
    pub(crate) fn is_impersonated(&self, members: &[Self]) -> bool {
        let is_at_home = |member: &Self| member.client_urls.shares_host(&member.peer_urls);
        let is_twin = |it: &&Self| it.name == self.name && it.client_urls == self.client_urls;
        !is_at_home(self) && members.iter().filter(is_twin).any(is_at_home)
    }

    /// Whether the answer for this member came from a peer that runs on a copy of its data.
    pub(crate) fn answers_as_copy(&self, members: &[Self]) -> bool {
        self.is_impersonated(members)
            && self.endpoint.iter().any(|url| self.client_urls.contains(url))
    }

    /// Whether the member counts as dead only because it sends nothing to the leader. It can be replaced, but it may be
    /// running behind a broken network, so its data is never deleted or moved.
    pub(crate) fn is_silent(&self) -> bool {
        self.health == Health::Dead && self.connected
    }

    /// Whether the member appears to be running, although it does not answer.
    pub(crate) fn is_heard_of(&self) -> bool {
        self.connected && !self.is_silent()
    }
}

impl fmt::Display for LiveMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => f.pad(name),
            None => f.pad(&self.id.to_string()),
        }
    }
}
