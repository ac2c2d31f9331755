//! Guards that no invariant would miss, because the laws also allow a detour there.

use crate::operator::Life;
use crate::story::Story;

/// What the last line of a story prints.
pub fn last_output(story: &str) -> String {
    let story: Story = story.parse().unwrap();
    let (last, earlier) = story.lines.split_last().unwrap();
    let mut life = Life::new(&story);
    for line in earlier {
        life.live(line);
    }
    life.transcript = Some(Vec::new());
    life.live(last);
    assert_eq!(life.judge.breach, None);
    life.transcript.unwrap().join("\n")
}

#[test]
fn a_continued_restart_begins_with_the_member_that_has_died_since() {
    let printed = last_output(
        "cluster m1 m2 m3 version=3.6 driver=process\n\
         apply --restart all --until 1\n\
         crash 1\n\
         apply --restart all",
    );
    assert!(printed.contains("plan: restart m1,") && printed.ends_with("exit code 0"), "{printed}");
}

#[test]
fn a_dead_member_gets_no_older_etcd_until_its_data_is_known_to_be_converted() {
    let printed = last_output(
        "cluster m1 m2 m3 version=3.6 driver=process hooks=install\n\
         file m1 m2 m3 version=3.5\n\
         apply --downgrade ! kill after call 1\n\
         crash 1\n\
         apply --downgrade --restart m1",
    );
    assert!(printed.contains("E0215") && !printed.contains("running the "), "{printed}");
}

#[test]
fn a_saved_recovery_is_refused_once_a_lost_disk_is_back() {
    let printed = last_output(
        "cluster m1 m2 m3 version=3.6 driver=process\n\
         vanish 3\n\
         off 2\n\
         recover --lost m2 ! fail before job 1\n\
         crash 1\n\
         on 2\n\
         crash 2\n\
         apply-saved 0",
    );
    assert!(printed.contains("E0422") && printed.ends_with("exit code 4"), "{printed}");
}

#[test]
fn upkeep_with_nothing_left_to_do_finishes_its_own_record() {
    // The lock of the killed run expires during the two commands after it.
    let begun = "cluster m1 m2 m3 version=3.6 driver=process\napply --defragment m2 ! kill after call 1\nstatus\nstatus";
    assert!(last_output(&format!("{begun}\nplan")).contains("W0420"));
    assert!(last_output(&format!("{begun}\napply --defragment m2")).contains("plan: \n"));
    let printed = last_output(&format!("{begun}\napply --defragment m2\nplan"));
    assert!(!printed.contains("W0420"), "{printed}");
}

#[test]
fn a_start_during_an_outage_keeps_a_half_done_move() {
    let printed = last_output(
        "cluster m1 m2 m3 version=3.6 driver=process record=none\n\
         file m1 m2 m3@13/copy version=3.6 heartbeat=120\n\
         apply ! kill after job 3\n\
         crash 1\n\
         crash 2\n\
         apply --restart all\n\
         apply",
    );
    assert!(printed.contains("moveData m3") && printed.ends_with("exit code 0"), "{printed}");
}
