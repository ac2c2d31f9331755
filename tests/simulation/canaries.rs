//! Which members a run watches, and what happens after one has failed.

use etcdplan::internal::Exit;

use crate::guards::last_output;
use crate::operator::Life;
use crate::story::Story;
use crate::world::SECOND;

fn watches(story: &str) -> Vec<String> {
    let printed = last_output(story);
    assert!(printed.ends_with("exit code 0"), "{printed}");
    printed
        .lines()
        .filter_map(|line| line.trim().strip_prefix("watching "))
        .map(str::to_owned)
        .collect()
}

/// No file here has the poison, which only gives the life the default `minHealthyTime`.
const CLUSTER: &str = "cluster m1 m2 m3 version=3.6 poison=setting/crashes/5";

#[test]
fn a_rolling_restart_watches_the_first_member_and_the_new_leader() {
    assert_eq!(
        watches(&format!("{CLUSTER}\napply --restart all")),
        ["m2 for 10s", "m2 as the leader for 10s"]
    );
    assert_eq!(watches(&format!("{CLUSTER}\napply --restart m3")), ["m3 for 10s"]);
}

#[test]
fn of_several_joins_only_the_first_is_watched() {
    assert_eq!(
        watches(&format!("{CLUSTER}\nfile m1 m2 m3 m4 m5 version=3.6\napply")),
        ["m4 for 10s"]
    );
}

#[test]
fn repairs_bootstraps_and_single_replacements_do_not_wait() {
    for lines in [
        "crash 2\napply --restart m2",
        "crash 2\ncrash 3\napply --restart all",
        "apply --replace m2",
        "erase\napply --bootstrap",
        "file m1 m2 m3 m4 m5 version=3.6\napply\nvanish 4\nvanish 5\nfile m1 m2 m3 m6 m7 version=3.6\napply",
    ] {
        assert_eq!(watches(&format!("{CLUSTER}\n{lines}")), [""; 0], "{lines}");
    }
}

#[test]
fn a_retry_watches_the_member_that_an_earlier_run_restarted() {
    let watched =
        watches(&format!("{CLUSTER}\napply --restart all --until 1\napply --restart all"));
    // The first restart of the rest is a canary too, as its plan says.
    assert_eq!(watched, ["m2 for 10s", "m3 for 10s", "m2 as the leader for 10s"]);
}

#[test]
fn a_failed_canary_is_started_once_and_can_be_reverted() {
    for (symptom, code) in [("crashes", "E0456"), ("loops", "E0456"), ("rejects-writes", "E0457")] {
        let bad = format!(
            "cluster m1 m2 m3 version=3.6 record=none hooks=drain poison=setting/{symptom}/8\n\
             apply\nfile m1 m2 m3 version=3.6 heartbeat=166\napply"
        );
        let printed = last_output(&bad);
        let restarts = printed.lines().filter(|line| line.trim().starts_with("restart m"));
        assert!(printed.contains(code) && restarts.count() == 1, "{printed}");

        for mishap in ["", " ! kill after afterStart 1\nstatus\nstatus"] {
            let printed = last_output(&format!("{bad}{mishap}\nfile m1 m2 m3 version=3.6\napply"));
            assert!(
                printed.contains("plan: restart m") && printed.ends_with("exit code 0"),
                "{printed}"
            );
        }
    }
}

#[test]
fn a_failed_member_is_the_last_choice_for_leadership_until_its_revert() {
    let bad = "cluster m1 m2 m3 version=3.6 record=none poison=setting/rejects-writes/0\n\
               apply --restart all\nfile m1 m2 m3 version=3.6 heartbeat=166\napply\nfile m1 m2 m3 version=3.6";
    for (lines, leader) in [("apply --defragment m2", 3), ("apply\napply --defragment m2", 1)] {
        let story: Story = format!("{bad}\n{lines}").parse().unwrap();
        let mut life = Life::new(&story);
        story.lines.iter().for_each(|line| life.live(line));
        assert_eq!((life.world.leader(), life.judge.breach), (Some(leader), None), "{lines}");
    }
}

#[test]
fn status_names_a_member_that_rejects_writes_until_its_revert() {
    let bad = "cluster m1 m2 m3 version=3.6 record=none poison=setting/rejects-writes/0\n\
               apply\nfile m1 m2 m3 version=3.6 heartbeat=166\napply\nfile m1 m2 m3 version=3.6";
    for (lines, warnings) in [("status", 1), ("apply --defragment m2", 1), ("apply", 0)] {
        let story: Story = format!("{bad}\n{lines}").parse().unwrap();
        let mut life = Life::new(&story);
        story.lines.iter().for_each(|line| life.live(line));
        let findings = life.status().findings;
        assert_eq!(findings.iter().filter(|it| it.code == "E0457").count(), warnings, "{lines}");
    }
}

#[test]
fn a_crash_after_the_last_step_fails_the_run() {
    for fault in ["crash", "reboot"] {
        let printed = last_output(&format!(
            "cluster m1 m2 m3 version=3.6\ncrash 2\napply --restart m2 ! {fault} 2 after write 2"
        ));
        assert!(printed.contains("E0456") && !printed.ends_with("exit code 0"), "{printed}");
    }
}

#[test]
fn a_crash_fails_the_run_of_a_saved_plan_whose_steps_are_done() {
    let story = "cluster m1 m2 m3 version=3.6 heartbeat=166 poison=setting/loops/8\n\
                 file m1 m2 m3 m4 m5 version=3.6 heartbeat=166\nplan\napply-saved 0\n\
                 apply --restart m4,m1 --until 1\napply-saved 0";
    let story: Story = story.parse().unwrap();
    let (again, earlier) = story.lines.split_last().unwrap();
    let mut life = Life::new(&story);
    (1..=5).for_each(|host| life.world.host(host).poisoning.is_immune = true);
    for line in earlier {
        life.live(line);
    }

    life.world.host(4).poisoning.is_immune = false;
    life.live(again);
    let (_, output) = life.last.unwrap();
    assert!(output.findings.iter().any(|it| it.code == "E0456"), "{output:?}");
}

#[test]
fn a_retry_without_steps_still_reports_rejected_writes() {
    for hooks in ["", " hooks=drain"] {
        let printed = last_output(&format!(
            "cluster m1 m2 m3 version=3.6 poison=setting/rejects-writes/0{hooks}\n\
             file m1 m2 m3 m4 version=3.6 heartbeat=166\napply\napply"
        ));
        assert!(printed.contains("E0457") && !printed.ends_with("exit code 0"), "{printed}");
        assert!(!printed.contains("running the `afterStart` hook"), "{printed}");
    }
}

#[test]
fn a_new_member_that_rejects_writes_can_be_removed_again() {
    let bad = "cluster m1 m2 m3 version=3.6 poison=setting/rejects-writes/0\n\
               file m1 m2 m3 m4 m5 version=3.6 heartbeat=166\napply";
    assert!(last_output(bad).contains("undo the change, or"));
    let printed = last_output(&format!("{bad}\nfile m1 m2 m3 version=3.6\napply"));
    assert!(printed.contains("remove m4") && printed.ends_with("exit code 0"), "{printed}");
}

#[test]
fn a_member_that_takes_two_minutes_to_open_its_database_succeeds() {
    let story: Story = format!("{CLUSTER} driver=process\napply --restart all").parse().unwrap();
    let mut life = Life::new(&story);
    life.world.database_opens_in = 120 * SECOND;
    let began = life.world.now;
    life.live(&story.lines[0]);

    let (_, output) = life.last.unwrap();
    assert_eq!(output.exit, Some(Exit::Done), "{output:?}");
    assert!(
        life.world.now > began + 360 * SECOND && !output.mentions("likely cause"),
        "{output:?}"
    );
}

#[test]
fn a_clock_step_is_not_a_crash() {
    for (driver, is_unchecked) in [("process", false), ("exec", true)] {
        let story: Story =
            format!("{CLUSTER} driver={driver}\napply --restart m2").parse().unwrap();
        let mut life = Life::new(&story);
        life.world.clock_steps_at = Some(life.world.now + 7 * SECOND);
        life.live(&story.lines[0]);

        let (_, output) = life.last.unwrap();
        assert_eq!(output.exit, Some(Exit::Done), "{output:?}");
        assert_eq!(output.mentions("may be a clock step"), is_unchecked, "{output:?}");
    }
}
