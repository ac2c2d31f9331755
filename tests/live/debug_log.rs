//! `ETCDPLAN_LOG=debug`: what the log has, and what stays out of it.

use std::fs;
use std::process::Command;

use support::{PASSWORD, Program, Servers, Tls};

const SETTING: &str = "planted-in-a-setting";
const VARIABLE: &str = "planted-in-a-variable";

/// A careless hook. It prints every secret that it can find, and fails.
const HOOK: &str = "echo only-on-stdout; { env; echo \"$S3_PASSWORD $ETCDPLAN_VAR_VAULT_TOKEN\"; cat password client.key; \
    tr '\\n' ' ' <client.key; echo; echo the last words; } >&2; exit 7";

/// The lines of the log of a command that ends with this exit code.
fn log(servers: &Servers, line: &str, code: i32) -> Vec<String> {
    let mut etcdplan = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
    etcdplan.args(line.split(' ')).current_dir(servers.file("")).env_clear();
    etcdplan.env("PATH", "/usr/bin:/bin").env("HOME", servers.file(""));
    let output = etcdplan.env("ETCDPLAN_LOG", "debug").output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(code), "{stderr}");
    assert!(!String::from_utf8(output.stdout).unwrap().contains(" DEBUG "));
    stderr.lines().filter_map(|line| Some(line.split_once("s DEBUG ")?.1.to_owned())).collect()
}

/// Of a cluster with at least two members.
fn a_follower(servers: &Servers) -> usize {
    let json = servers.etcdctl(&["endpoint", "status", "--write-out", "json"]);
    let m1 = &serde_json::from_str::<serde_json::Value>(&json).unwrap()[0]["Status"];
    if m1["leader"] == m1["header"]["member_id"] { 2 } else { 1 }
}

#[track_caller]
fn assert_has(log: &[String], start: &str, end: &str) {
    let is_there = log.iter().any(|line| line.starts_with(start) && line.ends_with(end));
    assert!(is_there, "no line `{start}…{end}` in {log:#?}");
}

#[test]
fn the_log_has_each_call_and_hook_and_no_secret() {
    let mut servers = Servers::start(&Program::all().pop().unwrap(), 3, Some(Tls::MUTUAL), &[]);
    servers.enable_users();
    let members = [1, 2, 3].map(|i| {
        let (peer, client) = (servers.peer_url(i), servers.client_url(i));
        format!("{{ name: m{i}, peerURLs: ['{peer}'], clientURLs: ['{client}'] }}")
    });
    let file = format!(
        "apiVersion: etcdplan/v2\ncluster: {{ name: logged }}\nmembers: [{}]\n\
         connect: {{ caFile: ca.crt, certFile: client.crt, keyFile: client.key, user: root, passwordFile: password }}\n\
         host: {{ env: {{ S3_PASSWORD: {SETTING} }}, vars: {{ vault_token: {VARIABLE} }} }}\n\
         driver: {{ kind: exec, exec: {{ restart: ['false'] }} }}\nhooks: {{ beforeStop: [sh, hook] }}\n",
        members.join(", ")
    );
    for (name, text) in [("logged.yaml", &*file), ("hook", HOOK), ("password", PASSWORD)] {
        fs::write(servers.file(name), text).unwrap();
    }

    let (lines, m1) =
        (log(&servers, "apply -f logged.yaml --restart m1 --yes", 5), servers.client_url(1));
    assert!(lines[0].starts_with(concat!("etcdplan ", env!("CARGO_PKG_VERSION"))), "{lines:#?}");
    assert_has(&lines, &format!("gRPC {m1} Maintenance/Status: after "), "s: Ok");
    assert_has(&lines, &format!("GET {m1}/metrics: after "), "200 OK");
    assert_has(&lines, "run sh: stderr: ", "(withheld) (withheld)");
    assert_has(&lines, "run sh: stderr: ", "the last words");
    assert_has(&lines, "run sh: after ", "exit status: 7");
    let (all, key) = (lines.join("\n"), fs::read_to_string(servers.file("client.key")).unwrap());
    for secret in [PASSWORD, SETTING, VARIABLE, "only-on-stdout"].into_iter().chain(key.lines()) {
        assert!(!all.contains(secret), "{secret} is in {all}");
    }
    // No library adds a line.
    let own = ["etcdplan ", "gRPC ", "GET ", "run ", "using no answer "];
    assert!(lines.iter().all(|line| own.iter().any(|start| line.starts_with(start))), "{all}");

    fs::write(servers.file("password"), "wrong").unwrap();
    // During an election, etcd answers a login with "leader changed" instead of judging the password.
    let follower = a_follower(&servers);
    servers.kill(follower);
    let (lines, dead) = (log(&servers, "status -f logged.yaml", 1), servers.client_url(follower));
    assert_has(&lines, "gRPC ", "authentication failed, invalid user ID or password");
    assert_has(&lines, &format!("using no answer from {dead}: "), "");
}

#[test]
fn the_log_names_an_answer_that_is_dropped() {
    let program = Program::all().pop().unwrap();
    let [ours, other] = [(); 2].map(|()| Servers::start(&program, 1, None, &[]));
    let entry = |name, servers: &Servers| {
        let (peer, client) = (servers.peer_url(1), servers.client_url(1));
        format!("{{ name: {name}, peerURLs: ['{peer}'], clientURLs: ['{client}'] }}")
    };
    let file = format!(
        "apiVersion: etcdplan/v2\ncluster: {{ name: logged }}\nconnect: {{ endpoints: ['{}'] }}\n\
         policy: {{ allowEvenVoters: true }}\nmembers: [{}, {}]\n",
        ours.client_url(1),
        entry("m1", &ours),
        entry("m2", &other)
    );
    fs::write(ours.file("logged.yaml"), file).unwrap();
    let lines = log(&ours, "observe -f logged.yaml", 0);
    let dropped: Vec<_> = lines.iter().filter(|line| line.contains("it is from member")).collect();
    assert!(!dropped.is_empty(), "{lines:#?}");
    assert!(dropped.iter().all(|line| line.contains(&other.client_url(1))), "{dropped:#?}");
}
