//! `etcdplan doctor`: why a member is down, why a cluster is slow, and what uses its space.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{OptionFuture, join};
use tokio::fs::File;
use tokio::time::Instant;

use crate::base::amount::{Size, date, seconds};
use crate::base::finding::{Code, Finding, Severity};
use crate::base::text::Text;
use crate::base::version::unknown;
use crate::cli::args::{DoctorArgs, DoctorFormat};
use crate::cli::connection::Overrides;
use crate::cli::console::Console;
use crate::cli::file::LoadedTopology;
use crate::cli::fleet::{self, Fleet};
use crate::cli::hosts::{self, HostSource};
use crate::cli::progress::{BAR, bar};
use crate::cli::{Exit, activity, block_on, unfinished};
use crate::diagnosis::{
    add_settings_on_hosts, client_setting_notes, large_wal, unserved_connections,
};
use crate::gather::look::{START, explain_silence, look_and_tell};
use crate::gather::status::assess;
use crate::gather::unfinished::with_keys;
use crate::live::etcd::{Cluster, SnapshotPurpose, backup_source, with_needed_role};
use crate::live::storage::{UnpackedBackup, contents, read_keyspace, unlinked_file};
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::examination::Examination;
use crate::model::evidence::hosts::unchecked;
use crate::model::evidence::keyspace::Keyspace;
use crate::model::evidence::recording::Evidence;
use crate::plan::step_safety::known_bug_of_gateway;
use crate::report::doctor::first_verdict;
use crate::report::{ClusterStatus, Depth, DoctorReport, code};

pub(super) fn run(args: &DoctorArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    if let Some(path) = &args.backup {
        return print(of_backup(path).map_err(Finding::into_error)?, args, console);
    }
    if fleet::is_many(&args.file, args.recursive) {
        return run_for_many(args, console);
    }

    let wanted = hosts::topology_with_login(args.file.first(), &args.login)?;
    print(block_on(diagnose(args, wanted.as_ref(), console))?, args, console)
}

/// Diagnoses several clusters. They take turns, because reading one's snapshot would distort the measurements of
/// the others.
fn run_for_many(args: &DoctorArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let fleet = Fleet::read(&args.file, args.recursive)?;
    fleet.clusters_to_contact(&args.connection, console)?;
    fleet::refuse_flags(&[(args.format == DoctorFormat::Html, "--format html")])?;

    block_on(fleet.one_at_a_time(console, async |wanted, console| {
        let wanted = hosts::with_login(wanted.clone(), &args.login)?;
        let exit = print(diagnose(args, Some(&wanted), console).await?, args, console)?;
        if args.format == DoctorFormat::Text {
            console.print("\n")?;
        }
        Ok(exit)
    }))
}

fn print(
    mut checkup: DoctorReport,
    args: &DoctorArgs,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    if args.format == DoctorFormat::Text && !args.verbose && args.file.is_empty() {
        checkup.abridge_last_resorts();
    }
    if args.format != DoctorFormat::Json {
        console.complete(&mut checkup.findings);
        console.complete(&mut checkup.warnings);
    }

    let depth = if args.verbose { Depth::Verbose } else { Depth::Normal };
    match args.format {
        DoctorFormat::Text => console.print(&checkup.text(depth))?,
        DoctorFormat::Json => console.print_document(&checkup)?,
        DoctorFormat::Html => console.print(&checkup.html())?,
    };

    Ok(match checkup.unanswered {
        // The text and HTML reports already show the causes, so only JSON output repeats these findings.
        Some(why) if args.format == DoctorFormat::Json => console.fail(&why),
        Some(why) => Exit::after(&why),
        None if checkup.findings.is_empty() => Exit::Done,
        None => Exit::Refused,
    })
}

/// Diagnoses a live cluster, and names the flags and variables that may have caused a finding.
async fn diagnose(
    args: &DoctorArgs,
    wanted: Option<&LoadedTopology>,
    console: Console,
) -> Result<DoctorReport, Vec<Finding>> {
    let overrides = Overrides::new(wanted, console);
    let mut checkup =
        Box::pin(of_cluster(args, wanted, console)).await.map_err(|why| overrides.explain(why))?;

    let findings = checkup.findings.iter_mut().chain(&mut checkup.warnings);
    overrides.name_in(findings.chain(checkup.unanswered.iter_mut().flatten()));
    Ok(checkup)
}

/// Builds a live cluster's report. If no member answers and reading the hosts is allowed, it uses only the hosts.
async fn of_cluster(
    args: &DoctorArgs,
    wanted: Option<&LoadedTopology>,
    console: Console,
) -> Result<DoctorReport, Vec<Finding>> {
    let (login, connection) = (&args.login, &args.connection);

    // If the connection already needs sudo on a host, read the hosts even without `--hosts`.
    let reads_hosts = login.hosts
        || login.ssh.host().is_some()
        || wanted.is_some_and(|it| connection.reads_key(it));
    let (cluster, route) = &connection.reach(wanted, &login.ssh, reads_hosts, console).await?;
    let endpoints = &cluster.as_ref().map_or_default(|it| it.settings().endpoints.clone());
    let dialer = &Arc::default();
    let source =
        HostSource { login, wanted, route, endpoints, skips_unlisted: false, dialer, console };
    let source = reads_hosts.then_some(source);

    let name = wanted.map(|wanted| wanted.topology.cluster.name.as_str()).or(login.ssh.host());
    let measuring = async {
        let cluster = cluster.as_ref().map_err(Clone::clone)?;
        Box::pin(measure(args, cluster, wanted, source, console)).await
    };

    match (measuring.await, source) {
        (Err(why), Some(source)) if why.iter().all(hosts::may_be_outage) => {
            if let Some(first) = why.first() {
                console.early_result(format!(
                    "So far: {}. Reading the hosts.",
                    first.message.as_str()
                ));
            }

            let examined = source.examine_unanswered(cluster.as_ref().ok(), &why).await?;
            let apply = unfinished::on_hosts(wanted, &examined);
            let (mut verdict, evidence) =
                (examined.verdict(&Evidence::default()), examined.evidence);
            let file = Some(&examined.topology);
            verdict.risks.extend(large_wal(
                &evidence,
                &Examination::default(),
                file.map(|it| &it.topology),
            ));

            let is_seen = evidence.reports.iter().any(|report| report.last_start.is_some());
            if !is_seen || !(verdict.has_a_cause || apply.exists()) {
                // The hosts show no cause, but what they do show may still lead to it.
                let failures = evidence.reports.iter().filter_map(|it| it.site.facts().err());
                let risks = verdict.risks.into_iter().map(Finding::into_warning);
                let mut notes: Vec<_> =
                    if is_seen { risks.collect() } else { failures.map(unchecked).collect() };
                notes.retain(|note| !note.is_among(&why) && (is_seen || login.hosts));
                return Err([unfinished::explain(why, wanted), notes].concat());
            }

            apply.overrule(&mut verdict);
            let mut checkup =
                DoctorReport::of_hosts(name.unwrap_or("etcd"), why, evidence, verdict);
            checkup.add_unfinished(&apply);
            Ok(checkup)
        }
        (checkup, _) => checkup.map_err(|why| unfinished::explain(why, wanted)),
    }
}

/// Measures a cluster for the length of `--window`, reads its keys and any hosts, and builds the report.
async fn measure(
    args: &DoctorArgs,
    cluster: &Cluster,
    wanted: Option<&LoadedTopology>,
    source: Option<HostSource<'_>>,
    console: Console,
) -> Result<DoctorReport, Vec<Finding>> {
    let topology = wanted.map(|wanted| &wanted.topology);
    let named = topology.map(|topology| &topology.cluster);

    let mut told = None;
    let tell = &mut |live: &Observation| {
        let is_meant = named.is_none_or(|named| named.check_id(live).is_ok());
        let verdict = first_verdict(live);
        if is_meant && verdict != told {
            if let Some(line) = &verdict {
                console.early_result(line.clone());
            }
            told = verdict;
        }
    };

    let before = match observe(cluster, Duration::ZERO, tell).await {
        Ok(live) => live,
        Err(why) => return Err(explain_silence(why, topology, cluster).await),
    };

    if let Some(Err(other)) = named.map(|named| named.check_id(&before)) {
        let hosts = OptionFuture::from(source.map(|it| Box::pin(it.examine(None, None))))
            .await
            .transpose()?;
        let sites = hosts.map_or_default(|it| it.evidence.sites());
        let work =
            Box::pin(with_keys(unfinished::work(wanted, Some(&before), sites), cluster)).await;
        if work.restore_stage().is_none() {
            return Err(other.into());
        }
    }

    activity::begin("Measuring the members");
    let read_hosts =
        async |live| OptionFuture::from(source.map(|it| it.examine_live(cluster, live))).await;
    // Probing the hosts disturbs the measurements, so do both at once only in an outage, where speed matters more.
    let is_well = before.members.iter().all(|member| member.health == Health::Healthy);
    let meanwhile = OptionFuture::from((!is_well).then(|| Box::pin(read_hosts(&before))));
    let (mut examination, on_hosts) =
        join(cluster.examine(&before, topology, args.window), meanwhile).await;

    // Observe again, because a member may have failed during the window. One that was already down gets no more time to
    // start.
    let began = Instant::now();
    let already = if is_well { Duration::ZERO } else { START };
    let live = observe(cluster, already, tell).await.map_err(|findings| {
        let earlier = "the cluster still answered when the window began";
        findings.into_iter().map(|finding| finding.detail(earlier)).collect::<Vec<_>>()
    })?;
    let mut status = Box::pin(assess(cluster, &live, began.elapsed(), topology, false)).await;

    let serving = |live: &Observation| -> Vec<_> {
        live.members.iter().map(|it| (it.id, it.health == Health::Healthy)).collect()
    };
    let on_hosts = match on_hosts {
        Some(found) if serving(&before) == serving(&live) => found.transpose()?,
        _ => Box::pin(read_hosts(&live)).await.transpose()?,
    };
    let on_hosts = on_hosts.map(|examined| (examined.verdict(&status.evidence()), examined));

    if let Some((_, examined)) = &on_hosts {
        add_settings_on_hosts(&mut examination, &examined.evidence, topology);
    }
    examination.name_unknown_settings();

    let is_outage = on_hosts.as_ref().is_some_and(|(verdict, _)| !verdict.explained.is_empty());
    if !is_outage {
        status.add_problems_before_window(&before);
    }
    judge_certificates(&mut status, &examination);
    if live.serves() && !status.certificates.client_cas.is_empty() {
        status.warnings.extend(known_bug_of_gateway(
            &live,
            &status.certificates,
            &cluster.users().await,
        ));
    }

    // The snapshot comes after the window, because it loads a disk and the network.
    let keys = match reason_to_skip_keys(args, is_outage) {
        Some(reason) => Err(reason.into()),
        None => read_keys(cluster, &live).await,
    };
    add_keys(&mut examination, keys, cluster).await;
    name_unchecked(&status, &mut examination);

    let sites = on_hosts.as_ref().map_or_default(|(_, it)| it.evidence.sites());
    let apply = unfinished::in_cluster(wanted, &status, sites, cluster).await;
    let Some((mut verdict, examined)) = on_hosts else {
        status.defer_to(&apply);
        let mut checkup = DoctorReport::of_cluster(topology, &status, examination, &[]);
        hosts::with_file_for_advice(wanted, &live, |file| {
            checkup.check_advice(file, &status);
        });
        checkup.add_unfinished(&apply);
        return Ok(checkup);
    };

    apply.overrule(&mut verdict);
    verdict.risks.extend(large_wal(&examined.evidence, &examination, topology));
    verdict.risks.extend(client_setting_notes(&live, &examined.evidence.sites()));

    // Without `--hosts`, host problems are only warnings, so that they do not change a script's exit code. The
    // exception is members that never formed one cluster.
    for risk in &mut verdict.risks {
        if !args.login.hosts && !risk.is(Code::ClusterNeverFormed) {
            risk.severity = Severity::Warning;
        }
    }

    status.explain(&verdict, Severity::Error);
    status.defer_to(&apply);
    let checkup = DoctorReport::of_cluster(topology, &status, examination, &verdict.explained);
    let mut checkup = checkup.with_hosts(examined.evidence, verdict);
    checkup.check_advice(&examined.topology, &status);
    checkup.add_unfinished(&apply);
    Ok(checkup)
}

fn reason_to_skip_keys(args: &DoctorArgs, is_outage: bool) -> Option<&'static str> {
    if args.no_keys {
        Some("`--no-keys` is set")
    } else if is_outage && args.format == DoctorFormat::Text && !args.verbose {
        Some("a member is down, and a snapshot would load the others")
    } else {
        None
    }
}

/// Checks the certificates against the member clock that is furthest ahead, because that member is the first to reject
/// an expired one.
fn judge_certificates(status: &mut ClusterStatus, examination: &Examination) {
    let ahead = examination.clocks().map(|(_, seconds)| seconds).max();
    if let Some((own, ahead)) = seconds(&status.live.observed_at).zip(ahead) {
        status.judge_certificates_at(date(own + ahead));
    }
}

/// Observes the cluster. On failure, also reports the endpoints whose connections hang.
async fn observe(
    cluster: &Cluster,
    already: Duration,
    tell: &mut (dyn FnMut(&Observation) + Send),
) -> Result<Observation, Vec<Finding>> {
    let findings = match look_and_tell(cluster, already, tell).await {
        Ok(live) => return Ok(live),
        Err(findings) => findings,
    };
    let hanging: Vec<_> = cluster.hanging_endpoints().await.iter().map(code).collect();
    Err(findings.into_iter().chain(unserved_connections(&hanging)).collect())
}

/// Adds the keys to the examination. If they were not read, says why, and counts the leases without them.
async fn add_keys(examination: &mut Examination, keys: Result<Keyspace, Text>, cluster: &Cluster) {
    match keys {
        Ok(keys) => examination.set_keyspace(keys),
        Err(reason) => {
            examination.skip("space by prefix and key", reason.as_str());
            match cluster.count_leases().await {
                Ok(leases) => examination.leases = Some(leases),
                Err(reason) => examination.skip("leases", reason),
            }
        }
    }
}

/// Downloads a snapshot into an unlinked temporary file, and measures its keys. The error says why that was not
/// possible.
async fn read_keys(cluster: &Cluster, live: &Observation) -> Result<Keyspace, Text> {
    let (member, endpoint) = backup_source(live).map_err(|_| "no voter answers")?;
    let size = member.db_size.ok_or("the size of the database is not known")?;
    let mut copy = File::from_std(unlinked_file(size).map_err(|why| in_one_line(&why))?);

    let reading = progress(format!("Reading a snapshot of {}", Text::from(member).as_str()), size);
    let received = tokio::select! {
        biased;
        error = cluster.room_runs_out(live, member, SnapshotPurpose::Examination) => {
            return Err(format!("the snapshot was ended early: {}", in_one_line(&error).as_str()).into());
        }
        received = cluster.receive(endpoint, &mut copy, reading) => received,
    };
    received.map_err(|error| with_needed_role(&error.to_string()))?;

    let keys =
        read_keyspace(&copy.into_std().await, progress("Counting its keys".to_owned(), size));
    let keys = keys.map_err(|error| format!("the snapshot of {member} cannot be read: {error}"))?;
    Ok(Keyspace { source: member.into(), ..keys })
}

/// Records the certificate and data checks that were skipped, with the reason for each.
fn name_unchecked(status: &ClusterStatus, examination: &mut Examination) {
    for url in &status.certificates.unreached {
        examination.skip_as_usual(
            format!("the certificate at `{url}`"),
            "there was no handshake with it from this machine",
        );
    }
    for reason in &status.data.unchecked {
        examination.skip("whether the members hold the same data", reason.as_str());
    }
    if status.data.limit().is_some() {
        let reason = "only revisions were compared; `etcdplan status --check-data` compares hashes, as `root`";
        examination.skip_as_usual("whether the members hold the same values", reason);
    }
}

/// Reports the space usage and the alarms in a backup file.
fn of_backup(path: &Path) -> Result<DoctorReport, Finding> {
    let (file, name) = (UnpackedBackup::open(path)?, path.display().to_string());
    file.read()?;
    let contents = contents(file.path())?;
    let counting = progress("Counting the keys".to_owned(), contents.facts.size);
    let keys =
        Keyspace { source: (&name).into(), ..file.scan(|file| read_keyspace(file, counting))? };

    let mut examination = Examination::default();
    examination.set_keyspace(keys);
    examination.skip("speed, health, certificates and the quota", "a backup does not show them");
    let unknown = unknown::warning(contents.facts.version.map(|it| it.seen_in("the backup")));
    Ok(DoctorReport::of_backup(&name, contents.alarms().chain(unknown).collect(), examination))
}

/// Returns a function that takes the bytes done so far, and draws a bar for each new percent.
fn progress(work: String, Size(all): Size) -> impl FnMut(u64) {
    let mut shown = None;
    move |done| {
        let percent = (done.saturating_mul(100) / all.max(1)).min(100);
        if shown.replace(percent) != Some(percent) {
            let parts = u8::try_from(percent * u64::from(BAR) / 100).unwrap_or(BAR);
            activity::retitle(format!("{work}  {}  {percent} % of {}", bar(parts), Size(all)));
        }
    }
}

fn in_one_line(finding: &Finding) -> Text {
    let lines: Vec<_> = finding.lines().collect();
    lines.iter().map(Text::as_str).collect::<Vec<_>>().join("; ").into()
}
