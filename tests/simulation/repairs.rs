//! A revert repairs the broken members first, at whatever instant it begins.

use etcdplan::internal::Exit;

use crate::guards::last_output;
use crate::operator::Life;
use crate::story::{Command, File, Flags, Line, Story};
use crate::world::poison::POISONED_HEARTBEAT;
use crate::world::{Host, SECOND};

/// A story whose last command applies the poisoned setting to this many members.
fn bad_change(count: u8, site: &str, mishap: &str) -> Story {
    let names: Vec<_> = (1..=count).map(|number| format!("m{number}")).collect();
    let file = format!("{} version=3.6", names.join(" "));
    let apply = if count == 1 { "apply --allow-outage" } else { "apply" };
    format!(
        "cluster {file} heartbeat=150 {site}\n{apply}\nfile {file} heartbeat=166\n{apply}{mishap}"
    )
    .parse()
    .unwrap()
}

fn lived(mut life: Life, story: &Story) -> Life {
    life.transcript = Some(vec![story.to_string()]);
    for line in &story.lines {
        life.live(line);
    }
    life
}

/// The hosts whose etcd has the poisoned setting, now or at its next start.
fn poisoned(life: &Life) -> Vec<u8> {
    let hosts = life.world.hosts.iter().filter(|(_, host)| {
        let running = host.process.iter().map(|process| &process.settings);
        running.chain(&host.stored).any(|settings| settings.heartbeat == POISONED_HEARTBEAT)
    });
    hosts.map(|(number, _)| *number).collect()
}

fn told(life: &Life) -> String {
    format!("{}\n{:?}", life.transcript.as_ref().unwrap().join("\n"), life.judge.breach)
}

/// Reverts the file after each delay within a loop: a plain apply and, if that fails, the command of its first hint.
fn reverts(life: &Life, good: &File) -> impl Iterator<Item = Life> {
    let has_loop = life.world.hosts.values().any(Host::is_looping);
    let ticks = if has_loop { 7 } else { 1 };
    (0..ticks).map(move |tick| {
        let mut life = life.clone();
        life.world.pass(tick * SECOND * 5 / 4);
        life.live(&Line::File(good.clone()));
        life.live(&Line::Run(Command::Apply(Flags::default()), None));

        let (_, output) = life.last.clone().unwrap();
        if output.exit != Some(Exit::Done) {
            let hint = output.findings[0].help.first().map(|hint| hint.text().as_str().to_owned());
            let is_start = hint.is_some_and(|it| it.ends_with("apply -f FILE --restart all`"));
            assert!(is_start && !output.has_acted, "{}", told(&life));
            life.follow_first_help(None);
        }

        // A start in an outage leaves the members that still run to the next apply, and says so.
        let (_, output) = life.last.as_ref().unwrap();
        let is_done = output.exit == Some(Exit::Done)
            || output.at_the_end.iter().any(|finding| finding.code == "E0534");
        assert!(is_done && life.judge.breach.is_none(), "{}", told(&life));
        life
    })
}

#[test]
#[ignore = "exhaustive"]
fn a_failed_change_is_reverted_by_two_commands_at_most() {
    for count in [1, 3, 5] {
        for symptom in ["loops/2", "loops/3", "crashes/3", "dies-as-leader/3"] {
            let site = format!("policy=refresh poison=setting/{symptom}");
            let story = bad_change(count, &site, "");
            for life in reverts(&lived(Life::new(&story), &story), &story.file) {
                assert!(poisoned(&life).is_empty(), "{}", told(&life));
            }
        }
    }
}

#[test]
#[ignore = "exhaustive"]
fn members_that_fail_after_a_finished_change_are_reverted_first() {
    for (count, broken) in [(1, 1), (3, 1), (3, 2), (3, 3), (5, 2), (5, 3), (5, 4)] {
        for symptom in ["loops/2", "loops/3", "crashes/3"] {
            let story = bad_change(count, &format!("policy=refresh poison=setting/{symptom}"), "");
            let mut life = Life::new(&story);
            let poison = life.world.poison.take();
            life = lived(life, &story);

            // The last members would be restarted last.
            let sound = count - broken;
            for number in 1..=sound {
                life.world.host(number).poisoning.is_immune = true;
            }
            life.world.poison = poison;
            (0..20).for_each(|_| life.world.pass(SECOND));

            for after in reverts(&life, &story.file) {
                let left = poisoned(&after);
                assert!(
                    left.iter().all(|host| *host <= sound && broken > sound),
                    "{}",
                    told(&after)
                );

                let start =
                    |host: u8| after.world.hosts[&host].process.as_ref().unwrap().started_at;
                let repaired_at = (sound + 1..=count).map(start).max().unwrap();
                let waits = |host| left.contains(&host) || start(host) > repaired_at;
                assert!((1..=sound).all(waits), "{}", told(&after));
            }
        }
    }
}

#[test]
fn a_start_during_an_outage_also_reverts_the_changed_members_that_still_run() {
    let story = bad_change(5, "driver=process", " --until 4\ncrash 2\ncrash 3\ncrash 4");
    for life in reverts(&lived(Life::new(&story), &story), &story.file) {
        assert!(poisoned(&life).is_empty(), "{}", told(&life));
    }
}

#[test]
fn a_member_that_rejects_writes_is_reverted_before_the_sound_ones() {
    let revert = "cluster m1 m2 m3 version=3.6 heartbeat=150 poison=setting/rejects-writes/0\n\
                  file m1 m2 m3 version=3.6 heartbeat=166\ncrash 3\napply --restart m3\n\
                  file m1 m2 m3 version=3.6 heartbeat=150\napply --restart all";
    let printed = last_output(revert);
    assert!(printed.contains("plan: restart m3,") && printed.ends_with("exit code 0"), "{printed}");

    let printed = last_output(&format!("{revert} --until 1\napply --restart all"));
    assert!(printed.contains("W0421") && printed.ends_with("exit code 0"), "{printed}");
}

#[test]
fn a_pending_setting_does_not_keep_a_member_down() {
    for site in ["", " policy=refresh"] {
        let blocked = format!(
            "cluster m1 m2 m3 version=3.6{site}\napply\ncrash 3\nread-only 2\n\
             file m1 m2 m3 version=3.6 heartbeat=150"
        );
        let printed = last_output(&format!("{blocked}\napply"));
        assert!(printed.contains("first: `etcdplan apply -f FILE --restart m3`"), "{printed}");

        let printed = last_output(&format!("{blocked}\napply --restart m3"));
        assert!(printed.contains("plan: restart m3\n") && printed.contains("W0477"), "{printed}");
        assert!(printed.contains("m1: its settings differ from the file"), "{printed}");
        assert!(printed.ends_with("exit code 5"), "{printed}");
    }
}

#[test]
fn any_other_edit_that_blocks_a_start_is_named() {
    let blocked = "cluster m1 m2 m3 version=3.6\ncrash 3\nread-only 4\n\
                   file m1 m2 m3 m4 version=3.6\napply --restart m3";
    let printed = last_output(blocked);
    assert!(printed.contains("undo it until the member is back"), "{printed}");

    let printed = last_output(&format!("{blocked}\nfile m1 m2 m3 version=3.6\napply --restart m3"));
    assert!(printed.ends_with("exit code 0"), "{printed}");
}

#[test]
fn a_repair_is_followed_by_the_new_settings() {
    for site in ["driver=process", "driver=exec policy=refresh"] {
        for repair in [
            "m1 m2 m4 version=3.6 heartbeat=150\napply",
            "m1 m2 m3 version=3.6 heartbeat=150\napply --restart m3",
        ] {
            let printed = last_output(&format!(
                "cluster m1 m2 m3 version=3.6 {site}\ncrash 3\nfile {repair}"
            ));
            let steps = printed.lines().find(|line| line.contains("plan: ")).unwrap();
            assert!(steps.contains("restart m1") && steps.contains("restart m2"), "{printed}");
            assert!(printed.ends_with("exit code 0"), "{printed}");
        }
    }
}

#[test]
fn changes_that_a_repair_leaves_give_exit_code_5() {
    let cluster = "cluster m1 m2 m3 version=3.6 heartbeat=100\napply";
    for (faults, file, flags) in [
        // The restart of m2 is refused, which must not block the replacement.
        ("crash 3\nread-only 2", "m1 m2 m4 version=3.6 heartbeat=150", ""),
        // A start without a quorum restarts no running member, and adds none.
        ("crash 2\ncrash 3", "m1 m2 m3 version=3.6 heartbeat=150", "--restart all"),
        ("crash 2\ncrash 3", "m1 m2 m3 m4 m5 version=3.6 heartbeat=100", "--restart all"),
    ] {
        let story = format!("{cluster}\n{faults}\nfile {file}\napply {flags}");
        let printed = last_output(&story);
        assert!(printed.contains("E0534") && printed.ends_with("exit code 5"), "{printed}");
    }

    let nothing_left = last_output(&format!("{cluster}\ncrash 2\ncrash 3\napply --restart all"));
    assert!(nothing_left.ends_with("exit code 0"), "{nothing_left}");
}
