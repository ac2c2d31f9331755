//! `etcdplan plan`: what would change, and how. Nothing is changed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use tokio::time::{sleep, timeout};

use crate::base::amount::TimeSpan;
use crate::base::finding::{Finding, code};
use crate::cli::args::{self, Format, HostFlags, Requests, command_line};
use crate::cli::console::Console;
use crate::cli::file::{self, Wanted};
use crate::cli::live::look_for;
use crate::cli::output::Results;
use crate::cli::{Exit, block_on, bootstrap, hosts};
use crate::cluster::member::Health;
use crate::cluster::observation::LiveMember;
use crate::etcd::Cluster;
use crate::evidence::hosts::HostSection;
use crate::evidence::recording::Recording;
use crate::plan::document::Document;
use crate::plan::host_settings::sync::SettingsSync;
use crate::plan::preflight::review;
use crate::plan::progress::resume::continue_or_plan;
use crate::plan::{PlanOptions, diff};
use crate::report::{PlanView, failure, github, html, markdown};

/// How many clusters are planned concurrently.
const AT_ONCE: usize = 16;

pub(super) fn run(args: &args::Plan, console: Console) -> Result<Exit, Vec<Finding>> {
    let is_one = matches!(args.file.as_slice(), [file] if !file.is_dir());
    let files = if is_one { Ok(args.file.clone()) } else { several_files(args) };
    let files = match files {
        Ok(files) => files,
        Err(finding) => {
            let file = args.file.first().cloned().unwrap_or_default();
            return fail(&file, &[finding], args.output.format, console);
        }
    };
    let tasks = files.iter().map(|file| Task { file, args, is_one });
    block_on(async {
        let plans = iter(tasks).map(|task| async move { (task, task.plan(console).await) });
        let (mut plans, mut exits) = (pin!(plans.buffered(AT_ONCE)), Vec::new());
        let mut results = Results::default();
        while let Some((task, made)) = plans.next().await {
            if args.output.format == Format::Text && !exits.is_empty() {
                console.print("\n")?;
            }
            let ended = match made {
                Ok(plan) => {
                    results.add_plan(&plan);
                    task.finish(&plan, console)
                }
                Err(findings) => {
                    if !is_one {
                        console.note(format!("`{}`:", task.file.display()));
                    }
                    results.add_failure(&task.file.to_string_lossy(), &findings);
                    let format = if is_joined(args.output.format, is_one) {
                        Format::Text
                    } else {
                        args.output.format
                    };
                    fail(task.file, &findings, format, console)
                }
            };
            exits.push(ended?);
        }
        if is_joined(args.output.format, is_one) {
            console.print(&results.render(args.output.format, args.output.verbose))?;
        }
        results.write(&args.output)?;
        Ok(Exit::worst(&exits))
    })
}

/// Whether plans are printed together at the end: one page or chart after another would not be valid.
fn is_joined(format: Format, is_one: bool) -> bool {
    !is_one && matches!(format, Format::Html | Format::Mermaid)
}

/// The plan of one file.
#[derive(Clone, Copy)]
struct Task<'a> {
    file: &'a Path,
    args: &'a args::Plan,
    is_one: bool,
}

impl Task<'_> {
    async fn plan(self, console: Console) -> Result<Document, Vec<Finding>> {
        let args = self.args;
        let wanted = file::topology(self.file)?;
        let Some(recording) = &args.live else {
            let cluster = args.connection.cluster(Some(&wanted))?;
            let limit = wanted.topology.policy.step_timeout;
            wait_for_defragmentation(&cluster, &args.requests, limit, console).await;
            return plan_live(&wanted, &cluster, &args.requests, args.hosts, true).await;
        };
        let recording = self.own(recording, "json");
        let live = file::observation(&recording)?;
        if args.hosts.need_hosts() && live.evidence.hosts.is_none() {
            let message = format!("`{}` has nothing about the hosts", recording.display());
            return Err(Finding::error("E0001", message)
                .help("record the hosts of this file: `etcdplan observe -f FILE --check-hosts`")
                .into());
        }
        Ok(build(&wanted, &live, &args.requests, args.hosts))
    }

    /// Prints and saves the plan, and suggests the next command.
    fn finish(self, plan: &Document, console: Console) -> Result<Exit, Vec<Finding>> {
        let args = self.args;
        if args.output.has_json() {
            file::read_back(plan)?;
        }
        if args.output.format == Format::Json && !self.is_one {
            console.print_json(&(serde_json::to_string(plan).unwrap_or_default() + "\n"))?;
        } else if !is_joined(args.output.format, self.is_one) {
            print(plan, args.output.format, args.output.verbose, console)?;
        }
        let saved = args.out.as_ref().map(|out| self.own(out, "plan.json"));
        if let Some(path) = &saved {
            file::save(plan, path)?;
        }
        if !plan.applyable {
            // Other formats go to a program or a file, so repeat the reasons on standard error.
            if args.output.format != Format::Text {
                console.report(&plan.findings);
            }
            return Ok(Exit::after(&plan.findings));
        }
        if plan.steps.is_empty() {
            return Ok(Exit::Done);
        }
        if args.output.format == Format::Text {
            let command = match &saved {
                Some(path) => {
                    let of_plan = [
                        "file",
                        "restart",
                        "replace",
                        "defragment",
                        "free_space",
                        "trust",
                        "allow_outage",
                        "bootstrap",
                        "check_hosts",
                        "sync_settings",
                    ];
                    command_line(&["apply", &path.to_string_lossy()], &of_plan)
                }
                None => command_line(&["apply", "-f", &self.file.to_string_lossy()], &["file"]),
            };
            console.note(format!("To perform it: `{command}`"));
        }
        Ok(if args.detailed_exitcode { Exit::Changes } else { Exit::Done })
    }

    /// The `--out` or `--live` path for this file. With several files, `path` is a folder with one for each.
    fn own(self, path: &Path, extension: &str) -> PathBuf {
        if self.is_one {
            return path.to_owned();
        }
        let name = self.file.file_stem().unwrap_or_default().to_string_lossy();
        path.join(format!("{name}.{extension}"))
    }
}

/// Looks at the cluster and, if asked, at its hosts, and plans. Every format then shows what the hosts lack.
pub(super) async fn plan_live(
    wanted: &Wanted,
    cluster: &Cluster,
    requests: &Requests,
    flags: HostFlags,
    may_verify: bool,
) -> Result<Document, Vec<Finding>> {
    let has_ssh = wanted.topology.driver.capabilities().probes_hosts;
    if flags.sync_settings && !has_ssh {
        return Err(hosts::needs_ssh("--sync-settings").into());
    }
    let mut live = match look_for(Some(wanted), cluster).await {
        Err(why) if requests.bootstrap && why.iter().all(|it| it.code == code::NO_ANSWER) => {
            return bootstrap::plan(wanted).await;
        }
        look => look?,
    };
    // A run that finds a difference by hashes advises these flags, so their plan must find it too.
    let is_replaced = |it: &LiveMember| {
        it.health == Health::Healthy && requests.replace.contains(&it.to_string())
    };
    if may_verify && (requests.trust.is_some() || live.live.members.iter().any(is_replaced)) {
        live.evidence.data = cluster.verify(&live.live).await.comparison;
    }
    if flags.need_hosts() {
        live.evidence.hosts = hosts::for_plan(wanted, &live).await?;
    }
    let plan = build(wanted, &live, requests, flags);
    if has_ssh || !flags.check_hosts || !plan.applyable {
        return Ok(plan);
    }
    let (Ok(mut findings) | Err(mut findings)) =
        wanted.machines()?.check(&plan.rest(&live.live)).await;
    let message = "settings, free space, ports and certificates were not checked: that needs the driver `ssh`";
    findings.push(Finding::warning("W0510", message));
    Ok(plan.with_findings(findings))
}

/// A member goes on defragmenting when its apply is killed. Until it is done, a plan would take it for down.
pub(super) async fn wait_for_defragmentation(
    cluster: &Cluster,
    requests: &Requests,
    limit: TimeSpan,
    console: Console,
) {
    if requests.upkeep().is_none() || !cluster.is_defragmenting().await {
        return;
    }
    console.note("Waiting for a member that is still defragmenting.");
    let waiting = async {
        while cluster.is_defragmenting().await {
            sleep(Duration::from_millis(250)).await;
        }
    };
    let _ = timeout(limit.0, waiting).await;
}

/// Reports why there is no plan: on standard error, and in the output format if that can show errors.
pub(super) fn fail(
    file: &Path,
    findings: &[Finding],
    format: Format,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let report = failure(&file.display().to_string(), findings);
    console.print(&match format {
        Format::Markdown => markdown(&report),
        Format::Html => html(&report),
        Format::Github => github(&report),
        Format::Text | Format::Json | Format::Dot | Format::Gitlab | Format::Mermaid => {
            String::new()
        }
    })?;
    console.report(findings);
    Ok(Exit::after(findings))
}

/// Plans the steps from the live cluster to the topology file.
fn build(wanted: &Wanted, live: &Recording, requests: &Requests, flags: HostFlags) -> Document {
    let Wanted { source, topology, extra_policy, warnings, .. } = wanted;
    let named = |names: &[String]| names.iter().map(|name| name.as_str().into()).collect();
    let asked: BTreeSet<_> = if requests.restart == ["all"] {
        topology.members.iter().map(|member| member.name.clone()).collect()
    } else {
        named(&requests.restart)
    };
    let sync = flags.sync_settings.then(|| SettingsSync::new(topology, live));
    let restart = sync.iter().flat_map(|sync| &sync.restarts).chain(&asked).cloned().collect();
    let options = PlanOptions {
        source: source.clone(),
        warnings: warnings.clone(),
        requests: diff::Requests { restart, replace: named(&requests.replace) },
        allow_outage: requests.allow_outage,
    };
    let plan = match requests.upkeep() {
        Some(request) => Document::upkeep(topology, live, &options, &request),
        None => continue_or_plan(live, &options, |live, options| {
            Document::build(topology, live, options, requests.trust.as_deref())
                .with_policy(extra_policy)
        }),
    };
    let plan = plan.with_certificates(live);
    let plan = plan.with_upgrade(live.evidence.features);
    let Some(sites) = live.evidence.hosts.clone() else { return plan };
    let review = review(&plan.rest(&live.live), &sites, None);
    let plan = plan.with_hosts(HostSection { sites, settings: review.settings }, review.findings);
    match sync {
        Some(sync) => plan.with_sync(sync, &asked),
        None => plan,
    }
}

/// Prints a plan in a format.
pub(super) fn print(
    plan: impl Into<PlanView>,
    format: Format,
    is_verbose: bool,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let text = Results::from(plan).render(format, is_verbose);
    if format == Format::Json { console.print_json(&text) } else { console.print(&text) }
}

/// Lists the files of several clusters. Rejects single-cluster flags, and file names that would collide.
fn several_files(args: &args::Plan) -> Result<Vec<PathBuf>, Finding> {
    let files = file::topologies(&args.file)?;
    let for_one = [
        (!args.connection.endpoints.is_empty(), "--endpoints"),
        (!args.requests.replace.is_empty(), "--replace"),
        (!args.requests.restart.is_empty(), "--restart"),
        (!args.requests.defragment.is_empty(), "--defragment"),
        (args.requests.free_space, "--free-space"),
        (args.requests.trust.is_some(), "--trust"),
        (args.requests.allow_outage, "--allow-outage"),
        (args.requests.bootstrap, "--bootstrap"),
    ];
    if let Some((_, flag)) = for_one.iter().find(|(is_given, _)| *is_given) {
        let message = format!("`{flag}` is for one cluster, and there are several files");
        return Err(Finding::error("E0001", message));
    }
    let mut names = BTreeMap::new();
    for file in &files {
        if let Some(other) = names.insert(file.file_stem(), file)
            && (args.out.is_some() || args.live.is_some())
        {
            let (file, other) = (file.display(), other.display());
            let message = format!("`{other}` and `{file}` have the same name");
            return Err(Finding::error("E0001", message).help("plan one after the other"));
        }
    }
    Ok(files)
}
