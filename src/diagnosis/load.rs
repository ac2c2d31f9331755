//! Whether a member keeps up with its clients: proposals, applies, reads and watchers.
//!
//! Only what lasts through the window counts. A single stall shows in all of these at once, and passes.

use std::time::Duration;

use super::{finding, listed};
use crate::base::amount::latency;
use crate::base::finding::Finding;
use crate::evidence::examination::{Examination, ExaminedMember};
use crate::evidence::speed::Speed;

/// How long a linearizable read may wait inside the cluster. etcd's mixin alerts at this time for any request.
pub(crate) const READ_LIMIT: Duration = Duration::from_millis(150);

/// With more unapplied entries, etcd refuses writes (`maxGapBetweenApplyAndCommitIndex` in `v3_server.go`).
const BACKLOG: u64 = 5000;

/// etcd's mixin alerts at this many failed proposals in a second.
const FAILURES: u64 = 5;

/// etcd's default `--warning-apply-duration`.
const SLOW_APPLY: Duration = Duration::from_millis(100);

const LOG_HELP: &str =
    "find the expensive requests in etcd's log: `journalctl -u etcd -g 'took too long'`";

/// `has_cause`: a slow disk, a slow link or elections were found. These findings may then be only their symptoms.
pub(super) fn findings(seen: &Examination, has_cause: bool) -> Vec<Finding> {
    let symptoms = [backlog(seen), failed_proposals(seen), slow_applies(seen), slow_reads(seen)];
    let as_symptom = |finding: Finding| {
        if has_cause {
            finding.detail("one of the problems above may be the cause")
        } else {
            finding
        }
    };
    symptoms.into_iter().flatten().map(as_symptom).chain(slow_watchers(seen)).collect()
}

/// The members for which `measure` has something to say.
struct Affected {
    names: String,
    evidence: Vec<String>,
}

impl Affected {
    fn find(
        seen: &Examination,
        measure: impl Fn(&ExaminedMember, &Speed) -> Option<String>,
    ) -> Option<Self> {
        let found =
            seen.speeds().filter_map(|(member, speed)| Some((member, measure(member, speed)?)));
        let (members, evidence): (Vec<_>, Vec<_>) = found.unzip();
        (!members.is_empty()).then(|| Self { names: listed(members), evidence })
    }
}

fn backlog(seen: &Examination) -> Option<Finding> {
    let Affected { names, evidence } = Affected::find(seen, |member, speed| {
        let (unapplied, pending) =
            (speed.unapplied_entries.least(), speed.pending_proposals.least());
        (unapplied.max(pending) >= BACKLOG).then(|| {
            format!("{member} had at least {pending} pending proposals and {unapplied} unapplied entries")
        })
    })?;
    let finding = Finding::error("W0713", format!("writes pile up on {names}"))
        .details(evidence)
        .detail(format!(
            "limit: {BACKLOG}; with more unapplied entries, etcd answers `too many requests`"
        ));
    Some(finding.help(LOG_HELP))
}

fn failed_proposals(seen: &Examination) -> Option<Finding> {
    let Affected { names, evidence } = Affected::find(seen, |member, speed| {
        let failed = &speed.failed_proposals;
        failed.keeps_rising().then(|| {
            format!(
                "{member}: {} proposals in the window, {} since its start",
                failed.in_window(),
                failed.since_start
            )
        })
    })?;
    let most = seen.speeds().map(|(_, speed)| speed.failed_proposals.in_window()).max()?;
    let finding =
        finding(most > FAILURES * seen.window_seconds?, "W0713", format!("writes fail on {names}"))
            .details(evidence)
            .detail("a write also counts as failed if its client stops waiting")
            .detail(format!("limit: {FAILURES} in a second (etcd's mixin)"));
    Some(finding.help(LOG_HELP))
}

fn slow_applies(seen: &Examination) -> Option<Finding> {
    let Affected { names, evidence } = Affected::find(seen, |member, speed| {
        let slow = &speed.slow_applies;
        // etcd counts the wait of a linearizable read as well, so our own reads may be among them.
        let own =
            member.reads.as_ref().map_or(0, |reads| reads.linearizable.count_from(SLOW_APPLY));
        (slow.keeps_rising() && slow.in_window() > own + 1).then(|| {
            format!(
                "{member}: {} slow requests in the window, {} since its start",
                slow.in_window(),
                slow.since_start
            )
        })
    })?;
    let finding = Finding::error("W0714", format!("requests take too long on {names}"))
        .details(evidence)
        .detail(format!(
            "limit: {} to apply a write or to serve a read (etcd's FAQ)",
            latency(SLOW_APPLY)
        ));
    Some(finding.help(LOG_HELP))
}

fn slow_reads(seen: &Examination) -> Option<Finding> {
    let waits = seen
        .members
        .iter()
        .filter_map(|member| Some((member, member.reads.as_ref()?.usual_wait()?)));
    let slow: Vec<_> = waits.filter(|(_, wait)| *wait > READ_LIMIT).collect();
    slow.first()?;
    let names = listed(slow.iter().map(|(member, _)| member));
    let evidence = slow.iter().map(|(member, wait)| {
        format!(
            "{member}: a median of {}, excluding the round trip from this machine",
            latency(*wait)
        )
    });
    let finding = Finding::error("W0715", format!("linearizable reads are slow on {names}"))
        .details(evidence)
        .detail(format!("limit: {} (etcd's mixin)", latency(READ_LIMIT)));
    Some(finding.help(LOG_HELP))
}

fn slow_watchers(seen: &Examination) -> Option<Finding> {
    let Affected { names, evidence } = Affected::find(seen, |member, speed| {
        let count = speed.slow_watchers.least();
        (count > 0).then(|| format!("{member}: at least {count} throughout the window"))
    })?;
    let finding = Finding::error("W0716", format!("watchers fall behind on {names}"))
        .details(evidence)
        .detail("limit: no watcher may stay behind for the whole window (etcdplan's own); etcd cancels a watch that is behind the compacted revision")
        .help("on that host, find the client with the longest send queue: `ss -tn 'sport = :2379'`");
    Some(finding)
}
