//! How the benchmarks take and print their figures.

use std::fs;
use std::process::{Command, ExitStatus};
use std::thread::sleep;
use std::time::Duration;

/// Runs a program, and returns how it ended and the most memory that it had, in MiB.
pub(crate) fn with_peak_memory(program: &mut Command) -> (ExitStatus, u64) {
    let (mut process, mut peak) = (program.spawn().unwrap(), 0);
    loop {
        peak = peak.max(peak_kib(process.id()).unwrap_or_default());
        match process.try_wait().unwrap() {
            Some(status) => return (status, peak >> 10),
            None => sleep(Duration::from_millis(2)),
        }
    }
}

/// The most memory that a process has had so far. `wait4` would count its children too.
fn peak_kib(process: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    status.split_once("VmHWM:")?.1.split_whitespace().next()?.parse().ok()
}

/// The median, the least and the most.
pub(crate) fn spread(mut times: Vec<Duration>) -> String {
    times.sort_unstable();
    let [median, least, most] = [times.get(times.len() / 2), times.first(), times.last()]
        .map(|it| it.unwrap().as_secs_f64());
    format!("{median:6.3} s ({least:6.3} to {most:6.3})")
}
