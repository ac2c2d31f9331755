//! What a user is told about reporting a bug. `../live/debug_log.rs` has the content of the log.

use std::env;
use std::path::Path;
use std::process::Command;

use crate::sessions::run;

#[test]
fn the_log_has_one_level() {
    let with = |value| run(Path::new("."), &format!("ETCDPLAN_LOG={value} etcdplan explain E0001"));
    let (on, off, wrong) = (with("debug"), with(""), with("trace"));
    assert!(on.contains(concat!(" DEBUG etcdplan ", env!("CARGO_PKG_VERSION"))), "{on}");
    assert!(!off.contains("2>") && off.ends_with("exit code 0\n\n"), "{off}");
    assert!(wrong.contains("invalid value `trace` for `ETCDPLAN_LOG`"), "{wrong}");
    assert!(wrong.ends_with("exit code 64\n\n"), "{wrong}");
}

/// No input is known to cause a panic. So this test starts itself once more, and panics after the program has run.
#[test]
fn a_panic_says_how_to_report_it() {
    if env::var_os("ETCDPLAN_TEST_PANIC").is_some() {
        let _ = etcdplan::main();
        panic!("the cause");
    }
    let mut again = Command::new(env::current_exe().unwrap());
    again.args(["a_panic_says_how", "--nocapture"]).env("ETCDPLAN_TEST_PANIC", "1");
    let stderr = String::from_utf8(again.output().unwrap().stderr).unwrap();
    for part in ["the cause", env!("CARGO_PKG_VERSION"), "`ETCDPLAN_LOG=debug`"] {
        assert!(stderr.contains(part), "{stderr}");
    }
}
