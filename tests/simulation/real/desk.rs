//! Gives the commands of a story to the real program, as `operator.rs` gives them to the engine.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{self, Stdio};
use std::thread::sleep;
use std::time::Duration;

use etcdplan::internal::{Exit, Plan, PlanPurpose};

use crate::laws::warns_of_lost_writes;
use crate::real::cluster::Cluster;
use crate::real::hosts::{Hosts, files_in};
use crate::real::mishap::Ambush;
use crate::story::{Command, File, Flags, HookKind, Mishap, Policy, Site, Story, Switch, release};

/// A real cluster, and what its operator has on the desk.
pub struct RealLife {
    pub cluster: Cluster,
    pub file: File,
    site: Site,
    saved: Vec<(String, Plan)>,
    /// The command that is being given.
    mishap: Option<Mishap>,
    step_timeout: &'static str,
    outcome: Outcome,
}

#[derive(Default)]
pub struct Outcome {
    /// `None`: it was killed.
    pub exit: Option<i32>,
    /// Each command line, and what it has printed.
    pub printed: String,
    pub has_struck: bool,
    pub may_lose_writes: bool,
    /// `--until` has ended the run.
    pub stops_early: bool,
}

impl RealLife {
    pub fn new(story: &Story) -> Self {
        Self {
            cluster: Cluster::new(Hosts::new(&story.file)),
            file: story.file.clone(),
            site: story.site.clone(),
            saved: Vec::new(),
            mishap: None,
            step_timeout: "",
            outcome: Outcome::default(),
        }
    }

    fn root(&self) -> &Path {
        &self.cluster.hosts.root
    }

    pub fn edit(&mut self, file: &File) {
        if *file == self.file {
            return;
        }
        if self.site.installs() {
            self.cluster.hosts.install_on_spare_hosts(file.minor);
        } else if file.minor != self.file.minor {
            self.cluster.hosts.install_everywhere(file.minor);
        }
        self.file = file.clone();
    }

    pub fn run(
        &mut self,
        command: &Command,
        mishap: Option<Mishap>,
        step_timeout: &'static str,
    ) -> Outcome {
        (self.mishap, self.step_timeout) = (mishap, step_timeout);
        let destroys = matches!(command, Command::Apply(flags) | Command::Plan(flags) if flags.has(Switch::Destroy));
        fs::write(self.root().join("life.yaml"), self.topology(destroys)).unwrap();
        self.outcome.exit = match command {
            Command::Apply(flags) => self.apply(flags),
            Command::Plan(flags) => self.save(&format!("plan -f life.yaml{}", for_plan(flags))),
            Command::ApplySaved(back) => self.apply_saved(*back, None),
            Command::Recover(flags) => self.recover(flags),
            Command::Backup => self.etcdplan("backup -f life.yaml --out backups"),
            Command::Status => self.etcdplan("status -f life.yaml"),
            Command::Help => unreachable!("it is replaced by what the help says"),
            Command::Doctor => unreachable!("it is left out"),
        };
        // Lines are wrapped, and only findings keep their backticks.
        let words: Vec<_> = self.outcome.printed.split_whitespace().collect();
        let said = words.join(" ").replace('`', "");
        let has_acted = matches!(self.outcome.exit, None | Some(0 | 5)) && said.contains("--yes");
        let is_for_all = has_acted && said.contains("run afterStart for it manually");
        for name in self.cluster.hosts.drained() {
            if is_for_all || said.contains(&format!("afterStart for {name} manually")) {
                self.cluster.hosts.put_into_service(&name);
            }
        }
        std::mem::take(&mut self.outcome)
    }

    fn apply(&mut self, flags: &Flags) -> Option<i32> {
        let request = format!("-f life.yaml{}", for_plan(flags));
        let mut until = String::new();
        if flags.until.is_some() {
            // The operator names only a step that the plan has.
            let _ = fs::remove_file(self.root().join("preview.json"));
            self.etcdplan(&format!("plan {request} -o preview.json"));
            let plan = self.read_plan("preview.json");
            until = plan.map_or_default(|plan| self.until(&plan, flags.until));
        }
        self.confirmed_apply(&format!("{request}{until}"), flags.has(Switch::Destroy))
    }

    fn apply_saved(&mut self, back: usize, until: Option<usize>) -> Option<i32> {
        let Some((name, plan)) = self.saved.iter().rev().nth(back).or(self.saved.first()).cloned()
        else {
            return Some(Exit::Usage.code().into());
        };
        self.outcome.may_lose_writes = warns_of_lost_writes(&plan);
        let lost = plan.confirm_lost.iter().flat_map(|name| [" --confirm-lost ", name]);
        let arguments = format!("{name}{}{}", self.until(&plan, until), lost.collect::<String>());
        self.confirmed_apply(&arguments, plan.purpose() == PlanPurpose::Destroy)
    }

    fn until(&mut self, plan: &Plan, until: Option<usize>) -> String {
        let until = until.filter(|until| *until <= plan.steps.len());
        self.outcome.stops_early = until.is_some();
        until.map_or_default(|until| format!(" --until {until}"))
    }

    fn confirmed_apply(&mut self, arguments: &str, destroys: bool) -> Option<i32> {
        let name = if destroys { " --confirm-destroy life" } else { "" };
        let timeout = self.step_timeout;
        self.etcdplan(&format!("apply {arguments} --yes{name} --step-timeout {timeout}"))
    }

    fn recover(&mut self, flags: &Flags) -> Option<i32> {
        let mut line = "recover -f life.yaml".to_owned();
        if flags.has(Switch::Backup) {
            line.extend([" --backup ", &self.newest_backup().to_string_lossy()]);
            line.extend(flags.has(Switch::AllowOutage).then_some(" --allow-outage"));
            line.extend(flags.has(Switch::ForeignBackup).then_some(" --foreign-backup"));
        }
        line.extend(flags.has(Switch::InPlace).then_some(" --in-place"));
        let members = self.cluster.members.iter();
        let gone = members.filter(|(_, member)| self.cluster.hosts.gone.contains(&member.host()));
        let names = gone.map(|(id, member)| match member.name.as_str() {
            "" => format!("{id:x}"),
            name => name.to_owned(),
        });
        let mut lost: Vec<_> = names.chain(flags.lost.iter().cloned()).collect();
        loop {
            let flags = lost.iter().flat_map(|name| [" --lost ", name]).collect::<String>();
            let (saved, lost_before) = (self.saved.len(), lost.len());
            let exit = self.save(&format!("{line}{flags}"));
            if self.saved.len() > saved {
                break;
            }
            // The operator names every member whose host is gone, also one that no disk lists.
            lost.retain(|name| !self.outcome.printed.contains(&format!("`--lost {name}`:")));
            if lost.len() == lost_before {
                return exit;
            }
        }
        self.apply_saved(0, flags.until)
    }

    fn newest_backup(&self) -> PathBuf {
        let files = files_in(&self.root().join("backups")).into_iter();
        let backups = files.filter(|file| file.extension().is_some_and(|end| end == "db"));
        let newest = backups.max_by_key(|file| file.metadata().unwrap().modified().unwrap());
        newest.unwrap_or_else(|| "missing.db".into())
    }

    fn save(&mut self, line: &str) -> Option<i32> {
        let name = format!("plan-{}.json", self.saved.len());
        let _ = fs::remove_file(self.root().join(&name));
        let exit = self.etcdplan(&format!("{line} -o {name}"));
        let plan = self.read_plan(&name).filter(|plan| plan.applyable);
        self.saved.extend(plan.map(|plan| (name, plan)));
        exit
    }

    fn read_plan(&self, name: &str) -> Option<Plan> {
        Some(Plan::from_json(&fs::read_to_string(self.root().join(name)).ok()?).unwrap())
    }

    fn etcdplan(&mut self, line: &str) -> Option<i32> {
        let root = self.root().to_owned();
        let mishap = self.mishap.filter(|_| line.starts_with("apply"));
        let mut ambush = mishap.map(|mishap| Ambush::new(mishap, &root));
        let output = fs::File::create(root.join("output")).unwrap();
        let mut program = process::Command::new(env!("CARGO_BIN_EXE_etcdplan"));
        program.args(line.split(' ')).current_dir(&root).env_clear();
        program.env("PATH", format!("{}/bin:{}", root.display(), env::var("PATH").unwrap()));
        program.env("ETCDPLAN_STATE_DIR", root.join("state"));
        program.stdin(Stdio::null()).stdout(output.try_clone().unwrap()).stderr(output);
        let mut run = program.spawn().unwrap();
        while let Some(ambush) = ambush.as_mut().filter(|_| run.try_wait().unwrap().is_none()) {
            ambush.watch(&run, &mut self.cluster);
            sleep(Duration::from_millis(5));
        }
        let exit = run.wait().unwrap().code();
        self.outcome.has_struck |= ambush.is_some_and(|ambush| ambush.has_struck());
        let printed = fs::read_to_string(root.join("output")).unwrap();
        self.outcome.printed.extend(["$ etcdplan ", line, "\n", &printed]);
        exit
    }

    fn topology(&self, names_id: bool) -> String {
        let Self { file, site, cluster, .. } = self;
        let id = if names_id { format!(", id: \"{:x}\"", cluster.id) } else { String::new() };
        let hooks = site.hooks.iter().map(|hook| match hook {
            HookKind::Install => "install: [bin/hook, install]",
            HookKind::Package => "install: [bin/hook, package]",
            HookKind::Prepare | HookKind::Playbook => unreachable!("no real life has bare hosts"),
            HookKind::Drain => {
                "beforeStop: [bin/hook, beforeStop], afterStart: [bin/hook, afterStart]"
            }
        });
        let policies = site.policies.iter().map(|policy| match policy {
            Policy::Backup => ", backupDir: backups",
            Policy::NoBackup => ", backup: none",
            Policy::WipeRemoved => ", wipeRemoved: true",
            Policy::AllowOutage => ", allowOutage: true",
            Policy::Refresh => unreachable!("real servers have no ssh"),
            Policy::NoPutAside | Policy::SmallDisks => unreachable!("real lives keep their data"),
            Policy::RemoveFailedJoins => ", onFailedJoin: remove",
        });
        format!(
            "apiVersion: etcdplan/v2\ncluster: {{ name: life, version: \"{}\"{id} }}\n\
             driver: {{ kind: process, process: {{ etcd: bin/etcd, root: hosts }} }}\n\
             host: {{ env: {{ ETCD_QUOTA_BACKEND_BYTES: \"{}\", ETCD_UNSAFE_NO_FSYNC: \"true\" }} }}\n\
             hooks: {{ {} }}\npolicy: {{ minHealthyTime: 1s, allowEvenVoters: true{} }}\n{}",
            release(file.minor),
            file.quota_bytes().expect("a life on real servers has a quota"),
            hooks.collect::<Vec<_>>().join(", "),
            policies.collect::<String>(),
            file.members_yaml(&cluster.hosts.network),
        )
    }
}

/// A story writes flags as the command line does, but only `apply` has `--until`.
fn for_plan(flags: &Flags) -> Flags {
    Flags { until: None, ..flags.clone() }
}
