//! `etcdplan apply`: show the plan, ask, perform it, and say how it ended.

mod confirmation;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::apply::RunOptions;
use crate::apply::journal::{self, Journal};
use crate::apply::live::{Access, ApplyOverrides, Deadline, preflight, run_live};
use crate::apply::run::out_of_time;
use crate::base::amount::TimeSpan;
use crate::base::finding::{Finding, code};
use crate::cli::args::{Apply, Format, Lock, command_line};
use crate::cli::backup::warn_of_v2_keys;
use crate::cli::console::Console;
use crate::cli::file::{self, Wanted};
use crate::cli::plan::{plan_live, print, wait_for_defragmentation};
use crate::cli::progress::{ProgressView, in_words};
use crate::cli::verify::Outcome;
use crate::cli::{Exit, block_on};
use crate::cluster::member::Name;
use crate::cluster::op::{AlarmKind, Op};
use crate::cluster::quorum::Standing;
use crate::etcd::{self, ApplyState, Cluster};
use crate::machines::Machines;
use crate::plan::document::Document;
use crate::plan::job::Job;
use crate::plan::progress::stale::disks::check_disks;
use crate::plan::purpose::Purpose;
use crate::plan::{Plan, Step, Summary};
use crate::report::status;

use confirmation::{check_can_ask, confirm};

pub(super) fn run(args: &Apply, console: Console) -> Result<Exit, Vec<Finding>> {
    let console = Console { can_ask: console.can_ask && !args.no_input, ..console };
    check_can_ask(args, console)?;
    let saved = args.plan.as_deref().map(file::plan).transpose()?;
    let wanted = match (&saved, &args.file) {
        (Some(plan), _) => Wanted::of_plan(plan)?,
        (None, file) => file::topology(file.as_deref().unwrap_or("-".as_ref()))?,
    };
    let mut settings = args.connection.settings(Some(&wanted))?;
    let mut cluster = Cluster::new(settings.clone())?;
    let mut machines = wanted.machines(console)?.with_host_program(args.host_program.path());
    block_on(async {
        let plan = if let Some(plan) = saved {
            plan
        } else {
            let limit = args.step_timeout.unwrap_or(wanted.topology.policy.step_timeout);
            let limit = args.timeout.map_or(limit, |timeout| TimeSpan(limit.0.min(timeout.0)));
            wait_for_defragmentation(&cluster, &args.requests, limit, console).await;
            let (requests, may_verify) = (&args.requests, !args.no_verify);
            plan_live(&wanted, &cluster, &mut machines, requests, args.hosts, may_verify).await?
        };
        print(&plan, Format::Text, args.verbose, console)?;
        // A freshly built plan already has these warnings among its findings.
        if args.plan.is_some() {
            console.report(&wanted.warnings);
        }
        if !plan.applyable {
            return Ok(Exit::after(&plan.findings));
        }
        // A plan without steps has hooks only if a member is still out of service.
        if plan.steps.is_empty() && plan.hooks().programs().next().is_none() {
            return Ok(without_steps(&plan, cluster, args, console).await);
        }
        let by_todays_rules = plan.check_safe_now()?;
        console.report(&by_todays_rules);
        let mut options = options(args, &plan)?;
        if plan.is_recovery() || plan.purpose() == Purpose::Destroy {
            // Surviving members may be unable to return the member list, so take it from the plan.
            settings.lost = plan.base.clone();
            cluster = Cluster::new(settings)?;
            cluster.watch_lost_members();
        }
        preflight::check_is_alone(&plan, &cluster).await?;
        preflight::check_rights(&plan, &cluster).await?;
        let checked = preflight::check_hosts(&plan, &cluster, &mut machines).await;
        machines.drain_notices().into_iter().for_each(|line| console.note(line));
        let mut warnings = checked?;
        if args.plan.is_some() {
            warnings.extend(preflight::check_certificates(&plan, &cluster).await?);
        }
        warnings.retain(|warning| {
            !plan.findings.contains(warning) && !by_todays_rules.contains(warning)
        });
        console.report(&warnings);
        if plan.goal().has_backup {
            warn_of_v2_keys(&cluster, &plan.base, Some(&wanted), console).await;
        }
        confirm(&plan, args, console)?;
        let mut overrides =
            ApplyOverrides { skips_hashes: args.no_verify, ..ApplyOverrides::default() };
        if plan.is_recovery() {
            let deadline = Deadline::after(options.timeout);
            overrides.down = tokio::select! {
                down = prepare_recovery(&plan, &cluster, &machines, console) => down?,
                () = deadline.passed() => return Err(out_of_time().into()),
            };
            options.timeout = deadline.time_left();
        }

        // Until now, Ctrl-C ended the program at once.
        let interrupts = count_interrupts(console)?;
        let mut progress = ProgressView::new(&plan, interrupts.clone(), console);
        progress.pauses = args.pause;
        let cluster = Arc::new(cluster);
        let mut access = Access {
            cluster: Arc::clone(&cluster),
            machines,
            lock: (args.lock == Lock::Etcd).then_some(args.lock_timeout.0),
            journal: Journal::open(&journal::folder()?, &plan)?,
            interrupts: interrupts.clone(),
        };
        let ended =
            Box::pin(run_live(&plan, options, &mut access, &overrides, &mut progress)).await;
        let is_over = ended.is_ok();
        if !is_over
            && !progress.has_acted
            && let Err(why) = access.machines.delete_uploaded_backup(&plan).await
        {
            console
                .note(format!("The backup stays in the data directory: {}", why.message.as_str()));
        }
        let ended = match ended {
            Ok(()) if plan.purpose() == Purpose::Destroy => {
                name_data_left(&plan, &access.machines, console);
                Ok(Outcome::default())
            }
            Ok(()) => Ok(Outcome::examine(&plan, &cluster, !args.no_verify, interrupts).await),
            Err(findings) => Err(findings),
        };
        let exit = conclude(&plan, ended, &progress, console)?;
        if is_over {
            warn_of_the_lost(&plan, console);
            name_new_cluster(&plan, args, console);
        }
        Ok(exit)
    })
}

/// An empty plan counts as success only if the cluster is healthy.
async fn without_steps(plan: &Document, cluster: Cluster, args: &Apply, console: Console) -> Exit {
    let is_healthy =
        status(&plan.base, "").findings.is_empty() && plan.requires().divergence.is_none();
    if is_healthy
        && args.plan.is_none()
        && args.requests.upkeep().is_none()
        && let Err(why) = settle(plan, &cluster.into()).await
    {
        console.note(format!(
            "The earlier apply still counts as unfinished: {}",
            why.message.as_str()
        ));
    }
    name_new_cluster(plan, args, console);
    if is_healthy { Exit::Done } else { Exit::Refused }
}

/// Checks the disks once more, and uploads what the restore needs. Returns the members that are down.
async fn prepare_recovery(
    plan: &Document,
    cluster: &Cluster,
    machines: &Machines,
    console: Console,
) -> Result<BTreeSet<Name>, Finding> {
    let remains = machines.inspect_disks(&plan.topology).await;
    machines.drain_notices().into_iter().for_each(|line| console.note(line));
    let what = "whether the data has changed since this plan was made";
    console.report(remains.unchecked(&plan.topology, what).as_slice());
    check_disks(plan, remains.disks())?;
    // Where disks cannot be read, only the restored cluster shows that the backup is no longer needed.
    if let Err(lacking) = machines.prepare_restore(plan, &mut |line| console.note(line)).await
        && !cluster.look().await.is_ok_and(|live| Some(live.cluster_id) == plan.new_cluster())
    {
        return Err(lacking);
    }
    Ok(remains.down().collect())
}

/// Warns that the lost members must be assumed to still have the old cluster's data and settings.
fn warn_of_the_lost(plan: &Document, console: Console) {
    let names: Vec<&str> = plan.confirm_lost.iter().map(|name| &**name).collect();
    if !names.is_empty() && plan.goal().id != plan.base.cluster_id {
        let names = names.join(", ");
        console.note(format!(
            "Never start etcd on {names}: the data there could bring the old cluster back."
        ));
    }
}

/// Names the directories that a destroyed cluster leaves behind.
fn name_data_left(plan: &Document, machines: &Machines, console: Console) {
    console.note("");
    for job in Job::all(plan) {
        let dir = machines
            .data_directory(&job)
            .map_or("its data directory".to_owned(), |dir| format!("`{dir}`"));
        console.note(format!(
            "The data of {} stays in {dir} on `{}`.",
            job.member,
            job.place().host
        ));
    }
}

/// Prints the id of a new cluster, which the file does not contain yet.
fn name_new_cluster(plan: &Document, args: &Apply, console: Console) {
    let is_unnamed = args.requests.bootstrap && plan.topology.cluster.id.is_none();
    if let Some(id) = plan.new_cluster().or(is_unnamed.then_some(plan.base.cluster_id)) {
        console
            .note(format!("Write the id of the new cluster into the file: `cluster.id: \"{id}\"`"));
    }
}

/// If nothing is left to do, this plan supersedes an unfinished earlier apply.
async fn settle(plan: &Document, cluster: &Arc<Cluster>) -> Result<(), Finding> {
    if plan.base.last_apply.as_ref().is_none_or(|last| last.finished) {
        return Ok(());
    }
    let holder = etcd::lock_holder();
    let lock = etcd::Lock::take(cluster, &holder, Duration::ZERO).await?;
    let written =
        cluster.record_apply(&holder, &plan.plan_id, &plan.base, ApplyState::Finished).await;
    lock.release().await;
    written
}

/// The run's timeouts, and the step to stop after.
fn options(args: &Apply, plan: &Plan) -> Result<RunOptions, Finding> {
    if let Some(until) = args.until.filter(|until| *until > plan.steps.len()) {
        let message = format!("there is no step {until}: the plan has {}", plan.steps.len());
        return Err(Finding::error("E0001", message));
    }
    let options = RunOptions::from(plan);
    let step_timeout = args.step_timeout.map_or(options.step_timeout, |time| time.0);
    Ok(RunOptions { step_timeout, timeout: args.timeout.map(|time| time.0), until: args.until })
}

/// Counts Ctrl-C presses. SIGTERM and SIGHUP raise the count to 1 at most, so they never abort a step.
fn count_interrupts(console: Console) -> Result<watch::Receiver<u32>, Finding> {
    let listen = |kind| signal(kind).map_err(|error| Finding::error("E0002", error));
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut others = [listen(SignalKind::terminate())?, listen(SignalKind::hangup())?];
    let (count, interrupts) = watch::channel(0);
    tokio::spawn(async move {
        let [terminate, hang_up] = &mut others;
        loop {
            let before = *count.borrow();
            let now = tokio::select! {
                _ = interrupt.recv() => before + 1,
                _ = terminate.recv() => before.max(1),
                _ = hang_up.recv() => before.max(1),
            };
            if now > before {
                console.note(match now {
                    1 => "    Stopping after this step. Press Ctrl-C again to stop waiting for it.",
                    _ => "    Stopping now.",
                });
                count.send_replace(now);
            }
        }
    });
    Ok(interrupts)
}

/// Reports how the run ended: why it stopped, the cluster's standing, the steps left, and how to continue.
fn conclude(
    plan: &Document,
    ended: Result<Outcome, Vec<Finding>>,
    progress: &ProgressView,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let (cluster, is_over) = (&plan.topology.cluster.name, ended.is_ok());
    let state = |standing: Option<Standing>| match standing {
        _ if plan.purpose() == Purpose::Destroy => {
            format!(
                "`{cluster}` {}",
                if is_over { "is stopped and disabled" } else { "may still run" }
            )
        }
        Some(standing) => format!("`{cluster}` has {}", in_words(standing)),
        None => format!("`{cluster}` could not be observed at the end"),
    };
    console.note("");
    let findings = match ended {
        Ok(outcome) => {
            console.note(state(outcome.standing));
            let Summary { add, change, destroy, .. } = plan.summary;
            let last_line = if progress.has_acted {
                format!("Apply complete! {add} added, {change} changed, {destroy} destroyed.")
            } else {
                "No changes. Every step was already done.".to_owned()
            };
            return outcome.print(&last_line, console);
        }
        Err(findings) => findings,
    };
    let ended_by = |code: &str| findings.iter().any(|finding| finding.code == code);
    if !ended_by(code::INTERRUPTED) && !ended_by(code::STOPPED_AS_ASKED) {
        console.report(&findings);
    }
    if !progress.has_acted {
        console.note("Nothing was changed.");
        return Ok(Exit::after(&findings));
    }
    let (done, all) = (progress.done, progress.steps.len());
    let (standing, left) = (state(progress.standing), if done < all { " Left:" } else { "" });
    console.note(format!("Stopped after {done} of {all} steps. {standing}.{left}"));
    for (number, step) in (1..).zip(&progress.steps).skip(done) {
        console.note(format!("   {number:>2}  {step}"));
    }
    // Drop `--replace` once the old member is removed: if no intent was recorded, it would mean the new one.
    let is_removal = |step: &Step| step.op() == Op::Remove;
    // Until a corrupt member's alarm is disarmed, the flag is needed to identify where that member was.
    let needs_flag = |step: &Step| {
        is_removal(step) || matches!(step.op(), Op::Disarm { alarm: AlarmKind::Corrupt })
    };
    let is_replaced = !plan.steps.iter().skip(done).any(needs_flag);
    let left_out: &[_] = if is_replaced { &["until", "replace"] } else { &["until"] };
    console.note(format!("To continue: `{}`", command_line(&["apply"], left_out)));
    // A recovery that restarts members may be able to leave one out. A restored cluster starts with only one.
    let restarts_members = plan.is_recovery() && plan.goal().id == plan.base.cluster_id;
    let next = plan.steps.get(done).filter(|step| restarts_members && step.op().starts());
    if let Some(Step { action, .. }) = next {
        let (file, member) = (&plan.source.file, &action.member);
        let recover = ["etcdplan", "recover", "-f", file, "--lost", member, "-o", "recovery.json"];
        let recover = shell_words::join(recover);
        console.note(format!(
            "If etcd does not start on its data, recover without that member: `{recover}`"
        ));
    }
    // Stopping at `--until` is a success.
    Ok(if ended_by(code::STOPPED_AS_ASKED) { Exit::Done } else { Exit::Partial })
}
