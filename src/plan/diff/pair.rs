//! Matches the entries of the file to live members. No other module decides this.
//!
//! etcd knows a member by its id and finds it by its peer URLs. Names need not be unique. So the
//! strongest criterion is tried first, and an ambiguous match is refused.

use crate::base::finding::{Code, Finding};
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::topology::{MemberSpec, Topology};

/// The result of matching the file's entries to the live members.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pairing<'a> {
    /// The entries that match a live member, each with that member.
    pub kept: Vec<(&'a MemberSpec, &'a LiveMember)>,
    /// Entries without a live member.
    pub missing: Vec<&'a MemberSpec>,
    /// Live members without an entry.
    pub surplus: Vec<&'a LiveMember>,
}

/// A test of whether an entry matches a live member.
type MatchCriterion = fn(&MemberSpec, &LiveMember) -> bool;

/// The criteria for a match, from the strongest to the weakest.
const CRITERIA: [(&str, MatchCriterion); 5] = [
    ("id", |wanted, live| wanted.id.as_ref() == Some(&live.id)),
    ("peer URLs", |wanted, live| wanted.peer_urls == live.peer_urls),
    ("peer URL", |wanted, live| wanted.peer_urls.shares_any(&live.peer_urls)),
    ("name", |wanted, live| live.name.as_ref() == Some(&wanted.name)),
    ("client URLs", |wanted, live| wanted.client_urls == live.client_urls),
];

/// Whether the entry matches this live member by any criterion.
pub(crate) fn fits(wanted: &MemberSpec, live: &LiveMember) -> bool {
    CRITERIA.iter().any(|(_, fits)| fits(wanted, live))
}

/// A voter of unknown health, with the name and the URLs of an entry.
pub(crate) fn as_member(entry: &MemberSpec, id: MemberId) -> LiveMember {
    let MemberSpec { name, peer_urls, client_urls, .. } = entry.clone();
    LiveMember { id, name: Some(name), peer_urls, client_urls, ..LiveMember::default() }
}

/// Returns the entries that match a live member, each with that member. Empty if the pairing fails.
pub(crate) fn kept<'a>(
    topology: &'a Topology,
    live: &'a Observation,
) -> Vec<(&'a MemberSpec, &'a LiveMember)> {
    pair(topology, live).map_or_default(|pairing| pairing.kept)
}

/// Pairs entries with live members regardless of their order, or reports every ambiguity.
pub(crate) fn pair<'a>(
    topology: &'a Topology,
    live: &'a Observation,
) -> Result<Pairing<'a>, Vec<Finding>> {
    let (missing, surplus) = (topology.members.iter().collect(), live.members.iter().collect());
    let mut pairing = Pairing { kept: Vec::new(), missing, surplus };

    let pinned = topology.members.iter().filter_map(|wanted| Some((wanted, wanted.id?)));
    let mut findings: Vec<_> =
        pinned.filter_map(|(wanted, id)| wrong_id(wanted, id, topology, live)).collect();

    for (sign, fits) in CRITERIA {
        let (mut found, unclear) = pairing.compare(sign, fits);
        findings.extend(unclear);
        pairing.missing.retain(|wanted| !found.iter().any(|(one, _)| one.name == wanted.name));
        pairing.surplus.retain(|live| !found.iter().any(|(_, one)| one.id == live.id));
        pairing.kept.append(&mut found);
    }

    if findings.is_empty() { Ok(pairing) } else { Err(findings) }
}

impl<'a> Pairing<'a> {
    /// The one-to-one matches by a criterion, and a finding for each ambiguous entry.
    fn compare(
        &self,
        sign: &str,
        fits: MatchCriterion,
    ) -> (Vec<(&'a MemberSpec, &'a LiveMember)>, Vec<Finding>) {
        let (mut found, mut unclear) = (Vec::new(), Vec::new());
        for wanted in &self.missing {
            let members: Vec<_> = self.surplus.iter().filter(|live| fits(wanted, live)).collect();
            let Some(live) = members.first() else { continue };
            let entries: Vec<_> = self.missing.iter().filter(|other| fits(other, live)).collect();
            if members.len() == 1 && entries.len() == 1 {
                found.push((*wanted, **live));
            } else {
                let ids: Vec<_> = members.iter().map(|live| live.id.to_string()).collect();
                let names: Vec<&str> = entries.iter().map(|wanted| &*wanted.name).collect();
                let message = format!("the {sign} of {} matches several members", wanted.name);
                let finding = Code::AmbiguousMemberEntry
                    .refusal(message)
                    .detail(format!("in the file: {}", names.join(", ")))
                    .detail(format!("live: {}", ids.join(", ")))
                    .help(format!("write `id:` into {}, to say which member it is", wanted.name));
                unclear.push(finding);
            }
        }
        (found, unclear)
    }
}

/// Refuses an id that no live member has, or an entry whose peer URLs belong to a different member. The
/// latter is allowed if another entry claims that member by id.
fn wrong_id(
    wanted: &MemberSpec,
    id: MemberId,
    topology: &Topology,
    live: &Observation,
) -> Option<Finding> {
    let name = &wanted.name;
    if live.member(id).is_none() {
        let message = format!("no live member has the id {id} of {name}");
        return Some(
            Code::UnknownMemberId.refusal(message).help(format!("delete `id:` from {name}")),
        );
    }

    let other = live.members.iter().find(|other| {
        other.id != id
            && other.peer_urls.shares_any(&wanted.peer_urls)
            && topology.members.iter().all(|wanted| wanted.id != Some(other.id))
    })?;

    let message = format!("the id and the peer URLs of {name} belong to two different members");
    Code::IdPeerUrlConflict
        .refusal(message)
        .detail(format!("by id: {id}"))
        .detail(format!("by peer URLs: {} ({other})", other.id))
        .help(format!("correct `id:` or `peerURLs:` of {name}"))
        .help(format!("add `id: {}` to the file's entry for the live member {other}", other.id))
        .into()
}
