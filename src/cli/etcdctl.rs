//! `etcdplan etcdctl`: runs the real `etcdctl` against the file's cluster, on a member's host or on this machine.

mod command;
mod relay;

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use signal_hook::consts::SIGINT;
use signal_hook::low_level::emulate_default_handler;

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, StockHint};
use crate::base::url::Urls;
use crate::cli::args::EtcdctlArgs;
use crate::cli::connection::{ConnectionFlags, variable};
use crate::cli::console::Console;
use crate::cli::file::{self, LoadedTopology};
use crate::cli::{Exit, block_on, until_interrupted};
use crate::gather::look::look;
use crate::live::backend::records::last_apply;
use crate::live::drivers::{ClusterIdentity, EtcdctlHosts, PASSWORD_VARIABLES};
use crate::live::etcd::Settings;
use crate::model::cluster::member::{Health, Role};
use crate::model::cluster::observation::Observation;
use crate::model::record::stored::cluster_name_in;
use crate::model::topology::{DriverKind, PLACEHOLDER_NAME, Topology};
use crate::report::code;

use command::{EtcdctlCommand, empty_login};

/// The variables that could lead etcdctl elsewhere, or conflict with a flag.
const REPLACED: [&str; 10] = [
    "ETCDCTL_API",
    "ETCDCTL_CACERT",
    "ETCDCTL_CERT",
    "ETCDCTL_DISCOVERY_SRV",
    "ETCDCTL_DISCOVERY_SRV_NAME",
    "ETCDCTL_ENDPOINT",
    "ETCDCTL_ENDPOINTS",
    "ETCDCTL_KEY",
    "ETCDCTL_PASSWORD",
    "ETCDCTL_USER",
];

pub(super) fn run(args: &EtcdctlArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let command = EtcdctlCommand::new(&args.arguments);
    command.check()?;
    let wanted = args.file.as_deref().map(file::topology).transpose()?;

    let uses_ssh = |file: &Topology| {
        file.driver.kind == DriverKind::Ssh || file.connect.ssh_access().is_needed()
    };
    if let Some(wanted) = wanted.as_ref().filter(|wanted| !uses_ssh(wanted)) {
        return on_this_machine(args, &command, wanted, console);
    }

    let status = block_on(on_a_host(args, &command, wanted.as_ref(), console))?;
    // A shell ends its script after Ctrl-C only if the command has died of that signal.
    if status == relay::INTERRUPTED {
        let _ = emulate_default_handler(SIGINT);
    }
    Ok(Exit::OfEtcdctl(status))
}

async fn on_a_host(
    args: &EtcdctlArgs,
    command: &EtcdctlCommand,
    wanted: Option<&LoadedTopology>,
    console: Console,
) -> Result<u8, Vec<Finding>> {
    let login = ConnectionFlags::of_variables().login(wanted)?;
    if !command.has("--user") && login.password.as_ref().is_some_and(|it| it.0.is_empty()) {
        return Err(empty_login().into());
    }
    if variable("ETCDCTL_CERT").is_some() && !command.has("--cert") {
        console.note("Ignoring `ETCDCTL_CERT`: etcdctl uses the certificate on the member's host.");
    }
    let terminal = Arc::new(console);
    let hosts = match wanted {
        Some(wanted) => EtcdctlHosts::of_file(wanted, &wanted.folder(), terminal),
        None => {
            EtcdctlHosts::only(args.ssh.host().unwrap_or_default(), args.ssh.settings(), terminal)
        }
    };

    let is_meant =
        |found: &ClusterIdentity| wanted.map_or(Ok(()), |wanted| check_identity(wanted, found));
    let starting = async {
        let member = hosts.find(command.needs_leader(), &is_meant).await?;
        let settings = Settings {
            user: login.user.clone(),
            password: login.password.clone(),
            ..member.settings.clone()
        };
        let running = hosts
            .start(&member, &REPLACED, &variables(&settings, command), &args.arguments)
            .await?;
        Ok((member, running))
    };
    let (member, running) = until_interrupted(starting).await?;

    let lacks_password = login.user.is_some() && login.password.is_none();
    let status = relay::until_it_ends(running, command.input(lacks_password)).await?;
    if status != 0 && member.lacks_rights && login.user.is_none() && !command.has("--user") {
        let message = "authentication is on, and the host's certificate lacks the `root` role";
        console
            .report(&[Code::RecordsPermissionDenied.warning(message).help(StockHint::LogInAsRoot)]);
    }
    Ok(status)
}

/// Replaces this process with etcdctl, and so returns only an error.
fn on_this_machine(
    args: &EtcdctlArgs,
    command: &EtcdctlCommand,
    wanted: &LoadedTopology,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let settings = block_on(async {
        let flags = ConnectionFlags::of_variables().with_user(command.login());
        let cluster = flags.cluster(Some(wanted), console).await?;
        let live = look(&cluster).await?;
        let name = last_apply::read(&cluster, &live).await.settings.cluster_name;
        check_cluster(wanted, &live, name.as_deref())?;
        Ok(Settings {
            endpoints: best_endpoints(&live, cluster.settings()),
            ..cluster.settings().clone()
        })
    })?;

    let mut etcdctl = Command::new("etcdctl");
    REPLACED.iter().chain(&PASSWORD_VARIABLES).fold(&mut etcdctl, Command::env_remove);
    let error = etcdctl.envs(variables(&settings, command)).args(&args.arguments).exec();
    Err(Code::CannotRunEtcdctl
        .error(format!("cannot run `etcdctl` on this machine: {error}"))
        .help("install it, or use the one on a member's host: `etcdplan etcdctl --from-host HOST -- endpoint status`")
        .into())
}

/// Returns the endpoints of the healthy voters, or else of all members that answer.
fn best_endpoints(live: &Observation, given: &Settings) -> Urls {
    let serving =
        live.members.iter().filter(|it| it.role == Role::Voter && it.health == Health::Healthy);
    let serving: Urls = serving.filter_map(|member| member.endpoint.clone()).collect();
    let answering = live.members.iter().filter_map(|member| member.endpoint.clone()).collect();
    [serving, answering]
        .into_iter()
        .find(|urls| !urls.is_empty())
        .unwrap_or_else(|| given.endpoints.clone())
}

/// Returns etcdctl's variables for these settings. It stops if a flag has a variable too, so those are left out.
fn variables(settings: &Settings, command: &EtcdctlCommand) -> Vec<(&'static str, OsString)> {
    let Settings { endpoints, ca_file, cert_file, key_file, user, password, .. } = settings;
    let path = |path: &Option<PathBuf>| path.as_deref().map(Path::as_os_str).map(OsString::from);
    let password = password.as_ref().filter(|_| !command.has("--user")).map(|it| (&it.0).into());
    let all = [
        ("ETCDCTL_ENDPOINTS", "--endpoints", Some(endpoints.to_string().into())),
        ("ETCDCTL_CACERT", "--cacert", path(ca_file)),
        ("ETCDCTL_CERT", "--cert", path(cert_file)),
        ("ETCDCTL_KEY", "--key", path(key_file)),
        ("ETCDCTL_USER", "--user", user.as_ref().map(OsString::from)),
        ("ETCDCTL_PASSWORD", "--password", password),
    ];
    all.into_iter()
        .filter(|(_, flag, _)| !command.has(flag))
        .filter_map(|(name, _, value)| Some((name, value?)))
        .collect()
}

fn check_identity(file: &Topology, found: &ClusterIdentity) -> Result<(), Finding> {
    file.cluster.check_id(&Observation { cluster_id: found.id, ..Observation::default() })?;
    check_name(file, found.record.as_deref().and_then(cluster_name_in).as_deref())
}

fn check_cluster(
    file: &Topology,
    live: &Observation,
    recorded: Option<&str>,
) -> Result<(), Finding> {
    file.cluster.check_id(live)?;
    check_name(file, recorded)?;
    let mut peers = live.members.iter().map(|member| &member.peer_urls);
    let has_member =
        peers.any(|urls| file.members.iter().any(|entry| entry.peer_urls.shares_any(urls)));
    if has_member || file.cluster.id.is_some() || recorded == Some(&file.cluster.name) {
        return Ok(());
    }
    Err(Code::ClusterIdMismatch
        .refusal("the cluster that answers has none of the file's members")
        .help(Hint::correct_endpoints()))
}

/// A file that was copied for another cluster gets a new name, but may keep the old addresses and the old id.
fn check_name(file: &Topology, recorded: Option<&str>) -> Result<(), Finding> {
    let Some(other) =
        recorded.filter(|name| ![&file.cluster.name, PLACEHOLDER_NAME].contains(name))
    else {
        return Ok(());
    };
    Err(Code::ClusterNameMismatch
        .refusal(format!(
            "the cluster that answers is {}, not {}",
            code(other),
            code(&file.cluster.name)
        ))
        .help("correct the addresses in the file, or apply it first if it renames the cluster"))
}
