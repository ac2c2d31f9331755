//! Keeps the `install` hook from taking down a second member after it may have broken one.

use crate::base::finding::{Code, Finding};
use crate::base::help::{HintFlag, HintPremise, HintTask};
use crate::model::cluster::op::Op;
use crate::plan::step_safety::{RuleContext, when};

/// Refuses to restart a running member with a new etcd while another has been down since its `install` hook ran.
/// Installing a package restarts etcd, so the hook may be the cause.
pub(super) fn none_has_failed(case: &RuleContext<'_>) -> Option<Finding> {
    let (Op::Restart { version, .. } | Op::Reboot { version, .. }) = case.op else { return None };
    let is_untried = |name| case.evidence.untried_installs.contains(name);
    let target = case.target().filter(|target| target.health.may_run())?;
    when(*version != target.version || is_untried(case.member))?;

    let (name, _) =
        case.other_members().find(|(name, other)| is_untried(*name) && !other.health.may_run())?;
    Code::MemberDownAfterInstall
        .refusal(format!("{name} has not come back since the `install` hook ran for it"))
        .detail(format!("the same could happen to {}", case.member))
        .help(
            HintTask::FixCause
                .say("find the cause in its log, and start it first")
                .run(HintFlag::restart(name)),
        )
        .help(
            HintPremise::DataIsLost
                .when("if it is lost")
                .asks(HintTask::SetRunningVersion)
                .say("replace it first, with `cluster.version` set to the running version")
                .run(HintFlag::replace(name)),
        )
        .into()
}
