//! `show` lists the runs of this machine, and opens one by its plan's id.

use std::fs;

use etcdplan::internal::Finding;

use crate::plans::inputs;
use crate::sessions::run;

#[test]
fn the_runs_of_every_release_are_listed() {
    for release in fs::read_dir("tests/released").unwrap() {
        let Ok(journals) = release.unwrap().path().join("journals").canonicalize() else {
            continue;
        };
        let desk = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink(journals, desk.path().join("cluster")).unwrap();
        let told = run(desk.path(), "ETCDPLAN_STATE_DIR=. etcdplan show");
        assert!(told.contains("  done  ") && told.ends_with("exit code 0\n\n"), "{told}");
        assert!(!told.contains("  unknown  ") && !told.contains("2>"), "{told}");
    }
}

#[test]
fn a_restart_says_what_it_brought() {
    let desk = tempfile::tempdir().unwrap();
    let show =
        |words: &str| run(desk.path(), &format!("ETCDPLAN_STATE_DIR=. etcdplan show {words}"));
    assert!(show("").contains("No run is recorded") && show("abc").contains("E0449"));

    let mut inputs = inputs("voters=(m1*@3.5.32 m2@3.5.32 m3@3.5.30)", "m1 m2 m3");
    inputs.topology.cluster.version = "3.5.32".parse().ok();
    inputs.topology.members[2].host.env.insert("ETCD_MAX_WALS".into(), "9".into());
    inputs.topology.cluster.name = "prod-eu".into();
    inputs.recording.evidence.cluster_name = None;
    let plan = inputs.document();
    let begin =
        format!(r#""begin":["ada on desk (process 7)",{}]"#, serde_json::to_string(&plan).unwrap());
    let act = format!(r#""act":{}"#, serde_json::to_string(&plan.steps[0].action).unwrap());
    let stale = Finding::error("E0422", "the plan is stale");
    let refused = format!(r#""end":[{}]"#, serde_json::to_string(&stale).unwrap());
    let (end, but) = (r#""end":[]"#, r#""remark":"But it is down.","fallsShort":true"#);
    let lines =
        [begin.as_str(), &begin, &act, end, &begin, &refused, &begin, &act, end, but, &begin, end];
    let lines = lines.map(|fact| format!(r#"{{"at":"2026-11-24T11:55:47Z",{fact}}}"#));
    let (id, folder) = (&plan.plan_id, desk.path().join("1d"));
    fs::create_dir(&folder).unwrap();
    fs::write(folder.join(format!("{id}.jsonl")), lines.join("\n")).unwrap();
    fs::write(folder.join("torn.jsonl"), "{").unwrap();

    let restart = "restart m3 (ETCD_MAX_WALS=9, etcd 3.5.30 to 3.5.32)";
    let list = show("").split_whitespace().collect::<Vec<_>>().join(" ");
    for result in
        ["killed or running", "done", "no action", "no action: E0422", "final check failed"]
    {
        let line = format!("{id} ada on desk prod-eu {result} {restart}");
        assert!(list.contains(&line) && list.contains("torn.jsonl"), "{list}");
    }
    assert!(show(id.get(..4).unwrap()).contains(&format!("47Z  {restart}\n")));
}
