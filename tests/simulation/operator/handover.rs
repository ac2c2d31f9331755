//! Everyone sees the same unfinished work, and a colleague finishes it with the command that `status --hosts` prints.

use etcdplan::internal::with_keys;
use etcdplan::internal::{
    Etcd as _, Finding, Hint, HintFlag, HintSubcommand, HostEvidence, LocalRun, RemedyPlanInput,
    Severity, TopologyFile, UnfinishedApply, UnfinishedWork, look,
};

use crate::help::whole_command;
use crate::laws::Law;
use crate::operator::Life;
use crate::operator::inputs::load_over_ssh;
use crate::scene::Scene;
use crate::story::Command;
use crate::world::{Power, SECOND};

impl Life {
    /// From now on, the operator has none of the first one's journals, records and saved plans.
    pub(super) fn change_machines(&mut self) {
        (self.world.deferred, self.journals) = Default::default();
        (self.unfinished, self.review) = (None, None);
        self.saved.clear();
    }

    pub(super) fn hand_over(&mut self) {
        // The lock of a killed run expires.
        self.world.pass(20 * SECOND);
        if self.world.newest().is_some_and(|replica| replica.has_alarm) {
            return;
        }

        let own = self.unfinished_apply();
        self.change_machines();
        self.check_one_remedy();
        let shared = self.unfinished_apply();
        let is_same = own.as_ref().map(|it| &it.help) == shared.as_ref().map(|it| &it.help);
        self.judge.require(is_same, Law::SameForEveryone, "two operators get different remedies");

        let Some(command) = shared.and_then(|it| self.continuing_command(&it)) else { return };
        self.tell(|| format!("=> {command}"));
        self.run(&command, None);
        let has_succeeded = self.has_succeeded();
        self.judge.require(has_succeeded, Law::SameForEveryone, "the advised command fails");

        // A recovery may only have brought the quorum back.
        if matches!(command, Command::Apply(_)) {
            let is_finished = self.unfinished_apply().is_none();
            self.judge.require(
                is_finished,
                Law::SameForEveryone,
                "the advised command leaves work",
            );
        }
    }

    /// The command that continues the unfinished apply, as the operator types it.
    pub fn continuing_command(&self, finding: &Finding) -> Option<Command> {
        let mut command = first_command(finding)?;
        // Only a person can declare an unreachable host lost, here as in any other recovery.
        if let Command::Recover(flags) = &mut command {
            let gone = self.world.hosts.iter().filter(|(_, host)| host.power == Power::Gone);
            flags.lost.extend(gone.map(|(number, _)| format!("m{number}")));
        }
        Some(command)
    }

    /// What `status --hosts` reports as unfinished.
    pub fn unfinished_apply(&mut self) -> Option<Finding> {
        let mut findings = Vec::new();
        self.read_unfinished()?.report_in(&mut findings, Severity::Warning);
        self.tell(|| findings.iter().map(ToString::to_string).collect());
        findings.pop()
    }

    /// What `status --hosts` reports about the unfinished apply and the hosts.
    pub fn all_remedies(&mut self) -> Vec<Finding> {
        let Some(apply) = self.read_unfinished() else { return Vec::new() };
        let topology = load_over_ssh(&self.file, &self.site);
        let hosts = self.world.host_evidence(&topology, apply.work.live.as_ref());
        with_host_problems(&apply, &hosts, &self.file_of(&topology))
    }

    fn read_unfinished(&self) -> Option<UnfinishedApply> {
        let scene = Scene::new(self.world.clone(), self.judge.clone(), &self.site, None);
        let topology = self.topology_with(self.cluster_id);
        let cluster = self.client(&topology, &scene);
        let work = scene.play(Box::pin(async {
            let live = look(&cluster).await.ok();
            let mut work = UnfinishedWork {
                sites: scene.with(|state| state.world.facts_of_all(&topology, live.as_ref())),
                file: Some(self.file_of(&topology)),
                live,
                ..UnfinishedWork::default()
            };
            work.evidence.databases = cluster.databases();
            with_keys(work, &cluster).await
        }))?;

        let local_run = self.journals.last_action.as_ref().map(|action| LocalRun {
            is_running: false,
            by: cluster.holder(),
            summary: vec![action.into()],
        });
        Some(UnfinishedApply { work, local_run })
    }
}

/// The first command of a remedy, unless it needs a different file or a backup that the operator must choose.
fn first_command(finding: &Finding) -> Option<Command> {
    let any_backup = HintFlag::Backup("BACKUP".to_owned());
    let needs_choice =
        |hint: &Hint| hint.command().is_some_and(|it| it.flags.contains(&any_backup));
    let hint = finding.help.iter().find(|hint| !needs_choice(hint))?;
    let command = hint.command()?;
    // A command that is only planned may need a different file.
    let is_ready = command.verb != Some(HintSubcommand::Plan) && !hint.order.is_alternative();
    whole_command(command).filter(|_| is_ready)
}

/// What `status --hosts` reports about an unfinished apply and the hosts.
fn with_host_problems(
    apply: &UnfinishedApply,
    hosts: &HostEvidence,
    topology: &TopologyFile,
) -> Vec<Finding> {
    let evidence = &apply.work.evidence;
    let mut verdict =
        hosts.verdict(RemedyPlanInput { topology, exists: true, evidence, recorded: None });
    apply.overrule(&mut verdict);

    let incidents = verdict.incidents.into_iter().map(|incident| incident.finding);
    let mut findings = incidents.chain(verdict.risks).collect();
    apply.report_in(&mut findings, Severity::Warning);
    findings
}
