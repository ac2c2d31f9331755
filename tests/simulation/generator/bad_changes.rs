//! Lives in which a poisoned setting or binary is rolled out, retried, and perhaps reverted.
//!
//! These lives have the default `minHealthyTime`. All others have 1 s.

use fastrand::Rng;
use strum::IntoEnumIterator as _;

use crate::generator::pick;
use crate::story::{
    Accident, Blow, Command, Driver, Entry, File, Flags, HookKind, Line, Mishap, Moment, Poison,
    PoisonSource, Site, Story, Symptom, Target,
};
use crate::world::poison::POISONED_HEARTBEAT;

pub(super) fn story(rng: &mut Rng) -> Story {
    let site = site(rng);
    let count = pick(rng, &[3, 3, 4, 5]);
    let members = (1..=count).map(Entry::new).collect();
    let good =
        File { members, minor: 6, quota: Some(1), heartbeat: Some(150), tls: <_>::default() };

    let (mut bad, mut flags) = (good.clone(), Flags::default());
    if site.poison.is_some_and(|poison| poison.source == PoisonSource::Binary) {
        bad.minor = 7;
    } else {
        bad.heartbeat = Some(POISONED_HEARTBEAT);
        match rng.u8(..6) {
            0 => bad.members = (1..=count).map(|number| Entry::new(number + count)).collect(),
            1 => bad.members.extend([count + 1, count + 2].map(Entry::new)),
            2 => flags.restart = vec!["all".to_owned()],
            _ => {}
        }
    }

    let mut lines = vec![Line::File(bad)];
    for _ in 0..rng.u8(1..=5) {
        let until = (rng.u8(..6) == 0).then(|| rng.usize(1..=3));
        let command = Command::Apply(Flags { until, ..flags.clone() });
        lines.push(Line::Run(command, rng.bool().then(|| mishap(rng))));
    }
    if rng.bool() {
        lines.extend([Line::File(good.clone()), Line::Run(Command::Apply(flags), None)]);
    }
    Story { file: good, site, lines }
}

fn site(rng: &mut Rng) -> Site {
    let poison = Poison {
        source: pick(rng, &[PoisonSource::Setting, PoisonSource::Binary]),
        symptom: pick(rng, &Symptom::iter().collect::<Vec<_>>()),
        seconds: rng.u32(2..=9),
    };
    let install = pick(rng, &[None, Some(HookKind::Install), Some(HookKind::Package)]);
    Site {
        poison: Some(poison),
        driver: pick(rng, &[Driver::Process, Driver::Exec]),
        hooks: install.into_iter().chain(rng.bool().then_some(HookKind::Drain)).collect(),
        lacks_record: rng.bool(),
        ..Site::default()
    }
}

pub(super) fn mishap(rng: &mut Rng) -> Mishap {
    use Accident::{CtrlC, CtrlCTwice, Fail, Hang, Kill, Slow};
    Mishap {
        blow: Blow::Accident(pick(rng, &[CtrlC, CtrlCTwice, Fail, Hang, Kill, Kill, Slow])),
        moment: pick(rng, &[Moment::Before, Moment::After]),
        target: pick(
            rng,
            &Target::iter()
                .filter(|it| ![Target::Prepare, Target::Provide, Target::Prompt].contains(it))
                .collect::<Vec<_>>(),
        ),
        nth: pick(rng, &[1, 1, 1, 2, 3]),
    }
}
