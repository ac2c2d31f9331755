//! With `policy.refresh`, "No changes." is true, an apply makes it true, and drift blocks no other change.
//!
//! While the hosts match the record, `--no-refresh` gives the same id. These lives have the `ssh` driver, and no move,
//! bootstrap or `--reboot`.

use etcdplan::internal::{Exit, Plan, PlanPurpose, StepKind};

use crate::laws::{Law, members};
use crate::operator::{Life, Output};
use crate::scene::Scene;
use crate::story::{Command, Flags, Mishap, Switch};
use crate::world::{HEARTBEAT, Host, QUOTA, in_effect};

impl Life {
    /// `applied` is the plan that `command` has shown.
    pub(super) fn check_convergence(
        &mut self,
        command: &Command,
        mishap: Option<Mishap>,
        applied: &Plan,
        output: &Output,
    ) {
        if !self.site.refreshes() || !self.world.takes_writes() {
            return;
        }
        let by_hosts = Flags::default();
        let by_record = by_hosts.clone().with(Switch::NoRefresh);
        let Some((next, by_record)) = self.plan_aside(&by_hosts).zip(self.plan_aside(&by_record))
        else {
            return;
        };
        // The quorum depends on a member in a crash loop, and the plan says that the cluster is down.
        if !next.base.standing().has_quorum() && self.world.hosts.values().any(Host::is_looping) {
            return;
        }
        let is_empty = next.applyable && next.steps.is_empty();
        // A plan that only puts a member back into service has changes too.
        let runs_hook = next.findings.iter().any(|it| it.code == "W0424");
        self.require(
            !is_empty
                || runs_hook
                || (self.site.provisions && next.needs_run())
                || self.hosts_match_file(),
            "no changes, but a host has other settings",
        );

        let is_change = matches!(command, Command::Apply(_))
            && !output.is_upkeep
            && applied.purpose() == PlanPurpose::Change;
        let is_complete = output.exit == Some(Exit::Done) && output.is_complete && mishap.is_none();
        // A host that could not be read may show drift later.
        let announces_more = output.warns_with("W0510");
        let all_run = members(&self.world).count() == self.file.members.len()
            && members(&self.world).all(|(_, host)| host.process.is_some());
        let leaves_drift = matches!(command, Command::Apply(flags) if flags.has(Switch::NoRefresh));
        if is_change && is_complete && all_run && !announces_more && !leaves_drift {
            // A repair or a renewal keeps a CA that the file omits, and only the next plan insists on a decision.
            let asks_about_ca =
                output.warns_with("W0375") && next.findings.iter().any(|it| it.code == "E0375");
            let is_settled = next.steps.is_empty() && (next.applyable || asks_about_ca);
            self.require(is_settled, "the plan after an apply is not empty");
        }
        if self.site.provisions && is_empty && !runs_hook {
            self.check_renewals(&next);
        }

        let changes_members = by_record
            .steps
            .iter()
            .any(|step| matches!(step.action.op.kind(), StepKind::AddLearner | StepKind::Remove));
        if !next.applyable && by_record.applyable && changes_members {
            self.tell(|| next.findings.iter().map(|it| it.to_string() + "\n").collect());
            self.require(false, "a refresh blocks a change of members");
        }
        // Only a host shows that a restart of an unfinished apply is done, if no run has seen that.
        let spares_restart = self.world.last_apply().is_some_and(|last| last["finished"] == false)
            && by_record.steps.iter().any(|step| {
                step.action.op.kind() == StepKind::Restart
                    && next.steps.iter().all(|own| own.action != step.action)
            });
        if next.applyable && by_record.applyable && self.hosts_match_record() && !spares_restart {
            self.require(
                next.change_id() == by_record.change_id(),
                "the hosts agree with the record, but the ids differ",
            );
        }
    }

    fn require(&mut self, holds: bool, how: &str) {
        self.judge.require(holds, Law::TheFileConverges, how);
    }

    /// What `apply` would show now, on a machine that has the archives and the CA's key.
    pub(super) fn plan_aside(&self, flags: &Flags) -> Option<Plan> {
        let scene = Scene::new(self.world.clone(), self.judge.clone(), &self.site, None);
        scene.with(|state| state.world.missing.clear());
        Some(scene.play(Box::pin(self.plan(flags, true, &scene)))?.ok()?.0)
    }

    /// Whether each running member has the settings that the file names, now and at its next start.
    fn hosts_match_file(&self) -> bool {
        let env = &self.topology.host.env;
        let running = members(&self.world)
            .filter_map(|(_, host)| host.process.as_ref().zip(host.stored.as_ref()));
        running.flat_map(|(process, stored)| [&process.settings, stored]).all(|settings| {
            env.iter().all(|(name, value)| settings.get(name) == in_effect(name, Some(value)))
        })
    }

    pub(super) fn hosts_match_record(&self) -> bool {
        members(&self.world).all(|(member, host)| {
            let Some((process, stored)) = host.process.as_ref().zip(host.stored.as_ref()) else {
                return false;
            };
            // No record shows the age of a certificate, or the binary on a host.
            let is_as_provided =
                !host.has_due_certificate(self.world.now) && host.installed == process.minor;
            // An interrupted start leaves the values that it changes unknown.
            let last = self.world.last_apply().unwrap_or_default();
            let values = last["settings"]["members"][member.id.to_string()].as_object();
            process.settings.client_urls == stored.client_urls
                && values.into_iter().flatten().all(|(_, value)| !value.is_null())
                && (is_as_provided || !(self.site.provisions || self.site.installs()))
                && [QUOTA, HEARTBEAT].into_iter().all(|name| {
                    let recorded = self.world.recorded(name).get(&member.id).copied();
                    [&process.settings, stored]
                        .iter()
                        .all(|settings| Some(settings.get(name)) == recorded)
                })
        })
    }
}
