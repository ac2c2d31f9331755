//! What a look shows while members come and go.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use etcd_client::{AlarmAction, AlarmType};
use etcdplan::internal::{Cluster, Disturbance, Observation, Op, Settings, Urls};
use support::{Program, Relay, Servers};
use tokio::time::{Instant, sleep};

use crate::calls::insist;
use crate::{PATIENCE, connect, find, number, settings, until};

const HEALTHY: &str = "voters=(m1 m2 m3)";

/// The healthy cluster's notation, with `mark` added to one member.
fn with(member: usize, mark: &str) -> String {
    HEALTHY.replace(&format!("m{member}"), &format!("m{member}{mark}"))
}

#[tokio::test]
async fn one_endpoint_shows_all() {
    for program in Program::all() {
        let servers = Servers::start(&program, 3, None, &[]);
        let through = [1, 2, 3].map(|i| {
            let endpoints = Urls::observed(&[servers.client_url(i)]);
            Cluster::new(Settings { endpoints, ..settings(&servers) }).unwrap()
        });
        // A new cluster is still writing its version. After that all looks agree, since a look writes
        // nothing.
        let began = Instant::now();
        let seen = loop {
            let mut looks = Vec::new();
            for cluster in &through {
                let seen = until(cluster, HEALTHY).await;
                looks.push(Observation { observed_at: String::new(), ..seen });
            }
            if looks.iter().all(|look| *look == looks[0]) {
                break looks.remove(0);
            }
            assert!(began.elapsed() < PATIENCE, "{looks:#?}");
        };
        assert!(seen.leader.is_some() && seen.raft_index > Some(0));
        assert_eq!(seen.version.unwrap().to_string(), minor(&program));
        for member in &seen.members {
            assert_eq!(member.version.unwrap().to_string(), program.version);
            assert_eq!((member.lag, &member.reason), (Some(0), &None));
            assert!(member.started_at > Some(1_700_000_000_000) && member.db_size.unwrap().0 > 0);
        }
        let began = Instant::now();
        for _ in 0..50 {
            through[0].look().await.unwrap();
        }
        println!("{}: a look takes {:?}", program.version, began.elapsed() / 50);
    }
}

/// Metrics pages are cached, but not across the two looks that precede a promotion.
#[tokio::test]
async fn a_cached_page_does_not_hide_a_lost_connection() {
    let mut servers = Servers::start(&Program::all()[0], 3, None, &[]);
    let endpoints = Urls::observed(&[1, 2, 3].map(|i| servers.client_url(i)));
    let everywhere = Settings { endpoints, ..Settings::default() };
    let cluster = Cluster::new(everywhere.clone()).unwrap();
    let follower = number(find(&until(&cluster, HEALTHY).await, false));
    servers.kill(follower);
    sleep(Duration::from_millis(100)).await;
    until(&Cluster::new(everywhere).unwrap(), &with(follower, "!")).await;
    let seen = cluster.look().await.unwrap();
    assert!(seen.members.iter().all(|member| !member.connected), "{seen:#?}");
}

/// A slow member is asked for a compressed metrics page.
#[tokio::test]
async fn metrics_arrive_over_a_slow_link() {
    for program in Program::all() {
        let servers = Servers::start(&program, 1, None, &[]);
        until(&connect(&servers), "voters=(m1)").await;
        let [server, link] = [2379, 2479].map(|port| format!("{}:{port}", servers.address(1)));
        let relay = Relay::open(&link, &server);
        let endpoints = Urls::observed(&[format!("http://{link}")]);
        let cluster = Cluster::new(Settings { endpoints, ..Settings::default() }).unwrap();
        relay.delay_connections(Duration::from_millis(50));
        assert!(cluster.look().await.unwrap().members[0].started_at.is_some());
    }
}

/// `3.5.0`, for 3.5.30.
fn minor(program: &Program) -> String {
    format!("{}.0", program.version.rsplit_once('.').unwrap().0)
}

#[tokio::test]
async fn members_fall_silent_die_and_come_back() {
    for program in Program::all() {
        let mut servers = Servers::start(&program, 3, None, &[]);
        let cluster = connect(&servers);
        let seen = until(&cluster, HEALTHY).await;
        let follower = find(&seen, false);
        let i = number(follower);

        // It still accepts connections, and its peers may not have noticed.
        servers.freeze(i);
        let began = Instant::now();
        until(&cluster, &with(i, "%")).await;
        println!("{}: a look at a frozen member takes {:?}", program.version, began.elapsed());
        servers.thaw(i);
        until(&cluster, HEALTHY).await;

        servers.kill(i);
        let dead = until(&cluster, &with(i, "!")).await;
        assert!(dead.member(follower.id).unwrap().reason.is_some());
        servers.restart(i);
        let back = until(&cluster, HEALTHY).await;
        let started_at = |seen: &Observation| seen.member(follower.id).unwrap().started_at;
        assert!(started_at(&back) > started_at(&seen));

        // Looks during the election may show anything, so retry until there is a new leader.
        let leader = number(find(&back, true));
        servers.kill(leader);
        let seen = until(&cluster, &with(leader, "!")).await;
        let next = number(find(&seen, true));
        servers.kill(next);
        let left = 6 - leader - next;
        let lost = with(left, "^").replace(&format!("m{leader}"), &format!("m{leader}!"));
        let lost = lost.replace(&format!("m{next}"), &format!("m{next}!"));
        until(&cluster, &lost).await;
    }
}

#[tokio::test]
async fn alarms_and_downgrades() {
    for program in Program::all() {
        let servers = Servers::start(&program, 3, None, &["--quota-backend-bytes=2000000"]);
        let cluster = connect(&servers);
        until(&cluster, HEALTHY).await;
        if program.meets("`etcdctl downgrade`", |program| program.version.as_str() >= "3.6") {
            let minor: u32 = program.version.split('.').nth(1).unwrap().parse().unwrap();
            servers.etcdctl(&["downgrade", "enable", &format!("3.{}.0", minor - 1)]);
            until(&cluster, &format!("{HEALTHY} disturbances=(downgrade)")).await;
            servers.etcdctl(&["downgrade", "cancel"]);
        }
        until(&cluster, HEALTHY).await;
        // The first write that exceeds the quota raises the alarm.
        let value = "x".repeat(100_000);
        while servers.try_etcdctl(&["put", "key", &value]).is_ok() {}
        let full = until(&cluster, &format!("{HEALTHY} disturbances=(NOSPACE)")).await;
        let evidence = full.disturbances[&Disturbance::NoSpace].as_str();
        assert!(evidence.starts_with("the alarm is active for m"), "{evidence}");

        // etcd raises CORRUPT when members hold different data.
        servers.etcdctl(&["alarm", "disarm"]);
        let mut client = etcd_client::Client::connect([servers.client_url(1)], None).await.unwrap();
        let member = full.members.iter().find(|member| number(member) == 3).unwrap();
        let mut options = etcd_client::AlarmOptions::new();
        options.with_member(member.id.0);
        let (activate, corrupt) = (AlarmAction::Activate, AlarmType::Corrupt);
        client.alarm(activate, corrupt, Some(options)).await.unwrap();
        until(&cluster, "voters=(m1 m2 m3#) disturbances=(CORRUPT)").await;

        // Removing m3 must also clear its alarm, which etcd would keep. Move leadership first, as a plan
        // does.
        if full.leader == Some(member.id) {
            let to = Op::MoveLeader { to: "m1".into() };
            insist(&cluster, "m3", &to).await.unwrap();
        }
        insist(&cluster, "m3", &Op::Remove).await.unwrap();
        until(&cluster, "voters=(m1 m2)").await;
    }
}

/// `--force-new-cluster` keeps the cluster id. If the other members cannot reach that member, they continue
/// without it. Otherwise it tells them that they were removed, and they exit. The file's only endpoint is
/// that member.
#[tokio::test]
async fn two_clusters_with_one_id() {
    for program in Program::all() {
        let mut servers = Servers::start(&program, 3, None, &[]);
        let cluster = connect(&servers);
        until(&cluster, HEALTHY).await;
        servers.kill(1);
        let (peer, client) = (servers.peer_url(9), servers.client_url(1));
        let mut etcd = Command::new(program.path("etcd"));
        etcd.args(["--force-new-cluster", "--name", "m1", "--data-dir"]).arg(servers.data_dir(1));
        etcd.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        etcd.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        let mut alone = etcd.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let members = [1, 2, 3].map(|i| {
            let (peer, client) = (servers.peer_url(i), servers.client_url(i));
            format!("  - {{ name: m{i}, peerURLs: ['{peer}'], clientURLs: ['{client}'] }}\n")
        });
        let file = format!(
            "apiVersion: etcdplan/v2\ncluster: {{ name: split }}\nconnect: {{ endpoints: ['{client}'] }}\n\
             members:\n{}",
            members.concat()
        );
        let path = servers.file("split.yaml");
        fs::write(&path, file).unwrap();
        let began = Instant::now();
        let told = loop {
            let mut etcdplan = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
            let output = etcdplan.args(["plan", "-f"]).arg(&path).output().unwrap();
            let told = String::from_utf8(output.stdout).unwrap();
            if told.contains("[E0337]") || began.elapsed() > PATIENCE {
                break told;
            }
        };
        alone.kill().unwrap();
        alone.wait().unwrap();
        assert_eq!(told.split_whitespace().filter(|word| *word == "lists").count(), 2, "{told}");
    }
}
