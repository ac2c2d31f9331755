//! Tests of the host checks of a recovery.

use super::fixture::Bed;
use crate::model::cluster::member::Health;
use crate::model::evidence::hosts::{
    ApiServer, EtcdTool, EtcdTools, Kubelet, ManifestState, Supervisor,
};
use crate::model::evidence::remains::RecoveryEvidence;
use crate::plan::Plan;
use crate::planner::host_readiness::preflight::review;
use crate::planner::make::make;
use crate::planner::request::{PlanRequest, PlanTask};

/// All members are down.
fn outage() -> Bed {
    let mut bed = Bed::new("m1 m2 m3");
    bed.live.leader = None;
    for member in &mut bed.live.members {
        (member.health, member.endpoint) = (Health::Dead, None);
    }
    (1..=3).for_each(|number| bed.host(number).process = None);
    bed
}

fn recover(bed: &Bed, in_place: bool, edit: impl FnOnce(&mut RecoveryEvidence)) -> Plan {
    let mut recording = bed.recording_of_outage();
    let remains = &mut recording.evidence.remains;
    for lost in ["m2", "m3"] {
        remains.survey.disks.remove(lost);
        remains.survey.lost.insert(lost.into());
    }
    edit(remains);

    let request = PlanRequest { task: PlanTask::Recover { in_place }, ..PlanRequest::default() };
    let plan = make(&bed.topology, &recording, &request);
    assert!(plan.applyable, "{:?}", plan.findings);
    plan
}

fn refuses_restore(bed: &Bed, in_place: bool) -> bool {
    let review = review(&recover(bed, in_place, |_| {}), &bed.hosts, None);
    review.findings.iter().any(|finding| finding.code == "E0489")
}

#[test]
fn a_restore_needs_etcdutl_from_3_6_on() {
    let with = |version: &str, names: &[&str]| {
        let tools = names.iter().map(|&name| EtcdTool {
            name: name.into(),
            path: format!("/usr/local/bin/{name}"),
            version: version.parse().ok(),
        });
        let mut bed = outage();
        bed.host(1).readiness.tools = Some(EtcdTools(tools.collect()));
        bed
    };
    assert!(refuses_restore(&with("3.6.16", &["etcd", "etcdctl"]), false));
    assert!(!refuses_restore(&with("3.6.16", &["etcd", "etcdctl"]), true));
    assert!(!refuses_restore(&with("3.6.16", &["etcd", "etcdutl"]), false));
    assert!(!refuses_restore(&with("3.5.30", &["etcd", "etcdctl"]), false));
}

#[test]
fn a_host_that_is_up_is_not_called_unreachable() {
    let told = |with_api_server: &[&str]| {
        let plan = recover(&outage(), false, |remains| {
            remains.hosts.unreadable = ["m2".into(), "m3".into()].into();
            let servers = with_api_server.iter().map(|&name| (name.into(), ApiServer::default()));
            remains.hosts.api_servers = servers.collect();
        });
        assert_eq!(plan.paused_api_servers().count(), with_api_server.len());
        plan.findings.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
    };

    let told = told(&["m1", "m2"]);
    assert!(told.contains("`m2` does not join: its host is up"), "{told}");
    assert!(told.contains("no API server is stopped on `10.0.0.3`\n"), "{told}");
    assert!(!told.contains("cannot be reached") && !told.contains("cannot connect"), "{told}");
}

#[test]
fn a_missing_manifest_is_not_called_disabled() {
    let mut bed = outage().with_pods();
    bed.requests.restart = ["m1", "m2", "m3"].map(Into::into).into();
    let pod = bed.pod(2).clone();
    let with_manifest = |state| Supervisor::Kubelet(Kubelet { state, ..pod.clone() });

    for (supervisor, words) in [
        (with_manifest(ManifestState::Absent), "`/pods/etcd.yaml`, the manifest of m2, is missing"),
        (Supervisor::Unknown, "static pod or container was found for m2"),
        (with_manifest(ManifestState::Parked), "etcd is disabled on the host of m2"),
    ] {
        let mut recording = bed.recording_of_outage();
        let remains = &mut recording.evidence.remains;
        remains.hosts.supervised.remove("m2");
        remains.hosts.supervisors.insert("m2".into(), supervisor);

        let plan = bed.plan_from(&recording);
        let told = plan.findings.iter().map(ToString::to_string).collect::<String>();
        assert!(!plan.applyable && told.contains(words), "{told}");
    }
}
