//! The shell variables that are set at the top of a script.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use crate::base::text::sha256;
use crate::live::drivers::script::host::{
    ContainerMaker, FileWrite, OriginalsWrite, ScriptInputs, ScriptSupervisor,
};
use crate::live::drivers::script::{Script, quote};
use crate::model::cluster::op::{Op, Origin, force_new_cluster_token};
use crate::model::etcd_config::SettingName;
use crate::model::evidence::given_settings::settings_of;
use crate::model::evidence::hosts::{Container, EtcdStarter, ManifestState};
use crate::model::evidence::originals::OriginalsFile;
use crate::model::evidence::secret_values::WITHHELD;
use crate::model::topology::MemberSpec;
use crate::plan::job::Job;

/// The time between SIGTERM and SIGKILL for an etcd that serves no client.
const EARLY_KILL: Duration = Duration::from_secs(15);

/// The same for any other etcd, as systemd has it by default. A clean stop takes up to 5 s plus twice the election
/// timeout for each client listener that has a watch (`Close` in `embed/etcd.go`).
const LATE_KILL: Duration = Duration::from_secs(90);

type ScriptVariables = Vec<(&'static str, String)>;

/// Returns the shell variables that a job's script can use. Most are empty if their value is unknown.
pub(super) fn all(job: &Job, host: &ScriptInputs) -> ScriptVariables {
    let ids: Vec<_> = job.ids().iter().map(|byte| format!("{byte:02x}")).collect();
    let settings = host.settings.iter().map(|(name, value)| format!("{name}={value}"));
    let version = if let Op::Restart { version, .. } = job.op() { *version } else { None };
    let starter = host.other_starter.as_ref();

    let mut all = vec![
        ("MEMBER", job.subject()),
        // A dash never matches the hex dump of a log.
        ("IDS", if ids.is_empty() { "-".to_owned() } else { ids.concat() }),
        ("IS_NEW", yes_or_no(job.is_new())),
        ("IS_RESTORED", yes_or_no(job.replaces_cluster() && !job.is_new())),
        ("KILLS_EARLY", yes_or_no(job.kills_early())),
        (
            "KILL_AFTER",
            if job.kills_early() { EARLY_KILL } else { LATE_KILL }.as_secs().to_string(),
        ),
        ("DATA_DIR", host.data_dir.clone().unwrap_or_default()),
        // Scripts append suffixes to this path, so it must not end in a slash.
        ("WAL_DIR", host.wal_dir.as_deref().unwrap_or_default().trim_end_matches('/').to_owned()),
        ("HOW", if job.op().restarts() { "restart" } else { "start" }.to_owned()),
        ("KEEPS_PROCESS", yes_or_no(host.keeps_process)),
        ("SETTINGS", settings.collect::<Vec<_>>().join("\n")),
        ("SECRETS", secret_names(job).join(" ")),
        (
            "GUESSED",
            job.entry.iter().flat_map(MemberSpec::guessed_listeners).collect::<Vec<_>>().join(" "),
        ),
        ("CLOSED", job.closes.dropped.to_strings().join(" ")),
        (
            "NEW_LISTS",
            job.closes.new_lists.keys().map(SettingName::as_str).collect::<Vec<_>>().join(" "),
        ),
        ("WRITES", yes_or_no(host.may_write_settings)),
        ("ETCD", host.etcd.as_deref().unwrap_or("etcd").to_owned()),
        ("VERSION", version.map_or_default(|version| version.to_string())),
        ("LATEST_MINOR", job.version_limit.map_or_default(|it| it.minor.to_string())),
        ("ETCDPLAN", host.etcdplan.as_deref().unwrap_or("etcdplan").to_owned()),
        ("BOOT", host.boot.clone().map_or_default(|boot| boot.0)),
        ("IS_DISABLED", yes_or_no(host.is_disabled)),
        ("STARTER", starter.map_or_default(EtcdStarter::name)),
        (
            "REMEDY",
            starter.map_or_default(|starter| starter.how_to_disable().text().as_str().to_owned()),
        ),
    ];

    all.extend(host.is_guess.then(|| ("is_guess", yes_or_no(true))));
    all.extend(of_runner(host.runner.as_ref()));
    all.extend(of_originals(host.originals.as_ref()));
    all.extend(move_variables(job, host));
    all.extend(recovery_variables(job, host));
    all
}

/// Returns the assignment of `SETTINGS` for a script that a person runs. A withheld value comes from a variable that
/// the person exports, and the script stops at this line without it.
pub(super) fn settings_by_hand(host: &ScriptInputs) -> String {
    let lines = host.settings.iter().map(|(name, value)| {
        if value != WITHHELD {
            return format!("{name}={value}").replace('\'', r"'\''");
        }
        let variable = secret_variable(name);
        let name = name.replace('\'', r"'\''");
        format!("{name}='\"${{{variable}:?export it with the value in the topology file}}\"'")
    });
    format!("SETTINGS='{}'", lines.collect::<Vec<_>>().join("\n"))
}

/// Returns the shell variable from which a printed script takes a secret setting.
pub(super) fn secret_variable(name: &str) -> String {
    format!("SECRET_{}", name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_"))
}

/// Returns the names of the secrets in the `host.env` of a job's member.
fn secret_names(job: &Job) -> Vec<String> {
    let settings = job.entry.iter().flat_map(settings_of);
    settings.filter(|(_, value)| value == WITHHELD).map(|(key, _)| key.to_string()).collect()
}

/// The shell function `each_file`, which calls its argument for each file to write
/// (`start/write_settings_over_ssh.sh`).
pub(super) fn each_file(files: &[FileWrite]) -> String {
    let calls = files.iter().map(|FileWrite { path, before, after, mode, owner, private_to }| {
        let before = before.as_deref().map_or_else(|| "none".to_owned(), sha256);
        let (path, owner, content) = (quote(path), quote(owner), BASE64_STANDARD.encode(after));
        let (after, reader) = (sha256(after), quote(private_to.as_deref().unwrap_or_default()));
        format!("  \"$1\" {path} {before} {after} {mode} {owner} '{content}' {reader}\n")
    });
    format!("\neach_file() {{\n{}  true\n}}\n", calls.collect::<String>())
}

/// Returns the shell variables that describe etcd's supervisor.
pub(super) fn of_runner(runner: Option<&ScriptSupervisor>) -> ScriptVariables {
    let of = |kind: &str, unit: &str| {
        vec![
            ("SUPERVISOR", kind.to_owned()),
            ("UNIT", unit.to_owned()),
            ("CONTAINERS", String::new()),
        ]
    };

    match runner {
        None => of("unit", ""),
        Some(ScriptSupervisor::Process) => of("unit", "none"),
        Some(ScriptSupervisor::Unit(unit)) => of("unit", unit),
        Some(ScriptSupervisor::Container(container, maker)) => of_container(container, maker),
        Some(ScriptSupervisor::Pod(pod)) => {
            let own = vec![
                ("MANIFEST", pod.manifest.clone()),
                ("COPIES", pod.copies.join("\n")),
                ("IS_FIRST_POD", yes_or_no(pod.state == ManifestState::Absent)),
            ];
            [of("pod", "none"), own].concat()
        }
    }
}

fn of_container(container: &Container, maker: &ContainerMaker) -> ScriptVariables {
    let (unit, compose) = match maker {
        ContainerMaker::Unit(unit) | ContainerMaker::Quadlet(unit) => (unit.as_str(), None),
        ContainerMaker::Compose(compose) => ("none", Some(compose)),
        ContainerMaker::Nothing => ("none", None),
    };
    let options = compose.map_or_default(|compose| compose.project.options());

    vec![
        ("SUPERVISOR", "container".to_owned()),
        ("UNIT", unit.to_owned()),
        ("IS_QUADLET", yes_or_no(matches!(maker, ContainerMaker::Quadlet(_)))),
        ("ENGINE", container.engine.to_string()),
        ("STORE", container.store.clone().unwrap_or_default()),
        ("CONTAINERS", container.names.join(" ")),
        ("POLICY", container.restart_policy.clone().unwrap_or_default()),
        ("CONTAINER_USER", container.user.clone().unwrap_or_default()),
        // Quoted twice, because the script parses them again.
        (
            "COMPOSE_OPTIONS",
            options.iter().map(|option| quote(option)).collect::<Vec<_>>().join(" "),
        ),
        ("PROJECT_DIR", compose.map_or_default(|compose| compose.project.directory.clone())),
        ("SERVICE", compose.map_or_default(|compose| compose.service.clone())),
    ]
}

fn of_originals(write: Option<&OriginalsWrite>) -> ScriptVariables {
    let encoded = |file: Option<&OriginalsFile>| {
        BASE64_STANDARD.encode(file.and_then(OriginalsFile::text).unwrap_or_default())
    };
    vec![
        ("ORIGINALS_NAME", write.map_or_default(|write| write.name.clone())),
        ("ORIGINALS_BEFORE", encoded(write.map(|write| &write.before))),
        ("ORIGINALS_AFTER", encoded(write.map(|write| &write.after))),
    ]
}

fn move_variables(job: &Job, host: &ScriptInputs) -> ScriptVariables {
    let Some(origin) = &host.move_source else { return Vec::new() };
    vec![
        ("FROM_HOST", origin.host.clone().unwrap_or_default()),
        // Quoted twice, because a shell on the source host parses them again.
        ("FROM_DIR", quote(origin.data_dir.as_deref().unwrap_or_default())),
        ("FROM_WAL_DIR", origin.wal_dir.as_deref().map_or_default(quote)),
        ("LOCATE", Script::locate_source(job, host).map_or_default(|script| script.text)),
        ("AT_SOURCE", Script::at_source(job, host).map_or_default(|script| script.text)),
    ]
}

fn recovery_variables(job: &Job, host: &ScriptInputs) -> ScriptVariables {
    match job.op() {
        Op::PutAside { cluster, .. } => {
            let suffix = job.approval.aside_suffix.clone().or_else(|| job.quarantine_suffix());
            vec![("CLUSTER", cluster.to_string()), ("SUFFIX", suffix.unwrap_or_default())]
        }
        Op::ForceNewCluster { dropped, .. } => vec![("TOKEN", force_new_cluster_token(*dropped))],
        Op::Restore { token, peer_urls, from, raise_revisions, .. } => {
            let (backup, sha256) = match from {
                Origin::Backup { path, sha256 } => (path.clone(), sha256.clone()),
                Origin::Log => (String::new(), String::new()),
            };
            vec![
                ("BACKUP", backup),
                ("SHA256", sha256),
                ("BROUGHT", host.backup.clone().unwrap_or_default()),
                ("ETCDUTL", host.etcdutl.clone().unwrap_or_default()),
                ("OWNER", host.owner.clone().unwrap_or_default()),
                ("NAME", job.name().to_string()),
                ("PEER_URLS", peer_urls.to_string()),
                ("TOKEN", token.to_owned()),
                (
                    "RESTORE_MARKER",
                    serde_json::to_string(&job.restore_marker()).unwrap_or_default(),
                ),
                ("RAISE", raise_revisions.to_string()),
            ]
        }
        _ => Vec::new(),
    }
}

fn yes_or_no(is_so: bool) -> String {
    if is_so { "yes" } else { "no" }.to_owned()
}
