//! Plans from hosts that were recorded before the file was edited.

use crate::base::finding::Finding;
use crate::model::evidence::hosts::ProbedEntry;
use crate::model::evidence::recording::{Evidence, Recording};
use crate::model::topology::{Ssh, TopologyFile};
use crate::plan::Plan;
use crate::planner::host_readiness::tests::fixture::Bed;
use crate::planner::make::make;
use crate::planner::recorded_hosts::fitted_to;
use crate::planner::request::PlanRequest;

fn record(bed: &Bed) -> Recording {
    let mut hosts = bed.hosts.clone();
    hosts.0.retain(|site| site.entry.is_some() || site.member_id.is_some());
    let probed_entries = ProbedEntry::all(&bed.topology);
    let evidence = Evidence { hosts: Some(hosts), probed_entries, ..Evidence::default() };
    Recording { live: bed.live.clone(), evidence }
}

fn plan(file: &TopologyFile, recording: Recording) -> Plan {
    make(file, &fitted_to(file, recording), &PlanRequest::default())
}

#[test]
fn the_recording_of_the_same_file_stays_as_it_is() {
    let bed = Bed::replacement();
    assert_eq!(fitted_to(&bed.topology, record(&bed)), record(&bed));
}

#[test]
fn a_new_host_is_left_to_apply_and_has_the_id_of_a_live_plan() {
    let (before, mut after) = (Bed::new("m1 m2 m3"), Bed::replacement());
    let live = after.plan_from(&record(&after));
    let recorded = plan(&after.topology, record(&before));
    assert_eq!(recorded.deferred_checks(), ["the host `10.0.0.4`"]);
    assert!(live.change_id().is_some() && recorded.change_id() == live.change_id());

    // The facts of the old m3 say nothing about the host of a new one.
    after.topology.members[2].name = "m3".into();
    assert_eq!(plan(&after.topology, record(&before)).deferred_checks(), ["the host `10.0.0.4`"]);
}

#[test]
fn settings_that_etcd_has_rejected_do_not_block_their_correction() {
    let mut bed = Bed::new("m1 m2 m3");
    bed.topology.members[0].host.env.insert("GOGC".into(), "50".into());
    bed.host(1).readiness.rejection = Some("invalid value".into());
    let recording = record(&bed);
    assert!(!plan(&bed.topology, recording.clone()).applyable);

    bed.topology.members[0].host.env.insert("GOGC".into(), "60".into());
    assert!(plan(&bed.topology, recording).applyable);
}

#[test]
fn a_directory_in_the_file_is_compared_with_the_recorded_one() {
    let mut bed = Bed::new("m1 m2 m3");
    let (recording, own) = (record(&bed), bed.host(1).data.path.clone());
    for (path, is_accepted) in [(format!("{own}/"), true), ("/srv/typo".to_owned(), false)] {
        bed.topology.members[0].host.data_dir = Some(path);
        let plan = plan(&bed.topology, recording.clone());
        assert_eq!(plan.findings.iter().all(|it| it.code != "E0523"), is_accepted);
        assert!(plan.sites().unwrap().0.iter().all(|site| site.facts().is_ok()));
    }
}

#[test]
fn a_failed_login_does_not_block_its_correction() {
    let mut bed = Bed::new("m1 m2 m3");
    bed.hosts.0[0].probe = Err(Finding::error("E0510", "Permission denied")).into();
    let recording = record(&bed);
    bed.ask_for("GOGC", "50");
    assert!(!plan(&bed.topology, recording.clone()).applyable);

    bed.topology.driver.ssh = Some(Ssh { user: Some("ops".into()), ..Ssh::default() });
    assert_eq!(plan(&bed.topology, recording).deferred_checks(), ["the host `10.0.0.1`"]);
}

#[test]
fn a_fleet_recording_hides_what_neither_etcd_nor_the_file_knows() {
    let mut bed = Bed::new("m1 m2 m3");
    for key in ["ETCD_BACKUP_WEBHOOK", "ETCD_DISCOVERY"] {
        bed.store(1, key, "https://192.0.2.1/private");
    }
    bed.store(1, "ETCD_OWN", "named");
    bed.ask_for("ETCD_OWN", "named");

    let mut recording = record(&bed);
    recording.evidence.hide_foreign_settings(&bed.topology);
    let text = recording.to_json();
    assert!(!text.contains("/private") && text.contains("named"), "{text}");
}
