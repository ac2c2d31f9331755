//! What keeps a host from being rebooted.

use serde_json::json;

use super::fixture::{Bed, codes};
use crate::model::evidence::hosts::PeerReachability;
use crate::model::record::reboots::{HostRebootState, Reboots};
use crate::plan::requirements::RebootMethod;
use crate::planner::host_readiness::preflight::review;

/// The codes of the findings about a reboot of the third host, which writes no settings.
fn of_reboot(mut bed: Bed, change: impl FnOnce(&mut Bed)) -> String {
    change(&mut bed);
    let mut plan = bed.plan();
    plan.requires.reboot = Some(RebootMethod::default());
    let review = review(&plan, &bed.hosts, None);
    assert_eq!(review.settings, []);
    codes(&review.findings)
}

fn of_unit(change: impl FnOnce(&mut Bed)) -> String {
    of_reboot(Bed::restart(), change)
}

#[test]
fn a_member_must_come_back_as_it_is() {
    assert_eq!(of_unit(|_| {}), "");
    assert_eq!(of_unit(|bed| bed.host(3).boot.disabled_units.push("etcd".into())), "E0563");
    assert_eq!(of_unit(|bed| bed.host(3).boot.volatile_mount = Some("/data".into())), "E0563");
    assert_eq!(of_unit(|bed| bed.host(3).boot.unlisted_mount = Some("/data".into())), "W0563");
    assert_eq!(of_unit(|bed| bed.host(3).forced_in = Some("/etc/etcd".into())), "E0515");
    assert_eq!(of_unit(|bed| bed.host(3).readiness.version = "3.5.31".parse().ok()), "E0512");
    assert_eq!(of_unit(|bed| bed.edit(3, "ETCD_NAME", "default")), "E0563 W0515");
    let elsewhere = |bed: &mut Bed| bed.edit(3, "ETCD_LISTEN_PEER_URLS", "https://10.0.0.3:1");
    assert_eq!(of_unit(elsewhere), "E0563 W0516");
    let in_config_file = |bed: &mut Bed| {
        bed.host(3).process.as_mut().unwrap().settings = None;
        let entry = &mut bed.topology.members[2];
        entry.host.listen_peer_urls = entry.peer_urls.clone();
    };
    assert_eq!(of_unit(in_config_file), "");
    assert_eq!(
        of_unit(|bed| {
            in_config_file(bed);
            elsewhere(bed);
        }),
        "E0563"
    );
    // The member lacks this setting before and after.
    assert_eq!(of_unit(|bed| bed.ask_for("ETCD_LOG_LEVEL", "warn")), "W0515 W0515 W0515");
}

#[test]
fn a_pod_must_keep_its_version() {
    assert_eq!(of_reboot(Bed::restart().with_pods(), |_| {}), "");
    let newer = |bed: &mut Bed| bed.edit(3, "image", "registry/etcd:3.6.16-0");
    assert!(of_reboot(Bed::restart().with_pods(), newer).starts_with("E0563"));
}

#[test]
fn all_that_runs_on_the_host_counts() {
    assert_eq!(of_unit(|bed| bed.host(3).boot.runs_etcdplan = true), "E0562");
    assert_eq!(of_unit(|bed| bed.host(2).boot.runs_etcdplan = true), "");
    assert_eq!(of_unit(|bed| bed.host(2).boot.login_from = Some("10.0.0.3".into())), "W0562");
    let second_etcd = |bed: &mut Bed| bed.host(3).boot.other_etcds.push("/other".into());
    assert_eq!(of_unit(second_etcd), "W0561");
    let second_member = |bed: &mut Bed| {
        second_etcd(bed);
        let addresses = bed.host(2).machine.addresses.clone();
        for (interface, of_second) in addresses {
            bed.host(3).machine.addresses.entry(interface).or_default().extend(of_second);
        }
        bed.host(2).machine = bed.host(3).machine.clone();
    };
    assert_eq!(of_unit(second_member), "E0561");
}

#[test]
fn several_hosts_with_another_etcd_need_a_hook_that_waits() {
    let with_events_cluster = |bed: &mut Bed| {
        bed.requests.restart.insert("m2".into());
        for number in 1..=3 {
            bed.host(number).boot.other_etcds.push("/events".into());
        }
    };
    let of_two_reboots = |hooks| {
        let mut bed = Bed::restart();
        with_events_cluster(&mut bed);
        bed.topology.hooks = serde_json::from_value(hooks).unwrap();
        codes(&review(&bed.reboots(), &bed.hosts, None).findings)
    };
    assert_eq!(of_two_reboots(json!({})), "E0598 W0561 W0561");
    assert_eq!(of_two_reboots(json!({ "afterStart": ["./wait"] })), "W0561 W0561");

    let mut bed = Bed::restart();
    with_events_cluster(&mut bed);
    bed.requests.restart.remove("m3");
    assert_eq!(codes(&review(&bed.reboots(), &bed.hosts, None).findings), "W0561");
}

#[test]
fn a_peer_may_be_down_only_while_its_reboot_lasts() {
    let mut bed = Bed::restart();
    bed.reach(3, "10.0.0.2:2380", PeerReachability::Refused);
    let mut plan = bed.plan();
    plan.requires.reboot = Some(RebootMethod::default());
    let of_peer = |state| {
        let left = plan.without_begun_reboots(&Reboots([(bed.live.members[1].id, state)].into()));
        codes(&review(&left, &bed.hosts, None).findings)
    };
    assert_eq!(of_peer(HostRebootState::Requested { boot: None, started_at: None }), "");
    assert_eq!(of_peer(HostRebootState::Done), "E0512");
}
