//! Lives in which a change of settings is poisoned or interrupted, and a different operator reverts it.

use fastrand::Rng;
use strum::IntoEnumIterator as _;

use crate::generator::bad_changes::mishap;
use crate::generator::pick;
use crate::story::{
    Command, Driver, Entry, Fault, FaultKind, File, Flags, HookKind, Line, Poison, PoisonSource,
    Policy, Site, Story, Switch, Symptom,
};
use crate::world::poison::POISONED_HEARTBEAT;

pub(super) fn story(rng: &mut Rng) -> Story {
    let (site, count) = (site(rng), pick(rng, &[1, 3, 5]));
    let flags =
        if count == 1 { Flags::default().with(Switch::AllowOutage) } else { Flags::default() };

    // The hosts may have a value of their own, which the file may or may not name.
    let members = (1..=count).map(Entry::new).collect();
    let on_hosts = File {
        members,
        minor: 6,
        quota: Some(1),
        heartbeat: pick(rng, &[None, Some(150)]),
        tls: <_>::default(),
    };
    let good = File { heartbeat: pick(rng, &[None, on_hosts.heartbeat]), ..on_hosts.clone() };
    let mut lines = vec![Line::File(good.clone())];
    // Any start by the `process` driver drops the settings that the file lacks, so no revert could keep them.
    if rng.bool() || !site.refreshes() {
        let restart = Vec::from_iter((!site.refreshes()).then(|| "all".to_owned()));
        lines.push(Line::Run(Command::Apply(Flags { restart, ..flags.clone() }), None));
    }

    lines.push(Line::File(File {
        heartbeat: Some(POISONED_HEARTBEAT),
        quota: Some(rng.u64(1..=2)),
        ..good
    }));
    for _ in 0..rng.u8(1..=3) {
        let until = (rng.u8(..6) == 0).then(|| rng.usize(1..=3));
        lines.push(Line::Run(
            Command::Apply(Flags { until, ..flags.clone() }),
            rng.bool().then(|| mishap(rng)),
        ));
    }
    if rng.u8(..3) == 0 {
        lines.extend((1..=count).map(|host| Line::Fault(Fault { kind: FaultKind::Crash, host })));
    }

    lines.push(Line::Revert);
    Story { file: on_hosts, site, lines }
}

fn site(rng: &mut Rng) -> Site {
    let (driver, policy) =
        pick(rng, &[(Driver::Process, None), (Driver::Exec, Some(Policy::Refresh))]);
    // Nothing restarts a process of the `process` driver.
    let symptoms = Symptom::iter().filter(|it| driver != Driver::Process || *it != Symptom::Loops);
    let poison = Poison {
        source: PoisonSource::Setting,
        symptom: pick(rng, &symptoms.collect::<Vec<_>>()),
        seconds: rng.u32(2..=9),
    };
    Site {
        poison: (rng.u8(..4) > 0).then_some(poison),
        driver,
        hooks: Vec::from_iter(rng.bool().then_some(HookKind::Drain)),
        policies: Vec::from_iter(policy),
        lacks_record: true,
        ..Site::default()
    }
}
