//! What a command must achieve or refuse when the cluster is already in trouble. The laws alone would also allow a detour.

use etcdplan::internal::Exit;

use crate::operator::Life;
use crate::story::Story;
use crate::world::{HEARTBEAT, QUOTA};

/// Lives a story, whose last command must end with this exit code and these words.
fn ends(story: &str, exit: Exit, words: &str) -> Life {
    ends_after(|_| (), story, exit, words)
}

/// Gives the file the cluster's id, and the cluster its name. A plan that keeps no member needs both.
fn identify(life: &mut Life) {
    life.cluster_id = life.world.first_cluster();
    life.world.record_name();
}

fn ends_after(prepare: fn(&mut Life), story: &str, exit: Exit, words: &str) -> Life {
    let story: Story = story.parse().unwrap();
    let mut life = Life::new(&story);
    prepare(&mut life);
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
    ends_after(
        identify,
        "cluster m1 stops=slow\nfile m1@11/copy\napply --allow-outage",
        Exit::Done,
        "start m1",
    );
}

#[test]
fn without_a_quorum_a_restart_only_starts_members() {
    let two_down = "cluster m1 m2 m3\ncrash 2\ncrash 3";
    ends(&format!("{two_down}\napply --restart m2"), Exit::Done, "plan: start m2\n");
    ends(
        &format!("{two_down}\napply --restart all"),
        Exit::Done,
        "m1 is running, and is not restarted",
    );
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
    let recorded = "cluster m1 m2 m3 quota=256 driver=exec record=none\napply";
    ends(&format!("{recorded}\nfile m1 m2 m3 quota=none\napply"), Exit::Refused, "E0343");
    let outage = "crash 1\ncrash 2\ncrash 3\nfile m1 m2 m3 quota=none";
    ends(&format!("{recorded}\n{outage}\napply --restart all"), Exit::Refused, "E0343");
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
    let story = "cluster m1 m2 m3 record=none\napply\nfill 1\nfile m1 m2 m3 quota=2\napply";
    let life = ends(&format!("{story}\napply --free-space"), Exit::Done, "only this machine");
    assert_eq!(life.world.recorded(QUOTA).into_values().collect::<Vec<_>>(), [2 << 24; 3]);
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
fn unverified_data_that_cannot_be_kept_refuses_the_replacement() {
    for (lack, words) in [("noPutAside", "no `putAside` program"), ("smallDisks", "are free")] {
        let cluster = format!("cluster m1 m2 m3 driver=exec policy={lack}");
        let dead = "crash 2\napply --replace m2";
        ends(&format!("{cluster}\n{dead}"), Exit::Refused, words);
        ends(&format!("{cluster},wipeRemoved\n{dead}"), Exit::Done, "W0340");
        ends(&format!("{cluster}\napply --replace m2"), Exit::Done, "3 of 3 members agree");
    }
}

#[test]
fn a_start_without_a_quorum_is_judged_by_the_disks() {
    let down = "crash 1\ncrash 2\ncrash 3";
    ends(
        &format!(
            "cluster m1 m2 m3 quota=256\ngrow 1\n{down}\nfile m1 m2 m3 quota=none\napply --restart all"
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
    ends("cluster m1 version=3.5\ncrash 1\nfile m1 version=3.7\nrecover", Exit::Refused, "E0208");
}

#[test]
fn a_record_from_another_machine_does_not_hide_deferred_settings() {
    let start = "cluster m1 m2 m3 record=none\napply\nfill 1\nfile m1 m2 m3 quota=2\napply";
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
fn a_learner_that_turns_out_to_run_a_later_minor_version_does_not_vote() {
    let mut life = ends("cluster m1 version=3.5 driver=exec\nfile m1 m2\nplan", Exit::Done, "");
    life.world.host(2).installed = 6;
    life.live(&"apply".parse().unwrap());
    let (_, output) = life.last.as_ref().unwrap();
    assert_eq!(output.exit, Some(Exit::Partial));
    assert_eq!(output.at_the_end[0].code, "E0374");
    life.find_way_out();
    assert!(life.judge.breach.is_none(), "{:?}", life.judge.breach);
}

#[test]
fn a_change_that_falls_short_is_not_on_record_as_finished() {
    let mut life = ends(
        "cluster m1 m2 m3 version=3.5 driver=exec\nfile m1 m2 m4 version=3.6\nplan",
        Exit::Done,
        "W0528",
    );
    life.world.host(4).installed = 5;
    life.live(&"apply".parse().unwrap());
    assert_eq!(life.last.as_ref().unwrap().1.exit, Some(Exit::Partial));
    let record = life.world.last_apply().unwrap();
    assert_eq!([&record["finished"], &record["change"]["finished"]], [true, false]);
}

#[test]
fn no_kind_of_plan_lowers_the_quota_below_the_database() {
    let (large, small) = ("cluster m1 m2 m3 quota=3", "file m1 m2 m3");
    for story in [
        format!("{small}\nplan --restart all\ngrow 1\napply-saved 0"),
        format!("{small}\nplan --replace m2\ngrow 1\napply-saved 0"),
        format!("grow 1\ncrash 1\ncrash 2\ncrash 3\n{small}\nrecover"),
        format!("grow 1\nbackup\n{small}\nrecover --backup --allow-outage"),
        "grow 1\nvanish 2\nvanish 3\nfile m1 m4 m5\nrecover".to_owned(),
        "grow 1\nvanish 2\nvanish 3\nfile m1 m4 m5\nrecover --in-place".to_owned(),
        "grow 1\nbackup\nvanish 2\nvanish 3\nfile m1 m4 m5\nrecover --backup".to_owned(),
    ] {
        let life = ends(&format!("{large}\n{story}"), Exit::Refused, "E0343");
        assert!(!life.last.unwrap().1.has_acted, "{story}");
    }
    let during_the_run =
        format!("{large} hooks=drain\n{small}\napply --restart all ! grow 1 after beforeStop 1");
    assert!(ends(&during_the_run, Exit::Partial, "E0343").world.takes_writes());
}

#[test]
fn a_saved_raise_does_not_become_a_cut() {
    for plan in [
        "file m1 quota=2\nplan --restart all --allow-outage",
        "file m2 quota=2\nplan",
        "file m1 quota=2\nbackup\nrecover --backup --allow-outage ! kill before job 1\nstatus",
    ] {
        let mut life = ends_after(identify, &format!("cluster m1\n{plan}"), Exit::Done, "quota=2");
        life.world.host(1).stored.as_mut().unwrap().quota = 3 << 24;
        for line in ["reboot 1", "apply-saved 0"] {
            life.live(&line.parse().unwrap());
        }
        let (_, output) = life.last.unwrap();
        assert!(
            output.exit == Some(Exit::Stale) && output.mentions("was raised since"),
            "{output:?}"
        );
    }
}

#[test]
fn an_alarm_does_not_block_the_way_out_of_an_outage() {
    let story =
        "cluster m1 m2 m3 quota=2\nfill 1\ncrash 1\ncrash 2\ncrash 3\nfile m1 m2 m3\nrecover";
    ends(story, Exit::Done, "the NOSPACE alarm would block all writes");
}

#[test]
fn a_recovery_records_the_settings() {
    for outage in ["crash 1\ncrash 2\ncrash 3\nfile m1 m2 m3", "vanish 2\nvanish 3\nfile m1 m4 m5"]
    {
        let story = format!("cluster m1 m2 m3 record=none\n{outage} heartbeat=150\nrecover\napply");
        assert!(!ends(&story, Exit::Done, "start m1").last.unwrap().1.has_acted, "{outage}");
    }
}

#[test]
fn a_recovery_leaves_no_false_record() {
    let down = "cluster m1 m2 heartbeat=150 record=none\napply --allow-outage --restart all\ncrash 1\ncrash 2\nfile m1 m2 heartbeat=200";
    for (mishap, heartbeat) in [
        ("kill after job 2", 150),
        ("kill after job 2\napply-saved 0", 150),
        ("kill before job 1\nreboot 1\napply-saved 0", 200),
        ("suspend after job 2", 200),
    ] {
        let story = format!(
            "{down}\nrecover ! {mishap}\nfile m1 m2 heartbeat={heartbeat}\napply --allow-outage"
        );
        let life = ends(&story, Exit::Done, "restart m1");
        let processes = life.world.hosts.values().filter_map(|host| host.process.as_ref());
        let heartbeats: Vec<_> = processes.map(|it| it.settings.heartbeat).collect();
        assert_eq!(heartbeats, [heartbeat; 2], "{mishap}");
    }
}

#[test]
fn a_database_just_above_the_quota_proves_no_cut() {
    let story = "cluster m1 quota=2\ngrow 1\ncrash 1\nfile m1\nplan --restart all";
    ends(story, Exit::Done, "the NOSPACE alarm would block all writes");
}

#[test]
fn a_run_that_has_lost_its_lock_records_nothing() {
    let story = "cluster m1 hooks=drain record=none\nfile m1 heartbeat=150\n\
        apply --allow-outage ! suspend after afterStart 1";
    let heartbeats = |life: Life| life.world.recorded(HEARTBEAT).into_values().collect::<Vec<_>>();
    assert_eq!(heartbeats(ends(story, Exit::Partial, "has lost its lock")), [125]);
    assert_eq!(heartbeats(ends(&format!("{story}\nhelp"), Exit::Done, "still wanted")), [150]);
}

#[test]
fn an_apply_during_an_alarm_makes_older_plans_stale() {
    let story = "cluster m1 m2 m3\nfill 1\nplan --restart m2\napply --restart m3\napply-saved 0";
    ends(story, Exit::Stale, "has been changed since this plan was made");
}

#[test]
fn a_refusal_does_not_blame_the_outage_that_its_own_plan_would_cause() {
    let story = "cluster m1 m2/learner m3\nfile m1 m2/learner m3@13/copy m6\napply --allow-outage --restart all";
    assert!(!ends(story, Exit::Refused, "E0316").last.unwrap().1.mentions("has no quorum"));
}

#[test]
fn no_kind_of_plan_starts_a_member_with_timers_that_do_not_fit() {
    for (before, command) in [
        ("status", "apply --restart all"),
        ("crash 2\ncrash 3", "apply --restart all"),
        ("crash 2\ncrash 3", "recover"),
        ("backup", "recover --backup --allow-outage"),
        ("erase", "apply --bootstrap"),
    ] {
        ends(
            &format!("cluster m1 m2 m3\n{before}\nfile m1 m2 m3 heartbeat=500\n{command}"),
            Exit::Refused,
            "E0528",
        );
    }
}

#[test]
fn no_member_stops_for_a_heartbeat_that_only_its_host_could_make_fit() {
    let story = "cluster m1 m2 m3 driver=exec\nfile m1 m2 m3 heartbeat=500";
    ends(&format!("{story}\napply --restart m2"), Exit::Refused, "repeat it in `host.env`");
    ends(&format!("{story}\ncrash 2\nplan --restart m2"), Exit::Done, "W0590");
}
