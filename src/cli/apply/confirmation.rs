//! What `apply` asks the operator before it changes anything.

use crate::base::finding::{Finding, code};
use crate::cli::args::Apply;
use crate::cli::console::Console;
use crate::cluster::action::Origin;
use crate::cluster::member::Name;
use crate::cluster::op::Op;
use crate::plan::Step;
use crate::plan::document::Document;
use crate::plan::purpose::Purpose;
use crate::report::concerns_data_or_tls;

/// Checked even if nothing would change, so that a pipeline fails now and not on its first real change.
pub(super) fn check_can_ask(args: &Apply, console: Console) -> Result<(), Finding> {
    if args.pause && !console.can_ask {
        let message = "`--pause` needs a terminal: to stop after a step, pass `--until`";
        return Err(Finding::error(code::CANNOT_ASK, message));
    }
    if !args.yes && !console.can_ask {
        return Err(Finding::error(code::CANNOT_ASK, "cannot ask for confirmation: pass `--yes`")
            .detail("there is no terminal, or CI or `--no-input` is set"));
    }
    Ok(())
}

/// Asks for the cluster's name if the plan removes a voter or lowers fault tolerance, otherwise for `yes`.
pub(super) fn confirm(plan: &Document, args: &Apply, console: Console) -> Result<(), Finding> {
    if plan.purpose() == Purpose::Destroy {
        return confirm_destruction(&plan.topology.cluster.name, args, console);
    }
    let is_confirmed = |name: &str| args.confirm_lost.iter().any(|confirmed| confirmed == name);
    let unconfirmed = || plan.confirm_lost.iter().filter(|lost| !is_confirmed(lost));
    let unseen = |lost: &Name| format!("Could not inspect the machine of `{lost}`.");
    if args.yes && unconfirmed().next().is_some() {
        let flags = shell_words::join(unconfirmed().flat_map(|lost| ["--confirm-lost", lost]));
        return Err(Finding::error(
            code::CANNOT_ASK,
            "`--yes` does not confirm that a member is lost",
        )
        .details(unconfirmed().map(unseen))
        .help(format!("if these members are gone for good, pass `{flags}`")));
    }
    for lost in unconfirmed() {
        ask(&format!("{} If it is gone for good,", unseen(lost)), lost, console)?;
    }
    if args.yes {
        return Ok(());
    }
    let (effect, answer) = question(plan);
    ask(&format!("{effect}. To continue,"), answer, console)
}

/// Asks once for several clusters: for the last name that one of them would ask for, and otherwise for `yes`.
pub(super) fn confirm_all<'p>(
    plans: impl Iterator<Item = &'p Document>,
    args: &Apply,
    console: Console,
) -> Result<(), Finding> {
    let questions: Vec<_> = plans.filter(|plan| plan.needs_run()).map(question).collect();
    if args.yes || questions.is_empty() {
        return Ok(());
    }
    console.note("");
    for (effect, _) in &questions {
        console.note(format!("{effect}."));
    }
    let name = questions.iter().map(|(_, answer)| *answer).rfind(|answer| *answer != "yes");
    ask("To apply all of this in that order,", name.unwrap_or("yes"), console)
}

/// One prompt covers several clusters, but not a danger to data or TLS that has come up since.
pub(super) fn check_was_confirmed(plan: &Document, confirmed: &[Finding]) -> Result<(), Finding> {
    let is_new =
        |finding: &&Finding| confirmed.iter().all(|known| known.message != finding.message);
    let grave = plan.findings.iter().filter(|finding| concerns_data_or_tls(finding));
    let refusal = Finding::refusal(
        "E0525",
        "this cluster has a new warning about its data or TLS, so it was not changed",
    )
    .details(grave.filter(is_new).map(|finding| finding.message.clone()))
    .help("review the plan above, and run the same command again");
    if refusal.details.is_empty() { Ok(()) } else { Err(refusal) }
}

/// What a plan does, and what must be typed for it.
fn question(plan: &Document) -> (String, &str) {
    let cluster = plan.topology.cluster.name.as_str();
    // A recovery drops voters too, without a `remove` step.
    let leaving = plan.turnover().leaving;
    let voters = plan.base.voters().filter(|voter| leaving.contains(&plan.name(voter)));
    let mut removed: Vec<_> = voters.map(ToString::to_string).collect();
    removed.sort();
    let (now, least) = (plan.base.standing().can_lose(), plan.summary.min_can_lose);
    if plan.purpose() == Purpose::RollBack {
        (format!("This stops `{cluster}`, and discards all writes after the backup"), cluster)
    } else if plan.purpose() == Purpose::Bootstrap {
        (format!("This creates `{cluster}`"), "yes")
    } else if plan.steps.iter().any(restores_backup) {
        (format!("This restores `{cluster}`, and discards all writes after the backup"), cluster)
    } else if !removed.is_empty() {
        (format!("This removes {} from `{cluster}`", removed.join(" and ")), cluster)
    } else if least < now {
        let standing = match least {
            ..0 => "takes no writes for a while".to_owned(),
            _ => format!("can lose {least} instead of {now} for a while"),
        };
        (format!("`{cluster}` {standing}"), cluster)
    } else {
        (format!("This changes `{cluster}`"), "yes")
    }
}

fn restores_backup(step: &Step) -> bool {
    matches!(step.op(), Op::Restore { from: Origin::Backup { .. }, .. })
}

/// `--yes` may stand in a script that is run with another file, so it does not replace the name.
fn confirm_destruction(cluster: &str, args: &Apply, console: Console) -> Result<(), Finding> {
    match &args.confirm_destroy {
        Some(name) if name == cluster => Ok(()),
        Some(name) => Err(Finding::error(
            "E0007",
            format!("cancelled: this plan destroys `{cluster}`, not `{name}`; nothing was changed"),
        )),
        None if console.can_ask => ask(
            &format!("This stops every member of `{cluster}` for good. To continue,"),
            cluster,
            console,
        ),
        None => Err(Finding::error(
            code::CANNOT_ASK,
            "`--yes` does not confirm that a cluster is destroyed",
        )
        .help(format!(
            "name the cluster: `{}`",
            shell_words::join(["--confirm-destroy", cluster])
        ))),
    }
}

fn ask(question: &str, answer: &str, console: Console) -> Result<(), Finding> {
    console.note("");
    let mut typed = console.ask(format!("{question} type `{answer}`"));
    // The operator has agreed out of habit, and need not wait for the plan a second time.
    let is_habit = |typed: &str| typed != answer && matches!(&*typed.to_lowercase(), "y" | "yes");
    if typed.as_deref().is_some_and(is_habit) {
        let what = if answer == "yes" { "exactly" } else { "the name" };
        typed =
            console.ask(format!("That is not enough here. To continue, type {what} `{answer}`"));
    }
    if typed.as_deref() == Some(answer) {
        return Ok(());
    }
    Err(Finding::error("E0007", "cancelled: the answer did not match; nothing was changed")
        .detail(format!("the command was `{}`", console.invocation.command_line(&["apply"], &[]))))
}
