//! `etcdplan status`: members, health, and how many more may fail.

mod examination;

use std::io::{self, IsTerminal as _};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use crate::base::amount::now;
use crate::base::finding::{Code, Finding, Severity};
use crate::cli::args::{self, StatusFormat};
use crate::cli::connection::Overrides;
use crate::cli::console::Console;
use crate::cli::file::LoadedTopology;
use crate::cli::fleet::{self, Fleet, FleetFile};
use crate::cli::{Exit, block_on, hosts, unfinished, until_interrupted};
use crate::gather::status::examine;
use crate::live::etcd::Cluster;
use crate::model::record::last_change::CiRun;
use crate::report::{
    ClusterStatus, Depth, FleetClusterStatus, HostStatus, OUTPUT_VERSION, code, diagnostics, text,
};

use examination::{ExaminedCluster, SilentCluster};

pub(super) fn run(args: &args::StatusArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    if args.watch.is_some() && args.format == StatusFormat::Prometheus {
        let message = "`--watch` prints text or JSON: write metrics with a timer instead";
        return Err(Code::Usage.error(message).into());
    }
    if fleet::is_many(&args.file, args.recursive) {
        return run_for_many(args, console);
    }

    let wanted = hosts::topology_with_login(args.file.first(), &args.login)?;
    let wanted = wanted.as_ref();

    if let Some(interval) = args.watch {
        return block_on(async {
            let (cluster, _) =
                args.connection.reach(wanted, &args.login.ssh, false, console).await?;
            let cluster = &cluster?;
            let watching = watch(cluster, wanted, interval.0, args, console);
            until_interrupted(Box::pin(watching)).await.or_else(|findings| {
                let is_ended = Exit::after(&findings) == Exit::Interrupted;
                if is_ended { Ok(Exit::Done) } else { Err(findings) }
            })
        });
    }

    match block_on(examination::read(args, wanted, console))? {
        ExaminedCluster::Live { status, host_warnings, alarms } => {
            console.report(&host_warnings);
            console.report(status.data.warning().as_slice());
            match args.format {
                StatusFormat::Text => console.print(&as_text(&status, args.verbose, console))?,
                StatusFormat::Json => console.print_document(&status.document())?,
                // `status > new && mv new old` must publish the metrics of an unhealthy cluster, too.
                StatusFormat::Prometheus => return console.print(&status.metrics(&alarms)),
            };
            Ok(exit(&status))
        }
        ExaminedCluster::Silent(silent) => {
            print_only_hosts(&silent, args.format, console)?;
            Err(silent.why)
        }
    }
}

/// Prints the status of several clusters: one line each, or their metrics.
fn run_for_many(args: &args::StatusArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let fleet = Fleet::read(&args.file, args.recursive)?;
    let files = fleet.clusters_to_contact(&args.connection, console)?;
    fleet::refuse_flags(&[(args.watch.is_some(), "--watch")])?;

    let mut all = fleet::concurrently(files.iter().map(|file| examine_file(file, args, console)))?;
    add_duplicates(&mut all, &files, &fleet);

    let exit_of = |file: &FleetClusterStatus| file.status.as_ref().map_or(Exit::Error, exit);
    match args.format {
        StatusFormat::Text => {
            console.print(&FleetClusterStatus::table(&all))?;
            if let Some(FleetClusterStatus { file, .. }) =
                all.iter().find(|it| exit_of(it) != Exit::Done)
            {
                let command = console
                    .invocation
                    .command_line(&["status", "-f", file], &["file", "recursive"]);
                console.note(format!("For the details of a cluster: {}", code(command)));
            }
        }
        StatusFormat::Json => {
            for (file, cluster) in files.iter().zip(&all) {
                console.for_file(&file.path).print_document(&fleet_document(file, cluster))?;
            }
        }
        StatusFormat::Prometheus => return console.print(&FleetClusterStatus::metrics(&all)),
    }

    Ok(Exit::worst(&all.iter().map(exit_of).collect::<Vec<_>>()))
}

/// Reads one of several clusters. The warnings about its hosts become part of its status.
async fn examine_file(
    file: &FleetFile,
    args: &args::StatusArgs,
    console: Console,
) -> FleetClusterStatus {
    let examining = async {
        let wanted = hosts::with_login(file.wanted()?.clone(), &args.login)?;
        examination::read(args, Some(&wanted), console.for_file(&file.path)).await
    };

    let (status, alarms, silent_hosts) = match Box::pin(examining).await {
        Ok(ExaminedCluster::Live { mut status, host_warnings, alarms }) => {
            status.warnings.extend(host_warnings);
            (Ok(*status), alarms, Vec::new())
        }
        Ok(ExaminedCluster::Silent(silent)) => {
            let findings = [silent.causes, silent.why, silent.host_warnings].concat();
            (Err(findings), Vec::new(), silent.hosts)
        }
        Err(why) => (Err(why), Vec::new(), Vec::new()),
    };
    let name = file.wanted().ok().map(|wanted| wanted.topology.cluster.name.clone());
    FleetClusterStatus { file: file.path.display().to_string(), name, status, alarms, silent_hosts }
}

/// Adds a finding to the status of each cluster that several files describe.
fn add_duplicates(all: &mut [FleetClusterStatus], files: &[&FleetFile], fleet: &Fleet) {
    let observed = files.iter().zip(&*all);
    let observed =
        observed.filter_map(|(file, cluster)| Some((*file, &cluster.status.as_ref().ok()?.live)));
    let duplicates = fleet.duplicates(&observed.collect::<Vec<_>>());

    for (file, cluster) in files.iter().zip(all) {
        let Some(finding) = duplicates.finding(file) else { continue };
        match &mut cluster.status {
            Ok(status) if finding.severity == Severity::Warning => status.warnings.push(finding),
            Ok(ClusterStatus { findings, .. }) | Err(findings) => findings.push(finding),
        }
    }
}

/// Returns the JSON status of one of several clusters. A cluster without a status has `diagnostics` instead.
fn fleet_document(file: &FleetFile, cluster: &FleetClusterStatus) -> Value {
    let mut document = match &cluster.status {
        Ok(status) => json!(status.document()),
        Err(why) => fleet::failure_document(file, why),
    };
    if let Value::Object(fields) = &mut document
        && !cluster.silent_hosts.is_empty()
    {
        fields.insert("hosts".into(), json!(cluster.silent_hosts));
    }
    document
}

fn as_text(status: &ClusterStatus, verbose: bool, console: Console) -> String {
    let mut report = status.report();
    console.complete(&mut report.findings);

    let is_latest = report.findings.iter().all(|it| !it.is(Code::UnfinishedApply));
    if let Some(last) = status.live.last_apply.as_ref().filter(|last| last.finished && is_latest) {
        let (plan, by) = (last.plan_id.as_str(), last.by.as_str());
        let outcome = &status.last_outcome;
        let when = outcome.finished_at.as_ref().map(|time| format!(", at {}", time.as_str()));
        let what = outcome.summary.as_ref().map(|summary| format!(": {}", summary.as_str()));
        let (when, what) = (when.unwrap_or_default(), what.unwrap_or_default());
        report.notes.push(format!("Last apply: plan {plan}, by {by}{when}{what}.").into());
    }
    if let Some(CiRun { run_url, commit }) = &status.last_outcome.ci {
        let commit = commit.as_ref().map(|commit| format!(", commit {}", code(commit.as_str())));
        let (run, commit) = (code(run_url.as_str()), commit.unwrap_or_default());
        report.notes.push(format!("CI run of the last apply: {run}{commit}.").into());
    }

    if verbose {
        report.sections.extend(status.certificate_table());
    }
    text(&report, Depth::Normal)
}

fn exit(status: &ClusterStatus) -> Exit {
    if !status.findings.is_empty() {
        return Exit::Refused;
    }

    // A single voter has no other member to be compared with.
    let is_unproven =
        status.verification.as_ref().is_some_and(|verification| verification.agreement.is_none());
    if is_unproven && status.live.standing().voters > 1 { Exit::Error } else { Exit::Done }
}

/// Shows the hosts of a cluster that does not answer.
fn print_only_hosts(
    silent: &SilentCluster,
    format: StatusFormat,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    console.report(&silent.host_warnings);
    match format {
        StatusFormat::Text => {
            let mut report = HostStatus::report(&silent.hosts);
            report.findings.clone_from(&silent.causes);
            silent.apply.report_in(&mut report.findings, Severity::Error);
            console.complete(&mut report.findings);
            console.print(&text(&report, Depth::Normal))
        }
        StatusFormat::Json => console.print_document(&json!({
            "formatVersion": OUTPUT_VERSION,
            "observedAt": now(),
            "hosts": silent.hosts,
        })),
        StatusFormat::Prometheus => Ok(Exit::Done),
    }
}

/// Observes the cluster repeatedly, and prints each result or failure. JSON gets one line per observation. Text is
/// redrawn on a terminal, and otherwise printed only when it changes.
async fn watch(
    cluster: &Cluster,
    wanted: Option<&LoadedTopology>,
    interval: Duration,
    args: &args::StatusArgs,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let topology = wanted.map(|wanted| &wanted.topology);
    let is_screen = console.can_redraw && io::stdout().is_terminal();
    let overrides = Overrides::new(wanted, console);
    let mut last = String::new();

    while Console::has_reader() {
        let status = match Box::pin(examine(cluster, topology, false)).await {
            Ok(status) => Ok(examination::without_hosts(status, wanted, cluster).await),
            Err(why) => Err(overrides.explain(unfinished::explain(why, wanted))),
        };

        if args.format == StatusFormat::Json {
            console.print_json(&json_line(&status))?;
        } else {
            let page = match status {
                Ok(status) => as_text(&status, args.verbose, console),
                Err(findings) => console.drawn(&findings),
            };
            if is_screen {
                Console::clear_screen();
            }
            if is_screen || page != last {
                console.print(&format!("{}\n{page}\n", now()))?;
            }
            last = page;
        }

        sleep(interval).await;
    }
    Ok(Exit::Done)
}

fn json_line(status: &Result<ClusterStatus, Vec<Finding>>) -> String {
    let document = match status {
        Ok(status) => json!(status.document()),
        Err(findings) => json!({
            "formatVersion": OUTPUT_VERSION,
            "observedAt": now(),
            "diagnostics": diagnostics(findings),
        }),
    };
    format!("{document}\n")
}
