//! A plan of format 1: its fields, and the check that nobody has edited it.

use std::fmt::Display;

use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding, Location, Severity};
use crate::base::help::Hint;
use crate::base::json;
use crate::base::text::Text;
use crate::base::url::Urls;
use crate::base::version::Version;
use crate::model::cluster::member::{ClusterId, MemberId, Name, Role};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::quorum::Standing;
use crate::model::topology::Cluster;
use crate::model::topology::file::Source;
use crate::plan::{Performer, Summary};
use crate::report::format1::recording::{Format1Disturbance, add_disturbances};

pub(super) const HELP: &str = "make the plan again: `etcdplan plan -f FILE -o PLAN`";

/// A plan of format 1.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Format1Plan {
    /// The whole plan as raw JSON.
    #[serde(skip)]
    pub(super) json: Value,
    #[serde(rename = "planID")]
    pub(super) plan_id: String,
    pub(super) created_at: String,
    pub(super) source: Source,
    pub(super) topology: Value,
    pub(super) cluster: Cluster,
    base: Format1Base,
    overrides: Vec<Format1Override>,
    pub(super) applyable: bool,
    pub(super) summary: Summary,
    pub(super) changes: Vec<Format1Change>,
    pub(super) steps: Vec<Format1Step>,
    #[serde(default)]
    pub(super) zones: Vec<Format1Zone>,
    pub(super) clients: Format1Clients,
    refusals: Vec<Format1Finding>,
    diagnostics: Vec<Format1Finding>,
    pub(super) recovery: Option<Format1Recovery>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Format1Base {
    members: Vec<BaseMember>,
    version: Option<Version>,
    db_size: Option<Size>,
    disturbances: Vec<Format1Disturbance>,
}

#[derive(Debug, Deserialize)]
struct BaseMember {
    leader: bool,
    #[serde(flatten)]
    live: LiveMember,
}

#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Format1Override {
    AllowOutage,
}

#[derive(Debug, Deserialize)]
pub(super) struct Format1Change {
    pub(super) member: Name,
    pub(super) action: String,
    pub(super) reason: String,
    pub(super) before: Option<ChangedMember>,
    pub(super) after: Option<ChangedMember>,
}

#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(super) struct ChangedMember {
    pub(super) name: Option<Name>,
    #[serde(rename = "peerURLs")]
    pub(super) peer_urls: Urls,
    #[serde(rename = "clientURLs")]
    pub(super) client_urls: Urls,
    pub(super) role: Role,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Format1Step {
    pub(super) id: StepId,
    pub(super) kind: Format1StepKind,
    pub(super) member: Name,
    #[serde(rename = "memberID")]
    pub(super) member_id: Option<MemberId>,
    pub(super) parameters: Format1StepParameters,
    pub(super) depends_on: Vec<Format1Dependency>,
    pub(super) reason: Text,
    pub(super) by: Performer,
    pub(super) before: Standing,
    pub(super) lowest: Standing,
    pub(super) after: Standing,
}

/// A step's number, written `s1`.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct StepId(pub(super) usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, strum::IntoStaticStr)]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "camelCase")]
pub(super) enum Format1StepKind {
    AddLearner,
    Start,
    Promote,
    MoveLeader,
    #[serde(rename = "updatePeerURLs")]
    #[strum(serialize = "updatePeerURLs")]
    UpdatePeerUrls,
    MoveData,
    Stop,
    Restart,
    Remove,
    Wipe,
    Backup,
    PutAside,
    Restore,
    ForceNew,
    Relay,
    EndRelay,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Format1StepParameters {
    #[serde(rename = "peerURLs")]
    pub(super) peer_urls: Urls,
    pub(super) to: Option<Successor>,
    pub(super) version: Option<Version>,
    /// When the member's process had started, as the plan saw it.
    started_before: Option<u64>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Successor {
    pub(super) member: Name,
}

#[derive(Debug, Deserialize)]
pub(super) struct Format1Dependency {
    pub(super) step: StepId,
    pub(super) why: String,
}

/// How many more voters the cluster could lose if this whole zone failed: before, during and after the plan's steps.
#[derive(Debug, Deserialize)]
pub(super) struct Format1Zone {
    #[serde(rename = "zone")]
    pub(super) name: String,
    pub(super) now: i64,
    pub(super) steps: Vec<i64>,
    pub(super) end: i64,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Format1Clients {
    pub(super) before: Urls,
    pub(super) after: Urls,
    pub(super) cut_off_after: Option<StepId>,
}

/// A refusal or a warning.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Format1Finding {
    code: Text,
    message: Text,
    details: Vec<Text>,
    #[serde(default)]
    ways_out: Vec<Hint>,
    #[serde(default)]
    steps: Vec<StepId>,
    line: Option<usize>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Format1Recovery {
    pub(super) way: String,
    pub(super) reason: String,
    pub(super) lost: Vec<Name>,
    pub(super) survivors: Vec<Format1Survivor>,
    /// Descriptions of the data that may be missing after the recovery.
    pub(super) missing: Vec<String>,
    #[serde(rename = "rebirth")]
    pub(super) new_cluster: Option<NewCluster>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Format1Survivor {
    pub(super) name: Name,
    pub(super) last: Format1LogEnd,
    pub(super) running: bool,
}

#[derive(Debug, Deserialize)]
pub(super) struct Format1LogEnd {
    pub(super) term: u64,
    pub(super) index: u64,
}

#[derive(Debug, Deserialize)]
pub(super) struct NewCluster {
    pub(super) from: Format1RestoreSource,
    #[serde(rename = "clusterID")]
    pub(super) id: ClusterId,
    /// The suffix that is appended to the names of the old data directories.
    pub(super) aside: String,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Format1RestoreSource {
    Member(Name),
    Backup { path: String, sha256: String },
}

impl Format1Plan {
    /// Parses a plan of format 1. Fails if its id shows that it was edited.
    pub(crate) fn from_json(text: &str) -> Result<Self, Finding> {
        let json: Value = json::read(text).map_err(unreadable)?;
        if json.get("plans").is_some() {
            return Err(unreadable("it holds several plans: `jq '.plans[0]'` prints the first"));
        }
        if json.get("planID").is_some_and(|id| *id != digest(&json)) {
            let message = "the plan was changed after it was made";
            return Err(Code::PlanEdited.error(message).help(HELP));
        }

        Self::unchecked(text)
    }

    /// Parses the format 1 plan in a journal, and checks its id where possible.
    ///
    /// The check is skipped for a recovery's second journal, in the new cluster, which has the id of the whole plan but
    /// only the steps that were left.
    pub(crate) fn from_journal(text: &str) -> Result<Self, Finding> {
        let plan = Self::unchecked(text)?;
        if plan.is_rest_of_recovery() { Ok(plan) } else { Self::from_json(text) }
    }

    /// Parses a plan without checking its id.
    fn unchecked(text: &str) -> Result<Self, Finding> {
        let plan: Self = serde_json::from_str(text).map_err(unreadable)?;
        Ok(Self { json: json::read(text).map_err(unreadable)?, ..plan })
    }

    pub(super) fn is_rest_of_recovery(&self) -> bool {
        self.steps.first().is_some_and(|step| step.id.0 > 1)
    }

    /// Reconstructs the observation that the plan was made from.
    pub(super) fn observation(&self) -> Observation {
        let Format1Base { members, version, db_size, disturbances } = &self.base;
        let member = |BaseMember { live, .. }: &BaseMember| {
            let mut steps = self.steps.iter().filter(|step| step.member_id == Some(live.id));
            let started_at = steps.find_map(|step| step.parameters.started_before);
            LiveMember { started_at, db_size: *db_size, ..live.clone() }
        };

        let mut live = Observation {
            format_version: json::FORMAT_VERSION.to_owned(),
            observed_at: self.created_at.clone(),
            cluster_id: self.cluster.id.unwrap_or_default(),
            version: *version,
            // A plan of format 1 has no raft index, and only later releases record an apply. The plan counts as older
            // than every recorded apply, so that it cannot undo one.
            raft_index: Some(0),
            members: members.iter().map(member).collect(),
            leader: members.iter().find(|member| member.leader).map(|member| member.live.id),
            ..Observation::default()
        };
        add_disturbances(&mut live, disturbances);
        live
    }

    pub(super) fn allows_outage(&self) -> bool {
        self.overrides.contains(&Format1Override::AllowOutage)
    }

    /// Returns the plan's refusals, followed by its warnings.
    pub(super) fn findings(&self) -> Vec<Finding> {
        let file = &self.source.file;
        let refusals = self.refusals.iter().map(|refusal| refusal.finding(Severity::Refusal, file));
        let warnings =
            self.diagnostics.iter().map(|warning| warning.finding(Severity::Warning, file));
        refusals.chain(warnings).collect()
    }
}

impl Format1Finding {
    fn finding(&self, severity: Severity, file: &str) -> Finding {
        let at = |line| Location { line, ..Location::new(&file.into(), &"".into(), 0..0) };
        let steps: Vec<_> = self.steps.iter().map(|step| step.0.to_string()).collect();
        let steps = (!steps.is_empty()).then(|| format!("steps: {}", steps.join(", ")).into());
        Finding {
            severity,
            code: self.code.as_str().to_owned().into(),
            message: self.message.clone(),
            details: self.details.iter().cloned().chain(steps).collect(),
            help: self.ways_out.clone(),
            at: self.line.map(at).into_iter().collect(),
            deferred: None,
        }
    }
}

impl TryFrom<String> for StepId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let number = text.strip_prefix('s').and_then(|digits| digits.parse().ok());
        number.map(Self).ok_or("expected a step such as `s1`")
    }
}

/// The id of a plan: a digest of its compact JSON with sorted keys, without the id and the time.
fn digest(plan: &Value) -> String {
    let mut content = plan.clone();
    if let Some(fields) = content.as_object_mut() {
        fields.retain(|name, _| name != "planID" && name != "createdAt");
    }
    content.sort_all_objects();
    let start = Sha256::digest(content.to_string()).first_chunk().copied().unwrap_or_default();
    format!("{:016x}", u64::from_be_bytes(start))
}

fn unreadable(reason: impl Display) -> Finding {
    Code::NotAPlan.error("cannot read this as a saved plan").detail(reason).help(HELP)
}
