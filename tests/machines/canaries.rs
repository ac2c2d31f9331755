//! A crashing canary stops the run under every supervisor, and good changes raise no alarm.

use std::fs;

use support::Program;

use crate::bed::{self, folder, wait_for};
use crate::cluster::{make_leader, process};
use crate::layouts::Layout;
use crate::operator::{self, Run, TOPOLOGY, apply, assert_no_changes, desk, set_variable};
use crate::upgrades::{assert_all_run, install, pin};
use crate::writers::Writers;

pub(crate) fn a_crash_stops_the_run(_: &Layout) {
    operator::adopt();
    let good_file = fs::read(desk().join(TOPOLOGY)).unwrap();
    make_leader(3, &[1, 2, 3]);
    let others = [2, 3].map(process);

    set_variable("ETCD_MAX_WALS", "7");
    operator::edit(|file| file["policy"]["minHealthyTime"] = "5m".into());
    // Go prints the signal and its stacks, as it does after a segmentation fault.
    for (signal, cause) in [("ABRT", "SIGABRT"), ("KILL", "10.77.0.11")] {
        let run = Run::start(&format!("apply -f {TOPOLOGY} --yes"));
        wait_for("the watch", || {
            fs::read_to_string(desk().join("stderr")).unwrap().contains("watching h1").then_some(())
        });
        bed::run(1, &format!("kill -{signal} {}", process(1)));
        run.finish().expect(5).mentions(&["E0456", cause, "Stopped after 1 of 4 steps"]);
        assert_eq!([2, 3].map(process), others);
    }

    fs::write(desk().join(TOPOLOGY), good_file).unwrap();
    apply("--restart h1", 0);
    assert_eq!([2, 3].map(process), others);
    assert_no_changes();
}

/// 31 rolling changes with the default policy, from etcd 3.4 to 3.7, while clients write.
pub(crate) fn good_changes_raise_no_alarm(_: &Layout) {
    let writers = Writers::start();
    operator::adopt();
    let config = folder().join("ssh/config").display().to_string();
    let package = r#"ssh -F "$0" "$ETCDPLAN_HOST" sudo systemctl restart etcd"#;
    operator::edit(|file| {
        file["policy"].as_mapping_mut().unwrap().remove("minHealthyTime");
        file["policy"]["backup"] = "none".into();
        file["hooks"]["install"] = vec!["sh", "-c", package, &config].into();
    });
    let roll = |flags: &str| apply(flags, 0).mentions(&["watching", "Apply complete!"]);

    for upgrade in [Some("3.5."), Some("3.6."), Some("3.7."), None] {
        for count in 5000..5005 {
            set_variable("ETCD_SNAPSHOT_COUNT", &count.to_string());
            roll("");
        }
        roll("--restart all");
        roll("--reboot all");

        if let Some(etcd) = upgrade.map(Program::release) {
            pin(&etcd);
            install(&etcd);
            roll("");
            assert_all_run(&etcd);
        }
    }
    writers.verify(&[1, 2, 3]);
}
