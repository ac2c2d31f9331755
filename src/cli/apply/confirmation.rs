//! What `apply` asks the operator before it changes anything.

use std::io::{self, IsTerminal as _};
use std::thread;
use std::time::Duration;

use crate::apply::cluster_name::ClusterCheck;
use crate::apply::without_run::Consent;
use crate::base::finding::{Code, Finding};
use crate::cli::apply::lost_consent::LostConsent;
use crate::cli::args::ApplyArgs;
use crate::cli::console::{Console, cancelled};
use crate::model::cluster::op::Op;
use crate::plan::Plan;
use crate::plan::caveats::Caveat;
use crate::plan::outline::{outline, restores_backup};
use crate::plan::purpose::PlanPurpose;
use crate::report::{concerns_data_or_tls, deletes_data};

/// Fails if this apply may need a prompt and cannot show one. This is checked even if nothing would change, so that a
/// pipeline fails now and not on its first real change.
pub(super) fn check_can_ask(args: &ApplyArgs, console: Console) -> Result<(), Finding> {
    if args.pause && !console.can_ask {
        let message = "`--pause` needs a terminal: to stop after a step, pass `--until`";
        return Err(Code::CannotPrompt.error(message));
    }
    if !args.yes && !console.can_ask {
        return Err(Code::CannotPrompt
            .error("cannot ask for confirmation: pass `--yes`")
            .detail("there is no terminal, or CI or `--no-input` is set"));
    }
    Ok(())
}

/// Gets every confirmation that a plan needs, from the flags or from prompts.
pub(super) fn confirm(
    plan: &Plan,
    cluster_check: ClusterCheck,
    args: &ApplyArgs,
    console: Console,
) -> Result<(), Finding> {
    if plan.purpose() == PlanPurpose::Destroy {
        return confirm_destruction(&plan.topology.cluster.name, args, console);
    }
    if cluster_check == ClusterCheck::NeedsPerson {
        return confirm_unverified_cluster(plan, args, console);
    }

    let lost = LostConsent::new(plan, args);
    if args.yes {
        lost.check_flags()?;
    }
    for member in lost.unconfirmed() {
        ask(&[member.doubt()], "If it is gone permanently,", &[member.name], console)?;
    }
    ask_once(&[plan], args, console)
}

/// Confirms the plans of several clusters with one prompt. That prompt does not cover an unverified cluster.
pub(super) fn confirm_all<'p>(
    plans: impl Iterator<Item = &'p Plan>,
    args: &ApplyArgs,
    console: Console,
) -> Result<(), Finding> {
    let plans: Vec<_> = plans.filter(|plan| plan.needs_run()).collect();
    match plans.iter().find(|plan| ClusterCheck::as_planned(plan) == ClusterCheck::NeedsPerson) {
        Some(unverified) => Err(needs_person(unverified)),
        None => ask_once(&plans, args, console),
    }
}

/// Shows one prompt for all plans, unless `--yes` is given. If any cluster loses a member, data or writes, the operator
/// must type the name of the last such cluster instead of `yes`.
fn ask_once<'p>(plans: &[&'p Plan], args: &ApplyArgs, console: Console) -> Result<(), Finding> {
    if args.yes || plans.is_empty() {
        return Ok(());
    }

    let name = |plan: &&'p Plan| plan.topology.cluster.name.as_str();
    let answers = match plans.iter().rfind(|plan| needs_name(plan)) {
        Some(plan) => vec![name(plan)],
        None => ["yes"].into_iter().chain(plans.iter().map(name)).collect(),
    };
    let lead =
        if plans.len() == 1 { "To continue," } else { "To apply all of this in that order," };
    let lines: Vec<_> = plans.iter().map(|plan| summary(plan)).collect();
    ask(&lines, lead, &answers, console)
}

/// Asks what an apply without steps needs to know. `--yes` never agrees to drop an earlier apply's unfinished work.
pub(super) fn agrees(to: Consent<'_>, args: &ApplyArgs, console: Console) -> bool {
    match to {
        Consent::DropEarlierWork => {
            let line = "An earlier apply has left work undone. Press Enter to keep it on record.";
            console.can_ask
                && !args.yes
                && ask(&[line.to_owned()], "To abandon that work,", &["abandon"], console).is_ok()
        }
        Consent::Rename { from } => {
            let line = format!("This will rename the cluster `{from}`.");
            args.yes || ask(&[line], "To continue,", &["yes"], console).is_ok()
        }
    }
}

/// Refuses a plan with a warning about data or TLS that is not among the `confirmed` findings. The single prompt for
/// several clusters does not cover a danger that appeared after it.
pub(super) fn check_was_confirmed(plan: &Plan, confirmed: &[Finding]) -> Result<(), Finding> {
    let is_new = |finding: &&Finding| !finding.is_among(confirmed);
    let grave = plan.findings.iter().filter(|finding| concerns_data_or_tls(finding));

    let refusal = Code::NewWarningAfterConfirmation
        .refusal("this cluster has a new warning about its data or TLS, so it was not changed")
        .details(grave.filter(is_new).map(|finding| finding.message.clone()))
        .help("review the plan above, and run the same command again");
    if refusal.details.is_empty() { Ok(()) } else { Err(refusal) }
}

/// Summarizes a plan for the prompt: its changes, and any loss of data, writes or fault tolerance.
fn summary(plan: &Plan) -> String {
    let cluster = &plan.topology.cluster.name;
    let changes = format!("In `{cluster}`, this will {}.", outline(plan));
    if let Some(loss) = loss(plan) {
        return format!("{changes} {loss}");
    }

    if plan.summary.min_can_lose == 0 && plan.base.standing().can_lose() > 0 {
        let when = if plan.ends_without_spare_voter() { "From then on" } else { "Meanwhile" };
        return format!("{changes} {when}, one more failure stops the cluster.");
    }
    changes
}

/// Whether the operator must confirm this plan by typing the cluster's name.
fn needs_name(plan: &Plan) -> bool {
    loss(plan).is_some() || !plan.turnover().leaving.is_empty()
}

/// Describes the data loss and the write outage that a plan causes, if any.
fn loss(plan: &Plan) -> Option<String> {
    let stops_writes =
        plan.summary.min_can_lose < 0 && (plan.base.serves() || plan.base.standing().has_quorum());

    let mut losses = Vec::new();
    if plan.has(Caveat::StartsRestoredData) {
        losses.push(
            "That continues an unfinished restore, and loses the writes that its data lacks.",
        );
    }
    if restores_backup(plan) {
        losses.push("All writes after the backup are lost.");
    } else if plan.has_step(Op::replaces_cluster) {
        losses.push("Only one member's data is used.");
    }
    if stops_writes && plan.purpose() != PlanPurpose::Bootstrap {
        losses.push("Writes stop for a while.");
    }
    if plan.steps.iter().any(|step| deletes_data(plan, step)) {
        losses.push("The old data is deleted.");
    }
    if plan.has_step(|op| matches!(op, Op::Compact { .. })) {
        losses.push("Old revisions are discarded.");
    }

    (!losses.is_empty()).then(|| losses.join(" "))
}

/// Requires a person to confirm the cluster. `--yes` is not enough, because a script would pass it for a copied file
/// too.
fn confirm_unverified_cluster(
    plan: &Plan,
    args: &ApplyArgs,
    console: Console,
) -> Result<(), Finding> {
    if args.yes {
        return Err(needs_person(plan));
    }

    let name = &plan.topology.cluster.name;
    let members = plan.base.members.iter().map(|it| format!("{it} at `{}`", it.peer_urls));
    let members = members.collect::<Vec<_>>().join(", ");
    let doubt = format!("etcdplan cannot verify that this cluster is `{name}`. It has {members}.");
    ask(&[summary(plan), doubt], "If that is the right cluster,", &[name], console)
}

fn needs_person(plan: &Plan) -> Finding {
    let name = &plan.topology.cluster.name;
    Code::ClusterNeedsConfirmation
        .refusal(format!("a person must confirm that the cluster that answers is `{name}`"))
        .detail("the plan keeps no member, and the cluster has no recorded name to compare")
        .help("apply this one file at a terminal, without `--yes`")
        .help("or keep one member at its address for now, and change that member in a second apply")
}

/// Requires the cluster's name, from `--confirm-destroy` or a prompt. `--yes` is not enough, because a script that
/// contains it may be run with a different file.
fn confirm_destruction(cluster: &str, args: &ApplyArgs, console: Console) -> Result<(), Finding> {
    match &args.confirm_destroy {
        Some(name) if name == cluster => Ok(()),
        Some(name) => Err(Code::NotConfirmed.error(format!(
            "cancelled: this plan destroys `{cluster}`, not `{name}`; nothing was changed"
        ))),
        None if console.can_ask => ask(
            &[format!("This permanently stops every member of `{cluster}`.")],
            "To continue,",
            &[cluster],
            console,
        ),
        None => Err(Code::CannotPrompt
            .error("`--yes` does not confirm that a cluster is destroyed")
            .help(format!(
                "name the cluster: `{}`",
                shell_words::join(["--confirm-destroy", cluster])
            ))),
    }
}

/// Prints `lines`, and fails unless the operator types one of the `answers`. The prompt shows only the first answer.
fn ask(lines: &[String], lead: &str, answers: &[&str], console: Console) -> Result<(), Finding> {
    let console = Console { is_quiet: false, ..console };
    let answer = answers.first().unwrap_or(&"yes");

    // `| tee log` may still be printing the plan, which would bury the prompt.
    if !io::stdout().is_terminal() {
        thread::sleep(Duration::from_millis(200));
    }

    console.note("");
    for line in lines {
        console.note(line);
    }

    let mut typed = console.ask(format!("{lead} type `{answer}`")).unwrap_or_default();
    // Ask again if the operator typed `yes` out of habit, so that they need not wait for a new plan.
    if !answers.contains(&&*typed) && matches!(&*typed.to_lowercase(), "y" | "yes") {
        typed = console
            .ask(format!("Only `{answer}` is accepted. To continue, type it"))
            .unwrap_or_default();
    }

    if answers.contains(&&*typed) {
        return Ok(());
    }
    Err(cancelled())
}
