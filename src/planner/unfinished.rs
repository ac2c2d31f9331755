//! Unfinished work: what an apply has left undone, and how to continue it or back out.
//!
//! It is decided from the cluster and the hosts alone, so everyone gets the same answer. No journal is read here.
//!
//! | work | evidence | decided in |
//! |---|---|---|
//! | a change or upkeep | the intent in the cluster | `change.rs`, `back_out.rs` |
//! | a restore, until its cluster starts | renamed and restored data, stopped API servers | `restore.rs` |

mod back_out;
mod change;
mod restore;

use std::collections::BTreeSet;

use crate::base::finding::Finding;
use crate::base::help::{HintFlag, HintMembers};
use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::observation::{Disturbance, LastApply, LiveMember, Observation};
use crate::model::evidence::hosts::{DataState, HostFacts, MemberSites};
use crate::model::evidence::recording::Evidence;
use crate::model::record::earlier_restarts::ProcessComparison;
use crate::model::record::intent::Intent;
use crate::model::record::last_change::LastChange;
use crate::model::record::member_list_change::MemberListChange;
use crate::model::record::pending::PendingWork;
use crate::model::record::remaining::RecordedStep;
use crate::model::topology::TopologyFile;
use crate::planner::progress::done::compare_processes;
use crate::planner::progress::still_pending::still_pending;

pub(crate) use restore::RestoreStage;

/// The evidence of an unfinished apply in the cluster and on the hosts. It may show that there is none.
#[derive(Debug, Default)]
pub struct UnfinishedWork {
    /// The operator's topology file.
    pub file: Option<TopologyFile>,
    /// The observed cluster. If no member answers, this is `None`, or the observation that a host has kept during the
    /// move of the only voter.
    pub live: Option<Observation>,
    /// The stored intent, and the other evidence from which the suggested commands are planned.
    pub evidence: Evidence,
    /// The cluster's record of the last change, with the starts that it has begun.
    pub last_change: Option<LastChange>,
    /// The facts of the hosts. Empty if the hosts were not read.
    pub sites: MemberSites,
    /// The holder of the cluster's lock, if any. It is read only if there is unfinished work and a leader.
    pub lock_holder: Option<String>,
}

impl UnfinishedWork {
    pub(crate) fn exists(&self) -> bool {
        self.record().is_some() || self.intent().is_some() || self.restore_stage().is_some()
    }

    /// Returns the cluster's record of the last apply, if that apply has not finished.
    pub(crate) fn record(&self) -> Option<&LastApply> {
        self.live.as_ref()?.last_apply.as_ref().filter(|last| !last.finished)
    }

    /// Whether clients are affected, so that a script must not take the cluster for healthy.
    pub(crate) fn affects_clients(&self) -> bool {
        self.restore_stage().is_some()
            || self.serving().is_none()
            || self.down().any(|it| self.was_working_on(it))
    }

    /// Whether the cluster has fewer voters than when the unfinished apply was planned.
    pub(crate) fn lacks_voter(&self) -> bool {
        let Some((intent, live)) = self.intent().zip(self.live.as_ref()) else { return false };
        live.voters().count() < intent.base.voters().count()
    }

    /// The member that is down in the middle of a move. A start by hand might use the wrong host.
    pub(crate) fn moving_member(&self) -> Option<&LiveMember> {
        let (intent, remaining) = (self.intent()?, self.remaining());
        let mut moved = remaining
            .iter()
            .filter(|step| intent.moves(&step.action.member))
            .filter_map(|step| step.now);
        moved.find(|member| is_down(member) && self.was_working_on(member))
    }

    /// Describes the remaining steps, and the state of an unfinished restore on the hosts.
    pub(crate) fn description(&self) -> Vec<String> {
        let steps: Vec<_> = self.remaining().iter().map(ToString::to_string).collect();
        let mut lines = Vec::new();
        if !steps.is_empty() {
            lines.push(format!("left to do: {}", steps.join("; ")));
        } else if self.intent().is_some() {
            lines.push("all of its steps are done".to_owned());
        }
        if self.needs_hosts() {
            lines.push(
                "to see which manual restarts have applied the file's settings, add `--hosts`"
                    .to_owned(),
            );
        }
        lines.extend(self.describe_restore());
        lines.extend(self.leaving_in_outage().iter().map(|member| {
            format!(
                "if the quorum needs {member}, keep it in the file only until the cluster is back"
            )
        }));
        lines
    }

    /// The members that the apply has yet to remove for good, if there is no quorum. Its remedy may ask for their
    /// entries.
    fn leaving_in_outage(&self) -> Vec<&LiveMember> {
        let change = self.member_list_change();
        let live = self.live.iter().filter(|_| self.serving().is_none());
        live.flat_map(|live| &live.members).filter(|it| change.vacates(&it.peer_urls)).collect()
    }

    /// A problem that the apply has not caused, and that must be fixed before it can continue.
    pub(crate) fn unrelated_trouble(&self) -> Option<String> {
        if self.restore_stage().is_some_and(|stage| stage != RestoreStage::Started) {
            return None;
        }

        let Some(live) = self.serving() else {
            let is_planned = self.allowed_outage() && self.moving_member().is_some();
            return (!is_planned).then(|| "the cluster has no quorum".to_owned());
        };
        if self.lock_holder.is_some() {
            return None;
        }

        // A problem that existed at planning time is expected, and may be what the plan repairs.
        let base = &self.intent()?.base;
        let is_new =
            |alarm| live.disturbances.contains_key(alarm) && !base.disturbances.contains_key(alarm);
        if self.restore_stage().is_none()
            && (is_new(&Disturbance::NoSpace) || is_new(&Disturbance::Corrupt))
        {
            return Some("an alarm blocks writes".to_owned());
        }

        let change = self.member_list_change();
        let mut down = self.down().filter(|member| !change.decides_for(member));
        down.find_map(|member| {
            if self.was_working_on(member) {
                self.has_lost_its_data(member).then(|| format!("{member} has lost its data"))
            } else {
                base.down().all(|id| id != member.id).then(|| format!("{member} is down"))
            }
        })
    }

    /// Whether the commands that continue the change or back out of it take care of this member, which is down.
    pub(crate) fn takes_care_of(&self, member: &LiveMember) -> bool {
        if self.serving().is_none() || !is_down(member) {
            return false;
        }
        let starts_it = |step: &RecordedStep<'_>| {
            step.action.op().starts()
                && !step.is_reboot
                && step.now.is_some_and(|it| it.id == member.id)
        };
        self.member_list_change().decides_for(member)
            || (self.remaining().iter().any(starts_it) && self.unrelated_trouble().is_none())
    }

    /// Whether the apply changes the member list, and the operator has no file with that change.
    pub(crate) fn file_lacks_change(&self) -> bool {
        let change = self.member_list_change();
        self.serving().is_some()
            && !change.is_empty()
            && !self.file.as_ref().is_some_and(|file| change.is_in(file))
    }

    /// Adds hints to `finding` on how to continue the unfinished work, and how to back out of it.
    pub(crate) fn add_remedies(&self, finding: &mut Finding) {
        let way_back = if let Some(stage) = self.restore_stage() {
            self.continue_restore(stage, finding);
            self.undo_restore(stage)
        } else {
            self.continue_change(finding);
            self.undo_change()
        };

        match way_back {
            Ok(hints) => finding.help.extend(hints),
            Err(why) => finding.details.push(format!("you cannot back out: {why}").into()),
        }
    }

    /// The cluster, if it has a quorum.
    pub(crate) fn serving(&self) -> Option<&Observation> {
        self.live.as_ref().filter(|live| live.standing().has_quorum())
    }

    const fn intent(&self) -> Option<&Intent> {
        self.evidence.intent.as_ref()
    }

    fn remaining(&self) -> Vec<RecordedStep<'_>> {
        let Some((intent, live)) = self.intent().zip(self.live.as_ref()) else { return Vec::new() };
        intent.remaining(live, &self.compare_processes(intent, live))
    }

    /// Returns the restarts that the planner finds pending.
    fn pending_restarts(&self) -> PendingWork {
        let Some((intent, live)) = self.intent().zip(self.live.as_ref()) else {
            return PendingWork::default();
        };
        still_pending(intent, None, live, &self.compare_processes(intent, live))
    }

    /// Compares the members with the file. The hosts count only if `apply` would read them too.
    fn compare_processes(&self, intent: &Intent, live: &Observation) -> ProcessComparison {
        let Some(file) = &self.file else { return ProcessComparison::default() };
        let hosts = compares_hosts(file).then_some(&self.sites);
        compare_processes::with_hosts(intent, file, live, &self.evidence, hosts)
    }

    /// Whether only its host can show that a member's restart is done, and the hosts were not read.
    fn needs_hosts(&self) -> bool {
        let Some(intent) = self.intent() else { return false };
        let may_be_done = |step: &RecordedStep<'_>| {
            step.action.op().restarts()
                && step.now.is_some_and(|now| {
                    intent.was_restarted_otherwise(now) && intent.writes_settings_of(now.id)
                })
        };
        self.sites.0.is_empty()
            && self.file.as_ref().is_some_and(compares_hosts)
            && self.remaining().iter().any(may_be_done)
    }

    fn member_list_change(&self) -> MemberListChange<'_> {
        self.intent().map_or_default(Intent::member_list_change)
    }

    /// Whether the host of a member that has run shows no data of it, although no step moves that data.
    fn has_lost_its_data(&self, member: &LiveMember) -> bool {
        let is_empty =
            |facts: &HostFacts| facts.data.state == DataState::Empty && !facts.data.is_guess;
        member.name.is_some()
            && self.restore_stage().is_none()
            && self.moving_member().is_none_or(|moving| moving.id != member.id)
            && self.sites.facts_of_member(member.id).is_some_and(is_empty)
    }

    fn down(&self) -> impl Iterator<Item = &LiveMember> {
        self.live.iter().flat_map(|live| &live.members).filter(|member| is_down(member))
    }

    /// Whether the apply has started this member, or the member's step was next when the apply stopped.
    fn was_working_on(&self, member: &LiveMember) -> bool {
        let next =
            self.intent().zip(self.live.as_ref()).and_then(|(it, live)| it.next_member(live));
        next.is_some_and(|next| next.id == member.id) || self.evidence.has_begun_start(member.id)
    }

    /// Whether the apply's plan has a step without a quorum.
    fn allowed_outage(&self) -> bool {
        let Some(intent) = self.intent() else { return false };
        // The record that the only voter's host keeps during its move has no scope.
        intent.scopes.last().map_or(self.record().is_none(), |scope| scope.min_can_lose < 0)
    }
}

/// Builds `flag` with these member names. Returns `None` if there are no names.
fn names_flag(flag: fn(HintMembers) -> HintFlag, names: BTreeSet<Name>) -> Option<HintFlag> {
    (!names.is_empty()).then(|| flag(HintMembers::named(names)))
}

/// Whether a plan for this file sees the settings of the members' processes.
fn compares_hosts(file: &TopologyFile) -> bool {
    file.refreshes() || file.driver.capabilities().runs_locally
}

fn is_down(member: &LiveMember) -> bool {
    !member.health.may_run() || member.health == Health::Unknown
}
