//! What an apply checks when every step is done: that the data agrees, and that the cluster takes writes.

use tokio::sync::watch;

use crate::base::finding::{Finding, Severity};
use crate::cli::Exit;
use crate::cli::console::Console;
use crate::cli::look::look;
use crate::cluster::observation::Disturbance;
use crate::cluster::quorum::Standing;
use crate::etcd::Cluster;
use crate::evidence::databases::nearly_full;
use crate::plan::document::Document;

/// The cluster after an apply.
#[derive(Default)]
pub(super) struct Outcome {
    /// Absent if nobody answered.
    pub standing: Option<Standing>,
    /// `verified: 3 of 3 members agree at revision 183204`, or why not.
    verdict: Option<String>,
    /// The alarms that block writes.
    alarms: Vec<Disturbance>,
    /// A difference in the data that the plan did not know is an error.
    findings: Vec<Finding>,
}

impl Outcome {
    /// Observes the cluster and, if `verifies`, compares its data. Ctrl-C ends the check.
    pub(super) async fn examine(
        plan: &Document,
        cluster: &Cluster,
        verifies: bool,
        mut interrupts: watch::Receiver<u32>,
    ) -> Self {
        let mut outcome = Self::default();
        let unverified = |why: &str| verifies.then(|| format!("not verified: {why}"));
        let live = match look(cluster).await {
            Ok(live) => live,
            Err(why) => {
                outcome.verdict =
                    why.first().and_then(|finding| unverified(finding.message.as_str()));
                return outcome;
            }
        };
        outcome.standing = Some(live.standing());
        let alarms = [Disturbance::NoSpace, Disturbance::Corrupt, Disturbance::Inconsistent];
        outcome
            .alarms
            .extend(alarms.into_iter().filter(|alarm| live.disturbances.contains_key(alarm)));
        let alarms = outcome.alarms.iter().filter_map(|alarm| live.disturbance(*alarm));
        let as_warning = |finding| Finding { severity: Severity::Warning, ..finding };
        outcome.findings.extend(alarms.map(as_warning).chain(nearly_full(&live)));
        if !verifies {
            return outcome;
        }
        tokio::select! {
            hashes = cluster.verify(&live) => {
                outcome.verdict = Some(hashes.verdict(&live));
                let found = plan.unplanned_divergence(&hashes.comparison);
                outcome.findings.extend(found.map(|divergence| divergence.finding(&live)));
            }
            Ok(_) = interrupts.wait_for(|interrupts| *interrupts > 0) => {
                outcome.verdict = unverified("interrupted");
            }
        }
        outcome
    }

    /// Prints the verdict, the last line of a run, and the findings that qualify them.
    pub(super) fn print(&self, last_line: &str, console: Console) -> Result<Exit, Vec<Finding>> {
        console.report(&self.findings);
        let verdict = self.verdict.as_ref().map(|line| format!("{line}\n")).unwrap_or_default();
        let differs = self.findings.iter().any(|finding| finding.severity > Severity::Warning);
        let but = match self.alarms.first() {
            _ if differs => "But the members hold different data.\n",
            Some(Disturbance::NoSpace) => "But the NOSPACE alarm still blocks writes.\n",
            Some(_) => "But the CORRUPT alarm still blocks writes.\n",
            None => "",
        };
        console.print(&format!("{verdict}{last_line}\n{but}"))?;
        Ok(if differs { Exit::Refused } else { Exit::Done })
    }
}
