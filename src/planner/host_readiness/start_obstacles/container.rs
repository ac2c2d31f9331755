//! What keeps etcdplan from starting or stopping a member in a container.

use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::model::etcd_config::{SettingName, SettingSyntax};
use crate::model::evidence::hosts::{
    ComposeServiceRef, ContainerRecreation, HostFacts, StandaloneContainer, Supervisor,
    UnsupportedContainer,
};
use crate::plan::job::Job;
use crate::plan::start_settings::{data_dir, names_a_file, wal_dir};
use crate::planner::host_readiness::start_obstacles::{StartContext, StartTrigger};

const ELSEWHERE_HELP: &str = "set etcd up in another way on a spare host, and replace this member \
    with that host in the file";
pub(super) const EXEC_HELP: &str = "start etcd with your own programs: `driver: { kind: exec }`";

/// Refuses a container setup in which etcdplan cannot start the member at all, so that no other check makes sense.
pub(super) fn obstacle_to_start(start: &StartContext<'_>) -> Option<Finding> {
    let StartContext { job, facts, values, .. } = *start;
    let problem = match facts.unsupported {
        Some(UnsupportedContainer::Bitnami) => {
            "runs through Bitnami's entry point, which changes members and deletes data by itself"
        }
        Some(UnsupportedContainer::RemovedAtStop) => {
            "is in a container with `--rm` that no file describes, so it could not be started again"
        }
        Some(UnsupportedContainer::Swarm | UnsupportedContainer::Rootless) => {
            return obstacle_to_stop(job, facts);
        }
        None => {
            let (supervisor, container) = (&facts.supervisor, facts.supervisor.container()?);
            let mut paths = [SettingName::DATA_DIR, SettingName::WAL_DIR]
                .into_iter()
                .filter_map(|key| values.get(&key));
            let is_mounted = data_dir(values, supervisor).is_some()
                && values.contains_key(&SettingName::WAL_DIR)
                    == wal_dir(values, supervisor).is_some();
            let runs_without = facts.data.is_guess && facts.supervisor_runs_other_data;
            if !container.is_engine_up || !(runs_without || (facts.stored.is_some() && !is_mounted))
            {
                return obstacle_to_stop(job, facts);
            }
            if paths.any(|path| container.is_unreliable(path)) {
                "has its data in an anonymous volume, or in one that is mounted only while it runs"
            } else {
                "has its data outside of any volume, so a new container would lose it"
            }
        }
    };

    Some(refusal(job, problem).help(ELSEWHERE_HELP))
}

/// Refuses a container that etcdplan cannot stop. A member that cannot be started again can still be stopped, so that
/// it can be replaced on another host.
pub(super) fn obstacle_to_stop(job: &Job, facts: &HostFacts) -> Option<Finding> {
    let problem = match facts.unsupported {
        Some(UnsupportedContainer::Swarm) => {
            "is a task of a swarm, which starts it again wherever it likes"
        }
        Some(UnsupportedContainer::Rootless) => {
            "seems to run under a rootless engine, which root cannot control"
        }
        Some(UnsupportedContainer::Bitnami | UnsupportedContainer::RemovedAtStop) | None => {
            let engine =
                facts.supervisor.container().filter(|container| !container.is_engine_up)?.engine;
            let refusal = refusal(job, &format!("needs `{engine}`, which is not running"));
            return Some(
                refusal.help(
                    Hint::new(format!("start `{engine}`, which may start etcd too,"))
                        .run_on_host(format!("sudo systemctl start {engine}")),
                ),
            );
        }
    };
    Some(refusal(job, problem).help(EXEC_HELP))
}

/// Refuses to change settings that exist only in a container, and in no file. The flags and variables of an existing
/// container cannot be changed.
pub(super) fn has_a_file(start: &StartContext<'_>) -> Vec<Finding> {
    let fixed = start.changes.iter().filter(|change| change.place.syntax == SettingSyntax::Engine);
    let names: Vec<_> = fixed.map(|change| change.key.as_str()).collect();
    if names.is_empty() {
        return Vec::new();
    }

    let unread = start.facts.unread_file.iter();
    refusal(start.job, "needs different settings, but no file has them: only its container does")
        .detail(format!("`{}` would change", names.join("`, `")))
        .details(unread.map(|why| format!("`{}` is not used: {}", why.file, why.why)))
        .help(ELSEWHERE_HELP)
        .help(EXEC_HELP)
        .into()
}

/// Checks that compose can recreate the container, and reports what the new one would lack. Compose keeps the container
/// unless its file or its image has changed.
pub(super) fn can_be_made_again(start: &StartContext<'_>) -> Vec<Finding> {
    let edits = start.changes.iter().any(|change| change.place.syntax != SettingSyntax::ConfigFile);
    let due = start
        .facts
        .recreation
        .as_ref()
        .filter(|next| start.occasion == StartTrigger::AsPlanned && (next.is_due || edits));
    let Some(ContainerRecreation { would_fail, losses, files, .. }) = due else {
        return Vec::new();
    };

    if *would_fail {
        return refusal(
            start.job,
            "needs a new container, which docker-compose 1 cannot make with this Docker",
        )
        .help(Hint::new("install version 2 of compose").on_host())
        .into();
    }

    let help = "to keep something, add it to the compose file";
    if let Some((key, path)) =
        start.values.iter().find(|(key, path)| names_a_file(key) && files.contains(path))
    {
        return refusal(
            start.job,
            &format!("needs a new container, which would lack `{path}`, its `{key}`"),
        )
        .help(help)
        .into();
    }

    let lost = losses
        .iter()
        .cloned()
        .chain((!files.is_empty()).then(|| format!("the files `{}`", files.join("`, `"))));

    let member = &start.job.member;
    let problem = format!("a new container for {member} would lack what was added to the old one");
    let warning = start.warning(Code::ContainerLosesChanges, problem).details(lost).help(help);
    Vec::from_iter((!warning.details.is_empty()).then_some(warning))
}

/// Warns before a restart if something else may also manage the container. A unit that runs `compose up` in the
/// foreground may end with the old container, and take the other services with it.
pub(super) fn has_no_second_owner(start: &StartContext<'_>) -> Vec<Finding> {
    let is_alone = matches!(
        start.facts.supervisor,
        Supervisor::Engine(StandaloneContainer { owns_data: true, .. })
    );
    if !is_alone || !start.job.op().restarts() {
        return Vec::new();
    }
    let Some(doubt) = &start.facts.unknown_starter_hint else { return Vec::new() };

    let member = &start.job.member;
    start
        .warning(
            Code::CheckSkipped,
            format!("something else may react when the container of {member} ends"),
        )
        .detail(doubt)
        .detail("with `--abort-on-container-exit`, compose then stops its other services")
        .into()
}

/// Warns that a later `compose up` would start a stopped member again, because a stop leaves the compose file
/// unchanged.
pub(crate) fn compose_would_start(job: &Job, facts: &HostFacts) -> Option<Finding> {
    let (host, member) = (&job.origin().host, job.subject());
    let place = match (&facts.supervisor, &facts.unread_file) {
        (
            Supervisor::Engine(StandaloneContainer {
                compose: Some(ComposeServiceRef { project, service }),
                owns_data: true,
                ..
            }),
            _,
        ) => {
            format!("`{service}` from `{}`", project.files.join("`, `"))
        }
        (_, Some(unread)) => format!("from `{}`", unread.file),
        _ => return None,
    };

    Code::ComposeMayRestartMember
        .warning(format!("`{host}`: a later `compose up` would start {member} again"))
        .help(format!("after this plan, delete its service {place}"))
        .into()
}

fn refusal(job: &Job, problem: &str) -> Finding {
    Code::CannotManageContainer.refusal(format!(
        "`{}`: {} {problem}",
        job.origin().host,
        job.member
    ))
}
