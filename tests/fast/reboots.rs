//! What a plan with `--reboot` says. `tests/simulation` runs such plans.

use etcdplan::internal::{DriverKind, Plan, report_of_plan};

use crate::plans::{Inputs, inputs};

const THREE: &str = "voters=(m1* m2 m3)";

fn reboot(names: &str) -> Inputs {
    inputs(THREE, &format!("m1 m2 m3 --reboot {names}"))
}

fn refusal(inputs: &Inputs) -> Option<String> {
    let plan = inputs.document();
    (!plan.applyable).then(|| plan.findings[0].code.to_string())
}

#[test]
fn a_reboot_never_passes_for_a_restart() {
    let (plan, restart) =
        (reboot("m2").document(), inputs(THREE, "m1 m2 m3 --restart m2").document());
    assert_ne!(plan.change_id(), restart.change_id());
    let saved = serde_json::to_string(&plan).unwrap();
    assert_eq!(Plan::from_json(&saved).unwrap(), plan);
    // A release that cannot reboot refuses this requirement.
    assert!(serde_json::to_value(&plan).unwrap()["requires"]["reboot"].is_object());
    assert!(format!("{:?}", report_of_plan(&plan)).contains("reboot the host of `m2` (by hand)"));
}

#[test]
fn the_program_is_part_of_the_change() {
    let with = |program: &str| {
        let mut inputs = reboot("m2");
        inputs.topology.driver.exec =
            serde_json::from_value(serde_json::json!({ "reboot": [program] })).unwrap();
        inputs.document()
    };
    assert_eq!(with("one").summary.manual_steps, 0);
    assert_ne!(with("one").change_id(), with("other").change_id());
}

#[test]
fn a_host_with_two_members_is_refused() {
    let shared = |names| {
        let mut inputs = reboot(names);
        inputs.topology.members[2].host.address = "10.0.0.2".into();
        refusal(&inputs)
    };
    assert_eq!((shared("m2").as_deref(), shared("m1")), (Some("E0561"), None));
}

#[test]
fn local_processes_can_only_restart() {
    let local = |mut inputs: Inputs| {
        inputs.topology.driver.kind = DriverKind::Process;
        refusal(&inputs)
    };
    assert_eq!(local(reboot("m2")).unwrap(), "E0562");
    assert_eq!(local(inputs(THREE, "m1 m2 m3 --restart m2")), None);
}

#[test]
fn a_reboot_brings_no_version_and_no_settings() {
    let mut upgrade = reboot("m1 m2 m3");
    upgrade.topology.cluster.version = "3.5.31".parse().ok();
    upgrade.recording.live.members[0].version = "3.5.30".parse().ok();
    let mut settings = reboot("m1 m2 m3");
    settings.topology.members[0].host.env.insert("ETCD_LOG_LEVEL".into(), "warn".into());
    assert_eq!([upgrade, settings].map(|inputs| refusal(&inputs).unwrap()), ["E0560"; 2]);
}
