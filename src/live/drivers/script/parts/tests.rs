use std::io::Write as _;
use std::process::{Command, Stdio};

use super::*;
use crate::base::url::Urls;
use crate::live::drivers::script::host::ContainerMaker;
use crate::live::drivers::script::{
    FileWrite, Script, for_api_server, for_provision, probe_functions, variables,
};
use crate::model::cluster::member::ClusterId;
use crate::model::cluster::op::DataLocation;
use crate::model::evidence::hosts::{ApiServer, Kubelet, ManifestState};

fn new_file(path: String) -> FileWrite {
    let (after, owner) = (b"new".into(), "root".into());
    FileWrite { path, before: None, after, mode: "600", owner, private_to: None }
}

/// Every job that runs over ssh, with a unit, a static pod and a container.
fn over_ssh() -> Vec<(Job, ScriptInputs)> {
    let at = DataLocation::default;
    let ops = [
        Op::Start { at: at() },
        Op::Restart { at: at(), version: None },
        Op::Stop { at: at() },
        Op::Wipe { at: at() },
        Op::PutAside { at: at(), cluster: ClusterId::new(1) },
    ];
    let pod = Kubelet {
        runs: true,
        manifest: "/pods/it's.yaml".to_owned(),
        state: ManifestState::Active,
        copies: Vec::new(),
        probes: Urls::default(),
        mounts: Vec::new(),
        owns_data: true,
    };
    let file = new_file("/it's".into());
    let container = r#"{ "engine": "docker", "isEngineUp": true, "names": ["a"], "mounts": [], "hasHostNetwork": true }"#;
    let container = ScriptSupervisor::Container(
        serde_json::from_str(container).unwrap(),
        ContainerMaker::Nothing,
    );
    let hosts =
        [ScriptSupervisor::Unit("etcd.service".to_owned()), ScriptSupervisor::Pod(pod), container]
            .map(|runner| ScriptInputs {
                runner: Some(runner),
                files: vec![file.clone()],
                ..ScriptInputs::default()
            });
    let jobs = ops.map(|op| Job::start("m1".into(), at()).with_op(op));
    jobs.iter().flat_map(|job| hosts.clone().map(|host| (job.clone(), host))).collect()
}

#[test]
fn only_an_outage_shortens_the_time_to_stop() {
    let stops = over_ssh().into_iter().filter(|(job, _)| matches!(job.op, Op::Stop { .. }));
    for (job, host) in stops {
        for (is_in_outage, seconds) in [(false, "90"), (true, "15")] {
            let script = Script::over_ssh(&Job { is_in_outage, ..job.clone() }, &host).to_string();
            let limit = script.lines().find(|line| line.starts_with("KILL_AFTER=")).unwrap();
            assert!(limit.contains(seconds), "{limit}");
        }
    }
}

#[test]
fn no_script_over_ssh_reads_settings() {
    let recipes =
        over_ssh().into_iter().map(|(job, host)| ScriptRecipe::over_ssh(&job, &host).parts);
    assert!(recipes.flatten().chain(PROBE).all(|part| part < ShellFile::UnitSettings));
}

#[test]
fn scripts_over_ssh_pass_shellcheck() {
    if !support::has_tool("shellcheck") {
        return;
    }

    let scripts =
        over_ssh().into_iter().map(|(job, host)| Script::over_ssh(&job, &host).to_string());
    // The probe has the guards' functions without their variables, and calls none that needs one.
    let probe = format!("# shellcheck disable=SC2153\n{}", ShellFile::joined(&PROBE));
    let api_server = for_api_server("stop", &server_with("/pods/api.yaml"));
    let api_server = format!("# shellcheck disable=SC2153\n{api_server}");
    let transfers = over_ssh().into_iter().take(3).map(|(job, host)| {
        format!("BLOCK=1 OWNER=etcd LISTING=\n{}", Script::of_transfer(&job, &host, "leave"))
    });
    let reboot =
        over_ssh().pop().map(|(job, host)| Script::reboot_over_ssh(&job, &host).to_string());
    let installed = format!("{probe}\n{}", include_str!("../../shell/provide/installed.sh"));
    let new_key = include_str!("../../shell/provide/new_key.sh").to_owned();
    let others = [probe, api_server, installed, new_key, for_provision(&[])];
    for script in scripts.chain(transfers).chain(reboot).chain(others) {
        let mut shellcheck = Command::new("shellcheck");
        shellcheck.args(["--shell=sh", "--severity=warning", "-"]);
        let mut child = shellcheck.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(script.as_bytes()).unwrap();
        assert_eq!(String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap(), "");
    }
}

/// Base64 may well spell `END`, and a key may follow in the same file.
#[test]
fn the_probe_returns_the_certificates_and_no_key() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let certificate = "-----BEGIN CERTIFICATE-----\nAAENDAA\nBBBB\n-----END CERTIFICATE-----\n";
    let key = "-----BEGIN PRIVATE KEY-----\nCCCC\n-----END PRIVATE KEY-----\n";
    std::fs::write(&file, [key, certificate, key, certificate].concat()).unwrap();
    let script = format!(
        "{}\naccount root ''; readable \"$0\"; files \"$0\" | grep -c ^text",
        probe_functions()
    );
    let stdout = Command::new("sh").args(["-c", &script]).arg(file.path()).output().unwrap().stdout;
    assert_eq!(
        String::from_utf8(stdout).unwrap(),
        format!("readable\n{certificate}{certificate}0\n")
    );
}

#[test]
fn every_script_drops_the_timeout_and_extends_the_path_of_sudo() {
    for (first, left) in [("", ""), ("readonly TMOUT", "900")] {
        let script =
            format!("{first}\n{}\necho \"${{TMOUT-}}:$PATH\"", ShellFile::MemberData.text());
        let mut shell = Command::new("bash");
        shell.args(["--posix", "-c", &script]).env("TMOUT", "900").env("PATH", "/bin");
        let printed = String::from_utf8(shell.output().unwrap().stdout).unwrap();
        assert!(printed.starts_with(&format!("{left}:/bin:")), "{printed}");
        assert!(printed.contains(":/usr/local/bin:"), "{printed}");
    }
}

/// That of uutils denies what only a supplementary group allows.
#[test]
fn the_program_test_does_not_judge_what_etcd_may_read() {
    let folder = tempfile::tempdir().unwrap();
    let script = probe_functions()
        + r#"cd "$0"; echo 'exit 1' >test; chmod +x test
as_etcd() { env PATH="$0:$PATH" "$@"; }; readable test"#;
    let output = Command::new("sh").args(["-c", &script]).arg(folder.path()).output().unwrap();
    assert_eq!(output.stdout, b"readable\n");
}

/// A second write would restart a member whose step is done.
#[test]
fn a_manifest_that_an_earlier_script_has_put_back_is_not_written_again() {
    let folder = tempfile::tempdir().unwrap();
    let manifest = &format!("{}/etcd.yaml", folder.path().display());
    std::fs::write(manifest, "new").unwrap();
    for before in [None, Some(b"old".into())] {
        let file = FileWrite { before, ..new_file(ManifestState::parked(manifest)) };
        let parts = [
            ShellFile::MemberData,
            ShellFile::LockHost,
            ShellFile::StopPod,
            ShellFile::WriteSettingsOverSsh,
            ShellFile::Originals,
        ];
        let script = parts.map(ShellFile::text).join("\n")
            + &variables::each_file(&[file])
            + "ORIGINALS_NAME= ORIGINALS_BEFORE= ORIGINALS_AFTER=\n"
            + r#"SUPERVISOR=pod MANIFEST=$0; write_files; echo "written: $last_written""#;
        let output = Command::new("sh").args(["-ec", &script, manifest]).output().unwrap();
        assert_eq!(output.stdout, b"written: \n", "{output:?}");
    }
}

#[test]
fn a_file_with_a_secret_and_its_backup_become_private() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, private_to: Option<&str>| FileWrite {
        before: Some(Vec::new()),
        mode: "644",
        private_to: private_to.map(str::to_owned),
        ..new_file(format!("{}/{name}", folder.path().display()))
    };
    let parts = [ShellFile::MemberData, ShellFile::LockHost, ShellFile::WriteSettingsOverSsh];
    let script = parts.map(ShellFile::text).join("\n")
        + &variables::each_file(&[write("plain", None), write("secret", Some("root"))])
        + r#"labelled() { "$@"; }; SUPERVISOR=unit; cd "$0"; touch plain secret; chmod 644 plain secret
each_file write_file; stat -c %a plain .plain.old secret .secret.old"#;
    let output = Command::new("sh").args(["-ec", &script]).arg(folder.path()).output().unwrap();
    assert_eq!(output.stdout, b"644\n600\n600\n600\n", "{output:?}");
}

#[test]
fn a_printed_script_takes_its_secrets_from_the_person_who_runs_it() {
    let settings = [("GOGC", "it's"), ("TOKEN", "(withheld)")];
    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let script = variables::settings_by_hand(&ScriptInputs { settings, ..ScriptInputs::default() })
        + r#"; printf %s "$SETTINGS""#;
    for (exported, expected) in [("a 'b' $c", "GOGC=it's\nTOKEN=a 'b' $c"), ("", "")] {
        let mut shell = Command::new("sh");
        let output = shell.args(["-c", &script]).env("SECRET_TOKEN", exported).output().unwrap();
        assert_eq!(output.stdout, expected.as_bytes(), "{output:?}");
    }
}

fn server_with(manifest: &str) -> ApiServer {
    ApiServer { manifests: vec![manifest.to_owned()], ..ApiServer::default() }
}

#[test]
fn the_start_of_an_api_server_overwrites_no_manifest() {
    let folder = tempfile::tempdir().unwrap();
    let manifest = &format!("{}/it's $a.yaml", folder.path().display());
    let script = &for_api_server("start", &server_with(manifest));
    let start = || Command::new("sh").args(["-c", script]).output().unwrap().stdout;
    for parked in ["first", "second"] {
        std::fs::write(ManifestState::parked(manifest), parked).unwrap();
        assert_eq!((start(), start()), (b"started\n".to_vec(), Vec::new()));
        assert_eq!(std::fs::read_to_string(manifest).unwrap(), "first");
    }
}
