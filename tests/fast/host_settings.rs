//! `host.env` in plans that are made without a look at the hosts.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use crate::shared::notation::Notation as _;

const ASKED: &str = "host:
  env: { ETCD_QUOTA_BACKEND_BYTES: '8589934592', S3_PASSWORD: hunter2, PROXY: 'http://ops:hunter2@proxy:1' }
  vars: { vault_token: hunter2 }
";

/// A folder with `prod.yaml`, and `live.json` whose members have a quota of 2 GiB. Nothing listens there.
fn desk(more: &str) -> TempDir {
    let example = |name| fs::read_to_string(name).unwrap().replace("192.0.2.", "127.251.5.");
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
fn a_refresh_needs_a_recording_of_the_hosts_only_if_the_driver_can_make_one() {
    let told = run(&desk(ASKED), "etcdplan plan -f prod.yaml --refresh --live live.json; echo $?");
    assert!(told.contains("3 to change") && told.ends_with("\n0\n"), "{told}");
    let desk = desk("driver: { kind: ssh }\n");
    let told = run(&desk, "etcdplan plan -f prod.yaml --refresh --live live.json; echo $?");
    assert!(told.contains("observe -f prod.yaml --hosts") && told.ends_with("64\n"), "{told}");
}

#[test]
fn only_a_plan_that_withholds_a_value_needs_its_file() {
    let save = "etcdplan plan -f prod.yaml --live live.json --restart all -o plan.json >/dev/null 2>&1; cat plan.json";
    let apply = "etcdplan apply plan.json --yes --timeout 1s";
    let desk = desk(ASKED);
    let plan = run(&desk, save);
    assert!(plan.contains("withheldValues") && !plan.contains("hunter2"), "{plan}");
    // Only the slow digests depend on a secret, so no guess can be tried against the digest of the file.
    let other = run(&desk, &format!("sed -i s/hunter2/other/g prod.yaml; {save}"));
    let [plan, other] =
        [plan, other].map(|it| serde_json::from_str::<serde_json::Value>(&it).unwrap());
    assert_eq!((&plan["source"], &plan["topology"]), (&other["source"], &other["topology"]));
    assert!(run(&desk, &format!("mv prod.yaml away.yaml; {apply}")).contains("E0416"));
    assert!(!run(&desk, &format!("mv away.yaml prod.yaml; {apply}")).contains("E0416"));

    let desk = self::desk("host: { env: { GOGC: '50' } }\n");
    assert!(!run(&desk, save).contains("withheldValues"));
    assert!(run(&desk, &format!("rm prod.yaml; {apply}")).contains("Nothing was changed"));
}

/// The operator's program gets the listeners, and nothing shows etcdplan those of the host.
#[test]
fn a_host_name_opens_no_member_wider() {
    use etcdplan::internal::Job;
    use etcdplan::internal::Observation;
    use etcdplan::internal::Urls;

    use crate::shared::planning::{PlanOptions, build};

    // m3 has advertised the host `before`, and its entry has the host `after`.
    let planned = |driver: &str, m3: &str, [before, after]: [&str; 2], more: &str| {
        let file = format!(
            "apiVersion: etcdplan/v2\ncluster: {{ name: test }}\ndriver: {driver}\nmembers:\n\
             - {{ name: m1, peerURLs: ['http://10.0.0.1:2380'], clientURLs: ['http://10.0.0.1:2379'] }}\n\
             - {{ name: m2, peerURLs: ['http://10.0.0.2:2380'], clientURLs: ['http://10.0.0.2:2379'] }}\n\
             - {{ name: m3, peerURLs: ['http://10.0.0.3:2380'], clientURLs: ['http://{after}:2379'], {more} }}\n"
        );
        let topology = etcdplan::internal::load("test.yaml", file.as_bytes()).unwrap().topology;
        let mut live: Observation = format!("voters=(m1* m2 {m3})").notation();
        live.members[2].client_urls = Urls::observed(&[format!("http://{before}:2379")]);
        live.addresses.insert("known".to_owned(), ["10.0.0.3".to_owned()].into());

        let mut options = PlanOptions { allow_outage: true, ..PlanOptions::default() };
        options.requests.restart.extend(m3.starts_with("m3").then(|| "m3".into()));
        let plan = build(&topology, &live, &options);
        let codes = plan.findings.iter().map(|finding| &*finding.code);
        let codes: String = codes.filter(|it| ["E0351", "W0353", "W0551"].contains(it)).collect();
        if !plan.applyable {
            return codes;
        }

        let mut jobs = plan.steps.iter().filter_map(|step| Job::for_step(&plan, step, &live));
        let listeners = jobs.find_map(|job| job.settings().remove("ETCD_LISTEN_CLIENT_URLS"));
        format!("{} {codes}", listeners.unwrap())
    };

    let (exec, process) = ("{ kind: exec, exec: { start: [start] } }", "{ kind: process }");
    let everywhere = "host: { listenClientURLs: ['http://0.0.0.0:2379'] }";
    for (driver, m3, hosts, more, expected) in [
        (exec, "m3", ["10.0.0.3", "known"], "", "http://10.0.0.3:2379 W0353"),
        (exec, "m3", ["known", "known"], "", "E0351"),
        (exec, "m3", ["10.0.0.3", "unknown"], "", "E0351"),
        (exec, "m3", ["known", "known"], everywhere, "http://0.0.0.0:2379 "),
        (exec, "m3!", ["known", "known"], "", "http://10.0.0.3:2379 W0353"),
        (exec, "m3!", ["unknown", "unknown"], "", "E0351"),
        (exec, "m4!", ["10.0.0.4", "known"], "", "http://10.0.0.3:2379 W0353"),
        (exec, "m4!", ["10.0.0.4", "unknown"], "", "http://0.0.0.0:2379 W0551"),
        (process, "m3", ["known", "known"], "", "http://10.0.0.3:2379 "),
        (process, "m3", ["unknown", "unknown"], "", "E0351"),
    ] {
        assert_eq!(planned(driver, m3, hosts, more), expected, "{driver} {m3} {hosts:?}");
    }
}
