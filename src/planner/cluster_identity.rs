//! Checks that the cluster that answers is the one in the topology file, and that nothing else uses the file's
//! addresses.

use std::collections::BTreeSet;
use std::mem;

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintPremise, HintSubcommand, HintTask};
use crate::base::url::Url;
use crate::model::cluster::member::ClusterId;
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::default_ids::{DEFAULT_IDS, is_described_by};
use crate::model::evidence::hosts::HostSection;
use crate::model::evidence::recording::Recording;
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::caveats::Caveat;
use crate::plan::diff::{Change, ChangeKind};
use crate::planner::draft::PlanDraft;
use crate::planner::likely_mistakes::cluster_name::{
    check_recorded_name, keeps_a_member, located, other_name, require_same_name,
};
use crate::planner::request::ChangeRequest;
use crate::planner::situation::Situation;

/// Refuses a change if the cluster is not the one that the file describes.
pub(super) fn check_for_change(
    draft: &PlanDraft,
    asked: &ChangeRequest,
    recorded_name: Option<&str>,
) -> Result<(), Finding> {
    is_this_cluster(&draft.topology, &draft.base)?;
    if asked.bootstrap {
        has_only_entries(draft, recorded_name)?;
    }
    if !keeps_a_member(draft, &asked.members.replace) || is_lookalike(&draft.topology, &draft.base)
    {
        require_same_name(draft, recorded_name)?;
    }

    if is_tied_to_file(draft) {
        return Ok(());
    }
    let refusal = unrelated_cluster(draft);
    // `cluster.id` cannot prove such a cluster, so it needs another way out.
    if is_lookalike(&draft.topology, &draft.base) {
        let help = "if it is the right one, keep one of its members, and replace that member in a second apply";
        return Err(refusal.help(help));
    }
    Err(refusal)
}

/// Judges a draft by the cluster's recorded name, and adds the caveat if a person must confirm the cluster.
pub(super) fn check_name(draft: &mut PlanDraft, recording: &Recording) -> Result<(), Finding> {
    if let Some(warning) =
        check_recorded_name(draft, &recording.live, recording.evidence.recorded_name())?
    {
        draft.add_caveat(Caveat::UnverifiedCluster, warning);
    }
    Ok(())
}

/// Checks the name for a draft without steps, once its files and hooks are known. A refusal takes the place of its
/// files, and of the rename that the draft has announced.
pub(super) fn check_name_without_steps(draft: &mut PlanDraft, recording: &Recording) {
    let Err(refusal) = check_name(draft, recording) else { return };
    draft.findings.retain(|finding| !finding.is(Code::ClusterIsRenamed));
    if let Some(hosts) = &mut draft.hosts {
        *hosts = HostSection { sites: mem::take(&mut hosts.sites), ..HostSection::default() };
    }
    draft.refuse(vec![refusal]);
}

/// Refuses a repair of certificates if a cluster answers, and is not the one in the file.
pub(super) fn check_for_renewal(
    draft: &mut PlanDraft,
    recording: &Recording,
) -> Result<(), Finding> {
    if recording.live.members.is_empty() {
        return Ok(());
    }
    is_this_cluster(&draft.topology, &draft.base)?;
    check_name(draft, recording)
}

/// Refuses upkeep unless a peer URL, or an id and the name, tie the cluster to the file.
pub(super) fn check_for_upkeep(
    draft: &PlanDraft,
    recorded_name: Option<&str>,
) -> Result<(), Finding> {
    is_this_cluster(&draft.topology, &draft.base)?;
    if !keeps_a_member(draft, &BTreeSet::new()) {
        require_same_name(draft, recorded_name)?;
    }
    if is_tied_to_file(draft) { Ok(()) } else { Err(unrelated_cluster(draft)) }
}

/// Refuses a plan with `--bootstrap` that would remove or rename a member of the cluster that answers.
pub(super) fn check_changes(
    draft: &PlanDraft,
    asked: &ChangeRequest,
    recorded_name: Option<&str>,
) -> Result<(), Finding> {
    if !asked.bootstrap {
        return Ok(());
    }

    let is_harmful = |change: &&Change| change.kind.removes() || change.kind == ChangeKind::Rename;
    let harmful = draft.changes.iter().filter(is_harmful);
    refuse_bootstrap(
        draft,
        recorded_name,
        harmful.map(|change| {
            let member = draft.live(change).map_or(change.member.to_string(), ToString::to_string);
            format!("the file would {} {member}", change.kind)
        }),
    )
}

/// Reports processes that already listen where a new member will start.
///
/// This is usually a warning, because the process may be a proxy. A bootstrap is refused, because the process may be an
/// etcd without a leader, which accepts connections but does not answer.
pub(super) fn ports_in_use(
    draft: &PlanDraft,
    situation: Situation<'_>,
    listening: &[Url],
) -> Option<Finding> {
    let (finding, urls): (_, Vec<_>) = if matches!(situation, Situation::Bootstrap) {
        let finding = Code::BootstrapUrlInUse
            .refusal("a process already listens at an address of the new cluster")
            .help(
                Hint::when("if it is an etcd that has lost its quorum")
                    .run(HintSubcommand::Recover),
            );
        (finding, listening.iter().collect())
    } else {
        // A plan that continues an apply may still have to stop the process of a removed member.
        let stops_there =
            |url: &Url| draft.has_step(|op| matches!(op, Op::Stop { at } if at.host == url.host()));
        let starts_there = |url: &Url| {
            let started = draft.steps.iter().filter(|step| step.op().starts());
            let mut entries = started.filter_map(|step| draft.topology.member(&step.action.member));
            entries.any(|entry| entry.peer_urls.contains(url) || entry.client_urls.contains(url))
        };
        let finding = Code::NewMemberUrlTaken
            .warning("a process already listens at the address where a member will start")
            .help(
                HintPremise::Confirmed
                    .say(
                        "if it is the process of a removed member: stop it, and move its data away",
                    )
                    .asks(HintTask::StopForeignEtcd)
                    .asks(HintTask::MoveForeignData),
            );
        (finding, listening.iter().filter(|url| starts_there(url) && !stops_there(url)).collect())
    };

    let details = urls.iter().map(|url| format!("`{url}` accepts connections"));
    (!urls.is_empty()).then(|| finding.details(details))
}

/// Fails if a second cluster answers, a different cluster uses a client URL of the file, or `cluster.id` does not
/// match.
pub(crate) fn is_this_cluster(topology: &Topology, live: &Observation) -> Result<(), Finding> {
    if let Some(second) = live.disturbance(Disturbance::SecondCluster) {
        let is_default = live.cluster_id == DEFAULT_IDS.cluster;
        return Err(second.details(is_default.then_some(
            "every etcd that first ran unconfigured has this id, so a package may have started \
             them: see `etcdplan explain W0735`",
        )));
    }

    for MemberSpec { name, client_urls, peer_urls, .. } in &topology.members {
        // At a member's own address, a process with an unknown cluster id is taken to be that member.
        let is_there = live.members.iter().any(|member| member.peer_urls.shares_any(peer_urls));
        let is_ours = |id: ClusterId| id == live.cluster_id || (is_there && id.known().is_none());
        let is_taken = |url: &&Url| live.strangers.get(url).is_some_and(|id| !is_ours(*id));
        if let Some(url) = client_urls.iter().find(is_taken) {
            return Err(Code::EndpointsSpanClusters
                .refusal(format!("the address of {name} is taken"))
                .detail(format!("`{url}` leads to {}", live.stranger(url)))
                .help(format!("give {name} another address or other ports"))
                .help("if nobody needs that cluster any more, stop its process first"));
        }
    }

    topology.cluster.check_id(live)
}

/// Adds a hint to use `--bootstrap` if no member answers and the file has no ids, because the cluster may not exist
/// yet.
pub(crate) fn offer_bootstrap(mut why: Vec<Finding>, topology: &Topology) -> Vec<Finding> {
    let silence = why.iter_mut().find(|finding| {
        finding.is(Code::NoMemberResponds) && finding.help.iter().any(Hint::recovers)
    });
    if let Some(silence) = silence
        && is_not_pinned(topology).is_ok()
    {
        let help = Hint::when("if this is a new cluster")
            .say("create it")
            .run(HintSubcommand::Apply.with([HintFlag::Bootstrap]));
        silence.help.push(help.unchecked());
    }
    why
}

/// Whether the file sets `cluster.id`, or has one of the cluster's peer URLs. A shared name proves nothing, and neither
/// do the defaults of an unconfigured etcd.
fn is_tied_to_file(draft: &PlanDraft) -> bool {
    if is_lookalike(&draft.topology, &draft.base) {
        return false;
    }

    let is_listed = |entry: &MemberSpec| {
        draft.base.members.iter().any(|member| member.peer_urls.shares_any(&entry.peer_urls))
    };
    draft.topology.cluster.id.is_some() || draft.topology.members.iter().any(is_listed)
}

/// Whether a cluster has nothing in common with the file except the defaults of an unconfigured etcd.
pub(super) fn is_lookalike(topology: &Topology, live: &Observation) -> bool {
    let is_in_file = |member| topology.members.iter().any(|entry| is_described_by(member, entry));
    live.cluster_id == DEFAULT_IDS.cluster && !live.members.iter().any(is_in_file)
}

/// Builds the refusal for a cluster that nothing ties to the file.
pub(super) fn unrelated_cluster(draft: &PlanDraft) -> Finding {
    if is_lookalike(&draft.topology, &draft.base) {
        return Code::FileMatchesNoMember
            .refusal("the cluster that answers has none of the file's members")
            .details(draft.base.members.iter().map(located))
            .detail("its id proves nothing: every etcd that first ran unconfigured has that id")
            .help(Hint::correct_endpoints());
    }

    Code::FileMatchesNoMember
        .refusal("the cluster that answers has none of the file's peer URLs")
        .details(draft.base.members.iter().map(located))
        .help(
            HintPremise::Confirmed
                .say(format!(
                    "if it is the right one, set `cluster.id` to `{}`",
                    draft.base.cluster_id
                ))
                .asks(HintTask::SetClusterId(Some(draft.base.cluster_id.number()))),
        )
        .help(Hint::correct_endpoints())
}

/// Refuses to continue a bootstrap if the cluster has a member that is not in the file. A bootstrap creates no such
/// member.
fn has_only_entries(draft: &PlanDraft, recorded_name: Option<&str>) -> Result<(), Finding> {
    let is_stranger = |member: &&LiveMember| {
        draft.topology.members.iter().all(|entry| entry.peer_urls != member.peer_urls)
    };
    let strangers = draft.base.members.iter().filter(is_stranger);
    refuse_bootstrap(
        draft,
        recorded_name,
        strangers.map(|member| format!("{}, and not in the file", located(member))),
    )
}

/// Refuses `--bootstrap` if there are any `reasons`, or the cluster has a different name.
fn refuse_bootstrap(
    draft: &PlanDraft,
    recorded_name: Option<&str>,
    reasons: impl Iterator<Item = String>,
) -> Result<(), Finding> {
    let finding = Code::ClusterAlreadyExists
        .refusal("a cluster already answers, and it was not created from this file")
        .details(reasons)
        .help(Hint::correct_endpoints());

    // Without the flag, a file that is meant for a new cluster would rename this one, or take it over.
    if let Some(name) = other_name(draft, recorded_name) {
        return Err(finding.detail(format!("that cluster is `{name}`")));
    }
    if finding.details.is_empty() {
        return Ok(());
    }
    if !keeps_a_member(draft, &BTreeSet::new()) || is_lookalike(&draft.topology, &draft.base) {
        return Err(finding);
    }
    Err(finding.help(
        HintPremise::Goal
            .say("to change this cluster: leave out `--bootstrap`")
            .asks(HintTask::Apply),
    ))
}

/// Fails if the file has a cluster id or a member id. A host whose disk is not mounted looks empty, so a file that
/// names an existing cluster never creates one.
pub(super) fn is_not_pinned(topology: &Topology) -> Result<(), Finding> {
    let members = topology.members.iter().filter_map(|entry| Some((&entry.name, entry.id?)));
    let members = members.map(|(name, id)| format!("`{name}` has the id {id}"));
    let cluster = topology.cluster.id.map(|id| format!("`cluster.id` is {id}"));
    let ids: Vec<_> = cluster.into_iter().chain(members).collect();
    if ids.is_empty() {
        return Ok(());
    }

    Err(Code::BootstrapFileHasIds
        .refusal("the file names an existing cluster, but that cluster does not answer")
        .details(ids)
        .help(
            HintPremise::ClusterIsLeft
                .when("to bring that cluster back")
                .run(HintSubcommand::Recover),
        )
        .help(
            HintPremise::ClusterIsGone
                .say(
                    "if the cluster is gone and nobody needs its data: delete these ids from the \
                     file",
                )
                .asks(HintTask::DeleteIds),
        ))
}
