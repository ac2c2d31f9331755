//! What `status --hosts` adds: how each member is installed.

use serde::Serialize;

use crate::base::amount::Size;
use crate::base::finding::Finding;
use crate::base::version::Version;
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::certificates::WARNING_DAYS;
use crate::model::evidence::hosts::{FileState, HostFacts, MemberSite, MemberSites, unchecked};
use crate::report::{Cell, Report, Row, Section, SectionKind, Sign, code};

const DAY: i64 = 24 * 60 * 60;

/// The status of one member's host. Values that could not be read are `None`.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HostStatus {
    member: String,
    #[serde(rename = "memberID")]
    member_id: Option<MemberId>,
    host: String,
    /// The name of etcd's supervisor, such as its systemd unit or the path of its manifest.
    supervisor: Option<String>,
    /// Whether a process has the member's data open.
    is_running: Option<bool>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_crash_looping: bool,
    installed_version: Option<Version>,
    data_dir: Option<String>,
    free_bytes: Option<u64>,
    /// The number of days until the first of the host's certificates expires.
    certificate_days: Option<i64>,
    /// Why the host could not be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<Finding>,
}

impl HostStatus {
    pub(super) fn all(live: &Observation, hosts: &MemberSites) -> Vec<Self> {
        let members =
            live.members.iter().filter_map(|member| Some((member, hosts.of_member(member.id)?)));
        let mut all: Vec<_> =
            members.map(|(member, site)| Self::new(member.to_string(), site)).collect();
        all.sort_by_key(|status| (status.member.len(), status.member.clone()));
        all
    }

    /// Returns the status of each host in the topology file, for a cluster that does not answer.
    pub(crate) fn of_entries(hosts: &MemberSites) -> Vec<Self> {
        let status = |site: &MemberSite| Some(Self::new(site.entry.as_ref()?.to_string(), site));
        hosts.0.iter().filter_map(status).collect()
    }

    pub(crate) fn warnings(hosts: &[Self]) -> Vec<Finding> {
        hosts.iter().filter_map(|host| host.failure.clone()).collect()
    }

    /// The report of a cluster that does not answer.
    pub(crate) fn report(hosts: &[Self]) -> Report {
        let reached = hosts.iter().filter(|host| host.failure.is_none()).count();
        let running = hosts.iter().filter(|host| host.is_running == Some(true)).count();
        Report {
            subject: "No members are responding".into(),
            facts: Vec::new(),
            headline: format!("Hosts seen: {reached}, with a running etcd: {running}.").into(),
            notes: Vec::new(),
            findings: Vec::new(),
            sections: Vec::from_iter(section(hosts)),
        }
    }

    fn new(member: String, site: &MemberSite) -> Self {
        let unseen =
            Self { member, member_id: site.member_id, host: site.host.clone(), ..Self::default() };
        match site.facts() {
            Ok(facts) => Self {
                supervisor: facts.supervisor.name().map(str::to_owned),
                is_running: Some(facts.process.is_some()),
                is_crash_looping: facts.crash_loop().is_some(),
                installed_version: facts.readiness.version,
                data_dir: (!facts.data.is_guess).then(|| facts.data.path.clone()),
                free_bytes: facts.readiness.free_kib.map(|free| free * 1024),
                certificate_days: certificate_days(facts),
                ..unseen
            },
            Err(why) => Self { failure: Some(unchecked(why)), ..unseen },
        }
    }
}

pub(super) fn section(hosts: &[HostStatus]) -> Option<Section> {
    let rows = hosts.iter().map(|status| {
        let supervisor = match status.supervisor.as_deref() {
            Some(manifest) if manifest.starts_with('/') => "static pod".to_owned(),
            Some(unit) => code(unit),
            None if status.failure.is_some() => "not seen".to_owned(),
            None => "unknown".to_owned(),
        };
        let state = match status.is_running {
            _ if status.is_crash_looping => ", crash loop",
            Some(false) => ", etcd is down",
            _ => "",
        };

        let is_alarming = status.certificate_days.is_some_and(|days| days < WARNING_DAYS);
        let cells = [
            code(&status.member).into(),
            code(&status.host).into(),
            format!("{supervisor}{state}").into(),
            Cell::or_dash(status.installed_version),
            Cell::or_dash(status.free_bytes.map(Size)),
            Cell { is_alarming, ..Cell::or_dash(status.certificate_days) },
        ];
        Row::new(Sign::Same, cells)
    });

    let numbers = ["installed", "disk free", "cert days left"];
    let table = Section::table("Hosts", &["member", "host", "supervisor"], &numbers, rows);
    Section { kind: SectionKind::Labeled, ..table }.unless_empty()
}

fn certificate_days(facts: &HostFacts) -> Option<i64> {
    let ends = facts.readiness.files.values().filter_map(|file| match file {
        FileState::Certificate(certificate) => Some(certificate.expires),
        _ => None,
    });
    Some((ends.min()? - facts.readiness.time?).div_euclid(DAY))
}
