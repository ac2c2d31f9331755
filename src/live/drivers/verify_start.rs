//! Checks that a newly started process has the settings that the plan showed.

use crate::base::finding::{Code, Finding};
use crate::model::evidence::hosts::{HostFacts, MemberDrift};
use crate::plan::job::Job;

/// Whether a start involves settings that can only be verified on the host.
pub(in crate::live) fn is_needed(start: &Job) -> bool {
    start.entry.as_ref().is_some_and(|entry| {
        !entry.host.env.is_empty()
            || entry.own_listeners().next().is_some()
            || !start.closes.dropped.is_empty()
            || !start.managed.dropped.is_empty()
    })
}

/// Checks that a started member has the topology file's settings. Fails with an error if they differ, or else with a
/// warning if the process's settings cannot be read.
pub(super) fn compare(start: &Job, mut facts: HostFacts) -> Result<(), Finding> {
    let Some(entry) = &start.entry else { return Ok(()) };
    let unread = facts.process.take_if(|process| process.settings.is_none());
    let drift = MemberDrift::between(entry, &start.closes, &facts);
    if drift.from_file.is_empty() {
        return unread.map_or(Ok(()), |_| Err(not_verified(start)));
    }

    let message =
        format!("{} was started, but its settings differ from the topology file", entry.name);
    Err(Code::StartedWithWrongSettings.error(message)
        .details(drift.lines())
        .help("correct the unit, manifest or wrapper that starts etcd on that host, and run the same command again"))
}

pub(super) fn not_verified(start: &Job) -> Finding {
    Code::CheckSkipped.warning(format!("the settings of {} were not verified after its start", start.member))
        .detail("its process cannot be read, or it uses a configuration file that is unknown or has changed since")
}

/// Builds the "not yet" finding for a start without an etcd process. A wrapper may take any time to start etcd, and
/// only that process shows which settings the wrapper passed on.
pub(super) fn no_process(start: &Job) -> Finding {
    let (member, host) = (&start.member, &start.place().host);
    let message = format!("{member} was started, but no etcd has opened its data on `{host}`");
    Code::EtcdDidNotStart
        .not_yet(message)
        .help("if its start is only slow, raise `--step-timeout`, and run the same command again")
}
