//! `etcdplan ci`, with a job description as the action writes it and a stand-in for the action's script.

use serde_json::{Value, json};

use crate::extends::write;
use crate::released;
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

#[test]
fn a_recording_from_the_future_is_not_used() {
    let (desk, mut job) = (desk(), in_pull_request());
    job["base"] = "HEAD".into();
    let mut recording = released::json(desk.path().join("live.json"));
    recording["file"] = "same.yaml".into();
    recording["observedAt"] = "TIME".into();
    write(&desk, "job.json", job.to_string());
    write(&desk, "line", recording.to_string());
    write(&desk, "forge", r#"case $1 in git) "$@" ;; recordings) echo 1; cat stored ;; esac"#);
    let commit = "git -c user.name=ops -c user.email=ops@example.invalid commit -qm one";
    run(desk.path(), &format!("git init -q && git add same.yaml && {commit}"));

    let plan = |time: &str| {
        let store = format!("sed s/TIME/$(date -u -d '{time}' +%FT%TZ)/ line >stored");
        run(desk.path(), &format!("{store}; etcdplan ci plan -f same.yaml <job.json"))
    };
    let skewed = plan("1 minute");
    assert!(skewed.contains("No changes.") && !skewed.contains("E0134"), "{skewed}");
    let future = plan("1 day");
    assert!(future.contains("is dated in the future") && future.contains("E0134"), "{future}");
}
