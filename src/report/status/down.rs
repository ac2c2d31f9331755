//! The findings about members that do not serve. JSON has one for each member, and people read one for each cause.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintMembers, HintSubcommand};
use crate::base::text::listed;
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::report::code;
use crate::report::members::condition;

pub(super) const fn is_down(member: &LiveMember) -> bool {
    !matches!(member.health, Health::Healthy | Health::Behind)
}

/// Builds the generic finding for a member that does not serve, without evidence from its host.
pub(super) fn down(live: &Observation, member: &LiveMember) -> Finding {
    let mut finding = Code::MemberUnhealthy.warning(format!("{member} is {}", condition(member)));
    finding.details.extend(member.reason_text());

    // Suggest a plan, since apply checks the data first: after a recovery it may belong to another cluster.
    let plan = |flag| HintSubcommand::Plan.with([flag]);
    let mut answering = member.client_urls.iter().filter_map(|url| live.strangers.get(url));
    if let Some(other) = answering.find(|id| id.is_other_than(live.cluster_id)) {
        return finding
            .detail(format!(
                "the etcd at its address belongs to cluster {other}, and must stay down"
            ))
            .detail("it may have acknowledged writes that this cluster lacks")
            .help(Hint::ask_doctor("to compare both sides first"))
            .help("otherwise stop that etcd, and move its data away")
            .help(Hint::new("replace the member").run(plan(HintFlag::replace(member))).next());
    }

    let why = Hint::ask_doctor("to see why");
    if member.health.may_run() {
        return if member.health == Health::Corrupt { finding } else { finding.help(why) };
    }

    if member.health == Health::Unstarted {
        // The member has no data or name yet, so only its peer URL identifies it.
        let address = format!("it was added with the peer URL {}", code(&member.peer_urls));
        return finding.detail(address).help(why);
    }

    let stopped: Vec<_> = live
        .members
        .iter()
        .filter(|other| {
            other.health == member.health
                && other
                    .client_urls
                    .iter()
                    .all(|url| other.id == member.id || !live.strangers.contains_key(url))
        })
        .collect();

    let start = Hint::new(if stopped.len() == 1 { "start it" } else { "start them" });
    let finding =
        finding.help(why).help(start.run(plan(HintFlag::Restart(HintMembers::named(&stopped)))));
    if !live.standing().has_quorum() {
        // No member can be replaced until the quorum is back.
        return finding;
    }

    let replace = if stopped.len() == 1 {
        HintFlag::replace(member)
    } else {
        HintFlag::Replace(HintMembers::NAME)
    };
    finding.help(Hint::replace_if_lost(member).run(plan(replace))).help(Hint::new_host())
}

/// Merges the findings of members in the same state, and drops those of members that only wait for the others.
pub(in crate::report) fn by_cause(live: &Observation, findings: &[Finding]) -> Vec<Finding> {
    let lacks_voters =
        !live.standing().has_quorum() && live.voters().any(|it| it.endpoint.is_none());
    let mut groups = Vec::<(Finding, Vec<&LiveMember>)>::new();
    for finding in findings {
        let Some(member) = live.members.iter().find(|it| down(live, it).is_same_as(finding)) else {
            groups.push((finding.clone(), Vec::new()));
            continue;
        };

        let alike = groups.iter_mut().find(|(first, members)| {
            first.help == finding.help
                && members.iter().any(|it| condition(it) == condition(member))
        });
        if let Some((first, members)) = alike {
            members.push(member);
            members.sort_by_cached_key(ToString::to_string);
            let shared = condition(member).replace(" its ", " their ");
            first.message = format!("{} are {shared}", listed(&*members)).into();
            let new = finding.details.iter().filter(|line| !first.details.contains(line));
            first.details.extend(new.cloned().collect::<Vec<_>>());
        } else if !(lacks_voters && member.health == Health::Leaderless) || member.is_too_slow() {
            groups.push((finding.clone(), vec![member]));
        }
    }

    groups.into_iter().map(|(finding, _)| finding).collect()
}
