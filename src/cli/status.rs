//! `etcdplan status`: members, health, and how many more may fail.

use std::io::{self, IsTerminal as _};
use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use crate::base::amount::now;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::json;
use crate::cli::args::{self, StatusFormat};
use crate::cli::console::Console;
use crate::cli::file::LoadedTopology;
use crate::cli::fleet::{self, Fleet, FleetFile};
use crate::cli::hosts::HostSource;
use crate::cli::{Exit, block_on, hosts, unfinished, until_interrupted};
use crate::diagnosis::outage::HostVerdict;
use crate::diagnosis::unfinished::UnfinishedApply;
use crate::etcd::Cluster;
use crate::evidence::hosts::{HostFacts, MemberSites};
use crate::evidence::last_change::CiRun;
use crate::evidence::recording::Evidence;
use crate::gather::status::examine;
use crate::report::{
    ClusterStatus, Depth, FleetClusterStatus, HostStatus, OUTPUT_VERSION, code, diagnostics, text,
};

pub(super) fn run(args: &args::StatusArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    if args.watch.is_some() && args.format == StatusFormat::Prometheus {
        let message = "`--watch` prints text or JSON: write metrics with a timer instead";
        return Err(Code::Usage.error(message).into());
    }
    if fleet::is_many(&args.file, args.recursive) {
        return run_for_many(args, console);
    }

    let wanted = args.file.first().map(|path| hosts::topology_with_login(path, &args.login));
    let wanted = wanted.transpose()?;
    let wanted = wanted.as_ref();
    let login = &args.login;
    let topology = wanted.map(|wanted| &wanted.topology);

    block_on(async {
        let (cluster, route) =
            &args.connection.reach(wanted, &login.ssh, login.hosts, console).await?;
        let endpoints =
            &cluster.as_ref().map(|it| it.settings().endpoints.clone()).unwrap_or_default();
        let source = HostSource { login, wanted, route, endpoints, skips_unlisted: true, console };
        let cluster = cluster.as_ref().map_err(Clone::clone);

        if let Some(interval) = args.watch {
            let watching = watch(cluster?, wanted, interval.0, args, console);
            return until_interrupted(Box::pin(watching)).await.or_else(|findings| {
                let is_ended = Exit::after(&findings) == Exit::Interrupted;
                if is_ended { Ok(Exit::Done) } else { Err(findings) }
            });
        }

        let examined = match &cluster {
            Ok(cluster) => examine(*cluster, topology, args.check_data).await,
            Err(why) => Err(why.clone().into()),
        };
        let mut status = match examined {
            Err(mut why) if login.hosts && why.iter().all(hosts::may_be_outage) => {
                let examined =
                    source.examine_unanswered(cluster.as_ref().ok().copied(), &why).await?;
                let apply = unfinished::on_hosts(wanted, &examined);
                let (mut verdict, evidence) =
                    (examined.verdict(&Evidence::default()), examined.evidence);
                let incidents = verdict.incidents.iter_mut().map(|it| &mut it.finding);
                evidence.sites().adapt_help(incidents.chain(&mut verdict.risks).chain(&mut why));

                apply.overrule(&mut verdict);
                apply.withdraw_hints(&mut why);
                // The causes found on the hosts replace the guesses in the hints. Only the text format shows those
                // causes.
                if verdict.has_a_cause
                    && !verdict.incidents.is_empty()
                    && args.format == StatusFormat::Text
                {
                    for guess in &mut why {
                        guess.help.clear();
                    }
                }

                print_only_hosts(&apply, verdict, args.format, console)?;
                return Err(why);
            }
            status => status.map_err(|why| unfinished::explain(why, wanted))?,
        };

        let (cluster, live) = (cluster?, status.live.clone());
        if login.hosts {
            // The remedy for a problem may apply the file, and so depends on all of its hosts.
            let source = HostSource { skips_unlisted: status.findings.is_empty(), ..source };
            let examined = source.examine_live(cluster, &status.live).await?;
            let (mut verdict, sites) =
                (examined.verdict(&status.evidence()), examined.evidence.sites());

            // So does an unfinished apply or restore. A host without a member does not make the cluster unhealthy, so
            // it is left out of the verdict.
            let may_restore = |it: &HostFacts| it.api_server.is_some() || !it.data.aside.is_empty();
            let may_be_unfinished = status.intent.is_some()
                || sites.0.iter().any(|site| site.facts().is_ok_and(may_restore));
            let mut entries = topology.iter().flat_map(|file| &file.members);
            let reads_more = may_be_unfinished
                && source.skips_unlisted
                && entries.any(|entry| !hosts::has_member_on_host(entry, &live));
            let all = HostSource { skips_unlisted: false, ..source };
            let all_sites = if reads_more {
                Box::pin(all.examine_live(cluster, &live)).await?.evidence.sites()
            } else {
                sites.clone()
            };

            let apply = unfinished::in_cluster(wanted, &status, all_sites, cluster).await;
            apply.overrule(&mut verdict);
            status = status.with_hosts(&sites);
            status.explain(&verdict, Severity::Warning);
            // A crash loop belongs in the report, whose table may show that member as healthy.
            let crash_loops = verdict.risks.extract_if(.., |risk| risk.is(Code::CrashLoop));
            status.warnings.extend(crash_loops.map(Finding::into_warning));

            let own = status.findings.iter_mut().chain(&mut status.warnings);
            sites.adapt_help(own.chain(&mut verdict.risks));
            status.check_advice(&examined.topology, Some((sites, &mut verdict)));
            status.add_unfinished(&apply);
            warn_of_hosts(&status.hosts, verdict.risks, console);
        } else {
            status = with_checked_advice(status, wanted);
            status.add_unfinished(
                &unfinished::in_cluster(wanted, &status, MemberSites::default(), cluster).await,
            );
        }

        console.report(status.data.warning().as_slice());
        match args.format {
            StatusFormat::Text => console.print(&as_text(&status, args.verbose, console))?,
            StatusFormat::Json => console.print_json(&json::write(&status.document()))?,
            // `status > new && mv new old` must publish the metrics of an unhealthy cluster, too.
            StatusFormat::Prometheus => {
                return console.print(&status.metrics(&cluster.alarms(&status.live).await));
            }
        };
        Ok(exit(&status))
    })
}

/// Prints the status of several clusters: one line each, or their metrics.
fn run_for_many(args: &args::StatusArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let fleet = Fleet::read(&args.file, args.recursive)?;
    fleet.name_skipped(console);
    let files = fleet.at_least_one_cluster()?;
    fleet::refuse_flags(&[
        (args.connection.has_endpoints() && files.len() > 1, "--endpoints"),
        (args.watch.is_some(), "--watch"),
        (args.login.hosts, "--hosts"),
    ])?;

    let examining = files.iter().map(|file| Box::pin(examine_file(file, args, console)));
    let mut all = block_on(async { Ok(fleet::concurrently(examining).await) })?;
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
            for file in &all {
                console.print_json(&format!("{}\n", file.document(&now())))?;
            }
        }
        StatusFormat::Prometheus => return console.print(&FleetClusterStatus::metrics(&all)),
    }

    Ok(Exit::worst(&all.iter().map(exit_of).collect::<Vec<_>>()))
}

async fn examine_file(
    file: &FleetFile,
    args: &args::StatusArgs,
    console: Console,
) -> FleetClusterStatus {
    let mut alarms = Vec::new();
    let examining = async {
        let wanted = file.wanted()?;
        let cluster = args.connection.cluster(Some(wanted), console).await?;
        let status = examine(&cluster, Some(&wanted.topology), args.check_data).await?;
        if args.format == StatusFormat::Prometheus {
            alarms = cluster.alarms(&status.live).await;
        }
        Ok(with_checked_advice(status, Some(wanted)))
    };

    let status = Box::pin(examining).await;
    let name = file.wanted().ok().map(|wanted| wanted.topology.cluster.name.clone());
    FleetClusterStatus { file: file.path.display().to_string(), name, status, alarms }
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

/// Plans each command that the status's hints suggest, to check that it would be accepted.
fn with_checked_advice(mut status: ClusterStatus, file: Option<&LoadedTopology>) -> ClusterStatus {
    if status.findings.iter().chain(&status.warnings).any(|finding| !finding.help.is_empty()) {
        let live = &status.live.clone();
        hosts::with_file_for_advice(file, live, |file| {
            status.check_advice(file, None);
        });
    }
    status
}

fn as_text(status: &ClusterStatus, verbose: bool, console: Console) -> String {
    let mut report = status.report();
    console.invocation.complete(&mut report.findings);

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

fn warn_of_hosts(hosts: &[HostStatus], risks: Vec<Finding>, console: Console) {
    let mut warnings = HostStatus::warnings(hosts);
    let risks = risks.into_iter().map(Finding::into_warning);
    warnings.extend(risks.filter(|risk| !warnings.contains(risk)).collect::<Vec<_>>());
    console.report(&warnings);
}

/// Shows the hosts of a cluster that does not answer.
fn print_only_hosts(
    apply: &UnfinishedApply,
    verdict: HostVerdict,
    format: StatusFormat,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let (hosts, mut risks) = (&HostStatus::of_entries(&apply.work.sites), verdict.risks);
    if format != StatusFormat::Text {
        apply.report_in(&mut risks, Severity::Warning);
    }
    warn_of_hosts(hosts, risks, console);

    match format {
        StatusFormat::Text => {
            let mut report = HostStatus::report(hosts);
            if verdict.has_a_cause {
                report
                    .findings
                    .extend(verdict.incidents.into_iter().map(|incident| incident.finding));
            }
            apply.report_in(&mut report.findings, Severity::Error);
            console.invocation.complete(&mut report.findings);
            console.print(&text(&report, Depth::Normal))
        }
        StatusFormat::Json => console.print_json(&json::write(&json!({
            "formatVersion": OUTPUT_VERSION,
            "observedAt": now(),
            "hosts": hosts,
        }))),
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
    let mut last = String::new();

    while Console::has_reader() {
        let mut status = examine(cluster, topology, false)
            .await
            .map(|it| with_checked_advice(it, wanted))
            .map_err(|why| unfinished::explain(why, wanted));
        if let Ok(status) = &mut status {
            status.add_unfinished(
                &unfinished::in_cluster(wanted, status, MemberSites::default(), cluster).await,
            );
        }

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
