//! Which jobs are compared with a script, how often, and how the result is printed.

use std::env;
use std::time::Duration;

use tokio::time::Instant;

/// The times of one job, one of each way per round.
#[derive(Default)]
pub(crate) struct Comparison {
    pub(crate) script: Vec<Duration>,
    pub(crate) etcdplan: Vec<Duration>,
}

impl Comparison {
    /// Prints the script's times, etcdplan's times, and the ratio of their medians.
    pub(crate) fn print(mut self, job: &str) {
        self.script.sort_unstable();
        self.etcdplan.sort_unstable();
        let ratio = median(&self.etcdplan).div_duration_f64(median(&self.script));
        println!("  {job:8} {}  {}  {ratio:.2}", spread(&self.script), spread(&self.etcdplan));
    }
}

/// Whether `JOBS` names this job. Without that variable, all jobs run.
pub(crate) fn is_selected(job: &str) -> bool {
    env::var("JOBS").map_or(true, |jobs| jobs.split_whitespace().any(|name| name == job))
}

pub(crate) fn rounds() -> usize {
    env::var("ROUNDS").map_or(5, |text| text.parse().unwrap())
}

pub(crate) fn duration(job: &(dyn Fn() + Sync)) -> Duration {
    let began = Instant::now();
    job();
    began.elapsed()
}

fn median(sorted: &[Duration]) -> Duration {
    *sorted.get(sorted.len() / 2).unwrap()
}

/// The median, the least and the most.
fn spread(sorted: &[Duration]) -> String {
    let median = median(sorted).as_secs_f64();
    let [least, most] = [sorted.first(), sorted.last()].map(|time| time.unwrap().as_secs_f64());
    format!("{median:6.3} s ({least:6.3} to {most:6.3})")
}
