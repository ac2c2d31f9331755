//! What a colleague sees of an unfinished apply, and what other commands do to it.

use std::collections::BTreeSet;

use etcdplan::internal::Finding;

use crate::generator::HANDOVERS;
use crate::guards::last_output;
use crate::operator::Life;
use crate::story::Story;
use crate::{seeds_from_environment, simulate};

const CLUSTER: &str = "cluster m1 m2 m3 version=3.6 quota=none driver=process";
const RESTORE: &str = "backup\nrecover --backup --allow-outage";

fn lived(story: &str) -> Life {
    let story: Story = story.parse().unwrap();
    let mut life = Life::new(&story);
    story.lines.iter().for_each(|line| life.live(line));
    life
}

/// What `status --hosts` reports as unfinished after these lines.
fn reported(lines: &str) -> String {
    let finding = lived(&format!("{CLUSTER}\n{lines}")).unfinished_apply();
    finding.map_or_default(|finding| finding.to_string())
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
fn a_start_of_restored_data_is_refused_and_names_its_backup() {
    let printed = last_output(&format!("{CLUSTER}\n{RESTORE} --until 7\nplan --restart all"));
    assert!(printed.contains("E0597") && printed.contains("backup-0.db"), "{printed}");
}

/// The members that a text names after `word`.
fn named_after<'t>(word: &str, text: &'t str) -> BTreeSet<&'t str> {
    text.split(word)
        .skip(1)
        .filter_map(|rest| rest.get(..2))
        .filter(|it| it.starts_with('m'))
        .collect()
}

/// The members that run in a different process after `command`.
fn restarted_by(life: &mut Life, command: &str) -> BTreeSet<String> {
    let starts = |life: &Life| -> BTreeSet<_> {
        let hosts = life.world.hosts.iter();
        hosts
            .filter_map(|(number, host)| Some((*number, host.process.as_ref()?.started_at)))
            .collect()
    };
    let before = starts(life);
    life.live(&command.parse().unwrap());
    starts(life).difference(&before).map(|(number, _)| format!("m{number}")).collect()
}

/// `status` and the run judge a step with different code, and must agree.
#[test]
#[ignore = "exhaustive"]
fn a_run_restarts_exactly_the_members_that_status_lists() {
    let changes = [
        ("", "apply --restart all"),
        ("file m1 m2 m3 version=3.7 quota=none", "apply"),
        ("file m1 m2 m3 version=3.5 quota=none", "apply --downgrade"),
        ("file m1 m2 m3 version=3.6 quota=none heartbeat=150", "apply --restart all"),
        ("file m1 m2 m3 version=3.7 quota=none heartbeat=150", "apply"),
    ];
    let sites = ["process", "process record=none", "exec", "exec policy=refresh"];
    let by_hand = ["", "start 1", "start 2", "start 3", "crash 2", "start 1\nstart 2\nstart 3"];
    let mut wrong = Vec::new();
    for (edit, command) in changes {
        for (site, manual) in sites.iter().flat_map(|site| by_hand.map(|it| (site, it))) {
            let until = if command.contains("downgrade") { 2 } else { 1 };
            let story = format!(
                "cluster m1 m2 m3 version=3.6 quota=none driver={site}\n{edit}\n{command} --until {until}\n{manual}"
            );
            let mut life = lived(&story.replace("\n\n", "\n"));
            let told = life.unfinished_apply().unwrap().to_string();
            let left: BTreeSet<_> =
                named_after("restarting ", &told).into_iter().map(str::to_owned).collect();
            // Repeating `--restart all` asks for a restart even of a member that has a new process.
            let advised = life.unfinished_apply().and_then(|it| life.continuing_command(&it));
            let next = if command.contains("--restart") {
                advised.unwrap().to_string()
            } else {
                command.to_owned()
            };
            let restarted = restarted_by(&mut life, &next);
            if restarted != left || life.unfinished_apply().is_some() || life.judge.breach.is_some()
            {
                wrong.push(format!(
                    "{story}\n{told}\nrestarted: {restarted:?}, {:?}",
                    life.judge.breach
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

#[test]
fn an_upgrade_that_was_finished_by_hand_is_done() {
    let begun = "file m1 m2 m3 version=3.7 quota=none\napply --until 1";
    let mut life = lived(&format!("{CLUSTER}\n{begun}\nstart 1\nstart 2\nstart 3"));
    assert!(life.unfinished_apply().unwrap().to_string().contains("all of its steps are done"));
    assert_eq!(restarted_by(&mut life, "apply"), BTreeSet::new());
    assert_eq!(life.unfinished_apply(), None);
}

#[test]
fn a_manual_restart_does_not_count_if_its_settings_are_unknown() {
    let mut life = lived(
        "cluster m1 m2 m3 version=3.6 driver=exec record=none\n\
         file m1 m2 m3 version=3.6 heartbeat=150\napply --until 1\nstart 1\nstart 2\nstart 3",
    );
    assert!(restarted_by(&mut life, "apply").len() >= 2);
}

#[test]
fn a_colleague_with_the_old_file_is_told_the_old_version() {
    let (upgrade, old) =
        ("file m1 m2 m3 version=3.7 quota=none", "file m1 m2 m3 version=3.6 quota=none");
    let site = CLUSTER.replace("process", "exec");
    let way_back = |lines: &str| {
        let finding = lived(&format!("{site}\n{upgrade}\n{lines}")).unfinished_apply().unwrap();
        finding.help.last().unwrap().text().as_str().to_owned()
    };

    let reinstall = "reinstall etcd 3.6";
    let with_new_file = way_back("apply --until 1\ncrash 2");
    assert!(
        with_new_file.contains("`cluster.version` to `3.6") && with_new_file.contains(reinstall),
        "{with_new_file}"
    );
    // With that edit, the operator also installs the old version.
    let mut reverted = lived(&format!("{site}\n{upgrade}\napply --until 1\ncrash 2\n{old}"));
    for (installed, is_asked) in [(6, false), (7, true)] {
        reverted.world.install_everywhere(installed);
        let finding = reverted.unfinished_apply().unwrap();
        let hint = finding.help.last().unwrap().text().as_str().to_owned();
        assert!(
            hint.contains(reinstall) == is_asked && !hint.contains("`cluster.version`"),
            "{hint}"
        );
    }
    let finished = way_back("apply --until 1\nstart 1\nstart 2\nstart 3");
    assert!(finished.contains("--downgrade"), "{finished}");
}

#[test]
#[ignore = "exhaustive"]
fn no_other_remedy_contradicts_an_unfinished_change_of_members() {
    let changes = [
        ("m1 m2 m3", "m1 m2 m4", "apply"),
        ("m1 m2 m3", "m1 m2 m3 m4 m5", "apply"),
        ("m1 m2 m3", "m1 m2 m3", "apply --replace m3"),
        ("m1 m2 m3 m4 m5", "m1 m2 m3", "apply"),
        ("m1 m2 m3 m4 m5", "m1 m2 m3 m4 m6", "apply"),
    ];
    let mut wrong = Vec::new();
    for (old, new, command) in changes {
        let steps = if command == "apply" { 4 } else { 5 };
        for (until, file) in (1..steps).flat_map(|until| [(until, new), (until, old)]) {
            for fault in ["", "\ncrash 1", "\ncrash 3"] {
                let story = format!(
                    "cluster {old} version=3.6 driver=process\nfile {new} version=3.6\n\
                     {command} --until {until}\nfile {file} version=3.6{fault}"
                );
                let mut life = lived(&story);
                if life.world.leader().is_none() {
                    continue;
                }

                let findings = life.all_remedies();
                let is_consistent = |finding: &Finding| {
                    let hints = finding
                        .help
                        .iter()
                        .map(|it| it.text().as_str().to_owned())
                        .collect::<Vec<_>>()
                        .join("\n");
                    let has_right_file = file == new || hints.contains("version of the file");
                    !hints.contains("`members`")
                        && !hints.contains("allowEvenVoters")
                        && (has_right_file || !hints.contains("`etcdplan "))
                };
                let mut hints = findings.iter().flat_map(|finding| &finding.help);
                let has_command = hints.any(|help| help.text().as_str().contains("`etcdplan "));
                if !has_command || !findings.iter().all(is_consistent) {
                    let told: String = findings.iter().map(ToString::to_string).collect();
                    wrong.push(format!("{story}\n{told}"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_finished_restore_is_not_advised_again() {
    for since in ["crash 1\ncrash 2\ncrash 3", "member-remove 3"] {
        let printed = last_output(&format!("{CLUSTER}\n{RESTORE}\n{since}\napply-saved 0"));
        assert!(printed.contains("do not repeat the recovery"), "{printed}");
        assert!(!printed.contains("plan again") && !printed.contains("same flags"), "{printed}");
    }
}

#[test]
fn a_half_done_replacement_is_not_told_to_keep_both_members() {
    let begun = "file m1 m2 m4 version=3.6 quota=none\napply --until 1";
    // The second run plans from a cluster that already has the new member.
    let continued =
        "apply --until 1\napply --until 1\nfile m1 m2 m3 version=3.6 quota=none\ncrash 1";
    for lines in [begun.to_owned(), format!("{begun}\n{continued}")] {
        let findings = lived(&format!("{CLUSTER}\n{lines}")).all_remedies();
        let told = findings.iter().map(ToString::to_string).collect::<String>();
        assert!(findings.len() > 1 && told.contains("`etcdplan apply"), "{told}");
        assert!(!told.contains("`members`") && !told.contains("allowEvenVoters"), "{told}");
    }
}

#[test]
fn a_remedy_for_a_lost_quorum_does_not_keep_the_member_that_leaves() {
    let told = |faults: &str| {
        let begun = "file m1 m2 m4 version=3.6 quota=none\napply --until 1";
        let findings = lived(&format!("{CLUSTER}\n{begun}\n{faults}")).all_remedies();
        findings.iter().map(ToString::to_string).collect::<String>()
    };

    // The record is read from a member of the file that answers.
    let needed = told("crash 1\ncrash 3");
    assert!(needed.contains("with its own file, which removes m3"), "{needed}");
    assert!(needed.contains("needs m3, keep it in the file only until"), "{needed}");
    let lost = told("file m1 m2 m3 m4 version=3.6 quota=none\ncrash 2\ncrash 3\ndelete-data 3");
    assert!(lost.contains("leave m3 down") && !lost.contains("--replace"), "{lost}");
}
