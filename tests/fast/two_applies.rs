//! Two applies with different files, each of which can stall at any point for any length of time. If each
//! alone keeps quorum, they also keep it together. A request may arrive at any time within the call timeout.

use std::fmt::{self, Display};
use std::time::Duration;

use etcdplan::internal::{Action, Look, Next, Run};

use crate::exploration::{States, TERMS, WHILE, explore, look};
use crate::plan;
use crate::simulated_servers::Servers;

/// The unit of simulated time.
const TICK: Duration = Duration::from_secs(5);

/// The lock expires this long after its last renewal was sent.
const LEASE: Duration = Duration::from_secs(15);

/// Whether an action may be sent based on a look of this age.
type Rule = fn(&Look, Duration) -> bool;

#[derive(Clone, PartialEq, Eq, Hash)]
struct State<'p> {
    servers: Servers,
    /// The lock holder, according to the cluster.
    holder: Option<usize>,
    applies: [Apply<'p>; 2],
    quorum_taken: bool,
    rule: Rule,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct Apply<'p> {
    run: Run<'p>,
    /// The time since it sent its last confirmed renewal, or `None` before it takes the lock.
    renewed: Option<Duration>,
    /// What it is about to do, and how long ago it looked.
    decided: Option<(Action, Duration)>,
    /// What it has sent, and how long ago.
    sent: Option<(Action, Duration)>,
}

impl Display for State<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.servers.cluster.fmt(f)
    }
}

impl States for State<'_> {
    fn successors(&self) -> Vec<(String, Self)> {
        let mut successors = Vec::new();
        let mut add = |what: String, happen: &dyn Fn(&mut Self)| {
            let mut next = self.clone();
            happen(&mut next);
            successors.push((what, next));
        };
        add("members catch up".into(), &|next| next.servers.settle());
        let is_due = |apply: &Apply<'_>| matches!(apply.sent, Some((_, TICK)));
        if !self.applies.iter().any(is_due) {
            add("5 s pass".into(), &|next| next.pass());
        }
        for (it, apply) in self.applies.iter().enumerate() {
            if self.holder == Some(it) || (self.holder.is_none() && apply.renewed.is_none()) {
                add(format!("apply {it} holds the lock"), &|next| {
                    next.holder = Some(it);
                    next.applies[it].renewed = Some(Duration::ZERO);
                });
            }
            let is_idle = apply.decided.is_none() && apply.sent.is_none();
            if apply.renewed.is_some_and(|age| age <= TICK) && is_idle {
                add(format!("apply {it} looks"), &|next| next.look(it));
            }
            if let Some((action, _)) = &apply.decided {
                add(format!("apply {it} goes on with {action}"), &|next| next.send(it));
            }
            if let Some((action, _)) = &apply.sent {
                add(format!("{action} arrives"), &|next| next.arrive(it));
            }
        }
        successors
    }
}

impl State<'_> {
    fn pass(&mut self) {
        let older = |age: Duration| (age + TICK).min(LEASE);
        for apply in &mut self.applies {
            apply.renewed = apply.renewed.map(older);
            for act in [&mut apply.decided, &mut apply.sent] {
                *act = act.take().map(|(action, age)| (action, older(age)));
            }
        }
        self.holder.take_if(|holder| self.applies[*holder].renewed == Some(LEASE));
    }

    fn look(&mut self, it: usize) {
        if let Next::Act(action) =
            self.applies[it].run.next(&look(Ok(self.servers.cluster.clone())).into(), WHILE)
        {
            self.applies[it].decided = Some((action, Duration::ZERO));
        }
    }

    fn send(&mut self, it: usize) {
        let (rule, apply) = (self.rule, &mut self.applies[it]);
        let Some((action, age)) = apply.decided.take() else { return };
        let look = look(Ok(self.servers.cluster.clone()));
        if rule(&look, age.max(apply.renewed.unwrap_or(LEASE))) {
            apply.sent = Some((action, Duration::ZERO));
        }
    }

    fn arrive(&mut self, it: usize) {
        let Some((action, _)) = self.applies[it].sent.take() else { return };
        let had_quorum = self.servers.cluster.standing().has_quorum();
        let answer = self.servers.perform(&action);
        self.applies[it].run.record_answer(action, answer, Duration::ZERO);
        self.quorum_taken |= had_quorum && !self.servers.cluster.standing().has_quorum();
    }
}

/// A cluster, the steps for each of the two files, and whether together they could lose quorum.
const PAIRS: [(&str, [&str; 2], bool); 5] = [
    (THREE, ["restart m2 version=3.6.0", "restart m3 version=3.6.0"], true),
    (THREE, ["remove m2, stop m2", "restart m3 version=3.6.0"], true),
    (THREE, ["remove m2, stop m2", "remove m3, stop m3"], false),
    (THREE, ["addLearner m4, start m4, promote m4", "restart m3 version=3.6.0"], false),
    (FIVE, ["restart m2 version=3.6.0", "remove m3, stop m3"], true),
];
const THREE: &str = "voters=(m1*@3.6.0 m2@3.5.0 m3@3.5.0)";
const FIVE: &str = "voters=(m1*@3.6.0 m2@3.5.0 m3@3.5.0 m4@3.6.0 m5!)";

fn both(before: &str, files: [&str; 2], rule: Rule) -> Result<usize, String> {
    let plans = files.map(|steps| plan(before, &steps.split(", ").collect::<Vec<_>>()).unwrap());
    let apply =
        |plan| Apply { run: Run::new(plan, TERMS), renewed: None, decided: None, sent: None };
    let start = State {
        servers: crate::cluster(before).into(),
        holder: None,
        applies: [apply(&plans[0]), apply(&plans[1])],
        quorum_taken: false,
        rule,
    };
    explore(start, |state| state.quorum_taken.then(|| "they took the quorum".into()))
}

#[test]
#[ignore = "exhaustive"]
fn they_never_take_the_quorum_together() {
    for (before, files, _) in PAIRS {
        both(before, files, Look::is_fresh).unwrap_or_else(|story| panic!("{story}"));
    }
}

#[test]
#[ignore = "exhaustive"]
fn without_an_age_they_would() {
    for (before, files, is_dangerous) in PAIRS {
        let told = both(before, files, |_, _| true);
        let is_taken = told.is_err_and(|story| story.ends_with("they took the quorum"));
        assert_eq!(is_taken, is_dangerous, "{files:?}");
    }
}
