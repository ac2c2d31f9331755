//! Lives in which an apply is interrupted, people do some of its work by hand or undo it, and a colleague takes over.

use fastrand::Rng;

use crate::generator::bad_changes::mishap;
use crate::generator::pick;
use crate::story::{Command, Line, Story};

/// The lines that lead up to an interrupted command, which is the last one.
const CHANGES: [&str; 15] = [
    "apply --restart all",
    "apply --reboot all",
    "apply --replace m3",
    "apply --defragment all",
    "file m1 m2 m4 version=3.6\napply",
    "file m1 m2 m3 m4 m5 version=3.6\napply",
    "file m1 m2 m3@7/copy version=3.6\napply",
    "file m1 m2 m3:2390 version=3.6\napply",
    "file m1 m2 m3 version=3.7\napply",
    "file m1 m2 m3 version=3.5\napply --downgrade",
    "file m1 m2 m3 version=3.6 heartbeat=150\napply --restart all",
    "backup\nrecover --backup --allow-outage",
    "vanish 2\nvanish 3\nfile m1 m4 m5 version=3.6\nrecover",
    "vanish 2\nvanish 3\nfile m1 m4 m5 version=3.6\nrecover --in-place",
    "apply --destroy",
];

const BY_HAND: [&str; 8] = [
    "",
    "",
    "",
    "start 1",
    "start 2\nstart 3",
    "start 1\nstart 2\nstart 3",
    "crash 2",
    "member-remove 4",
];

const SITES: [&str; 4] =
    ["driver=process", "driver=process record=none", "driver=exec", "driver=exec policy=refresh"];

pub(super) fn story(rng: &mut Rng) -> Story {
    let (change, by_hand) = (pick(rng, &CHANGES), pick(rng, &BY_HAND));
    // The simulated hosts do not stream data, and an `exec` program does not rename the data of a removed member.
    let needs_process = change.contains("copy") || by_hand.contains("remove");
    let site = pick(rng, if needs_process { &SITES[..2] } else { &SITES });
    let mut story: Story =
        format!("cluster m1 m2 m3 version=3.6 {site}\n{change}").parse().unwrap();

    let Some(Line::Run(Command::Apply(flags) | Command::Recover(flags), accident)) =
        story.lines.last_mut()
    else {
        unreachable!("each change ends with a command");
    };
    if rng.bool() {
        let most = pick(rng, &[3, 10]);
        flags.until = Some(rng.usize(1..=most));
    } else {
        *accident = Some(mishap(rng));
    }

    // A start on an emptied disk neither finishes nor undoes anything. `wrong_repairs.rs` has those.
    let only_stopped = change.contains("--backup") && flags.until.is_some_and(|step| step <= 3);
    let may_empty_a_disk =
        ["--replace", "copy", "recover"].iter().any(|it| change.contains(it)) && !only_stopped;
    let by_hand = by_hand.replace("start", if may_empty_a_disk { "reboot" } else { "start" });
    story.lines.extend(by_hand.lines().map(|line| line.parse::<Line>().unwrap()));
    story.lines.push(Line::Handover);
    story
}
