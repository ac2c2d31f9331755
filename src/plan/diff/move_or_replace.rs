//! Whether a member that differs from its entry is restarted, moved or replaced.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintPremise, HintTask};
use crate::model::cluster::member::{Health, Name, Role};
use crate::model::cluster::observation::{LiveMember, Machine};
use crate::model::evidence::given_settings::settings_of;
use crate::model::topology::{DataPolicy, MemberSpec, Topology};
use crate::plan::diff::{ChangeKind, Requests};

pub(super) const MOVES: &str = "its data goes to another host";

/// Returns the kind of change that makes a live member match its entry, and the reason. The change that fixes the most
/// takes precedence.
pub(super) fn difference(
    wanted: &MemberSpec,
    live: &LiveMember,
    topology: &Topology,
    machine: Machine,
    asked: &Requests,
    drifted: &BTreeSet<Name>,
) -> (ChangeKind, &'static str) {
    use ChangeKind::{Demote, Finish, Keep, Move, Readdress, Rename, Replace, Restart, Upgrade};

    let votes = live.role == Role::Voter;
    let demoted = votes && wanted.role == Role::Learner;
    let started = live.health != Health::Unstarted;
    let readdressed = wanted.peer_urls != live.peer_urls;
    let versions = live.version.zip(topology.cluster.version);
    let upgraded = versions.is_some_and(|(old, new)| old != new);
    let is_copied = machine == Machine::Other && wanted.data == DataPolicy::Copy;
    // With three voters or more, the peer URLs change after the data is copied. At that point only the start remains.
    let is_down = matches!(live.health, Health::Dead | Health::Unknown);
    let has_moved = is_down && !readdressed && topology.voters().count() > 2;
    let has_data_to_move = live.health != Health::Corrupt && !has_moved;
    // A learner or an unstarted member has no data worth keeping, so it is replaced by a new member.
    let stays = votes && started;

    let differences = [
        (started && asked.replace.contains(&wanted.name), Replace, "asked for by --replace"),
        (live.health == Health::Wiped, Replace, "its data is lost"),
        (demoted, Demote, "a voter becomes a learner only as a new member"),
        (stays && is_copied && has_data_to_move, Move, MOVES),
        (stays && readdressed && machine != Machine::Other, Readdress, "its peer URLs differ"),
        (
            readdressed && is_copied,
            Replace,
            "it has no data worth copying, so the leader sends the data",
        ),
        (readdressed, Replace, "its address differs, and the leader resends the data"),
        (!started, Finish, "added and never started"),
        (live.name.as_ref() != Some(&wanted.name), Rename, "its name differs"),
        (live.client_urls != wanted.client_urls, Rename, "its client URLs differ"),
        (upgraded, Upgrade, "its etcd version differs"),
        (asked.restart.contains(&wanted.name), Restart, "asked for by --restart"),
        (drifted.contains(&wanted.name), Restart, "its settings differ from the file"),
        (!votes && wanted.role == Role::Voter, Finish, "still a learner"),
    ];

    let found = differences.into_iter().find(|(differs, ..)| *differs);
    let same = if settings_of(wanted).is_empty() {
        "it matches the file"
    } else {
        "its name, URLs and role match the file"
    };
    found.map_or((Keep, same), |(_, kind, reason)| (kind, reason))
}

/// Returns a refusal for a new address that may be on another machine, a move of a member that is down, or the
/// replacement of a protected member.
pub(super) fn refuse(
    wanted: &MemberSpec,
    live: &LiveMember,
    kind: ChangeKind,
    machine: Machine,
) -> Option<Finding> {
    let name = &wanted.name;
    if kind == ChangeKind::Readdress && machine == Machine::Unknown {
        let (new, old) = (&wanted.peer_urls, &live.peer_urls);
        let message = format!("cannot tell whether `{new}` and `{old}` are the same machine");
        return Code::HostUnderTwoNames
            .refusal(message)
            .help(
                HintPremise::SameMachine
                    .say(format!(
                        "if {name} stays on its machine: add `data: inPlace`, or write `{old}`"
                    ))
                    .asks(HintTask::StayInPlace)
                    .about([name]),
            )
            .help(
                HintPremise::Confirmed
                    .when("if it moves to another machine")
                    .run(HintFlag::replace(name)),
            )
            .into();
    }

    // An interrupted move looks the same, and must not become a removal.
    if kind == ChangeKind::Move && matches!(live.health, Health::Dead | Health::Unknown) {
        let message = format!("cannot move the data of {name}: it is {}", live.health);
        return Code::CannotMoveDownMember
            .refusal(message)
            .detail(
                "etcdplan did not see the data on the member's host, and has no record of an \
                 interrupted move for this command",
            )
            .help(Hint::continue_the_move())
            .help(HintTask::BringBack.say(format!("start {name} where its data is")).about([name]))
            .help(
                HintPremise::Goal
                    .when("to discard the member's data, and get a new copy from the leader")
                    .run(HintFlag::replace(name)),
            )
            .into();
    }

    (wanted.protect && kind.removes()).then(|| {
        let message = format!("{name} is protected, and a new member would take its place");
        let help = format!("keep {name} as it is, or delete `protect: true` from it");
        Code::ProtectedMember.refusal(message).help(help)
    })
}
