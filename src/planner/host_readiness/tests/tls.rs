//! Which starts weaken TLS, and which of those are allowed.

use std::collections::BTreeMap;

use super::fixture::{Bed, codes};
use crate::base::finding::{Code, Finding};
use crate::base::url::{Scheme, Urls};
use crate::model::etcd_config::SettingName;
use crate::model::evidence::peer_certificates::PeerCertificateDefect;
use crate::model::evidence::recording::Recording;
use crate::model::record::intent::Restarted;
use crate::model::topology::{DataPolicy, DriverKind};
use crate::plan::Plan;
use crate::planner::host_readiness::preflight::review;
use crate::planner::likely_mistakes::weaker_tls;
use crate::planner::saved_plan::check_safe_now;

const CA: &str = "ETCD_TRUSTED_CA_FILE";
const LISTENERS: &str = "ETCD_LISTEN_CLIENT_URLS";
const WITH_PLAIN: &str = "https://10.0.0.3:2379,http://0.0.0.0:4001";

fn with_scheme(urls: &Urls, scheme: Scheme) -> Urls {
    urls.iter().map(|url| url.with_scheme(scheme)).collect()
}

/// All members demand a certificate from their clients and peers.
fn secured(mut bed: Bed) -> Bed {
    for number in 1..=3 {
        bed.store(number, CA, "/etc/ca.crt");
        bed.store(number, "ETCD_PEER_TRUSTED_CA_FILE", "/etc/ca.crt");
    }
    bed.with_listeners()
}

/// The cluster without its hosts, with a record that m3 has the settings of its entry.
fn as_applied(bed: &Bed) -> Recording {
    let mut seen = Recording::from(bed.live.clone());
    seen.evidence.settings.confirm(bed.live.members[2].id, &bed.topology.members[2]);
    seen
}

fn about_tls(findings: &[Finding]) -> Vec<String> {
    let all =
        findings.iter().filter(|it| it.is_any_of(&[Code::WeakensTls, Code::WeakerTlsNotAllowed]));
    all.map(|finding| format!("{} {}", finding.code, finding.message.as_str())).collect()
}

fn without_hosts(bed: &Bed) -> Vec<String> {
    about_tls(&bed.plan_from(&bed.live.clone().into()).findings)
}

/// The findings of the check that `apply` makes on the hosts, for a plan that was made without them.
fn on_hosts(bed: &Bed) -> Vec<String> {
    about_tls(&review(&bed.plan_from(&bed.live.clone().into()), &bed.hosts, None).findings)
}

#[test]
fn a_start_that_keeps_tls_has_no_finding() {
    for bed in [Bed::restart(), Bed::replacement(), Bed::replacement_in_place()].map(secured) {
        assert_eq!([on_hosts(&bed), without_hosts(&bed)], [[""; 0]; 2]);
    }
}

#[test]
fn a_member_that_joins_without_tls_needs_consent() {
    let mut bed = secured(Bed::replacement());
    let entry = &mut bed.topology.members[2];
    entry.client_urls = with_scheme(&entry.client_urls, Scheme::Http);
    entry.host.listen_client_urls = entry.client_urls.clone();
    let message = "m4 will accept clients without TLS, which the other members refuse";
    for code in ["E0347", "W0347"] {
        let expected = [format!("{code} {message}")];
        assert_eq!([on_hosts(&bed), without_hosts(&bed)], [expected.clone(), expected]);
        bed.topology.policy.allow_weaker_tls = true;
    }
}

#[test]
fn the_consent_is_saved_and_reviewed_only_with_a_start() {
    for (mut bed, starts) in [(Bed::restart(), true), (Bed::new("m1 m2 m3"), false)] {
        let seen = bed.live.clone().into();
        let strict = bed.plan_from(&seen);
        bed.topology.policy.allow_weaker_tls = true;
        let saved = Plan::from_json(&crate::base::json::write(&bed.plan_from(&seen))).unwrap();
        assert_eq!(saved.requires.weaker_tls, starts);
        assert_eq!(saved.change_id() != strict.change_id(), starts);
    }
}

#[test]
fn a_listener_that_a_new_host_already_has_counts() {
    for (key, value) in [
        (LISTENERS, "https://10.0.0.4:2379,http://0.0.0.0:4001"),
        ("ETCD_LISTEN_CLIENT_HTTP_URLS", "http://10.0.0.4:4001"),
    ] {
        let mut bed = secured(Bed::replacement());
        bed.store(4, key, value);
        assert!(on_hosts(&bed).concat().starts_with("E0347 m4 will accept clients without TLS"));

        // The peers are just as open.
        (1..=3).for_each(|n| bed.store(n, key, &value.replace("0.0.4", &format!("0.0.{n}"))));
        assert_eq!(on_hosts(&bed), [""; 0]);
    }
}

/// m3 is stopped, and its host has this setting.
fn stopped_with(bed: Bed, key: &str, value: &str) -> Bed {
    let mut bed = secured(bed);
    bed.store(3, key, value);
    bed.kill(3);
    bed
}

#[test]
fn a_stopped_member_is_compared_with_its_running_peers() {
    for (key, value) in [(LISTENERS, WITH_PLAIN), (CA, "")] {
        for bed in [Bed::restart(), Bed::replacement_in_place()] {
            let mut bed = stopped_with(bed, key, value);
            let found = on_hosts(&bed).concat();
            assert!(found.starts_with("E0347 m3") && found.ends_with("members refuse"), "{found}");

            bed.store(1, key, &value.replace("0.0.3", "0.0.1"));
            assert_eq!(on_hosts(&bed), [""; 0], "{key}");
        }
    }
}

#[test]
fn a_replacement_is_compared_with_its_peers_even_if_its_predecessor_runs() {
    let mut bed = secured(Bed::replacement_in_place());
    bed.store(3, LISTENERS, WITH_PLAIN);
    assert!(on_hosts(&bed).concat().starts_with("E0347 m3 will accept clients without TLS"));
}

#[test]
fn a_stopped_member_keeps_a_difference_that_is_on_record() {
    let mut bed = stopped_with(Bed::restart(), LISTENERS, WITH_PLAIN);
    bed.topology.members[2].host.listen_client_urls = Urls::from_setting(WITH_PLAIN);
    assert!(on_hosts(&bed).concat().starts_with("E0347"));

    let seen = as_applied(&bed);
    assert_eq!(about_tls(&review(&bed.plan_from(&seen), &bed.hosts, None).findings), [""; 0]);
}

#[test]
fn a_start_opens_no_plain_listener_that_its_list_leaves_out() {
    let mut bed = stopped_with(Bed::restart(), LISTENERS, WITH_PLAIN);
    bed.store(1, LISTENERS, &WITH_PLAIN.replace("0.0.3", "0.0.1"));
    bed.topology.members[2].host.listed_defaults.insert(LISTENERS.to_owned());
    let seen = as_applied(&bed);

    let findings = review(&bed.plan_from(&seen), &bed.hosts, None).findings;
    let refusal = findings.iter().find(|it| it.is(Code::WeakerTlsNotAllowed)).unwrap();
    assert!(refusal.help[0].text().as_str().starts_with("delete that listener"), "{refusal}");

    bed.topology.members[2].host.listen_client_urls = Urls::from_setting(WITH_PLAIN);
    assert_eq!(about_tls(&review(&bed.plan_from(&seen), &bed.hosts, None).findings), [""; 0]);
}

#[test]
fn one_plain_listener_excuses_no_other() {
    for (plain, is_weaker) in [
        ("http://10.0.0.3:4001", false),
        ("http://192.168.0.3:4001", false),
        ("http://10.0.0.3:4001,http://127.0.0.2:4002", false),
        ("http://10.0.0.3:4001,http://192.168.0.3:4001", true),
        ("http://10.0.0.3:4001,http://10.0.0.3:4002", true),
        ("http://0.0.0.0:4001", true),
    ] {
        let mut bed = secured(Bed::restart());
        bed.store(3, LISTENERS, "https://10.0.0.3:2379,http://10.0.0.3:4001");
        bed.edit(3, LISTENERS, &format!("https://10.0.0.3:2379,{plain}"));
        assert_eq!(!on_hosts(&bed).is_empty(), is_weaker, "{plain}");
    }
}

#[test]
fn each_lost_protection_is_named() {
    for (had, asked, accepted) in [
        ("", "TRUSTED_CA_FILE=", "clients without a certificate"),
        ("CLIENT_CERT_AUTH=true", "TRUSTED_CA_FILE=", "clients with a certificate from any public"),
        ("PEER_CERT_ALLOWED_CN=a", "PEER_CERT_ALLOWED_CN=", "peers with any name"),
        ("CLIENT_CRL_FILE=/a", "CLIENT_CRL_FILE=", "clients with a revoked"),
        ("AUTO_TLS=true", "CERT_FILE=", "clients that cannot verify it and clients without a cert"),
        ("", "PEER_SKIP_CLIENT_SAN_VERIFICATION=true", "peers with the certificate of another"),
        ("TLS_MIN_VERSION=TLS1.3", "TLS_MIN_VERSION=TLS1.2", "clients that use TLS 1.2"),
        ("CIPHER_SUITES=a", "CIPHER_SUITES=", "clients that use other cipher suites"),
        // A CA file alone keeps the check, and a certificate overrides auto-TLS.
        ("CLIENT_CERT_AUTH=true", "CLIENT_CERT_AUTH=false", ""),
        ("", "AUTO_TLS=true", ""),
        ("", "TRUSTED_CA_FILE=/etc/next.crt", ""),
        ("PEER_CERT_ALLOWED_CN=a", "PEER_CERT_ALLOWED_CN=b", ""),
    ] {
        let mut bed = secured(Bed::restart());
        if let Some((key, value)) = had.split_once('=') {
            bed.store(3, &format!("ETCD_{key}"), value);
        }
        let (key, value) = asked.split_once('=').unwrap();
        bed.ask_of_third(&format!("ETCD_{key}"), value);

        let found = on_hosts(&bed).concat();
        assert_eq!(found.is_empty(), accepted.is_empty(), "{asked}: {found}");
        assert!(
            found.is_empty() || found.starts_with(&format!("E0347 m3 will accept {accepted}")),
            "{found}"
        );
    }
}

#[test]
fn without_a_record_only_a_removal_is_refused() {
    for (key, value, code) in [(CA, "", "E0347"), ("ETCD_CLIENT_CERT_AUTH", "false", "W0347")] {
        let mut bed = secured(Bed::restart());
        bed.topology.driver.kind = DriverKind::Exec;
        bed.ask_of_third(key, value);
        assert!(without_hosts(&bed).concat().starts_with(code), "{key}");

        let seen = as_applied(&bed);
        assert_eq!(about_tls(&bed.plan_from(&seen).findings), [""; 0]);
    }
}

/// That driver starts a member with the settings of its entry alone.
#[test]
fn a_local_member_without_a_record_is_compared_with_the_entries_of_its_peers() {
    for mut bed in [Bed::restart(), Bed::replacement_in_place()].map(Bed::with_listeners) {
        bed.topology.driver.kind = DriverKind::Process;
        bed.ask_for(CA, "/etc/ca.crt");
        let found = |bed: &Bed| codes(&weaker_tls::in_file(&bed.plan(), &BTreeMap::new(), None));
        assert_eq!(found(&bed), "");
        bed.topology.members[2].host.env.clear();
        assert_eq!(found(&bed), "W0347");
    }
}

#[test]
fn a_saved_plan_without_the_consent_is_refused() {
    let mut bed = secured(Bed::restart());
    (bed.topology.driver.kind, bed.topology.policy.allow_weaker_tls) = (DriverKind::Exec, true);
    bed.ask_for(CA, "");
    let mut plan = bed.plan_from(&bed.live.clone().into());
    assert!(check_safe_now(&plan).is_ok());
    plan.requires.weaker_tls = false;
    assert_eq!(codes(&check_safe_now(&plan).unwrap_err()), "E0347 E0347 E0347");
}

#[test]
fn a_member_may_get_the_scheme_of_the_member_list_back() {
    let mut bed = secured(Bed::restart());
    let entry = &mut bed.topology.members[2];
    entry.client_urls = with_scheme(&entry.client_urls, Scheme::Http);
    entry.host.listen_client_urls = entry.client_urls.clone();
    bed.live.members[2].client_urls = entry.client_urls.clone();
    bed.kill(3);
    assert_eq!([on_hosts(&bed), without_hosts(&bed)], [[""; 0]; 2]);
}

#[test]
fn only_the_revert_of_an_unfinished_change_needs_no_consent() {
    const NAMES: &str = "ETCD_CLIENT_CERT_ALLOWED_HOSTNAME";
    let mut bed = secured(Bed::new("m1 m2 m3"));
    let id = bed.live.members[2].id;

    // An apply has given m3 a stricter setting, and has stopped.
    let env = [(CA, "/etc/ca.crt"), (NAMES, "api")].map(|(key, value)| (key.into(), value.into()));
    bed.topology.members[2].host.env = env.into();
    let mut seen = Recording::from(bed.live.clone());
    seen.evidence.settings.insert(id, &SettingName::named(CA), Some("/etc/ca.crt"));
    let begun = bed.plan_from(&seen);
    let mut intent = begun.intent(Restarted::default());
    intent.scopes.push(begun.scope());
    seen.evidence.settings.insert(id, &SettingName::named(NAMES), Some("api"));
    let finished = seen.clone();
    seen.evidence.intent = Some(intent);
    seen.evidence.unfinished_starts.insert(id, begun.scope().file);
    bed.store(3, NAMES, "api");

    bed.topology.members[2].host.env.remove(NAMES);
    let verdicts = |bed: &Bed, seen: &Recording| {
        let plan = bed.plan_from(seen);
        let on_hosts = review(&plan, &bed.hosts, None).findings;
        [&plan.findings, &on_hosts]
            .map(|all| about_tls(all).concat().chars().take(5).collect::<String>())
    };
    assert_eq!(verdicts(&bed, &seen), ["W0347"; 2]);
    assert_eq!(verdicts(&bed, &finished), ["E0347"; 2]);
    bed.ask_of_third(CA, "");
    assert_eq!(verdicts(&bed, &seen), ["E0347"; 2]);
}

#[test]
fn new_peer_urls_need_certificates_that_still_have_the_old_ones() {
    let mut bed = Bed::new("m1 m2 m3");
    for entry in &mut bed.topology.members {
        let moved =
            entry.peer_urls.iter().map(|url| url.on_host(&url.host().replace("10.0.", "10.1.")));
        (entry.peer_urls, entry.data) = (moved.collect(), DataPolicy::InPlace);
    }
    bed.topology.cluster.id = Some(bed.live.cluster_id);
    let mut seen = Recording::from(bed.live.clone());
    seen.live.observed_at = "2026-01-01T00:00:00Z".to_owned();
    seen.evidence.cluster_name = Some(bed.topology.cluster.name.clone());
    assert!(bed.plan_from(&seen).applyable);
    seen.evidence.certificates.lacking =
        bed.live.members.iter().map(|it| (it.id, [PeerCertificateDefect::Name].into())).collect();
    let refused = bed.plan_from(&seen);
    let refusal = refused.findings.iter().find(|finding| finding.code == "E0360").unwrap();
    assert!(refusal.to_string().contains("it lacks `10.0.0."), "{refusal}");
}
