//! The verdicts of `doctor` on the evidence that `drivers/game_day.rs` has recorded on broken hosts.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;

use etcdplan::internal::{HostEvidence, TopologyFile, load};
use serde_json::{Value, json};

use crate::shared::diagnosis::{host_findings, host_problems};

fn recorded(name: &str) -> Value {
    serde_json::from_slice(&fs::read(format!("tests/fast/outages/{name}.json")).unwrap()).unwrap()
}

fn problems(recorded: &Value) -> String {
    let (evidence, file) = with_file(recorded);
    host_problems(&evidence, &file).iter().map(|problem| format!("{problem}\n")).collect()
}

fn with_file(recorded: &Value) -> (HostEvidence, TopologyFile) {
    let members = (1..=3).map(|n| {
        let url = |port| [format!("https://10.77.0.1{n}:{port}")];
        json!({ "name": format!("h{n}"), "peerURLs": url(2380), "clientURLs": url(2379) })
    });
    let file = json!({
        "apiVersion": "etcdplan/v1",
        "cluster": { "name": "bed", "id": recorded["clusterID"] },
        "driver": { "kind": "ssh" },
        "members": members.collect::<Vec<_>>(),
    });
    let topology = load("bed.yaml", file.to_string().as_bytes()).unwrap().topology;
    let evidence = serde_json::from_value(recorded["evidence"].clone()).unwrap();
    (evidence, topology.into())
}

/// The evidence of one incident, with the host of a member as it was in another.
fn mixed(incident: &str, host: usize, other: &str) -> Value {
    let (mut first, other) = (recorded(incident), recorded(other));
    let owner = first["evidence"]["reports"][host - 1]["facts"]["data"]["owner"].clone();
    let (report, broken) =
        (&mut first["evidence"]["reports"][host - 1], &other["evidence"]["reports"][1]);
    report["lastStart"] = broken["lastStart"].clone();
    report["facts"]["data"] = broken["facts"]["data"].clone();
    if !report["facts"]["data"]["owner"].is_null() {
        report["facts"]["data"]["owner"] = owner;
    }
    first
}

#[test]
fn each_incident_has_its_cause_and_one_remedy() {
    let files = fs::read_dir("tests/fast/outages").unwrap().map(|file| file.unwrap().path());
    let names: BTreeSet<_> =
        files.map(|path| path.file_stem().unwrap().to_str().unwrap().to_owned()).collect();
    let mut told = String::new();
    for name in names {
        writeln!(told, "# {name}\n{}", problems(&recorded(&name))).unwrap();
    }
    crate::compare("outages.txt", include_str!("outages.txt"), &told);
}

#[test]
fn a_member_without_its_data_is_replaced_after_the_others_have_started() {
    let told = problems(&mixed("debian.all-stopped", 2, "debian.deleted-data"));
    let start = told.find("`etcdplan apply -f FILE --restart h1 --restart h3`").unwrap();
    let replacement =
        told.find("once the quorum is back: `etcdplan apply -f FILE --replace h2`").unwrap();
    assert!(start < replacement && !told.contains("recover"), "{told}");
}

#[test]
fn only_a_majority_without_data_leads_to_a_recovery() {
    let mut evidence = mixed("debian.all-stopped", 2, "debian.deleted-data");
    evidence["evidence"]["reports"][2]["lastStart"]["isDatabaseDamaged"] = true.into();
    let told = problems(&evidence);
    // `recover` refuses `--lost` for a member whose disk still has a log.
    assert!(told.contains("`etcdplan recover -f FILE`") && !told.contains("--lost"), "{told}");
    assert!(!told.contains("--restart") && !told.contains("--replace"), "{told}");
}

/// The file still has the id from before a recovery, which h2 has slept through.
#[test]
fn a_member_whose_peers_have_another_cluster_id_is_never_started() {
    let mut evidence = recorded("debian.all-stopped");
    for host in [0, 2] {
        evidence["evidence"]["reports"][host]["facts"]["data"]["owner"]["cluster"] =
            "00000000000000aa".into();
    }
    let told = problems(&evidence);
    let (first_way, _) = told.split_once("or, to keep the data of h2").unwrap();
    assert!(first_way.contains("--restart h1 --restart h3`"), "{told}");
    assert!(!told.contains("--restart h2"), "{told}");
}

#[test]
fn a_host_with_another_address_is_not_told_to_listen_there() {
    let mut evidence = recorded("debian.stopped");
    evidence["evidence"]["reports"][1]["facts"]["machine"]["addresses"] =
        json!({ "eth0": ["10.77.0.22"] });
    let told = problems(&evidence);
    assert!(told.contains("its old address back") && !told.contains("listenPeerURLs"), "{told}");
}

#[test]
fn a_new_subnet_is_guessed_from_the_hosts_own_interfaces() {
    let mut evidence = recorded("debian.all-stopped");
    for n in 1..=3 {
        evidence["evidence"]["reports"][n - 1]["facts"]["machine"]["addresses"] =
            json!({ "eth0": [format!("10.88.0.1{n}")], "kube-ipvs0": ["10.77.0.100"] });
    }
    let told = problems(&evidence);
    assert!(told.contains("`10.77.0.12`; its new address seems to be `10.88.0.12`"), "{told}");
}

/// ssh reaches these hosts over a management network, whose addresses could pass for new ones.
#[test]
fn settings_copied_from_a_peer_are_not_a_new_subnet() {
    let mut evidence = recorded("debian.all-stopped");
    let reports = &mut evidence["evidence"]["reports"];
    for host in [1, 2] {
        let management = format!("192.168.0.{host}");
        reports[host]["facts"]["stored"] = reports[0]["facts"]["stored"].clone();
        reports[host]["facts"]["machine"]["addresses"]["eth1"] = json!([management]);
        reports[host]["host"] = management.into();
    }
    let told = problems(&evidence);
    assert!(told.contains("the host's own address") && !told.contains("new address"), "{told}");
}

#[test]
fn a_running_member_without_its_data_is_not_told_to_free_its_ports() {
    let mut evidence = recorded("debian.stopped");
    let facts = &mut evidence["evidence"]["reports"][0]["facts"];
    (facts["process"], facts["data"]["owner"]) = (Value::Null, Value::Null);
    facts["data"]["state"] = "empty".into();
    let told = problems(&evidence);
    assert!(told.contains("`--replace h1`") && !told.contains("listens on port"), "{told}");
}

#[test]
fn a_peer_port_is_open_unless_it_demands_a_name_or_has_its_own_ca() {
    let told = |name: &str, value: Value| {
        let mut evidence = recorded("debian.next-start");
        let reports = evidence["evidence"]["reports"].as_array_mut().unwrap();
        let mut facts = reports[0]["facts"].clone();
        let settings = facts["process"]["settings"].as_object_mut().unwrap();
        if value.is_null() {
            settings.remove(name)
        } else {
            settings.insert(name.to_owned(), value)
        };
        facts["readiness"]["files"]["/peers.crt"] =
            facts["readiness"]["files"]["/etc/etcd/ca.crt"].clone();
        facts["readiness"]["files"]["/peers.crt"]["certificate"]["subject"] =
            json!({ "name": "CN=peers" });
        reports[0]["facts"] = facts;
        for other in &mut reports[1..] {
            other["facts"]["process"]["settings"]["ETCD_PEER_CERT_ALLOWED_CN"] = "etcd".into();
        }
        let (evidence, file) = with_file(&evidence);
        let found = host_findings(&evidence, &file, None).into_iter().find(|it| it.code == "W0745");
        found.map_or_default(|it| it.message.as_str().to_owned())
    };
    assert!(told("GOGC", json!("50")).ends_with("h1 accepts the certificates of clients"));
    assert!(told("ETCD_PEER_TRUSTED_CA_FILE", Value::Null).ends_with("without a certificate"));
    assert!(
        told("ETCD_LISTEN_PEER_URLS", json!("http://10.77.0.11:2380"))
            .ends_with("without a certificate")
    );
    assert_eq!(told("ETCD_PEER_CERT_ALLOWED_CN", json!("etcd")), "");
    assert_eq!(told("ETCD_PEER_CERT_ALLOWED_HOSTNAME", json!("member.etcdplan.invalid")), "");
    assert_eq!(told("ETCD_PEER_TRUSTED_CA_FILE", json!("/peers.crt")), "");
}

#[test]
fn a_client_port_is_closed_only_if_others_are_open() {
    for (other, is_told) in [("connected", true), ("timed out", false)] {
        let mut evidence = recorded("debian.stopped");
        let how = if is_told { json!(other) } else { json!({ "failed": other }) };
        for report in evidence["evidence"]["reports"].as_array_mut().unwrap() {
            let reach = &mut report["facts"]["readiness"]["reach"];
            reach["10.77.0.13:2379"] = json!({ "failed": "timed out" });
            reach["10.77.0.11:2379"] = how.clone();
        }
        assert_eq!(problems(&evidence).contains("W0733: h3 is running"), is_told);
    }
}

#[test]
fn a_wrong_address_is_corrected_on_the_host() {
    let mut evidence = recorded("debian.stopped");
    let settings = &mut evidence["evidence"]["reports"][1]["facts"]["stored"]["settings"];
    settings["ETCD_LISTEN_PEER_URLS"]["value"] = "https://10.77.0.21:2380".into();
    let told = problems(&evidence);
    assert!(told.contains("the host's own address") && !told.contains("listenPeerURLs"), "{told}");
}

#[test]
fn a_listener_without_tls_is_named() {
    let mut evidence = recorded("debian.listens-elsewhere");
    let settings = &mut evidence["evidence"]["reports"][1]["facts"]["process"]["settings"];
    settings["ETCD_LISTEN_PEER_URLS"] = "http://10.77.0.12:2380".into();
    let told = problems(&evidence);
    assert!(told.contains("write `https` in that URL"), "{told}");
}

#[test]
fn a_missing_listener_is_named_before_a_peer_that_refuses_connections() {
    let mut evidence = recorded("debian.listens-elsewhere");
    let reach = &mut evidence["evidence"]["reports"][1]["facts"]["readiness"]["reach"];
    reach["10.77.0.11:2380"] = "refused".into();
    let told = problems(&evidence);
    assert!(told.contains("etcd does not listen on") && !told.contains("firewall"), "{told}");
}

#[test]
fn an_etcd_that_is_too_old_gives_way_to_that_of_its_peers() {
    let mut evidence = recorded("debian.failing-wrapper");
    let report = &mut evidence["evidence"]["reports"][1];
    report["facts"]["readiness"]["version"] = "3.6.16".into();
    report["lastStart"]["log"]["messages"] = json!(["cluster cannot be downgraded"]);
    let told = problems(&evidence);
    assert!(told.contains("3.6.16 is installed") && told.contains("install etcd 3.7.3"), "{told}");
}

/// Without a quorum, h2 is the only peer of h1 that runs.
#[test]
fn a_peer_that_has_lost_its_settings_proves_nothing_about_certificates() {
    let mut evidence = mixed("debian.no-settings", 3, "debian.stopped");
    evidence["evidence"]["live"] = Value::Null;
    evidence["evidence"]["reports"][2]["facts"]["process"] = Value::Null;
    let told = problems(&evidence);
    assert!(told.contains("lost the settings of h2") && !told.contains("certificate"), "{told}");
}

#[test]
fn hosts_that_are_off_are_lost_only_if_the_operator_says_so() {
    let switch_off = |evidence: &mut Value, host: usize| {
        let report = evidence["evidence"]["reports"][host - 1].as_object_mut().unwrap();
        report.retain(|name, _| !["facts", "lastStart"].contains(&name.as_str()));
        let failure = json!({ "severity": "error", "code": "E0511", "message": "no route" });
        report.insert("failure".to_owned(), failure);
    };
    let mut one = recorded("debian.stopped");
    switch_off(&mut one, 2);
    assert!(problems(&one).contains("power on the host of h2; if it is gone permanently"));

    let mut two = recorded("debian.all-stopped");
    (2..=3).for_each(|host| switch_off(&mut two, host));
    let told = problems(&two);
    let recovery =
        "lost them permanently, recover the cluster: `etcdplan apply -f FILE --lost h2 --lost h3`";
    assert!(told.contains(recovery) && !told.contains("--restart"), "{told}");
}

#[test]
fn all_obstacles_of_a_member_are_shown_at_once() {
    let (mut evidence, other) = (recorded("debian.typo"), recorded("debian.owned-by-root"));
    let readiness = &other["evidence"]["reports"][1]["facts"]["readiness"];
    evidence["evidence"]["reports"][1]["facts"]["readiness"]["foreignFile"] =
        readiness["foreignFile"].clone();
    let told = problems(&evidence);
    let [setting, owner, start] =
        ["`8000000000`", "sudo chown", "--restart h2"].map(|words| told.find(words).expect(&told));
    assert!(setting.max(owner) < start, "{told}");
}

#[test]
fn a_replacement_that_would_be_refused_gives_way_to_its_obstacle() {
    let mut evidence = recorded("debian.deleted-data");
    evidence["evidence"]["live"]["disturbances"] = json!({ "NOSPACE": "h1" });
    let told = problems(&evidence);
    assert!(told.contains("`apply --replace h2` is refused: "), "{told}");
    assert!(told.contains("FILE --free-space`") && !told.contains("FILE --replace h2`"), "{told}");
}

#[test]
fn an_unknown_cause_has_the_last_errors_and_those_of_the_peers() {
    let mut evidence = recorded("debian.failing-wrapper");
    let reports = &mut evidence["evidence"]["reports"];
    reports[1]["lastStart"]["log"]["earlier"] = json!(["the vault is sealed"]);
    let complaint = |text, about| json!({ "text": text, "about": [about], "times": 1 });
    reports[0]["lastStart"]["log"]["complaints"] =
        json!([complaint("about h2", "10.77.0.12"), complaint("about h3", "10.77.0.13")]);
    let told = problems(&evidence);
    assert!(told.contains("before that: the vault is sealed"), "{told}");
    assert!(told.contains("h1 has logged: about h2") && !told.contains("about h3"), "{told}");
}

#[test]
fn a_start_removes_no_member_that_the_file_lacks() {
    let mut evidence = recorded("debian.stopped");
    let members = evidence["evidence"]["live"]["members"].as_array_mut().unwrap();
    let serving = members.iter().find(|member| member["name"] == "h1").unwrap().to_string();
    let mut fourth: Value = serde_json::from_str(&serving.replace("0.11:", "0.14:")).unwrap();
    (fourth["id"], fourth["name"]) = ("00000000000000f4".into(), "h4".into());
    members.push(fourth);
    let told = problems(&evidence);
    let [entry, start] =
        ["- { name: \"h4\"", "--restart h2"].map(|words| told.find(words).expect(&told));
    assert!(entry < start && !told.contains("also applies"), "{told}");
}

/// A restore without flags lists its member at that URL.
#[test]
fn a_member_that_is_listed_at_localhost_keeps_its_tls() {
    let mut evidence = recorded("debian.listens-elsewhere");
    let members = evidence["evidence"]["live"]["members"].as_array_mut().unwrap();
    members.iter_mut().find(|member| member["name"] == "h2").unwrap()["peerURLs"] =
        json!(["http://localhost:2380"]);
    let told = problems(&evidence);
    assert!(told.contains("the peer URL `https://10.77.0.12:2380`"), "{told}");
    assert!(!told.contains("write `http` "), "{told}");
}

#[test]
fn members_of_another_cluster_need_no_entry() {
    for (incident, stop) in [("static-pods.typo", "sudo mv /"), ("debian.stopped", "disable --now")]
    {
        let mut evidence = recorded(incident);
        evidence["evidence"]["reports"][0]["lastStart"]["callers"] =
            json!({ "foreign": [["aa", "b1"]], "connected": ["10.77.0.13", "10.77.0.19"] });
        let told = problems(&evidence);
        assert!(told.contains("runs on `10.77.0.19`\n") && told.contains(stop), "{told}");
        // A host that was read is reported once.
        evidence["evidence"]["reports"][1]["facts"]["data"]["owner"] =
            json!({ "cluster": "aa", "member": "b1" });
        assert!(!problems(&evidence).contains("W0790"));
    }
}

#[test]
fn an_old_copy_of_the_same_history_is_no_problem() {
    let mut evidence = recorded("debian.data-dir-changed");
    for report in evidence["evidence"]["reports"].as_array_mut().unwrap() {
        report["lastStart"]["unusedData"][0]["hasOtherHistory"] = false.into();
    }
    assert_eq!(problems(&evidence), "");
}

#[test]
fn a_start_timeout_matters_for_a_reboot_and_hides_no_other_cause() {
    let with_timeout = |incident, host: usize| {
        let mut evidence = recorded(incident);
        evidence["evidence"]["reports"][host - 1]["lastStart"]["exceededTimeout"] = "90s".into();
        problems(&evidence)
    };
    let serving = with_timeout("debian.stopped", 1);
    assert!(serving.contains("a reboot, because of systemd's start timeout"), "{serving}");
    for incident in ["debian.firewall", "debian.typo", "debian.damaged-log"] {
        assert_eq!(with_timeout(incident, 2), problems(&recorded(incident)));
    }
}

#[test]
fn a_crash_loop_is_reported_whether_its_member_is_up_or_down() {
    let looping = |incident, host: usize| {
        let mut evidence = recorded(incident);
        let crashes = [12, 5].map(|ago| json!({ "secondsAgo": ago, "exit": { "signal": 9 } }));
        evidence["evidence"]["reports"][host - 1]["facts"]["crashHistory"] =
            json!({ "crashes": crashes });
        problems(&evidence)
    };
    assert!(looping("debian.killed", 1).contains("W0744: h1 is in a crash loop"));
    assert!(looping("debian.killed", 2).contains("W0744: h2 is in a crash loop"));

    let explained = looping("debian.no-memory", 2);
    assert!(explained.contains("crash loop: 2 unexpected exits"), "{explained}");
    assert!(!explained.contains("W0744"), "{explained}");
}

fn assert_in_order<const N: usize>(told: &str, steps: [&str; N]) {
    assert!(steps.map(|words| told.find(words).expect(told)).is_sorted(), "{told}");
}

/// Takes the unit and the binary off a host.
fn uninstall(evidence: &mut Value, host: usize) {
    let facts = &mut evidence["evidence"]["reports"][host - 1]["facts"];
    (facts["supervisor"], facts["stored"]) = ("unknown".into(), Value::Null);
    facts["readiness"]["version"] = Value::Null;
}

#[test]
fn a_reinstalled_host_is_checked_for_mounts_set_up_and_replaced() {
    for is_guess in [false, true] {
        let mut evidence = recorded("debian.stopped");
        uninstall(&mut evidence, 2);
        evidence["evidence"]["reports"][1]["facts"]["data"] =
            json!({ "path": "/var/lib/etcd", "realPath": "/var/lib/etcd", "isGuess": is_guess });
        let told = problems(&evidence);
        assert_in_order(&told, ["its disk is mounted", "install etcd", "FILE --replace h2`"]);
        for wrong in ["--restart", "was stopped", "host.dataDir"] {
            assert!(!told.contains(wrong), "{told}");
        }
    }
}

#[test]
fn a_pod_without_manifest_and_data_is_replaced() {
    let mut evidence = recorded("static-pods.no-manifest");
    let data = &mut evidence["evidence"]["reports"][1]["facts"]["data"];
    (data["state"], data["owner"]) = ("empty".into(), Value::Null);
    let told = problems(&evidence);
    assert_in_order(&told, ["its disk is mounted", "--replace h2`"]);
    assert!(!told.contains("manifest back"), "{told}");
}

#[test]
fn a_host_that_answers_is_not_told_to_power_on() {
    let verify = "verify the new key: on the host's console, compare it with `cat /etc/ssh/*.pub | ssh-keygen -lf -`";
    let failures =
        [(verify, "ssh host key has changed"), ("log in as root", "host cannot be read")];
    for (help, headline) in failures {
        for incident in ["debian.stopped", "debian.all-stopped"] {
            let mut evidence = recorded(incident);
            if incident == "debian.all-stopped" {
                evidence["evidence"]["reports"][2]["lastStart"]["isDatabaseDamaged"] = true.into();
            }
            let report = evidence["evidence"]["reports"][1].as_object_mut().unwrap();
            report.retain(|name, _| !["facts", "lastStart"].contains(&name.as_str()));
            let failure = json!({ "severity": "error", "code": "E0510", "message": "no login", "help": [help] });
            report.insert("failure".to_owned(), failure);
            let told = problems(&evidence);
            assert_in_order(&told, [headline, help, "then run this command again"]);
            assert!(!told.contains("power"), "{told}");
        }
    }
}

#[test]
fn hosts_that_the_quorum_needs_are_repaired_or_retired() {
    let mut evidence = recorded("debian.all-stopped");
    uninstall(&mut evidence, 2);
    let told = problems(&evidence);
    assert_in_order(&told, ["install etcd", "or, if h2 is retired", "remove h2 from the cluster"]);
    assert!(!told.contains("--lost"), "{told}");

    evidence["evidence"]["reports"][2]["facts"]["supervisor"]["unit"]["isMasked"] = true.into();
    let told = problems(&evidence);
    let recovery = "`etcdplan apply -f FILE --lost h2 --lost h3`";
    let edit = "take the entries of h2 and h3 out of `members`\n";
    assert_in_order(
        &told,
        ["install etcd", "systemctl unmask", "a second cluster", edit, recovery],
    );
    assert!(!told.contains("is refused"), "{told}");

    uninstall(&mut evidence, 1);
    assert!(!problems(&evidence).contains("retired"));
}
