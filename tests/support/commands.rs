//! Runs child processes without letting them write to the terminal.

use std::process::Command;

/// Runs a command to its end, and panics with its output if it fails.
///
/// The test harness does not capture what a child prints, so `Command::status` would clutter a passing run.
/// A process that the command leaves in the background must redirect its output, or this waits for it.
#[track_caller]
pub fn assert_succeeds(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(
        output.status.success(),
        "{command:?}: {}\n{}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
}
