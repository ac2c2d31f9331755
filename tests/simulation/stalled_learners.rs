//! The restart of a new learner that stalls after its snapshot.

use crate::guards::last_output;

fn grow(site: &str, commands: &str) -> String {
    let printed = last_output(&format!(
        "cluster m1 version=3.6 {site}\nfile m1 m2 m3 version=3.6\n{commands}"
    ));
    assert!(printed.ends_with("exit code 0"), "{printed}");
    printed
}

#[test]
fn only_a_learner_that_stalls_is_restarted_and_only_once() {
    for (site, restarts) in
        [("driver=process joins=stall", 2), ("driver=process", 0), ("driver=exec joins=stall", 0)]
    {
        assert_eq!(grow(site, "apply").matches("has stalled").count(), restarts, "{site}");
    }
}

#[test]
fn a_join_continues_wherever_that_restart_was_interrupted() {
    for blow in ["kill", "fail", "ctrl-c-twice", "crash 2"] {
        for moment in ["before", "after"] {
            let commands = format!("apply ! {blow} {moment} job 2\napply");
            assert!(!grow("driver=process joins=stall", &commands).contains("restarting m2"));
        }
    }
}
