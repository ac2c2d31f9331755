//! A file with another cluster's name writes no certificate, although that takes no step.

use etcdplan::internal::Exit;

use crate::operator::Life;
use crate::story::Story;

/// Lives a story whose cluster gets another name than the file's just before the last line, which must be refused.
fn is_refused(lines: &str) {
    let cluster =
        "cluster m1/tls m2/tls m3/tls version=3.6 driver=exec policy=refresh hosts=provided";
    let story: Story = format!("{cluster}\napply\n{lines}").parse().unwrap();
    let (last, earlier) = story.lines.split_last().unwrap();
    let mut life = Life::new(&story);
    for line in earlier {
        life.live(line);
    }
    life.world.record_as("prod");
    life.live(last);

    let (_, output) = life.last.unwrap();
    assert_eq!((output.exit, output.has_acted), (Some(Exit::Refused), false), "{output:?}");
    assert!(output.warns_with("E0549") && !output.warns_with("W0545"), "{output:?}");
}

#[test]
fn new_names_and_due_renewals_need_the_recorded_name() {
    is_refused("file m1/tls m2/tls m3/tls version=3.6 names=2\napply");
    is_refused("days 250\napply");
    // One certificate has expired, and the others still make a quorum.
    is_refused("days 310\napply");
}
