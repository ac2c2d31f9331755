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
mod interruptions;
mod stories;
mod supervisors;

use std::env;
use std::process::{Command, exit};
use std::sync::atomic::{AtomicUsize, Ordering};

use libtest_mimic::{Arguments, Trial};

use bed::Bed;

/// The number of stories that have passed. Each one builds on the previous one.
static DONE: AtomicUsize = AtomicUsize::new(0);

fn main() {
    let is_inside = env::var_os("INSIDE").is_some();
    let has_kubelet = cfg!(target_arch = "x86_64")
        && Command::new("micromamba").arg("--version").output().is_ok();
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
            .with_ignored_flag(*name == stories::WITH_KUBELET && !has_kubelet)
        });
        libtest_mimic::run(&arguments, trials.collect()).exit();
    }
    let bed = Bed::boot(5, 3);
    if has_kubelet {
        bed::static_pods(&["download"]);
    }
    let program = env::current_exe().unwrap();
    let status = bed::lan(&program, env::args_os().skip(1)).env("INSIDE", "1").status().unwrap();
    drop(bed);
    exit(status.code().unwrap_or(1));
}
