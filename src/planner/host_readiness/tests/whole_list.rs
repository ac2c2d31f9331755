//! An explicit list of listeners is the whole list.

use super::fixture::{Bed, codes};
use crate::base::json;
use crate::base::url::Urls;
use crate::model::evidence::given_settings::GivenSettings;
use crate::model::evidence::settings_record::SettingsRecord;
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::planner::left_undone;
use crate::planner::make::make;
use crate::planner::request::{DriftMode, PlanRequest};

const CLIENT: &str = "ETCD_LISTEN_CLIENT_URLS";
const OWN: &str = "https://10.0.0.3:2379";
const OTHER: &str = "https://192.168.0.3:4001";

/// The last entry lists its default client listener, and host `number` has these listeners.
fn listing(mut bed: Bed, number: usize, on_host: &str) -> Bed {
    bed.topology.members[2].host.listed_defaults.insert(CLIENT.to_owned());
    bed.store(number, CLIENT, on_host);
    bed.with_listeners()
}

fn with_other_listener() -> Bed {
    listing(Bed::new("m1 m2 m3"), 3, &format!("{OWN},{OTHER}"))
}

fn applied(bed: &Bed) -> GivenSettings {
    let mut record = GivenSettings::default();
    record.confirm(bed.live.members[2].id, &bed.topology.members[2]);
    record
}

fn written(plan: &Plan, key: &str) -> String {
    assert!(plan.applyable, "{:?}", plan.findings);
    let changes = plan.settings().unwrap().iter().flat_map(|own| &own.changes);
    changes.filter(|change| change.key.as_str() == key).filter_map(|it| it.to.clone()).collect()
}

#[test]
fn a_new_list_closes_all_but_the_local_listeners() {
    let local = "http://127.0.0.2:4001,unix://etcd:0";
    for present in [&format!("{OWN},{OTHER}"), "https://0.0.0.0:2379"] {
        let bed = listing(Bed::new("m1 m2 m3"), 3, &format!("{present},{local}"));
        let plan = bed.planned();
        assert_eq!(written(&plan, CLIENT), format!("{OWN},{local}"));

        let saved = Plan::from_json(&json::write(&plan)).unwrap();
        assert!(Job::all(&saved)[0].closes.new_lists.contains_key(CLIENT));
    }
}

#[test]
fn a_list_of_peer_listeners_is_whole_too() {
    const PEER: &str = "ETCD_LISTEN_PEER_URLS";
    let mut bed = Bed::new("m1 m2 m3").with_listeners();
    bed.topology.members[2].host.listed_defaults.insert(PEER.to_owned());
    bed.store(3, PEER, "https://0.0.0.0:2380");
    assert_eq!(written(&bed.planned(), PEER), "https://10.0.0.3:2380");
    assert_eq!(codes(&bed.refreshed(&applied(&bed)).findings), "E0352");
}

#[test]
fn a_new_member_gets_neither_leftover_nor_inherited_listeners() {
    for number in [3, 4] {
        let present = format!("https://10.0.0.{number}:2379,http://0.0.0.0:4001");
        let plan = listing(Bed::replacement(), number, &present).planned();
        assert_eq!(written(&plan, CLIENT), "https://10.0.0.4:2379");
    }
}

#[test]
fn an_unchanged_list_is_refused_and_both_ways_out_work() {
    for (present, kept) in [(&*format!("{OWN},{OTHER}"), 2), ("https://0.0.0.0:2379", 1)] {
        let mut bed = listing(Bed::new("m1 m2 m3"), 3, present);
        let record = applied(&bed);
        let refused = bed.refreshed(&record);
        assert_eq!(codes(&refused.findings), "E0352");
        assert_eq!(refused.findings[0].help[0].text().as_str().matches("https://").count(), kept);

        bed.topology.members[2].host.listen_client_urls = Urls::from_setting(present);
        let keeps = bed.refreshed(&record);
        assert!(keeps.applyable && keeps.steps.is_empty(), "{:?}", keeps.findings);

        bed.topology.members[2].host.listen_client_urls = Urls::from_setting(OWN);
        assert_eq!(written(&bed.refreshed(&keeps.settings_base().unwrap().given), CLIENT), OWN);
    }
}

#[test]
fn a_repair_keeps_the_listener() {
    for dead in [2, 3] {
        let mut bed = with_other_listener();
        bed.kill(dead);
        bed.requests.restart.insert(format!("m{dead}").into());
        let plan = bed.refreshed(&applied(&bed));
        assert_eq!(written(&plan, CLIENT), "");
        assert!(plan.findings.iter().any(|finding| finding.message.as_str().contains(OTHER)));
    }
}

#[test]
fn a_listener_that_a_repair_keeps_is_left_undone() {
    let request = PlanRequest { drift: DriftMode::Refresh, ..PlanRequest::default() };
    for (present, is_left) in [(&*format!("{OWN},{OTHER}"), true), (OWN, false)] {
        let bed = listing(Bed::new("m1 m2 m3"), 3, present);
        let mut now = bed.recording();
        now.evidence.settings = applied(&bed);
        let left = left_undone::find(&bed.topology, &now, &request);
        assert_eq!(left.map(|it| it.to_string().contains(OTHER)), is_left.then_some(true));
    }
}

#[test]
fn a_list_that_an_earlier_release_did_not_record_counts_as_applied() {
    let bed = with_other_listener();
    let mut seen = bed.recording();
    seen.evidence.lacks_listed_defaults = true;
    let request = PlanRequest { drift: DriftMode::Refresh, ..PlanRequest::default() };
    let plan = make(&bed.topology, &seen, &request);
    assert_eq!(codes(&plan.findings), "E0352");

    let mut record = SettingsRecord { lacks_listed_defaults: true, ..SettingsRecord::default() };
    plan.update_record(&mut record);
    assert_eq!((record.given, record.lacks_listed_defaults), (applied(&bed), false));
}
