//! `docs/tasks/kubernetes.md` on a real control plane. The script `kubernetes-page` runs the commands of that page.

use std::env;
use std::process::Command;

use crate::layouts::Layout;
use crate::operator;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/machines/kubernetes-page");

pub(crate) fn restore(_: &Layout) {
    follow("restore");
}

/// The parts that `PARTS` names, or else all of them.
pub(crate) fn page(_: &Layout) {
    follow(&env::var("PARTS").unwrap_or_default());
}

fn follow(parts: &str) {
    operator::install();
    assert!(Command::new(SCRIPT).args(parts.split_whitespace()).status().unwrap().success());
}
