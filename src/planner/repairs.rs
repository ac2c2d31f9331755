//! Repairs the members that a change has broken, before any healthy member is touched.
//!
//! | a member | the plan |
//! |---|---|
//! | is in a crash loop | counts it as dead, even if it is up at the moment |
//! | has crashed, or is down after an unfinished change | restarts it first, if its settings differ from the file |
//! | runs with the unfinished change of a different file | restarts it before the unchanged members |
//! | is down, and is started, replaced or removed | does that, even if the others cannot get the file's settings |

use std::borrow::Cow;
use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintCommand, HintFlag, HintMembers, HintPremise, HintSubcommand};
use crate::model::cluster::member::{Health, MemberId, Name};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::cluster::quorum::Standing;
use crate::model::evidence::hosts::{HostFacts, MemberSites};
use crate::model::evidence::recording::Recording;
use crate::model::topology::{MemberSpec, Topology, TopologyFile};
use crate::plan::diff::pair::kept;
use crate::plan::diff::{ChangeKind, untouched};
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, assumed_health};
use crate::planner::draft::PlanDraft;
use crate::planner::inputs::Planner;
use crate::planner::progress::stale::health::matches_file;
use crate::planner::request::{ChangeRequest, PlanRequest};

/// Returns the recording with the members in a crash loop marked as dead. This applies only to a change without
/// reboots, and only to members that are not corrupt and need at most a restart.
pub(crate) fn with_crash_loops_down<'r>(
    file: &TopologyFile,
    recording: &'r Recording,
    request: &PlanRequest,
) -> Cow<'r, Recording> {
    let Some(change) = request.change().filter(|change| !change.reboots) else {
        return Cow::Borrowed(recording);
    };

    let mut looping = BTreeSet::new();
    for (entry, member) in kept(file, &recording.live) {
        let Some(facts) = facts_of(member, recording) else { continue };
        // Right after a bad change, a loop has had time for only one crash.
        let is_looping = facts.crash_loop().is_some()
            || (facts.may_crash_again() && has_other_change(member, file, recording));
        // Any other change has fewer steps for a dead member, and would leave its process running.
        let at_most_restarts = matches_file(member, entry, file)
            && member.peer_urls == entry.peer_urls
            && member.role == entry.role
            && !change.members.replace.contains(&entry.name);
        if is_looping && at_most_restarts && member.health != Health::Corrupt {
            looping.insert(member.id);
        }
    }
    if looping.is_empty() {
        return Cow::Borrowed(recording);
    }

    let mut recording = recording.clone();
    assumed_health::dead_if_crashing(&mut recording.live, &looping);
    recording.evidence.broken_links.retain(|link| !link.0.iter().any(|end| looping.contains(end)));
    Cow::Owned(recording)
}

/// Whether a member may be down because of its settings. If so, it gets the file's settings without `--restart`.
pub(super) fn may_be_down_for_its_settings(member: &LiveMember, recording: &Recording) -> bool {
    let Recording { live, evidence } = recording;

    // A restart is done once its member serves. If that takes several starts, only `--restart` can plan them.
    let running = live.voters().filter(|voter| voter.health.may_run()).count();
    if !(Standing { healthy: running + 1, ..live.standing() }).has_quorum() {
        return false;
    }

    let has_crashed = facts_of(member, recording).is_some_and(HostFacts::has_crashed);
    evidence.has_begun_start(member.id) || (has_crashed && live.standing().has_quorum())
}

/// The members that restart before the others, in their order: those with the unfinished change of a different file,
/// beginning with any whose start did not succeed.
pub(super) fn first_to_restart(file: &TopologyFile, recording: &Recording) -> Vec<Name> {
    let mut changed = kept(file, &recording.live);
    changed.retain(|(_, member)| has_other_change(member, file, recording));
    changed.sort_by_key(|(_, member)| {
        (!recording.evidence.settings.has_unfinished_start(member.id), recording.live.leads(member))
    });
    changed.into_iter().map(|(entry, _)| entry.name.clone()).collect()
}

/// The members whose settings the file reverts, after an unfinished change gave them different ones.
pub(super) fn reverted(
    draft: &PlanDraft,
    recording: &Recording,
    file: &TopologyFile,
) -> BTreeSet<Name> {
    let mut members = kept(&draft.topology, &recording.live);
    members.retain(|(entry, member)| {
        has_other_change(member, file, recording) && has_other_settings(draft, entry, member)
    });
    members.into_iter().map(|(entry, _)| entry.name.clone()).collect()
}

/// Whether the cluster has a quorum, and `--restart` names only unhealthy members. Their repair then has a plan of its
/// own.
pub(super) fn names_only_down_members(
    asked: &ChangeRequest,
    topology: &Topology,
    live: &Observation,
) -> bool {
    let named = &asked.members.restart;
    if named.is_empty() || asked.reboots || !live.standing().has_quorum() {
        return false;
    }

    let members = kept(topology, live);
    named.iter().all(|name| {
        members
            .iter()
            .any(|(entry, member)| entry.name == *name && member.health != Health::Healthy)
    })
}

/// Whether the member of this entry is not healthy.
pub(super) fn is_down(name: &Name, Planner { file, recording, .. }: Planner<'_>) -> bool {
    let members = kept(file, &recording.live);
    members.iter().any(|(entry, member)| entry.name == *name && member.health != Health::Healthy)
}

impl Planner<'_> {
    /// Whether the cluster has a quorum, and the plan replaces, removes or starts an unhealthy member.
    pub(super) fn is_repair(self) -> bool {
        let Some(asked) = self.situation.change().filter(|it| !it.reboots) else { return false };
        let live = &self.recording.live;
        let mut unhealthy = live.members.iter().filter(|it| it.health != Health::Healthy);
        live.standing().has_quorum()
            && unhealthy
                .any(|member| !untouched(self.file, live, &asked.members).contains(&member.id))
    }
}

/// Warns that these members keep their old settings, because the plan only repairs the members that are down.
pub(super) fn postponed(members: &BTreeSet<Name>) -> Option<Finding> {
    if members.is_empty() {
        return None;
    }

    let message = "the other members cannot be restarted now, so they keep their settings";
    let warning = Code::UpdatesOnlyDownMembers
        .warning(message)
        .details(members.iter().map(|name| format!("the settings of {name} differ from the file")))
        .help(HintPremise::Later.say("apply the file again once the member is back"));
    Some(warning)
}

/// Warns of each member that counts as down because of a crash loop, unless it crashes during startup.
pub(super) fn crash_loop_warnings(draft: &PlanDraft, recording: &Recording) -> Vec<Finding> {
    let mut warnings = Vec::new();
    for member in draft.base.members.iter().filter(|member| !member.health.may_run()) {
        // A member that fails during its startup never looks healthy, so there is nothing to explain.
        if let Some(crash_loop) = facts_of(member, recording).and_then(HostFacts::crash_loop)
            && !crash_loop.last.is_failed_start()
        {
            let message = format!("{member} is in a crash loop, so it counts as down");
            warnings.push(Code::CrashLoop.warning(message).detail(crash_loop));
        }
    }
    warnings
}

/// Adds a hint to a refused plan on how to start its dead members without the rest of the change. A command is offered
/// only if it `is_accepted` by the planner.
pub(super) fn add_hint(
    draft: &mut PlanDraft,
    recording: &Recording,
    request: &PlanRequest,
    is_accepted: impl FnOnce(&HintCommand) -> bool,
) {
    let Some(hint) = hint_for_dead_members(draft, recording, request) else { return };
    if !hint.command().is_none_or(is_accepted) {
        return;
    }

    let mut findings = draft.findings.iter_mut();
    if let Some(refusal) = findings.find(|finding| finding.severity > Severity::Warning) {
        refusal.help.push(hint.planned());
    }
}

fn hint_for_dead_members(
    draft: &PlanDraft,
    recording: &Recording,
    request: &PlanRequest,
) -> Option<Hint> {
    let change = request.change().filter(|change| !change.reboots)?;
    if !recording.live.standing().has_quorum() || !change.members.replace.is_empty() {
        return None;
    }

    let mut dead = kept(&draft.topology, &recording.live);
    dead.retain(|(entry, it)| it.health == Health::Dead && has_other_settings(draft, entry, it));

    if names_only_down_members(change, &draft.topology, &recording.live) {
        let mut kinds = draft.changes.iter().map(|change| change.kind);
        let has_edit = !dead.is_empty()
            || kinds.any(|kind| !matches!(kind, ChangeKind::Keep | ChangeKind::Restart));
        let help = HintPremise::Mistake
            .when("if a pending edit of the file causes this")
            .say("undo it until the member is back, and run the same command again");
        return has_edit.then(|| help.edits_file());
    }

    if dead.is_empty() {
        return None;
    }
    let names = HintMembers::named(dead.iter().map(|(entry, _)| &entry.name));
    let command = HintSubcommand::Apply.with([HintFlag::Restart(names)]);
    let help = Hint::new("give the file's settings to the dead members first");
    Some(help.run(command))
}

/// The members that a change counts as dead, and that still crash according to these `sites`.
pub(crate) fn crashing_members(plan: &Plan, sites: &MemberSites) -> BTreeSet<Name> {
    let mut crashing = BTreeSet::new();
    if plan.purpose() != PlanPurpose::Change || plan.reboots_hosts() {
        return crashing;
    }

    for change in &plan.changes {
        if matches!(change.kind, ChangeKind::Keep | ChangeKind::Restart)
            && let Some(member) = plan.live(change).filter(|it| it.health == Health::Dead)
            && sites.facts_of_member(member.id).is_some_and(HostFacts::may_crash_again)
        {
            crashing.insert(change.member.clone());
        }
    }
    crashing
}

/// Whether the plan only starts or restarts members, and `name` is one of them and was down at planning time.
pub(crate) fn revives(plan: &Plan, name: &Name) -> bool {
    let is_down = |id: MemberId| plan.base.member(id).is_some_and(|it| !it.health.may_run());
    plan.steps.iter().all(|step| matches!(step.op(), Op::Start { .. } | Op::Restart { .. }))
        && plan.steps_of(name).any(|step| step.member_id.is_some_and(is_down))
}

/// Whether an unfinished change has started a member with a file other than this one.
fn has_other_change(member: &LiveMember, file: &TopologyFile, recording: &Recording) -> bool {
    let given = recording.evidence.unfinished_starts.get(&member.id);
    given.is_some_and(|given| *given != file.digest_in_ids())
}

fn has_other_settings(plan: &Plan, entry: &MemberSpec, member: &LiveMember) -> bool {
    plan.settings_base().is_some_and(|base| !base.changes(Some(member.id), entry).is_empty())
}

fn facts_of<'r>(member: &LiveMember, recording: &'r Recording) -> Option<&'r HostFacts> {
    recording.evidence.hosts.as_ref()?.facts_of_member(member.id)
}
