//! Refuses a recovery while a member that it gives up could still form a second cluster.
//!
//! etcdplan changes nothing on a host that the file does not name, so the operator stops such a member.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintTask};
use crate::base::url::Url;
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::model::cluster::survey::Survey;
use crate::model::evidence::lost_members::{LostMemberTraces, OldHost, PeerPort, RemainingEtcd};
use crate::model::topology::Topology;
use crate::plan::Plan;
use crate::planner::draft::PlanDraft;
use crate::planner::procedures::recovery::roster::Roster;

/// The members that a plan leaves out of its new cluster without having seen their disks.
pub(crate) fn given_up(plan: &Plan) -> impl Iterator<Item = &LiveMember> {
    let replaces_cluster = plan.has_step(Op::replaces_cluster);
    let members = plan.base.members.iter();
    members.filter(move |it| replaces_cluster && plan.confirm_lost.contains(&plan.name(it)))
}

/// Judges what was found at the old address of a lost member.
pub(crate) fn refusal(
    plan: &Plan,
    member: &LiveMember,
    found: &LostMemberTraces,
) -> Option<Finding> {
    let name = &plan.name(member);
    match (&found.host, &found.port) {
        (OldHost::HasMember(etcd), _) => Some(is_on_its_host(name, etcd)),
        (_, PeerPort::LostCluster(url)) => Some(answers_its_peers(name, url)),
        (_, PeerPort::Harmless) | (OldHost::Clear, _) => None,
        _ if plan.requires().unrelated_peer_ports.contains(name) => None,
        (host, PeerPort::Unidentified(url)) => {
            Some(may_hang(&plan.topology, name, member, host, url))
        }
    }
}

/// Judges what was found at the old address of a member, once the recovered cluster serves. `survey` has the operator's
/// `--disk` flags.
pub(crate) fn refusal_after_recovery(
    topology: &Topology,
    survey: &Survey,
    member: &LiveMember,
    found: &LostMemberTraces,
) -> Option<Finding> {
    let name = &Name::from(member.to_string());
    match (&found.host, &found.port) {
        (_, PeerPort::Harmless) | (OldHost::Clear, PeerPort::Unidentified(_)) => None,
        (_, PeerPort::LostCluster(url)) | (OldHost::HasMember(_), PeerPort::Unidentified(url)) => {
            Some(runs_beside_the_recovered(member, url))
        }
        _ if is_declared_empty(survey, member, topology.member(name).is_none().then_some(name)) => {
            None
        }
        (host, PeerPort::Unidentified(url)) => Some(may_hang(topology, name, member, host, url)),
    }
}

/// Records each lost member of which the operator has said, with an empty `--disk`, that its old address has no data.
/// Returns a warning for each.
pub(super) fn accept_unrelated_ports(draft: &mut PlanDraft, roster: &Roster<'_>) -> Vec<Finding> {
    let mut warnings = Vec::new();
    for entry in roster.members.iter().filter(|entry| entry.is_given_up()) {
        let Some(member) = &entry.listed else { continue };
        if is_declared_empty(roster.survey, member, entry.spec.is_none().then_some(&entry.name)) {
            let (name, urls) = (&entry.name, &member.peer_urls);
            draft.requires.unrelated_peer_ports.insert(name.clone());
            let message =
                format!("an open port at `{urls}` is assumed not to be the etcd of `{name}`");
            let warning = Code::PeerPortAssumedUnrelated.warning(message);
            warnings.push(warning.detail("`--disk` says that the member has no data there"));
        }
    }
    warnings
}

/// Whether an empty `--disk` names the member by its id, or by a name that no entry has. The name of an entry stands
/// for the host in the file.
fn is_declared_empty(survey: &Survey, member: &LiveMember, unlisted_name: Option<&Name>) -> bool {
    let is_empty = |name: &Name| survey.disks.get(name).is_some_and(Option::is_none);
    is_empty(&member.id.to_string().into()) || unlisted_name.is_some_and(is_empty)
}

/// The refusal for a member that came back after the recovered cluster had begun to serve.
fn runs_beside_the_recovered(member: &LiveMember, url: &Url) -> Finding {
    let host = url.host();
    let stop = HintTask::StopForeignEtcd
        .say(format!("stop etcd on `{host}`, and keep it from starting again"))
        .about([host]);
    Code::MemberNotLost
        .refusal(format!("`{member}` is not lost: the old cluster answers at `{url}`"))
        .detail("it may accept writes that the recovered cluster will never have")
        .help(stop)
        .help(HintTask::Repeat.say("run this again").next())
}

fn is_on_its_host(name: &Name, RemainingEtcd { host, runs, starter }: &RemainingEtcd) -> Finding {
    let state = if *runs { "still runs" } else { "is enabled" };
    let risk = if *runs { "it" } else { "after a boot, it" };
    let stop = match starter {
        Some(starter) => starter.how_to_disable().at(host),
        None => HintTask::StopForeignEtcd
            .say(format!("stop its process on `{host}`, and keep it from starting again"))
            .about([host]),
    };
    Code::MemberNotLost
        .refusal(format!("`{name}` is not lost: its etcd {state} on `{host}`"))
        .detail(format!("{risk} could form a second cluster with other lost members"))
        .help(keep_data(name))
        .help(Hint::alternative("to give it up").say("stop it for good"))
        .help(stop.next())
        .help(HintTask::Repeat.say("run this again").next())
}

fn answers_its_peers(name: &Name, url: &Url) -> Finding {
    Code::MemberNotLost
        .refusal(format!("`{name}` is not lost: its peer port answers"))
        .detail(format!(
            "an etcd at `{url}` may be waiting for a quorum, and could form a second cluster"
        ))
        .help(keep_data(name))
        .help(
            Hint::alternative("to give it up")
                .say("stop and disable its etcd, or power its host off, and run this again"),
        )
}

fn may_hang(
    topology: &Topology,
    name: &Name,
    member: &LiveMember,
    host: &OldHost,
    url: &Url,
) -> Finding {
    let unread =
        if let OldHost::Unread(why) = host { why.as_str() } else { "its host was not read" };
    let has_entry = topology.member(name).is_some();
    let key = if has_entry { member.id.to_string() } else { name.to_string() };
    let disk = shell_words::join(["--disk", &format!("{key}=gone.json")]);
    Code::PeerPortIsOpen
        .refusal(format!("`{name}` may not be lost: `{url}` accepts connections"))
        .detail("an etcd that hangs or accepts only its peers looks like this, and could form a second cluster")
        .detail(unread)
        .help("if that is its etcd: stop and disable it, or power its host off, and run this again")
        .help(
            Hint::new(format!(
                "if a proxy or another machine has that address: run `echo null > gone.json`, and add `{disk}`"
            ))
            .changes_flags(),
        )
}

fn keep_data(name: &Name) -> Hint {
    Hint::new(format!(
        "to keep its data, list it in the file, make its host readable, and leave out `--lost {name}`"
    ))
    .changes_flags()
}
