//! The state of a cluster.

mod certificates;
mod databases;
mod document;
mod down;
mod fleet;
mod hosts;
mod metrics;

use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{HintPremise, HintSubcommand};
use crate::base::text::Text;
use crate::diagnosis::outage::{HostVerdict, Incident};
use crate::diagnosis::unfinished::UnfinishedApply;
use crate::model::access::clients::{ClientStanding, ListedClient};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::certificates::Certificates;
use crate::model::evidence::comparison::{Comparison, Verification};
use crate::model::evidence::databases::{Databases, nearly_full};
use crate::model::evidence::hosts::MemberSites;
use crate::model::evidence::links::BrokenLink;
use crate::model::evidence::recording::{Evidence, Recording};
use crate::model::record::intent::Intent;
use crate::model::record::last_change::ApplyOutcome;
use crate::model::topology::{Topology, TopologyFile};
use crate::plan::step_safety::{troubles, unfinished_apply};
use crate::planner::advice::HintChecker;
use crate::planner::request::PlanRequest;
use crate::report::members::state;
use crate::report::{Cell, Report, Row, Section, Sign, code};

pub(super) use down::by_cause;
use down::{down, is_down};
pub(crate) use fleet::FleetClusterStatus;
pub(crate) use hosts::HostStatus;

/// The status report of a live cluster. `cluster` is its name, or else its id. The cluster is healthy if the
/// report has no findings.
pub fn status(live: &Observation, cluster: &str) -> Report {
    ClusterStatus { warnings: Vec::new(), ..ClusterStatus::new(live.clone(), Some(cluster)) }
        .report()
}

/// A live cluster and its problems. Every output format of `status` and the exit code are derived from it.
#[derive(Debug, Default)]
pub struct ClusterStatus {
    pub live: Observation,
    /// The cluster's name in the topology file.
    name: Option<String>,
    /// The cluster's problems. Empty if the cluster is healthy.
    pub findings: Vec<Finding>,
    /// The findings that do not make the cluster unhealthy, such as an expiring certificate or an unfinished apply.
    pub warnings: Vec<Finding>,
    pub data: Comparison,
    /// The result of `--check-data`, or `None` without that flag.
    pub verification: Option<Verification>,
    databases: Databases,
    pub broken_links: Vec<BrokenLink>,
    pub certificates: Certificates,
    /// The applications in the file's `clients`.
    clients: Vec<ClientStanding>,
    pub last_outcome: ApplyOutcome,
    /// What the last apply set out to do, if it has not finished.
    pub intent: Option<Intent>,
    /// The status of each member's host. Empty without `--hosts`.
    pub hosts: Vec<HostStatus>,
}

impl ClusterStatus {
    pub(crate) fn new(live: Observation, name: Option<&str>) -> Self {
        Self {
            findings: problems(&live),
            warnings: nearly_full(&live).into_iter().chain(live.another_cluster()).collect(),
            live,
            name: name.map(str::to_owned),
            ..Self::default()
        }
    }

    /// Adds the result of comparing the members' data, with an error if it has diverged.
    pub(crate) fn compared(mut self, data: Comparison) -> Self {
        if let Some(divergence) = data.by_majority() {
            let finding = divergence.finding(&self.live);
            self.findings.insert(0, finding.into_error());
        }
        Self { data, ..self }
    }

    /// Adds the result of `--check-data`, which compares the hashes of the voters' data.
    pub(crate) fn verified(self, verification: Verification) -> Self {
        let status = self.compared(verification.comparison.clone());
        Self { verification: Some(verification), ..status }
    }

    pub(crate) fn with_databases(self, databases: Databases) -> Self {
        Self { databases, ..self }
    }

    /// Adds the certificates in use and any warnings about them. Those warnings do not mark the cluster as unhealthy.
    pub(crate) fn with_certificates(mut self, certificates: Certificates) -> Self {
        self.warnings.extend(certificates.warnings(&self.live));
        Self { certificates, ..self }
    }

    /// Judges the file's listed clients by the certificates that were added. Their warnings leave the cluster healthy.
    pub(crate) fn with_clients(mut self, file: Option<&Topology>) -> Self {
        let listed = file.into_iter().flat_map(ListedClient::all);
        self.clients =
            listed.map(|client| client.standing(&self.live, &self.certificates)).collect();
        self.warnings.extend(self.clients.iter().filter_map(|client| client.warning.clone()));
        self
    }

    /// Recomputes the certificate warnings for the given time, instead of this machine's clock.
    pub(crate) fn judge_certificates_at(&mut self, time: String) {
        let by_own_clock = self.certificates.warnings(&self.live);
        self.warnings.retain(|warning| !by_own_clock.contains(warning));
        let then = Observation { observed_at: time, ..self.live.clone() };
        self.warnings.extend(self.certificates.warnings(&then));
    }

    /// Reports problems that were seen before `doctor`'s measurement window, but are gone now.
    ///
    /// A member that keeps crashing is up at times. The hints for those problems no longer apply, and are dropped.
    pub(crate) fn add_problems_before_window(&mut self, before: &Observation) {
        let mut past = troubles(before);
        past.retain(|then| self.findings.iter().all(|now| now.code != then.code));
        let is_back =
            |then: &&LiveMember| is_down(then) && !self.live.member(then.id).is_some_and(is_down);
        past.extend(before.members.iter().filter(is_back).map(|member| down(before, member)));
        if past.is_empty() {
            return;
        }

        let finding = Code::HealthChangedDuringCheck
            .problem("the cluster's health has changed during the window")
            .details(past.iter().map(|then| format!("before it: {}", then.message.as_str())))
            .help(HintPremise::Later.say(
                "check etcd's log to see whether a member keeps crashing, and run this command \
                 again",
            ));
        self.findings.push(finding);
    }

    /// Returns the evidence in this status, in the form that the planner takes.
    pub(crate) fn evidence(&self) -> Evidence {
        Evidence {
            data: self.data.clone(),
            databases: self.databases.clone(),
            certificates: self.certificates.clone(),
            broken_links: self.broken_links.clone(),
            intent: self.intent.clone(),
            ..Evidence::default()
        }
    }

    pub(super) fn recording(&self, hosts: Option<MemberSites>) -> Recording {
        let evidence = Evidence { hosts, ..self.evidence() }.without_record();
        Recording { live: self.live.clone(), evidence }
    }

    /// Checks each command in the hints by planning it, including the hints for risks found on the hosts.
    pub(crate) fn check_advice(
        &mut self,
        file: &TopologyFile,
        hosts: Option<(MemberSites, &mut HostVerdict)>,
    ) {
        let (hosts, verdict) = hosts.unzip();
        let recording = self.recording(hosts);
        let (incidents, risks) = verdict.map(|it| (it.incidents.as_slice(), &mut it.risks)).unzip();
        let lists = [&mut self.findings, &mut self.warnings].into_iter().chain(risks);
        check_advice(lists, file, &recording, incidents.unwrap_or_default());
    }

    /// Adds the status of each member's host.
    pub(crate) fn with_hosts(self, hosts: &MemberSites) -> Self {
        Self { hosts: HostStatus::all(&self.live, hosts), ..self }
    }

    /// Replaces the generic findings about members that are down with the causes found on the hosts. Also drops the
    /// generic hints for a lost quorum, so that only one remedy remains.
    pub(crate) fn explain(&mut self, verdict: &HostVerdict, severity: Severity) {
        if verdict.incidents.is_empty() {
            return;
        }

        let live = &self.live;
        let explained = verdict.explained.iter().filter_map(|id| live.member(*id));
        let mut guesses: Vec<_> = explained.clone().map(|member| down(live, member)).collect();
        let is_explained = |url| explained.clone().any(|member| member.client_urls.contains(url));
        if live.strangers.keys().all(is_explained) {
            guesses.extend(live.another_cluster());
        }
        for found in [&mut self.findings, &mut self.warnings] {
            found.retain(|finding| !guesses.contains(finding));
        }

        for finding in self.findings.iter_mut().filter(|it| it.is_any_of(Code::NO_QUORUM)) {
            finding.help.clear();
        }

        let causes = verdict.incidents.iter().map(|it| Finding { severity, ..it.finding.clone() });
        self.findings.extend(causes);
    }

    /// Drops the generic hints for members that an unfinished apply must bring back or remove, and the warning about
    /// differences from the file. The other hints must not undo that apply.
    pub(crate) fn defer_to(&mut self, apply: &UnfinishedApply) {
        if !apply.exists() {
            return;
        }

        for member in &self.live.members {
            let is_decided =
                apply.work.takes_care_of(member) || apply.decides_for(member.name.as_slice());
            let guess = down(&self.live, member);
            for finding in self.findings.iter_mut().filter(|it| it.is_same_as(&guess)) {
                // The further details are about the commands, as planned with the operator's file.
                if is_decided || apply.work.file_lacks_change() {
                    finding.details.clone_from(&guess.details);
                }
                finding.help.retain(|help| !is_decided || help.runs(HintSubcommand::Doctor));
            }
        }

        for finding in self.findings.iter_mut().chain(&mut self.warnings) {
            apply.require_its_file(finding);
        }
        self.warnings.retain(|warning| !warning.is(Code::MembersDifferFromFile));
    }

    pub(crate) fn add_unfinished(&mut self, apply: &UnfinishedApply) {
        self.defer_to(apply);
        let found =
            if apply.work.affects_clients() { &mut self.findings } else { &mut self.warnings };
        let is_restore = apply.work.restore_stage().is_some();
        apply.report_in(found, if is_restore { Severity::Error } else { Severity::Warning });
    }

    pub(crate) fn report(&self) -> Report {
        let (live, findings) = (&self.live, by_cause(&self.live, &self.findings));
        let cluster = &self.name.clone().unwrap_or_else(|| live.cluster_id.to_string());
        let facts = [
            ("cluster", cluster.into()),
            ("id", live.cluster_id.into()),
            ("seen", (&live.observed_at).into()),
        ];

        let is_new =
            |it: &Finding| findings.iter().chain(&self.warnings).all(|own| own.code != it.code);
        let unfinished =
            unfinished_apply(live).filter(is_new).map(|apply| apply.message).into_iter();
        let strangers = live.strangers.keys();
        let strangers =
            strangers.map(|url| format!("{} leads to {}.", code(url), live.stranger(url)).into());
        let verdict =
            self.verification.as_ref().map(|verification| verification.verdict(live).into());

        let mut sorted: Vec<_> = live.members.iter().collect();
        // As in a plan: m2 before m10.
        sorted.sort_by_cached_key(|member| (member.to_string().len(), member.to_string()));
        let more = [databases::section(&sorted, &self.databases), hosts::section(&self.hosts)];

        Report {
            subject: subject(cluster, &findings),
            facts: facts.into(),
            headline: format!("{}.", live.standing()).into(),
            notes: unfinished.chain(strangers).chain(verdict.or(self.data.limit())).collect(),
            findings: [findings, self.warnings.clone()].concat(),
            sections: [members(live, &sorted)]
                .into_iter()
                .chain(more.into_iter().flatten())
                .collect(),
        }
    }
}

/// Checks the commands in the findings' hints by planning them. Skips incidents, whose remedies were already planned
/// for the hosts as they will be after the repairs.
pub(super) fn check_advice<'f>(
    lists: impl IntoIterator<Item = &'f mut Vec<Finding>>,
    file: &TopologyFile,
    recording: &Recording,
    incidents: &[Incident],
) {
    let request = &PlanRequest::without_flags(file);
    let advisor = HintChecker { file, recording, request, is_refused: false };
    for findings in lists {
        advisor.check(findings, |finding| {
            !finding.is_among(incidents.iter().map(|incident| &incident.finding))
        });
    }
}

/// Returns the problems of the cluster as a whole, and then a finding for each member that is down.
pub(super) fn problems(live: &Observation) -> Vec<Finding> {
    let troubles = troubles(live).into_iter();
    let troubles = troubles.map(Finding::into_error);
    let members = live.members.iter().filter(|member| is_down(member));
    troubles.chain(members.map(|member| down(live, member))).collect()
}

/// Returns a report's first line: the cluster's name and its most severe problems.
pub(super) fn subject(cluster: &str, problems: &[Finding]) -> Text {
    let is_worst = |finding: &&Finding| {
        problems.first().is_some_and(|first| first.severity == finding.severity)
    };
    let problems: Vec<_> =
        problems.iter().filter(is_worst).map(|finding| finding.message.as_str()).collect();
    let colon = if problems.is_empty() { "" } else { ": " };
    (code(cluster) + colon + &problems.join("; ")).into()
}

fn members(live: &Observation, members: &[&LiveMember]) -> Section {
    let rows = members.iter().map(|member| {
        let urls: Vec<_> = member.client_urls.iter().map(code).collect();
        let cells = [
            code(member).into(),
            urls.join(", ").into(),
            state(live, member),
            Cell::or_dash(member.version),
            Cell::or_dash(member.db_size),
            Cell::or_dash(member.lag),
        ];
        Row::new(Sign::Same, cells)
    });

    let numbers = ["etcd", "database", "behind"];
    Section::table("Members", &["member", "client URL", "state"], &numbers, rows)
}
