//! Clusters with authentication: permissions and token expiry.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use etcdplan::internal::{Cluster, Lock, Observation, Op, Password, Settings, Urls, Version};
use support::{Program, Servers, Tls};
use tokio::time::{Instant, sleep};

use crate::calls::insist;
use crate::{PATIENCE, connect, log_in, name, notation, settings, until};

const HEALTHY: &str = "voters=(m1 m2 m3)";

/// Since 3.4.42, 3.5.28 and 3.6.9, a look requires authentication.
fn only_users_look(program: &Program) -> bool {
    let version: Version = program.version.parse().unwrap();
    match version.minor {
        ..=4 => version.patch >= 42,
        5 => version.patch >= 28,
        6 => version.patch >= 9,
        _ => true,
    }
}

/// Tries a look, the lock, a membership call and a backup. Each result is an error code (for the call, the
/// help text), or empty if it succeeded or was not tried.
async fn attempts(servers: &Servers, settings: Settings) -> [String; 4] {
    let cluster = Arc::new(Cluster::new(settings).unwrap());
    let live = match cluster.look().await {
        Ok(live) => live,
        Err(findings) => {
            return [findings[0].code.to_string(), String::new(), String::new(), String::new()];
        }
    };
    assert_eq!(notation(&live), HEALTHY);
    let lock = match Lock::take(&cluster, "somebody", PATIENCE).await {
        Ok(lock) => {
            lock.release().await;
            String::new()
        }
        Err(finding) => finding.code.to_string(),
    };
    let update = Op::UpdatePeerUrls { peer_urls: Urls::observed(&[servers.peer_url(1)]) };
    let call = match cluster.call(&live, &"m1".into(), &update, name).await {
        Ok(()) => String::new(),
        Err(refused) => refused.help[0].text().as_str().to_owned(),
    };
    let folder = tempfile::tempdir().unwrap();
    let backup = cluster.backup(&live, &folder.path().join("backup.db")).await;
    let backup = backup.map_or_else(|finding| finding.code.to_string(), |_| String::new());
    [String::new(), lock, call, backup]
}

/// Before 3.6, the metrics of such a learner say that it votes.
#[tokio::test]
async fn a_reader_sees_a_learner_that_joined_by_a_snapshot() {
    for program in Program::all() {
        let mut servers = Servers::start(&program, 1, None, &["--snapshot-count", "1"]);
        servers.etcdctl(&["member", "add", "m2", "--learner", "--peer-urls", &servers.peer_url(2)]);
        servers.enable_users();
        // A restart drops the log before the last snapshot.
        servers.restart(1);
        let cluster = Cluster::new(log_in("plain", settings(&servers))).unwrap();
        // The restarted member needs a moment to listen.
        while cluster.look().await.is_err() {
            assert_eq!(servers.exit_code(1), None);
        }
        servers.join();
        until(&cluster, "voters=(m1) learners=(m2)").await;
    }
}

#[tokio::test]
async fn who_may_do_what() {
    let root_only = "set `tls.admin: true` in the file and apply it, or log in as a user with the `root` role: `--user` and ETCDPLAN_PASSWORD";
    for program in Program::all() {
        let mut servers = Servers::start(&program, 3, None, &[]);
        until(&connect(&servers), HEALTHY).await;
        servers.enable_users();
        let nobody = if only_users_look(&program) {
            ["E0407", "", "", ""]
        } else {
            ["", "E0442", root_only, "E0473"]
        };
        for (user, expected) in [
            ("", nobody),
            ("plain", ["", "E0442", root_only, "E0473"]),
            ("locker", ["", "", root_only, "E0473"]),
            ("root", ["", "", "", ""]),
        ] {
            let anonymous = settings(&servers);
            let settings = if user.is_empty() { anonymous } else { log_in(user, anonymous) };
            assert_eq!(attempts(&servers, settings).await, expected, "{} {user}", program.version);
        }
        let password = Some(Password("another".to_owned()));
        let wrong = Settings { password, ..log_in("root", settings(&servers)) };
        for wrong in [wrong, log_in("stranger", settings(&servers))] {
            let refused = Cluster::new(wrong).unwrap().look().await.unwrap_err();
            assert_eq!(refused[0].code, "E0406", "{refused:?}");
        }

        // An unprivileged user sees the same as root, once all members have applied the last login.
        let look = async |user| {
            let cluster = Cluster::new(log_in(user, settings(&servers))).unwrap();
            let seen = until(&cluster, HEALTHY).await;
            Observation { observed_at: String::new(), raft_index: None, ..seen }
        };
        let began = Instant::now();
        while look("plain").await != look("root").await {
            assert!(
                began.elapsed() < PATIENCE,
                "{:#?} {:#?}",
                look("plain").await,
                look("root").await
            );
        }

        // Logging in requires quorum.
        let plain = log_in("plain", settings(&servers));
        let lost = Settings { lost: look("plain").await, ..plain.clone() };
        servers.kill(2);
        servers.kill(3);
        let plain = Cluster::new(plain).unwrap();
        match plain.look().await {
            // The survivor may not have noticed yet that its peers are gone.
            Ok(seen) => assert_eq!(notation(&seen).replace('%', "!"), "voters=(m1^ m2! m3!)"),
            Err(findings) => assert_eq!(findings[0].code, "E0435", "{findings:?}"),
        }
        // If the members are already known, a look does not need the member list.
        until(&Cluster::new(lost).unwrap(), "voters=(m1^ m2! m3!)").await;
        servers.restart(2);
        until(&plain, "voters=(m1 m2 m3!)").await;
    }
}

/// One cluster's token is invalid in the other.
#[tokio::test]
async fn two_clusters_with_users() {
    for program in Program::all() {
        let mut clusters = [1, 2].map(|_| Servers::start(&program, 1, None, &[]));
        clusters.iter_mut().for_each(Servers::enable_users);
        let [ours, another] = clusters.each_ref().map(|it| Urls::observed(&[it.client_url(1)]));
        for _ in 0..5 {
            let settings = log_in("root", settings(&clusters[0]));
            let settings = Settings { members: another.clone(), ..settings };
            let seen = Cluster::new(settings).unwrap().look().await.unwrap();
            assert_eq!(seen.members[0].client_urls, ours);
            let stranger = seen.stranger(another.first().unwrap());
            assert!(stranger.starts_with("a member of another cluster: "), "{stranger}");
        }
    }
}

#[tokio::test]
async fn a_login_outlives_its_token() {
    for program in Program::all() {
        let flags = ["--auth-token-ttl=1"];
        let mut servers = Servers::start(&program, 3, Some(Tls::SERVER), &flags);
        // Authentication is not enabled yet.
        let cluster = Cluster::new(log_in("root", settings(&servers))).unwrap();
        until(&cluster, HEALTHY).await;
        servers.enable_users();
        until(&cluster, HEALTHY).await;
        // Leave the token idle until it expires.
        sleep(Duration::from_secs(3)).await;
        until(&cluster, HEALTHY).await;
        // Restarted members forget the token, and a login fails while there is no leader.
        (2..=3).for_each(|i| servers.kill(i));
        servers.restart(1);
        let _ = cluster.look().await;
        (2..=3).for_each(|i| servers.restart(i));
        until(&cluster, HEALTHY).await;
        let update = Op::UpdatePeerUrls { peer_urls: Urls::observed(&[servers.peer_url(1)]) };
        // The next login is 3 s after the failed one. Until then, the answer is "not yet".
        assert_eq!(insist(&cluster, "m1", &update).await, Ok(()));
    }
}

/// If a client does not log in, etcd uses its certificate's common name as the user.
#[tokio::test]
async fn a_certificate_is_a_login() {
    for program in Program::all() {
        let tls = Tls { client: "root", ..Tls::MUTUAL };
        let mut servers = Servers::start(&program, 3, Some(tls), &[]);
        until(&connect(&servers), HEALTHY).await;
        servers.enable_users();
        assert_eq!(attempts(&servers, settings(&servers)).await, ["", "", "", ""]);
        // An explicit login overrides the certificate.
        let plain = attempts(&servers, log_in("plain", settings(&servers))).await;
        assert_eq!(plain[1], "E0442");
    }
}

/// Checking a password takes long at this cost, as it does on a member that is short of CPU.
#[tokio::test]
#[ignore = "quiet: on a busy machine, etcd times out while it adds the users"]
async fn a_slow_login_is_not_sent_again() {
    let mut servers =
        Servers::start(&Program::all().pop().unwrap(), 3, None, &["--bcrypt-cost=13"]);
    until(&connect(&servers), HEALTHY).await;
    servers.enable_users();
    let members = Urls::observed(&[1, 2, 3].map(|member| servers.client_url(member)));
    let settings = Settings { endpoints: members, ..log_in("root", settings(&servers)) };
    Cluster::new(settings).unwrap().look().await.unwrap();
    let logins = (1..=3).map(|member| {
        let mut page = String::new();
        let mut stream =
            TcpStream::connect(servers.client_url(member).trim_start_matches("http://")).unwrap();
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
        stream.read_to_string(&mut page).unwrap();
        let is_counter = |line: &&str| {
            line.starts_with("grpc_server_started_total") && line.contains("\"Authenticate\"")
        };
        page.lines()
            .find(is_counter)
            .map_or(0, |line| line.rsplit(' ').next().unwrap().parse().unwrap())
    });
    assert!((1..=6).contains(&logins.sum::<u32>()));
}

#[tokio::test]
async fn a_refusal_names_the_user_that_etcd_saw() {
    for program in Program::all() {
        let mut servers = Servers::start(&program, 1, Some(Tls::MUTUAL), &[]);
        let live = until(&connect(&servers), "voters=(m1)").await;
        servers.enable_users();
        for (settings, user) in [
            (log_in("plain", settings(&servers)), "etcd saw the user `plain`"),
            (settings(&servers), "the CN of the client certificate"),
        ] {
            let (cluster, file) = (Cluster::new(settings).unwrap(), servers.file("backup.db"));
            let refusal = cluster.backup(&live, &file).await.unwrap_err().to_string();
            assert!(refusal.contains(user), "{refusal}");
        }
    }
}
