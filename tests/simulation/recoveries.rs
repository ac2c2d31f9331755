//! `apply -f` with the flags of a recovery, and what the same command line does when it runs again.

use crate::guards::last_output;

const OUTAGE: &str = "cluster m1 m2 m3 version=3.6 driver=process\n\
                      backup\n\
                      vanish 2\n\
                      vanish 3\n\
                      file m1 m4 m5 version=3.6";

fn after_outage(lines: &str) -> String {
    last_output(&format!("{OUTAGE}\n{lines}"))
}

#[test]
fn the_same_command_continues_after_every_step_and_restores_once() {
    for flags in ["", "--in-place", "--backup"] {
        let recover = format!("recover --at-once --lost m2,m3 {flags}");
        for until in 1..=6 {
            let story = format!("{recover} --until {until}\n{recover}");
            let printed = after_outage(&story);
            assert!(!printed.contains("E0343"), "{printed}");
            assert!(
                printed.contains("promote m5") && printed.ends_with("exit code 0"),
                "{printed}"
            );
            // The first member starts in the fourth step at the latest.
            assert!(until < 4 || printed.contains("W0594"), "{printed}");
        }
    }
}

#[test]
fn a_finished_recovery_is_not_repeated() {
    let printed = after_outage("recover --at-once --lost m2,m3\nrecover --at-once --lost m2,m3");
    assert!(printed.contains("W0594") && printed.ends_with("exit code 0"), "{printed}");
    assert!(!printed.contains("m1"), "{printed}");
}

#[test]
fn the_rest_of_a_recovery_takes_the_corrected_file() {
    let printed = after_outage(
        "recover --at-once --lost m2,m3 --until 5\n\
         file m1 m6 m5 version=3.6\n\
         recover --at-once --lost m2,m3",
    );
    assert!(printed.contains("promote m6") && printed.ends_with("exit code 0"), "{printed}");
}

#[test]
fn a_cluster_with_a_quorum_loses_no_voter_and_restarts_none() {
    let grown = "m1 m2 m3 m4 m5 version=3.6 heartbeat=150";
    for edit in ["m1 m2 m4 version=3.6", "m1 m2 m3 version=3.6 heartbeat=150", grown] {
        let printed = last_output(&format!(
            "cluster m1 m2 m3 version=3.6 driver=process\nfile {edit}\nrecover --at-once --lost m3"
        ));
        assert!(printed.contains("E0480") && printed.ends_with("exit code 3"), "{printed}");
    }
}

#[test]
fn a_backup_is_not_restored_over_the_cluster_that_came_from_it() {
    let restore = "recover --at-once --backup --allow-outage";
    for since in ["status", "crash 4\ncrash 5", "crash 1\ncrash 4\ncrash 5"] {
        let printed = after_outage(&format!("{restore}\n{since}\n{restore}"));
        assert!(printed.contains("E0595") && printed.ends_with("exit code 3"), "{printed}");
    }

    let printed = after_outage(&format!("{restore}\n{restore}\nhelp"));
    assert!(printed.contains("restore m") && printed.ends_with("exit code 0"), "{printed}");
}

#[test]
fn the_command_of_an_earlier_outage_is_refused_in_the_next() {
    let recover = "recover --at-once --lost m2,m3";
    let printed = after_outage(&format!("{recover}\noff 4\noff 5\n{recover}"));
    assert!(printed.contains("E0482") && printed.ends_with("exit code 3"), "{printed}");
}

#[test]
fn a_lost_host_that_returns_at_the_prompt_is_read() {
    let printed = last_output(
        "cluster m1 m2 m3 version=3.6 driver=exec policy=refresh\n\
         apply\n\
         crash 1\n\
         vanish 2\n\
         off 3\n\
         file m1 m4 m3 version=3.6\n\
         recover --at-once --lost m2,m3 ! on 3 before prompt 1",
    );
    assert!(printed.contains("E0422") && printed.ends_with("exit code 4"), "{printed}");
}

#[test]
fn a_recovery_is_not_finished_beside_the_old_cluster() {
    let printed = last_output(
        "cluster m1 m2 m3 version=3.6 driver=process\n\
         off 2\n\
         off 3\n\
         file m1 m4 m5 version=3.6\n\
         recover --at-once --lost m2,m3 --until 4\n\
         on 2\n\
         recover --at-once --lost m2,m3",
    );
    assert!(printed.contains("E0483") && printed.ends_with("exit code 3"), "{printed}");
}

#[test]
fn a_recovery_that_leaves_out_members_exits_with_5() {
    // A recovery adds only one learner.
    let restore = "vanish 2\nvanish 3\nfile m1 m4/learner m5/learner version=3.6";
    let at_once = "recover --at-once --lost m2,m3";
    for lines in [
        format!("{restore}\n{at_once}"),
        format!("{restore}\n{at_once} --until 4\n{at_once}"),
        format!("{restore}\nrecover --lost m2,m3"),
        "crash 1\ncrash 2\nvanish 3\nfile m1 m2 m4 version=3.6\nrecover --lost m3".to_owned(),
    ] {
        let story = format!("cluster m1 m2 m3 version=3.6 driver=process\n{lines}");
        let printed = last_output(&story);
        assert!(printed.contains("E0464") && printed.ends_with("exit code 5"), "{printed}");

        let rest = last_output(&format!("{story}\nfile m1 m4 m5 version=3.6\napply"));
        assert!(rest.contains("promote m5") && rest.ends_with("exit code 0"), "{rest}");
    }
}

#[test]
fn the_start_of_an_only_member_warns_of_no_lost_ones() {
    let printed = last_output("cluster m1 version=3.6 driver=process\ncrash 1\nrecover --in-place");
    assert!(!printed.contains("W0490") && printed.ends_with("exit code 0"), "{printed}");
}

#[test]
fn missing_data_is_left_for_the_recovery_to_explain() {
    let printed = last_output(
        "cluster m1 m2 m3 version=3.6 heartbeat=150 hooks=prepare policy=refresh hosts=bare\n\
         reinstall 2\nreinstall 3\napply --replace m2",
    );
    assert!(printed.contains("permanently: `etcdplan recover -f FILE`"), "{printed}");
}
