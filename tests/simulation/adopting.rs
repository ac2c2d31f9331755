//! A file names settings that the members may already have, and the cluster has no record of them.

use crate::guards::last_output;
use crate::operator::Life;
use crate::story::{Flags, Story, Switch};

/// No file here has the poison, which only gives the life the default `minHealthyTime`.
const CLUSTER: &str =
    "cluster m1 m2 m3 version=3.6 heartbeat=150 hooks=drain poison=setting/crashes/5";
const LOCAL: &str = "driver=process record=none";
const OVER_SSH: &str = "driver=exec policy=refresh";

/// Returns the restarts, moves of leadership and watches of the last command, which must succeed.
fn work(site: &str, lines: &str) -> Vec<String> {
    let printed = last_output(&format!("{CLUSTER} {site}\n{lines}"));
    assert!(printed.ends_with("exit code 0"), "{printed}");
    let is_work = |line: &&str| {
        ["restart m", "moveLeader", "watching "].iter().any(|it| line.starts_with(it))
    };
    printed.lines().map(str::trim).filter(is_work).map(str::to_owned).collect()
}

fn restarted(site: &str, lines: &str) -> Vec<String> {
    let work = work(site, lines);
    let restarts = work.iter().filter_map(|line| line.strip_prefix("restart "));
    let mut members: Vec<_> =
        restarts.map(|rest| rest.chars().take(2).collect::<String>()).collect();
    members.sort();
    members
}

#[test]
fn members_that_have_the_settings_are_left_alone() {
    for site in [LOCAL, OVER_SSH] {
        for lines in ["apply --no-refresh", "plan --no-refresh\napply-saved 0"] {
            assert_eq!(work(site, lines), [""; 0], "{site}: {lines}");
            let printed = last_output(&format!("{CLUSTER} {site}\n{lines}"));
            assert_eq!(printed.matches("its restart is skipped").count(), 3, "{printed}");
            assert!(!printed.contains("running the "), "{printed}");

            let next = last_output(&format!("{CLUSTER} {site}\n{lines}\napply --no-refresh"));
            assert!(!next.contains("restart m"), "{next}");
        }
        assert_eq!(work(site, "plan --no-refresh\napply-saved 0\napply-saved 0"), [""; 0]);
    }
}

#[test]
fn unknown_settings_and_other_reasons_restart() {
    assert_eq!(restarted("driver=exec record=none", "apply"), ["m1", "m2", "m3"]);
    assert_eq!(restarted(LOCAL, "apply --restart m3"), ["m3"]);
    assert_eq!(restarted(LOCAL, "apply --restart all --until 1\napply"), ["m1", "m3"]);
    assert_eq!(restarted(LOCAL, "file m1 m2+ m3 version=3.6 heartbeat=150\napply"), ["m2"]);
}

#[test]
fn the_canary_is_the_first_member_that_really_restarts() {
    let work = work(OVER_SSH, "drift 3\napply --no-refresh");
    assert!(work.len() == 2 && work[0].starts_with("restart m3"), "{work:?}");
    assert_eq!(work[1], "watching m3 for 10s");
}

#[test]
fn a_retry_skips_the_same_members() {
    for interruption in ["--until 1", "! kill before job 1", "! ctrl-c after job 1"] {
        let lines =
            format!("drift 1\ndrift 3\napply --no-refresh {interruption}\napply --no-refresh");
        let restarted = restarted(OVER_SSH, &lines);
        assert!(restarted == ["m1"] || restarted == ["m1", "m3"], "{lines}: {restarted:?}");
    }
}

#[test]
fn a_revert_after_the_canary_restarts_only_the_canary() {
    let lines = "file m1 m2 m3 version=3.6 heartbeat=200\napply --until 1\n\
                 file m1 m2 m3 version=3.6 heartbeat=150\napply --no-refresh";
    for site in [LOCAL, OVER_SSH] {
        assert_eq!(restarted(site, lines).len(), 1, "{site}");
    }
}

#[test]
fn adopted_settings_can_be_edited_and_dropped() {
    for site in [LOCAL, OVER_SSH] {
        let edited =
            "apply --no-refresh\nfile m1 m2 m3 version=3.6 heartbeat=200\napply --no-refresh";
        let dropped = "file m1 m2 m3 version=3.6\napply --no-refresh";
        assert_eq!(restarted(site, edited), ["m1", "m2", "m3"]);
        assert_eq!(work(site, &format!("apply --no-refresh\n{dropped}")), [""; 0]);

        let life = lived(&format!("{CLUSTER} {site}\n{edited}\n{dropped}"));
        let processes = life.world.hosts.values().filter_map(|host| host.process.as_ref());
        assert_eq!(
            processes.map(|it| it.settings.heartbeat).collect::<Vec<_>>(),
            [150; 3],
            "{site}"
        );
    }
}

#[test]
fn the_id_of_a_review_without_hosts_holds_with_them() {
    let life = lived(&format!("{CLUSTER} {OVER_SSH}\ndrift 3\nplan --no-refresh"));
    for flags in [Flags::default(), Flags::default().with(Switch::NoRefresh)] {
        assert!(life.is_reviewed(&flags), "{flags:?}");
    }
    assert!(!life.is_reviewed(&Flags { replace: vec!["m2".into()], ..Flags::default() }));
}

fn lived(story: &str) -> Life {
    let story: Story = story.parse().unwrap();
    let mut life = Life::new(&story);
    story.lines.iter().for_each(|line| life.live(line));
    assert_eq!(life.judge.breach, None);
    life
}
