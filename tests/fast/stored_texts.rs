//! Texts that are hashed into change ids, or read back from comments, keep their meaning. Open pull requests hold
//! both, so never update an id or a comment here.
//!
//! The plans in `tests/released` pin all other effects of a change id: see `released.rs`.

use std::fs;
use std::path::Path;

use etcdplan::internal::{Plan, PullRequestComment, RolloutStop};
use serde_json::json;

use crate::{released, sessions};

/// A topology file whose only member does not answer.
pub(crate) const UNREACHABLE_CLUSTER: &str = "apiVersion: etcdplan/v1
cluster: { name: one }
members:
  - { name: m1, peerURLs: [http://127.0.0.1:2], clientURLs: [http://127.0.0.1:1] }
";

/// The start of a comment that lists one cluster.
const REVIEW: &str = "<!-- etcdplan:review name=n -->\n<!-- etcdplan:v1 file=one.yaml -->\n";

/// Stands in for the action's script, on a forge with one merged pull request.
const FORGE: &str = r#"printf %s "$ETCDPLAN_CI_TOKEN" >token
head=$(git rev-parse HEAD)
case $1 in
git) "$@" ;;
fetch) echo "$head" ;;
merges) printf '{"number": 1, "commit": "%s", "result": "%s", "time": "2026-01-02T00:00:00Z"}' "$head" "$head" ;;
comments) cat comment.json ;;
write) cat >written.json ;;
esac
"#;

#[test]
fn a_lower_quota_for_a_new_member_keeps_its_change_id() {
    let (desk, release) = (tempfile::tempdir().unwrap(), Path::new("tests/released/2985948c"));
    let grow = fs::read_to_string(release.join("topologies/grow.yaml")).unwrap();
    let quota = r#"host: { env: { ETCD_QUOTA_BACKEND_BYTES: "1000000000" } }"#;
    fs::write(desk.path().join("grow.yaml"), grow.replace("/v1", "/v2") + quota).unwrap();
    fs::copy(release.join("recordings/healthy.json"), desk.path().join("live.json")).unwrap();

    let output =
        sessions::run(desk.path(), "etcdplan plan -f grow.yaml --live live.json --format json");
    assert!(output.contains(r#""changeID": "51a698e92dac1eed8779ff80dab8204e""#), "{output}");
}

/// Both ids were computed by an earlier release.
#[test]
fn lost_members_api_servers_and_restored_settings_keep_their_change_id() {
    let api_servers =
        json!({ "infra0": { "manifests": [], "etcdServers": [], "address": "127.0.0.1:6443" } });
    let mut plan = released::json("tests/released/60abddbd/plans/restart-outage.json");
    plan["confirmLost"] = json!(["infra1"]);
    plan["requires"]["apiServers"] = api_servers.clone();
    plan["requires"]["startApiServers"] = api_servers;
    plan["requires"]["syncSettings"] = json!({
        "given": { "892caafaea15ef98": { "ETCD_MAX_SNAPSHOTS": "9" } },
        "originals": { "892caafaea15ef98": { "ETCD_MAX_SNAPSHOTS": "7" } },
    });
    plan["planID"] = json!("84168f366cb796c7");
    plan["changeID"] = json!("f4d6c9502f42e1af6143763bb749ea3f");

    let plan = Plan::from_json(&plan.to_string()).unwrap();
    assert_eq!(plan.clone().with_change_id(), plan);
}

#[test]
fn a_handover_in_a_comment_before_0_5_is_not_a_stop() {
    let stops = |text| old_failure(text).stops(None, "13");
    assert_eq!(stops("`one.yaml`: a newer commit has changed it").len(), 0);
    assert_eq!(stops("`one.yaml`: a hook failed"), [RolloutStop::Undated]);
}

#[test]
fn the_cluster_after_which_0_3_stopped_is_not_done() {
    assert!(!old_failure("**Stopped after** `one.yaml`").review(1).is_done);
    assert!(old_failure("**Stopped at** `two.yaml`").review(1).is_done);
}

#[test]
fn a_rerun_keeps_the_warnings_of_an_earlier_attempt() {
    let desk = tempfile::tempdir().unwrap();
    let comment = rerun_apply_job(desk.path());
    assert!(comment.contains("> - Warning for `one.yaml`: its disk is slow"), "{comment}");
    // A new warning has the same form, so that the next attempt finds it.
    assert!(comment.contains("> - Warning for `one.yaml`: no member"), "{comment}");
}

#[test]
fn a_job_removes_the_warning_that_its_cluster_was_left_out() {
    let desk = tempfile::tempdir().unwrap();
    let comment = rerun_apply_job(desk.path());
    assert!(comment.contains("> [!NOTE]\n> Applied elsewhere."), "{comment}");
    assert!(!comment.contains("Reviewed, but not done"), "{comment}");
}

/// Re-runs an `apply` job whose comment has two earlier results, and returns the comment that it writes.
/// The token that the action's script receives is saved in the file `token`.
pub(crate) fn rerun_apply_job(folder: &Path) -> String {
    let results = "\
<!-- etcdplan:result files=own state=failed run=12 stopped=12 applied=1 stop=none -->
> - Warning for `one.yaml`: its disk is slow
<!-- etcdplan:result files=other state=applied run=11 stopped= stop=none -->
> [!WARNING]
> Applied elsewhere.
> - Reviewed, but not done, and not among the files of this job: `one.yaml`
";
    let (body, time) = (format!("{REVIEW}{results}"), "2026-01-01T00:00:00Z");
    let comment =
        json!({ "id": 1, "body": body, "author": "bot", "created": time, "updated": time });
    fs::write(folder.join("comment.json"), comment.to_string()).unwrap();
    fs::write(folder.join("job.json"), crate::ci_job::on_branch().to_string()).unwrap();
    fs::write(folder.join("forge"), FORGE).unwrap();
    fs::write(folder.join("one.yaml"), UNREACHABLE_CLUSTER).unwrap();

    let script = "git init -q && git add one.yaml &&
        git -c user.name=ops -c user.email=ops@example.invalid commit -qm one &&
        etcdplan ci apply -f one.yaml <job.json";
    let output = sessions::run(folder, script);
    assert!(output.ends_with("exit code 0\n\n"), "{output}");

    released::json(folder.join("written.json"))["body"].as_str().unwrap().to_owned()
}

/// A comment in which etcdplan 0.3 reports a failed job with this text.
fn old_failure(text: &str) -> PullRequestComment {
    let marker = "<!-- etcdplan:result files=own state=failed run=12 down= applied=1 -->";
    PullRequestComment::parse(&format!("{REVIEW}{marker}\n> - {text}\n")).unwrap()
}
