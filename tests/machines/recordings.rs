//! Edits are planned as in a pull request: from a recording that was made with the file before the edit. The merge then
//! applies exactly that id.

use std::fs;

use serde_json::Value;
use support::Program;

use crate::bare_hosts::{assert_members, make_ca};
use crate::bed::{address, cut, run};
use crate::cluster::{self, leader};
use crate::layouts::Layout;
use crate::operator::{self, Output, TOPOLOGY, desk, edit, etcdplan, plan};
use crate::provisions::{begin, set_members};
use crate::upgrades::pin;

const FROM_RECORDING: &str = "--no-refresh --live live.jsonl";

pub(crate) fn reviewed_edits(_: &Layout) {
    let [old, new] = ["3.5.", "3.6."].map(Program::release);
    begin(&[&old, &new]);
    let tls = operator::topology()["tls"].clone();
    edit(|topology| drop(topology.as_mapping_mut().unwrap().remove("tls")));
    set_members(&[1, 2, 3]);
    operator::apply("--bootstrap", 0);
    cluster::use_https(false);

    println!("== a wrong data directory on main does not block its correction");
    edit(|topology| topology["host"]["dataDir"] = "/srv/typo".into());
    record();
    edit(|topology| drop(topology["host"].as_mapping_mut().unwrap().remove("dataDir")));
    plan(FROM_RECORDING, 0).mentions(&["No changes."]);

    println!("== drift after the recording changes no id");
    review(|| {
        operator::set_variable("ETCD_MAX_WALS", "7");
        run(2, "echo ETCD_MAX_SNAPSHOTS=9 >>/etc/default/etcd");
    })
    .mentions(&["ETCD_MAX_WALS"]);

    println!("== `tls` writes files that the recording has not looked for");
    review(|| {
        edit(|topology| topology["tls"] = tls);
        for host in 1..=3 {
            operator::edit_member(host, |member| {
                member["peerURLs"] = vec![format!("http://{}:2380", address(host))].into();
                member["clientURLs"] = vec![format!("http://{}:2379", address(host))].into();
            });
        }
    })
    .mentions(&["/etc/etcd/pki/server.crt", "TLS files of"]);
    cluster::use_https(true);
    review(|| set_members(&[1, 2, 3]));

    println!("== a member keeps its name, and moves to a bare host that the recording lacks");
    review(|| operator::edit_member(3, |member| member["address"] = address(5).into()))
        .mentions(&["Not checked until", "its certificates, unless"]);

    println!("== a dead member is replaced, by a saved plan");
    cut(5);
    leader(&[1, 2]);
    record();
    set_members(&[1, 2, 4]);
    plan(&format!("{FROM_RECORDING} -o saved.json"), 0)
        .mentions(&["Not checked until", &old.version]);
    etcdplan("apply saved.json --yes", 0);
    assert_members(&[1, 2, 4]);

    println!("== the cluster is upgraded, gets a name, has its unit named, and trusts another CA");
    review(|| pin(&new)).mentions(&[&new.version]);
    make_ca("new");
    review(|| {
        edit(|topology| topology["tls"]["names"] = vec!["etcd.example.org"].into());
        edit(|topology| topology["host"]["unit"] = "etcd".into());
        edit(|topology| topology["tls"]["trust"] = vec!["new.crt"].into());
    })
    .mentions(&["lacks a name", "trusts"]);
    operator::assert_no_changes();
}

fn record() {
    let lines = etcdplan(&format!("observe -f {TOPOLOGY} --recursive --hosts"), 0).stdout;
    assert!(!lines.contains("PRIVATE KEY"), "{lines}");
    fs::write(desk().join("live.jsonl"), lines).unwrap();
}

/// Records the cluster, makes an edit, and applies the id of its plan. Returns that plan.
fn review(make_edit: impl FnOnce()) -> Output {
    record();
    make_edit();
    let shown = plan(&format!("{FROM_RECORDING} --write json=plan.json"), 0);
    let saved: Value =
        serde_json::from_slice(&fs::read(desk().join("plan.json")).unwrap()).unwrap();
    operator::apply(&format!("--no-refresh --expect {}", saved["changeID"].as_str().unwrap()), 0);
    shown
}
