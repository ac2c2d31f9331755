//! `etcdplan plan`: what would change, and how. Nothing is changed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::iter;

use crate::base::finding::Finding;
use crate::cli::args::{self, Format, HostFlags, Requests, command_line};
use crate::cli::console::Console;
use crate::cli::file::{self, Wanted};
use crate::cli::output::Results;
use crate::cli::{Exit, block_on};
use crate::etcd::Cluster;
use crate::gather::planning::{EvidenceFlags, plan_live, wait_for_defragmentation};
use crate::machines::Machines;
use crate::plan::diff;
use crate::plan::document::Document;
use crate::plan::make::make;
use crate::plan::request::{ChangeRequest, Request, Task};
use crate::report::{PlanView, failure, github, html, markdown, outage};
use crate::safety::unfinished_apply;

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
    let tasks = files.iter().map(|file| OneFile { file, args, is_one });
    block_on(async {
        let plans =
            iter(tasks).map(|task| async move { (task, Box::pin(task.plan(console)).await) });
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
struct OneFile<'a> {
    file: &'a Path,
    args: &'a args::Plan,
    is_one: bool,
}

impl OneFile<'_> {
    async fn plan(self, console: Console) -> Result<Document, Vec<Finding>> {
        let args = self.args;
        let wanted = file::topology(self.file)?;
        let request = request(&wanted, &args.requests, args.hosts);
        let Some(recording) = &args.live else {
            let cluster = args.connection.cluster(Some(&wanted))?;
            let flags = EvidenceFlags { checks_hosts: args.hosts.check_hosts, skips_hashes: false };
            let patience = wanted.topology.policy.step_timeout.0;
            let machines = &mut wanted.machines(console)?;
            return plan_file(&wanted, &request, flags, patience, (&cluster, machines), console)
                .await;
        };
        let recording = self.own(recording, "json");
        let live = file::observation(&recording)?;
        if args.hosts.need_hosts() && live.evidence.hosts.is_none() {
            let message = format!("`{}` contains no recording of the hosts", recording.display());
            return Err(Finding::error("E0001", message)
                .help("record the hosts of this file: `etcdplan observe -f FILE --check-hosts`")
                .into());
        }
        Ok(make(&wanted.topology, &live, &request))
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
            // These formats have no place for a sentence.
            let is_data = matches!(args.output.format, Format::Json | Format::Dot | Format::Gitlab);
            if let Some(words) = outage(plan).filter(|_| is_data) {
                console.note(words);
            }
            let is_unfinished = plan.needs_run() || unfinished_apply(&plan.base).is_some();
            return Ok(if args.detailed_exitcode && is_unfinished {
                Exit::Changes
            } else {
                Exit::Done
            });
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
                        "if_free",
                        "trust",
                        "allow_outage",
                        "bootstrap",
                        "downgrade",
                        "destroy",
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

/// Plans a file for its live cluster. A defragmentation that is under way may hold that up for `patience`.
pub(super) async fn plan_file(
    wanted: &Wanted,
    request: &Request,
    flags: EvidenceFlags,
    patience: Duration,
    (cluster, machines): (&Cluster, &mut Machines),
    console: Console,
) -> Result<Document, Vec<Finding>> {
    let on_wait = || console.note("Waiting for a member that is still defragmenting.");
    wait_for_defragmentation(request, patience, cluster, on_wait).await;
    Box::pin(plan_live(&wanted.topology, request, flags, cluster, machines)).await
}

/// What the flags of `plan` or `apply -f` ask of the planner.
pub(super) fn request(wanted: &Wanted, requests: &Requests, flags: HostFlags) -> Request {
    let named = |names: &[String]| names.iter().map(|name| name.as_str().into()).collect();
    let restart = if requests.restart == ["all"] {
        wanted.topology.members.iter().map(|member| member.name.clone()).collect()
    } else {
        named(&requests.restart)
    };
    let change = ChangeRequest {
        members: diff::Requests { restart, replace: named(&requests.replace) },
        trust: requests.trust.clone(),
        downgrade: requests.downgrade,
        sync_settings: flags.sync_settings,
        continues_bootstrap: requests.bootstrap,
        omits_disarm: false,
    };
    let task = if requests.destroy {
        Task::Destroy
    } else {
        requests.upkeep().map_or(Task::Change(change), Task::Upkeep)
    };
    Request { allow_outage: requests.allow_outage, ..wanted.request(task) }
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
        (args.requests.downgrade, "--downgrade"),
        (args.requests.destroy, "--destroy"),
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
            return Err(
                Finding::error("E0001", message).help("plan each file with its own command")
            );
        }
    }
    Ok(files)
}
