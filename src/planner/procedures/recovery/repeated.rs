//! What `apply -f` may do with the flags of a recovery, given that the same command line may have run before: a moment
//! ago, or in an earlier outage.
//!
//! A saved plan restores only once, because it names the cluster that it creates. A command line names none. So it only
//! finishes a cluster that has a quorum, and restores a backup only over the cluster that the backup was taken from.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintCommand, HintFlag, HintPremise, HintSubcommand, HintTask};
use crate::model::cluster::member::{MemberId, Name, Role};
use crate::model::cluster::observation::Observation;
use crate::model::cluster::op::Op;
use crate::model::cluster::survey::{DiskState, Survey};
use crate::model::evidence::recording::{Evidence, Recording};
use crate::model::evidence::remains::RecoveryEvidence;
use crate::model::record::intent::{BegunRecovery, Intent};
use crate::model::topology::{MemberSpec, TopologyFile};
use crate::plan::Plan;
use crate::plan::diff::{Change, ChangeKind, Requests};
use crate::planner::draft::PlanDraft;
use crate::planner::procedures::api_servers;
use crate::planner::procedures::recovery::restore::leave_out;
use crate::planner::request::ChangeRequest;

/// A cluster that has a quorum, and so needs at most the members that its recovery has yet to add.
pub(crate) struct RecoveredCluster {
    /// The file as the recovery reads it: without the ids of the lost cluster, and the entries that cannot join now.
    pub file: TopologyFile,
    /// The digest of the file, if the unfinished recovery was reviewed with it.
    reviewed: Option<String>,
    /// A warning for each entry that cannot join.
    left_out: Vec<Finding>,
    /// The unfinished recovery that the cluster has on record.
    pub begun: Option<BegunRecovery>,
    /// If an unfinished recovery only starts the members on their own data: those that are still down.
    left_to_start: BTreeSet<Name>,
}

impl RecoveredCluster {
    /// Describes the `live` cluster, whose unfinished apply has this `intent`. Returns `None` if the operator asks for
    /// a backup that is not known to be restored already.
    pub(crate) fn new(
        file: &TopologyFile,
        remains: &RecoveryEvidence,
        live: &Observation,
        intent: Option<&Intent>,
    ) -> Option<Self> {
        let begun = intent.and_then(Intent::recovery);
        let restored = begun.as_ref().and_then(|begun| begun.backup.as_ref());
        if remains.survey.backup.as_ref().is_some_and(|backup| Some(&backup.sha256) != restored) {
            return None;
        }

        let digest = file.without_ids().file_digest(file.extras_digest().as_deref());
        let mut scopes = intent.iter().flat_map(|intent| &intent.scopes);
        let reviewed = (begun.is_some() && scopes.any(|it| it.file == digest)).then_some(digest);
        let mut file = file.clone();
        if let Some(begun) = &begun {
            if file.cluster.id == Some(begun.old_cluster) {
                file.cluster.id = Some(live.cluster_id);
            }
            for entry in &mut file.members {
                entry.id.take_if(|id| {
                    begun.old_members.iter().any(|old| old.id == *id) && live.member(*id).is_none()
                });
                // The first member of a recovered cluster votes, even if the file wants a learner.
                if live.voters().any(|voter| voter.peer_urls.shares_any(&entry.peer_urls)) {
                    entry.role = Role::Voter;
                }
            }
        }

        let is_member = |entry: &MemberSpec| {
            live.members.iter().any(|member| member.peer_urls.shares_any(&entry.peer_urls))
        };
        let left_out = leave_out(&mut file, &remains.hosts, is_member);
        let left_out = left_out.into_iter().map(|(_, warning)| warning).collect();
        let starts = intent.into_iter().filter(|it| it.only_ends_outage()).flat_map(|intent| {
            let starts = intent.steps.iter().filter(|step| step.op().starts());
            starts.map(|step| intent.with_member(step, live))
        });
        let down = starts.filter(|step| step.now.is_some_and(|it| !it.health.serves()));
        let left_to_start = down.map(|step| step.action.member.clone()).collect();
        Some(Self { file, reviewed, left_out, begun, left_to_start })
    }

    /// Returns the flags of the ordinary plan that finishes the recovery.
    pub(crate) fn flags(&self) -> ChangeRequest {
        let members = Requests { restart: self.left_to_start.clone(), ..Requests::default() };
        ChangeRequest {
            members,
            file_of_recovery: self.reviewed.clone(),
            ..ChangeRequest::default()
        }
    }

    /// Lets the ordinary plan start the API servers that the recovery has stopped, even if it has not read the hosts.
    /// `surveyed` has the survey of the recovery's command.
    pub(crate) fn with_stopped_api_servers(&self, plan: Plan, surveyed: &Recording) -> Plan {
        if self.begun.is_none() || !plan.requires().start_api_servers.is_empty() {
            return plan;
        }
        let mut draft = PlanDraft::of(plan);
        let evidence = Evidence { hosts: draft.sites().cloned(), ..surveyed.evidence.clone() };
        let now = Recording { live: draft.base.clone(), evidence };
        api_servers::require_starts(&mut draft, &now);
        draft.seal()
    }

    /// Takes the ordinary plan for [`Self::file`], and refuses it if it does more than finish a recovery.
    pub(crate) fn restrict(&self, plan: Plan) -> Plan {
        let is_voter = |change: &Change| plan.live(change).is_some_and(|it| it.role == Role::Voter);
        let adds_members = plan.has_step(|op| matches!(op, Op::AddLearner { .. } | Op::Promote));
        let is_finishing = adds_members || self.begun.is_some();
        // The corrected file may have other settings for the members that run, or another host for a learner.
        let is_foreign = |change: &&Change| match change.kind {
            ChangeKind::Keep | ChangeKind::Add => false,
            ChangeKind::Restart => {
                self.begun.is_none() && !self.left_to_start.contains(&change.member)
            }
            _ => !is_finishing || is_voter(change),
        };
        let foreign = plan.changes.iter().filter(is_foreign);
        let foreign: Vec<_> =
            foreign.map(|it| format!("the file would {} {}", it.kind, it.member)).collect();

        // A plan without steps would say that the cluster has the members of the file.
        let only_leaves_out = !plan.needs_run() && !self.left_out.is_empty();
        let mut draft = PlanDraft::of(plan);
        let verdict = if !foreign.is_empty() || only_leaves_out {
            nothing_to_recover(foreign)
        } else {
            // The ordinary planner takes these flags for those of another change.
            draft.findings.retain(|it| self.begun.is_none() || !it.is(Code::UnfinishedApply));
            let rest = self
                .begun
                .as_ref()
                .map(|_| "it finishes the recovery that an earlier run has begun");
            Code::RecoveryNotNeeded
                .warning("the cluster has a quorum, so this plan only applies the file")
                .details(rest)
        };
        draft.add(self.left_out.iter().cloned().chain([verdict]));
        draft.seal()
    }

    /// Replaces the refusals of the ordinary plan if their hints would not work: they name flags that do not go with
    /// those of a recovery, or an `apply` that would read the entries which were left out.
    pub(crate) fn check_hints_apply(&self, plan: &Plan) -> Result<(), Finding> {
        let is_of_changes =
            |flag: &HintFlag| matches!(flag, HintFlag::AllowOutage | HintFlag::Downgrade);
        let is_unfit = |command: &HintCommand| match command.verb {
            None => command.flags.iter().any(is_of_changes),
            Some(verb) => verb == HintSubcommand::Apply && !self.left_out.is_empty(),
        };
        let has_unfit_hint = |finding: &Finding| {
            let mut commands = finding.help.iter().filter_map(Hint::command);
            finding.is_any_of(&[Code::DowngradeNotAllowed, Code::OutageNotAllowed])
                || (finding.severity > Severity::Warning && commands.any(is_unfit))
        };
        if plan.findings.iter().any(has_unfit_hint) {
            return Err(nothing_to_recover(Vec::new()));
        }
        Ok(())
    }
}

fn nothing_to_recover(details: Vec<String>) -> Finding {
    Code::MayHaveQuorum
        .refusal("the cluster has a quorum, so there is nothing to recover")
        .details(details)
        .help(Hint::new("use an ordinary plan").run(HintSubcommand::Plan).unchecked())
}

/// Refuses to restore a backup over a cluster that has none of its members. A restore gives every member a new id, so
/// that cluster may have come from this very backup, and have accepted writes since.
pub(crate) fn check_backup(remains: &RecoveryEvidence) -> Result<(), Finding> {
    let Some(backup) = &remains.survey.backup else { return Ok(()) };
    let current = current_members(&remains.survey_before_restore());
    if current.is_empty() || backup.members.iter().any(|member| current.contains(&member.id)) {
        return Ok(());
    }

    let keep = HintPremise::OtherGoal.when("to keep the cluster's data, and only apply the file");
    let again = "to restore it anyway, save a plan: replace `apply` with `recover -o restore.json`";
    Err(Code::MayRepeatRestore
        .refusal("the cluster may already have been restored from this backup")
        .detail("none of its members is known to be in the backup")
        .detail("another restore would lose all writes since then")
        .help(keep.run(HintSubcommand::Plan).unchecked())
        .help(HintPremise::Goal.say(again).asks(HintTask::SaveRecovery).changes_flags()))
}

/// The members that answer or have their data in place, and those of the same cluster whose data a restore has renamed.
fn current_members(survey: &Survey) -> Vec<MemberId> {
    let (renamed, in_place): (Vec<_>, Vec<_>) =
        survey.disks().partition(|disk| disk.state == DiskState::PutAside);
    let live = survey.live.iter().flat_map(|live| &live.members).map(|member| member.id);
    let clusters = in_place.iter().map(|disk| disk.cluster);
    let clusters: Vec<_> = clusters.chain(survey.live.iter().map(|it| it.cluster_id)).collect();
    let alike = renamed.iter().filter(|disk| clusters.iter().all(|id| *id == disk.cluster));
    in_place.iter().chain(alike).map(|disk| disk.member).chain(live).collect()
}
