//! `docs/tasks/production.md`, with real Patroni and Prometheus. `production-page` has the steps.

use std::path::PathBuf;
use std::process::Command;

use support::Program;

use crate::bed::{reinstall, succeed};
use crate::downgrades::pack;
use crate::layouts::Layout;
use crate::operator::{self, desk};

/// Only unpacks the package: installing it would start a server.
const PROMETHEUS: &str = "[ -e usr/bin/prometheus ] ||
    { apt-get -qq -o APT::Sandbox::User=root download prometheus && dpkg -x prometheus_*.deb .; }";

fn tools() -> PathBuf {
    PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("production-tools")
}

/// The hosts' network has no mirror, so this comes before the bed.
pub(crate) fn install() {
    succeed(Command::new("tests/support/patroni/install").arg("python3").arg(tools()));
    succeed(Command::new("sh").args(["-ec", PROMETHEUS]).current_dir(tools()));
}

pub(crate) fn page(_: &Layout) {
    (1..=5).for_each(reinstall);
    operator::install();
    pack(&Program::release("3.7."));

    let mut script =
        Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/machines/production-page"));
    script.env("TOOLS", tools()).env("PROGRAM", operator::program()).current_dir(desk());
    assert!(script.status().unwrap().success());
}
