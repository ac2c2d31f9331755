//! `docs/tasks/kubernetes.md` on a real control plane. The script `kubernetes-page` runs the commands of that page.

use std::env;
use std::process::Command;

use crate::layouts::Layout;
use crate::operator;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/machines/kubernetes-page");

pub(crate) fn restore(_: &Layout) {
    operator::install();
    operator::upload_whole_program();
    follow("restore");
}

/// The parts that `PARTS` names, or else all of them.
pub(crate) fn page(_: &Layout) {
    operator::install();
    follow(&env::var("PARTS").unwrap_or_default());
}

fn follow(parts: &str) {
    let mut script = Command::new(SCRIPT);
    script.args(parts.split_whitespace()).envs(operator::environment());
    assert!(script.status().unwrap().success());
}
