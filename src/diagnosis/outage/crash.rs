//! Describes why a member's process crashed.

use super::last_words::{describe_last_exit, quoted};
use super::log_patterns::cause_in;
use crate::base::text::Text;
use crate::model::evidence::hosts::HostReport;
use crate::planner::host_readiness::start_obstacles::FailureCause;

/// Says how the process ended, and what etcd logged last. Empty if the host does not show that.
pub(crate) fn describe_crash(report: &HostReport) -> Vec<Text> {
    let (Ok(facts), Some(last)) = (report.site.facts(), &report.last_start) else {
        return Vec::new();
    };

    let lines = if last.state.has_ended() && last.previous_error.is_none() {
        // The warnings of a process that was killed are not why it ended.
        let logged = cause_in(&last.log).map_or(FailureCause::Unknown, |(cause, _)| cause);
        let cause = if last.log.is_fatal { logged } else { FailureCause::Killed };
        describe_last_exit(facts, last, cause)
    } else {
        let crash = facts.crash_history.as_ref().and_then(|history| history.crashes.last());
        let error =
            last.previous_error.as_ref().map(|error| format!("it logged: {}", quoted(error)));
        crash.and_then(|crash| crash.describe()).into_iter().chain(error).collect()
    };

    lines.iter().map(|line| format!("`{}`: {line}", report.site.host).into()).collect()
}
