//! Makes a failing story as short and plain as it can be while it fails in the same way.

use crate::story::{Command, Driver, Entry, File, Flags, Http, Line, Mishap, Story};

pub fn shrink(mut story: Story, still_fails: impl Fn(&Story) -> bool) -> Story {
    while let Some(simpler) = simpler(&story).into_iter().find(&still_fails) {
        story = simpler;
    }
    story
}

/// Every story that is simpler by one change, the largest changes first.
fn simpler(story: &Story) -> Vec<Story> {
    let mut all = Vec::new();
    let mut add = |change: &dyn Fn(&mut Story)| {
        let mut other = story.clone();
        change(&mut other);
        if other != *story
            && keeps_what_sections_need(&mut other)
            && files(&mut other).all(|file| file.members.iter().any(|entry| !entry.is_learner))
        {
            all.push(other);
        }
    };
    let count = story.lines.len();
    for length in [count / 2, 4, 2, 1].into_iter().filter(|length| (1..=count).contains(length)) {
        for first in (0..=count - length).rev().step_by(length) {
            add(&|story| drop(story.lines.drain(first..first + length)));
        }
    }
    add(&|story| story.site.driver = Driver::Process);
    (0..story.site.hooks.len()).for_each(|place| add(&|story| _ = story.site.hooks.remove(place)));
    (0..story.site.policies.len())
        .for_each(|place| add(&|story| _ = story.site.policies.remove(place)));
    add(&|story| files(story).for_each(|file| file.quota = Some(1)));
    add(&|story| files(story).for_each(|file| file.tls.names = 0));
    add(&|story| files(story).for_each(|file| file.tls.peers = None));
    add(&|story| story.site.unlisted = <_>::default());
    add(&|story| story.site.is_kubernetes = false);
    add(&|story| story.site.stops_slowly = false);
    add(&|story| story.site.has_idle_clients = false);
    add(&|story| files(story).flat_map(|file| &mut file.members).for_each(|it| it.has_tls = false));
    for number in (1..=9).rev() {
        add(&|story| {
            files(story).for_each(|file| file.members.retain(|entry| entry.number != number));
        });
        add(&|story| {
            let entries = files(story).flat_map(|file| &mut file.members);
            entries
                .filter(|entry| entry.number == number)
                .for_each(|entry| *entry = Entry::new(number));
        });
    }
    for (place, line) in story.lines.iter().enumerate() {
        for other in simpler_lines(line, &story.file) {
            add(&|story| story.lines[place] = other.clone());
        }
    }
    all
}

/// The switch to https is made for all members, and never goes back.
fn keeps_what_sections_need(story: &mut Story) -> bool {
    let stage = |file: &mut File| {
        let has_https = file.members.first()?.has_tls;
        let is_uniform = file.members.iter().all(|entry| entry.has_tls == has_https);
        (is_uniform && file.tls.http != if has_https { Http::Only } else { Http::Closed })
            .then_some((has_https, file.tls.http))
    };
    let stages: Option<Vec<_>> = files(story).map(stage).collect();
    !story.site.provisions || (story.site.refreshes() && stages.is_some_and(|it| it.is_sorted()))
}

fn files(story: &mut Story) -> impl Iterator<Item = &mut File> {
    let edits = story
        .lines
        .iter_mut()
        .filter_map(|line| if let Line::File(file) = line { Some(file) } else { None });
    [&mut story.file].into_iter().chain(edits)
}

fn simpler_lines(line: &Line, first: &File) -> Vec<Line> {
    match line {
        Line::File(file) => {
            vec![
                Line::File(File { members: first.members.clone(), ..file.clone() }),
                Line::File(File { tls: first.tls.clone(), ..file.clone() }),
                Line::File(File { minor: first.minor, ..file.clone() }),
            ]
        }
        Line::Run(command, mishap) => {
            let earlier = mishap.map(|mishap| Mishap { nth: 1, ..mishap });
            let mishaps = [None, earlier].map(|mishap| Line::Run(command.clone(), mishap));
            let commands = match command {
                Command::Apply(flags) => fewer_flags(flags).map(Command::Apply).collect(),
                Command::Plan(flags) => fewer_flags(flags).map(Command::Plan).collect(),
                Command::Recover(flags) => fewer_flags(flags).map(Command::Recover).collect(),
                Command::ApplySaved(_) => vec![Command::ApplySaved(0)],
                Command::Backup | Command::Status | Command::Help | Command::Doctor => Vec::new(),
            };
            mishaps
                .into_iter()
                .chain(commands.into_iter().map(|command| Line::Run(command, *mishap)))
                .collect()
        }
        Line::Fault(_)
        | Line::Repair(_)
        | Line::NextPrepare(_)
        | Line::Incident(_)
        | Line::Erase
        | Line::Revert
        | Line::Handover => Vec::new(),
    }
}

fn fewer_flags(flags: &Flags) -> impl Iterator<Item = Flags> {
    let without_switch = (0..flags.switches.len()).map(|place| {
        let mut fewer = flags.clone();
        fewer.switches.remove(place);
        fewer
    });
    without_switch.chain([
        Flags { until: None, ..flags.clone() },
        Flags { switches: flags.switches.clone(), until: flags.until, ..Flags::default() },
    ])
}
