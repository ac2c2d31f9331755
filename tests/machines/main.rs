//! Tests on machines that etcdplan manages over ssh, as a user with sudo. Run as root:
//! `cargo test --test machines`.
//!
//! The test boots five machines, then runs itself again on their network. The first run takes a few minutes.
//! `KEEP=1` leaves the machines running.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::string_slice,
    clippy::print_stdout,
    reason = "a test may panic, and says what happened"
)]

mod bed;
mod stories;

use std::env;
use std::process::exit;
use std::sync::atomic::{AtomicUsize, Ordering};

use libtest_mimic::{Arguments, Trial};

use bed::Bed;

/// The number of stories that have passed. Each one builds on the previous one.
static DONE: AtomicUsize = AtomicUsize::new(0);

fn main() {
    let is_inside = env::var_os("INSIDE").is_some();
    if is_inside {
        let mut arguments = Arguments::from_args();
        arguments.test_threads = Some(1);
        let trials = stories::ALL.iter().enumerate().map(|(number, (name, story))| {
            Trial::test(*name, move || {
                if DONE.load(Ordering::Relaxed) != number {
                    return Err("the story before it failed".into());
                }
                story();
                DONE.store(number + 1, Ordering::Relaxed);
                Ok(())
            })
        });
        libtest_mimic::run(&arguments, trials.collect()).exit();
    }
    let bed = Bed::boot(5, 3);
    let program = env::current_exe().unwrap();
    let status = bed::lan(&program, env::args_os().skip(1)).env("INSIDE", "1").status().unwrap();
    drop(bed);
    exit(status.code().unwrap_or(1));
}
