//! A copy of a cluster from its backup, and the end of that copy.

use std::fs;

use support::{Program, Servers};

use crate::changes::Stage;
use crate::runs::pids;

#[test]
fn a_copy_is_made_and_destroyed() {
    for program in Program::all() {
        let original = Servers::start(&program, 1, None, &[]);
        let stage = Stage {
            servers: Servers::start(&program, 0, None, &[]),
            folder: tempfile::tempdir().unwrap(),
        };
        let endpoint = format!("--endpoints {}", original.client_url(1));
        let seen = stage.command(&format!("observe {endpoint}")).output().unwrap().stdout;
        let id = serde_json::from_slice::<serde_json::Value>(&seen).unwrap()["clusterID"].clone();
        let lease = original.etcdctl(&["lease", "grant", "3600"]);
        let holder = format!("somebody, in cluster {}", id.as_str().unwrap());
        original.etcdctl(&[
            "put",
            "etcdplan/lock",
            &holder,
            "--lease",
            lease.split(' ').nth(1).unwrap(),
        ]);
        let saved = stage.run(&format!("backup -q {endpoint} ."), 0);

        stage.write("m2 m3 m4");
        let told = stage.run(
            &format!("recover -f test.yaml -o copy.json --foreign-backup --backup {saved}"),
            0,
        );
        assert!(
            told.contains("W0495") && !told.contains("lost") && !told.contains("W0488"),
            "{told}"
        );
        stage.run("apply copy.json --yes --lock-timeout 0s", 0);

        let destroy = "apply -f test.yaml --destroy --allow-outage --yes";
        let running = || pids(&stage.folder.path().join("hosts")).len();
        assert!(stage.run(destroy, 3).contains("E0546"));
        stage.write_cluster_id();
        assert!(stage.run(destroy, 64).contains("--confirm-destroy test"));
        stage.run(&format!("{destroy} --confirm-destroy other"), 1);
        assert_eq!(running(), 3);
        let destroy = format!("{destroy} --confirm-destroy test");
        stage.run(&format!("{destroy} --until 2"), 0);
        assert_eq!(running(), 1);
        // The second time, only the disks show the members.
        for _ in 0..2 {
            let told = stage.run(&destroy, 0);
            assert!(told.contains("Apply complete! 0 added, 0 changed, 3 destroyed."), "{told}");
            let named =
                told.lines().filter_map(|line| line.split_once(" stays in ")?.1.split(' ').next());
            assert_eq!(
                named.filter(|dir| fs::exists(format!("{dir}/member/snap/db")).unwrap()).count(),
                3,
                "{told}"
            );
            assert_eq!(running(), 0);
        }
        stage.edit(|file| file["cluster"]["id"] = id.as_str().unwrap().into());
        assert!(stage.run(&destroy, 3).contains("does not belong to cluster"));
        assert!(original.etcdctl(&["get", "etcdplan/lock"]).contains(&holder));
    }
}
