//! `etcdplan observe`: records clusters, so that `plan --live` needs no access to them.

use crate::base::amount::now;
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag};
use crate::base::version::unknown::NEWEST_KNOWN;
use crate::cli::args::ObserveArgs;
use crate::cli::connection::Overrides;
use crate::cli::console::Console;
use crate::cli::file::{self, LoadedTopology};
use crate::cli::fleet::{self, Fleet, FleetFile};
use crate::cli::{Exit, block_on};
use crate::gather::look::while_logging_in;
use crate::gather::{self, TopologyWithHosts};
use crate::live::backend::records::last_apply;
use crate::live::etcd::Cluster;
use crate::model::evidence::fleet_recording::{RecordedCluster, RecordedState};
use crate::model::evidence::hosts::{ProbeScope, ProbedEntry};
use crate::model::evidence::recording::Recording;
use crate::report::code;

pub(super) fn run(args: &ObserveArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    if fleet::is_many(&args.file, args.recursive) {
        let fleet = Fleet::read(&args.file, args.recursive)?;
        let (clusters, exit) = record_fleet(&fleet, args, console)?;
        console.print_json(&clusters.iter().map(RecordedCluster::to_line).collect::<String>())?;
        return Ok(exit);
    }

    let wanted = args.file.first().map(|path| file::topology(path)).transpose()?;
    let recording = block_on(async {
        let cluster = args.connection.cluster(wanted.as_ref(), console).await?;
        record(wanted.as_ref(), &cluster, args, console).await
    })?;
    if args.hosts && recording.evidence.hosts.is_none() {
        return Err(hosts_need_ssh().into());
    }
    console.print_json(&recording.to_json())
}

/// Records each cluster of a fleet, or the reason why that failed. Reports the failures, and returns the worst exit
/// code.
pub(crate) fn record_fleet(
    fleet: &Fleet,
    args: &ObserveArgs,
    console: Console,
) -> Result<(Vec<RecordedCluster>, Exit), Vec<Finding>> {
    let files = fleet.clusters_to_contact(&args.connection, console)?;
    let states =
        fleet::concurrently(files.iter().map(|file| record_for_any_edit(file, args, console)))?;

    let (mut clusters, mut exits) = (Vec::new(), Vec::new());
    for (file, state) in files.iter().zip(states) {
        let (console, path) = (console.for_file(&file.path), file.path.to_string_lossy());
        let findings = state.as_ref().map_or_else(Clone::clone, RecordedState::unread_hosts);
        if !findings.is_empty() {
            console.note(format!("{}:", code(&path)));
            console.report(&findings);
        }

        exits.extend(state.as_ref().err().map(|why| Exit::after(why)));
        let name = file.wanted().ok().map(|wanted| wanted.cluster.name.clone());
        clusters.push(match state {
            Ok(state) => RecordedCluster::seen(path.into_owned(), name, state),
            Err(why) => RecordedCluster::unseen(path.into_owned(), name, now(), &why),
        });
    }
    Ok((clusters, Exit::worst(&exits)))
}

/// Records a cluster for the plans of pull requests, which may ask for any upgrade.
async fn record_for_any_edit(
    file: &FleetFile,
    args: &ObserveArgs,
    console: Console,
) -> Result<RecordedState, Vec<Finding>> {
    let wanted = file.wanted()?;
    let cluster = &args.connection.cluster(Some(wanted), console).await?;
    let mut recording = Box::pin(record(Some(wanted), cluster, args, console)).await?;

    let Recording { live, evidence } = &mut recording;
    let (features, record) =
        tokio::join!(cluster.features(live, NEWEST_KNOWN), last_apply::read(cluster, live));
    evidence.features = features;
    evidence.hide_foreign_settings(wanted);
    if let Some(unread) = record.unread.filter(|_| evidence.unread_keys.is_none()) {
        return Err(Vec::from_iter(unread.refusal()));
    }
    Ok(RecordedState { recording, last_change: record.change })
}

/// Records one cluster. `--hosts` adds its hosts if the file's driver can read them.
async fn record(
    wanted: Option<&LoadedTopology>,
    cluster: &Cluster,
    args: &ObserveArgs,
    console: Console,
) -> Result<Recording, Vec<Finding>> {
    let with_machines = wanted.map(|wanted| (wanted, wanted.machines(console)));
    let file = with_machines
        .as_ref()
        .map(|(wanted, hosts)| TopologyWithHosts { topology: &wanted.file, hosts });

    let observing = Box::pin(gather::recording(file, cluster));
    let seen = match with_machines.as_ref().filter(|_| args.hosts) {
        Some((_, machines)) => while_logging_in(cluster, machines, observing).await,
        None => observing.await,
    };
    let mut recording = seen.map_err(|why| Overrides::new(wanted, console).explain(why))?;
    if args.check_data {
        recording.evidence.data = cluster.verify(&recording.live).await.comparison;
    }
    if let Some((wanted, machines)) = with_machines.as_ref().filter(|_| args.hosts)
        && let Some(hosts) = gather::host_facts(machines, &recording, &ProbeScope::Whole).await
    {
        recording.evidence.hosts = Some(hosts);
        recording.evidence.probed_entries = ProbedEntry::all(wanted);
    }
    Ok(recording)
}

/// The refusal of `observe --hosts` for a driver that cannot read the hosts.
fn hosts_need_ssh() -> Finding {
    Code::SshDriverRequired
        .refusal("`--hosts` needs the `ssh` driver")
        .help("write `driver: { kind: ssh }` into the file")
        .help(
            Hint::when("to give every member the file's settings with this driver")
                .run(HintFlag::RESTART_ALL),
        )
}
