//! What a member listens on when its URLs have a host name.

use super::fixture::Bed;
use crate::base::url::{Url, Urls};
use crate::model::etcd_config::SettingName;
use crate::model::topology::DataPolicy;
use crate::plan::diff::Requests;

/// Gives the last entry the name `host.example`, which its host resolves to these addresses of its own.
fn with_name(mut bed: Bed, number: usize, addresses: &[&str]) -> Bed {
    let entry = bed.topology.members.last_mut().unwrap();
    let on = |urls: &Urls, host| urls.iter().map(|url| url.on_host(host)).collect();
    (entry.peer_urls, entry.client_urls) =
        (on(&entry.peer_urls, "host.example"), on(&entry.client_urls, "host.example"));
    entry.host.listen_peer_urls = on(&entry.peer_urls, "0.0.0.0");
    entry.host.listen_client_urls = on(&entry.client_urls, "0.0.0.0");
    let addresses = addresses.iter().map(|address| (*address).to_owned()).collect();
    bed.host(number).resolved.insert("host.example".to_owned(), addresses);
    bed
}

fn renamed(addresses: &[&str]) -> Bed {
    let mut bed = with_name(Bed::restart(), 3, addresses);
    (bed.topology.members[2].data, bed.requests) = (DataPolicy::InPlace, Requests::default());
    bed
}

fn listeners(bed: &Bed) -> Vec<String> {
    bed.written().into_iter().filter(|line| line.starts_with("ETCD_LISTEN")).collect()
}

#[test]
fn a_member_that_gets_a_name_keeps_its_listeners() {
    for addresses in [&["10.0.0.3"][..], &["10.0.0.3", "192.168.0.3"], &[]] {
        assert_eq!(listeners(&renamed(addresses)), [""; 0], "{addresses:?}");
    }
    assert_eq!(
        listeners(&renamed(&["192.168.0.3"])),
        [
            "ETCD_LISTEN_CLIENT_URLS=https://192.168.0.3:2379,https://127.0.0.1:2379",
            "ETCD_LISTEN_PEER_URLS=https://192.168.0.3:2380"
        ]
    );
}

#[test]
fn a_member_that_has_run_gets_no_wildcard() {
    let mut bed = renamed(&[]);
    bed.stored(3).remove(&SettingName::named("ETCD_LISTEN_PEER_URLS"));
    bed.assert_finds("E0351: m3 may begin to listen on all addresses");
    bed.topology.members[2].host.listen_peer_urls = Urls::observed(&["https://10.0.0.3:2380"]);
    bed.assert_lacks("E0351");
}

#[test]
fn a_new_member_listens_on_the_address_of_its_name() {
    let written = listeners(&with_name(Bed::replacement(), 4, &["10.0.0.4"])).join(" ");
    assert!(written.ends_with("ETCD_LISTEN_PEER_URLS=https://10.0.0.4:2380"), "{written}");
    assert!(!written.contains("0.0.0.0:"), "{written}");
}

#[test]
fn listeners_on_other_ports_change_nothing() {
    for other in ["http://0.0.0.0:4001", "http://192.168.0.3:4001"] {
        for addresses in [&["10.0.0.3"][..], &[]] {
            let mut bed = renamed(addresses);
            bed.store(3, "ETCD_LISTEN_CLIENT_URLS", &format!("https://10.0.0.3:2379,{other}"));
            assert_eq!(listeners(&bed), [""; 0], "{other} {addresses:?}");
        }
    }
}

#[test]
fn an_older_etcd_gets_no_second_scheme_on_its_client_port() {
    let both = "http://10.0.0.3:2379,https://10.0.0.3:2379";
    for (version, is_refused) in
        [("3.4.24", true), ("3.4.25", false), ("3.5.7", true), ("3.5.8", false), ("3.6.0", false)]
    {
        let mut bed = Bed::restart();
        bed.live.members[2].version = version.parse().ok();
        bed.host(3).readiness.version = version.parse().ok();
        bed.topology.members[2].host.listen_client_urls =
            both.split(',').map(Url::observed).collect();
        assert_eq!(
            bed.findings().contains("on one port"),
            is_refused,
            "{version}: {}",
            bed.findings()
        );
        bed.store(3, "ETCD_LISTEN_CLIENT_URLS", both);
        assert!(!bed.findings().contains("on one port"), "{version}");
    }
}

#[test]
fn a_url_that_loses_its_listener_has_a_warning() {
    let mut bed = Bed::restart();
    // A proxy serves the URL.
    bed.store(3, "ETCD_LISTEN_CLIENT_URLS", "https://127.0.0.1:2379");
    bed.assert_lacks("W0522");

    bed.topology.members[2].host.listen_client_urls = Urls::observed(&["https://127.0.0.1:2479"]);
    bed.assert_finds("W0522: m3 will not listen at its client URL");
}

/// m3 advertises the `before` URLs and has these listeners, and the file gives it the `next` URLs.
fn with_client_urls(before: &str, listeners: &str, next: &str) -> Bed {
    let mut bed = Bed::restart();
    bed.live.members[2].client_urls = Urls::from_setting(before);
    bed.store(3, "ETCD_LISTEN_CLIENT_URLS", listeners);
    bed.topology.members[2].client_urls = Urls::from_setting(next);
    bed.with_listeners()
}

#[test]
fn a_switch_of_the_scheme_closes_no_client_listener() {
    let [http, https, other] =
        ["http://10.0.0.3:2379", "https://10.0.0.3:2379", "https://10.0.0.3:2479"];
    let both = format!("{http},{https}");
    assert_eq!(listeners(&with_client_urls(http, &both, https)), [""; 0]);
    let mut back = with_client_urls(https, &both, http);
    back.topology.policy.allow_weaker_tls = true;
    assert_eq!(listeners(&back), [""; 0]);

    let mut listed = with_client_urls(http, &both, https);
    listed.topology.members[2].host.listed_defaults.insert("ETCD_LISTEN_CLIENT_URLS".to_owned());
    assert_eq!(listeners(&listed), [format!("ETCD_LISTEN_CLIENT_URLS={https}")]);

    // Deleting one of two URLs says that it closes.
    let apart = format!("{http},{other}");
    let deleted = with_client_urls(&apart, &apart, other);
    assert_eq!(listeners(&deleted), [format!("ETCD_LISTEN_CLIENT_URLS={other}")]);
}

#[test]
fn address_in_a_listener_is_the_hosts_own_for_its_name() {
    for (addresses, expected) in
        [(&["192.168.0.4"][..], "192.168.0.4"), (&["fd00::4"], "[fd00::4]"), (&[], "0.0.0.0")]
    {
        let mut bed = with_name(Bed::replacement(), 4, addresses);
        "host.example".clone_into(&mut bed.topology.members[2].host.address);
        "host.example".clone_into(&mut bed.hosts.0[3].host);
        bed.ask_of_third("ETCD_LISTEN_METRICS_URLS", "http://${address}:2381");
        let written = listeners(&bed);
        assert!(
            written.contains(&format!("ETCD_LISTEN_METRICS_URLS=http://{expected}:2381")),
            "{written:?}"
        );
        assert_eq!(
            bed.findings().contains("ETCD_LISTEN_METRICS_URLS=http://0.0.0.0"),
            addresses.is_empty()
        );
    }
}
