//! Reports members that keep crashing, even if they are up at the moment.

use super::{DiagnosedHost, HostFaults, OutageContext};
use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::model::evidence::hosts::{CrashLoop, Supervisor};
use crate::planner::host_readiness::start_obstacles::FailureCause;

impl OutageContext<'_> {
    /// Returns a finding for each crash loop. A loop that a fault already explains joins that fault's evidence instead.
    pub(super) fn report_crash_loops(&self, faults: &mut HostFaults<'_>) -> Vec<Finding> {
        let mut findings = Vec::new();
        for place in &self.places {
            let Some(facts) = place.facts() else { continue };
            let Some(crash_loop) = facts.crash_loop() else { continue };

            if let Some((_, fault)) = faults.iter_mut().find(|(other, _)| other.site == place.site)
                && (crash_loop.last.is_failed_start()
                    || !matches!(
                        fault.cause,
                        FailureCause::Killed | FailureCause::Stopped | FailureCause::Unknown
                    ))
            {
                fault.evidence.push(place.at_host(&format!("crash loop: {crash_loop}")));
            } else {
                findings.push(finding(place, &facts.supervisor, crash_loop));
            }
        }
        findings
    }
}

fn finding(place: &DiagnosedHost<'_>, supervisor: &Supervisor, crash_loop: CrashLoop) -> Finding {
    Code::CrashLoop
        .problem(format!("{} is in a crash loop", place.name))
        .detail(place.at_host(&crash_loop.to_string()))
        .details(crash_loop.last.describe())
        .help(
            HintTask::FixCause
                .say("find the cause in its log")
                .run_on_host(log_command(supervisor))
                .at(place.host_as_code()),
        )
}

/// The command that prints the log of the last few processes.
fn log_command(supervisor: &Supervisor) -> String {
    match supervisor {
        Supervisor::Unit(unit) => {
            format!("sudo journalctl -n 500 -u {}", shell_words::quote(&unit.name))
        }
        Supervisor::Engine(standalone) => {
            let container = &standalone.container;
            let name = shell_words::join(container.names.first());
            format!("sudo {} logs --tail 500 {name}", container.engine)
        }
        Supervisor::Kubelet(_) | Supervisor::Unknown => {
            "sudo sh -c 'tail -n 100 /var/log/pods/*/etcd/*.log'".to_owned()
        }
    }
}
