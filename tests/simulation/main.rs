//! The whole life of a cluster, simulated: a random operator gives commands to the real engine while things go wrong.
//!
//! ```text
//! seed ── generator ──> story ── operator ──> the engine ── Backend ──> world
//!                         └── shrink <── breach <── laws ───────────────┘
//! ```
//!
//! `tests/README.md` says how to run it, and how to read a failure.
#![cfg(test)]
#![expect(
    unreachable_pub,
    clippy::as_conversions,
    clippy::disallowed_methods,
    clippy::arc_with_non_send_sync,
    reason = "tests are not linked, a simulated life runs on one thread, and a real one takes time"
)]

mod adopting;
mod advice;
mod aftermath;
mod api_servers;
mod canaries;
mod cluster_names;
mod costs;
mod coverage;
mod generator;
mod guards;
mod handovers;
mod help;
mod interruptions;
mod laws;
mod operator;
mod outages;
mod real;
mod reboots;
mod recoveries;
mod repairs;
mod repeated_commands;
mod reverts;
mod scene;
#[path = "../shared/shared.rs"]
mod shared;
mod shrink;
mod stalled_learners;
mod story;
mod world;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Mutex;
use std::{env, fs, iter, thread};

use coverage::Coverage;
use laws::Breach;
use operator::Life;
use story::Story;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Lives a story, and then looks for the way out, until a law is broken.
fn live(story: &Story, transcript: Option<Vec<String>>) -> Life {
    let mut life = Life::new(story);
    life.transcript = transcript;
    for line in &story.lines {
        life.live(line);
        if life.judge.breach.is_some() {
            return life;
        }
    }
    life.find_way_out();
    life
}

fn transcript(story: &Story) -> String {
    let life = live(story, Some(Vec::new()));
    format!("{}\n{}", life.transcript.unwrap().join("\n"), life.world)
}

/// Lives these seeds on all cores. Each kind of breach is reported once, with the seed of its shortest life and its shrunk story.
///
/// `TRANSCRIPTS=FOLDER` saves what happened in each life, with the ids of its plans, to compare two builds.
fn simulate(seeds: impl Iterator<Item = u64> + Send) -> Coverage {
    let found = Mutex::new((Coverage::default(), BTreeMap::<Breach, Vec<u64>>::new()));
    let folder = env::var_os("TRANSCRIPTS").map(PathBuf::from);
    on_all_cores(seeds, |seed| {
        let (story, errands) = generator::life(seed);
        let Life { judge, transcript, .. } = live(&story, folder.as_ref().map(|_| Vec::new()));
        if let Some((folder, lines)) = folder.as_ref().zip(transcript) {
            let text = [lines, judge.plan_ids].concat().join("\n");
            fs::write(folder.join(seed.to_string()), text).unwrap();
        }
        let (coverage, breaches) = &mut *found.lock().unwrap();
        coverage.add(&judge.coverage);
        coverage.count_errands(&errands);
        if let Some(breach) = judge.breach {
            // A long run shows its breaches early.
            println!("SEEDS={seed}..{}: {breach}", seed + 1);
            breaches.entry(breach).or_default().push(seed);
        }
    });
    let (coverage, breaches) = found.into_inner().unwrap();
    let reports: Vec<_> = breaches.iter().map(|(breach, seeds)| report(breach, seeds)).collect();
    assert!(reports.is_empty(), "\n{}", reports.join("\n\n"));
    coverage
}

fn on_all_cores<T>(items: impl Iterator<Item = T> + Send, work: impl Fn(T) + Sync) {
    let items = Mutex::new(items);
    let next = || items.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().unwrap().get() {
            scope.spawn(|| iter::from_fn(next).for_each(&work));
        }
    });
}

fn report(breach: &Breach, seeds: &[u64]) -> String {
    let seed = *seeds.iter().min_by_key(|seed| generator::life(**seed).0.lines.len()).unwrap();
    let fails = |story: &Story| live(story, None).judge.breach.as_ref() == Some(breach);
    let mut story = generator::life(seed).0;
    if env::var("SHRINK").as_deref() != Ok("no") {
        story = shrink::shrink(story, fails);
    }
    format!(
        "# {breach} (seed {seed}, of {} that fail so)\n{story}\n\nWhat happened:\n{}",
        seeds.len(),
        transcript(&story)
    )
}

fn seeds_from_environment(default: Range<u64>) -> Range<u64> {
    let Ok(seeds) = env::var("SEEDS") else { return default };
    let (first, end) = seeds.split_once("..").expect("SEEDS=FIRST..END");
    first.parse().unwrap()..end.parse().unwrap()
}

#[test]
#[ignore = "exhaustive"]
fn fixed_seeds_keep_the_laws() {
    // Few lives have hosts that drift, and fewer still in the middle of a command.
    let drifting = (1105..1500).filter(|seed: &u64| seed.is_multiple_of(generator::DRIFTING));
    let poisoned = (500..2500).filter(|seed: &u64| seed.is_multiple_of(generator::BAD_CHANGES));
    let bare = (500..8000).filter(|seed: &u64| seed.is_multiple_of(generator::BARE_HOSTS));
    let provided = (500..6000).filter(|seed: &u64| seed.is_multiple_of(generator::PROVISIONS));
    let seeds = (0..500).chain(drifting).chain(poisoned).chain(bare).chain(provided);
    assert_eq!(simulate(seeds).gaps(false), [""; 0]);
}

#[test]
#[ignore = "many: it needs an optimized build"]
fn many_lives_keep_the_laws() {
    let seeds = seeds_from_environment(0..100_000);
    let step = env::var("STEP").map_or(1, |step| step.parse().unwrap());
    let seeds = seeds.step_by(step);
    let coverage = simulate(seeds.clone());
    let count = seeds.count();
    println!("{count} lives have kept the laws.");
    // Fewer lives cannot cover everything, and neither can the one kind that a step selects.
    if step == 1 && count >= 25_000 {
        println!("\n{coverage}");
        assert_eq!(coverage.gaps(true), [""; 0]);
    }
}

/// Each of these stories has once broken a law. `STORY=FILE` prints what happens in the stories of another file.
#[test]
fn stories_keep_the_laws() {
    let other = env::var("STORY").ok().map(|file| fs::read_to_string(file).unwrap());
    let reports = Mutex::new(Vec::new());
    let texts = other.as_deref().unwrap_or(include_str!("stories.txt")).trim().split("\n\n");
    on_all_cores(texts, |text| {
        let story: Story = text.parse().unwrap_or_else(|why| panic!("{why}:\n{text}"));
        if other.is_some() {
            println!("{}", transcript(&story));
        }
        if let Some(breach) = live(&story, None).judge.breach {
            let report = format!("{breach}\n{text}\n\nWhat happened:\n{}", transcript(&story));
            reports.lock().unwrap().push(report);
        }
    });
    let reports = reports.into_inner().unwrap();
    assert!(reports.is_empty(), "\n{}", reports.join("\n\n"));
}

#[test]
fn a_story_reads_as_it_was_written() {
    for (story, _) in (0..200).map(generator::life) {
        assert_eq!(story.to_string().parse(), Ok(story));
    }
}
