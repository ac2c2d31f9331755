//! What a run says of the cluster at its end.

use crate::operator::{Life, Output};
use crate::story::Story;

fn last_output(story: &str) -> (Output, String) {
    let story: Story = story.parse().unwrap();
    let mut life = Life::new(&story);
    life.transcript = Some(Vec::new());
    story.lines.iter().for_each(|line| life.live(line));
    (life.last.unwrap().1, life.transcript.unwrap().join("\n"))
}

/// The package restarts etcd with a version that rejects a flag, after the last observation of the run.
#[test]
fn the_standing_is_observed_after_the_failure() {
    let (output, told) = last_output(
        "cluster m1 m2 m3 version=3.5 hooks=package
odd-flag 1
odd-flag 2
odd-flag 3
file m1 m2 m3 version=3.6
apply ! fail after install 1",
    );
    assert_eq!(output.standing.map(|standing| standing.healthy), Some(2), "{told}");
}

#[test]
fn a_member_that_goes_down_unasked_is_named() {
    for (fault, words) in [("crash", "m3 is down"), ("reboot", "m3 crashed or was restarted")] {
        let (output, told) = last_output(&format!(
            "cluster m1 m2 m3 m4 m5 version=3.6\napply --restart m2 ! {fault} 3 after job 1"
        ));
        assert!(output.mentions(words), "{told}");
    }
    let (output, told) = last_output("cluster m1 m2 m3 version=3.6\napply --restart all");
    assert!(!output.mentions("went down"), "{told}");
}
