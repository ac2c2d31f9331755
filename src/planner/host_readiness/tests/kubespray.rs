//! The inventory snippet for hosts that kubespray manages.

use serde_yaml::Value;

use super::fixture::Bed;
use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::recording::Recording;
use crate::model::evidence::secret_values;
use crate::plan::Plan;

fn managed(mut bed: Bed) -> Bed {
    for host in 1..=3 {
        for prefix in ["ETCD", "ETCD_PEER"] {
            bed.store(host, &format!("{prefix}_TRUSTED_CA_FILE"), "/ssl/ca.pem");
            bed.store(host, &format!("{prefix}_CERT_FILE"), &format!("/ssl/member-node{host}.pem"));
            bed.store(
                host,
                &format!("{prefix}_KEY_FILE"),
                &format!("/ssl/member-node{host}-key.pem"),
            );
        }
        bed.store(host, "ETCD_PROXY", "off");
        bed.store(host, "ETCD_MAX_TXN_OPS", "256");
        bed.store(host, "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK", "True");
        bed.host(host).other_variables.insert(SettingName::named("GOGC"), "50".to_owned());
    }
    bed
}

fn warning(plan: &Plan) -> Option<Finding> {
    plan.findings.iter().find(|finding| finding.is(Code::KubesprayMayUndoChange)).cloned()
}

/// Parses the part of the snippet that is meant for one file.
fn variables(bed: &Bed, file: &str) -> Value {
    let warning = warning(&bed.planned()).unwrap();
    let lines: Vec<_> = warning.details.iter().filter_map(Text::as_verbatim).collect();
    let start = lines.iter().position(|line| line.ends_with(file)).unwrap();
    let part = lines[start + 1..].split(|line| line.starts_with('#')).next().unwrap();
    yaml(&part.join("\n"))
}

fn yaml(text: &str) -> Value {
    serde_yaml::from_str(text).unwrap()
}

#[test]
fn the_snippet_has_every_setting_where_it_wins() {
    let mut bed = managed(Bed::new("m1 m2 m3"));
    bed.topology.cluster.version = "3.5.31".parse().ok();
    bed.ask_for("ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK", "");
    bed.ask_for("ETCD_LOG_LEVEL", "warn");
    bed.ask_for("ETCD_CIPHER_SUITES", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256");
    bed.ask_for("ETCD_LISTEN_METRICS_URLS", "http://${address}:2381");

    let group = variables(&bed, "group_vars/etcd.yml");
    assert_eq!(group["etcd_version"], "3.5.31");
    assert_eq!(group["etcd_log_level"], "warn");
    assert_eq!(group["etcd_experimental_initial_corrupt_check"], "");
    assert_eq!(group["etcd_tls_cipher_suites"], yaml("[TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256]"));
    assert_eq!(group["etcd_extra_vars"], yaml("{ETCD_MAX_TXN_OPS: '256', GOGC: '50'}"));
    assert_eq!(
        variables(&bed, "host_vars/node2.yml"),
        yaml(
            "{etcd_member_name: m2, etcd_data_dir: /data/m2, etcd_listen_metrics_urls: 'http://10.0.0.2:2381'}"
        )
    );
}

#[test]
fn a_host_gets_a_whole_dictionary_without_secrets_or_templates() {
    let mut bed = managed(Bed::new("m1 m2 m3"));
    bed.ask_for("NOTE", "{{ ${name} }}");
    bed.host(2).other_variables.insert(SettingName::named("DIR"), r"a\b".to_owned());
    bed.host(2)
        .other_variables
        .insert(SettingName::named("API_KEY"), secret_values::OTHER.to_owned());

    assert_eq!(variables(&bed, "group_vars/etcd.yml").get("etcd_extra_vars"), None);
    assert_eq!(
        variables(&bed, "node2.yml")["etcd_extra_vars"],
        yaml(
            r#"{API_KEY: '{{ vault_api_key }}', DIR: '"a\\b"', ETCD_MAX_TXN_OPS: '256', GOGC: '50', NOTE: !unsafe '{{ m2 }}'}"#
        )
    );
}

#[test]
fn a_new_host_shares_the_group_variables() {
    let bed = managed(Bed::replacement());
    assert_eq!(
        variables(&bed, "node4.yml"),
        yaml("{etcd_member_name: m4, etcd_data_dir: /data/m4}")
    );
    bed.assert_finds("only after the apply");

    let plan = bed.with_hook().planned();
    let warning = plan.findings.iter().find(|finding| finding.code == "W0582").unwrap();
    assert!(warning.to_string().contains("before the apply, give the `etcd` group"), "{warning}");
}

#[test]
fn an_inherited_certificate_does_not_name_the_host() {
    let mut bed = managed(Bed::replacement());
    for host in 1..=4 {
        bed.host(host).machine.name = format!("vm{host}");
    }
    assert_eq!(variables(&bed, "host_vars of 10.0.0.4")["etcd_member_name"], "m4");
}

#[test]
fn a_plan_without_the_hosts_warns_from_the_record() {
    let warning_for = |bed: Bed, is_recorded| {
        let mut recording = Recording::from(bed.live.clone());
        recording.evidence.is_managed_by_kubespray = is_recorded;
        warning(&bed.plan_from(&recording))
    };

    assert_eq!(warning_for(Bed::replacement(), false), None);
    assert_eq!(warning_for(Bed::new("m1 m2 m3"), true), None);
    let details = warning_for(Bed::replacement(), true).unwrap().details;
    assert_eq!(details.iter().find_map(Text::as_verbatim), None);
}
