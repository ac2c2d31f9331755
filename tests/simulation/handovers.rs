//! What a colleague sees of an unfinished apply, and what other commands do to it.

use crate::generator::HANDOVERS;
use crate::guards::last_output;
use crate::operator::Life;
use crate::story::Story;
use crate::{seeds_from_environment, simulate};

const CLUSTER: &str = "cluster m1 m2 m3 version=3.6 quota=none driver=process";
const RESTORE: &str = "backup\nrecover --backup --allow-outage";

/// What `status --hosts` reports as unfinished after these lines.
fn reported(lines: &str) -> String {
    let story: Story = format!("{CLUSTER}\n{lines}").parse().unwrap();
    let mut life = Life::new(&story);
    story.lines.iter().for_each(|line| life.live(line));
    life.unfinished_apply().map(|finding| finding.to_string()).unwrap_or_default()
}

#[test]
#[ignore = "exhaustive"]
fn a_colleague_finishes_with_the_printed_command() {
    simulate(seeds_from_environment(500..3000).filter(|seed| seed.is_multiple_of(HANDOVERS)));
}

#[test]
fn a_rolling_restart_stays_on_record_until_it_is_done() {
    let begun = "apply --restart all --until 1";
    let first = reported(begun);
    assert_eq!(first.matches("restarting m").count(), 2, "{first}");
    assert_eq!(reported(&format!("{begun}\napply")), first);

    let after_outage = reported(&format!("{begun}\ncrash 2\ncrash 3\napply --restart all"));
    assert!(after_outage.contains("--restart m1`"), "{after_outage}");

    let by_hand = format!("{begun}\nstart 1\nstart 2\nstart 3");
    assert!(reported(&by_hand).contains("all of its steps are done"));
    assert_eq!(reported(&format!("{by_hand}\napply")), "");
}

#[test]
fn a_replacement_is_not_advised_once_the_old_member_is_gone() {
    let told = reported("apply --replace m3 --until 2");
    assert!(told.contains("adding m3") && told.contains("`etcdplan apply -f FILE`"), "{told}");
}

#[test]
fn an_outdated_file_is_not_advised() {
    let told =
        reported("file m1 m2 m3 m4 m5 version=3.6\napply --until 3\nfile m1 m2 m3 version=3.6");
    assert!(told.contains("adding m5") && told.contains("get its version of the file"), "{told}");
}

#[test]
fn a_restore_that_has_only_stopped_members_leaves_no_work() {
    assert_eq!(reported(&format!("{RESTORE} --until 3")), "");
    assert_eq!(reported("apply --destroy --until 2"), "");
}

#[test]
fn a_recovery_is_on_record_from_its_first_start() {
    let told = reported("delete-data 2\ndelete-data 3\nrecover --lost m2 --lost m3 --until 4");
    assert!(told.contains("adding m2") && told.contains("`etcdplan apply -f FILE`"), "{told}");
}

#[test]
fn an_empty_apply_keeps_unfinished_upkeep() {
    assert!(reported("apply --defragment all --until 1\napply").contains("--defragment m"));
}

#[test]
fn a_restore_is_stale_once_the_old_cluster_has_served_again() {
    let printed = last_output(&format!(
        "{CLUSTER}\n{RESTORE} --until 3\nstart 1\nstart 2\nstart 3\napply-saved 0"
    ));
    assert!(printed.contains("has run again") && printed.ends_with("exit code 4"), "{printed}");
}

#[test]
fn a_start_of_restored_data_names_its_backup() {
    let printed = last_output(&format!("{CLUSTER}\n{RESTORE} --until 7\nplan --restart all"));
    assert!(printed.contains("W0498") && printed.contains("backup-0.db"), "{printed}");
}
