//! What the less common commands and flags do, without a cluster.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};

use crate::sessions::{desk, run};

#[test]
fn flags_have_their_effect() {
    let (stories, desk) = (include_str!("flags.txt"), desk());
    let commands = stories.lines().filter_map(|line| line.strip_prefix("$ "));
    let told: String = commands.map(|it| format!("$ {it}\n{}", run(desk.path(), it))).collect();
    crate::compare("flags.txt", stories, &told);
}

#[test]
fn a_relay_forwards_until_it_is_ended() {
    let member = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut relay = Command::new(env!("CARGO_BIN_EXE_etcdplan"));
    relay.args(["relay", "127.0.0.1:0", &member.local_addr().unwrap().to_string()]);
    let mut relay = relay.env_clear().stderr(Stdio::piped()).spawn().unwrap();
    let said = BufReader::new(relay.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    let mut caller = TcpStream::connect(said.split(' ').nth(1).unwrap()).unwrap();
    member.accept().unwrap().0.write_all(b"hello").unwrap();
    let mut heard = String::new();
    caller.read_to_string(&mut heard).unwrap();
    Command::new("kill").arg(relay.id().to_string()).status().unwrap();
    assert_eq!((relay.wait().unwrap().code(), &*heard), (Some(130), "hello"));
}
