//! The hint that backs out of an unfinished change. `planner/way_back.rs` finds the way, and the planner checks it
//! here.

use super::UnfinishedWork;
use crate::base::help::{Hint, HintSubcommand};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::MemberSite;
use crate::model::record::intent::Intent;
use crate::model::topology::{MemberSpec, TopologyFile};
use crate::planner::way_back::reach::{BegunStarts, ChangeReach};
use crate::planner::way_back::{StoppedChange, UndoTask, WayBack, way_back_from};

impl UnfinishedWork {
    /// Returns the hints that undo the change, or an error that says why it cannot be undone. The list is empty if
    /// there is nothing to undo, or too little is known to give advice.
    pub(super) fn undo_change(&self) -> Result<Vec<Hint>, &'static str> {
        let (Some(intent), Some(live)) = (self.intent(), self.serving()) else {
            return Ok(Vec::new());
        };
        // A plan that began in an outage has only brought the quorum back.
        if intent.is_upkeep() || intent.base.leader.is_none() {
            return Ok(Vec::new());
        }

        let moving = self.moving_member();
        let old_host = moving.and_then(|member| self.sites.facts_of_member(member.id));
        let way = way_back_from(
            intent,
            StoppedChange {
                live,
                reach: &self.reach(intent, live),
                has_quorum: true,
                has_install_hook: self.file.iter().any(|it| it.can_install()),
                has_copied_data: old_host.is_some_and(|facts| facts.data.owner.is_none()),
            },
        )?;

        let mut hint = self.checked_way_back(intent, way)?;
        if let (Some(member), None) = (moving, old_host) {
            hint.conditions.push(format!(
                "if the data of {member} has not left its old host, which `apply` checks"
            ));
        }
        Ok(vec![hint])
    }

    fn reach(&self, intent: &Intent, live: &Observation) -> ChangeReach {
        // Releases before 0.6 record only their restarts.
        let ids = live.members.iter().map(|member| member.id);
        let unrecorded = &ids.filter(|id| intent.has_restarted(*id)).collect();
        let starts =
            BegunStarts { recorded: self.last_change.as_ref(), unrecorded, is_observed: true };
        ChangeReach::new(intent, live, starts, |member| member.to_string().into())
    }

    /// Plans the way back, and returns its hint without the edits that the operator's file already has.
    fn checked_way_back(&self, intent: &Intent, mut way: WayBack) -> Result<Hint, &'static str> {
        let command = HintSubcommand::Apply.with(way.flags.clone());
        let previous = self.file.as_ref().and_then(|file| previous_topology(file, intent, &way));
        way.tasks.retain(|task| {
            !self.file.iter().any(|file| has_edit(file, intent, *task)) && !self.is_undone(*task)
        });
        let words = if way.tasks.is_empty() {
            "apply this file".to_owned()
        } else {
            format!("{}, then run", way.instruction())
        };

        let Some(previous) = previous else {
            return Ok(Hint::alternative("to back out").say(words).run(command).unchecked());
        };
        let plan = self
            .plan(&previous, &command)
            .ok_or("a plan for the previous file would be refused now")?;

        let removed = plan.steps.iter().filter(|step| step.op() == &Op::Remove);
        let mut old = removed.filter_map(|step| intent.base.member(step.member_id?));
        let title = match old.find(|member| member.name.is_some()) {
            Some(member) => format!("to back out, which replaces {member} with a new member"),
            None => "to back out, which loses no data".to_owned(),
        };
        Ok(Hint::alternative(title).say(words).run(command).planned())
    }

    /// Whether the members and their hosts show that someone has already done this task, or made it needless.
    fn is_undone(&self, task: UndoTask) -> bool {
        match task {
            UndoTask::Reinstall { old, .. } => {
                let has_old = |site: &MemberSite| {
                    site.facts().is_ok_and(|facts| facts.readiness.version == Some(old))
                };
                !self.sites.0.is_empty() && self.sites.0.iter().all(has_old)
            }
            UndoTask::SetVersion(old) => {
                let mut members = self.live.iter().flat_map(|live| &live.members);
                self.file.iter().any(|file| file.cluster.version.is_none())
                    && members.all(|member| member.version == Some(old))
            }
            _ => false,
        }
    }
}

/// Whether the operator has already made this edit in `file`.
fn has_edit(file: &TopologyFile, intent: &Intent, task: UndoTask) -> bool {
    let entry_of = |old: &LiveMember| {
        let entry = file.member(old.name.as_ref()?)?;
        let is_same = (&entry.peer_urls, &entry.client_urls, entry.role)
            == (&old.peer_urls, &old.client_urls, old.role);
        is_same.then_some(entry)
    };
    let started = || intent.base.members.iter().filter(|old| old.name.is_some());
    let has_old_entries = if began_midway(intent) {
        !intent.member_list_change().is_in(file)
            && file.members.len() == started().filter_map(entry_of).count()
    } else {
        file.members.len() == started().count() && started().all(|old| entry_of(old).is_some())
    };
    let has_old_members = has_old_entries && !intent.is_for(&file.topology);
    let has_old_settings = |old: &LiveMember| {
        entry_of(old).is_some_and(|entry| intent.settings.changes(Some(old.id), entry).is_empty())
    };

    match task {
        UndoTask::RevertFile | UndoTask::RevertMembers => has_old_members,
        UndoTask::RevertSettings => has_old_members && started().all(has_old_settings),
        UndoTask::SetVersion(old) => file.cluster.version == Some(old),
        UndoTask::NameOldValues
        | UndoTask::Reinstall { .. }
        | UndoTask::UndoOnHosts
        | UndoTask::UndoManualEdits
        | UndoTask::UndoEarlierChange => false,
    }
}

/// Whether the plan continues a change of members, so that its member list is not the one from before that change.
fn began_midway(intent: &Intent) -> bool {
    intent.scopes.len() > 1 && !intent.member_list_change().is_empty()
}

/// Reconstructs the topology from before the change. Returns `None` if the intent's member list does not show it.
fn previous_topology(file: &TopologyFile, intent: &Intent, way: &WayBack) -> Option<TopologyFile> {
    if began_midway(intent) {
        return None;
    }

    let mut previous = file.clone();
    previous.members.clear();
    for old in &intent.base.members {
        let (name, role) = (old.name.clone()?, old.role);
        let (peer_urls, client_urls) = (old.peer_urls.clone(), old.client_urls.clone());
        let mut entry = MemberSpec { name, peer_urls, client_urls, role, ..MemberSpec::default() };
        entry.complete(&file.host, &file.services());
        previous.members.push(entry);
    }

    let named = way.tasks.iter().find_map(|task| match task {
        UndoTask::SetVersion(old) => Some(*old),
        _ => None,
    });
    let oldest = intent.base.members.iter().filter_map(|member| member.version).min();
    previous.cluster.version = named.or(file.cluster.version.and(oldest));
    Some(previous)
}
