//! Reports of tests that do not run. `tests/support/print-skips` sums them up at the end of `tests/run`.

use std::env;
use std::fs::File;
use std::io::{self, Write as _};
use std::panic::Location;
use std::process::Command;

use crate::Program;

/// Names the file that collects the reports. `tests/support/print-skips` describes its lines.
const REPORTS: &str = "ETCDPLAN_TEST_SKIPS";

/// Reports a test that this machine cannot run. That fails `tests/run --everything`.
pub fn report_skipped(test: &str, need: &str) {
    report("skipped", &format!("{test}, which needs {need}"), "this machine");
}

/// Whether shellcheck is installed. If it is not, reports that `test` is skipped.
pub fn has_shellcheck(test: &str) -> bool {
    let is_installed = Command::new("shellcheck").arg("--version").output().is_ok();
    if !is_installed {
        report_skipped(test, "shellcheck");
    }
    is_installed
}

impl Program {
    /// Those of [`Program::all`] that have what the calling test needs. The others are reported.
    #[track_caller]
    pub fn all_with(need: &str, has_it: impl Fn(&Self) -> bool) -> Vec<Self> {
        let mut programs = Vec::new();
        // A closure would hide the caller from `meets`.
        for program in Self::all() {
            if program.meets(need, &has_it) {
                programs.push(program);
            }
        }
        programs
    }

    /// Whether this version has what a part of the calling test needs. If not, that is reported. A need that no
    /// version meets fails `tests/run --everything`.
    #[track_caller]
    pub fn meets(&self, need: &str, has_it: impl Fn(&Self) -> bool) -> bool {
        let (caller, is_met) = (Location::caller(), has_it(self));
        let test = format!("{}:{}, which needs {need}", caller.file(), caller.line());
        report(if is_met { "met" } else { "unmet" }, &test, &self.version);
        is_met
    }
}

fn report(outcome: &str, test: &str, on: &str) {
    if let Some(path) = env::var_os(REPORTS) {
        // Tests run side by side, so each line is appended in one write.
        let mut file = File::options().create(true).append(true).open(path).unwrap();
        file.write_all(format!("{outcome}\t{test}\t{on}\n").as_bytes()).unwrap();
    } else if outcome != "met" {
        // The harness would hide the output of `eprintln!`, because the test passes.
        let line = format!("not run on {on}: {test}\n");
        io::stderr().write_all(line.as_bytes()).unwrap();
    }
}
