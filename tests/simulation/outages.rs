//! What a command must achieve or refuse when the cluster is already in trouble. The laws alone would also allow a detour.

use etcdplan::internal::Exit;

use crate::operator::Life;
use crate::story::Story;

/// Lives a story, whose last command must end with this exit code and these words.
fn ends(story: &str, exit: Exit, words: &str) -> Life {
    let story: Story = story.parse().unwrap();
    let mut life = Life::new(&story);
    (life.transcript, life.passes_endpoints) = (Some(Vec::new()), true);
    story.lines.iter().for_each(|line| life.live(line));
    let (output, transcript) =
        (&life.last.as_ref().unwrap().1, life.transcript.take().unwrap().join("\n"));
    assert_eq!((output.exit, &life.judge.breach), (Some(exit), &None), "{transcript}");
    assert!(transcript.contains(words), "{transcript}");
    life
}

#[test]
fn the_only_voter_moves_although_its_stop_outlasts_the_lock() {
    ends("cluster m1 stops=slow\nfile m1@11/copy\napply --allow-outage", Exit::Done, "start m1");
}

#[test]
fn without_a_quorum_a_restart_only_starts_members() {
    let two_down = "cluster m1 m2 m3\ncrash 2\ncrash 3";
    ends(&format!("{two_down}\napply --restart m2"), Exit::Done, "plan: start m2\n");
    ends(&format!("{two_down}\napply --restart all"), Exit::Done, "m1 runs, and is not restarted");
    ends(&format!("{two_down}\noff 3\napply --restart all"), Exit::Done, "plan: start m2\n");
    let life = ends(&format!("{two_down}\ncrash 1\napply --restart all"), Exit::Done, "start m1");
    assert!(life.world.hosts.values().all(|host| host.leader().is_some()));
}

#[test]
fn a_restart_that_would_bring_no_quorum_is_refused() {
    let all_down = "cluster m1 m2 m3\ncrash 1\ncrash 2\ncrash 3";
    ends(&format!("{all_down}\napply --restart m2"), Exit::Refused, "`--restart all`");
    ends(
        &format!("{all_down}\noff 2\noff 3\napply --restart all"),
        Exit::Refused,
        "etcdplan recover",
    );
}

#[test]
fn a_deleted_quota_is_the_default() {
    let recorded = "cluster m1 m2 m3 quota=256 driver=exec policy=syncSettings\napply";
    ends(&format!("{recorded}\nfile m1 m2 m3 quota=none\napply"), Exit::Refused, "E0343");
    ends(
        "cluster m1 m2 m3 quota=256\nfile m1 m2 m3 quota=none\napply --restart all",
        Exit::Refused,
        "E0343",
    );
}

#[test]
fn only_a_new_alarm_fails_a_complete_run() {
    ends("cluster m1 m2 m3\napply --restart m2 ! fill 1 after job 1", Exit::Refused, "E0330");
    ends("cluster m1 m2 m3\nfill 1\napply --restart m2", Exit::Done, "E0330");
    ends("cluster m1 m2 m3\nfile m1 m2 m4\napply ! fill 1 after job 1", Exit::Partial, "E0330");
}

#[test]
fn a_hook_that_fails_during_an_alarm_is_run_again() {
    let story =
        "cluster m1 m2 m3 hooks=drain\nfill 1\napply --free-space ! fail before afterStart 1";
    let life = ends(&format!("{story}\napply --free-space"), Exit::Done, "only this machine");
    assert!(life.world.drained.is_empty() && life.world.deferred.is_empty());
}

#[test]
fn settings_that_change_during_an_alarm_are_recorded_after_it() {
    let story = "cluster m1 m2 m3 policy=syncSettings\napply\nfill 1\nfile m1 m2 m3 quota=2\napply";
    let life = ends(&format!("{story}\napply --free-space"), Exit::Done, "only this machine");
    assert_eq!(life.world.recorded_quotas().into_values().collect::<Vec<_>>(), [2 << 24; 3]);
}

#[test]
fn a_recovery_cancels_a_downgrade() {
    let story = "cluster m1 m2 m3 version=3.6\nfile m1 m2 m3 version=3.5\napply --downgrade --until 1\n\
        backup\nvanish 2\nvanish 3\nfile m1 m4 m5 version=3.6";
    for flags in ["", " --in-place", " --backup"] {
        ends(&format!("{story}\nrecover{flags}"), Exit::Done, "cancelDowngrade m1");
    }
}

#[test]
fn silence_does_not_prove_a_conversion() {
    let story = "cluster m1 m2 m3 version=3.7\nfile m1 m2 m3 version=3.6\napply --downgrade";
    let unseen = format!("{story} ! kill after call 1\ncrash 2\napply --restart m2");
    ends(&unseen, Exit::Refused, "may not have converted");
    ends(&format!("{story} --until 1\ncrash 2\napply --restart m2"), Exit::Done, "restart m2");
}

#[test]
fn the_data_of_a_dead_member_is_deleted_only_on_request() {
    let story = "crash 2\napply --replace m2";
    ends(&format!("cluster m1 m2 m3\n{story}"), Exit::Done, "renamed instead of deleted");
    ends(&format!("cluster m1 m2 m3 policy=wipeRemoved\n{story}"), Exit::Done, "W0340");
}

#[test]
fn a_start_without_a_quorum_is_judged_by_the_disks() {
    let down = "crash 1\ncrash 2\ncrash 3";
    ends(
        &format!(
            "cluster m1 m2 m3 quota=256\n{down}\nfile m1 m2 m3 quota=none\napply --restart all"
        ),
        Exit::Refused,
        "E0343",
    );
    ends(&format!("cluster m1 m2 m3\nfill 1\n{down}\napply --restart all"), Exit::Done, "E0330");
    ends(
        &format!("cluster m1 m2 m3\n{down}\noff 3\napply --restart all"),
        Exit::Done,
        "m3 has a disk that was not read, and stays down",
    );
    ends(
        &format!(
            "cluster m1 m2 m3 version=3.5\n{down}\nfile m1 m2 m3 version=3.6\napply --restart all"
        ),
        Exit::Done,
        "W0497",
    );
}

#[test]
fn a_record_from_another_machine_does_not_hide_deferred_settings() {
    let start = "cluster m1 m2 m3 policy=syncSettings\napply\nfill 1\nfile m1 m2 m3 quota=2\napply";
    let mut life = ends(start, Exit::Done, "only this machine");
    let rest: Story =
        "cluster m1\napply --free-space\nfile m1 m2 m3 quota=1\napply".parse().unwrap();
    let on_first_machine = std::mem::take(&mut life.world.deferred);
    life.live(&rest.lines[0]);
    life.world.deferred = on_first_machine;
    rest.lines[1..].iter().for_each(|line| life.live(line));
    let running = life.world.hosts.values().filter_map(|host| host.process.as_ref());
    assert_eq!(running.map(|process| process.settings.quota).collect::<Vec<_>>(), [1 << 24; 3]);
}

#[test]
fn a_defect_refuses_only_the_plans_that_it_would_fail() {
    for (defect, words) in [
        ("full-disk", "is full"),
        ("read-only", "read-only"),
        ("unmounted", "/etc/fstab"),
        ("bad-setting", "10k"),
    ] {
        let start = format!("cluster m1 m2 m3\n{defect} 3");
        ends(&format!("{start}\napply --replace m3"), Exit::Refused, words);
        ends(&format!("{start}\napply --restart m2"), Exit::Done, "restart m2");
        ends(&format!("{start}\nfile m1 m2 m4\napply"), Exit::Done, "remove m3");
    }
}

#[test]
fn a_change_that_falls_short_is_not_on_record_as_finished() {
    let mut life = ends("cluster m1 driver=exec\nfile m1 m2\nplan", Exit::Done, "");
    life.world.host(2).installed = 6;
    life.live(&"apply".parse().unwrap());
    assert_eq!(life.last.as_ref().unwrap().1.exit, Some(Exit::Refused));
    let record = life.world.last_apply().unwrap();
    assert_eq!([&record["finished"], &record["change"]["finished"]], [true, false]);
}
