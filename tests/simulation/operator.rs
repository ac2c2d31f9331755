//! Gives the commands of a story to the real engine, phase by phase as `src/cli` does.

mod convergence;
mod desk;
mod handover;
mod inputs;
mod interruption;
mod output;
mod prepare_hook;
mod recovery;
mod renewals;
mod revert;
mod review;
mod second;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use etcdplan::internal::still_needs_replace;
use etcdplan::internal::{
    Applied, ClusterId, DriftMode, Etcd, EvidenceFlags, Exit, FilePlan, FileRequest, Finding,
    HostCheck, Observation, OnFailedJoin, Plan, PlanOrigin, PlanPurpose, PlanRequest, PlanTask,
    SessionFlags, TimeSpan, Topology, TopologyFile, apply, client_for, examine, look, plan_live,
    report_of_plan,
};
use serde_json::json;

use crate::laws::{Judge, Law};
use crate::scene::Scene;
use crate::story::{Command, File, Flags, HookKind, Line, Mishap, Policy, Site, Story, Switch};
use crate::world::client::Client;
use crate::world::driver::Machines;
use crate::world::{SECOND, World};

use desk::{Journals, SimulatedDesk};
use inputs::{load, load_over_ssh, task};

use crate::shared::diagnosis::host_problems;

pub use output::Output;

/// A cluster, and what its operator has on the desk.
#[derive(Clone)]
pub struct Life {
    pub world: World,
    pub judge: Judge,
    pub site: Site,
    pub file: File,
    /// `cluster.id` in the file.
    pub cluster_id: Option<ClusterId>,
    /// Whether the operator names every address with `--endpoints`.
    pub passes_endpoints: bool,
    /// Whether every recovery goes through a saved plan, even with [`Switch::AtOnce`].
    pub saves_recoveries: bool,
    /// What the last command has printed.
    pub last: Option<(Command, Output)>,
    /// The last command that has acted, with its file, unless it has finished.
    pub unfinished: Option<(File, Command)>,
    /// Everything that was done and printed, if someone wants to read it.
    pub transcript: Option<Vec<String>>,
    topology: Rc<Topology>,
    /// Each with the time at which it was made.
    saved: Vec<(Rc<Plan>, Duration)>,
    /// The last change that `plan` has shown.
    review: Option<Rc<review::Review>>,
    before_edit: Option<revert::Snapshot>,
    journals: Journals,
    /// The value of `--expect`.
    pub expected_id: Option<String>,
    /// Whether `apply` ends once its plan has passed all checks.
    stops_before_steps: bool,
}

impl Life {
    pub fn new(story: &Story) -> Self {
        let mut world =
            World::new(&story.file, !story.site.lacks_record && !story.site.refreshes());
        world.joins_stall = story.site.joins_stall;
        world.has_bare_hosts = story.site.has_bare_hosts;
        let mut judge = Judge::default();
        if story.site.provisions {
            world.add_certificates(&story.file, &story.site);
            judge.note_first_access(&world);
        }
        world.poison = story.site.poison;
        if story.site.is_kubernetes {
            world.add_api_servers();
        }
        Self {
            world,
            judge,
            site: story.site.clone(),
            topology: Rc::new(load(&story.file, &story.site)),
            file: story.file.clone(),
            cluster_id: None,
            passes_endpoints: false,
            saves_recoveries: false,
            last: None,
            unfinished: None,
            transcript: None,
            saved: Vec::new(),
            review: None,
            before_edit: None,
            journals: Journals::default(),
            expected_id: None,
            stops_before_steps: false,
        }
    }

    pub fn live(&mut self, line: &Line) {
        self.tell(|| line.to_string());
        match line {
            Line::File(file) => {
                self.before_edit = Some(self.snapshot());
                self.edit(file);
            }
            Line::Revert => self.revert(),
            Line::Handover => self.hand_over(),
            Line::Run(Command::Help, mishap) => self.follow_first_help(*mishap),
            Line::Run(Command::Doctor, _) => self.follow_doctor(),
            Line::Run(command, mishap) => self.run(command, *mishap),
            Line::Fault(fault) => {
                self.judge.coverage.count_fault(fault.kind);
                self.world.suffer(*fault);
                self.world.pass(6 * SECOND);
            }
            Line::Repair(repair) => {
                self.world.has_idle_clients = self.site.has_idle_clients;
                if self.world.repair(*repair).is_some() {
                    self.judge.coverage.count_repair(repair.kind);
                }
                self.world.pass(6 * SECOND);
            }
            Line::NextPrepare(misdeed) => self.world.next_misdeed = Some(*misdeed),
            Line::Incident(incident) => self.world.undergo(*incident),
            Line::Erase => self.world.erase(),
        }
        if let Some(disaster) = self.world.disasters.pop() {
            self.judge.require(false, Law::NoDisaster, disaster);
        }
    }

    pub fn tell(&mut self, line: impl FnOnce() -> String) {
        if let Some(transcript) = &mut self.transcript {
            transcript.push(line());
        }
    }

    pub fn add_put_aside(&mut self) {
        self.site.policies.retain(|policy| *policy != Policy::NoPutAside);
        self.topology = Rc::new(load(&self.file, &self.site));
    }

    pub fn waive_backup(&mut self) {
        self.site.policies.push(Policy::NoBackup);
        self.topology = Rc::new(load(&self.file, &self.site));
    }

    pub fn edit(&mut self, file: &File) {
        if *file == self.file {
            return;
        }
        // The manual has the operator provide an older etcd only for a way back that is still open, or a downgrade.
        if self.site.installs() {
            if !self.site.prepares() {
                self.world.install_on_spare_hosts(file.minor);
            }
        } else if file.minor != self.file.minor && !self.site.provisions {
            self.world.install_everywhere(file.minor);
        }
        (self.file, self.topology) = (file.clone(), Rc::new(load(file, &self.site)));
    }

    pub fn run(&mut self, command: &Command, mishap: Option<Mishap>) {
        if self.site.prepares() {
            self.check_id_ignores_hosts(command);
        }
        let must_continue = mishap.is_some_and(|it| self.only_interrupts_prepare(command, it));
        let first =
            mishap.filter(|it| it.only_interrupts()).and_then(|_| self.uninterrupted(command));
        let had_no_leader = self.world.leader().is_none();
        self.judge.begin_command(&self.world);
        let could_record = self.world.takes_writes();
        let serving = self.serving_hosts();
        self.expected_id = first.as_ref().and_then(|it| it.change_id.clone());
        let (shown, output) = self.play(command, mishap);
        self.expected_id = None;
        // A Ctrl-C during the last effect interrupts nothing.
        let is_done = output.is_complete && output.exit == Some(Exit::Done);
        let first = first.filter(|_| self.judge.was_struck() && !is_done);
        self.tell(|| output.describe(shown.as_deref()));
        if let Some(plan) = shown {
            self.check_leftovers(&serving, &plan, &output);
            let mut judge = std::mem::take(&mut self.judge);
            judge.check_record(&plan, &output, &self.world);
            judge.check_whole_file(command, &plan, &output, &self.world, &self.site);
            judge.after_apply(&plan, &output, || self.clone().status(), &self.world);
            self.judge = judge;
            self.check_convergence(command, mishap, &plan, &output);
            if could_record && self.world.takes_writes() {
                self.check_id_continues(command, mishap, &plan, &output);
            }
        }
        self.judge.check_rescue(&output, &self.world);
        if mishap.is_none() {
            self.check_acceptance(command, &output);
        }
        let is_unfinished = output.exit.is_none() || (output.has_acted && !output.is_complete);
        if *command == Command::Doctor || (is_unfinished && self.site.refreshes()) {
            self.check_one_remedy();
        }
        self.do_what_was_left_to_the_operator(&output);
        if output.has_acted || output.exit.is_none() {
            // No help means that the operator should go on destroying the cluster.
            let destroys = matches!(command, Command::Apply(flags) if flags.has(Switch::Destroy));
            // As in the cluster's record, upkeep leaves an unfinished change as it is.
            let is_upkeep = |command: &Command| matches!(command, Command::Apply(flags) if flags.has(Switch::FreeSpace) || !flags.defragment.is_empty());
            let keeps = is_upkeep(command) && self.unfinished.iter().any(|(_, it)| !is_upkeep(it));
            // Starts without a leader finish nothing that the cluster has on record.
            let is_left = self.world.last_apply().is_some_and(|last| last["finished"] == false);
            if !(destroys || keeps || (output.is_complete && is_left && had_no_leader)) {
                self.unfinished =
                    (!output.is_complete).then(|| (self.file.clone(), command.clone()));
            }
            self.check_id_refuses();
        }
        self.world.refuses_connections_until = Duration::ZERO;
        self.world.pass(6 * SECOND);
        if must_continue {
            self.check_same_command_continues(command, &output);
        }
        if let Some(first) = first {
            self.check_repetition(&first, None);
        }
        self.last = Some((command.clone(), output));
    }

    /// Runs a command until its first step. Nothing judges its result or its advice.
    pub fn try_out(&mut self, command: &Command) -> Output {
        self.stops_before_steps = true;
        self.judge.begin_command(&self.world);
        let (shown, output) = self.play(command, None);
        self.tell(|| output.describe(shown.as_deref()));
        output
    }

    pub fn status(&mut self) -> Output {
        self.play(&Command::Status, None).1
    }

    /// A recovery runs no hooks, and tells the operator to call `afterStart` by hand.
    fn do_what_was_left_to_the_operator(&mut self, output: &Output) {
        let is_asked =
            (output.has_acted || output.exit.is_none()) && output.leaves_hooks_to_the_operator();
        if is_asked {
            self.world.drained.clear();
        }
    }

    /// Returns the plan that `apply` has shown, if it has come that far.
    fn play(&mut self, command: &Command, mishap: Option<Mishap>) -> (Option<Rc<Plan>>, Output) {
        let world = std::mem::take(&mut self.world);
        let scene = Scene::new(world, std::mem::take(&mut self.judge), &self.site, mishap);
        scene.with(|state| state.second_operator = self.second_operator(mishap));
        let mut output = Output::default();
        match scene.play(Box::pin(self.command(command, &scene, &mut output))) {
            Some(Ok(exit)) => output.exit = Some(exit),
            Some(Err(findings)) => {
                output.exit = Some(Exit::after(&findings));
                output.findings.splice(0..0, findings);
            }
            None => {}
        }
        scene.with(|state| {
            std::mem::swap(&mut self.world, &mut state.world);
            std::mem::swap(&mut self.judge, &mut state.judge);
            for line in
                state.second_operator.take().and_then(|it| it.transcript).into_iter().flatten()
            {
                self.tell(|| format!("  the second operator:\n{line}\n  the first:"));
            }
            (state.shown.take(), output)
        })
    }

    async fn command(
        &mut self,
        command: &Command,
        scene: &Scene,
        output: &mut Output,
    ) -> Result<Exit, Vec<Finding>> {
        match command {
            Command::Apply(flags) => {
                let (plan, request, checked) = self.plan(flags, true, scene).await?;
                (output.is_from_file, output.is_upkeep) =
                    (true, matches!(request.task, PlanTask::Upkeep(_)));
                let file = &self.file_of(&plan.topology);
                let origin =
                    PlanOrigin::File(FileRequest { file, request: &request }, checked.into());
                self.apply(Rc::new(plan), origin, flags.until, scene, output).await
            }
            Command::Plan(flags) => {
                let (plan, ..) = self.plan(flags, false, scene).await?;
                scene.with(|state| self.note_review(&plan, flags, &state.world));
                Ok(self.save(&plan, scene, output))
            }
            Command::Recover(flags) if flags.has(Switch::AtOnce) && !self.saves_recoveries => {
                let (FilePlan { plan, file, request, hosts }, disks) =
                    self.plan_recovery_or_rest(flags, scene).await?;
                output.is_from_file = true;
                let asked = FileRequest { file: &file, request: &request };
                let origin = PlanOrigin::Survey(asked, hosts.into(), disks.into());
                self.apply(Rc::new(plan), origin, flags.until, scene, output).await
            }
            Command::Recover(flags) => {
                let plan = self.plan_recovery(flags, scene).await?;
                if self.save(&plan, scene, output) != Exit::Done {
                    return Ok(Exit::Refused);
                }
                output.findings.clear();
                self.apply_saved(0, flags.until, scene, output).await
            }
            Command::ApplySaved(back) => self.apply_saved(*back, None, scene, output).await,
            Command::Backup => {
                scene.with(|state| {
                    state.world.back_up(&format!("backup-{}.db", state.world.backups.len()))
                })?;
                Ok(Exit::Done)
            }
            Command::Doctor => {
                output.findings = self.doctor(scene).await;
                Ok(if output.findings.is_empty() { Exit::Done } else { Exit::Refused })
            }
            Command::Status | Command::Help => {
                output.findings =
                    status_findings(&self.client(&self.topology_with(self.cluster_id), scene))
                        .await;
                Ok(Exit::Done)
            }
        }
    }

    /// The problems on the hosts or, if they explain nothing, those of `status`.
    async fn doctor(&self, scene: &Scene) -> Vec<Finding> {
        let mut topology = load_over_ssh(&self.file, &self.site);
        topology.cluster.id = self.cluster_id;
        let cluster = self.client(&topology, scene);
        let is_meant = |live: &Observation| self.cluster_id.is_none_or(|id| id == live.cluster_id);
        let live = look(&cluster).await.ok().filter(is_meant);
        let evidence = scene.with(|state| state.world.host_evidence(&topology, live.as_ref()));
        let problems = host_problems(&evidence, &self.file_of(&topology));
        if !problems.is_empty() {
            return problems;
        }
        // The simulated client hears every process, but a real one asks only those that the file or the cluster names.
        let mut problems = status_findings(&cluster).await;
        problems.retain(|problem| problem.code != "W0345");
        problems
    }

    async fn plan(
        &self,
        flags: &Flags,
        is_for_apply: bool,
        scene: &Scene,
    ) -> Result<(Plan, PlanRequest, HostCheck), Vec<Finding>> {
        let request = self.request(task(flags, &self.topology), flags);
        let newest = scene.with(|state| state.world.newest().map(|replica| replica.cluster));
        let topology =
            self.topology_with(if flags.has(Switch::Destroy) { newest } else { self.cluster_id });
        let cluster = self.client(&topology, scene);
        scene.with(|state| state.probed_file = self.site.refreshes().then(|| Rc::clone(&topology)));
        let (plan, checked) = Box::pin(plan_live(
            &self.file_of(&topology),
            &request,
            EvidenceFlags { is_for_apply, ..EvidenceFlags::default() },
            &cluster,
            &mut Machines(scene.clone()),
        ))
        .await?;
        scene.with(|state| {
            state.judge.plan_is_made(&plan, &state.world);
            state.judge.check_is_for_the_present(&plan, &state.world);
        });
        Ok((plan, request, checked))
    }

    /// The plan goes through its file, so it must mean the same afterwards.
    fn save(&mut self, plan: &Plan, scene: &Scene, output: &mut Output) -> Exit {
        output.findings.extend(plan.findings.iter().cloned());
        (output.is_plan_refused, output.is_saved) = (!plan.applyable, plan.applyable);
        if !plan.applyable {
            output.findings = report_of_plan(plan).findings;
            return Exit::after(&plan.findings);
        }
        let read = Plan::from_json(&serde_json::to_string(plan).unwrap());
        scene.with(|state| {
            let is_same = read.as_ref().is_ok_and(|read| read == plan);
            state.judge.require(
                is_same,
                Law::ThePlanIsTheWholeTruth,
                "a saved plan does not read as it was made",
            );
            // The hints of the plan that was read are plain words, which the operator cannot follow.
            self.saved.push((Rc::new(plan.clone()), state.world.now));
        });
        Exit::Done
    }

    async fn apply_saved(
        &mut self,
        back: usize,
        until: Option<usize>,
        scene: &Scene,
        output: &mut Output,
    ) -> Result<Exit, Vec<Finding>> {
        let Some((plan, made_at)) =
            self.saved.iter().rev().nth(back).or(self.saved.first()).cloned()
        else {
            return Ok(Exit::Usage);
        };
        scene.with(|state| state.judge.plan_is_read(made_at));
        self.apply(plan, PlanOrigin::Saved, until, scene, output).await
    }

    async fn apply(
        &mut self,
        plan: Rc<Plan>,
        origin: PlanOrigin<'_>,
        until: Option<usize>,
        scene: &Scene,
        output: &mut Output,
    ) -> Result<Exit, Vec<Finding>> {
        output.findings.extend(plan.findings.iter().cloned());
        output.is_plan_refused = !plan.applyable;
        scene.with(|state| {
            state.shown = Some(Rc::clone(&plan));
            if plan.purpose() == PlanPurpose::Bootstrap {
                state.world.make_room_for(&plan.topology);
            }
        });
        let cluster = Arc::new(client_for(&plan, self.client(&plan.topology, scene))?);
        let (lock_timeout, expected_id) = (Some(30 * SECOND), self.expected_id.clone());
        let flags = SessionFlags { lock_timeout, expected_id, ..SessionFlags::default() };

        scene.prompt();
        let journals = (!self.stops_before_steps).then_some(&mut self.journals);
        let (interrupts, database_opens_in) =
            scene.with(|state| (state.interrupts.clone(), state.world.database_opens_in));
        let printed = scene.with(|state| state.judge.await_plan());
        let mut desk =
            SimulatedDesk { printed, interrupts, database_opens_in, until, output, journals };
        let ending =
            match apply(&plan, origin, flags, cluster, Machines(scene.clone()), &mut desk).await? {
                Applied::Ran { ending, .. } => *ending,
                Applied::OnlyChecked => {
                    output.is_complete = true;
                    return Ok(Exit::Done);
                }
                Applied::WithoutRun(exit) => {
                    (output.is_complete, output.findings) = (true, report_of_plan(&plan).findings);
                    return Ok(exit);
                }
            };

        (output.has_acted, output.is_complete) = (ending.has_acted, ending.result.is_ok());
        output.needs_replace = still_needs_replace(&plan, output.done);
        let exit = ending.exit();
        output.standing = ending.aftermath.standing;
        output.lines.extend(ending.aftermath.leftovers.iter().map(|it| it.as_str().to_owned()));
        output.findings.extend(ending.aftermath.warnings);
        output.at_the_end = ending.result.map_or_else(|why| why, |outcome| outcome.findings);
        output.findings.splice(0..0, output.at_the_end.clone());
        Ok(exit)
    }

    fn client(&self, topology: &Topology, scene: &Scene) -> Client {
        let in_file = || {
            Rc::new(topology.members.iter().flat_map(|entry| &entry.client_urls).cloned().collect())
        };
        Client {
            scene: scene.clone(),
            cluster: topology.cluster.id,
            known: (!self.passes_endpoints).then(in_file),
            has_new_connections: false,
        }
    }

    fn topology_with(&self, id: Option<ClusterId>) -> Rc<Topology> {
        let mut topology = Rc::clone(&self.topology);
        if id.is_some() {
            Rc::make_mut(&mut topology).cluster.id = id;
        }
        topology
    }

    fn request(&self, task: PlanTask, flags: &Flags) -> PlanRequest {
        let drift = DriftMode::refresh_if(self.site.refreshes() && !flags.has(Switch::NoRefresh));
        PlanRequest { task, allow_outage: flags.has(Switch::AllowOutage), drift }
    }

    /// Adds the site's hooks and extra policies to a topology.
    fn file_of(&self, topology: &Topology) -> TopologyFile {
        let program = |is_set: bool| is_set.then_some(["hook"]);
        let (install, drain) =
            (program(self.site.installs()), program(self.site.has(HookKind::Drain)));
        let hooks = json!({ "install": install, "beforeStop": drain,
            "beforeReboot": install, "afterStart": drain, "prepare": program(self.site.prepares()) });
        let mut topology =
            Topology { hooks: serde_json::from_value(hooks).unwrap(), ..topology.clone() };
        let policy = &mut topology.policy;
        if self.site.policies.contains(&Policy::RemoveFailedJoins) {
            policy.on_failed_join = OnFailedJoin::Remove;
        }
        policy.allow_outage = self.site.policies.contains(&Policy::AllowOutage);
        policy.refresh = Some(self.site.refreshes());
        // A short watch keeps the other lives quick.
        policy.min_healthy_time = self.site.poison.is_none().then_some(TimeSpan(SECOND));
        if let Some(exec) = &mut topology.driver.exec {
            exec.reboot = Some(vec!["reboot".to_owned()]);
        }
        topology.into()
    }
}

/// The problems and warnings that `status` prints, or the errors if the cluster cannot be observed.
async fn status_findings(cluster: &impl Etcd) -> Vec<Finding> {
    match examine(cluster, None, false).await {
        Ok(status) => [status.findings, status.warnings].concat(),
        Err(findings) => findings,
    }
}
