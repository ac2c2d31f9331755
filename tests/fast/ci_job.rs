//! `etcdplan ci`, with a job description as the action writes it and a stand-in for the action's script.

use serde_json::{Value, json};

use crate::extends::write;
use crate::sessions::{desk, run};

/// Describes a job on the main branch. The job runs `SCRIPT forge CALL`, so `sh` reads the file `forge`.
pub(crate) fn on_branch() -> Value {
    json!({
        "script": "sh", "token": "planted", "work": ".", "account": "bot", "name": "n", "files": "own",
        "run": "12", "runUrl": "https://forge.invalid", "noun": "pull request", "sign": "#",
        "expectInput": "expect", "reactionsChangeTime": false, "branch": "main", "base": "",
        "requestCommit": "", "isMergeQueue": false, "isResume": false,
        "planFrom": "recording", "howToRecord": "run the `record` job",
    })
}

/// Describes a job for pull request 1.
pub(crate) fn in_pull_request() -> Value {
    let mut job = on_branch();
    job["request"] = 1.into();
    job["requestCommit"] = "c".into();
    job
}

#[test]
fn an_action_of_another_version_is_refused() {
    let (desk, mut job) = (desk(), on_branch());
    job.as_object_mut().unwrap().remove("planFrom");
    write(&desk, "job.json", job.to_string());

    let told = run(desk.path(), "etcdplan ci apply -f same.yaml <job.json");
    assert!(told.contains("use the same version of both"), "{told}");
    assert!(told.ends_with("exit code 64\n\n"), "{told}");
}
