//! Converts the command that a hint suggests into a request to the planner.

use std::collections::BTreeSet;

use super::HintChecker;
use crate::base::help::{HintCommand, HintFlag, HintMembers, HintSubcommand};
use crate::model::cluster::member::Name;
use crate::model::evidence::databases::LeastFree;
use crate::model::topology::Topology;
use crate::planner::request::{ChangeRequest, DriftMode, PlanRequest, PlanTask, UpkeepRequest};

pub(super) struct HintRequest {
    pub request: PlanRequest,
    /// The members named by `--lost`.
    pub lost: BTreeSet<Name>,
}

impl HintRequest {
    /// Converts a hint's command into a request. Returns `None` if the command makes no plan, or needs more from the
    /// operator, such as a name or a backup.
    pub(super) fn new(command: &HintCommand, advisor: HintChecker<'_>) -> Option<Self> {
        let base = advisor.request;
        let request = match command.verb.and(command.planner()) {
            None => base.clone(),
            Some(HintSubcommand::Plan | HintSubcommand::Apply) => {
                base.for_other_task(PlanTask::default())
            }
            Some(HintSubcommand::Recover) => {
                base.for_other_task(PlanTask::Recover { in_place: false })
            }
            Some(HintSubcommand::Doctor | HintSubcommand::Backup) => return None,
        };

        let mut offer = Self { request, lost: BTreeSet::new() };
        command.flags.iter().try_for_each(|flag| offer.add(flag, advisor.file))?;
        Some(offer)
    }

    /// Applies one flag to the request. Returns `None` if no plan can be made with that flag here.
    fn add(&mut self, flag: &HintFlag, topology: &Topology) -> Option<()> {
        let task = &mut self.request.task;
        match flag {
            HintFlag::AllowOutage => self.request.allow_outage = true,
            HintFlag::Lost(members) => self.lost.extend(names(members, topology)?),
            HintFlag::InPlace => *task = PlanTask::Recover { in_place: true },
            HintFlag::FreeSpace => *task = PlanTask::Upkeep(UpkeepRequest::FreeSpace),
            HintFlag::Defragment { percent } => {
                let if_free = Some(LeastFree::Percent(*percent));
                *task = PlanTask::Upkeep(UpkeepRequest::Defragment { members: None, if_free });
            }
            HintFlag::DefragmentMembers(members) => {
                let members = Some(names(members, topology)?.into_iter().collect());
                *task = PlanTask::Upkeep(UpkeepRequest::Defragment { members, if_free: None });
            }
            HintFlag::Reboot(members) => {
                let asked = change(task)?;
                (asked.reboots, asked.members.restart) = (true, names(members, topology)?);
            }
            HintFlag::Restart(members) => {
                change(task)?.members.restart.extend(names(members, topology)?);
            }
            HintFlag::Replace(members) => {
                let (asked, names) = (&mut change(task)?.members, names(members, topology)?);
                asked.restart.retain(|name| !names.contains(name));
                asked.replace.extend(names);
            }
            HintFlag::Downgrade => change(task)?.downgrade = true,
            HintFlag::Refresh => self.request.drift = DriftMode::Refresh,
            // These plans need hashes, empty hosts or a backup, and that evidence is not available for a hint.
            HintFlag::Trust
            | HintFlag::Bootstrap
            | HintFlag::Backup(_)
            | HintFlag::ForeignBackup
            | HintFlag::Hosts => {
                return None;
            }
        }
        Some(())
    }
}

fn names(members: &HintMembers, topology: &Topology) -> Option<BTreeSet<Name>> {
    match members {
        HintMembers::All => Some(topology.members.iter().map(|entry| entry.name.clone()).collect()),
        HintMembers::Named(names) => Some(names.iter().map(|name| name.as_str().into()).collect()),
        HintMembers::Placeholder(_) => None,
    }
}

/// Whether these flags can be added to the command line of a request.
pub(super) fn accepts(request: &PlanRequest, flags: &HintCommand) -> bool {
    match (flags.planner(), &request.task) {
        (None, _) | (Some(HintSubcommand::Recover), PlanTask::Recover { .. }) => true,
        (Some(HintSubcommand::Plan), PlanTask::Change(asked)) => !asked.reboots && !asked.bootstrap,
        _ => false,
    }
}

const fn change(task: &mut PlanTask) -> Option<&mut ChangeRequest> {
    if let PlanTask::Change(asked) = task { Some(asked) } else { None }
}
