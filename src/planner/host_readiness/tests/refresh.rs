//! `policy.refresh`: which drift is planned, and that none blocks a repair.

use serde_json::json;

use super::fixture::{Bed, codes};
use crate::base::finding::{Finding, Severity};
use crate::base::url::Url;
use crate::model::cluster::op::Op;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::given_settings::GivenSettings;
use crate::model::evidence::hosts::SiteProbeResult;
use crate::model::topology::SettingsPolicy;
use crate::plan::Plan;

/// The file, the record and all hosts have `GOGC=50`.
fn settled(wanted: &str) -> (Bed, GivenSettings) {
    let mut bed = Bed::new(wanted);
    bed.ask_for("GOGC", "50");
    bed.store_everywhere("GOGC", "50");
    let given = json!({ "GOGC": "50" });
    (bed, serde_json::from_value(json!({ "1": given, "2": given, "3": given })).unwrap())
}

fn restarts(plan: &Plan) -> Vec<&str> {
    assert!(plan.applyable, "{:?}", plan.findings);
    plan.steps.iter().filter(|step| step.op().restarts()).map(|step| &*step.action.member).collect()
}

fn refusals(plan: &Plan) -> String {
    let all = plan.findings.iter().filter(|finding| finding.severity > Severity::Warning);
    codes(&all.cloned().collect::<Vec<_>>())
}

fn hide(bed: &mut Bed, number: usize) {
    bed.hosts.0[number - 1].probe =
        SiteProbeResult::from(Err(Finding::error("E0510", format!("host {number} is off"))));
}

#[test]
fn drift_is_a_restart_with_a_record_and_without() {
    let (mut bed, record) = settled("m1 m2 m3");
    for record in [&record, &GivenSettings::default()] {
        assert_eq!(restarts(&bed.refreshed(record)), [""; 0]);
    }
    bed.edit(2, "GOGC", "80");
    for record in [&record, &GivenSettings::default()] {
        assert_eq!(restarts(&bed.refreshed(record)), ["m2"]);
    }
}

#[test]
fn a_restart_for_drift_shows_what_the_host_has() {
    let (mut bed, record) = settled("m1 m2 m3");
    bed.host(2).process.as_mut().unwrap().settings = None;
    bed.store(3, "GOGC", "80");
    bed.edit(3, "GOGC", "50");

    for record in [&record, &GivenSettings::default()] {
        let plan = bed.refreshed(record);
        assert_eq!(restarts(&plan), ["m2", "m3"]);
        assert!(plan.steps.iter().all(|step| plan.shown_settings(step).is_empty()));

        let reasons =
            |step: usize| plan.drift_at(&plan.steps[step]).unwrap().lines().collect::<String>();
        assert!(reasons(0).contains("newer than the process"));
        assert!(reasons(1).contains("it runs with `80`"));
    }
}

#[test]
fn an_unreadable_host_refuses_only_its_own_step_or_an_empty_plan() {
    let (mut bed, record) = settled("m1 m2 m3");
    hide(&mut bed, 2);
    assert_eq!(refusals(&bed.refreshed(&record)), "E0510");
    bed.requests.restart = ["m3".into()].into();
    for record in [&record, &GivenSettings::default()] {
        let plan = bed.refreshed(record);
        assert_eq!(restarts(&plan), ["m3"]);
        assert!(codes(&plan.findings).contains("W0510"));
    }
    bed.requests.restart = ["m2".into()].into();
    assert_eq!(refusals(&bed.refreshed(&record)), "E0510");
}

#[test]
fn drift_is_corrected_only_after_a_dead_member_is_replaced() {
    for (wanted, refused, last) in [("m1 m2 m3", "E0524", None), ("m1 m2 m4", "", Some("m2"))] {
        let (mut bed, record) = settled(wanted);
        bed.store(2, "GOGC", "80");
        bed.kill(3);
        let plan = bed.refreshed(&record);
        assert_eq!(refusals(&plan), refused);
        let promoted = plan.steps.iter().skip_while(|step| step.op() != &Op::Promote);
        let afterwards = promoted.filter(|step| step.op().restarts()).map(|it| &*it.action.member);
        assert_eq!(afterwards.collect::<Vec<_>>(), Vec::from_iter(last));
        let all_restarts = plan.steps.iter().filter(|step| step.op().restarts());
        assert_eq!(all_restarts.count(), usize::from(last.is_some()));
    }
}

#[test]
fn a_restart_that_would_be_refused_does_not_block_a_replacement() {
    let (mut bed, record) = settled("m1 m2 m4");
    bed.store(2, "GOGC", "80");
    assert_eq!(restarts(&bed.refreshed(&record)), ["m2"]);
    bed.host(2).forced_in = Some("/etc/etcd.env".to_owned());
    let plan = bed.refreshed(&record);
    assert_eq!(restarts(&plan), [""; 0]);
    assert!(["W0513", "W0515"].iter().all(|code| codes(&plan.findings).contains(code)));
}

#[test]
fn settings_that_another_tool_owns_are_restarted_once_it_has_written_them() {
    let (mut bed, record) = settled("m1 m2 m3");
    bed.topology.host.settings = SettingsPolicy::Check;
    bed.store(2, "GOGC", "80");
    assert_eq!(refusals(&bed.refreshed(&record)), "E0524");
    bed.edit(2, "GOGC", "50");
    assert_eq!(restarts(&bed.refreshed(&record)), ["m2"]);
    bed.requests.restart = ["m2".into()].into();
    assert_eq!(restarts(&bed.refreshed(&record)), ["m2"]);
}

#[test]
fn a_dropped_listener_is_closed_also_after_an_interruption_or_in_a_successor() {
    const KEY: &str = "ETCD_LISTEN_CLIENT_URLS";
    let (mut bed, mut record) = settled("m1 m2 m3");
    bed.topology.members[2].host.listen_client_urls = bed.topology.members[2].client_urls.clone();
    let listed = "https://10.0.0.3:2379,http://10.0.0.3:12379";
    bed.store(3, KEY, &format!("{listed},https://127.0.0.1:2379"));
    let (id, entry) = (bed.live.members[2].id, bed.topology.members[2].clone());
    record.0.get_mut(&id).unwrap().insert(SettingName::named(KEY), Some(listed.to_owned()));
    let written = |plan: Plan| {
        let changes = plan.settings().unwrap().iter().flat_map(|own| &own.changes);
        changes
            .filter(|change| change.key.as_str() == KEY)
            .filter_map(|change| change.to.clone())
            .collect::<Vec<_>>()
    };
    assert_eq!(written(bed.refreshed(&record)), ["https://10.0.0.3:2379,https://127.0.0.1:2379"]);
    bed.requests.replace = ["m3".into()].into();
    assert_eq!(written(bed.refreshed(&record)), ["https://10.0.0.3:2379,https://127.0.0.1:2379"]);

    // An apply that was killed has written another list, and the file has dropped that too.
    let mut begun = record.clone();
    begun.begin_start(id, &entry);
    let other = serde_json::from_value(json!({ "3": { KEY: "http://10.0.0.3:22379" } })).unwrap();
    begun.recall_listeners(id, &entry, &record, &other);
    let closed = begun.closed_listeners(id, &entry).dropped;
    for url in [
        "http://10.0.0.3:12379",
        "http://10.0.0.3:22379",
        "http://0.0.0.0:12379",
        "http://[::]:12379",
    ] {
        assert!(closed.contains(&Url::observed(url)), "{closed}");
    }
    begun.confirm(id, &entry);
    assert_eq!(begun.changes(Some(id), &entry), []);
}

#[test]
fn a_member_that_joins_during_an_upgrade_may_miss_it() {
    let mut bed = Bed::replacement();
    bed.topology.cluster.version = "3.5.31".parse().ok();
    (1..=2).for_each(|number| bed.host(number).readiness.version = "3.5.31".parse().ok());
    let warns = |bed: &Bed| codes(&bed.planned().findings).contains("W0528");
    assert!(warns(&bed));
    bed.host(4).readiness.version = "3.5.31".parse().ok();
    assert!(!warns(&bed));
}

#[test]
fn each_distinct_change_has_a_canary() {
    let (mut bed, record) = settled("m1 m2 m3");
    let canaries = |bed: &Bed| -> Vec<_> {
        bed.refreshed(&record)
            .canaries()
            .iter()
            .map(|step| step.action.member.to_string())
            .collect()
    };
    bed.ask_for("ETCD_SNAPSHOT_COUNT", "5000");
    assert_eq!(canaries(&bed), ["m2"]);
    bed.store(3, "GOGC", "10");
    assert_eq!(canaries(&bed), ["m2", "m3"]);
}
