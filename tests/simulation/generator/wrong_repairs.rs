//! The life of a cluster that `doctor` meets only after somebody has tried to repair it.

use fastrand::Rng;

use crate::generator::pick;
use crate::story::RepairKind::{
    Alone, CopyData, CopySettings, DeleteData, DeleteWal, ForceNewCluster, MemberAdd,
    MemberAddHttp, MemberAddTypo, MemberRemove, Start, StateNew,
};
use crate::story::{
    Command, DEFECTS, Entry, Fault, FaultKind, File, Line, MINORS, Repair, RepairKind, Site, Story,
};

/// What people try on the host of a member, before they start its etcd.
const ON_A_MEMBER: &[&[RepairKind]] = &[
    &[DeleteData],
    &[DeleteWal],
    &[DeleteData, Alone],
    &[MemberRemove],
    &[MemberRemove, DeleteData],
    &[MemberRemove, MemberAdd],
    &[MemberRemove, DeleteWal, MemberAdd],
    &[MemberRemove, DeleteData, MemberAddTypo],
    &[MemberRemove, DeleteData, MemberAddHttp],
    &[MemberRemove, DeleteData, MemberAdd, StateNew],
    &[MemberRemove, DeleteData, MemberAdd],
    &[DeleteData, MemberAdd],
    &[ForceNewCluster],
    &[ForceNewCluster],
    &[CopyData],
    &[CopySettings],
    &[CopyData, CopySettings],
];

/// What they try on another host, to make up for a member that is down.
const ON_A_SPARE_HOST: &[&[RepairKind]] = &[
    &[MemberAdd, StateNew],
    &[MemberAdd, Alone],
    &[MemberAdd, CopyData],
    &[MemberAddTypo],
    &[MemberAddHttp],
];

pub(super) fn story(rng: &mut Rng) -> Story {
    let (count, has_tls) = (pick(rng, &[1, 2, 3, 3, 3, 3, 3, 5]), rng.bool());
    let members = (1..=count).map(|number| Entry { has_tls, ..Entry::new(number) }).collect();
    let file = File {
        members,
        minor: rng.u16(MINORS),
        quota: Some(1),
        heartbeat: None,
        tls: <_>::default(),
    };
    let site = Site { has_idle_clients: rng.bool(), ..Site::default() };
    let (mut lines, mut struck) = (Vec::new(), Vec::new());
    for _ in 0..rng.u8(1..=2) {
        let host = rng.u8(1..=count);
        lines.extend(faults(rng).into_iter().map(|kind| Line::Fault(Fault { kind, host })));
        struck.push(host);
    }
    for _ in 0..rng.u8(1..=2) {
        let (host, attempts) = match rng.u8(..6) {
            0 => (count + 1, ON_A_SPARE_HOST),
            1 | 2 => (rng.u8(1..=count), ON_A_MEMBER),
            _ => (pick(rng, &struck), ON_A_MEMBER),
        };
        let kinds = pick(rng, attempts).iter().copied().chain([Start]);
        lines.extend(kinds.map(|kind| Line::Repair(Repair { kind, host })));
    }
    lines.push(Line::Run(Command::Doctor, None));
    Story { file, site, lines }
}

/// A defect may stay hidden until the next boot.
fn faults(rng: &mut Rng) -> Vec<FaultKind> {
    match rng.u8(..10) {
        0 => vec![FaultKind::Off],
        1 => vec![FaultKind::Vanish],
        2 => vec![FaultKind::Reboot],
        3 => vec![pick(rng, &DEFECTS)],
        4 => vec![pick(rng, &DEFECTS), FaultKind::Reboot],
        _ => vec![FaultKind::Crash],
    }
}
