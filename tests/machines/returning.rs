//! A host joins again, and still has the data of its removed member.

use crate::bed::{self, cut, power_on, wait_for};
use crate::cluster::{leader, processes, status, voters};
use crate::layouts::Layout;
use crate::operator::{self, Run, TOPOLOGY, apply, plan};
use crate::writers::Writers;

/// h3 is replaced while it is off, so it comes back with a supervisor that starts its removed member again and again.
pub(crate) fn run(layout: &Layout) {
    let writers = Writers::start();
    operator::adopt();
    cut(3);
    leader(&[1, 2]);
    operator::replace(3, 4);
    apply("", 0);
    power_on(3);
    operator::replace(4, 3);
    // A moment in which the old etcd runs is refused, and the help says to stop it.
    wait_for("a moment without the old etcd", || {
        let ended = Run::start(&format!("apply -f {TOPOLOGY} --yes")).finish();
        assert!(matches!(ended.code, Some(0 | 3)));
        (ended.code == Some(0)).then_some(())
    });
    assert_eq!(voters(3), [1, 2, 3]);
    a_removed_host_joins_again(layout, 4, 3);
    writers.verify(&[1, 2, 4]);
}

/// `returns` has the data of a member that etcdplan has removed, and takes the place of `leaves`.
pub(crate) fn a_removed_host_joins_again(layout: &Layout, returns: usize, leaves: usize) {
    let in_data = |command: &str| bed::run(returns, &format!("cd {}; {command}", layout.data_dir));
    let digest = in_data("sha256sum <member/snap/db");
    operator::replace(leaves, returns);
    plan("--no-refresh", 0).mentions(&["any data left by a removed member to `member.removed-ID`"]);
    let warned = plan("", 0).all;
    let (_, id) = warned.split_once("still has the data of the removed member ").unwrap();
    let name = format!("member.removed-{}", &id[..16]);

    in_data(&format!("mkdir -p {name}/snap"));
    apply("", 3).mentions(&[&name, "exists"]);
    assert_eq!(processes(returns), [0; 0]);
    in_data(&format!("rm -r {name}"));

    apply("", 0).mentions(&[&name]);
    assert_ne!(format!("{:016x}", status(returns).id), id[..16]);
    assert_eq!(in_data(&format!("sha256sum <{name}/snap/db")), digest);
}
