//! Whether the supervisor can start a member, and whether a stopped member stays down.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintTask};
use crate::model::cluster::member::Health;
use crate::model::evidence::hosts::{
    DataDirectory, DataState, EtcdStarter, HostFacts, Kubelet, ManifestState, SupervisingUnit,
    Supervisor,
};
use crate::model::topology::{DataPolicy, DriverKind};
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::planner::host_readiness::start_obstacles::{
    StartContext, StartTrigger, as_warning, container,
};

pub(crate) const PUT_MANIFEST_BACK: &str =
    "put that manifest back, and any certificate that was deleted with it";

/// Checks that the host has a supervisor for etcd, and the user that it runs etcd as. `can_start` includes this.
pub(super) fn exists(start: &StartContext<'_>) -> Vec<Finding> {
    match &start.facts.supervisor {
        Supervisor::Unit(unit) => Vec::from_iter(missing_account(start, unit)),
        Supervisor::Kubelet(kubelet) => Vec::from_iter(kubelet_is_down(start, kubelet)),
        Supervisor::Engine(_) => Vec::new(),
        Supervisor::Unknown if start.topology.driver.kind == DriverKind::Process => Vec::new(),
        Supervisor::Unknown => {
            start
                .refusal("no systemd unit, static pod or container for etcd was found")
                .help(HintTask::SetUpHost.say(format!(
                    "install etcd as on the other members, or {}",
                    name_the_unit(start)
                )))
                .into()
        }
    }
}

/// Asks for the name of a unit that was not found.
pub(super) fn name_the_unit(start: &StartContext<'_>) -> String {
    let of_entry = start.job.entry.as_ref().and_then(|entry| entry.host.unit.as_ref());
    match of_entry.or(start.topology.host.unit.as_ref()) {
        Some(unit) => format!("correct `host.unit`, which is `{unit}`"),
        None => "name its unit: `host.unit`".to_owned(),
    }
}

/// Refuses to start an existing member whose static pod has no manifest. Only a member that is new on its host gets a
/// copy of a peer's.
pub(super) fn missing_manifest(start: &StartContext<'_>) -> Option<Finding> {
    let StartContext { job, facts, .. } = *start;
    let Supervisor::Kubelet(Kubelet { manifest, state: ManifestState::Absent, .. }) =
        &facts.supervisor
    else {
        return None;
    };
    let moves = job.entry.as_ref().is_some_and(|entry| entry.data == DataPolicy::Copy);
    (!job.arrives() && !moves).then(|| {
        start
            .refusal(format!("`{manifest}`, the manifest of {}, is missing", job.member))
            .help(PUT_MANIFEST_BACK)
    })
}

pub(super) fn can_start(start: &StartContext<'_>) -> Vec<Finding> {
    let member = &start.job.member;
    let mut findings = match &start.facts.supervisor {
        Supervisor::Unit(unit) => Vec::from_iter(unit_problem(start, unit)),
        Supervisor::Kubelet(kubelet) => kubelet_problems(start, kubelet),
        Supervisor::Engine(_) => Vec::new(),
        Supervisor::Unknown => return exists(start),
    };

    let supervisor = start.facts.supervisor.name().unwrap_or_default();
    if start.facts.supervisor_runs_other_data {
        findings.push(
            start
                .refusal(format!("`{supervisor}` runs an etcd that is not {member}"))
                .help("if nobody needs that etcd, stop and disable it")
                .help("give this member a unit of its own: `host.unit`"),
        );
    }

    for other in &start.facts.other_starters {
        let problem = format!("{} also starts etcd on `{}`", other.name(), start.facts.data.path);
        findings.push(start.refusal(problem).help(other.how_to_disable()));
    }

    let is_own_data = start.facts.data.owner.map(|owner| owner.member)
        == start.job.live.as_ref().map(|live| live.id);
    if let Some(process) =
        start.facts.process.as_ref().filter(|process| !process.is_supervised && is_own_data)
    {
        let pid = process.pid;
        let problem = format!("{member} is running outside of `{supervisor}`, as process {pid}");
        findings.push(
            start
                .refusal(problem)
                .help(Hint::new("stop the process").run_on_host(format!("sudo kill {pid}"))),
        );
    }

    findings
}

fn unit_problem(start: &StartContext<'_>, unit: &SupervisingUnit) -> Option<Finding> {
    let name = &unit.name;
    if unit.is_masked {
        let help = Hint::default().run_on_host(format!("sudo systemctl unmask {name}"));
        return Some(start.refusal(format!("`{name}` is masked")).help(help));
    }

    // A step reloads the unit, and may write the missing file.
    let is_planned = start.occasion == StartTrigger::AsPlanned;
    if unit.is_rejected && (start.occasion == StartTrigger::AsItIs || start.facts.stored.is_none())
    {
        let why = start.facts.not_understood.iter().map(|it| format!("`{}`: {}", it.file, it.why));
        let help = Hint::new("correct the unit, and reload it")
            .run_on_host("sudo systemctl daemon-reload");
        return Some(
            start.refusal(format!("systemd rejects a setting of `{name}`")).details(why).help(help),
        );
    }
    if !is_planned && let Some(file) = &unit.missing_file {
        let problem = format!("`{name}` needs the environment file `{file}`, which is missing");
        return Some(start.refusal(problem).help("restore that file, or take it out of the unit"));
    }

    missing_account(start, unit)
}

fn missing_account(start: &StartContext<'_>, unit: &SupervisingUnit) -> Option<Finding> {
    let SupervisingUnit { name, user, .. } = unit;
    start.facts.readiness.lacks_account.then(|| {
        let problem = format!("the user `{user}` or a group of `{name}` does not exist");
        start.refusal(problem).help("create the user or group as on the other members")
    })
}

fn kubelet_is_down(start: &StartContext<'_>, kubelet: &Kubelet) -> Option<Finding> {
    if start.facts.awaits_kubeadm {
        return start
            .refusal("the kubelet exits at every start, because `/etc/kubernetes/kubelet.conf` is missing")
            .detail("`kubeadm init` and `kubeadm join` write that file")
            .help("set up the kubelet as on the other members")
            .into();
    }

    (!kubelet.runs).then(|| {
        start
            .refusal("the kubelet is not running, so the static pod cannot start")
            .help(Hint::new("start the kubelet").run_on_host("sudo systemctl start kubelet"))
    })
}

fn kubelet_problems(start: &StartContext<'_>, kubelet: &Kubelet) -> Vec<Finding> {
    let down = kubelet_is_down(start, kubelet);
    let copies = kubelet.copies.iter().filter(|_| !start.facts.awaits_kubeadm).map(|copy| {
        start
            .refusal(format!(
                "the kubelet also reads `{copy}`, and may use it instead of etcd's manifest"
            ))
            .detail(format!("etcd's manifest is `{}`", kubelet.manifest))
            .help(EtcdStarter::Manifest(copy.clone()).how_to_disable())
    });
    down.into_iter().chain(copies).collect()
}

/// Reports anything that may start a stopped member again.
///
/// That is a refusal if the job takes the member's data away, because an etcd without its data can bootstrap an empty
/// cluster at the same address. It is also one if the plan destroys the cluster, whose members would form it again, or
/// if etcdplan cannot reliably stop a running member. Otherwise it is a warning.
pub(crate) fn stays_down(job: &Job, facts: &HostFacts, purpose: PlanPurpose) -> Option<Finding> {
    let (host, member, data) = (&job.origin().host, job.subject(), &facts.data);
    if data.owner.zip(job.live.as_ref()).is_some_and(|(owner, live)| owner.member != live.id) {
        return None;
    }
    // An earlier run has already moved the data, and the operator's confirmation file moved with it.
    if data.owner.is_none() && job.op().moves_data() {
        return None;
    }

    // The host was reinstalled. `--destroy` needs proof, because it also stops members that no peer has seen die.
    if job.targets_dead_member() && facts.has_no_trace_of_etcd() && purpose != PlanPurpose::Destroy
    {
        return (data.is_guess && job.op().deletes_data()).then(|| {
            Code::CheckSkipped
                .warning(format!("`{host}`: no data of {member} was found, so none is deleted"))
                .detail(format!(
                    "the host has no supervisor for etcd, and `{}` has no data",
                    data.path
                ))
        });
    }

    let runs = job.live.as_ref().is_some_and(|live| live.health.may_run());
    let is_needed = runs || job.stop_before().is_some() || purpose == PlanPurpose::Destroy;
    if let Some(obstacle) =
        container::obstacle_to_stop(job, facts).or_else(|| not_found(job, facts, purpose))
    {
        return Some(if is_needed {
            obstacle
        } else {
            as_warning(Code::StoppedMemberMayRestart, obstacle)
        });
    }

    let finding = if let Some(other) = facts.other_starters.first() {
        let message = format!("`{host}`: {} would start {member} again", other.name());
        Code::CannotKeepMemberStopped.refusal(message).help(other.how_to_disable())
    } else if facts.awaits_kubeadm && data.state == DataState::Empty {
        // The host was reinstalled.
        return None;
    } else {
        let message = format!(
            "`{host}`: {member} may be started again: {}",
            facts.unknown_starter_hint.as_ref()?
        );
        Code::CannotKeepMemberStopped.refusal(message).help(how_to_disable_unknown_starter(data))
    };

    Some(if data.state != DataState::Empty && job.stop_before().is_some() {
        finding
            .detail("without its data, the member could start an empty cluster at the same address")
    } else if data.state != DataState::Empty && purpose == PlanPurpose::Destroy {
        finding.detail(
            "the destroyed cluster could come back and take writes, for example after a reboot",
        )
    } else if facts.process.is_some() && !facts.supervisor.owns_data() {
        finding.detail("etcdplan could only end its process, and would call it stopped")
    } else {
        as_warning(Code::StoppedMemberMayRestart, finding)
    })
}

/// Returns the hint for a starter that etcdplan cannot disable. The confirmation is a file beside the data, so a host
/// without data has no place for it.
fn how_to_disable_unknown_starter(data: &DataDirectory) -> String {
    const DISABLE: &str = "disable whatever starts its etcd";
    if data.state == DataState::Empty {
        return DISABLE.to_owned();
    }

    let folder = format!("{}/member", data.path);
    let touch = shell_words::join(["sudo", "touch", &format!("{folder}/supervisor-disabled")]);
    // A separate WAL may be all that is left.
    let command = if data.state == DataState::WithoutDatabase {
        format!("{} && {touch}", shell_words::join(["sudo", "mkdir", "-p", &folder]))
    } else {
        touch
    };
    format!("{DISABLE}, then confirm it there: `{command}`")
}

/// Refuses a job if the member's data directory was not found. A script that finds no data has nothing to do and
/// succeeds, which is correct only if it looked in the right directory.
fn not_found(job: &Job, facts: &HostFacts, purpose: PlanPurpose) -> Option<Finding> {
    let (data, deletes) = (&facts.data, job.op().deletes_data());
    let runs = job.live.as_ref().is_some_and(|live| live.health == Health::Healthy);
    let runs_elsewhere =
        runs && data.state == DataState::Empty && !facts.boot.other_etcds.is_empty();
    let is_unknown = if facts.supervisor.owns_data() {
        data.is_guess && deletes
    } else {
        runs_elsewhere || (data.is_guess && (runs || deletes || purpose == PlanPurpose::Destroy))
    };

    is_unknown.then(|| {
        Code::CannotKeepMemberStopped
            .refusal(format!(
                "`{}`: the data of {} was not found",
                job.origin().host,
                job.subject()
            ))
            .detail(format!(
                "it is not in `{}`, so etcdplan could neither stop the member nor delete its data",
                data.path
            ))
            .help(Hint::name_data_dir(job.origin().data_dir.as_deref()))
    })
}
