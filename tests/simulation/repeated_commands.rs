//! What the same command does if the cluster or the file has changed since it was interrupted.

use std::rc::Rc;

use etcdplan::internal::{Exit, LAST_APPLY_KEY};

use crate::guards::last_output;
use crate::operator::Life;
use crate::story::{Line, Story};

const PROVIDED: &str = "cluster m1/tls m2/tls m3/tls version=3.5 heartbeat=150 driver=process policy=refresh hosts=provided";

#[test]
fn a_member_is_replaced_only_once() {
    let edit = "file m1/tls m2/tls m3/tls version=3.5 heartbeat=180\n";
    for (meanwhile, shown) in [
        ("", "restart m1"),
        (edit, "restart m1"),
        (
            &format!("{edit}apply --replace m3 --until 1\n{}", edit.replace("180", "200")),
            "restart m1",
        ),
        ("crash 2\n", "restarting m1 would lose quorum"),
        ("days 310\n", "first renew the members' certificates"),
    ] {
        let printed = last_output(&format!(
            "{PROVIDED}\nother-binary 1\napply --replace m3 ! kill before provide 1\n{meanwhile}apply --replace m3"
        ));
        assert!(printed.contains(shown), "{printed}");
        assert!(!printed.contains("0000000000000101"), "{printed}");
    }
}

#[test]
fn under_an_alarm_a_move_is_finished_but_not_begun() {
    let edited = "cluster m1 m2 m3 version=3.6 driver=process\nfile m1 m2 m3@13/copy version=3.6";
    let printed = last_output(&format!("{edited}\nfill 1\napply"));
    assert!(printed.contains("plan: \n") && printed.contains("E0330"), "{printed}");

    let printed = last_output(&format!("{edited}\napply --until 1\nfill 1\napply"));
    assert!(printed.contains("  start m3") && printed.ends_with("exit code 0"), "{printed}");
}

#[test]
fn a_paused_recovery_in_place_ends_in_one_run() {
    let printed = last_output(
        "cluster m1 m2 m3 version=3.6\nvanish 2\nvanish 3\nfile m1 m4 m5 version=3.6\n\
         recover --at-once --in-place --until 2\nrecover --at-once --in-place",
    );
    assert!(printed.contains("  promote m5") && printed.ends_with("exit code 0"), "{printed}");
}

#[test]
fn the_rest_of_a_recovery_is_not_called_another_change() {
    let printed = last_output(
        "cluster m1 m2 m3 version=3.6\nvanish 2\nvanish 3\nfile m1 m4 m5 version=3.6\n\
         recover --at-once --in-place --until 4\nrecover --at-once --in-place",
    );
    assert!(
        printed.contains("finishes the recovery") && !printed.contains("ends that"),
        "{printed}"
    );
}

#[test]
fn a_record_that_cannot_be_parsed_stops_a_repeated_replacement() {
    let story: Story =
        "cluster m1 m2 m3 version=3.6\napply --replace m3 --until 5\ngrow 1\napply --defragment m1 --allow-outage".parse().unwrap();
    let mut life = Life::new(&story);
    life.live(&story.lines[0]);
    life.world.commit(|replica| {
        let record = Rc::make_mut(&mut replica.keys).get_mut(LAST_APPLY_KEY).unwrap();
        *record = record.replace(r#""kind":"promote""#, r#""kind":"new""#).into();
    });

    assert!(life.status().warns_with("W0431"));
    life.live(&story.lines[1]);
    life.live(&story.lines[2]);
    assert!(life.last.as_ref().unwrap().1.has_acted);
    let Line::Run(command, _) = &story.lines[0] else { unreachable!() };
    assert!(life.try_out(command).warns_with("E0448"));
}

#[test]
fn another_machine_finishes_a_restore_under_its_id() {
    let restore = "recover --at-once --backup --allow-outage";
    let story = format!("cluster m1 m2 m3 version=3.6\nbackup\n{restore} --until 9\n{restore}");
    let story: Story = story.parse().unwrap();
    let [backup, paused, Line::Run(whole, _)] = &story.lines[..] else { unreachable!() };
    let mut life = Life::new(&story);
    life.live(backup);
    let id = life.uninterrupted(whole).unwrap().change_id;
    life.live(paused);
    life.world.deferred.clear();

    life.expected_id = Some("0".repeat(32));
    assert!(life.try_out(whole).warns_with("E0447"));
    life.expected_id = Some(id.unwrap());
    assert_eq!(life.try_out(whole).exit, Some(Exit::Done));
}

/// The manual's nightly check looks for that code, because such a plan exits with 0.
#[test]
fn a_plan_without_steps_warns_of_the_unfinished_apply() {
    let printed = last_output(
        "cluster m1 m2 m3 version=3.6\napply --restart all ! kill before write 5\nplan",
    );
    assert!(printed.contains("4 of 4 steps") && printed.contains("W0420"), "{printed}");
}

#[test]
fn the_rest_of_a_replacement_needs_no_more_hashes_than_the_whole() {
    let printed = last_output(
        "cluster m1 m2 m3 version=3.6\nno-hash 1\napply --replace m2 --until 3\napply --replace m2",
    );
    assert!(printed.contains("  promote m2") && printed.ends_with("exit code 0"), "{printed}");
}

#[test]
fn a_damaged_record_on_this_machine_is_reported() {
    let story: Story =
        "cluster m1 m2 m3 version=3.6\nfill 1\napply --restart all --until 1".parse().unwrap();
    let mut life = Life::new(&story);
    for line in &story.lines {
        life.live(line);
    }
    assert_eq!(life.world.deferred.len(), 1);
    for file in life.world.deferred.values_mut() {
        file.truncate(file.len() / 2);
    }

    assert!(life.status().warns_with("W0431"));
}

#[test]
fn a_repeated_pause_goes_no_further_without_a_leader() {
    let down = "cluster m1 m2 m3 version=3.6\nbackup\ncrash 1\ncrash 2\ncrash 3";
    let restore = |until| format!("recover --at-once --backup --until {until}");
    let commands = (1..9).map(restore).chain(["apply --restart all --until 1".to_owned()]);
    for command in commands {
        let printed = last_output(&format!("{down}\n{command}\n{command}\n{command}"));
        // A restore that has not started finds its data in place when it is repeated.
        let may_repeat = |step: &&&str| **step == "restore" && command.ends_with("--until 4");
        let acts = |line: &str| {
            ["putAside", "restore", "start", "addLearner", "promote"]
                .iter()
                .filter(|step| !may_repeat(step))
                .any(|step| line.starts_with(&format!("      {step} m")))
        };
        assert!(!printed.lines().any(acts), "{printed}");
    }
}

#[test]
fn the_record_of_a_restore_can_be_read_if_the_lost_id_is_unknown() {
    let printed = last_output(
        "cluster m1 version=3.7\nbackup\nvanish 1\nfile m2 m3 version=3.7\n\
         recover --backup --lost m1 --until 3\napply",
    );
    assert!(printed.contains("promote m3") && !printed.contains("W0431"), "{printed}");
}

#[test]
fn the_rest_of_a_restore_that_leaves_out_a_member_passes_under_its_id() {
    let recover = "recover --at-once --lost m2,m3";
    let story = format!(
        "cluster m1 m2 m3 version=3.6 driver=process\nvanish 2\nvanish 3\n\
         file m1 m4/learner m5/learner version=3.6\n{recover} --until 4\n{recover}"
    );
    let story: Story = story.parse().unwrap();
    let [outage @ .., paused, Line::Run(whole, _)] = &story.lines[..] else { unreachable!() };
    let mut life = Life::new(&story);
    for line in outage {
        life.live(line);
    }
    let mut review = life.clone();
    review.expected_id = Some("0".repeat(32));
    let refusal = review.try_out(whole).findings.remove(0);
    let id = refusal.details.iter().find_map(|line| line.as_str().strip_prefix("this plan: "));

    life.live(paused);
    life.expected_id = Some(id.unwrap().to_owned());
    assert_eq!(life.try_out(whole).exit, Some(Exit::Done));
}

#[test]
fn interrupted_starts_in_an_outage_lift_no_guard_of_the_next_apply() {
    let starts = "apply --restart all ! ctrl-c-twice after job 2";
    for (site, lines, shown) in [
        (
            "driver=process policy=backup hooks=install",
            format!("file m1 m2 m3 version=3.7\n{starts}"),
            "plan: backup",
        ),
        (
            "driver=process",
            format!("file m1 m2 m3 m4 m5 version=3.6\n{starts}\nno-hash 1\nno-hash 2"),
            "E0339",
        ),
        (
            "driver=process",
            "apply --restart m3 ! ctrl-c-twice after job 1".to_owned(),
            "exit code 3",
        ),
    ] {
        let printed = last_output(&format!(
            "cluster m1 m2 m3 version=3.6 {site}\ncrash 2\ncrash 3\n{lines}\napply"
        ));
        assert!(printed.contains(shown), "{printed}");
    }
}

#[test]
fn the_note_of_a_killed_restore_hides_no_later_change() {
    let story = "cluster m1 version=3.6 driver=process\n\
                 apply --restart m1 --allow-outage\n\
                 backup\n\
                 recover --at-once --backup --allow-outage ! kill after job 4\n\
                 file m1 m2 m3 version=3.6\n\
                 apply\n\
                 apply --restart all --until 1\n\
                 plan";
    let story: Story = story.parse().unwrap();
    let mut life = Life::new(&story);
    let mut noted = None;
    for (number, line) in story.lines.iter().enumerate() {
        // Another machine runs the commands between the restore and the plan.
        match number {
            3 => noted = Some(std::mem::take(&mut life.world.deferred)),
            6 => life.world.deferred = noted.take().unwrap(),
            _ => {}
        }
        life.live(line);
    }
    assert!(life.world.deferred.values().any(|file| file.contains("etcdplan/begun")));
    assert!(life.last.unwrap().1.warns_with("W0423"));
}
