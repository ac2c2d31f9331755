//! The commands on a real cluster, as a script uses them: exit codes and key lines of output.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client};
use support::{Network, Program, Servers, Tls};

use crate::desk::Desk;
use crate::{connect, find, number, until};

#[tokio::test]
async fn a_cluster_from_its_first_day() {
    for program in Program::all() {
        let desk = Desk::new(&program);
        let file = desk.start_sandbox(3);
        assert!(file.starts_with("sandbox/topology.yaml\n"), "{file}");
        let status = desk.run("status -f sandbox/topology.yaml", 0);
        assert!(status.contains("voters 3, healthy 3"), "{status}");
        let plan = desk.run("plan -f sandbox/topology.yaml --detailed-exitcode", 0);
        assert!(plan.contains("\nNo changes.\n"), "{plan}");

        // An apply with nothing to do keeps the note about an unfinished apply.
        let is_told = || desk.run("status -f sandbox/topology.yaml", 0).contains("not finished");
        let part = desk.run("apply -f sandbox/topology.yaml --restart all --yes --until 2", 0);
        assert!(!part.contains("nothing to do"), "the leadership move is still ahead: {part}");
        assert!(is_told());
        desk.run("apply -f sandbox/topology.yaml --yes", 0);
        assert!(is_told());
        desk.run("apply -f sandbox/topology.yaml --restart all --yes", 0);
        assert!(!is_told());

        // A plan is reviewed, applied in two parts, and applied again.
        desk.replace("next.yaml", "infra3");
        let plan = desk.run("plan -f sandbox/next.yaml -o plan.json --detailed-exitcode", 2);
        assert!(plan.contains("\nPlan: 1 to add, 0 to change, 1 to destroy.\n"), "{plan}");
        let half = desk.run("apply plan.json --yes --until 2", 0);
        assert!(half.contains("Stopped after 2 of "), "{half}");
        assert!(half.contains("To continue: etcdplan apply plan.json --yes\n"), "{half}");
        // The advice does not depend on the saved plan, which a colleague lacks.
        let status = desk.run("status -f sandbox/next.yaml", 0);
        assert!(status.contains("`etcdplan apply -f sandbox/next.yaml`"), "{status}");
        let again = desk.run("apply plan.json --yes --until 2", 0);
        assert!(again.contains("Nothing was changed."), "{again}");
        let whole = desk.run("apply plan.json --yes", 0);
        assert!(whole.contains("Apply complete! 1 added, 0 changed, 1 destroyed.\n"), "{whole}");
        let again = desk.run("apply plan.json --yes", 0);
        assert!(again.contains("No changes. Every step was already done.\n"), "{again}");

        // The next change makes the plan stale, even if that change takes no lock.
        desk.replace("later.yaml", "infra4");
        desk.run("apply -f sandbox/later.yaml --yes --lock none", 0);
        let stale = desk.run("apply plan.json --yes", 4);
        assert!(stale.contains("has been changed since this plan was made"), "{stale}");
        assert!(stale.contains("Nothing was changed."), "{stale}");

        // The recording and the adopted file both match the cluster.
        let live = desk.run("observe -f sandbox/later.yaml", 0);
        fs::write(desk.folder.path().join("live.json"), live).unwrap();
        desk.run("plan -f sandbox/later.yaml --live live.json --detailed-exitcode", 0);
        let url = url(&fs::read_to_string(desk.folder.path().join("sandbox/later.yaml")).unwrap());
        let adopted = desk.run(&format!("adopt --endpoints {url} --name sandbox"), 0);
        fs::write(desk.folder.path().join("adopted.yaml"), adopted).unwrap();
        desk.run("plan -f adopted.yaml --detailed-exitcode", 0);

        // The alarm prevents writing the lock, but a restart must still work because it is the remedy.
        raise_alarm(&url).await;
        let status = desk.run("status -f adopted.yaml", 3);
        assert!(status.starts_with("sandbox: the cluster is out of space\n"), "{status}");
        let plan = desk.run("plan -f adopted.yaml --detailed-exitcode", 0);
        assert!(plan.starts_with("sandbox: the cluster is out of space\n"), "{plan}");
        let restart = desk.run("apply -f sandbox/later.yaml --restart infra1 --yes", 0);
        assert!(restart.contains("the lock only stops other applies"), "{restart}");

        let saved = desk.run("backup -f adopted.yaml .", 0);
        let saved = saved.lines().next().unwrap();
        assert!(desk.folder.path().join(Path::new(saved)).exists(), "{saved}");
        desk.run("sandbox down", 0);
        desk.run("status -f adopted.yaml", 1);
        desk.run("sandbox down", 3);
    }
}

#[test]
fn what_is_left_to_a_person_is_no_error() {
    for program in Program::all() {
        let desk = Desk::with_sandbox(&program);
        let file = desk.folder.path().join("adopted.yaml");
        let adopt = &format!("adopt --endpoints {} --name two -o adopted.yaml", desk.client_url(0));

        // A full disk must not leave a partial file that would block the next attempt.
        let mut full = Command::new("sh");
        full.args(["-c", "trap '' XFSZ; ulimit -f 0; exec \"$@\"", "sh"]);
        full.arg(env!("CARGO_BIN_EXE_etcdplan")).args(adopt.split(' '));
        assert_eq!(full.current_dir(desk.folder.path()).output().unwrap().status.code(), Some(1));
        assert!(!file.exists());

        // The script that stops the removed member is never run.
        assert!(desk.run(adopt, 0).contains("Wrote adopted.yaml, with 3 members."));
        let text = fs::read_to_string(&file).unwrap();
        let (two, _) = text.split_once("  - name: infra2").unwrap();
        fs::write(&file, format!("{two}policy: {{ allowEvenVoters: true }}\n")).unwrap();
        let scripts = desk.folder.path().join("scripts");
        fs::create_dir(&scripts).unwrap();
        let output = desk.command("apply -f adopted.yaml --yes").env("TMPDIR", &scripts).output();
        let output = output.unwrap();
        let told = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.success(), "{told}");
        assert!(fs::read_dir(&scripts).unwrap().next().is_none(), "a log has the script itself");
        let outline = &format!(
            "To stop infra2, this has to happen on {}:\n      Check that the data",
            desk.address(2)
        );
        assert!(told.find(outline).unwrap() < told.find("main() {").unwrap(), "{told}");
        assert!(told.contains("\nWarning: stopping infra2 has to be done manually"), "{told}");
        assert!(told.contains("Apply complete!") && !told.contains("Error: "), "{told}");
    }
}

#[tokio::test]
async fn an_adopted_file_finds_its_certificates_from_another_folder() {
    let servers = Servers::start(&Program::all()[0], 1, Some(Tls::MUTUAL), &[]);
    until(&connect(&servers), "voters=(m1)").await;
    let desk = Desk::new(&Program::all()[0]);
    for file in ["ca.crt", "client.crt", "client.key"] {
        fs::copy(servers.file(file), desk.folder.path().join(file)).unwrap();
    }
    fs::create_dir(desk.folder.path().join("clusters")).unwrap();
    let flags = "--cacert ca.crt --cert client.crt --key client.key -o clusters/test.yaml";
    desk.run(&format!("adopt --endpoints {} {flags}", servers.client_url(1)), 0);
    let plan = desk.run("plan -f clusters/test.yaml --refresh", 0);
    assert!(plan.contains("[W0510]") && plan.contains("No changes."), "{plan}");
}

/// Two of three voters are alive and will elect a leader within seconds, so quorum is not lost.
#[tokio::test]
async fn an_election_is_waited_for() {
    for program in Program::all() {
        let flags = ["--heartbeat-interval=150", "--election-timeout=1500"];
        let mut servers = Servers::start(&program, 3, None, &flags);
        let seen = until(&connect(&servers), "voters=(m1 m2 m3)").await;
        servers.kill(number(find(&seen, true)));
        let desk = Desk::new(&program);
        let urls = [1, 2, 3].map(|i| servers.client_url(i)).join(",");
        let status = desk.run(&format!("status --endpoints {urls}"), 3);
        assert!(status.contains("voters 3, healthy 2, quorum 2, can lose 0"), "{status}");
    }
}

/// A run that is waiting for the lock has changed nothing yet, and its exit code says so.
#[test]
fn ctrl_c_before_the_first_step() {
    let servers = Servers::start(&Program::all()[0], 1, None, &[]);
    servers.etcdctl(&["put", "etcdplan/lock", "somebody"]);
    let desk = Desk::new(&Program::all()[0]);
    desk.run(&format!("adopt --endpoints {} -o test.yaml", servers.client_url(1)), 0);
    let line = "apply -f test.yaml --restart all --allow-outage --yes --lock-timeout 5m";
    let mut apply = desk.command(line);
    let mut apply = apply.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(apply.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("somebody")), "it does not wait for the lock");
    Command::new("kill").args(["-INT", &apply.id().to_string()]).output().unwrap();
    assert_eq!(apply.wait().unwrap().code(), Some(130));
}

pub(crate) async fn raise_alarm(url: &str) {
    let mut client = Client::connect([url], None).await.unwrap();
    let member = client.status().await.unwrap().header().unwrap().member_id();
    let mut options = AlarmOptions::new();
    options.with_member(member);
    client.alarm(AlarmAction::Activate, AlarmType::Nospace, Some(options)).await.unwrap();
}

/// The first client URL in a file.
fn url(file: &str) -> String {
    let (_, urls) = file.split_once("clientURLs: [").unwrap();
    urls.split(']').next().unwrap().to_owned()
}

/// etcd's own metrics listener is a plain web server.
#[test]
fn files_that_name_a_web_server_are_read_back() {
    let program = Program::all().pop().unwrap();
    let network = Network::free();
    let web = &format!("http://{network}.1:2381");
    let servers = Servers::start(&program, 1, None, &["--listen-metrics-urls", web]);
    let desk = Desk::new(&program);
    desk.run(&format!("adopt --endpoints {},{web} -o t.yaml", servers.client_url(1)), 0);
    let recording = desk.run("observe -f t.yaml", 0);
    assert!(recording.contains(&format!("\"{web}\": \"0000000000000000\"")), "{recording}");
    fs::write(desk.folder.path().join("live.json"), recording).unwrap();
    desk.run("plan -f t.yaml --live live.json -o plan.json", 0);
    desk.run("show plan.json", 0);
}
