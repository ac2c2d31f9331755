//! Hosts that have lost power are told from hosts that only the operator cannot reach. etcd counts both as active peers.

use std::thread::sleep;
use std::time::Duration;

use crate::bed::{address, cut, run};
use crate::cluster::{await_health, make_leader, voters};
use crate::layouts::Layout;
use crate::operator::{self, Run, TOPOLOGY, etcdplan, plan};
use crate::recovery::{assert_has, put};

const OPERATOR: &str = "10.77.0.1";

/// How long the operator takes to react. TCP gives up on a peer much later.
const REACTION: Duration = Duration::from_secs(20);

pub(crate) fn story(_: &Layout) {
    operator::adopt();
    put("first");
    hidden_hosts_are_not_lost();
    one_dead_host_is_replaced();
    two_dead_hosts_are_recovered_from();
}

fn hidden_hosts_are_not_lost() {
    println!("== a hidden host");
    let all = [1, 2, 3];
    make_leader(2, &all);
    route(3, "add", OPERATOR);
    operator::replace(3, 4);
    assert_ne!(Run::start(&format!("apply -f {TOPOLOGY} --yes")).finish().code, Some(0));
    plan("--no-refresh", 0).mentions(&["voter, not answering"]);
    assert_eq!(voters(1), all);
    operator::replace(4, 3);

    println!("== a hidden majority");
    route(2, "add", OPERATOR);
    let recover = format!("recover -f {TOPOLOGY} --lost h2 --lost h3");
    etcdplan(&recover, 3).mentions(&["the cluster has a quorum"]);

    println!("== the survivor reaches only a follower of a hidden majority");
    route(2, "add", &address(1));
    sleep(REACTION);
    etcdplan(&recover, 3).mentions(&["h3 is not lost"]);

    route(2, "del", &address(1));
    route(2, "del", OPERATOR);
    route(3, "del", OPERATOR);
    all.into_iter().for_each(await_health);
}

fn one_dead_host_is_replaced() {
    println!("== one dead host");
    cut(3);
    sleep(REACTION);
    operator::replace(3, 4);
    plan("-o replace.json", 0).mentions(&["voter, dead"]);
    etcdplan("apply replace.json --yes", 0);
    assert_has(&["first"]);
}

fn two_dead_hosts_are_recovered_from() {
    println!("== two dead hosts");
    cut(2);
    cut(4);
    sleep(REACTION);
    operator::edit(|topology| {
        topology["members"].as_sequence_mut().unwrap().retain(|member| member["name"] == "h1");
    });
    etcdplan(&format!("recover -f {TOPOLOGY} --lost h2 --lost h4 -o lost.json"), 0);
    etcdplan("apply lost.json --yes --confirm-lost h2 --confirm-lost h4", 0);
    assert_has(&["first"]);
}

/// Adds or deletes a route that drops all that a host sends to an address.
fn route(host: usize, change: &str, to: &str) {
    run(host, &format!("ip route {change} blackhole {to}/32"));
}
