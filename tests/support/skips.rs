//! Reports of tests that do not run. `tests/run` prints them at its end.

use std::env;
use std::fs::File;
use std::io::{self, Write as _};
use std::panic::Location;
use std::process::Command;

use crate::Program;

/// Names the file that collects the reports.
const REPORTS: &str = "ETCDPLAN_TEST_SKIPS";

/// Reports a test that this machine cannot run. That fails CI and the sweep.
pub fn report_skipped(test: &str, need: &str) {
    report(&format!("skipped: {test}, which needs {need}"));
}

/// Whether a tool is installed. If it is not, reports that the calling test is skipped.
#[track_caller]
pub fn has_tool(name: &str) -> bool {
    let is_installed = Command::new(name).arg("--version").output().is_ok();
    if !is_installed {
        report_skipped(&caller(), name);
    }
    is_installed
}

impl Program {
    /// Those of [`Program::all`] that have what the calling test needs, or else the newest fetched version that has it.
    #[track_caller]
    pub fn all_with(need: &str, has_it: impl Fn(&Self) -> bool) -> Vec<Self> {
        let mut programs: Vec<_> = Self::all().into_iter().filter(&has_it).collect();
        if programs.is_empty() {
            programs.extend(Self::fetched(&[]).into_iter().rfind(has_it));
        }
        if programs.is_empty() {
            report_skipped(&caller(), need);
        }
        programs
    }

    /// Whether this version has what a part of the calling test needs. If not, that is reported.
    #[track_caller]
    pub fn meets(&self, need: &str, has_it: impl Fn(&Self) -> bool) -> bool {
        let is_met = has_it(self);
        if !is_met {
            let version = &self.version;
            report(&format!("not applicable to etcd {version}: {}, which needs {need}", caller()));
        }
        is_met
    }
}

#[track_caller]
fn caller() -> String {
    let caller = Location::caller();
    format!("{}:{}", caller.file(), caller.line())
}

fn report(line: &str) {
    // Tests run side by side, so each line is one write.
    let line = format!("{line}\n");
    if let Some(path) = env::var_os(REPORTS) {
        let mut file = File::options().create(true).append(true).open(path).unwrap();
        file.write_all(line.as_bytes()).unwrap();
    } else {
        // The harness would hide the output of `eprintln!`, because the test passes.
        io::stderr().write_all(line.as_bytes()).unwrap();
    }
}
