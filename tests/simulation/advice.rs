//! Follows the help that needs a cluster's history to come up.

use etcdplan::internal::Exit;

use crate::guards::last_output;
use crate::operator::Life;
use crate::story::Story;

const FALLEN: &str = "cluster m1 m2 m3 m4 m5 m6 version=3.5 hooks=package
odd-flag 2
file m1 m2 m3 m4 m5 m6 version=3.6
apply
file m1 m2 m3 m4 m5 version=3.6
apply";

const UNCONVERTED: &str = "cluster m1 m2 m3 version=3.6 hooks=install
file m1 m2 m3 version=3.5
apply --downgrade ! kill after call 1
crash 2
apply --restart m2";

/// The story that ends with a help, words of that help, and what the operator does then.
const SITUATIONS: [(&str, &str, &str); 8] = [
    (
        "cluster m1 m2 m3 version=3.5 hooks=install\nfile m1 m2 m3 version=3.6\napply ! kill after install 1\nstatus",
        "apply a file that has `install.from` or an `install` hook",
        "apply",
    ),
    (
        FALLEN,
        "start it first: `--restart m2`",
        "file m1 m2 m3 m4 m5 m6 version=3.5\napply --restart m2",
    ),
    (FALLEN, "replace it first", "file m1 m2 m3 m4 m5 m6 version=3.5\napply --replace m2"),
    (UNCONVERTED, "on its host with etcd 3.6", "reboot 2\napply --restart m2"),
    (UNCONVERTED, "to cancel the downgrade", "file m1 m2 m3 version=3.6\napply --restart m2"),
    (
        "cluster m1 m2 m3 version=3.6 hooks=install\nfill 1\nfile m1 m2 m3 version=3.7\napply",
        "if the cluster is out of space",
        "apply --free-space\napply",
    ),
    (
        "cluster m1 m2 m3 version=3.6 hooks=install\napply --replace m2 --until 2\nfile m1 m2 m3 version=3.7\napply --allow-outage",
        "apply the file again",
        "apply",
    ),
    (
        "cluster m1 m2 m3 version=3.6 hooks=drain\napply --restart m2 ! kill after beforeStop 1\nvanish 1\ncrash 2\nrecover",
        "run `afterStart` for it manually",
        "file m2 m3 m4 version=3.6\napply",
    ),
];

#[test]
fn each_help_leads_on() {
    for (situation, help, remedy) in SITUATIONS {
        let story: Story = situation.parse().unwrap();
        let mut life = Life::new(&story);
        life.transcript = Some(Vec::new());
        story.lines.iter().for_each(|line| life.live(line));
        let was_advised = life.last.as_ref().unwrap().1.mentions(help);
        remedy.lines().for_each(|line| life.live(&line.parse().unwrap()));
        let is_well = life.last.as_ref().unwrap().1.exit == Some(Exit::Done)
            && life.status().findings.is_empty()
            && life.world.drained.is_empty()
            && life.judge.breach.is_none();
        assert!(was_advised && is_well, "{help}\n{}", life.transcript.unwrap().join("\n"));
    }
}

#[test]
fn another_change_restarts_a_member_that_has_new_peer_urls() {
    let story = "cluster m1 m2 m3 version=3.6\nfile m1 m2:2390 m3 version=3.6\napply --until 1\n\
                 reboot 1\nreboot 3\nfile m1 m2:2390 m3 m4 version=3.6\napply";
    let printed = last_output(story);
    assert!(printed.contains("restart m2, addLearner m4"), "{printed}");
}

#[test]
fn a_refused_start_does_not_point_to_a_recovery_with_the_same_refusal() {
    let story = "cluster m1 m2 m3 version=3.6 driver=process policy=refresh\n\
                 file m4 m2 m3 version=3.6\ncrash 1\ncrash 2\ncrash 3\napply --restart all";
    let printed = last_output(story);
    assert!(printed.contains("E0486") && !printed.contains("to see how else"), "{printed}");
}
