//! `status` for programs.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client};
use serde_json::{Value, json};
use support::{Program, Servers};
use tempfile::TempDir;

use crate::changes::Stage;
use crate::{connect, find, number, until};

#[tokio::test]
async fn programs_read_the_status() {
    let servers = Servers::start(&Program::all()[0], 3, None, &[]);
    let live = until(&connect(&servers), "voters=(m1 m2 m3)").await;
    let mut stage = Stage { servers, folder: TempDir::new().unwrap() };
    stage.write("m1 m2 m3");
    let command = "status -f test.yaml --format json";
    let status = |stage: &Stage, code| stage.run(command, code).parse::<Value>().unwrap();

    let healthy = status(&stage, 0);
    let members = live.members.iter().enumerate().map(|(at, member)| {
        let (told, url) = (&healthy["members"][at], stage.servers.client_url(number(member)));
        assert!(told["dbSizeBytes"].as_u64() > Some(0) && told["lag"].is_u64(), "{told}");
        json!({
            "id": member.id, "name": member.name, "role": "voter", "leader": live.leads(member),
            "health": "healthy", "reasons": [], "version": stage.servers.program.version,
            "dbSizeBytes": told["dbSizeBytes"], "lag": told["lag"],
            "dbSizeInUseBytes": told["dbSizeInUseBytes"].as_u64().unwrap(),
            "quotaBytes": 1_u64 << 31, "revision": 1,
            "endpoint": url, "clientURLs": [url], "peerURLs": member.peer_urls,
        })
    });
    let expected = json!({
        "formatVersion": "1.0", "clusterID": live.cluster_id, "clusterVersion": live.version,
        "clusterName": "test", "observedAt": healthy["observedAt"], "leaderID": live.leader,
        "standing": { "voters": 3, "healthy": 3, "quorum": 2, "canLose": 1 },
        "members": members.collect::<Value>(), "disturbances": [],
    });
    assert_eq!(healthy, expected);

    let (leader, follower) = (find(&live, true), find(&live, false));
    let mut client = Client::connect([stage.servers.client_url(1)], None).await.unwrap();
    let mut alarm = AlarmOptions::new();
    alarm.with_member(leader.id.0);
    client.alarm(AlarmAction::Activate, AlarmType::Nospace, Some(alarm)).await.unwrap();
    stage.servers.kill(number(follower));
    let troubled = status(&stage, 3);
    assert_eq!(troubled["disturbances"][0]["code"], "E0330");
    assert_eq!(troubled["findings"][1]["code"], "W0305");
    let metrics = stage.run("status -f test.yaml --format prometheus", 0);
    for sample in [
        format!("etcdplan_can_lose{{cluster_id=\"{}\",cluster=\"test\"}} 0\n", live.cluster_id),
        format!("name=\"{leader}\",alarm=\"NOSPACE\"}} 1\n"),
        format!("name=\"{follower}\",alarm=\"NOSPACE\"}} 0\n"),
        format!("name=\"{follower}\",health=\"healthy\"}} 0\n"),
    ] {
        assert!(metrics.contains(&sample), "{sample}{metrics}");
    }

    two_files_get_a_line_each(&stage);

    // Watching outlasts the cluster, and ends with its reader.
    let mut watch = stage.command(&format!("{command} --watch 100ms"));
    let mut watch = watch.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    let mut looks = lines.map(|line| line.unwrap().parse::<Value>().unwrap());
    assert!(looks.any(|look| look["standing"]["voters"] == 3));
    (1..=3).for_each(|i| stage.servers.kill(i));
    assert!(looks.any(|look| look["diagnostics"][0]["code"] == "E0402"));
    drop(looks);
    assert!(watch.wait().unwrap().success());
    assert_eq!(status(&stage, 1)["diagnostics"][0]["code"], "E0402");
}

/// A frozen process is as silent as a host that is off.
#[test]
fn silence_may_be_a_lost_quorum() {
    let servers = Servers::start(&Program::all()[0], 3, None, &[]);
    let mut stage = Stage { servers, folder: TempDir::new().unwrap() };
    stage.write("m1 m2 m3");
    for i in [2, 3] {
        stage.servers.freeze(i);
    }
    let says_so = |stage: &Stage, command: &str| {
        let output = stage.command(&format!("{command} -f test.yaml")).output().unwrap();
        let told = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(told.contains("quorum may be lost") && told.contains("etcdplan recover"), "{told}");
    };
    says_so(&stage, "status");
    says_so(&stage, "plan");
    // Now the survivor hangs.
    stage.servers.restart(1);
    says_so(&stage, "status");
    says_so(&stage, "plan");
}

/// The cluster has an alarm, and a member is down.
fn two_files_get_a_line_each(stage: &Stage) {
    let copy = "apiVersion: etcdplan/v2\nextends: test.yaml\ncluster: { name: copy }";
    std::fs::write(stage.folder.path().join("copy.yaml"), copy).unwrap();
    let status = |flags, code| stage.run(&format!("status -f test.yaml copy.yaml {flags}"), code);

    let table = status("--format text", 3);
    let rows = table.lines().filter(|line| line.contains(" 2/3 ") && line.contains("[E0330]"));
    assert_eq!(rows.count(), 2, "{table}");

    let documents = status("--format json --recursive", 3);
    let last: Value = documents.lines().nth(1).unwrap().parse().unwrap();
    assert_eq!([&last["clusterName"], &last["file"]], ["copy", "copy.yaml"]);
    assert!(last["findings"].to_string().contains("E0142"), "{last}");

    let metrics = status("--format prometheus", 0);
    let gauge = metrics.lines().skip_while(|line| !line.contains("etcdplan_voters"));
    assert_eq!(gauge.take_while(|line| line.contains("etcdplan_voters")).count(), 4, "{metrics}");
}
