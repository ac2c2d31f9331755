//! Checks that a member comes back after a reboot, with the same version and settings.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintTask};
use crate::base::url::Url;
use crate::base::version::Version;
use crate::model::etcd_config::{SettingName, urls};
use crate::model::evidence::hosts::{
    HostFacts, Kubelet, ManifestState, SettingChange, StandaloneContainer, Supervisor, covers,
    image_version,
};
use crate::model::topology::Topology;
use crate::plan::job::Job;
use crate::plan::listening::Traffic;
use crate::plan::start_settings::StartSettings;
use crate::planner::host_readiness::start_obstacles::StartContext;

const CORRECT_THE_HOST: &str = "make these changes on that host, and run the same command again";

pub(super) fn starts_etcd(start: &StartContext<'_>) -> Vec<Finding> {
    Vec::from_iter(would_not_start(start.job, start.facts))
}

/// Refuses a reboot after which the stored image would run a different etcd version. The version of a unit's binary is
/// checked as for a restart.
pub(super) fn keeps_version(start: &StartContext<'_>) -> Vec<Finding> {
    let image = start.facts.stored.as_ref().and_then(|stored| stored.get(&SettingName::IMAGE));
    let next = image.and_then(image_version);
    Vec::from_iter(next.and_then(|next| would_change_version(start.job, start.topology, next)))
}

pub(super) fn keeps_settings(&StartContext { job, facts, .. }: &StartContext<'_>) -> Vec<Finding> {
    would_change_settings(job, facts).into_iter().chain(would_stop_listening(job, facts)).collect()
}

pub(super) fn refusal(job: &Job, problem: &str) -> Finding {
    let (host, member) = (&job.place().host, &job.member);
    Code::WouldNotSurviveReboot.refusal(format!("`{host}`: after a reboot, {member} {problem}"))
}

fn would_not_start(job: &Job, facts: &HostFacts) -> Option<Finding> {
    let refusal = refusal(job, "would not start");
    if let Supervisor::Kubelet(Kubelet { manifest, state, .. }) = &facts.supervisor
        && *state != ManifestState::Active
    {
        return Some(refusal.detail(format!("`{manifest}` is missing")));
    }

    if let Supervisor::Engine(StandaloneContainer { name, starts_at_boot, .. }) = &facts.supervisor
    {
        if !starts_at_boot {
            return Some(
                refusal.detail(format!("the restart policy of `{name}` does not start it at boot")),
            );
        }
        // The engine starts the existing container, whatever its file says by now.
        let forced = SettingName::named("ETCD_FORCE_NEW_CLUSTER");
        let value = facts.running().and_then(|running| running.get(&forced));
        if value.is_some_and(|value| !forced.is_same(Some(value), Some("false"))) {
            return Some(refusal.detail(format!(
                "`{name}` was made with force-new-cluster, and would start a separate cluster"
            )));
        }
    }

    let units = &facts.boot.disabled_units;
    (!units.is_empty()).then(|| {
        refusal.details(units.iter().map(|unit| format!("`{unit}` does not start at boot"))).help(
            Hint::default()
                .asks(HintTask::Enable)
                .run_on_host(format!("sudo systemctl enable {}", shell_words::join(units))),
        )
    })
}

pub(crate) fn would_change_version(job: &Job, file: &Topology, next: Version) -> Option<Finding> {
    let planned = job.op().started_version(None).filter(|planned| *planned != next)?;
    let refusal = refusal(job, &format!("would run etcd {next} instead of {planned}"))
        .help(Hint::install_there(planned));
    if file.cluster.version == Some(next) {
        return Some(refusal);
    }
    Some(refusal.help(format!("to plan that upgrade: `cluster.version: \"{next}\"`")))
}

/// Refuses a reboot that would activate stored settings that differ from the file. Values that the member already runs
/// with are ignored.
fn would_change_settings(job: &Job, facts: &HostFacts) -> Option<Finding> {
    let mut corrections = StartSettings::new(job, facts, None).changes(facts);
    corrections.retain(|SettingChange { key, from, .. }| {
        let running = facts.running().map(|running| running.get(key).map(String::as_str));
        running.is_none_or(|now| !key.is_same(now, from.as_deref()))
    });

    let lines = SettingChange::by_file(&corrections).into_iter().flat_map(|(file, changes)| {
        let diff = changes.into_iter().flat_map(SettingChange::diff);
        [format!("`{file}` needs these changes:")].into_iter().chain(diff)
    });

    let refusal = refusal(job, "would not have the settings of the file").details(lines);
    (!corrections.is_empty()).then(|| refusal.help(HintTask::Repeat.say(CORRECT_THE_HOST)))
}

/// Refuses a reboot after which the member would lose a listener.
///
/// A restart keeps the host's listeners, so it would not correct this. The running listeners are unknown once a
/// configuration file has changed. Those in the topology file are then used, of which only the scheme and the port are
/// certain.
fn would_stop_listening(job: &Job, facts: &HostFacts) -> Option<Finding> {
    let (stored, entry) = (facts.stored.as_ref()?.values(), job.entry.as_ref()?);
    [Traffic::Peer, Traffic::Client].into_iter().find_map(|traffic| {
        let (key, in_file) = (traffic.setting(), traffic.listeners_in_file(entry));
        let (next, now) = (urls(&stored, &key), facts.running().map(|now| urls(now, &key)));
        let replaces = |next: &Url, old: &Url| match now {
            Some(_) => covers(next, old),
            None => {
                (next.scheme(), next.port()) == (old.scheme(), old.port())
                    && (old.is_localhost() || !next.is_localhost())
            }
        };
        let mut needed = now.as_ref().unwrap_or(in_file).iter();
        let lost = needed.find(|old| !next.iter().any(|next| replaces(next, old)))?;
        refusal(job, &format!("would not listen on `{lost}`"))
            .detail(format!("`{key}` needs that URL, and has `{next}`"))
            .help(HintTask::Repeat.say(CORRECT_THE_HOST))
            .into()
    })
}
