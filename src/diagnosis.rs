//! Turns the measurements of `doctor` into findings. Nothing here does I/O.
//!
//! A finding with the severity of an error needs action. A warning is worth knowing: a healthy cluster may have one.
//! Each gives the measured number, the limit with its source, and the next command.

mod client_settings;
mod cpu;
mod differing_settings;
mod elections;
pub(crate) mod growing_wal;
mod harmful_settings;
mod load;
pub(crate) mod members_and_file;
mod open_access;
pub(crate) mod outage;
mod process;
mod rejected_writes;
mod retention;
mod settings_on_hosts;
mod slow_disk;
mod slow_links;
pub(crate) mod unfinished;
mod what_fills_the_database;

use std::cmp::Reverse;
use std::time::Duration;

use crate::base::amount::latency;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, InspectionSubject};
use crate::base::text::listed;
use crate::model::evidence::examination::{Contact, Examination, ExaminedMember};
use crate::model::evidence::histogram::Histogram;

pub(crate) use client_settings::client_setting_notes;
pub(crate) use growing_wal::large_wal;
pub(crate) use load::{read_limit, read_severity};
pub(crate) use members_and_file::members_differ;
pub(crate) use process::unserved_connections;
pub(crate) use rejected_writes::rejected_writes;
pub(crate) use settings_on_hosts::add_settings_on_hosts;
pub(crate) use slow_disk::DiskOperation;
pub(crate) use slow_links::links;

/// The caveat on findings about settings that were checked without reading the hosts. It says where the values come
/// from.
const SETTING_SOURCES: &str =
    "these values are flags, `host.env` or defaults; etcd's environment is not visible";

fn log_hint() -> Hint {
    Hint::new("find the expensive requests in etcd's log")
        .inspect(InspectionSubject::Log { pattern: "took too long" })
}

/// Runs the checks on an examination, and returns the findings, most severe first. Within one severity, a cause comes
/// before its symptoms.
pub fn diagnose(examination: &Examination) -> Vec<Finding> {
    let mut findings = cpu::findings(examination);
    findings.extend(slow_disk::findings(examination));
    findings.extend(slow_links::slow_links(examination));
    findings.extend(process::findings(examination));
    findings.extend(harmful_settings::findings(examination));
    findings.extend(differing_settings::findings(examination));
    findings.extend(elections::frequent_elections(examination));
    findings.extend(load::findings(examination));
    findings.extend(what_fills_the_database::findings(examination));
    findings.extend(missing_metrics(examination));
    findings.extend(open_access::open_to_everybody(examination));

    findings.sort_by_key(|finding| Reverse(finding.severity));
    findings
}

/// Whether a finding is a problem, and not only a note.
pub fn needs_action(finding: &Finding) -> bool {
    finding.severity > Severity::Warning
}

/// Builds an error if `is_urgent`, and a warning otherwise.
fn finding(is_urgent: bool, code: Code, message: String) -> Finding {
    if is_urgent { code.error(message) } else { code.warning(message) }
}

/// Reports members that answer but whose metrics could not be read, so that they do not pass as healthy unchecked.
fn missing_metrics(examination: &Examination) -> Option<Finding> {
    let lacks_them =
        |member: &&ExaminedMember| member.contact == Contact::Answers && member.speed.is_none();
    let members: Vec<_> = examination.members.iter().filter(lacks_them).collect();
    if members.is_empty() {
        return None;
    }

    let message =
        format!("the disk, links and process of {} could not be checked", listed(members));
    let finding = Code::MetricsNotFound
        .problem(message)
        .detail(
            "the client URL does not serve the member's `/metrics`, as with a proxy or \
             `--listen-client-http-urls`",
        )
        .detail(
            "or the link from this machine is too slow for that page; to rule that out, run doctor \
             closer to the cluster",
        )
        .help(
            "doctor also tries `ETCD_LISTEN_CLIENT_HTTP_URLS` and `ETCD_LISTEN_METRICS_URLS` from \
             the file's `host.env`: one of them must be reachable from this machine",
        );
    Some(finding)
}

/// The members that fail a check, with one line of evidence for each.
struct FlaggedMembers<'e> {
    members: Vec<&'e ExaminedMember>,
    names: String,
    evidence: Vec<String>,
}

impl<'e> FlaggedMembers<'e> {
    /// Collects the members for which `measure` returns evidence. Returns `None` if there are none.
    fn find<T>(
        measured: impl Iterator<Item = (&'e ExaminedMember, T)>,
        measure: impl Fn(&ExaminedMember, T) -> Option<String>,
    ) -> Option<Self> {
        let found =
            measured.filter_map(|(member, figures)| Some((member, measure(member, figures)?)));
        let (members, evidence): (Vec<_>, Vec<_>) = found.unzip();
        (!members.is_empty()).then(|| Self { names: listed(&members), members, evidence })
    }
}

/// Summarizes a histogram, as in `median 192 ms, p99 255 ms, mean 221 ms, from 230 samples`.
fn figures(times: &Histogram) -> String {
    let shown = |time: Option<Duration>| latency(time.unwrap_or_default());
    let (median, mean) = (shown(times.median()), shown(times.mean()));
    let p99 = times.p99().map_or_default(|p99| format!(" p99 {},", latency(p99)));
    match times.count() {
        0 => "no sample".to_owned(),
        1 => format!("{mean}, in one sample"),
        count => format!("median {median},{p99} mean {mean}, from {count} samples"),
    }
}
