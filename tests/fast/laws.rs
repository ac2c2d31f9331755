//! Property tests for recovery, on disks left by a simulated raft cluster. Some disks are rolled back to an
//! older image, some are inspected, and some are declared lost. Part of the cluster may still run elsewhere.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::panic::catch_unwind;

use etcdplan::internal::{
    Action, ClusterId, Disk, DiskState, Finding, Flaw, Health, ListedMember, LiveMember, Log,
    MemberId, Name, Observation, Op, Source, Survey, Topology, Urls,
};
use proptest::prelude::*;

use crate::exploration::{States, explore};
use crate::raft::{Entry, Event, Members, Raft, SERVERS, Server, Set, all, each, event, has};
use crate::recovery::same_as;
use crate::shared::notation::Notation as _;
use crate::shared::notation::OLD;
use crate::shared::planning::recover;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Fate {
    Runs,
    Stopped,
    PutAside,
    /// Its host was inspected and has no data.
    Empty,
    /// It cannot be inspected and does not answer.
    Unseen {
        alive: bool,
    },
}

/// A cluster after the disaster, and what the operator says about it.
#[derive(Clone, Debug)]
struct Disaster {
    raft: Raft,
    fates: [Fate; SERVERS],
    /// Servers with a broken log, and servers with a broken database.
    broken: Set,
    unrestorable: Set,
    file: Members,
    /// Servers that have moved, while the file still lists their old, now empty, location.
    misplaced: Set,
    named: Set,
    /// Whether the live but unseen servers are partitioned from the others.
    is_split: bool,
}

fn fate() -> impl Strategy<Value = Fate> {
    prop_oneof![
        2 => Just(Fate::Runs),
        4 => Just(Fate::Stopped),
        2 => Just(Fate::Empty),
        2 => any::<bool>().prop_map(|alive| Fate::Unseen { alive }),
    ]
}

fn disaster() -> impl Strategy<Value = Disaster> {
    let history = prop::collection::vec(event(), 0..60);
    let fates = prop::array::uniform7(fate());
    let disks = (any::<Set>(), any::<Set>(), any::<Set>());
    let said = (any::<Set>(), any::<bool>(), 0..4_usize, 0..SERVERS, any::<Set>(), any::<Set>());
    (1..=5_usize, history, fates, disks, said).prop_map(|(voters, history, fates, disks, said)| {
        let (put_back, some, others) = disks;
        let (named, is_split, file, list_of, moved, untold) = said;
        let mut raft = Raft::new(voters);
        let first = raft.servers[0].lists()[1];
        for event in &history {
            raft.happen(event);
        }
        let longest = (0..SERVERS).max_by_key(|it| raft.servers[*it].committed).unwrap();
        // The file is usually up to date.
        let file = match file {
            0 => first,
            1 => raft.servers[list_of].lists()[1],
            _ => raft.servers[longest].lists()[0],
        };
        for server in each(put_back) {
            let is_down = !matches!(fates[server], Fate::Runs | Fate::Unseen { .. });
            if let Some(image) = raft.images[server].clone().filter(|_| is_down) {
                raft.servers[server] = image;
            }
        }
        let misplaced = moved & untold;
        let fates = std::array::from_fn(|it| match fates[it] {
            _ if raft.servers[it].log.is_empty() => Fate::Empty,
            Fate::Runs if has(misplaced, it) => Fate::Unseen { alive: true },
            Fate::Stopped if has(misplaced, it) => Fate::Unseen { alive: false },
            fate => fate,
        });
        let is_down = |it: &usize| fates[*it] != Fate::Runs;
        let broken = all(each(some & others).filter(is_down));
        let unrestorable = all(each(some & !others & put_back).filter(is_down));
        // These servers have only their database left, which holds the committed entries.
        for server in each(broken) {
            let Server { log, committed, .. } = &mut raft.servers[server];
            log.truncate(*committed);
        }
        Disaster { raft, fates, broken, unrestorable, file, misplaced, named, is_split }
    })
}

fn name(server: usize) -> Name {
    format!("m{}", server + 1).into()
}

/// The server index for a name such as `m3`, or for the id that names a former member.
fn number(name: &str) -> usize {
    name.trim_start_matches('m').parse::<usize>().unwrap() - 1
}

fn names(set: Set) -> String {
    each(set).map(name).collect::<Vec<_>>().join(" ")
}

fn list(members: Members) -> Observation {
    let Members { voters, learners } = members;
    format!("voters=({}) learners=({})", names(voters), names(learners)).notation()
}

fn listed(members: Members) -> Vec<ListedMember> {
    list(members).members.iter().map(ListedMember::from).collect()
}

fn log(entries: &[Entry], committed: usize) -> Log {
    let mut terms = BTreeMap::new();
    for (index, entry) in (1..).zip(entries) {
        if terms.values().next_back() != Some(&entry.term) {
            terms.insert(index, entry.term);
        }
    }
    Log { terms, last: entries.len() as u64, committed: committed as u64, beginning: None }
}

impl Disaster {
    fn set(&self, is_in: impl Fn(Fate) -> bool) -> Set {
        all(each(Set::MAX).filter(|it| is_in(self.fates[*it])))
    }

    /// The running servers that we can reach, and all servers connected to them.
    fn group(&self) -> Set {
        let is_in = |fate| match fate {
            Fate::Runs => true,
            Fate::Unseen { alive } => alive && !self.is_split,
            _ => false,
        };
        self.set(is_in)
    }

    fn leader(&self) -> Option<usize> {
        self.raft.winners(self.group()).next()
    }

    /// Whether another quorum exists, with a member known to the file, a disk or an answering server. Any
    /// other quorum is undetectable.
    fn is_served_elsewhere(&self) -> bool {
        let others = self.set(|fate| fate == Fate::Unseen { alive: true }) & !self.group();
        let lists = each(self.seen()).flat_map(|server| self.raft.servers[server].lists());
        let told = self.newest().map(|server| self.raft.servers[server].lists()[0]);
        let in_file = self.in_file() & !self.misplaced;
        let known = lists.chain(told).fold(in_file, |known, list| known | list.voters);
        others & known != 0 && self.raft.winners(others).next().is_some()
    }

    /// The answering server with the highest commit index.
    fn newest(&self) -> Option<usize> {
        let answering = each(self.set(|fate| fate == Fate::Runs));
        answering.max_by_key(|server| self.raft.servers[*server].committed)
    }

    fn topology(&self) -> Topology {
        let mut topology = same_as(&list(self.file));
        for member in &mut topology.members {
            let server = number(&member.name);
            if has(self.misplaced, server) {
                let url = format!("http://10.0.1.{server}:2380");
                member.peer_urls = Urls::observed(&[url]);
            }
        }
        topology
    }

    /// The servers whose disks could be inspected.
    fn seen(&self) -> Set {
        self.in_file() & self.set(|fate| !matches!(fate, Fate::Empty | Fate::Unseen { .. }))
    }

    fn survey(&self) -> Survey {
        let mut survey = Survey { live: self.live(), ..Survey::default() };
        survey.lost = each(self.named).map(name).collect();
        for server in each(self.in_file()) {
            let fate = self.fates[server];
            let Server { log: entries, committed, .. } = &self.raft.servers[server];
            let is_database = has(self.broken, server);
            let mut log = log(entries, *committed);
            if is_database {
                // A database does not identify its member. etcd 3.4 stores no term in it either, which would
                // hide conflicting leaders, so keep the term if votes were forgotten.
                let term = if self.raft.has_forgotten { log.end().term } else { 0 };
                log.terms = [(log.last, term)].into();
            }
            let disk = Disk {
                member: MemberId(if is_database { 0 } else { server as u64 + 1 }),
                cluster: if is_database { ClusterId::Unknown } else { OLD },
                state: match fate {
                    Fate::Runs => DiskState::Runs,
                    Fate::PutAside => DiskState::PutAside,
                    _ => DiskState::Stopped,
                },
                flaw: match (has(self.broken, server), has(self.unrestorable, server)) {
                    (true, _) => Some(Flaw::LostLog),
                    (_, true) => Some(Flaw::LostData),
                    _ => None,
                },
                log,
                lists: self.raft.servers[server].lists().map(listed),
            };
            let is_there =
                !matches!(fate, Fate::Empty | Fate::Unseen { .. }) && !entries.is_empty();
            if has(self.misplaced, server) || !matches!(fate, Fate::Unseen { .. }) {
                survey.disks.insert(name(server), is_there.then_some(disk));
            }
        }
        survey
    }

    /// The cluster as the answering members see it, using the most up-to-date member list.
    fn live(&self) -> Option<Observation> {
        let mut live = list(self.raft.servers[self.newest()?].lists()[0]);
        let (group, leader) = (self.group(), self.leader());
        live.leader = leader.map(|leader| MemberId(leader as u64 + 1));
        let health = |member: &LiveMember| match self.fates[member.id.0 as usize - 1] {
            Fate::Runs if leader.is_some() => Health::Healthy,
            Fate::Runs => Health::Leaderless,
            _ => Health::Unknown,
        };
        for member in &mut live.members {
            member.health = health(member);
            let is_heard_of = has(group, member.id.0 as usize - 1);
            member.connected = member.health == Health::Unknown && is_heard_of;
        }
        Some(live)
    }

    fn proven(&self) -> Vec<Vec<Entry>> {
        let servers = each(self.seen()).map(|server| &self.raft.servers[server]);
        servers.map(|server| server.log[..server.committed].to_vec()).collect()
    }

    fn perform(&mut self, action: &Action) {
        let server = number(&action.member);
        self.fates[server] = match &action.op {
            Op::Start { .. } => Fate::Runs,
            Op::Stop { .. } => Fate::Stopped,
            Op::PutAside { .. } => Fate::PutAside,
            _ => panic!("not expected: {action}"),
        };
    }

    /// Follows the finding's help as an operator would. Returns false if there is nothing left to try.
    fn follow_the_help(&mut self, finding: &Finding) -> bool {
        let words = finding.message.as_str().split('`').nth(1).unwrap_or_default();
        let member = words.trim_start_matches("--lost ");
        let member = if member.is_empty() { 0 } else { number(member) };
        let it: Set = 1 << member;
        match &*finding.code {
            "E0480" => assert!(self.leader().is_some(), "there is no quorum"),
            "E0485" => {
                let seen = self.seen() & !self.unrestorable;
                let left = each(seen).filter(|it| !self.raft.servers[*it].log.is_empty());
                assert_eq!(left.count(), 0, "there is something to restore");
            }
            "E0487" => {
                let proven = self.proven();
                let has_all = |it: usize| {
                    proven.iter().all(|committed| self.raft.servers[it].log.starts_with(committed))
                };
                let whole = each(self.seen() & !self.unrestorable).find(|it| has_all(*it));
                // Without its term, a database's last entry cannot be matched to a log.
                assert!(self.seen() & self.broken != 0 || whole.is_none(), "a log has everything");
            }
            "E0483" | "E0484" => self.named &= !it,
            "E0482" | "E0486" if finding.message.as_str().contains(" is running, ") => {
                self.fates[member] = Fate::Stopped;
            }
            // The operator lists the member correctly in the file, by id if necessary.
            "E0486" if has(self.misplaced, member) => self.misplaced &= !it,
            "E0486" if !has(self.in_file(), member) => match self.fates[member] {
                Fate::Unseen { alive: false } => self.named |= it,
                _ => self.file.voters |= it,
            },
            "E0482" | "E0486" => match self.fates[member] {
                Fate::Unseen { alive: true } => {
                    (self.fates[member], self.is_split) = (Fate::Runs, false);
                }
                Fate::Unseen { alive: false } | Fate::Empty => self.named |= it,
                _ => panic!("it was looked at: {finding}"),
            },
            _ => panic!("no way on: {finding}"),
        }
        !matches!(&*finding.code, "E0480" | "E0485" | "E0487")
    }

    fn in_file(&self) -> Set {
        self.file.all()
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        // After changing recovery, run an optimised build with `PROPTEST_CASES=300000`.
        cases: std::env::var("PROPTEST_CASES").map_or(400, |cases| cases.parse().unwrap()),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    #[ignore = "exhaustive"]
    fn nothing_proven_is_lost_and_nobody_serves_twice(
        disaster in disaster(),
        plans_anew in any::<bool>(),
    ) {
        come_back(disaster, plans_anew);
    }
}

/// Runs the plan to completion. With `plans_anew`, replans after each step, as after a crash.
fn come_back(mut now: Disaster, plans_anew: bool) {
    let mut proven = Vec::new();
    for _ in 0..60 {
        let plan = recover(&now.topology(), &now.survey(), &Source::default());
        if !plan.applyable {
            if now.follow_the_help(&plan.findings[0]) {
                continue;
            }
            return;
        }
        // The operator never confirms a live member as lost. They look for a member that is in the file and
        // stop a former member, unless another quorum turns out to be serving.
        let alive = now.set(|fate| fate == Fate::Unseen { alive: true });
        let outside = now.set(|fate| fate == Fate::Runs) & !now.in_file();
        let wrong = all(plan.confirm_lost.iter().map(|name| number(name))) & (alive | outside);
        if wrong != 0 {
            if now.is_served_elsewhere() {
                return;
            }
            (now.named, now.misplaced) = (now.named & !wrong, now.misplaced & !wrong);
            each(wrong & !now.in_file())
                .for_each(|it| now.fates[it] = Fate::Unseen { alive: false });
            continue;
        }
        assert_eq!(now.leader(), None, "there was a quorum");
        proven.extend(now.proven());
        let keeps = |log: &[Entry]| proven.iter().all(|committed| log.starts_with(committed));

        let steps = &plan.steps;
        for step in steps.iter().take(if plans_anew { 1 } else { steps.len() }) {
            if let Op::Restore { .. } = &step.action.op {
                let restored = number(&step.action.member);
                let source = &now.raft.servers[restored];
                // A database does not store the terms of older entries.
                let is_unclear = now.raft.has_forgotten && has(now.broken, restored);
                assert!(
                    keeps(&source.log) || is_unclear,
                    "restored from {}, something is lost",
                    step.action.member
                );
                let members = source.lists()[1];
                assert_eq!(alive & members.voters, 0, "somebody alive was taken for lost");
                return;
            }
            now.perform(&step.action);
            for winner in now.raft.winners(now.group()) {
                let log = &now.raft.servers[winner].log;
                // No inspected disk has evidence of this leader.
                if now.raft.has_forgotten && !has(now.seen(), winner) && !keeps(log) {
                    return;
                }
                assert!(keeps(log), "{} leads, something is lost", name(winner));
            }
            if let Some(leader) = now.leader() {
                assert!(!now.is_served_elsewhere(), "two quorums");
                let group = now.group();
                now.raft.elect(leader, group);
                (0..3).for_each(|_| now.raft.send(leader, group, 0));
            }
        }
        if !plans_anew {
            assert!(now.leader().is_some(), "no leader in the end");
            return;
        }
    }
    panic!("it goes round in circles");
}

/// A three-voter raft cluster, and the number of events still to come.
#[derive(Clone, PartialEq, Eq, Hash)]
struct History(Raft, u8);

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        each(0b111).try_for_each(|server| {
            let Server { log: entries, committed, .. } = &self.0.servers[server];
            let terms: Vec<_> = entries.iter().map(|entry| entry.term.to_string()).collect();
            write!(f, "{}@{}/{committed} ", name(server), terms.join("."))
        })
    }
}

impl States for History {
    fn successors(&self) -> Vec<(String, Self)> {
        let Some(left) = self.1.checked_sub(1) else { return Vec::new() };
        let sets = 1..0b111;
        let elections = each(0b111).flat_map(|candidate| {
            sets.clone().map(move |heard_by| Event::Elect { candidate, heard_by })
        });
        let sent = (0..2)
            .flat_map(|leader| sets.clone().map(move |to| Event::Send { leader, to, but: 0 }));
        let written = (0..2).map(|leader| Event::Write { leader });
        let put_back = sets.clone().map(|of| Event::PutBack { of });
        let events = elections.chain(sent).chain(written).chain(put_back);
        let next = events.map(|event| {
            let mut raft = self.0.clone();
            raft.happen(&event);
            (format!("{event:?}"), Self(raft, left))
        });
        next.filter(|(_, next)| next.0 != self.0).collect()
    }
}

/// Checks the same property for every state that three voters can reach in a few events.
#[test]
#[ignore = "exhaustive"]
fn every_small_disaster() {
    // After changing recovery, run with `DISASTER_EVENTS=3`.
    let events = std::env::var("DISASTER_EVENTS").map_or(2, |events| events.parse().unwrap());
    let [alive, dead] = [true, false].map(|alive| Fate::Unseen { alive });
    let (mut raft, mut seen) = (Raft::new(3), HashSet::new());
    each(0b111).for_each(|of| raft.happen(&Event::Image { of }));
    // One entry is committed, and all servers know it.
    raft.happen(&Event::Elect { candidate: 0, heard_by: 0b111 });
    (0..2).for_each(|_| raft.happen(&Event::Send { leader: 0, to: 0b111, but: 0 }));
    let states = explore(History(raft, events), |History(raft, _)| {
        (0..125_usize).find_map(|case| {
            let mut now = Disaster {
                raft: raft.clone(),
                fates: [Fate::Empty; SERVERS],
                broken: 0,
                unrestorable: 0,
                file: Members { voters: 0b111, learners: 0 },
                misplaced: 0,
                named: 0,
                is_split: true,
            };
            for (server, fate) in [case % 5, case / 5 % 5, case / 25].into_iter().enumerate() {
                now.fates[server] = [Fate::Runs, Fate::Stopped, alive, dead, Fate::Stopped][fate];
                // The last fate is a stopped server that was rolled back to an older image.
                if fate == 4 {
                    now.raft.servers[server] = raft.images[server].clone()?;
                }
            }
            // The three servers are symmetric, so their order does not matter.
            let left = |server: usize| {
                let Server { log, committed, .. } = &now.raft.servers[server];
                (now.fates[server], log.clone(), *committed)
            };
            let mut left: Vec<_> = each(0b111).map(left).collect();
            left.sort();
            let story = format!("{:?}", &now.fates[..3]);
            let is_new = seen.insert(left);
            let broken = is_new.then(|| catch_unwind(|| come_back(now, false)).is_err());
            broken.filter(|is_broken| *is_broken).map(|_| story)
        })
    });
    let states = states.unwrap_or_else(|story| panic!("{story}"));
    println!("{states} states, {} disasters", seen.len());
}
