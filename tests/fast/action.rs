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

#[test]
fn secrets_exist_only_while_the_job_runs() {
    for end in ["true", "kill -KILL 0"] {
        run_job_with_secrets(end);
    }
}

/// Runs a job whose etcdplan prints the secrets that it can see, and then runs the command `end`.
fn run_job_with_secrets(end: &str) {
    let folder = tempfile::tempdir().unwrap();
    let script = r#"mkdir .secrets bin && echo private >.secrets/ca.key
        export ETCDPLAN_CI_SECRET_FILES=$(tar -cz .secrets | base64) && rm -r .secrets
        ssh-keygen -q -t ed25519 -N '' -C the-key -f key
        export ETCDPLAN_CI_SSH_KEY=$(sed 's/$/\r/' key) && rm key
        echo '{ cat .secrets/ca.key; ssh-add -l; env | grep -c "_KEY=\|_SECRET_FILES="; } >seen' >bin/etcdplan
        echo 'echo "$SSH_AUTH_SOCK" >socket;' "$1" >>bin/etcdplan
        chmod +x bin/etcdplan
        TMPDIR=$PWD GITLAB_CI=1 CI_PIPELINE_ID=1 CI_JOB_URL=u CI_COMMIT_SHA=c ETCDPLAN_CI_FILES=a.yaml PATH=$PWD/bin:$PATH setsid -w "$0" drift >&2
        while SSH_AUTH_SOCK=$(cat socket) ssh-add -l &>/dev/null || [ -d etcdplan.* ]; do
            [ $SECONDS -lt 60 ] && sleep 0.1 || exit
        done
        cat seen
        ls -A | grep -v ^ssh- | xargs"#;
    let mut bash = Command::new("bash");
    bash.env_clear().env("PATH", "/usr/bin:/bin").current_dir(&folder);
    let output = bash
        .args(["-c", script, concat!(env!("CARGO_MANIFEST_DIR"), "/action/run"), end])
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(
        printed.starts_with("private\n") && printed.contains("the-key (ED25519)\n0\n"),
        "{output:?}"
    );
    assert!(printed.ends_with("\nbin key.pub seen socket\n"), "{output:?}");
}
