//! Reads one cluster for `status`: its members, and with `--hosts` their hosts.

use std::sync::Arc;

use crate::base::finding::{Code, Finding, Severity};
use crate::cli::args::{StatusArgs, StatusFormat};
use crate::cli::connection::Overrides;
use crate::cli::console::Console;
use crate::cli::file::LoadedTopology;
use crate::cli::hosts::{self, HostSource};
use crate::cli::unfinished;
use crate::diagnosis::outage::HostVerdict;
use crate::diagnosis::unfinished::UnfinishedApply;
use crate::gather::status::examine;
use crate::live::etcd::Cluster;
use crate::model::evidence::alarms::MemberAlarm;
use crate::model::evidence::hosts::{HostFacts, MemberSites};
use crate::model::evidence::recording::Evidence;
use crate::report::{ClusterStatus, HostStatus};

/// What `status` has found out about a cluster.
pub(super) enum ExaminedCluster {
    Live {
        status: Box<ClusterStatus>,
        host_warnings: Vec<Finding>,
        /// Fetched only for the Prometheus format.
        alarms: Vec<MemberAlarm>,
    },
    Silent(Box<SilentCluster>),
}

/// What the hosts show of a cluster in which no member answers.
pub(super) struct SilentCluster {
    /// The errors of the connections.
    pub why: Vec<Finding>,
    /// The causes of the outage, if the hosts show any.
    pub causes: Vec<Finding>,
    pub hosts: Vec<HostStatus>,
    pub host_warnings: Vec<Finding>,
    pub apply: UnfinishedApply,
}

/// Reads a cluster, and names the flags and variables that may have caused a finding.
pub(super) async fn read(
    args: &StatusArgs,
    wanted: Option<&LoadedTopology>,
    console: Console,
) -> Result<ExaminedCluster, Vec<Finding>> {
    let overrides = Overrides::new(wanted, console);
    let examined = Box::pin(members_and_hosts(args, wanted, console)).await;
    let mut examined = examined.map_err(|why| overrides.explain(why))?;

    match &mut examined {
        ExaminedCluster::Live { status, host_warnings, .. } => {
            let own = status.findings.iter_mut().chain(&mut status.warnings);
            overrides.name_in(own.chain(host_warnings));
        }
        ExaminedCluster::Silent(silent) => {
            let own = silent.why.iter_mut().chain(&mut silent.causes);
            overrides.name_in(own.chain(&mut silent.host_warnings));
        }
    }
    Ok(examined)
}

/// Completes a status without reading the hosts: checks its advice, and adds an unfinished apply.
pub(super) async fn without_hosts(
    mut status: ClusterStatus,
    wanted: Option<&LoadedTopology>,
    cluster: &Cluster,
) -> ClusterStatus {
    if status.findings.iter().chain(&status.warnings).any(|finding| !finding.help.is_empty()) {
        let live = &status.live.clone();
        hosts::with_file_for_advice(wanted, live, |file| status.check_advice(file, None));
    }

    let apply = unfinished::in_cluster(wanted, &status, MemberSites::default(), cluster).await;
    status.add_unfinished(&apply);
    status
}

async fn members_and_hosts(
    args: &StatusArgs,
    wanted: Option<&LoadedTopology>,
    console: Console,
) -> Result<ExaminedCluster, Vec<Finding>> {
    let login = &args.login;
    let (cluster, route) = &args.connection.reach(wanted, &login.ssh, login.hosts, console).await?;
    let endpoints = &cluster.as_ref().map_or_default(|it| it.settings().endpoints.clone());
    let dialer = &Arc::default();
    let source =
        HostSource { login, wanted, route, endpoints, skips_unlisted: true, dialer, console };

    let examined = match cluster {
        Ok(cluster) => {
            let examining = examine(cluster, wanted.map(|it| &it.topology), args.check_data);
            source.while_logging_in(cluster, Box::pin(examining)).await
        }
        Err(why) => Err(why.clone().into()),
    };
    let status = match examined {
        Err(why) if login.hosts && why.iter().all(hosts::may_be_outage) => {
            let silent = only_hosts(why, source, cluster.as_ref().ok(), args.format).await?;
            return Ok(ExaminedCluster::Silent(silent.into()));
        }
        status => status.map_err(|why| unfinished::explain(why, wanted))?,
    };

    let cluster = cluster.as_ref().map_err(Clone::clone)?;
    let (status, host_warnings) = if login.hosts {
        with_hosts(status, source, cluster).await?
    } else {
        (without_hosts(status, wanted, cluster).await, Vec::new())
    };

    let mut alarms = Vec::new();
    if args.format == StatusFormat::Prometheus {
        alarms = cluster.alarms(&status.live).await;
    }
    Ok(ExaminedCluster::Live { status: status.into(), host_warnings, alarms })
}

/// Reads the hosts of a cluster that does not answer. `why` has the errors of the connections.
async fn only_hosts(
    mut why: Vec<Finding>,
    source: HostSource<'_>,
    cluster: Option<&Cluster>,
    format: StatusFormat,
) -> Result<SilentCluster, Finding> {
    let examined = source.examine_unanswered(cluster, &why).await?;
    let apply = unfinished::on_hosts(source.wanted, &examined);
    let (mut verdict, evidence) = (examined.verdict(&Evidence::default()), examined.evidence);
    let incidents = verdict.incidents.iter_mut().map(|it| &mut it.finding);
    evidence.sites().adapt_help(incidents.chain(&mut verdict.risks).chain(&mut why));

    apply.overrule(&mut verdict);
    apply.withdraw_hints(&mut why);
    let HostVerdict { incidents, mut risks, has_a_cause, .. } = verdict;
    let causes: Vec<_> =
        incidents.into_iter().filter(|_| has_a_cause).map(|it| it.finding).collect();

    // The causes found on the hosts replace the guesses in the hints. Only the text format shows those causes.
    if format != StatusFormat::Text {
        apply.report_in(&mut risks, Severity::Warning);
    } else if !causes.is_empty() {
        for guess in &mut why {
            guess.help.clear();
        }
    }

    let hosts = HostStatus::of_entries(&apply.work.sites);
    Ok(SilentCluster { why, causes, host_warnings: host_warnings(&hosts, risks), hosts, apply })
}

/// Adds the hosts to the status of a cluster that answers, and returns it with the warnings about them.
async fn with_hosts(
    mut status: ClusterStatus,
    source: HostSource<'_>,
    cluster: &Cluster,
) -> Result<(ClusterStatus, Vec<Finding>), Finding> {
    let (wanted, live) = (source.wanted, status.live.clone());
    // The remedy for a problem may apply the file, and so depends on all of its hosts.
    let source = HostSource { skips_unlisted: status.findings.is_empty(), ..source };
    let examined = source.examine_live(cluster, &status.live).await?;
    let (mut verdict, sites) = (examined.verdict(&status.evidence()), examined.evidence.sites());

    // So does an unfinished apply or restore. A host without a member does not make the cluster unhealthy, so
    // it is left out of the verdict.
    let may_restore = |it: &HostFacts| it.api_server.is_some() || !it.data.aside.is_empty();
    let may_be_unfinished =
        status.intent.is_some() || sites.0.iter().any(|site| site.facts().is_ok_and(may_restore));
    let mut entries = wanted.iter().flat_map(|file| &file.members);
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

    let warnings = host_warnings(&status.hosts, verdict.risks);
    Ok((status, warnings))
}

fn host_warnings(hosts: &[HostStatus], risks: Vec<Finding>) -> Vec<Finding> {
    let mut warnings = HostStatus::warnings(hosts);
    let risks = risks.into_iter().map(Finding::into_warning);
    warnings.extend(risks.filter(|risk| !warnings.contains(risk)).collect::<Vec<_>>());
    warnings
}
