//! Converts the command that a hint suggests into a request to the planner.

use std::collections::BTreeSet;

use super::Advisor;
use crate::base::help::{Command, Flag, Members, Verb};
use crate::cluster::member::Name;
use crate::evidence::databases::LeastFree;
use crate::plan::request::{ChangeRequest, Request, Task, UpkeepRequest};
use crate::topology::Topology;

pub(super) struct Offer {
    pub request: Request,
    /// The members named by `--lost`.
    pub lost: BTreeSet<Name>,
}

impl Offer {
    /// Converts a hint's command into a request. Returns `None` if the command makes no plan, or needs more from the
    /// operator, such as a name or a backup.
    pub(super) fn new(command: &Command, advisor: Advisor<'_>) -> Option<Self> {
        let base = advisor.request;
        let fresh = |task| Request { task, allow_outage: false, ..base.clone() };
        let request = match command.verb {
            None => base.clone(),
            Some(Verb::Plan | Verb::Apply) => fresh(Task::default()),
            Some(Verb::Recover) => fresh(Task::Recover { in_place: false }),
            Some(Verb::Doctor | Verb::Backup) => return None,
        };

        let mut offer = Self { request, lost: BTreeSet::new() };
        command.flags.iter().try_for_each(|flag| offer.add(flag, advisor.topology))?;
        Some(offer)
    }

    /// Applies one flag to the request. Returns `None` if no plan can be made with that flag here.
    fn add(&mut self, flag: &Flag, topology: &Topology) -> Option<()> {
        let task = &mut self.request.task;
        match flag {
            Flag::AllowOutage => self.request.allow_outage = true,
            Flag::Lost(members) => self.lost.extend(names(members, topology)?),
            Flag::InPlace => *task = Task::Recover { in_place: true },
            Flag::FreeSpace => *task = Task::Upkeep(UpkeepRequest::FreeSpace),
            Flag::Defragment { percent } => {
                let if_free = Some(LeastFree::Percent(*percent));
                *task = Task::Upkeep(UpkeepRequest::Defragment { members: None, if_free });
            }
            Flag::DefragmentMembers(members) => {
                let members = Some(names(members, topology)?.into_iter().collect());
                *task = Task::Upkeep(UpkeepRequest::Defragment { members, if_free: None });
            }
            Flag::Reboot(members) => {
                let asked = change(task)?;
                (asked.reboots, asked.members.restart) = (true, names(members, topology)?);
            }
            Flag::Restart(members) => {
                change(task)?.members.restart.extend(names(members, topology)?);
            }
            Flag::Replace(members) => {
                let (asked, names) = (&mut change(task)?.members, names(members, topology)?);
                asked.restart.retain(|name| !names.contains(name));
                asked.replace.extend(names);
            }
            Flag::Downgrade => change(task)?.downgrade = true,
            Flag::Refresh => self.request.refreshes = true,
            // These plans need hashes, empty hosts or a backup, and that evidence is not available for a hint.
            Flag::Trust | Flag::Bootstrap | Flag::Backup(_) | Flag::ForeignBackup | Flag::Hosts => {
                return None;
            }
        }
        Some(())
    }
}

fn names(members: &Members, topology: &Topology) -> Option<BTreeSet<Name>> {
    match members {
        Members::All => Some(topology.members.iter().map(|entry| entry.name.clone()).collect()),
        Members::Named(names) => Some(names.iter().map(|name| name.as_str().into()).collect()),
        Members::Placeholder(_) => None,
    }
}

/// Whether these flags can be added to the command line of a request.
pub(super) fn accepts(request: &Request, flags: &Command) -> bool {
    match (flags.planner(), &request.task) {
        (None, _) | (Some(Verb::Recover), Task::Recover { .. }) => true,
        (Some(Verb::Plan), Task::Change(asked)) => !asked.reboots && !asked.continues_bootstrap,
        _ => false,
    }
}

const fn change(task: &mut Task) -> Option<&mut ChangeRequest> {
    if let Task::Change(asked) = task { Some(asked) } else { None }
}
