//! What `doctor --hosts` says about hosts that differ from the file, or from their running processes.

use std::fs;

use etcdplan::internal::{SettingsBase, load};
use serde_json::{Value, json};

use crate::shared::diagnosis::host_findings;

const CA: &str = "/etc/etcd/ca.crt";
const QUOTA: &str = "ETCD_QUOTA_BACKEND_BYTES";

/// A recording of three healthy members, and the `host` section of their file.
struct Cluster {
    recorded: Value,
    host: Value,
    settings: Option<SettingsBase>,
}

impl Cluster {
    fn healthy() -> Self {
        let text = fs::read("tests/fast/outages/debian.data-dir-changed.json").unwrap();
        let mut recorded: Value = serde_json::from_slice(&text).unwrap();
        for report in recorded["evidence"]["reports"].as_array_mut().unwrap() {
            report["lastStart"]["unusedData"] = json!([]);
            report["facts"]["readiness"]["helperArchitecture"] = Value::Null;
        }
        Self { recorded, host: json!({}), settings: None }
    }

    fn on_all(mut self, edit: impl Fn(&mut Value)) -> Self {
        let reports = self.recorded["evidence"]["reports"].as_array_mut().unwrap();
        for report in reports {
            edit(&mut report["facts"]);
        }
        self
    }

    /// The CA file has changed, and the processes started this many seconds after the CA in it was issued.
    fn with_changed_ca(self, change: &str, seconds: i64) -> Self {
        self.on_all(|facts| {
            let issued = facts["readiness"]["files"][CA]["certificate"]["begins"].as_i64().unwrap();
            let changed = json!({ "change": change, "processStart": issued + seconds });
            facts["readiness"]["changedFiles"] = json!({ CA: changed });
        })
    }

    /// No member accepts a client that has the first host's certificate.
    fn rejecting(mut self) -> Self {
        let evidence = &mut self.recorded["evidence"];
        let files = &evidence["reports"][0]["facts"]["readiness"]["files"];
        let own = json!({ "own": files["/etc/etcd/server.crt"]["certificate"] });
        evidence["rejectedClient"] = own;
        evidence["live"] = Value::Null;
        self
    }

    /// Each finding, after its severity.
    fn told(&self) -> String {
        let members = (1..=3).map(|n| {
            let url = |port| [format!("https://10.77.0.1{n}:{port}")];
            json!({ "name": format!("h{n}"), "peerURLs": url(2380), "clientURLs": url(2379) })
        });
        let file = json!({
            "apiVersion": "etcdplan/v1",
            "cluster": { "name": "bed" },
            "driver": { "kind": "ssh" },
            "host": self.host,
            "members": members.collect::<Vec<_>>(),
        });
        let topology = load("bed.yaml", file.to_string().as_bytes()).unwrap().topology;
        let evidence = serde_json::from_value(self.recorded["evidence"].clone()).unwrap();
        let findings = host_findings(&evidence, &topology.clone().into(), self.settings.as_ref());
        findings.iter().map(|finding| format!("{:?} {finding}", finding.severity) + "\n").collect()
    }

    #[track_caller]
    fn tells(&self, expected: &str) {
        let told = self.told();
        assert!(told.contains(expected), "no `{expected}` in:\n{told}");
    }
}

#[test]
fn a_healthy_cluster_gets_only_the_note_on_its_peer_port() {
    let mut cluster = Cluster::healthy();
    cluster.host = json!({ "env": { QUOTA: "4294967296" } });
    let told = cluster.told();
    let heads: Vec<_> = told.lines().filter(|line| !line.starts_with(' ')).collect();
    assert_eq!(
        heads,
        ["Warning W0745: the peer port of h1, h2 and h3 accepts the certificates of clients"]
    );
    // As after `chown`.
    assert_eq!(cluster.with_changed_ca("inode", 60).told(), told);
}

#[test]
fn equal_differences_share_a_note() {
    let mut cluster = Cluster::healthy();
    cluster.host = json!({ "env": { QUOTA: "8000000000" } });
    cluster.tells("Warning W0515: the settings of h1, h2 and h3 differ from the file");

    let edited = Cluster::healthy().on_all(|facts| {
        facts["stored"]["settings"][QUOTA]["value"] = "8000000000".into();
        facts["supervisor"]["unit"]["needsReload"] = true.into();
    });
    edited.tells("Warning W0516: the settings of h1, h2 and h3 were changed after they started");
    edited.tells("its next start will use `8000000000`\n  `etcd.service` was edited");
}

#[test]
fn a_setting_that_the_file_has_dropped_is_a_difference() {
    let mut cluster = Cluster::healthy();
    let reports = cluster.recorded["evidence"]["reports"].as_array().unwrap();
    let id = reports[0]["memberID"].as_str().unwrap();
    let record = json!({ "given": { id: { QUOTA: "4294967296" } } });
    cluster.settings = Some(serde_json::from_value(record).unwrap());

    cluster.tells("Warning W0515: the settings of h1 differ from the file");
    cluster.tells("it runs with `4294967296`, and the file says the default");
}

#[test]
fn a_replaced_binary_needs_no_pinned_version() {
    let cluster =
        Cluster::healthy().on_all(|facts| facts["readiness"]["version"] = "3.5.99".into());
    cluster.tells("Warning W0529: h1 runs etcd 3.5.30, but its next start will run 3.5.99");
}

#[test]
fn a_missing_etcdutl_is_a_note() {
    let tools = json!([{ "name": "etcd", "path": "/usr/bin/etcd", "version": "3.7.3" }]);
    let cluster = Cluster::healthy().on_all(|facts| facts["readiness"]["tools"] = tools.clone());
    cluster.tells("Warning W0555: `10.77.0.11` has no `etcdutl`");
}

#[test]
fn a_newer_ca_file_is_a_problem_only_if_the_certificates_need_it() {
    let rewritten = Cluster::healthy().with_changed_ca("written", 60);
    rewritten.tells(
        "Warning W0530: the CA file `/etc/etcd/ca.crt` was changed after h1, h2 and h3 started",
    );
    assert!(!rewritten.told().contains("Error"));

    let replaced = Cluster::healthy().with_changed_ca("inode", -60);
    replaced.tells("Error W0530: the CA file of h1, h2 and h3 was replaced after they started");
    // A rolling restart would stop at its first member.
    replaced.tells("restart etcd at the same time on `10.77.0.11`, `10.77.0.12` and `10.77.0.13`");
    assert!(!replaced.told().contains("--restart"));
}

#[test]
fn a_rejected_client_proves_that_an_older_ca_was_not_loaded() {
    let told = Cluster::healthy().with_changed_ca("inode", 60).rejecting().told();
    assert!(told.starts_with("Error W0530") && told.matches("Error").count() == 1, "{told}");

    let mut without_client = Cluster::healthy().with_changed_ca("inode", 60).rejecting();
    without_client.recorded["evidence"]["rejectedClient"] = "ofHosts".into();
    without_client.tells("Error W0530");

    assert!(!Cluster::healthy().rejecting().told().contains("W0530"));
    let may_be_revoked =
        Cluster::healthy().with_changed_ca("written", 60).rejecting().on_all(|facts| {
            facts["process"]["settings"]["ETCD_CLIENT_CRL_FILE"] = "/etc/etcd/crl".into();
        });
    assert!(!may_be_revoked.told().contains("Error W0530"));
    may_be_revoked.tells("Warning W0530");
}
