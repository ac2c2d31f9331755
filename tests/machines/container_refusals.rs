//! Containers that etcdplan must leave alone. Each is a healthy member on h3, under compose.

use crate::bed::{self, write};
use crate::cluster::{await_health, process, processes, status, voters};
use crate::engine::image;
use crate::layouts::Layout;
use crate::operator::{self, TOPOLOGY, apply, etcdplan, plan};
use crate::writers::Writers;

const VOLUME: &str = "      - ./data:/etcd-data\n";

pub(crate) fn run(layout: &Layout) {
    let writers = Writers::start();
    operator::adopt();
    let (usual, [version, _]) = (layout.settings(3).text, bed::image_versions());
    let (entry_point, tag) = ("/opt/bitnami/scripts/etcd/entrypoint.sh", format!("{version}-r0"));
    bed::engines(&["entry-point", "3", entry_point, &format!("v{tag}")]);
    for (file, word) in [
        (usual.replace(VOLUME, ""), "volume"),
        (usual.replace(VOLUME, "      - /etcd-data\n"), "anonymous"),
        (usual.replacen(&image(&version), &image(&tag), 1), "Bitnami"),
    ] {
        recreate(layout, &file);
        is_refused(layout, word);
    }
    recreate(layout, &usual);
    a_stopped_daemon_stays_stopped();
    writers.verify(&[1, 2, 3]);
}

/// Makes the container anew from this compose file, and carries the member's data over.
fn recreate(layout: &Layout, text: &str) {
    let Layout { file, data_dir, .. } = layout;
    write(3, file, text);
    let script = format!(
        "set -e
        docker stop etcd-etcd-1
        docker cp etcd-etcd-1:/etcd-data - >/root/data.tar
        docker rm --volumes etcd-etcd-1
        rm -rf {data_dir}
        docker compose -f {file} create --pull never etcd
        docker cp - etcd-etcd-1:/ </root/data.tar
        docker start etcd-etcd-1"
    );
    bed::run(3, &script);
    await_health(3);
}

fn is_refused(layout: &Layout, word: &str) {
    let state = || (voters(1), status(3).id, [1, 2, 3].map(process), layout.settings(3));
    let before = state();
    plan("--refresh --restart h3", 3).mentions(&[word]);
    for flag in ["--restart h3", "--replace h3"] {
        apply(flag, 3).mentions(&[word]);
    }
    assert_eq!(state(), before);
}

/// Its socket stays open, so any call of `docker` would start the daemon, and that would start etcd.
fn a_stopped_daemon_stays_stopped() {
    bed::run(3, "systemctl stop docker.service");
    etcdplan(&format!("status -f {TOPOLOGY} --hosts"), 3);
    let states = bed::run(3, "systemctl is-active docker.socket docker.service");
    assert_eq!(states, "active\ninactive\n");
    assert_eq!(processes(3), [0; 0]);
    bed::run(3, "systemctl start docker.service");
}
