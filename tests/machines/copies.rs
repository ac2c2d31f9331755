//! A new cluster on one host, its copy on three others, and the end of that copy, as `docs/tasks/bootstrap.md` describes it.

use std::fs;

use crate::bed::{self, address};
use crate::cluster::{await_health, endpoint, etcdctl, process, processes};
use crate::layouts::Layout;
use crate::operator::{self, TOPOLOGY, apply, desk, edit, etcdplan};
use crate::recovery::assert_has;

const ORIGINAL: usize = 5;
const COPY: [usize; 3] = [1, 2, 3];
pub(crate) const DESTROY: &str = "--destroy --allow-outage --confirm-destroy bed";

pub(crate) fn run(layout: &Layout) {
    operator::adopt();
    let certificates = layout.settings(1).text;
    write_cluster_id();
    apply(DESTROY, 0).mentions(&["3 destroyed", layout.data_dir]);
    for host in COPY {
        bed::run(host, &format!("rm -r {}/member", layout.data_dir));
    }
    edit(|topology| drop(topology["cluster"].as_mapping_mut().unwrap().remove("id")));
    let staging = fs::read(desk().join(TOPOLOGY)).unwrap();

    println!("== the original");
    operator::replace(1, ORIGINAL);
    edit(|topology| {
        topology["members"].as_sequence_mut().unwrap().retain(|member| member["name"] == "h5");
        topology["connect"]["endpoints"] = vec![endpoint(ORIGINAL)].into();
        topology["host"]["dataDir"] = layout.data_dir.into();
    });
    let certificates = certificates.replace(&address(1), &address(ORIGINAL));
    let settings =
        certificates.lines().filter(|line| line.contains("_FILE=") || line.contains("_AUTH="));
    for (name, value) in settings.filter_map(|line| line.split_once('=')) {
        operator::set_variable(name, value.trim_matches('"'));
    }
    apply("--bootstrap", 0);
    etcdctl(ORIGINAL, &["put", "key/first", "value"]).unwrap();
    let saved = etcdplan(&format!("backup -q -f {TOPOLOGY} ."), 0).stdout;
    let state = || (process(ORIGINAL), etcdctl(ORIGINAL, &["get", "", "--prefix"]));
    let before = state();

    println!("== the copy");
    fs::write(desk().join(TOPOLOGY), staging).unwrap();
    etcdplan(&format!("recover -f {TOPOLOGY} --foreign-backup -o copy.json --backup {saved}"), 0)
        .mentions(&["W0495"]);
    etcdplan("apply copy.json --yes", 0);
    await_health(3);
    assert_has(&["first"]);

    println!("== its end");
    write_cluster_id();
    bed::cut(2);
    apply(DESTROY, 5).mentions(&["E0547", &address(2)]);
    assert!(processes(1).is_empty() && processes(3).is_empty());
    apply(DESTROY, 5).mentions(&["E0547", &address(2)]);
    bed::power_on(2);
    apply(DESTROY, 0).mentions(&["3 destroyed"]);
    for host in COPY {
        bed::reboot(host);
        assert_eq!(
            bed::run(
                host,
                "systemctl is-system-running --wait >/dev/null; systemctl is-active etcd || true"
            )
            .trim(),
            "inactive"
        );
        assert!(processes(host).is_empty(), "etcd still runs on the old host");
        bed::run(host, &format!("test -s {}/member/snap/db", layout.data_dir));
    }
    assert_eq!(state(), before);
}

fn write_cluster_id() {
    let seen: serde_yaml::Value =
        serde_yaml::from_str(&etcdplan(&format!("observe -f {TOPOLOGY}"), 0).stdout).unwrap();
    edit(|topology| topology["cluster"]["id"] = seen["clusterID"].clone());
}
