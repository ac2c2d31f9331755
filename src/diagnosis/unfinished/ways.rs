//! How to continue an unfinished apply, and how to back out of it.

use std::collections::BTreeSet;

use crate::base::finding::{Finding, code};
use crate::base::help::{Check, Command, Flag, Hint, Members, Verb};
use crate::cluster::member::Name;
use crate::cluster::op::Op;
use crate::diagnosis::unfinished::traces::{End, Run, Traces};
use crate::evidence::hosts::Site;
use crate::evidence::recording::{Evidence, Recording};
use crate::plan::advice::Advisor;
use crate::plan::host_settings::reverts::keeps_originals;
use crate::plan::purpose::Purpose;
use crate::plan::request::Request;
use crate::plan::way_back::{DATA_MAY_HAVE_MOVED, MEMBER_IS_REMOVED, NAME_OLD_VALUES};
use crate::topology::{MemberSpec, Topology};

impl Traces<'_> {
    pub(super) fn add_ways(&self, finding: &mut Finding) {
        if self.is_running() {
            let lock = |by| format!("{by} holds the lock, which expires 15 s after a crash").into();
            finding.details.extend(self.holder.iter().map(lock));
            return finding.help.push("wait for it to end, or press Ctrl-C where it runs".into());
        }
        if self.sites.0.is_empty() && self.record().is_none() && !self.has_new_cluster() {
            let caveat =
                "if members were started since, this may be outdated: `doctor --hosts` checks that";
            finding.details.push(caveat.into());
        }
        let back = if self.is_restore() { self.undo_restore() } else { self.undo_change() };
        finding
            .details
            .extend(back.as_ref().err().map(|why| format!("you cannot back out: {why}").into()));
        for hint in self.continuation().into_iter().chain(back.unwrap_or_default()) {
            finding.help.push(
                match hint.command().filter(|_| hint.check == Check::Pending) {
                    Some(command)
                        if hint.runs(Verb::Apply)
                            && self.file.is_some_and(|it| self.accepts(it.clone(), command)) =>
                    {
                        hint.planned()
                    }
                    Some(_) => hint.unchecked(),
                    None => hint,
                }
                .into(),
            );
        }
    }

    /// Plans a command for the cluster that serves.
    fn accepts(&self, mut topology: Topology, command: &Command) -> bool {
        let Some(live) = self.serving().cloned() else { return false };
        topology.cluster.id = Some(live.cluster_id);
        let evidence = Evidence { intent: self.intent.clone(), ..Evidence::default() };
        let request =
            &self.run.as_ref().map(|run| Request::with_policy_of(&run.plan)).unwrap_or_default();
        let seen = &Recording { live, evidence };
        Advisor { topology: &topology, seen, request, is_refused: false }
            .obstacles(command)
            .is_empty()
    }

    fn continuation(&self) -> Vec<Hint> {
        let Some(run) = self.run.as_ref().filter(|run| self.still_fits(run)) else {
            let id = self.serving().map(|live| live.cluster_id).filter(|_| self.is_restore());
            let apply = Hint::when("to continue, which loses no more data").run(self.apply(false));
            return match id {
                Some(id)
                    if self.file.is_some_and(|it| it.cluster.id.is_some_and(|own| own != id)) =>
                {
                    let edit =
                        apply.say(format!("set `cluster.id` in the file to `{id}`")).edits_file();
                    vec![edit, Hint::new("apply the file").run(self.apply(false)).next()]
                }
                Some(_) if self.has_new_cluster() => vec![apply],
                _ if self.run.is_some() => vec![
                    Hint::new("the members have changed since, so make a new plan").run(Verb::Plan),
                ],
                _ if self.is_restore() => vec![
                    Hint::when("to continue, which loses the writes that the restored data lacks")
                        .say("apply its saved plan again on the machine where it began"),
                    Hint::when("if that plan is gone")
                        .say("plan the recovery again, with the same flags")
                        .run(Verb::Recover),
                ],
                _ => vec![
                    Hint::when("to continue")
                        .say("run its command again, with the same file and flags"),
                ],
            };
        };
        let loss =
            match run.plan.findings.iter().any(|it| code::BACK_TO_BACKUP.contains(&&*it.code)) {
                _ if run.plan.purpose() == Purpose::Destroy => "stops the cluster permanently",
                _ if run.is_past_return() => "loses no more data",
                true => "loses all writes after the backup",
                false if run.plan.is_recovery() => {
                    "loses any writes that only the lost members have"
                }
                false if run.plan.requires().divergence.is_some() => {
                    "loses the data that you chose not to trust"
                }
                false => "loses no data",
            };
        let repair = if run.end == End::Failed { ", fix the cause and run" } else { "" };
        let lead = format!("to continue, which {loss}{repair}");
        vec![match &run.command {
            // Without a member that answers, the file alone cannot be planned.
            _ if self.is_restart_outage() => {
                Hint::when(lead).run(Verb::Apply.with([Flag::RESTART_ALL]))
            }
            Some(command) => Hint::new(format!("{lead}: `{command}`")),
            None => Hint::when(format!("to continue, which {loss}"))
                .say("run its command again, with the file as it was then"),
        }]
    }

    /// Whether the members match a stage of the plan. Only a host shows the stage of a move.
    fn still_fits(&self, Run { plan, .. }: &Run) -> bool {
        plan.has_step(|op| matches!(op, Op::MoveData { .. }))
            || (self.is_restore() && !self.has_new_cluster())
            || self.serving().is_none_or(|live| plan.position(&plan.observed(live)).is_some())
    }

    fn is_restart_outage(&self) -> bool {
        self.serving().is_none()
            && self.actions().last().is_some_and(|it| matches!(it.op(), Op::Restart { .. }))
    }

    /// Applies the file, and starts the stopped API servers. With `restarts`, it also starts the stopped voters.
    fn apply(&self, restarts: bool) -> Command {
        let is_stopped = |name: &_| restarts && self.explains(name);
        let old = self.down().filter(|it| {
            it.name.is_some() && self.base().is_none_or(|base| base.member(it.id).is_some())
        });
        let mut stopped: BTreeSet<_> = old.map(|it| self.name(it)).filter(is_stopped).collect();
        if restarts && self.intent.as_ref().is_none_or(|it| it.with_new_settings.is_empty()) {
            // Without a record of the settings, only the flag undoes those of a restart.
            stopped.extend(self.restarted());
        }
        let restart = (!stopped.is_empty()).then(|| Flag::Restart(Members::named(stopped)));
        let parks = self.run.iter().any(|run| run.plan.paused_api_servers().next().is_some());
        Verb::Apply.with(
            restart
                .into_iter()
                .chain((parks || !self.parked().is_empty()).then_some(Flag::Refresh)),
        )
    }

    /// The members that the apply may have restarted with other settings.
    fn restarted(&self) -> BTreeSet<Name> {
        let restarts = self
            .actions()
            .into_iter()
            .filter(|it| it.op().applies_settings() && it.op().restarts());
        let mut names: BTreeSet<_> = restarts.map(|it| it.member.clone()).collect();
        if let Some(intent) = &self.intent {
            for untouched in intent
                .base
                .members
                .iter()
                .filter(|it| it.started_at.is_some() && !intent.has_restarted(it.id))
            {
                names.remove(&self.name(untouched));
            }
        }
        names
    }

    /// The edit that undoes the apply. A deleted line restores a setting only with a record and its originals.
    fn undoing_edit(&self) -> String {
        let mut files =
            self.file.into_iter().chain(self.run.as_ref().map(|run| &run.plan.topology));
        let is_recorded = self
            .intent
            .iter()
            .any(|it| !it.with_new_settings.is_empty() || !it.settings.0.is_empty())
            || self.run.iter().any(|run| run.plan.settings_base().is_some());
        let is_restored = files.all(|file| {
            (is_recorded && keeps_originals(file))
                || file.members.iter().all(|it| it.host.env.is_empty())
        });

        if is_restored || self.restarted().is_empty() {
            return "undo any edit of the file".to_owned();
        }
        format!("undo any edit of `members`, {NAME_OLD_VALUES}")
    }

    fn undo_restore(&self) -> Result<Vec<Hint>, &'static str> {
        if self.has_new_cluster() {
            let title = "to back out, which takes a new restore and loses all writes since this one started";
            let restore = Verb::Recover.with([Flag::Backup("BACKUP".into()), Flag::AllowOutage]);
            let live =
                self.serving().ok_or("the restored cluster may already have accepted writes")?;
            let words = format!(
                "with `cluster.id` set to `{}`, restore a backup of the old cluster",
                live.cluster_id
            );
            return Ok(vec![Hint::alternative(title).say(words).run(restore)]);
        }

        let lacks_majority = self.sites.0.iter().filter(|it| self.has_old_data(it)).count() * 2
            <= self.sites.0.len();
        let was_lost = self.run.iter().any(|run| run.plan.purpose() == Purpose::Recovery);
        if self.serving().is_none() && lacks_majority && (was_lost || !self.sites.0.is_empty()) {
            return Err("the old cluster has no quorum without the lost members");
        }
        let mut steps: Vec<_> = self.renamed().filter_map(|site| self.rename_back(site)).collect();
        let has_renamed = self.actions().iter().any(|it| matches!(it.op(), Op::PutAside { .. }));
        steps.push(match self.serving() {
            _ if has_renamed && self.sites.0.is_empty() => {
                Hint::new("get the commands that put the old data back")
                    .run(Verb::Doctor.with([Flag::Hosts]))
            }
            Some(_) => Hint::new("start what it stopped").run(self.apply(true)),
            None => Hint::new("plan the start of the old cluster").run(Verb::Recover),
        });
        let mut steps = steps.into_iter();
        // Once the file has the new id, only a journal tells the restored cluster from the old one.
        let is_known = self.run.is_some() || self.serving().is_none();
        let goal = if is_known { "back out" } else { "keep the cluster that serves now" };
        let title = Hint::alternative(format!("to {goal}, which loses no data"));
        let first = steps.next().map(|it| Hint { words: it.words, step: it.step, ..title });
        Ok(first.into_iter().chain(steps.map(Hint::next)).collect())
    }

    /// The restored data gets a name under which no recovery looks for data.
    fn rename_back(&self, site: &Site) -> Option<Hint> {
        let (data, old) = (&site.facts().ok()?.data, self.old_cluster()?);
        let rename = |from: &str, to: &str| shell_words::join(["sudo", "mv", "-T", from, to]);
        let mut commands = Vec::new();
        for path in [format!("{}/member", data.path)].iter().chain(&data.wal_dir) {
            let path = path.trim_end_matches('/');
            commands.extend(
                data.owner.map(|new| rename(path, &format!("{path}-unused-{}", new.cluster))),
            );
            commands.push(rename(&format!("{path}.{old}"), path));
        }
        Some(
            Hint::new("put the old data back")
                .run_on_host(commands.join(" && "))
                .at(format!("`{}`", site.host)),
        )
    }

    fn undo_change(&self) -> Result<Vec<Hint>, &'static str> {
        let edit = self.undoing_edit();
        let undo = Hint::alternative("to back out, which loses no data")
            .say(format!("{edit}, and apply it"));
        if self.is_restart_outage() {
            return Ok(vec![undo.run(Verb::Apply.with([Flag::RESTART_ALL]))]);
        }
        let (Some(base), Some(live), Some(file)) = (self.base(), self.serving(), self.file) else {
            return Ok(Vec::new());
        };
        if self.actions().iter().all(|it| it.op().is_upkeep()) {
            return Ok(Vec::new());
        } else if base.members.iter().any(|old| live.member(old.id).is_none()) {
            return Err(MEMBER_IS_REMOVED);
        } else if self.actions().iter().any(|it| matches!(it.op(), Op::MoveData { .. })) {
            return Err(DATA_MAY_HAVE_MOVED);
        }
        let members = base.members.iter().map(|old| {
            let (name, peer_urls, client_urls) =
                (self.name(old), old.peer_urls.clone(), old.client_urls.clone());
            MemberSpec { name, peer_urls, client_urls, role: old.role, ..MemberSpec::default() }
        });
        let mut topology = Topology { members: members.collect(), ..file.clone() };
        // A file without a version would leave the upgraded members as they are.
        let old = base.members.iter().filter_map(|it| it.version).min();
        let is_upgraded = base.members.iter().any(|then| {
            live.member(then.id)
                .and_then(|now| now.version)
                .zip(then.version)
                .is_some_and(|(now, then)| now != then)
        });
        topology.cluster.version = old.filter(|_| is_upgraded || file.cluster.version.is_some());
        let undo = match old.filter(|_| is_upgraded) {
            Some(old) => undo.say(format!(
                "{edit}, set `cluster.version` to `{old}`, make sure that etcd {old} is installed, and apply it"
            )),
            None => undo,
        };
        self.accepts(topology, &self.apply(true))
            .then(|| vec![undo.run(self.apply(true)).planned()])
            .ok_or("a plan for the previous file would be refused now")
    }
}
