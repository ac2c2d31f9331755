//! Pins what the engine spends on the main jobs. `tests/machines/costs.rs` does the same for the `ssh` driver.
//!
//! To raise a number, give the reason in the commit.

use etcdplan::internal::Exit;

use crate::operator::Life;
use crate::story::Story;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Costs {
    /// Each takes one round trip to the members, or two with etcd 3.4.
    pub observations: u32,
    /// The comparisons of the members' hashes, each of one round trip for a small database that is idle.
    pub comparisons: u32,
    /// The sum of the engine's sleeps. Unlike the elapsed time, it also shows one that a later wait absorbs.
    pub slept_ms: u128,
}

/// Returns the costs of the last of these lines, on three members whose hosts are read.
fn costs_of(lines: &str) -> Costs {
    let cluster = "cluster m1 m2 m3 version=3.6 heartbeat=150 driver=exec policy=refresh";
    let story: Story = format!("{cluster}\napply\n{lines}").parse().unwrap();
    let mut life = Life::new(&story);
    for line in &story.lines {
        life.world.costs = Costs::default();
        life.live(line);
    }
    assert_eq!(life.judge.breach, None);
    assert_eq!(life.last.unwrap().1.exit, Some(Exit::Done));
    life.world.costs
}

#[test]
fn of_a_plan() {
    assert_eq!(costs_of("plan"), Costs { observations: 1, comparisons: 0, slept_ms: 0 });
}

#[test]
fn of_a_rolling_change() {
    let costs = costs_of("file m1 m2 m3 version=3.6 heartbeat=200\napply");
    assert_eq!(costs, Costs { observations: 13, comparisons: 1, slept_ms: 3500 });
}

#[test]
fn of_a_replacement() {
    let costs = costs_of("file m1 m2 m4 version=3.6 heartbeat=150\napply");
    assert_eq!(costs, Costs { observations: 13, comparisons: 3, slept_ms: 600 });
}

#[test]
fn of_a_recovery() {
    let costs =
        costs_of("vanish 2\nvanish 3\nfile m1 m4 m5 version=3.6 heartbeat=150\nrecover --at-once");
    assert_eq!(costs, Costs { observations: 20, comparisons: 1, slept_ms: 1786 });
}
