//! The stories of the generator, told to real servers: the real program, the driver `process`, real versions of etcd
//! and real hooks. The simulated world lives each story too, and a difference between the two is a fault of that world
//! or of the engine.
//!
//! ```text
//! story ── retelling ──> lockstep ──> operator ──> world
//!                           └───────> desk ──> etcdplan ──> scripts ──> hosts <── cluster
//! ```
#![cfg(target_os = "linux")]

mod cluster;
mod desk;
mod hosts;
mod lockstep;
mod mishap;
mod retelling;
mod state;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Instant;
use std::{env, fs, thread};

use crate::story::{Site, Story};
use crate::{generator, seeds_from_environment};
use lockstep::Lockstep;

/// A life mostly waits, so this does not depend on the number of cores.
const AT_ONCE: usize = 4;

/// Prints one line about the life, and returns how many of its commands were hurried. The error has the story, and what
/// both worlds have printed.
fn live(name: &str, story: &Story) -> Result<usize, String> {
    // The real servers are started by hand.
    let story = &Story { site: Site { lacks_record: true, ..story.site.clone() }, ..story.clone() };
    let (began, mut both) = (Instant::now(), Lockstep::new(story));
    let end = both.live(story);
    println!(
        "{name}: {} in {} s; states compared: {}, mishaps that struck: {}, short time limits: {}",
        if end.is_ok() { "passed" } else { "FAILED" },
        began.elapsed().as_secs(),
        both.compared,
        both.struck,
        both.hurried,
    );
    if let Some(how) = &both.parted {
        println!("{name}: judged without the simulation after the racy {how}");
    }
    end.map(|()| both.hurried).map_err(|why| {
        let hosts = &mut both.desk.cluster.hosts;
        hosts.keep();
        let (folder, transcript) = (hosts.root.display(), both.transcript.join("\n"));
        fs::write(hosts.root.join("transcript"), format!("{story}\n{transcript}\n{why}\n"))
            .unwrap();
        println!("{name}: {why}\n{name}: the transcript, logs and data are in {folder}");
        format!("# {name}, {why}\n{story}\n\nWhat happened:{transcript}")
    })
}

/// Returns how many commands were hurried.
fn live_all(stories: impl Iterator<Item = (String, Story)>) -> usize {
    let (mut retold, mut left_out) = (Vec::new(), BTreeMap::<_, usize>::new());
    for (name, story) in stories {
        let (story, reasons) = retelling::retell(&story);
        for reason in reasons {
            *left_out.entry(reason).or_default() += 1;
        }
        retold.push((name, story));
    }
    for (reason, count) in left_out {
        println!("left out of both worlds, {count} in all: {reason}");
    }
    // The longest lives begin first, so that none is left to run alone at the end.
    retold.sort_by_key(|(_, story)| story.lines.len());
    let (waiting, ends) = (Mutex::new(retold), Mutex::new(Vec::new()));
    let next = || waiting.lock().unwrap().pop();
    let work = || {
        while let Some((name, story)) = next() {
            let end = live(&name, &story);
            ends.lock().unwrap().push(end);
        }
    };
    thread::scope(|scope| (0..AT_ONCE).for_each(|_| drop(scope.spawn(work))));
    let ends = ends.into_inner().unwrap();
    let failures: Vec<_> = ends.iter().filter_map(|end| end.clone().err()).collect();
    assert!(failures.is_empty(), "\n{}", failures.join("\n\n"));
    ends.into_iter().flatten().sum()
}

fn seeded(seed: u64) -> (String, Story) {
    (format!("seed {seed}"), generator::life(seed).0)
}

/// No mishap of these lives is racy, and no step is expected to time out, so the speed of the machine does not matter.
#[test]
#[ignore = "long"]
fn short_lives_pass_on_real_servers() {
    let hurried = live_all([0, 13, 15, 17].into_iter().map(seeded));
    assert_eq!(hurried, 0, "the generator has changed: choose seeds without short time limits");
}

/// `STORY=FILE` tells the stories of a file instead.
#[test]
#[ignore = "quiet: some steps have a short time limit"]
fn twenty_lives_pass_on_real_servers() {
    let Ok(file) = env::var("STORY") else {
        live_all(seeds_from_environment(0..20).map(seeded));
        return;
    };
    let text = fs::read_to_string(file).unwrap();
    let stories = text.trim().split("\n\n").zip(1..);
    live_all(stories.map(|(text, number)| (format!("story {number}"), text.parse().unwrap())));
}
