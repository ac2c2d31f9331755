//! Tests against real etcd servers: `cargo test --test live`.
//!
//! Most tests run on every etcd in `ETCDPLAN_TEST_ETCD`, a list of folders in `PATH` format. The default is
//! the newest etcd.

#![expect(
    clippy::string_slice,
    clippy::disallowed_methods,
    reason = "a test may panic, takes time, and says what happened"
)]

mod access;
mod advice;
mod backups;
mod calls;
mod canaries;
mod certificates;
mod changes;
mod ci_runs;
mod commands;
mod copies;
mod damaged_data;
mod debug_log;
mod desk;
mod divergence;
mod doctor;
mod drills;
mod endpoints;
mod etcdctl;
mod fleets;
mod hints;
mod hooks;
mod identity;
mod in_place;
mod interruptions;
mod laws;
mod locks;
mod looks;
mod machines;
mod manual;
mod messages;
mod new_clusters;
mod one_command_recovery;
mod outages;
mod prepare;
mod recovery;
mod refusals;
mod released;
mod results;
mod reverts;
mod reviews;
mod rollouts;
mod runs;
mod secrets;
#[path = "../shared/shared.rs"]
mod shared;
mod soak;
mod stalled_learners;
mod starts;
mod status;
mod unfinished;
mod upgrades;
mod upkeep;

use std::time::Duration;

use etcdplan::internal::{
    Cluster, ClusterModel, LiveMember, Name, Observation, Password, Settings, Urls,
};
use support::{PASSWORD, Servers, writers};
use tokio::time::{Instant, sleep};

/// How long to wait for the servers to reach an expected state.
const PATIENCE: Duration = Duration::from_secs(60);

/// Settings that connect through m1 only, with the cluster's certificates if it has any.
fn settings(servers: &Servers) -> Settings {
    let file = |name: &str| Some(servers.file(name)).filter(|file| file.exists());
    Settings {
        endpoints: Urls::observed(&[servers.client_url(1)]),
        ca_file: file("ca.crt"),
        cert_file: file("client.crt"),
        key_file: file("client.key"),
        ..Settings::default()
    }
}

fn log_in(user: &str, settings: Settings) -> Settings {
    let password = Some(Password(PASSWORD.to_owned()));
    Settings { user: Some(user.to_owned()), password, ..settings }
}

fn connect(servers: &Servers) -> Cluster {
    Cluster::new(settings(servers)).unwrap()
}

fn name(member: &LiveMember) -> Name {
    member.to_string().into()
}

/// The cluster's notation, without versions or the leader mark.
fn notation(seen: &Observation) -> String {
    let mut model = ClusterModel::observed(seen, 1000, name);
    model.leader = None;
    model.members.values_mut().for_each(|member| member.version = None);
    model.to_string()
}

/// The leader if `leads` is true, otherwise any other member.
fn find(seen: &Observation, leads: bool) -> &LiveMember {
    seen.members.iter().find(|member| seen.leads(member) == leads).unwrap()
}

/// The number of a member that has started.
fn number(member: &LiveMember) -> usize {
    member.to_string().trim_start_matches('m').parse().unwrap()
}

/// Polls until the cluster matches the expected notation.
async fn until(cluster: &Cluster, expected: &str) -> Observation {
    let began = Instant::now();
    loop {
        let last = match cluster.look().await {
            Ok(seen) if notation(&seen) == expected => return seen,
            Ok(seen) => format!("{}\n{seen:#?}", notation(&seen)),
            Err(findings) => format!("{findings:#?}"),
        };
        assert!(began.elapsed() < PATIENCE, "not {expected}: {last}");
        sleep(Duration::from_millis(50)).await;
    }
}
