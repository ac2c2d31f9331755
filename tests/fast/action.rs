//! The parts of the action's scripts that need no forge.

use std::process::Command;

/// A job's image may run as a user who does not own the checkout.
#[test]
fn git_trusts_the_checkout_of_the_job() {
    for (forge, variable) in [("github", "GITHUB_WORKSPACE"), ("gitlab", "CI_PROJECT_DIR")] {
        let script = format!("source action/{forge}.sh; git config --get safe.directory");
        let mut bash = Command::new("bash");
        let output = bash.args(["-euc", &script]).env(variable, "/builds/ops").output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), "/builds/ops\n", "{output:?}");
    }
}
