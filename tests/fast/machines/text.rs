//! The text of the scripts that operators read.

use std::fs;
use std::io::Write as _;
use std::process::{Command, Stdio};

use etcdplan::internal::{DataLocation, Op, Origin, Script};

use crate::machines::{CLUSTER, Folder, MEMBER, at, confirm, fill, job, log};

/// Two scripts for each action: one with the directories set in the file, and one without.
fn scripts() -> Vec<Script> {
    let folder = Folder::new("{ kind: manual }");
    let data_dir = Some("/var/lib/etcd's".to_owned());
    let known = DataLocation { data_dir: data_dir.clone(), wal_dir: data_dir, ..at("10.0.0.3") };
    let tasks = [known, at("10.0.0.3")].into_iter().flat_map(|at| {
        let peer_urls = folder.topology.members[0].peer_urls.clone();
        let (to, from, cluster) =
            (at.clone(), DataLocation { host: "h2".to_owned(), ..at.clone() }, CLUSTER);
        let restore = |token: &str| Op::Restore {
            at: at.clone(),
            cluster,
            new_member: MEMBER,
            token: token.to_owned(),
            peer_urls: peer_urls.clone(),
            from: Origin::Log,
            raise_revisions: 1,
        };
        [
            Op::Start { at: at.clone() },
            Op::Restart { at: at.clone(), version: None },
            Op::Stop { at: at.clone() },
            Op::Wipe { at: at.clone() },
            Op::MoveData { from, to },
            Op::PutAside { at: at.clone(), cluster },
            restore("once"),
            Op::ForceNewCluster {
                at: at.clone(),
                cluster,
                survivor: MEMBER,
                peer_urls: peer_urls.clone(),
                dropped: MEMBER,
            },
        ]
    });
    let machines = folder.machines();
    tasks.map(|task| machines.script_for_operator(&job(&folder.topology, task)).unwrap()).collect()
}

/// Runs a program with `text` as its input. Returns its output and whether it succeeded.
fn run(program: &str, arguments: &[&str], text: &str) -> (String, bool) {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    let told = [output.stdout, output.stderr].concat();
    (String::from_utf8(told).unwrap(), output.status.success())
}

#[test]
fn a_person_can_read_it() {
    let script = scripts()[3].to_string();
    let (before_its_functions, _) = script.split_once("\nset -eu").unwrap();
    insta::assert_snapshot!(before_its_functions);
}

#[test]
fn scripts_pass_shellcheck() {
    if !support::has_tool("shellcheck") {
        return;
    }

    for script in scripts() {
        let arguments = ["--shell=sh", "--severity=warning", "-"];
        let (complaints, _) = run("shellcheck", &arguments, &script.to_string());
        assert_eq!(complaints, "", "{}", script.purpose);
    }
}

/// `show` prints a journal's scripts as text, in which whatever looks like `user:password@` is redacted.
#[test]
fn a_script_is_shown_as_it_is() {
    for script in scripts() {
        for line in script.to_string().lines() {
            assert_eq!(etcdplan::internal::Text::from(line).as_str(), line);
        }
    }
}

/// The connection may drop while a script is being sent.
#[test]
fn half_a_script_does_nothing() {
    for script in scripts() {
        let text = script.to_string();
        for part in [2, 3, 4] {
            let end = text.len() - text.len() / part;
            let (said, is_done) = run("sh", &["-xs"], text.get(..end).unwrap());
            assert!(!is_done && said.contains("yntax error"), "{said}");
            assert!(!said.lines().any(|line| line.starts_with('+')), "a command ran: {said}");
        }
    }
}

/// Settings come from environment files, flags, or flags in an environment file. If etcd has its own config
/// file, it ignores all of those.
#[test]
fn the_settings_of_a_unit_are_read_wherever_they_are() {
    let dir = tempfile::tempdir().unwrap();
    let [environment, file] =
        ["environment", "etcd.yaml"].map(|name| dir.path().join(name).display().to_string());
    fs::write(&environment, "  ETCD_NAME=m\\\n1 \r\nDAEMON_ARGS=\"--wal-dir /log --debug\"")
        .unwrap();
    let settings = "name: 'm2'\n# here\nlisten-peer-urls: http://m2:2380 # all\ndiscovery:\n\
                    peer-transport-security:\n  cert-file: peer.crt\nlog-level: debug\n";
    fs::write(&file, settings).unwrap();
    let unit = include_str!("../../../src/live/drivers/shell/discover/unit_settings.sh");
    let systemd = include_str!("../../../src/live/drivers/shell/common/systemd.sh");
    let told = [String::new(), format!("--config-file {file}")].map(|flags| {
        let script = format!(
            "set -eu
UNIT=etcd.service
{systemd}{unit}
systemctl() {{
  case $* in
  *ExecStart*) echo 'argv[]=/usr/bin/etcd --data-dir=/data --pre-vote {flags} ; pid=1' ;;
  *EnvironmentFiles*) echo '{environment} (ignore_errors=yes)' ;;
  esac
}}
read_settings
echo \"$settings\" | grep ^ETCD_"
        );
        run("sh", &["-s"], &script).0.replace(&file, "FILE")
    });
    insta::assert_snapshot!(told.join("\n"), @"
    ETCD_NAME=m1
    ETCD_DATA_DIR=/data
    ETCD_PRE_VOTE=true
    ETCD_WAL_DIR=/log
    ETCD_DEBUG=true

    ETCD_NAME=m2
    ETCD_LISTEN_PEER_URLS=http://m2:2380
    ETCD_PEER_CERT_FILE=peer.crt
    ETCD_LOG_LEVEL=debug
    ETCD_CONFIG_FILE=FILE
    ");
}

/// The script runs as root on the new host, and reaches the old host over ssh.
#[test]
fn data_comes_from_another_host() {
    let folder = Folder::new("{ kind: manual }");
    folder.program("ssh", "[ \"$1\" = h2 ] && exec sh -c \"$2\"");
    let place = |name: &str| folder.path(name).display().to_string();
    let [from, to] = ["it's old", "new $HOME"]
        .map(|name| DataLocation { data_dir: Some(place(name)), ..at(name) });
    fill(&folder.path("it's old"), &log(MEMBER, true));
    confirm(&folder.path("it's old"));
    let moves = Op::MoveData { from: DataLocation { host: "h2".to_owned(), ..from }, to };
    let script =
        folder.machines().script_for_operator(&job(&folder.topology, moves)).unwrap().to_string();
    let script = format!("PATH='{}':$PATH\n{script}", folder.dir.path().display());
    for _ in 0..2 {
        assert_eq!(run("sh", &["-s"], &script), (String::new(), true));
        assert!(folder.path("new $HOME/member/snap/db").exists());
        assert!(folder.path("it's old/member.moved-away").exists());
    }
}

#[test]
fn a_check_that_fails_without_a_word_does_not_pass() {
    let script = include_str!("../../../src/live/drivers/shell/start/report_problems.sh");
    let (said, _) =
        run("sh", &["-es"], &format!("{script}mute() {{ false; :; }}; report_problems true mute"));
    assert_eq!(said, "problem mute the check mute could not run\n");
}

#[test]
fn systemd_does_not_hide_why_etcd_has_exited() {
    let script = include_str!("../../../src/live/drivers/shell/start/retry_and_report.sh");
    let cause = "auth: invalid auth options\n\
                 etcd.service: Main process exited, code=exited, status=1/FAILURE\n";
    let rest = "etcd.service: Failed with result 'exit-code'.\nFailed to start etcd.service.\n\
                etcd.service: Consumed 1.2s CPU time.\n";
    let (said, _) = run("sh", &["-es"], &format!("{script}last_words <<END\n{cause}{rest}END\n"));
    assert_eq!(said, cause);
}

/// `0.0.0.0` is the default for a host name, and must not take the place of an address that the host has.
#[test]
fn a_script_keeps_the_address_that_etcd_listens_on() {
    let functions = include_str!("../../../src/live/drivers/shell/start/write_settings_by_hand.sh");
    let host = "MEMBER=m3; IS_NEW=yes; ip() { echo 'inet 10.0.0.3/24 inet 10.1.0.3/24 inet6 fd00::3/64'; }";
    let listeners = |present: &str| {
        let calls = format!("listen \"$(narrowed http://0.0.0.0:2379 '{present}')\" '{present}'");
        run("sh", &["-es"], &format!("{functions}{host}; {calls}")).0
    };
    let kept = "http://127.0.0.1:2379,http://10.1.0.3:4001,http://10.0.0.3:2379";
    assert_eq!(listeners(kept).trim(), kept);
    assert_eq!(listeners("https://[fd00::3]:2379").trim(), "http://[fd00::3]:2379");
    for useless in ["http://localhost:2379", "http://10.9.9.9:2379"] {
        assert!(listeners(useless).starts_with("http://0.0.0.0:2379\nm3 will listen on all"));
    }
    assert_eq!(listeners("http://10.0.0.3:4001").trim(), "http://10.0.0.3:2379");
}

#[test]
fn a_script_closes_what_a_new_list_leaves_out_and_widens_nothing() {
    let functions = include_str!("../../../src/live/drivers/shell/start/write_settings_by_hand.sh");
    let missing = |variables: &str, wanted: &str, present: &str| {
        let host = format!(
            "MEMBER=m3 IS_NEW=no CLOSED= GUESSED= NEW_LISTS= {variables}=ETCD_LISTEN_CLIENT_URLS
             SETTINGS=ETCD_LISTEN_CLIENT_URLS={wanted}
             read_settings() {{ :; }}; setting() {{ value={present}; }}; fail() {{ echo \"$1\" >&2; exit 1; }}"
        );
        run(
            "sh",
            &["-es"],
            &format!("{functions}{host}; compare_settings; echo \"${{missing#*=}}\""),
        )
        .0
    };

    let (own, local) = ("https://10.0.0.3:2379", "http://127.0.0.1:4001,unix://etcd:0");
    for present in
        [format!("{own},http://0.0.0.0:4002,{local}"), format!("https://0.0.0.0:2379,{local}")]
    {
        assert_eq!(missing("NEW_LISTS", own, &present).trim(), format!("{own},{local}"));
        assert_eq!(missing("OTHER", own, &present).trim(), "");
    }
    let refused = missing("GUESSED", "http://0.0.0.0:2379", "http://localhost:2379");
    assert_eq!(refused, "m3 may begin to listen on all addresses\n");
}
