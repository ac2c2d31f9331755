//! Reads a member's recent crashes from its supervisor, and tells them apart from requested restarts.

use crate::base::amount::seconds;
use crate::base::finding::Finding;
use crate::live::drivers::ssh::probe::session::{ProbeAnswer, ProbeSession, question};
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::etcd_log::EtcdLog;
use crate::model::evidence::hosts::{
    CRASH_WINDOW, Crash, CrashHistory, ExitReason, HostFacts, ManifestState, Supervisor,
};

/// The age in seconds below which a pod's container without a process does not count as crashed. It may have started
/// after the processes were listed.
const PROBE_SECONDS: u64 = 10;

/// The seconds within which an engine records the start that etcd has logged.
const EVENT_DELAY: u64 = 2;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum EventSource {
    Unit,
    Container,
    Pod,
    Clock,
}

/// The messages of systemd that show why a unit was started again.
enum UnitEvent {
    Started,
    Exited(ExitReason),
    RestartScheduled,
    Stopping,
    Stopped,
}

impl ProbeSession<'_> {
    /// Reads the [`history`] of a member in a round trip of its own.
    pub(super) async fn crash_history(
        &self,
        facts: &HostFacts,
    ) -> Result<Option<Box<CrashHistory>>, Finding> {
        let answers = self.ask_named(questions(&facts.supervisor)).await?;
        Ok(history(facts, |source| answers.to(&source)))
    }
}

/// Returns the recent crashes since the last requested start, from the answers to [`questions`]. Returns `None` if they
/// cannot be read, or if the supervisor shows none and has not given up.
pub(super) fn history<'a>(
    facts: &HostFacts,
    answer: impl Fn(EventSource) -> &'a ProbeAnswer,
) -> Option<Box<CrashHistory>> {
    let now = answer(EventSource::Clock).number("now")?;
    // A container in a unit may be restarted by either systemd or its engine.
    let histories = [
        of_unit(answer(EventSource::Unit), now),
        of_container(answer(EventSource::Container), now),
        of_pod(answer(EventSource::Pod), now, facts.process.is_some()),
    ];
    let with_crashes =
        histories.into_iter().filter(|history| history.has_given_up || !history.crashes.is_empty());
    with_crashes.max_by_key(|history| history.crashes.len()).map(Box::new)
}

/// Whether a member may have crashed recently, so that its history is worth reading. False for a healthy member
/// that has been up for longer than `CRASH_WINDOW`.
pub(super) fn may_have_crashed(member: &LiveMember, live: &Observation) -> bool {
    let now = seconds(&live.observed_at).and_then(|now| u64::try_from(now).ok());
    let Some((now, started_at)) = now.zip(member.started_at) else { return true };
    member.health != Health::Healthy || now.saturating_sub(started_at / 1000) <= CRASH_WINDOW
}

pub(super) fn questions(supervisor: &Supervisor) -> Vec<(EventSource, String)> {
    let mut questions = Vec::new();
    if !supervisor.owns_data() {
        return questions;
    }

    match supervisor {
        Supervisor::Unit(unit) => {
            questions.push((EventSource::Unit, question("unit_events", [&unit.name])));
        }
        Supervisor::Kubelet(pod) if pod.runs && pod.state == ManifestState::Active => {
            questions.push((EventSource::Pod, question("pod_events", [&pod.manifest])));
        }
        _ => {}
    }

    if let Some(container) = supervisor.container()
        && let Some(name) = container.names.first()
    {
        let arguments = [container.engine.to_string(), name.clone(), CRASH_WINDOW.to_string()];
        questions.push((EventSource::Container, question("container_events", arguments)));
    }

    questions.push((EventSource::Clock, "date '+now %s'".to_owned()));
    questions
}

/// Derives the crash history from a unit's journal.
///
/// `NRestarts` is only an upper bound: it has no times, and it survives a restart that was requested while systemd
/// waited for `RestartSec`.
fn of_unit(unit: &ProbeAnswer, now: u64) -> CrashHistory {
    let mut history = CrashHistory::default();
    if matches!(unit.get("state"), Some("inactive" | "failed")) {
        history.has_given_up = unit.get("state") == Some("failed");
        return history;
    }

    let (mut has_exited, mut is_automatic) = (false, false);
    for entry in unit.records("at") {
        let Some(at) = entry.number("at") else { continue };
        let Some(event) = entry.get("message").and_then(UnitEvent::parse) else { continue };
        let seconds_ago = now.saturating_sub(at);

        match event {
            UnitEvent::Started => {
                if !is_automatic {
                    history.crashes.clear();
                }
                history.uptime_seconds.get_or_insert(seconds_ago);
                has_exited = false;
            }
            // systemd logs several lines for one exit.
            UnitEvent::Exited(exit) if !has_exited => {
                history.add_crash(seconds_ago, exit);
                (has_exited, is_automatic) = (true, false);
            }
            UnitEvent::RestartScheduled => {
                // Older versions do not log a clean exit.
                if !has_exited {
                    history.add_crash(seconds_ago, ExitReason::Unknown);
                }
                (has_exited, is_automatic) = (true, true);
            }
            UnitEvent::Stopping => (history, is_automatic) = (CrashHistory::default(), false),
            UnitEvent::Stopped if !is_automatic => history.crashes.clear(),
            UnitEvent::Exited(_) | UnitEvent::Stopped => {}
        }
    }

    if let Some(restarts) = unit.number::<usize>("restarts") {
        history.keep_last(restarts.saturating_add(usize::from(has_exited)));
    }
    history.crashes.retain(|crash| crash.seconds_ago <= CRASH_WINDOW);
    history
}

/// Derives the crash history from a container's events. Docker and podman reset the restart count at each requested
/// start.
fn of_container(container: &ProbeAnswer, now: u64) -> CrashHistory {
    let mut history = CrashHistory::default();
    if container.get("state") == Some("exited") {
        return history;
    }

    // The engine may have dropped the older events. A start that it has counted follows an exit.
    let events = container.records("at");
    let oldest = events.first().and_then(|event| event.number("at")).unwrap_or(u64::MAX);
    let logged = container.all("logged-start").filter_map(|at| at.parse::<u64>().ok());
    let begins_with_start = events.first().is_some_and(|it| it.get("action") == Some("start"));
    let earlier = logged.filter(|at| at + EVENT_DELAY <= oldest);
    for at in earlier.chain(begins_with_start.then_some(oldest)) {
        history.add_crash(now.saturating_sub(at), ExitReason::Unknown);
        history.uptime_seconds = Some(now.saturating_sub(at));
    }

    for event in events {
        let Some(at) = event.number("at") else { continue };
        let seconds_ago = now.saturating_sub(at);

        if event.get("action") == Some("start") {
            history.uptime_seconds = Some(seconds_ago);
        } else {
            let exit = event.number("status").map_or(ExitReason::Unknown, ExitReason::from_status);
            history.add_crash(seconds_ago, exit);
        }
    }

    history.keep_last(container.number("restarts").unwrap_or_default());
    history
}

/// Derives a pod's crashes from the containers that the kubelet created for it. A static pod is restarted on request
/// either by SIGTERM, which etcd logs, or by a new manifest, which makes a new pod.
fn of_pod(pod: &ProbeAnswer, now: u64, has_process: bool) -> CrashHistory {
    let logs = pod.records("written");
    let mut starts: Vec<u64> = pod.all("created").filter_map(|at| at.parse().ok()).collect();
    starts.retain(|start| Some(*start) >= pod.number("booted"));

    let mut history = CrashHistory::default();
    let mut has_excused_an_exit = false;
    for (index, &start) in starts.iter().enumerate() {
        history.uptime_seconds = Some(now.saturating_sub(start));
        let next_start = starts.get(index + 1).copied();
        if next_start.is_none() && (has_process || now < start + PROBE_SECONDS) {
            break;
        }

        // A killed etcd logs nothing, so only the next start dates its exit.
        let end = next_start.unwrap_or(now);
        let seconds_ago = now.saturating_sub(end);
        if seconds_ago > CRASH_WINDOW {
            continue;
        }

        let is_own =
            |log: &&ProbeAnswer| log.number("began").is_some_and(|at| (start..end).contains(&at));
        let Some(file) = logs.iter().find(is_own) else {
            // Without its log, one exit may be a requested restart. etcdplan makes a new pod for a second one.
            if has_excused_an_exit {
                history.add_crash(seconds_ago, ExitReason::Unknown);
            }
            has_excused_an_exit = true;
            continue;
        };

        let log = EtcdLog::read(&[file.text("log")], &[], None);
        let ago = |name| now.saturating_sub(file.number(name).unwrap_or(end));
        if log.was_asked_to_stop {
            history.crashes.clear();
        } else if log.is_fatal {
            history.uptime_seconds = Some(ago("began"));
            history.add_crash(ago("written"), ExitReason::FatalError);
        } else {
            history.add_crash(seconds_ago, ExitReason::Unknown);
        }
    }

    // The containers whose logs are gone have most likely failed in the same way.
    if let Some(last) = history.crashes.last().copied().filter(|last| last.is_failed_start()) {
        for crash in &mut history.crashes {
            *crash = Crash { seconds_ago: crash.seconds_ago, ..last };
        }
    }
    history
}

impl UnitEvent {
    fn parse(line: &str) -> Option<Self> {
        match line.split(' ').next()? {
            "Starting" | "Started" => return Some(Self::Started),
            "Stopping" => return Some(Self::Stopping),
            "Stopped" => return Some(Self::Stopped),
            _ => {}
        }

        let line = line.to_lowercase();
        if let Some((_, how)) = line.split_once("main process exited, code=") {
            let status = how.split(['=', '/']).nth(1)?.parse().ok()?;
            if how.starts_with("exited") {
                return Some(Self::Exited(ExitReason::from_status(status)));
            }
            return Some(Self::Exited(ExitReason::Signal(status)));
        }

        let has_any = |phrases: &[&str]| phrases.iter().any(|phrase| line.contains(phrase));
        if has_any(&["scheduled restart job,", "scheduling restart"]) {
            return Some(Self::RestartScheduled);
        }
        has_any(&["failed with result", "deactivated successfully", ": succeeded."])
            .then_some(Self::Exited(ExitReason::Unknown))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: &str = "Starting etcd.service - etcd...\nStarted etcd.service - etcd.";
    const CRASH: &str = "etcd.service: Main process exited, code=killed, status=9/KILL\n\
                         etcd.service: Failed with result 'signal'.";
    const RETRY: &str = "etcd.service: Scheduled restart job, restart counter is at 7.";
    const STOPPING: &str = "Stopping etcd.service - etcd...";
    const STOPPED: &str = "Stopped etcd.service - etcd.";

    fn crashes_of_unit(events: &[&str]) -> usize {
        let lines = events.iter().flat_map(|event| event.lines());
        let entries: Vec<_> = lines.map(|line| format!("at 90\nmessage {line}")).collect();
        of_unit(&ProbeAnswer(entries.join("\n")), 100).crashes.len()
    }

    #[test]
    fn a_requested_start_of_a_unit_clears_its_crashes() {
        let looping = [START, CRASH, RETRY, STOPPED, START, CRASH, RETRY, START].join("\n");
        assert_eq!(crashes_of_unit(&[&looping]), 2);
        assert_eq!(crashes_of_unit(&[&looping, CRASH]), 3);

        // While it runs, and while systemd waits to restart it.
        assert_eq!(crashes_of_unit(&[&looping, STOPPING, CRASH, STOPPED, START]), 0);
        assert_eq!(crashes_of_unit(&[&looping, CRASH, STOPPED, START]), 0);
        assert_eq!(crashes_of_unit(&[&looping, CRASH, START, CRASH, RETRY, START]), 1);
    }

    #[test]
    fn only_the_exits_that_an_engine_has_counted_are_crashes() {
        let events = "state running\nrestarts 1\nat 10\naction die\nstatus 0\nat 11\naction start\n\
                      at 90\naction die\nstatus 137\nat 91\naction start";
        let crash =
            Crash { seconds_ago: 10, uptime_seconds: Some(79), exit: ExitReason::Signal(9) };
        let expected =
            CrashHistory { crashes: vec![crash], uptime_seconds: Some(9), has_given_up: false };
        assert_eq!(of_container(&ProbeAnswer(events.to_owned()), 100), expected);
    }

    #[test]
    fn the_log_has_the_starts_whose_events_docker_has_dropped() {
        let crashes = |restarts: usize, events: &str| {
            let logged = "logged-start 10\nlogged-start 40\nlogged-start 70\nlogged-start 90";
            let answer = format!("state running\nrestarts {restarts}\n{logged}\n{events}");
            let history = of_container(&ProbeAnswer(answer), 100);
            history.crashes.iter().map(|crash| crash.seconds_ago).collect::<Vec<_>>()
        };
        assert_eq!(crashes(3, ""), [60, 30, 10]);
        assert_eq!(crashes(3, "at 91\naction start"), [60, 30, 9]);
        assert_eq!(
            crashes(9, "at 89\naction die\nstatus 1\nat 91\naction start"),
            [90, 60, 30, 11]
        );
    }

    #[test]
    fn a_signal_or_a_reboot_clears_the_crashes_of_a_pod() {
        let crashes = |booted: u64, last_words: &str| {
            let events = format!(
                "booted {booted}\ncreated 10\ncreated 20\ncreated 40\ncreated 70\n\
                 written 45\nbegan 41\nlog {{\"level\":\"info\",\"msg\":\"{last_words}\"}}"
            );
            of_pod(&ProbeAnswer(events), 100, true).crashes.len()
        };
        assert_eq!(crashes(0, "serving client traffic"), 2);
        assert_eq!(crashes(0, "received signal; shutting down"), 0);
        assert_eq!(crashes(60, "serving client traffic"), 0);
    }
}
