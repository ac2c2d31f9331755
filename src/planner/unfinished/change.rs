//! The command that continues an unfinished change, planned for the cluster as it is now.

use std::collections::BTreeSet;

use super::{RestoreStage, UnfinishedWork, is_down, names_flag};
use crate::base::finding::Finding;
use crate::base::help::{Hint, HintCommand, HintFlag, HintSubcommand};
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::MemberSites;
use crate::model::evidence::recording::{Evidence, Recording};
use crate::model::record::intent::Intent;
use crate::model::record::pending::RestartCause;
use crate::model::record::remaining::RecordedStep;
use crate::model::topology::TopologyFile;
use crate::plan::Plan;
use crate::planner::advice::HintChecker;
use crate::planner::request::PlanRequest;

impl UnfinishedWork {
    /// Adds the hint for continuing the unfinished change to `finding`.
    pub(super) fn continue_change(&self, finding: &mut Finding) {
        let Some(intent) = self.intent() else {
            finding.details.push("the cluster has no record of its steps".into());
            return finding
                .help
                .push(Hint::when("to see what the file still asks for").run(HintSubcommand::Plan));
        };

        let command = self.continuing_command(intent);
        let goal = if self.remaining().is_empty() {
            "to record that it has finished"
        } else {
            "to continue"
        };
        if self.file.iter().any(|file| self.continues_with(file, intent, &command)) {
            return self.offer(finding, Hint::when(goal).run(command));
        }

        if self.file.is_some() {
            finding.details.push("it used a different version of the topology file".into());
        }
        let hint = Hint::when(goal).say("get its version of the file first").run(command);
        finding.help.push(hint.unchecked());
    }

    /// Adds a hint to `finding` if the planner accepts its command, or else the reason why not. Without a file or a
    /// live cluster, the hint is added unchecked.
    pub(super) fn offer(&self, finding: &mut Finding, hint: Hint) {
        match (&self.file, &self.live) {
            (Some(file), Some(live)) => {
                // The hints for a restore that has touched data have their own manual steps, which change the hosts.
                let are_current = !self.sites.0.is_empty()
                    && self.restore_stage().is_none_or(|it| it == RestoreStage::ApiServersStopped);
                let hosts = (are_current && self.has_read_targets()).then_some(&self.sites);
                self.ask_planner(file, live, hosts, |advisor| advisor.offer(finding, hint, &[]));
            }
            _ => finding.help.push(hint.unchecked()),
        }
    }

    /// Whether the hosts that were read include the new host of each member that moves. If not, the checks would take
    /// its old host for the new one.
    fn has_read_targets(&self) -> bool {
        self.intent().iter().flat_map(|intent| &intent.steps).all(|step| match step.op() {
            Op::MoveData { to, .. } => self.sites.0.iter().any(|site| site.host == to.host),
            _ => true,
        })
    }

    /// Builds the `apply` command that continues the change, with only the flags that the remaining steps need.
    fn continuing_command(&self, intent: &Intent) -> HintCommand {
        let (mut flags, mut frees_space) = (Vec::new(), false);
        let [mut restart, mut reboot, mut replace, mut defragment]: [BTreeSet<Name>; 4] =
            Default::default();
        let (remaining, pending) = (self.remaining(), self.pending_restarts());
        let needs_flag = |member: &LiveMember| {
            pending.restarts.get(&member.id).is_some_and(|restart| match restart.cause {
                RestartCause::Flag => true,
                RestartCause::File => is_down(member),
                RestartCause::PeerUrls => false,
            })
        };
        for step in &remaining {
            let name = step.action.member.clone();
            match step.action.op() {
                Op::Restart { .. } if step.is_reboot => _ = reboot.insert(name),
                Op::Restart { .. } | Op::Start { .. } if step.now.is_some_and(needs_flag) => {
                    restart.insert(name);
                }
                // Once the old member is gone, the flag would mean the new one.
                Op::AddLearner { peer_urls } => {
                    let mut leaving = remaining.iter().filter(|it| it.action.op() == &Op::Remove);
                    if leaving.any(|it| it.now.is_some_and(|old| old.peer_urls == *peer_urls)) {
                        replace.insert(name);
                    }
                }
                Op::Defragment { .. } => _ = defragment.insert(name),
                Op::Compact { .. } | Op::Disarm { .. } => frees_space = intent.is_upkeep(),
                _ => {}
            }
        }

        if frees_space {
            flags.push(HintFlag::FreeSpace);
        } else if intent.is_upkeep() {
            flags.extend(names_flag(HintFlag::DefragmentMembers, defragment));
        }
        flags.extend(names_flag(HintFlag::Restart, restart));
        flags.extend(names_flag(HintFlag::Reboot, reboot));
        flags.extend(names_flag(HintFlag::Replace, replace));
        if remaining.iter().any(|step| is_downgrade(intent, *step)) {
            flags.push(HintFlag::Downgrade);
        }

        let command = HintSubcommand::Apply.with(flags);
        match &self.file {
            Some(file) => self.with_outage_if_needed(file, command),
            None => command,
        }
    }

    /// Adds `--allow-outage` if the apply had an outage too, and the command is refused without it.
    fn with_outage_if_needed(&self, file: &TopologyFile, command: HintCommand) -> HintCommand {
        if self.allowed_outage() && self.plan(file, &command).is_none() {
            return command.with(HintFlag::AllowOutage);
        }
        command
    }

    /// Whether this file is the one that the unfinished apply used, or gives the same steps. An older file would undo
    /// the change.
    fn continues_with(&self, file: &TopologyFile, intent: &Intent, command: &HintCommand) -> bool {
        if intent.is_for(&file.topology) || intent.is_upkeep() {
            return true;
        }
        // The steps do not show which values a start writes.
        if intent.writes_unrecorded_settings || !intent.with_new_settings.is_empty() {
            return false;
        }

        let Some(plan) = self.plan(file, command) else { return false };
        let planned = plan.steps.iter().filter(|step| !step.op().is_upkeep());
        let planned: Vec<_> = planned.map(|step| step.action.as_saved()).collect();
        let is_planned =
            |step: &RecordedStep<'_>| step.action.op().is_upkeep() || planned.contains(step.action);
        planned.iter().all(|action| intent.steps.contains(action))
            && self.remaining().iter().all(is_planned)
    }

    /// Plans a command. Returns `None` if the planner does not accept it, or if there is no observation.
    pub(super) fn plan(&self, file: &TopologyFile, command: &HintCommand) -> Option<Plan> {
        self.ask_planner(file, self.live.as_ref()?, None, |advisor| advisor.accepted_plan(command))
    }

    fn ask_planner<T>(
        &self,
        file: &TopologyFile,
        live: &Observation,
        hosts: Option<&MemberSites>,
        question: impl FnOnce(HintChecker<'_>) -> T,
    ) -> T {
        let (refreshes, mut file) = (file.refreshes(), file.clone());
        file.policy.refresh = Some(false);
        let mut evidence = Evidence { hosts: hosts.cloned(), ..self.evidence.clone() };
        // With `policy.refresh` the hosts decide, so the record stands in for them only if the apply changes settings.
        if refreshes && self.intent().is_none_or(|it| it.with_new_settings.is_empty()) {
            evidence = evidence.without_record();
        }

        let mut recording = Recording { live: live.clone(), evidence };
        if self.restore_stage().is_some() {
            // An earlier hint has corrected the id, and a plan ignores the intent of the replaced cluster.
            file.cluster.id = Some(live.cluster_id);
            recording.evidence.intent.take_if(|intent| intent.base.cluster_id != live.cluster_id);
        }
        question(HintChecker {
            file: &file,
            recording: &recording,
            request: &PlanRequest::without_flags(&file),
            is_refused: false,
        })
    }
}

fn is_downgrade(intent: &Intent, step: RecordedStep<'_>) -> bool {
    let runs = step.now.and_then(|member| member.version);
    let goes_back = step
        .action
        .op()
        .started_version(None)
        .zip(runs)
        .is_some_and(|(to, runs)| to.is_minor_before(runs));
    goes_back && intent.steps.iter().any(|it| matches!(it.op(), Op::EnableDowngrade { .. }))
}
