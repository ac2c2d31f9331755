//! Interrupts each kind of command at every one of its effects, and then its repetition too.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::{env, fs};

use etcdplan::internal::Exit;
use strum::IntoEnumIterator as _;

use crate::on_all_cores;
use crate::operator::Life;
use crate::story::{Accident, Blow, Line, Mishap, Moment, Story, Target};

/// Calls `struck` with each interruption of these kinds, until one comes too late for the command.
fn at_every_effect(kinds: &[(Accident, Moment)], mut struck: impl FnMut(Mishap) -> bool) {
    for &(accident, moment) in kinds {
        for target in Target::iter().filter(|target| *target != Target::Prompt) {
            let mishap = |nth| Mishap { blow: Blow::Accident(accident), moment, target, nth };
            (1..1000).map(mishap).find(|mishap| !struck(*mishap));
        }
    }
}

/// Interrupts every command in the `first` ways, and each of its repetitions in the `second` ways. `STORY=FILE` takes the
/// commands from another file.
fn interrupt(first: &[(Accident, Moment)], second: &[(Accident, Moment)]) {
    let reports = Mutex::new(BTreeMap::new());
    let other = env::var("STORY").ok().map(|file| fs::read_to_string(file).unwrap());
    let texts = other.as_deref().unwrap_or(include_str!("interruptions.txt")).trim().split("\n\n");
    on_all_cores(texts, |text| {
        let story: Story = text.parse().unwrap_or_else(|why| panic!("{why}:\n{text}"));
        let Some((Line::Run(command, None), earlier)) = story.lines.split_last() else {
            panic!("this does not end with a command:\n{text}");
        };
        let mut before = Life::new(&story);
        for line in earlier {
            before.live(line);
        }
        let report = |what: String, how: String| {
            reports.lock().unwrap().entry(format!("{what}\n{text}")).or_insert(how);
        };
        let Some(whole) = before.uninterrupted(command) else {
            before.transcript = Some(Vec::new());
            before.run(command, None);
            return report("it fails uninterrupted".into(), before.transcript.unwrap().join("\n"));
        };

        at_every_effect(first, |mishap| {
            let mut life = before.clone();
            life.transcript = Some(Vec::new());
            life.live(&Line::Run(command.clone(), Some(mishap)));
            let was_struck = life.judge.was_struck();
            // A Ctrl-C during the last effect interrupts nothing.
            let is_done =
                life.last.iter().any(|(_, it)| it.is_complete && it.exit == Some(Exit::Done));
            at_every_effect(second, |again| {
                was_struck
                    && !is_done
                    && life.judge.breach.is_none()
                    && life.check_repetition(&whole, Some(again))
            });
            if let Some(breach) = life.judge.breach {
                report(breach.to_string(), life.transcript.unwrap().join("\n"));
            }
            was_struck
        });
    });
    let reports = reports.into_inner().unwrap();
    let reports: Vec<_> = reports.iter().map(|(what, how)| format!("# {what}\n\n{how}")).collect();
    assert!(reports.is_empty(), "\n{}", reports.join("\n\n"));
}

#[test]
#[ignore = "many: it needs an optimized build"]
fn many_interruptions_change_nothing() {
    use {
        Accident::{CtrlC, Kill},
        Moment::{After, Before},
    };
    interrupt(&[(Kill, Before), (Kill, After), (CtrlC, After)], &[]);
}

#[test]
#[ignore = "many: it needs an optimized build"]
fn many_interruptions_in_pairs_change_nothing() {
    use {
        Accident::{CtrlC, Kill},
        Moment::After,
    };
    interrupt(&[(Kill, After), (CtrlC, After)], &[(Kill, After)]);
}
