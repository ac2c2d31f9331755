//! Compares the file with the live cluster, and decides what happens to each member.
//!
//! ```text
//! live voters=(m1* m2 m3), wanted m1 m2 m4   ->   keep m1, keep m2, replace m3 by m4
//! ```

mod move_or_replace;
pub(crate) mod pair;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Code, Finding};
use crate::base::spelling::nearest;
use crate::base::url::Url;
use crate::model::cluster::member::{Health, MemberId, Name, Role};
use crate::model::cluster::observation::{LiveMember, Machine, Observation};
use crate::model::record::pending::PendingWork;
use crate::model::topology::{DataPolicy, MemberSpec, Topology};
use crate::plan::step_safety::{can_downgrade, goes_back, unreachable_version};

use move_or_replace::{MOVES, difference, refuse};
use pair::{Pairing, pair};

/// The change to one member, or to two if one replaces the other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    /// The kind of change.
    pub kind: ChangeKind,
    /// The plan's name for the live member, or for the new member if there is no live one.
    pub member: Name,
    /// The id of the live member, if there is one. In a bootstrap, the id that the first member will get. In a
    /// recovery, it may be that of a former member whose data is on the host.
    #[serde(rename = "memberID")]
    pub member_id: Option<MemberId>,
    /// The name of the file's entry that the member becomes, or that replaces it.
    pub entry: Option<Name>,
    /// The reason for the change.
    pub reason: Cow<'static, str>,
}

/// The kind of change that a plan makes to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, strum::Display)]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "camelCase")]
pub enum ChangeKind {
    /// The member keeps its role, name and URLs. It may still be defragmented, or stopped by a recovery.
    Keep,
    /// The member joins the cluster.
    Add,
    /// The member leaves the cluster, or `--destroy` stops it.
    Remove,
    /// A new member replaces the member.
    Replace,
    /// The voter becomes a learner, which requires replacing it with a new member.
    Demote,
    /// The member finishes its join: it was added, but does not run or vote yet.
    Finish,
    /// The member moves to another host, with its data.
    Move,
    /// The member's peer URLs change.
    Readdress,
    /// The member's name or client URLs change.
    Rename,
    /// The member's etcd version changes.
    Upgrade,
    /// The member is restarted, or its host is rebooted. In a recovery, it starts on its own data or on restored data.
    Restart,
    /// An earlier apply has removed the member, and its host is cleaned up.
    CleanUp,
}

/// Restarts and replacements requested on the command line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requests {
    /// The members that `--restart` names.
    pub restart: BTreeSet<Name>,
    /// The members that `--replace` names.
    pub replace: BTreeSet<Name>,
}

/// Compares the file with the live cluster, and returns a change for every member, sorted by name. `drifted` are the
/// members whose settings differ from the file.
///
/// `Err` has every change that is refused, and every entry that cannot be matched unambiguously.
pub(crate) fn between(
    topology: &Topology,
    live: &Observation,
    asked: &Requests,
    drifted: &BTreeSet<Name>,
) -> Result<Vec<Change>, Vec<Finding>> {
    with_pending(topology, live, asked, drifted, &PendingWork::default())
}

/// Like [`between`], but also with the move and the clean-ups that an earlier apply has left `pending`.
pub(crate) fn with_pending(
    topology: &Topology,
    live: &Observation,
    asked: &Requests,
    drifted: &BTreeSet<Name>,
    pending: &PendingWork,
) -> Result<Vec<Change>, Vec<Finding>> {
    let change =
        |kind: ChangeKind, reason, wanted: Option<&MemberSpec>, old: Option<&LiveMember>| {
            let entry = wanted.map(|spec| spec.name.clone());
            let member = match old {
                Some(leaving) if kind.removes() || kind == ChangeKind::CleanUp => {
                    own_name(leaving, topology, live)
                }
                _ => entry.clone().unwrap_or_default(),
            };
            let member_id = old.map(|old| old.id);
            Change { kind, member, member_id, entry, reason: Cow::Borrowed(reason) }
        };

    let Pairing { kept, missing, mut surplus } = pair(topology, live)?;
    let mut refusals: Vec<_> = asked.unknown(topology).collect();
    let mut changes = Vec::new();
    let keeps_a_version = kept.iter().any(|(_, old)| old.version.is_some());
    for (wanted, old) in kept {
        let machine = match wanted.data {
            DataPolicy::InPlace => Machine::Same,
            _ => live.machine_at(old, &wanted.peer_urls, &wanted.client_urls),
        };
        let (mut kind, mut reason) = difference(wanted, old, topology, machine, asked, drifted);
        // A member that was stopped for its move looks dead, and may have its new peer URLs already.
        let is_stopped_for_move = pending.moving.as_ref().is_some_and(|it| it.member == old.id)
            && matches!(old.health, Health::Dead | Health::Unknown)
            && !kind.removes();
        if is_stopped_for_move {
            (kind, reason) = (ChangeKind::Move, MOVES);
        }
        match refuse(wanted, old, kind, machine).filter(|_| !is_stopped_for_move) {
            Some(refusal) => refusals.push(refusal),
            None => refusals.extend(refuse_version(&wanted.name, old, topology, live)),
        }
        changes.push(change(kind, reason, Some(wanted), Some(old)));

        // If the new member has already joined, the old one with the same name only needs removing.
        let replaced = surplus.extract_if(.., |other| other.name.as_ref() == Some(&wanted.name));
        let reason = "a new member has taken its place";
        changes.extend(replaced.map(|old| change(ChangeKind::Remove, reason, None, Some(old))));
    }

    for (wanted, old) in turnover(missing, surplus, live) {
        let (kind, reason) = match (wanted, old) {
            (_, None) => (ChangeKind::Add, "not in the cluster"),
            (None, _) => (ChangeKind::Remove, "not in the file"),
            _ => (ChangeKind::Replace, "the file has another member instead"),
        };

        // A member that is new or was down runs beside the old one for a while. If a running member stays, its own
        // refusal says the same.
        if !keeps_a_version && let Some(old) = old {
            refusals.extend(refuse_version(&old.to_string().into(), old, topology, live));
        }
        changes.push(change(kind, reason, wanted, old));
    }

    let reason = "an unfinished apply has removed it";
    let removed = pending.clean_ups.iter().map(|it| &it.removed);
    changes.extend(removed.map(|old| change(ChangeKind::CleanUp, reason, None, Some(old))));

    refusals.extend(changes.iter().filter_map(|change| place_is_taken(change, topology, live)));
    changes.sort_by_key(|change| (change.entry.clone(), change.member.clone()));
    if refusals.is_empty() { Ok(changes) } else { Err(refusals) }
}

/// Returns the members that a plan leaves alone unless their settings differ. If the changes are refused, that is all.
pub(crate) fn untouched(
    topology: &Topology,
    live: &Observation,
    asked: &Requests,
) -> BTreeSet<MemberId> {
    let mut members: BTreeSet<_> = live.members.iter().map(|member| member.id).collect();
    let changes = between(topology, live, asked, &BTreeSet::new());
    for change in changes.iter().flatten().filter(|change| change.kind != ChangeKind::Keep) {
        members.retain(|id| Some(*id) != change.member_id);
    }
    members
}

/// Refuses a `cluster.version` that this member cannot reach by a restart.
fn refuse_version(
    name: &Name,
    old: &LiveMember,
    topology: &Topology,
    live: &Observation,
) -> Option<Finding> {
    let from = old.version?;
    let to = topology.cluster.version?;
    if live.version.is_some_and(|cluster| goes_back(cluster, from, to)) {
        return None;
    }

    // `--downgrade` would not help while another member is two minor versions away. That member's refusal has the right
    // hint.
    let mut running = live.members.iter().filter_map(|member| member.version);
    if can_downgrade(from, to) && running.any(|other| !other.is_beside(to)) {
        return None;
    }

    unreachable_version(name, from, to)
}

/// Refuses a new member whose peer URL is another member's address under a different host name.
fn place_is_taken(change: &Change, topology: &Topology, live: &Observation) -> Option<Finding> {
    if !change.arrives() {
        return None;
    }

    let wanted = topology.member(change.entry.as_ref()?)?;
    let others = topology.members.iter().filter(|other| other.name != wanted.name);
    let urls_in_cluster = live.members.iter().flat_map(|member| &member.peer_urls);
    let urls_in_file = others.flat_map(|entry| &entry.peer_urls);

    let places = |url: &Url| {
        let port = url.port();
        live.hosts([url]).into_iter().map(move |host| (host, port))
    };
    let mut new_by_place = BTreeMap::<_, Vec<_>>::new();
    for (index, url) in wanted.peer_urls.iter().enumerate() {
        for place in places(url) {
            new_by_place.entry(place).or_default().push((index, url));
        }
    }

    let (new, taken) = urls_in_cluster.chain(urls_in_file).find_map(|taken| {
        let there = places(taken).filter_map(|place| new_by_place.get(&place)).flatten();
        let (_, alias) = there.filter(|(_, new)| !new.is_at(taken)).min()?;
        Some((*alias, taken))
    })?;

    let message = format!(
        "{} cannot join at `{new}`: that is the same host and port as `{taken}`",
        wanted.name
    );
    Code::HostUnderTwoNames
        .refusal(message)
        .help(format!("if you mean the member that already runs there: use `{taken}` in the file"))
        .help("if you mean another machine: correct its address, in DNS or in the file")
        .into()
}

/// Pairs each joining member with a leaving one: dead members first, the leader last.
fn turnover<'a>(
    mut missing: Vec<&'a MemberSpec>,
    mut surplus: Vec<&'a LiveMember>,
    live: &Observation,
) -> impl Iterator<Item = (Option<&'a MemberSpec>, Option<&'a LiveMember>)> {
    missing.sort_by_key(|wanted| (wanted.role == Role::Learner, &wanted.name));
    surplus.sort_by_key(|old| (live.leads(old), old.health.may_run(), &old.name, &old.id));
    let places = 0..missing.len().max(surplus.len());
    places.map(move |place| (missing.get(place).copied(), surplus.get(place).copied()))
}

/// The plan's name for a member that leaves. The member's id is used if its name is missing or not unique.
pub(crate) fn own_name(old: &LiveMember, topology: &Topology, live: &Observation) -> Name {
    let wanted = topology.members.iter().map(|wanted| &wanted.name);
    let others = live.members.iter().filter(|other| other.id != old.id);
    let mut taken = wanted.chain(others.filter_map(|other| other.name.as_ref()));
    match &old.name {
        Some(name) if !taken.any(|taken| taken == name) => name.clone(),
        _ => old.id.to_string().into(),
    }
}

impl Change {
    /// Whether the change adds, replaces or moves a member, so that its entry needs a new location or new data. Also
    /// true for a plain removal, which has no entry.
    pub fn arrives(&self) -> bool {
        self.member_id.is_none() || self.kind.removes() || self.kind == ChangeKind::Move
    }
}

impl ChangeKind {
    /// Whether the live member leaves the cluster.
    pub fn removes(self) -> bool {
        matches!(self, Self::Remove | Self::Replace | Self::Demote)
    }
}

impl Requests {
    /// Refuses requested names that are not in the file.
    pub(crate) fn unknown(&self, topology: &Topology) -> impl Iterator<Item = Finding> {
        let names = topology.members.iter().map(|member| &*member.name);
        let asked = self.restart.iter().chain(&self.replace);
        asked.filter(|name| topology.member(name).is_none()).map(move |name| {
            let help = match nearest(name, names.clone()) {
                Some(near) => format!("did you mean `{near}`?"),
                None => format!("its members are {}", names.clone().collect::<Vec<_>>().join(", ")),
            };
            Code::UnknownMemberInFlag.refusal(format!("the file has no member `{name}`")).help(help)
        })
    }
}
