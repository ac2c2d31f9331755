//! Peer URLs must be valid, and reachable by the other members.

use std::collections::BTreeMap;

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintTask};
use crate::base::url::{Url, Urls};
use crate::base::version::Version;
use crate::model::cluster::member::Role;
use crate::model::cluster::op::Op;
use crate::plan::step_safety::{RuleContext, when};

/// The peer URLs that the action sends to etcd.
fn new_peer_urls<'a>(case: &RuleContext<'a>) -> Option<&'a Urls> {
    if let Op::AddLearner { peer_urls } | Op::UpdatePeerUrls { peer_urls } = case.op {
        Some(peer_urls)
    } else {
        None
    }
}

/// Refuses malformed or empty peer URLs. etcd does not validate peer URLs in `MemberUpdate`, and a malformed or empty
/// list puts every other member into a crash loop (etcd issue 9173).
pub(super) fn peer_urls_are_valid(case: &RuleContext<'_>) -> Option<Finding> {
    let problem = new_peer_urls(case)?.as_peer_urls().err()?;
    let help = "write scheme, host and port: `http://192.0.2.11:2380`";
    Some(Code::InvalidPeerUrl.refusal(problem).detail(case.action.doing()).help(help))
}

/// Refuses a peer URL that another member has. etcd would answer `Peer URLs already exists`.
pub(super) fn peer_urls_are_free(case: &RuleContext<'_>) -> Option<Finding> {
    let new = new_peer_urls(case)?;
    let mut owners = BTreeMap::new();
    for (owner, other) in case.other_members() {
        for taken in &other.peer_urls {
            owners.entry(taken.address()).or_insert(owner);
        }
    }

    let (url, owner) = new.iter().find_map(|url| Some((url, *owners.get(url.address())?)))?;
    let help = format!("give {owner} another peer URL first, or take it out of the file");
    Code::PeerUrlInUse
        .refusal(format!("the peer URL `{url}` belongs to {owner}"))
        .help(HintTask::RemoveEntry.say(help).about([owner]))
        .into()
}

/// Refuses peer URLs that members on other machines cannot reach. etcd advertises `localhost` by default, which only
/// members on the same machine can reach.
pub(super) fn members_find_each_other(case: &RuleContext<'_>) -> Option<Finding> {
    let new = new_peer_urls(case).filter(|urls| !urls.is_empty())?;
    let (name, urls) = case.other_members().find_map(|(name, other)| {
        let old = &other.peer_urls;
        if case.adds() && old.is_hidden_from(new) {
            Some((name, old))
        } else if new.is_hidden_from(old) {
            Some((case.member, new))
        } else {
            None
        }
    })?;

    Code::AdvertisesLocalhost
        .refusal(format!("no other machine reaches {name} at its peer URL `{urls}`"))
        .help(format!("write the address of its machine into `peerURLs` of {name}"))
        .into()
}

/// Refuses to update the peer URLs of a learner, unless all members have the fix for the following bug.
///
/// Older servers list a learner as a voter once its URLs are updated. It can then neither be promoted nor demoted (etcd
/// issue 21694).
pub(super) fn learners_keep_their_urls(case: &RuleContext<'_>) -> Option<Finding> {
    let fixed_in_3_5 = Version::new(3, 5, 31)..Version::new(3, 6, 0);
    let updates = matches!(case.op, Op::UpdatePeerUrls { .. });
    when(updates && case.target()?.role == Role::Learner)?;

    let is_fixed = |version| fixed_in_3_5.contains(&version) || version >= Version::new(3, 6, 12);
    let all_are_fixed =
        case.cluster.members.values().all(|member| member.version.is_some_and(is_fixed));
    when(!all_are_fixed)?;

    let message = format!("etcd would list the learner {} as a voter", case.member);
    Code::CannotChangeLearnerUrl
        .refusal(message)
        .detail("etcd issue 21694, fixed in 3.5.31 and 3.6.12")
        .help(
            Hint::new("replace the learner with a new member").run(HintFlag::replace(case.member)),
        )
        .into()
}

/// Refuses the cluster's first https peer URL, or only warns with `--allow-outage`.
///
/// If its peers do not trust its certificate, a member that switches to https cannot hand over leadership, and writes
/// fail for 3 to 4 s. A new member is promoted, and then lost seconds later.
///
/// No API shows which members have certificates. Without a `tls` section, the only evidence is a member that already
/// uses https.
pub(super) fn certificates_come_first(case: &RuleContext<'_>) -> Option<Finding> {
    let has_tls = |urls: &Urls| urls.iter().any(Url::is_https);
    when(has_tls(new_peer_urls(case)?) && !case.limits.has_tls_section)?;
    when(!case.cluster.members.values().any(|member| has_tls(&member.peer_urls)))?;
    let (other, _) = case.other_members().next()?;

    let member = case.member;
    if case.limits.allow_outage {
        let message = format!("members that have no certificate yet will not reach {member}");
        return Some(Code::WritesWillStop.warning(message).detail("allowed by `--allow-outage`"));
    }

    Code::PeersUnreadyForTls
        .refusal(format!("{member} would be the first member with https for peers"))
        .detail(format!(
            "{other} uses http, and etcdplan cannot verify that it trusts the certificate"
        ))
        .help(format!("use an http peer URL for {member}, like {other}"))
        .help(
            "give every member its certificate first: `ETCD_PEER_CERT_FILE`, `ETCD_PEER_KEY_FILE` \
             and `ETCD_PEER_TRUSTED_CA_FILE` in `host.env`, then `--restart all`; after that, \
             `--allow-outage` lets https begin",
        )
        .into()
}
