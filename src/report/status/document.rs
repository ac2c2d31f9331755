//! A cluster's status as JSON.

use serde::Serialize;
use strum::{Display, EnumIter};

use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::base::url::{Url, Urls};
use crate::base::version::Version;
use crate::model::cluster::member::{ClusterId, Health, MemberId, Name, Role};
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::quorum::Standing;
use crate::model::evidence::comparison::Agreement;
use crate::model::record::last_change::ApplyOutcome;
use crate::report::status::certificates::CertificateStatus;
use crate::report::status::hosts::HostStatus;
use crate::report::{ClusterStatus, OUTPUT_VERSION};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct StatusDocument<'s> {
    format_version: &'static str,
    #[serde(rename = "clusterID")]
    cluster_id: ClusterId,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster_name: Option<&'s str>,
    cluster_version: Option<Version>,
    observed_at: &'s str,
    standing: Standing,
    #[serde(rename = "leaderID")]
    leader_id: Option<MemberId>,
    members: Vec<MemberStatus<'s>>,
    disturbances: Vec<&'s Finding>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    findings: &'s [Finding],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    warnings: &'s [Finding],
    #[serde(skip_serializing_if = "Option::is_none")]
    verified: Option<&'s Agreement>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    hosts: &'s [HostStatus],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    certificates: Vec<CertificateStatus<'s>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_apply: Option<LastApplyStatus<'s>>,
}

#[derive(Serialize)]
struct LastApplyStatus<'s> {
    #[serde(rename = "planID")]
    plan_id: &'s Text,
    by: &'s Text,
    finished: bool,
    #[serde(flatten)]
    outcome: &'s ApplyOutcome,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct MemberStatus<'s> {
    id: MemberId,
    name: Option<&'s Name>,
    role: Role,
    leader: bool,
    health: CoarseHealth,
    reasons: Vec<Text>,
    version: Option<Version>,
    db_size_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    db_size_in_use_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    quota_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<u64>,
    lag: Option<u64>,
    endpoint: Option<&'s Url>,
    #[serde(rename = "clientURLs")]
    client_urls: &'s Urls,
    #[serde(rename = "peerURLs")]
    peer_urls: &'s Urls,
}

/// A member's health, reduced to the four values that scripts and alerts match on.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Display, EnumIter)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub(super) enum CoarseHealth {
    Healthy,
    Dead,
    /// The member may be running, but cannot be counted on.
    Unknown,
    Unstarted,
}

impl From<&LiveMember> for CoarseHealth {
    fn from(member: &LiveMember) -> Self {
        match member.health {
            Health::Healthy => Self::Healthy,
            // A learner that only has to catch up.
            Health::Behind if member.reason.is_none() => Self::Healthy,
            Health::Unstarted => Self::Unstarted,
            health if health.may_run() => Self::Unknown,
            _ => Self::Dead,
        }
    }
}

impl ClusterStatus {
    /// Returns the document that `status --format json` prints.
    pub(crate) fn document(&self) -> impl Serialize {
        let live = &self.live;
        let members = live.members.iter().map(|member| MemberStatus {
            id: member.id,
            name: member.name.as_ref(),
            role: member.role,
            leader: live.leads(member),
            health: member.into(),
            reasons: member.reason_text().into_iter().collect(),
            version: member.version,
            db_size_bytes: member.db_size.map(|size| size.0),
            db_size_in_use_bytes: self.databases.get(member).map(|database| database.in_use.0),
            quota_bytes: member.quota.map(|quota| quota.0),
            revision: self.databases.get(member).map(|database| database.revision),
            lag: member.lag,
            endpoint: member.endpoint.as_ref(),
            client_urls: &member.client_urls,
            peer_urls: &member.peer_urls,
        });

        StatusDocument {
            format_version: OUTPUT_VERSION,
            cluster_id: live.cluster_id,
            cluster_name: self.name.as_deref(),
            cluster_version: live.version,
            observed_at: &live.observed_at,
            standing: live.standing(),
            leader_id: live.leader,
            members: members.collect(),
            disturbances: self.disturbances().collect(),
            hosts: &self.hosts,
            certificates: self.listed_certificates(),
            last_apply: live.last_apply.as_ref().map(|last| LastApplyStatus {
                plan_id: &last.plan_id,
                by: &last.by,
                finished: last.finished,
                outcome: &self.last_outcome,
            }),
            findings: &self.findings,
            warnings: &self.warnings,
            verified: self
                .verification
                .as_ref()
                .and_then(|verification| verification.agreement.as_ref()),
        }
    }

    /// Returns the findings other than those about the quorum or a member's health, which have their own fields.
    pub(super) fn disturbances(&self) -> impl Iterator<Item = &Finding> {
        const ABOUT_HEALTH: &[Code] = &[
            Code::QuorumLost,
            Code::QuorumUnreachable,
            Code::VotersPartitioned,
            Code::MemberUnhealthy,
            Code::ClusterOverloaded,
        ];
        self.findings.iter().filter(|finding| !finding.is_any_of(ABOUT_HEALTH))
    }
}
