//! An operator who reaches only the ssh port of a jump host, h5, and has no certificate.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::bed::{self, address, cut, folder, outside, run, wait_for, write};
use crate::cluster::{await_health, leader, process, voters};
use crate::layouts::{Layout, Syntax};
use crate::operator::{self, Output, Run, TOPOLOGY, apply, assert_no_changes, desk, etcdplan};
use crate::recovery::{assert_has, put};
use crate::writers::Writers;

const JUMP_HOST: usize = 5;

/// Adopts the cluster, and restarts a member.
pub(crate) fn first_steps(layout: &Layout) {
    operator::move_outside();
    operator::upload_whole_program();
    let certificate =
        if layout.syntax == Syntax::Manifest { "healthcheck-client.crt" } else { "cp1:/" };
    configure("");
    let from_host = "--from-host cp1 --ssh-config 'my ssh/config'";
    etcdplan(&format!("status {from_host} --hosts"), 0).mentions(&[
        "Using the certificate",
        certificate,
        "h3 cp3",
    ]);
    etcdplan(&format!("adopt {from_host} --name bed -o {TOPOLOGY}"), 0);
    let file = operator::topology();
    assert_eq!(
        serde_yaml::to_string(&file["connect"]).unwrap(),
        "via: ssh\nsshLike: cp1\ncredentials: host\n"
    );
    assert_eq!(file["members"][2]["host"]["address"], "cp3");
    assert_no_changes();
    for target in [from_host, "-f bed.yaml"] {
        etcdplan(&format!("etcdctl {target} -- endpoint health --cluster"), 0)
            .mentions(&["10.77.0.13:2379 is healthy"]);
    }

    let before = process(2);
    operator::plan("--restart h2 -o restart.json", 0);
    etcdplan("apply restart.json --yes", 0);
    assert_ne!(process(2), before);
    assert_nothing_is_left();
}

pub(crate) fn story(layout: &Layout) {
    first_steps(layout);
    put("first");
    let doctor = Run::start(&format!("doctor -f {TOPOLOGY} --format json")).finish();
    // A busy machine may have a slow disk, so the verdict is open.
    assert!([Some(0), Some(3)].contains(&doctor.code));
    doctor.mentions(&["etcdplan/"]);
    etcdplan(&format!("backup -f {TOPOLOGY} backups --keep 1"), 0);

    let writers = Writers::start();
    the_leader_is_replaced_in_spite_of_a_cut();
    writers.verify(&voters(4));
    a_lost_quorum_is_recovered();
    assert_nothing_is_left();
}

/// What can be wrong with ssh is named, and makes no member dead.
pub(crate) fn faults(layout: &Layout) {
    first_steps(layout);
    etcdplan(&format!("adopt --endpoints https://{}:2379", address(1)), 1)
        .mentions(&["--from-host"]);
    a_host_has_no_member_or_two();
    hosts_have_aliases_for_their_keys();
    forwarding_is_forbidden();
    host_keys_are_not_checked();
    the_jump_host_asks();
    the_operators_master_is_used();
    a_kill_leaves_nothing();
    a_host_resolves_its_own_name_to_loopback();
    sudo_is_needed_only_for_the_key();
}

/// The configuration knows the first members only by aliases, and h4 not at all. Its path has a space.
fn configure(first_lines: &str) -> PathBuf {
    let aliases =
        [1, 2, 3].map(|host| format!("Host cp{host}\nHostName {}\n", address(host))).concat();
    let usual = fs::read_to_string(folder().join("ssh/config")).unwrap();
    let path = desk().join("my ssh/config");
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    let text =
        format!("{first_lines}\n{aliases}Host cp*\nProxyJump jump\nConnectTimeout 30\n{usual}");
    fs::write(&path, text).unwrap();
    path
}

fn status(code: i32) -> Output {
    etcdplan(&format!("status -f {TOPOLOGY}"), code)
}

fn the_leader_is_replaced_in_spite_of_a_cut() {
    let old = leader(&[1, 2, 3]);
    operator::replace(old, 4);
    // The new member waits in its start, so that the cut comes in the middle of the run.
    let hold = "[Service]\nExecStartPre=+/bin/sh -c 'touch /starting; until [ -e /go ]; do sleep 0.2; done'\n";
    write(4, "/etc/systemd/system/etcd.service.d/hold.conf", hold);
    let mut first = Run::start(&format!("apply -f {TOPOLOGY} --yes"));
    wait_for("the start", || {
        (first.has_ended() || run(4, "ls /").contains("starting")).then_some(())
    });
    run(JUMP_HOST, "ip route add blackhole 10.78.0.2/32");
    run(4, "touch /go");
    let ended = first.finish();
    assert_ne!(ended.code, Some(0));
    ended.mentions(&["the lock was not renewed", "ssh reaches no member"]);
    assert!(!ended.all.contains("etcdplan recover"));
    let last_wait = ended.all.lines().rfind(|line| line.contains("start h4: waiting"));
    assert!(!last_wait.unwrap().contains("it has not started"), "{last_wait:?} is out of date");
    [1, 2, 3].into_iter().for_each(await_health);

    run(JUMP_HOST, "ip route del blackhole 10.78.0.2/32");
    apply("--lock-timeout 1m", 0);
    assert_eq!(voters(4), operator::hosts());
}

/// No etcd runs on the survivor, so the certificate is found by its stored settings. No alias is left among the members.
fn a_lost_quorum_is_recovered() {
    let [one, other, _] = voters(4)[..] else { panic!("three voters") };
    cut(one);
    cut(other);
    run(4, "systemctl stop etcd");
    operator::edit(|file| {
        file["members"].as_sequence_mut().unwrap().retain(|it| it["name"] == "h4");
    });
    etcdplan(&format!("recover -f {TOPOLOGY} -o lost.json"), 3).mentions(&["it may be alive"]);
    etcdplan(&format!("recover -f {TOPOLOGY} --lost h{one} --lost h{other} -o lost.json"), 0);
    etcdplan(&format!("apply lost.json --yes --confirm-lost h{one} --confirm-lost h{other}"), 0);
    assert_has(&["first"]);
}

fn a_host_has_no_member_or_two() {
    let from = |more: &str, code| {
        etcdplan(&format!("status --ssh-config 'my ssh/config' --from-host {more}"), code)
    };
    from("jump", 1).mentions(&["no member was found on jump"]);
    let url = "http://127.0.0.1:2479";
    run(
        1,
        &format!(
            "systemd-run --unit events -p Type=notify etcd --name events --data-dir /events \
        --listen-peer-urls http://127.0.0.1:2480 --listen-client-urls {url} --advertise-client-urls {url}"
        ),
    );
    from("cp1", 1).mentions(&["more than one member", &format!("events: --endpoints {url}")]);
    from(&format!("ops@cp1 --endpoints {url}"), 0).mentions(&["events"]);
    status(0);
    run(1, "systemctl stop events");
}

/// Each key is known only by its alias, and h3 has left the file.
fn hosts_have_aliases_for_their_keys() {
    let known = fs::read_to_string(folder().join("ssh/known_hosts")).unwrap();
    let (mut renamed, mut aliases) = (known, String::new());
    for host in 1..=3 {
        renamed = renamed.replace(&address(host), &format!("key{host}"));
        aliases.extend([format!("Host cp{host}\nHostKeyAlias key{host}\n")]);
    }
    fs::write(desk().join("known"), renamed).unwrap();
    configure(&format!("{aliases}Host *\nUserKnownHostsFile {}", desk().join("known").display()));
    let whole = operator::topology();
    operator::edit(|file| {
        file["members"].as_sequence_mut().unwrap().pop();
        file["policy"]["allowEvenVoters"] = true.into();
    });
    let plan = operator::plan("--refresh", 0);
    assert!(
        !plan.all.contains("W0510") && !plan.all.contains("W0570") && !plan.all.contains("W0512")
    );
    operator::edit(|file| *file = whole);
    configure("");
}

fn allow_forwarding(hosts: &[usize], answer: &str) {
    for &host in hosts {
        write(
            host,
            "/etc/ssh/sshd_config.d/forwarding.conf",
            &format!("AllowTcpForwarding {answer}\n"),
        );
        run(host, "systemctl reset-failed ssh; systemctl restart ssh");
    }
}

fn forwarding_is_forbidden() {
    allow_forwarding(&[2], "no");
    status(0).mentions(&["W0570", "sshd on cp2 forbids forwarding"]);
    allow_forwarding(&[1, 3], "no");
    for command in ["status", "recover", "plan --bootstrap", "plan --destroy"] {
        let output = Run::start(&format!("{command} -f {TOPOLOGY}")).finish();
        output.mentions(&["E0570", "AllowTcpForwarding"]);
        assert!(output.code != Some(0) && !output.all.contains("etcdplan recover"));
    }
    allow_forwarding(&[1, 2, 3], "local");
}

fn host_keys_are_not_checked() {
    configure("StrictHostKeyChecking accept-new\nUserKnownHostsFile /dev/null");
    status(1).mentions(&["no certificate is read from cp1", "--cert"]);
}

/// `script` provides the terminal. The first command needs a tunnel, and the second a root shell too.
fn the_jump_host_asks() {
    configure("Host jump\nBatchMode no\nStrictHostKeyChecking ask\nUserKnownHostsFile /dev/null");
    for more in [String::new(), format!("--hosts {}", own_certificate())] {
        let line =
            format!("{} --color never status -f {TOPOLOGY} {more}", operator::program().display());
        let output = outside()
            .args(["script", "-qec", &line, "/dev/null"])
            .current_dir(desk())
            .output()
            .unwrap();
        let shown = String::from_utf8(output.stdout).unwrap();
        println!("{shown}");
        assert!(shown.contains("question") && !shown.contains("does not answer"));
    }
    assert_nothing_is_left();
}

/// As after a second factor, only the master leads to h2.
fn the_operators_master_is_used() {
    let short = tempfile::tempdir_in("/tmp").unwrap();
    let socket = short.path().join("master");
    let mut ssh = outside();
    ssh.args(["ssh", "-NM", "-J", "jump", "-F"])
        .arg(folder().join("ssh/config"))
        .arg("-S")
        .arg(&socket);
    let mut master = ssh.arg(address(2)).spawn().unwrap();
    wait_for("the master", || socket.exists().then_some(()));
    configure(&format!("Host cp2\nControlPath {}\nPubkeyAuthentication no", socket.display()));
    assert!(!status(0).all.contains("W0570"));
    run(2, "systemctl stop etcd");
    await_health(1);
    status(3).mentions(&["connection refused"]);
    apply("--restart h2", 0);
    assert!(master.try_wait().unwrap().is_none());
    master.kill().unwrap();
    master.wait().unwrap();
    configure("");
}

fn a_kill_leaves_nothing() {
    let mut watch = Run::start(&format!("status -f {TOPOLOGY} --watch"));
    wait_for("a status", || {
        fs::read_to_string(desk().join("stdout")).unwrap().contains("h3").then_some(())
    });
    assert_eq!(bed::succeed(outside().args(["ss", "-Hltn"])), "");
    let sockets = bed::succeed(outside().args(["ss", "-Hlx"]));
    let folders: Vec<_> =
        sockets.split_whitespace().filter_map(|word| Some(word.split_once("/socket")?.0)).collect();
    assert_eq!(
        bed::succeed(Command::new("stat").args(["-c", "%a"]).args(&folders)),
        "700\n".repeat(3)
    );
    watch.kill();
    assert_nothing_is_left();
    assert!(folders.iter().all(|folder| !fs::exists(folder).unwrap()));
}

fn a_host_resolves_its_own_name_to_loopback() {
    write(1, "/etc/hosts", "127.0.0.1 localhost\n127.0.1.1 h1\n");
    let file = "apiVersion: etcdplan/v2\ncluster: { name: bed }\nconnect: { via: ssh, sshLike: cp1 }\n\
                driver: { kind: manual, ssh: { configFile: my ssh/config } }\n\
                members: [{ name: h1, peerURLs: ['https://h1:2380'], clientURLs: ['https://h1:2379'], host: { address: cp1 } }]";
    fs::write(desk().join("named.yaml"), file).unwrap();
    let seen = etcdplan(&format!("observe -f named.yaml {}", own_certificate()), 0).stdout;
    assert_eq!(
        serde_json::from_str::<serde_json::Value>(&seen).unwrap()["addresses"]["h1"][0],
        address(1)
    );
}

fn sudo_is_needed_only_for_the_key() {
    write(1, "/etc/sudoers.d/ops", "Defaults log_output\nops ALL=(ALL) NOPASSWD: ALL\n");
    run(2, "rm /etc/sudoers.d/ops");
    status(0);
    run(3, "usermod --shell /usr/sbin/nologin ops");
    status(1).mentions(&["I/O log", "--cert"]);
    // The options are those of the manual's page on pull requests.
    let options =
        r#"restrict,port-forwarding,permitopen="*:2379",permitopen="*:2380",command="false""#;
    run(1, &format!("sed -i 's/^/{options} /' /home/ops/.ssh/authorized_keys"));
    let plan = operator::plan(&format!("--no-refresh {}", own_certificate()), 0);
    assert!(plan.stdout.contains("No changes.") && !plan.all.contains("W0570"));
}

fn own_certificate() -> String {
    "--cacert ../ca.crt --cert ../client.crt --key ../client.key".to_owned()
}

/// The operator's network has no process, and the operator's files have no key.
fn assert_nothing_is_left() {
    let others = "ip netns pids $(ip netns identify) >pids; for pid in $(cat pids); do [ $pid = $$ ] || cat /proc/$pid/comm || true; done";
    wait_for("ssh to end", || {
        bed::succeed(outside().args(["sh", "-c", others]).current_dir(desk()))
            .is_empty()
            .then_some(())
    });
    let found = Command::new("grep").args(["-rl", "PRIVATE KEY"]).arg(desk()).output().unwrap();
    assert_eq!(String::from_utf8(found.stdout).unwrap(), "");
}
