//! `host.env` in plans that are made without a look at the hosts.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

const ASKED: &str = "host:
  env: { ETCD_QUOTA_BACKEND_BYTES: '8589934592', S3_PASSWORD: hunter2, PROXY: 'http://ops:hunter2@proxy:1' }
  vars: { vault_token: hunter2 }
";

/// A folder with `prod.yaml`, and `live.json` whose members have a quota of 2 GiB. Nothing listens there.
fn desk(more: &str) -> TempDir {
    let example = |name| fs::read_to_string(name).unwrap().replace("10.0.4.", "127.251.5.");
    let mut live: serde_json::Value =
        serde_json::from_str(&example("examples/live/healthy.json")).unwrap();
    for member in live["members"].as_array_mut().unwrap() {
        member["quota"] = "2GiB".into();
    }
    let desk = tempfile::tempdir().unwrap();
    fs::write(desk.path().join("live.json"), live.to_string()).unwrap();
    let adopted = run(&desk, "etcdplan adopt --live live.json");
    fs::write(desk.path().join("prod.yaml"), format!("{adopted}{more}")).unwrap();
    desk
}

fn run(desk: &TempDir, commands: &str) -> String {
    let script = format!("exec 2>&1; etcdplan() {{ \"$0\" \"$@\"; }}; {commands}");
    let mut shell = Command::new("sh");
    shell.args(["-c", &script, env!("CARGO_BIN_EXE_etcdplan")]).env("XDG_STATE_HOME", desk.path());
    String::from_utf8(shell.current_dir(desk.path()).output().unwrap().stdout).unwrap()
}

#[test]
fn a_plan_that_leaves_the_file_out_warns_of_its_quota() {
    let plan = "etcdplan plan -f prod.yaml --live live.json";
    assert!(!run(&desk(""), plan).contains("Settings"));
    let desk = desk(ASKED);
    let told = run(&desk, &format!("{plan} --defragment all"));
    for words in ["W0344", "infra0 has 2.0 GiB, but the file says 8.0 GiB"] {
        assert!(told.contains(words), "{told}");
    }
    assert!(!run(&desk, plan).contains("W0344"));
}

#[test]
fn settings_are_synced_only_where_the_hosts_were_seen() {
    let told = run(&desk(ASKED), "etcdplan plan -f prod.yaml --sync-settings; echo $?");
    assert!(told.contains("E0519") && told.ends_with("3\n"), "{told}");
    let desk = desk("driver: { kind: ssh }\n");
    let told = run(&desk, "etcdplan plan -f prod.yaml --sync-settings --live live.json; echo $?");
    assert!(told.contains("observe -f prod.yaml --hosts") && told.ends_with("64\n"), "{told}");
}

#[test]
fn only_a_plan_that_withholds_a_value_needs_its_file() {
    let save = "etcdplan plan -f prod.yaml --live live.json --restart all -o plan.json >/dev/null; cat plan.json";
    let apply = "etcdplan apply plan.json --yes --timeout 1s";
    let desk = desk(ASKED);
    let plan = run(&desk, save);
    assert!(plan.contains("withheldValues") && !plan.contains("hunter2"), "{plan}");
    // Nothing in the plan depends on the secret, so no guess can be tried against it.
    assert_eq!(run(&desk, &format!("sed -i s/hunter2/other/g prod.yaml; {save}")), plan);
    assert!(run(&desk, &format!("mv prod.yaml away.yaml; {apply}")).contains("E0416"));
    assert!(!run(&desk, &format!("mv away.yaml prod.yaml; {apply}")).contains("E0416"));

    let desk = self::desk("host: { env: { GOGC: '50' } }\n");
    assert!(!run(&desk, save).contains("withheldValues"));
    assert!(run(&desk, &format!("rm prod.yaml; {apply}")).contains("Nothing was changed"));
}

/// The operator's program gets the listeners, and nothing shows etcdplan those of the host.
#[test]
fn a_host_name_opens_no_member_wider_without_a_warning() {
    use etcdplan::machines::Job;
    use etcdplan::plan::{PlanOptions, build};

    let planned = |host: &str, listeners: &str| {
        let file = format!(
            "apiVersion: etcdplan/v1\ncluster: {{ name: test }}\n\
             driver: {{ kind: exec, exec: {{ start: [start] }} }}\nmembers:\n\
             - {{ name: m1, peerURLs: ['http://10.0.0.1:2380'], clientURLs: ['http://{host}:2379'], {listeners} }}\n"
        );
        let topology = etcdplan::topology::load("test.yaml", file.as_bytes()).unwrap().topology;
        let mut live: etcdplan::observation::Observation = "voters=(m1*)".parse().unwrap();
        live.addresses.insert("m1.example".to_owned(), ["10.0.0.1".to_owned()].into());
        let plan =
            build(&topology, &live, &PlanOptions { allow_outage: true, ..PlanOptions::default() });
        let job = plan.steps.iter().find_map(|step| Job::new(&plan, step, &live)).unwrap();
        let is_warned = plan.findings.iter().any(|finding| finding.code == "W0551");
        (job.settings().remove("ETCD_LISTEN_CLIENT_URLS").unwrap(), is_warned)
    };
    assert_eq!(planned("m1.example", ""), ("http://10.0.0.1:2379".to_owned(), true));
    assert_eq!(planned("other.example", ""), ("http://0.0.0.0:2379".to_owned(), true));
    assert_eq!(planned("localhost", ""), ("http://localhost:2379".to_owned(), false));
    let own = "host: { listenClientURLs: ['http://10.0.0.1:2379'] }";
    assert_eq!(planned("other.example", own), ("http://10.0.0.1:2379".to_owned(), false));
}
