//! Asks a host how the last start of a member went.

use std::time::Duration;

use tokio::time::sleep;

use crate::base::finding::Finding;
use crate::base::url::Url;
use crate::live::drivers::ssh::probe::database::is_damaged;
use crate::live::drivers::ssh::probe::installation::Installation;
use crate::live::drivers::ssh::probe::parse;
use crate::live::drivers::ssh::probe::session::{ProbeAnswer, ProbeSession, question};
use crate::live::storage::ExcerptQuery;
use crate::model::etcd_config::{SettingName, StoredSettings, urls};
use crate::model::evidence::default_ids::DEFAULT_IDS;
use crate::model::evidence::etcd_log::{EtcdLog, FailedHandshakes, RejectedCallers};
use crate::model::evidence::hosts::{
    DataState, EarlierCluster, EtcdProcessState, HostFacts, LastStart, OpenFiles, Supervisor,
};
use crate::model::evidence::secret_values::is_secret;

/// The age in seconds below which a running process may be in a crash loop, and just not have logged its error yet.
const YOUNG: u64 = 3;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum LastStartQuestion {
    Time,
    Database,
    Process,
    Unit,
    Container,
    Pod,
    LogFile,
    OtherData,
}

/// Why a member's last start is of interest, which decides how much of it is reported.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LastStartRelevance {
    /// All members are healthy, so this member's log matters only for the connections that it rejects.
    None,
    /// This member is healthy, and its log may say why another member is not.
    Witness,
    Down,
}

impl ProbeSession<'_> {
    pub(super) async fn last_start(
        &self,
        facts: &HostFacts,
        own: Option<&Installation>,
        concern: LastStartRelevance,
    ) -> Result<LastStart, Finding> {
        let stored = own.and_then(Installation::settings).map_or_default(StoredSettings::values);
        let secrets = stored.into_iter().filter(|(key, value)| is_secret(key.as_str(), value));
        let secrets: Vec<_> = secrets.map(|(_, value)| value).collect();

        let mut last = self.read_last_start(facts, &secrets).await?;
        if concern != LastStartRelevance::Down {
            last.unused_data = self.unused_data(&facts.data).await?;
            last.log = if concern == LastStartRelevance::Witness {
                last.log.of_witness()
            } else {
                <_>::default()
            };
            (last.seconds, last.is_retried, last.open_files, last.other_data) = <_>::default();
            return Ok(LastStart { state: EtcdProcessState::Running, ..last });
        }

        for _ in 0..YOUNG {
            if last.state != EtcdProcessState::Running
                || last.seconds.is_none_or(|age| age >= YOUNG)
            {
                break;
            }
            sleep(Duration::from_secs(1)).await;
            last = self.read_last_start(facts, &secrets).await?;
        }

        // The kubelet may start the next container between two questions, so a pod's history can lack its last crash.
        let may_have_restarted =
            facts.crash_history.iter().any(|history| !history.crashes.is_empty())
                || matches!(facts.supervisor, Supervisor::Kubelet(_));
        if may_have_restarted
            && !last.log.is_fatal
            && let Some(question) = log_of_recent_starts(&facts.supervisor)
        {
            let log = self.ask_one(question).await?.text("log");
            last.previous_error = EtcdLog::previous_error(&log, &secrets);
        }

        Ok(last)
    }

    /// Looks for signs that the host has served in a cluster.
    pub(super) async fn earlier_cluster(
        &self,
        facts: &HostFacts,
    ) -> Result<EarlierCluster, Finding> {
        let log = match &facts.supervisor {
            Supervisor::Unit(unit) => Some(question("elections", [&unit.name])),
            other => log_of_recent_starts(other),
        };
        let log = match log {
            Some(question) => self.ask_one(question).await?,
            None => ProbeAnswer::default(),
        };
        let unconfigured = DEFAULT_IDS.member.to_string();
        let had_leader =
            log.all("log").any(|it| it.contains("elected leader") && !it.contains(&unconfigured));

        let nearby = self.ask_one(question("unused_data", [&facts.data.path])).await?;
        let mut data = Vec::new();
        for record in nearby.records("path") {
            let found =
                parse::directory(&record, record.get("path").unwrap_or_default(), None).data;
            let has_served = match found.owner {
                Some(DEFAULT_IDS) => {
                    let database = self.database(&found.path, ExcerptQuery::History).await?;
                    database.is_some_and(|it| it.last_write().is_some())
                }
                owner => owner.is_some(),
            };
            data.extend(has_served.then_some(found.path));
        }
        Ok(EarlierCluster { had_leader, data })
    }

    async fn read_last_start(
        &self,
        facts: &HostFacts,
        secrets: &[String],
    ) -> Result<LastStart, Finding> {
        let answers = self.ask_named(questions(facts)).await?;
        let [process, unit, container, pod, file] = [
            LastStartQuestion::Process,
            LastStartQuestion::Unit,
            LastStartQuestion::Container,
            LastStartQuestion::Pod,
            LastStartQuestion::LogFile,
        ]
        .map(|topic| answers.to(&topic));

        // A unit may only have launched a container that now runs detached.
        let is_detached =
            unit.get("SubState") == Some("exited") || container.get("status") == Some("paused");
        let (answer, state) = match &facts.supervisor {
            Supervisor::Unit(_) if !is_detached || container.0.is_empty() => (unit, of_unit(unit)),
            Supervisor::Unit(_) | Supervisor::Engine(_) => (container, of_container(container)),
            Supervisor::Kubelet(_) | Supervisor::Unknown if process.get("state").is_some() => {
                (pod, EtcdProcessState::Running)
            }
            Supervisor::Kubelet(_) => (pod, of_exit(pod)),
            Supervisor::Unknown => (pod, EtcdProcessState::Stopped),
        };

        let number = ProbeAnswer::number::<u64>;
        let mut sources =
            vec![answer.text("log"), answer.get("error").unwrap_or_default().to_owned()];
        if number(file, "modified") >= number(answer, "began") {
            sources.push(file.text("log"));
        }

        let now = number(answers.to(&LastStartQuestion::Time), "now");
        let is_running = process.get("state").is_some() && !state.has_ended();
        let runs_at = match now {
            Some(now) if is_running => now.try_into().ok(),
            _ => None,
        };
        let zone = answers.to(&LastStartQuestion::Time).get("zone").unwrap_or("Z");
        let mut callers = runs_at.map_or_default(|now| RejectedCallers::read(&sources, now, zone));
        if !callers.foreign.is_empty() {
            let listeners = urls(
                &facts.settings().unwrap_or_default(),
                &SettingName::named("ETCD_LISTEN_PEER_URLS"),
            );
            let port = listeners.iter().find_map(Url::port).unwrap_or(2380);
            let sockets = self.ask_one(format!("connections_to {port}")).await?;
            callers.connected = sockets.all("from").map(RejectedCallers::host_of).collect();
        }

        let (state, log) = match unit.get("failed-dependency") {
            // systemd does not try to start etcd, so its state and its log are those of an earlier start.
            Some(other) if state.has_ended() => {
                (EtcdProcessState::Failed, EtcdLog::of_dependency(other))
            }
            _ => (state, EtcdLog::read(&sources, secrets, runs_at)),
        };

        let state = match process.get("state") {
            Some("T" | "t") => EtcdProcessState::Suspended,
            // Somebody has started etcd outside of its supervisor.
            Some(_) if state.has_ended() => EtcdProcessState::Running,
            _ if !state.has_ended() => state,
            _ if [answer, container].iter().any(|it| it.get("out-of-memory").is_some()) => {
                EtcdProcessState::OutOfMemory
            }
            _ if log.was_asked_to_stop => EtcdProcessState::Stopped,
            _ if answer.get("code").is_none() && pod.get("began").is_some() && !log.is_fatal => {
                EtcdProcessState::Vanished
            }
            _ => state,
        };

        let since = number(answer, if state.has_ended() { "changed" } else { "began" });
        let other_data = answers.to(&LastStartQuestion::OtherData).records("path").into_iter();
        let other_data = other_data.filter_map(|record| {
            let found = parse::directory(&record, record.get("path")?, None).data;
            Some((found.path, found.owner?))
        });

        Ok(LastStart {
            state,
            seconds: now.zip(since).and_then(|(now, since)| now.checked_sub(since)),
            idle_seconds: now
                .zip(number(answers.to(&LastStartQuestion::Database), "written"))
                .and_then(|(now, then)| now.checked_sub(then)),
            is_retried: unit.get("SubState").is_some_and(|state| state.contains("auto-restart"))
                || container.get("status") == Some("restarting")
                || matches!(facts.supervisor, Supervisor::Kubelet(_)),
            log,
            previous_error: None,
            callers,
            failed_handshakes: runs_at
                .map_or_default(|now| FailedHandshakes::read(&sources, now, zone)),
            is_database_damaged: is_damaged(answers.to(&LastStartQuestion::Database)),
            open_files: (number(process, "files").zip(number(process, "limit")))
                .map(|(open, limit)| OpenFiles { open, limit }),
            other_data: other_data.collect(),
            unused_data: Vec::new(),
            earlier_cluster: EarlierCluster::default(),
            exceeded_timeout: exceeded_timeout(unit),
        })
    }
}

fn log_of_recent_starts(supervisor: &Supervisor) -> Option<String> {
    match supervisor {
        Supervisor::Unit(unit) => Some(question("unit_log", [&unit.name])),
        Supervisor::Kubelet(pod) => Some(question("pod_events", [&pod.manifest])),
        Supervisor::Engine(_) | Supervisor::Unknown => {
            let container = supervisor.container()?;
            Some(question(
                "container_log",
                [&container.engine.to_string(), container.names.first()?],
            ))
        }
    }
}

fn questions(facts: &HostFacts) -> Vec<(LastStartQuestion, String)> {
    let HostFacts { supervisor, data, process, .. } = facts;
    let settings = facts.settings().unwrap_or_default();
    let mut outputs = settings.get("ETCD_LOG_OUTPUTS").into_iter().flat_map(|all| all.split(','));
    let file = outputs.find(|output| output.starts_with('/') && !output.starts_with("/dev/"));

    let container = supervisor.container().and_then(|container| {
        let engine = container.engine.to_string();
        Some(question("start_of_container", [&engine, container.names.first()?]))
    });
    let of_supervisor = match supervisor {
        Supervisor::Unit(unit) => {
            Some((LastStartQuestion::Unit, question("start_of_unit", [&unit.name])))
        }
        Supervisor::Kubelet(pod) => {
            Some((LastStartQuestion::Pod, question("start_of_pod", [&pod.manifest])))
        }
        Supervisor::Engine(_) | Supervisor::Unknown => None,
    };

    let file = file.and_then(|file| supervisor.host_path(file));
    let lacks_data = data.state != DataState::Whole;
    let all = [
        Some((
            LastStartQuestion::Database,
            question("database_header", [format!("{}/member", data.path)]),
        )),
        lacks_data.then(|| (LastStartQuestion::OtherData, question("other_data", [&data.path]))),
        of_supervisor,
        container.map(|question| (LastStartQuestion::Container, question)),
        file.map(|file| (LastStartQuestion::LogFile, question("log_in_file", [file]))),
        process
            .as_ref()
            .map(|process| (LastStartQuestion::Process, format!("process_state {}", process.pid))),
        Some((LastStartQuestion::Time, "date '+now %s%nzone %z'".to_owned())),
    ];
    all.into_iter().flatten().collect()
}

/// Returns the unit's start timeout if the last start exceeded it. A start by etcdplan lifts the limit until the next
/// boot, so it can succeed although it takes too long.
fn exceeded_timeout(unit: &ProbeAnswer) -> Option<String> {
    let limit = unit.get("limit").filter(|limit| !["0", "infinity"].contains(limit))?;
    // Without a unit, systemd means seconds.
    let allowed = limit.parse().map(Duration::from_secs).or(humantime::parse_duration(limit)).ok();
    let took = unit.number("took").map(Duration::from_micros);
    let is_slow = took.zip(allowed).is_some_and(|(took, allowed)| took > allowed);
    (is_slow || unit.get("outcome") == Some("timeout")).then(|| limit.to_owned())
}

fn of_unit(unit: &ProbeAnswer) -> EtcdProcessState {
    let get = |name| unit.get(name).unwrap_or_default();
    let has_ended = ["inactive", "failed"].contains(&get("ActiveState"))
        || get("SubState").contains("auto-restart");
    match (get("Result"), get("ExecMainStatus").parse()) {
        _ if get("FreezerState") == "frozen" => EtcdProcessState::Paused,
        _ if !has_ended => EtcdProcessState::Running,
        ("success", _) => EtcdProcessState::Stopped,
        ("oom-kill", _) => EtcdProcessState::OutOfMemory,
        ("signal" | "core-dump", Ok(signal)) => EtcdProcessState::Killed { signal },
        // The client of a container engine passes on the exit code of its container.
        (_, Ok(137)) => EtcdProcessState::Killed { signal: 9 },
        _ => EtcdProcessState::Failed,
    }
}

fn of_container(container: &ProbeAnswer) -> EtcdProcessState {
    let has_error = container.get("error").is_some_and(|error| !error.is_empty());
    match (container.get("status"), container.get("code")) {
        (Some("running"), _) => EtcdProcessState::Running,
        (Some("paused"), _) => EtcdProcessState::Paused,
        _ if has_error => EtcdProcessState::Failed,
        (None, _) | (_, Some("0")) => EtcdProcessState::Stopped,
        _ => of_exit(container),
    }
}

/// Interprets a container's exit code. An engine reports a signal as 128 plus its number.
fn of_exit(container: &ProbeAnswer) -> EtcdProcessState {
    match container.number::<u8>("code") {
        Some(code @ 129..=159) => EtcdProcessState::Killed { signal: code - 128 },
        _ => EtcdProcessState::Failed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_is_compared_with_its_timeout_as_systemd_spells_it() {
        let is_exceeded = |limit: &str| {
            let answer = format!("outcome started\nlimit {limit}\ntook 100000000");
            exceeded_timeout(&ProbeAnswer(answer)).is_some()
        };
        assert!(["90", "90s", "1min 30s", "1m", "500ms"].into_iter().all(is_exceeded));
        assert!(!["120", "2min", "1min 41s", "1h", "0", "infinity"].into_iter().any(is_exceeded));
    }
}
