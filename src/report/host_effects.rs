//! What the scripts in `drivers/shell` change on a host besides etcd's settings and data. A verbose plan lists it.

use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::{SupervisingUnit, Supervisor};
use crate::model::topology::{DriverKind, SettingsPolicy};
use crate::plan::{Plan, Step};

const STARTS_UNIT: &str = "lifts the unit's start timeout until the next reboot (`TimeoutStartSec=0` in a drop-in \
                           under `/run`), enables the unit, and runs `systemctl daemon-reload` and `reset-failed`";

/// Describes the routine changes that a step makes on its host. Returns `None` unless the step is a start, a restart or
/// a stop with the `ssh` or `manual` driver.
pub(super) fn of_step(plan: &Plan, step: &Step) -> Option<String> {
    if !matches!(plan.topology.driver.kind, DriverKind::Ssh | DriverKind::Manual) {
        return None;
    }

    let effects = match step.op() {
        Op::Start { .. } | Op::Restart { .. } => {
            let mut effects = of_start(supervisor(plan, step));
            if may_edit_files(plan, step) {
                effects.push("keeps a copy of each edited file as `.NAME.old`");
            }
            effects
        }
        Op::Stop { .. } => of_stop(supervisor(plan, step)),
        _ => return None,
    };

    let condition = if supervisor(plan, step).is_none() { "under systemd, " } else { "" };
    Some(format!("{condition}{}", effects.join("; ")))
}

/// Returns the supervisor on the step's host, if known. For a member that moves, a stop uses the old host, and a start
/// the new one.
fn supervisor<'p>(plan: &'p Plan, step: &Step) -> Option<&'p Supervisor> {
    let sites = plan.sites()?;
    let site = match step.member_id {
        Some(id) if !step.op().starts() => sites.of_member(id),
        _ => sites.of_entry(&step.action.member),
    };
    let supervisor = &site?.facts().ok()?.supervisor;
    (*supervisor != Supervisor::Unknown).then_some(supervisor)
}

fn of_start(supervisor: Option<&Supervisor>) -> Vec<&'static str> {
    let mut effects = match supervisor {
        Some(Supervisor::Kubelet(_)) => {
            vec!["may rename the manifest to make the kubelet start a new pod"]
        }
        Some(Supervisor::Engine(standalone)) if standalone.compose.is_some() => {
            vec![
                "runs `compose up`, which may recreate the container, and restores its restart policy",
            ]
        }
        Some(Supervisor::Engine(_)) => vec!["restores the container's restart policy"],
        Some(Supervisor::Unit(SupervisingUnit { is_quadlet: true, .. })) => {
            vec!["unmasks the unit", STARTS_UNIT]
        }
        Some(Supervisor::Unit(_) | Supervisor::Unknown) | None => vec![STARTS_UNIT],
    };

    let container_user = supervisor.and_then(|it| it.container()?.user.as_ref());
    let dynamic_user = supervisor.and_then(|it| it.sandbox()?.dynamic_user.as_ref());
    if container_user.is_some() || dynamic_user.is_some() {
        effects.push("makes etcd's user the owner of the data if etcd is stopped");
    }
    effects
}

fn of_stop(supervisor: Option<&Supervisor>) -> Vec<&'static str> {
    let mut effects = match supervisor {
        Some(Supervisor::Kubelet(_)) => vec!["renames the manifest to `.NAME.stopped`"],
        Some(Supervisor::Engine(_)) => Vec::new(),
        Some(Supervisor::Unit(SupervisingUnit { is_quadlet: true, .. })) => vec!["masks the unit"],
        Some(Supervisor::Unit(_) | Supervisor::Unknown) | None => vec!["disables the unit"],
    };

    if supervisor.and_then(Supervisor::container).is_some() {
        effects.push("sets the container's restart policy to `no`");
    }
    effects.push("leaves a `supervisor-*` marker in the data directory");
    effects
}

fn may_edit_files(plan: &Plan, step: &Step) -> bool {
    let Some(settings) = plan.settings() else {
        return plan.topology.driver.kind == DriverKind::Ssh
            && plan.topology.host.settings == SettingsPolicy::Write;
    };
    settings.iter().any(|own| own.member == step.action.member && !own.changes.is_empty())
}
