//! The output of `doctor`: the findings, then the measurements, then what could not be measured.

mod page;
mod tables;

use std::collections::BTreeSet;

use serde::Serialize;

use crate::base::amount::now;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintOrder, HintSubcommand};
use crate::base::text::Text;
use crate::base::version::unknown;
use crate::diagnosis::outage::{HostEvidence, HostVerdict, Incident};
use crate::diagnosis::unfinished::UnfinishedApply;
use crate::diagnosis::{diagnose, needs_action};
use crate::model::cluster::member::{ClusterId, Health, MemberId};
use crate::model::cluster::observation::Observation;
use crate::model::cluster::quorum::Standing;
use crate::model::evidence::examination::{Examination, NotMeasured};
use crate::model::evidence::versions;
use crate::model::topology::{Topology, TopologyFile};
use crate::plan::step_safety::known_bugs_of;
use crate::report::aligned::bare;
use crate::report::status::{by_cause, check_advice};
use crate::report::text::{self, CAUTION, PLAIN, STRONG, paint, paragraph};
use crate::report::{ClusterStatus, Depth, OUTPUT_VERSION, code, counted};

/// The height of a small terminal, in lines. Longer output repeats its headline at the end.
const SCREEN: usize = 40;

/// The length, in lines, above which an outage report omits unrelated notes. It leaves one of 15 lines for the notice
/// about which client certificate is used.
const OUTAGE_LINES: usize = 14;

/// The result of `doctor`: measurements and findings. Every output format and the exit code are derived from it.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DoctorReport {
    format_version: &'static str,
    /// The name of the cluster, its id, or the backup's file.
    #[serde(skip)]
    subject: Text,
    #[serde(rename = "clusterID")]
    cluster_id: Option<ClusterId>,
    observed_at: String,
    /// The problems that need action, worst first.
    pub findings: Vec<Finding>,
    /// The notes, which need no action.
    pub warnings: Vec<Finding>,

    /// The incidents that explain why members are down. Each also has an entry in `findings`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    causes: Vec<Incident>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hosts: Option<HostEvidence>,
    /// The voter counts, or `None` without an observation, as for a backup or if no member answers.
    #[serde(skip)]
    standing: Option<Standing>,
    /// The connection errors, if no member answers.
    #[serde(skip)]
    pub unanswered: Option<Vec<Finding>>,
    #[serde(flatten)]
    examination: Examination,
}

/// Returns a preliminary summary of one observation, or `None` if all members are healthy. It gives no advice, because
/// a member that has not answered may only be slow.
pub(crate) fn first_verdict(live: &Observation) -> Option<Text> {
    let standing @ Standing { voters, healthy } = live.standing();
    let answering = live.voters().filter(|voter| voter.endpoint.is_some()).count();
    let may_elect = !standing.has_quorum() && answering >= standing.quorum();

    let mut states = BTreeSet::new();
    for member in &live.members {
        states.extend(match member.health {
            Health::Healthy => None,
            Health::Unstarted => Some(format!("{member} has not started. ")),
            _ if member.endpoint.is_none() => Some(format!("{member} has not answered. ")),
            _ if may_elect => None,
            _ => Some(format!("{member} is not healthy. ")),
        });
    }

    let quorum = if may_elect {
        format!("{answering} of {voters} voters answer, but serve no reads yet")
    } else if states.is_empty() {
        return None;
    } else {
        let article = if standing.has_quorum() { "a" } else { "no" };
        format!("Healthy voters: {healthy} of {voters}, which is {article} quorum")
    };
    Some(format!("So far: {}{quorum}.", String::from_iter(states)).into())
}

impl DoctorReport {
    /// Combines a live cluster's status with the diagnosis of its measurements.
    ///
    /// Everything that `status` reports needs action, except a difference from the file. The measurements of the
    /// `explained` members are ignored, because their fault is already known.
    pub(crate) fn of_cluster(
        file: Option<&Topology>,
        status: &ClusterStatus,
        examination: Examination,
        explained: &[MemberId],
    ) -> Self {
        let live = &status.live;
        let as_error = |finding: &Finding| finding.clone().into_error();
        let running: BTreeSet<_> =
            live.members.iter().filter_map(|member| member.version).collect();
        let mut findings: Vec<_> = by_cause(live, &status.findings).iter().map(as_error).collect();

        let pinned = file.and_then(|file| file.cluster.version);
        let bugs_of = |version| known_bugs_of(version, live.standing().voters, pinned);
        let (urgent_bugs, bugs): (Vec<_>, Vec<_>) =
            running.into_iter().filter_map(bugs_of).partition(needs_action);
        let (notes, warnings): (Vec<_>, Vec<_>) =
            status.warnings.iter().partition(|it| it.is(Code::MembersDifferFromFile));
        findings.extend(urgent_bugs.into_iter().chain(warnings.into_iter().map(as_error)));
        findings.extend(notes.into_iter().cloned());

        let mut judged = examination.clone();
        judged.members.retain(|member| !explained.contains(&member.id));
        findings.extend(diagnose(&judged).into_iter().chain(bugs));
        let seen = file.and_then(versions::in_file).into_iter().chain(versions::of_members(live));
        findings.extend(unknown::warning(seen));

        let subject =
            file.map_or_else(|| live.cluster_id.to_string(), |it| it.cluster.name.clone());
        Self {
            cluster_id: Some(live.cluster_id),

            standing: Some(live.standing()),
            ..Self::new(&subject, &live.observed_at, findings, examination)
        }
    }

    /// Builds the result from the hosts alone, for a cluster in which no member answers.
    pub(crate) fn of_hosts(
        name: &str,
        why: Vec<Finding>,
        evidence: HostEvidence,
        verdict: HostVerdict,
    ) -> Self {
        let findings = verdict.incidents.iter().map(|incident| incident.finding.clone()).collect();
        let mut examination = Examination::default();
        examination.skip("speed and space", "no member answers");
        Self { unanswered: Some(why), ..Self::new(name, &now(), findings, examination) }
            .with_hosts(evidence, verdict)
    }

    /// Adds the diagnosis of the hosts, and moves the causes of an outage to the front.
    pub(crate) fn with_hosts(mut self, evidence: HostEvidence, verdict: HostVerdict) -> Self {
        let HostVerdict { incidents, risks, .. } = verdict;
        self.findings.sort_by_key(|finding| incidents.iter().all(|it| it.finding != *finding));
        let (certain, others): (Vec<_>, Vec<_>) = risks.into_iter().partition(needs_action);
        self.findings.extend(certain);
        self.warnings.splice(0..0, others);
        let unknown = unknown::warning(versions::installed(&evidence.sites()));
        let unknown = unknown.filter(|warning| !warning.is_among(&self.warnings));
        self.warnings.extend(unknown);

        for finding in self.findings.iter_mut().chain(&mut self.warnings) {
            finding.help.retain(|help| !help.runs(HintSubcommand::Doctor));
        }
        let all = self.findings.iter_mut().chain(&mut self.warnings);
        evidence.sites().adapt_help(all.chain(self.unanswered.iter_mut().flatten()));

        Self { causes: incidents, hosts: Some(evidence), ..self }
    }

    pub(crate) fn add_unfinished(&mut self, apply: &UnfinishedApply) {
        if apply.work.affects_clients() || (self.hosts.is_some() && apply.work.lacks_voter()) {
            apply.report_in(&mut self.findings, Severity::Error);
        } else {
            apply.report_in(&mut self.warnings, Severity::Warning);
        }
    }

    /// Checks each command in the hints by planning it.
    pub(crate) fn check_advice(&mut self, file: &TopologyFile, status: &ClusterStatus) {
        let hosts = self.hosts.as_ref().map(HostEvidence::sites);
        let lists = [&mut self.findings, &mut self.warnings];
        check_advice(lists, file, &status.recording(hosts), &self.causes);
    }

    /// Replaces the steps of each last resort with a pointer to `-v`. Without a topology file, every remedy needs its
    /// own `adopt`, and two of them do not fit in [`OUTAGE_LINES`].
    pub(crate) fn abridge_last_resorts(&mut self) {
        for finding in &mut self.findings {
            let first = finding
                .help
                .iter()
                .cloned()
                .enumerate()
                .find(|(_, it)| it.order == HintOrder::LastResort);
            if let Some((index, Hint { order, title, .. })) = first {
                finding.help.truncate(index);
                finding.help.push(Hint { order, title, ..Hint::new("see `-v`") });
            }
        }
    }

    /// Builds the result for a backup file. `alarms` are those that a restore would bring back.
    pub(crate) fn of_backup(file: &str, notes: Vec<Finding>, examination: Examination) -> Self {
        Self::new(file, &now(), [diagnose(&examination), notes].concat(), examination)
    }

    /// Sorts the findings about an examination into a report.
    pub fn new(subject: &str, time: &str, all: Vec<Finding>, examination: Examination) -> Self {
        let (findings, warnings) = all.into_iter().partition(needs_action);
        let (subject, observed_at) = (code(subject).into(), time.to_owned());
        Self {
            format_version: OUTPUT_VERSION,
            subject,
            observed_at,
            findings,
            warnings,
            examination,
            ..Self::default()
        }
    }

    /// Renders the report for a terminal.
    pub fn text(&self, depth: Depth) -> String {
        let headline = paint(STRONG, &self.headline());
        let mut blocks = vec![vec![format!("{}: {headline}", paint(STRONG, &bare(&self.subject)))]];
        if depth == Depth::Normal && self.incidents() > 0 {
            return joined(&self.of_outage(blocks));
        }

        blocks.extend(self.problems().map(|problem| text::finding("Problem: ", problem)));
        match depth {
            Depth::Normal => {
                let (in_full, notes): (Vec<_>, Vec<_>) =
                    self.warnings.iter().partition(|it| is_apply(it) || is_host_difference(it));
                blocks.extend(in_full.iter().map(|note| text::finding("Note: ", note)));
                blocks.push(notes.iter().map(|note| in_one_line("Note: ", note)).collect());
            }
            Depth::Verbose => {
                blocks.extend(self.warnings.iter().map(|note| text::finding("Note: ", note)));
            }
        }

        let tables = tables::chosen(&self.examination, &self.findings, depth);
        blocks.extend(tables.iter().map(|table| text::table(table, Depth::Normal)));

        let gaps: Vec<_> =
            self.not_measured(depth).flat_map(|line| paragraph("  ", PLAIN, &line)).collect();
        if !gaps.is_empty() {
            blocks.push([vec![paint(STRONG, "Not measured")], gaps].concat());
        }

        let summary = match self.examination.window_seconds {
            Some(seconds) if depth == Depth::Normal => {
                let members = counted(self.examination.speeds().count(), "member");
                vec![
                    format!(
                        "Measured {members} for {seconds} s. `-v` shows all figures, and the notes \
                         in full."
                    )
                    .into(),
                ]
            }
            _ => tables::summary(&self.examination),
        };
        blocks.push(summary.iter().flat_map(|line| paragraph("", PLAIN, line)).collect());

        if blocks.iter().map(|block| block.len() + 1).sum::<usize>() > SCREEN {
            let worst = self.findings.iter().take(1).flat_map(|problem| {
                paragraph("", PLAIN, &format!("Most urgent: {}.", problem.message.as_str()).into())
            });
            blocks.push([headline].into_iter().chain(worst).collect());
        }

        joined(&blocks)
    }

    /// Counts the leading findings that describe an outage, including an unfinished apply. A full database counts if
    /// the hosts were read.
    fn incidents(&self) -> usize {
        let is_full = self.findings.first().is_some_and(|worst| worst.is(Code::NoSpaceAlarm));
        let apply = usize::from(self.findings.first().is_some_and(is_apply));
        apply + self.causes.len().max(usize::from(is_full && self.hosts.is_some()))
    }

    /// Appends the short report of an outage to `blocks`.
    ///
    /// The causes and the findings about their members are shown in full. Other findings take one line each, and other
    /// notes are omitted if they do not fit.
    fn of_outage(&self, mut blocks: Vec<Vec<String>>) -> Vec<Vec<String>> {
        let causes = self.problems().take(self.incidents());
        blocks.extend(causes.map(|cause| text::finding("Problem: ", cause)));

        let is_about_outage = |finding: &&Finding| {
            is_apply(finding)
                || finding.message.words().any(|word| {
                    self.causes.iter().flat_map(|it| &it.members).any(|name| **name == *word)
                })
        };
        let (related, others): (Vec<_>, Vec<_>) =
            self.problems().skip(self.incidents()).partition(is_about_outage);
        let (related_notes, notes): (Vec<_>, Vec<_>) = self.warnings.iter().partition(|note| {
            // The remedy for the outage also applies the file's settings.
            is_about_outage(note) && !note.is(Code::SettingsDifferFromFile)
        });
        blocks.extend(related.into_iter().map(|problem| text::finding("Problem: ", problem)));
        blocks.extend(related_notes.into_iter().map(|note| text::finding("Note: ", note)));

        let mut others: Vec<_> =
            others.into_iter().map(|other| in_one_line("Also, see `-v`: ", other)).collect();
        let lines = blocks.iter().map(|block| block.len() + 1).sum::<usize>() + others.len();
        if lines + notes.len() <= OUTAGE_LINES {
            others.extend(notes.into_iter().map(|note| in_one_line("Note: ", note)));
        }
        blocks.push(others);
        blocks
    }

    /// Returns the problems to show. Omits a lost quorum whose cause is known, because the headline already reports it.
    fn problems(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|it| {
            (self.causes.is_empty() && !self.findings.first().is_some_and(is_apply))
                || !it.is_any_of(Code::NO_QUORUM)
        })
    }

    /// Returns the headline's text about quorum and fault tolerance, with a leading space. It may be empty.
    fn state(&self) -> String {
        let standing @ Standing { voters, healthy } = match self.standing {
            Some(standing) => standing,
            None if self
                .unanswered
                .iter()
                .flatten()
                .any(|why| why.is(Code::EndpointsSpanClusters)) =>
            {
                return " The members answer as different clusters.".to_owned();
            }
            None if self.hosts.iter().any(|hosts| hosts.rejected_client.is_some()) => {
                return " No member accepts this client.".to_owned();
            }
            None if self.unanswered.is_some() => return " No members are responding.".to_owned(),
            None => return String::new(),
        };

        let serve = format!(
            "{healthy} of {} {} serving",
            counted(voters, "voter"),
            if healthy == 1 { "is" } else { "are" }
        );
        match healthy.checked_sub(standing.quorum()) {
            Some(0) if healthy == voters => " The cluster has no fault tolerance.".to_owned(),
            _ if healthy == voters => String::new(),
            None if self.findings.iter().any(|it| it.is(Code::ClusterOverloaded)) => {
                format!(" {serve} in time.")
            }
            // A voter can only serve if it has a quorum.
            None if healthy > 0 => format!(" {serve} this machine, but the others are not."),
            None => format!(" There is no quorum: {serve}."),
            Some(0) => format!(" {serve}. One more failure will take the cluster down."),
            Some(_) => format!(" {serve}."),
        }
    }

    fn headline(&self) -> String {
        let notes = match self.warnings.len() {
            0 => String::new(),
            count => format!(" {}.", counted(count, "note")),
        };
        let notes = self.state() + &notes;
        match self.problems().count() {
            0 => format!("No problems found.{notes}"),
            1 => format!("1 problem needs attention.{notes}"),
            count => format!("{count} problems need attention.{notes}"),
        }
    }

    fn not_measured(&self, depth: Depth) -> impl Iterator<Item = Text> {
        let gaps = self.examination.not_measured.iter();
        let gaps = gaps.filter(move |gap| depth == Depth::Verbose || !gap.is_routine);
        gaps.map(|NotMeasured { what, reason, .. }| {
            format!("{}: {}", what.as_str(), reason.as_str()).into()
        })
    }
}

fn is_apply(finding: &Finding) -> bool {
    finding.is(Code::UnfinishedApply)
}

/// Whether a note says how a host differs from the file or from its process. Only its details say what differs.
fn is_host_difference(note: &Finding) -> bool {
    note.is_any_of(&[
        Code::SettingsDifferFromFile,
        Code::SettingsPendingRestart,
        Code::FileNotLoaded,
    ])
}

fn joined(blocks: &[Vec<String>]) -> String {
    let blocks = blocks.iter().filter(|block| !block.is_empty()).map(|block| block.join("\n"));
    blocks.collect::<Vec<_>>().join("\n\n") + "\n"
}

fn in_one_line(label: &str, finding: &Finding) -> String {
    format!("{}{}  [{}]", paint(CAUTION, label), finding.message.as_str(), finding.code)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::notation::Notation as _;

    #[test]
    fn only_a_last_resort_is_abridged() {
        let abridged = |other: Hint| {
            let mut finding = Finding::error("W0305", "h2 is down").help("repair it");
            finding.help.extend([other, Hint::new("remove it").next()]);
            let mut report = DoctorReport { findings: vec![finding], ..DoctorReport::default() };
            report.abridge_last_resorts();
            report.findings[0]
                .help
                .iter()
                .map(|it| it.text().as_str().to_owned())
                .collect::<Vec<_>>()
                .join("; ")
        };
        assert_eq!(
            abridged(Hint::new("edit the file").last_resort("if it is retired")),
            "repair it; or, if it is retired: see `-v`"
        );
        assert_eq!(
            abridged(Hint::alternative("if it is gone").say("edit the file")),
            "repair it; or, if it is gone: edit the file; then remove it"
        );
    }

    #[test]
    fn the_first_verdict_does_not_take_an_election_for_a_lost_quorum() {
        let verdict = |cluster: &str| {
            let mut live: Observation = cluster.notation();
            for member in &mut live.members {
                member.endpoint = member.health.may_run().then(|| member.client_urls[0].clone());
            }
            first_verdict(&live).unwrap_or_default().as_str().to_owned()
        };
        assert_eq!(verdict("voters=(m1* m2 m3)"), "");
        assert!(verdict("voters=(m1* m2 m3!)").ends_with("2 of 3, which is a quorum."));
        assert!(verdict("voters=(m1^ m2! m3!)").ends_with("0 of 3, which is no quorum."));
        assert_eq!(
            verdict("voters=(m1^ m2^ m3!)"),
            "So far: m3 has not answered. 2 of 3 voters answer, but serve no reads yet."
        );
    }
}
