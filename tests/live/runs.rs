//! Whole runs on real servers, with the `process` and `manual` drivers.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use etcdplan::internal::{
    Access, Cluster, Event, Fact, Finding, Health, Journal, JournalEntry, Machines, Observation,
    Operator, Plan, Requests, RunOptions, SessionFlags, Settings, Source, Topology, load,
    run_session,
};
use support::{Program, Servers};
use tempfile::TempDir;
use tokio::sync::watch;

use crate::changes::entries;
use crate::shared::planning::PlanOptions;
use crate::shared::planning::build;

/// A cluster that starts with one member. etcdplan starts all others, in a temporary folder.
struct Stage {
    servers: Servers,
    folder: TempDir,
}

/// An operator who watches the run and does what each script asks for.
struct Person<F> {
    acts: Vec<String>,
    left: Vec<Finding>,
    run: F,
}

impl<F> Person<F> {
    fn new(run: F) -> Self {
        Self { acts: Vec::new(), left: Vec::new(), run }
    }
}

impl<F: FnMut(&str)> Operator for Person<F> {
    fn show(&mut self, event: Event<'_>) {
        match event {
            Event::Act(action) => self.acts.push(action.to_string()),
            Event::Script(script) => (self.run)(&script.purpose),
            Event::End(findings) => self.left = findings.to_vec(),
            Event::Look(..) | Event::Output(_) | Event::Answer(_) | Event::Wait(_) => {}
        }
    }

    async fn confirm(&mut self) -> bool {
        false
    }
}

fn topology(servers: &Servers, driver: &str, members: &str) -> Topology {
    let members = entries(servers, members);
    let text = format!(
        "apiVersion: etcdplan/v2\ncluster: {{ name: test }}\ndriver: {driver}\n\
         host: {{ env: {{ ETCD_UNSUPPORTED_ARCH: {}, ETCD_UNSAFE_NO_FSYNC: \"true\" }} }}\n\
         policy: {{ backupDir: backups, allowEvenVoters: true }}\nmembers:\n{members}",
        std::env::consts::ARCH,
    );
    load("test.yaml", text.as_bytes()).unwrap().topology
}

impl Stage {
    fn new(program: &Program) -> Self {
        Self { servers: Servers::start(program, 1, None, &[]), folder: TempDir::new().unwrap() }
    }

    async fn plan(&self, members: &str, options: PlanOptions) -> (Plan, Cluster) {
        let etcd = self.servers.program.path("etcd");
        let driver = format!(
            "{{ kind: process, process: {{ etcd: \"{}\", root: hosts }} }}",
            etcd.display()
        );
        let topology = topology(&self.servers, &driver, members);
        plan(&self.servers, self.folder.path(), &topology, options).await
    }

    /// Plans and applies. Returns the actions taken.
    async fn apply(&self, members: &str, options: PlanOptions) -> Vec<String> {
        let planned = self.plan(members, options).await;
        let mut person = Person::new(|_: &str| {});
        apply(planned, self.folder.path(), &mut person).await.unwrap();
        person.acts
    }
}

impl Stage {
    /// A file blocks the destination for m2's data. With two voters, quorum depends on m2.
    async fn fail_to_move(&self) {
        let new_place = self.folder.path().join("hosts/m2").join(self.servers.address(12));
        fs::write(&new_place, "").unwrap();
        let options = PlanOptions { allow_outage: true, ..PlanOptions::default() };
        let planned = self.plan("m1 m2@12/copy", options).await;
        let before = planned.0.base.clone();
        let mut person = Person::new(|_: &str| {});
        let end = apply(planned, self.folder.path(), &mut person).await.unwrap_err();
        assert_eq!(person.acts.last().unwrap(), "updatePeerURLs m2", "{:?}", person.acts);
        assert!(end[0].to_string().contains("started again on its old host"), "{}", end[0]);
        fs::remove_file(new_place).unwrap();
        let (now, _) = self.plan("m1 m2", PlanOptions::default()).await;
        assert_eq!(now.steps, [], "{:#?}", now.changes);
        let urls = |live: &Observation| -> Vec<_> {
            live.members.iter().map(|member| member.peer_urls.clone()).collect()
        };
        assert_eq!((urls(&now.base), now.base.standing().healthy), (urls(&before), 2));
    }
}

async fn plan(
    servers: &Servers,
    folder: &Path,
    topology: &Topology,
    options: PlanOptions,
) -> (Plan, Cluster) {
    let urls = topology.members.iter().flat_map(|member| &member.client_urls).cloned();
    let endpoints = urls.chain([servers.client_url(1).into()]).collect();
    let cluster = Cluster::new(Settings { endpoints, ..Settings::default() }).unwrap();
    // Peers may not have connected yet to a member that just started.
    let live = loop {
        let live = cluster.look().await.unwrap();
        if live.members.iter().all(|member| member.health != Health::Isolated) {
            break live;
        }
    };
    let file = folder.join("test.yaml").display().to_string();
    let source = Source { file, ..Source::default() };
    let plan = build(topology, &live, &PlanOptions { source, ..options });
    assert!(plan.applyable, "{:#?}", plan.findings);
    (plan, cluster)
}

async fn apply(
    (plan, cluster): (Plan, Cluster),
    folder: &Path,
    person: &mut (impl Operator + Send),
) -> Result<(), Vec<Finding>> {
    let (_sender, interrupts) = watch::channel(0);
    let mut access = Access {
        cluster: cluster.into(),
        machines: Machines::new(&plan.topology, folder),
        journal: Journal::open(folder, &plan).unwrap(),
        interrupts,
    };
    let flags = SessionFlags { lock_timeout: Some(Duration::from_secs(30)), ..<_>::default() };
    Box::pin(run_session(&plan, RunOptions::from(&plan), &flags, &mut access, person)).await.result
}

impl Drop for Stage {
    fn drop(&mut self) {
        for pid in pids(&self.folder.path().join("hosts")) {
            let _ = Command::new("kill").args(["-KILL", &pid]).output();
        }
    }
}

/// The ids of the processes that run in this folder or below it. A file may have the id of a process that has ended, which
/// another test's process may have by now.
pub(crate) fn pids(folder: &Path) -> Vec<String> {
    let runs_here = |pid: &String| {
        let home = fs::read_link(format!("/proc/{pid}/cwd")).ok();
        home.is_some() && home == folder.canonicalize().ok()
    };
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let within = |path: PathBuf| match path.file_name() {
        Some(name) if name == "etcd.pid" => {
            let pid = fs::read_to_string(path).map(|text| text.trim().to_owned());
            pid.into_iter().filter(runs_here).collect()
        }
        _ => pids(&path),
    };
    entries.flat_map(within).collect()
}

#[tokio::test]
async fn a_cluster_is_changed_in_every_way() {
    for program in Program::all() {
        let stage = Stage::new(&program);
        stage.apply("m1 m2", PlanOptions::default()).await;
        Box::pin(stage.fail_to_move()).await;
        let acts = stage.apply("m1 m2 m3", PlanOptions::default()).await;
        let third = ["addLearner m3", "start m3", "promote m3"];
        assert!(third.iter().all(|act| acts.iter().any(|done| done == act)), "{acts:?}");

        // The leader is removed, and its process exits.
        stage.apply("m2 m3 m4", PlanOptions::default()).await;
        stage.apply("m2@12/copy m3 m4", PlanOptions::default()).await;
        let restart = ["m2", "m3", "m4"].map(Into::into).into();
        let requests = Requests { restart, ..Requests::default() };
        let all = PlanOptions { requests, ..PlanOptions::default() };
        let acts = stage.apply("m2@12/copy m3 m4", all).await;
        assert_eq!(acts.iter().filter(|act| act.starts_with("restart")).count(), 3, "{acts:?}");

        let (plan, _) = stage.plan("m2@12/copy m3 m4", PlanOptions::default()).await;
        assert_eq!(plan.steps, [], "{:#?}", plan.changes);
        assert_eq!(plan.base.standing().healthy, 3);
        let folder = stage.folder.path().join(plan.base.cluster_id.to_string());
        for journal in fs::read_dir(folder).unwrap() {
            let entries = JournalEntry::read(&fs::read_to_string(journal.unwrap().path()).unwrap());
            assert!(matches!(entries.first().unwrap().fact, Fact::Begin(..)));
            assert!(matches!(entries.last().unwrap().fact, Fact::End(_)));
        }
    }
}

#[tokio::test]
async fn a_person_does_what_only_a_person_can() {
    for program in Program::all() {
        let mut servers = Servers::start(&program, 1, None, &[]);
        let folder = TempDir::new().unwrap();
        let topology = |servers: &Servers, members| topology(servers, "{ kind: manual }", members);
        let two = topology(&servers, "m1 m2");
        let planned = plan(&servers, folder.path(), &two, PlanOptions::default()).await;
        let mut scripts = Vec::new();
        let run = |purpose: &str| {
            scripts.push(purpose.to_owned());
            servers.join();
        };
        let mut person = Person::new(run);
        apply(planned, folder.path(), &mut person).await.unwrap();
        assert_eq!((person.left, scripts), (vec![], vec!["start m2".to_owned()]));

        // Nothing shows whether the process of a removed member will stay stopped.
        let one = topology(&servers, "m1");
        let planned = plan(&servers, folder.path(), &one, PlanOptions::default()).await;
        let mut person = Person::new(|_: &str| {});
        apply(planned, folder.path(), &mut person).await.unwrap();
        assert!(person.left[0].message.as_str().starts_with("stopping m2 has to be done manually"));
    }
}

#[tokio::test]
async fn a_run_ends_that_has_lost_its_lock() {
    for program in Program::all() {
        let mut servers = Servers::start(&program, 1, None, &[]);
        let folder = TempDir::new().unwrap();
        let two = topology(&servers, "{ kind: manual }", "m1 m2");
        let planned = plan(&servers, folder.path(), &two, PlanOptions::default()).await;
        // The lock is deleted while the run waits for the operator.
        let run = |_: &str| drop(servers.etcdctl(&["del", "etcdplan/lock"]));
        let mut person = Person::new(run);
        let end = apply(planned, folder.path(), &mut person).await;
        assert_eq!(end.unwrap_err()[0].code, "E0432");

        // No other apply is running, so a new run can finish the change.
        let planned = plan(&servers, folder.path(), &two, PlanOptions::default()).await;
        let run = |_: &str| {
            servers.join();
        };
        let mut person = Person::new(run);
        apply(planned, folder.path(), &mut person).await.unwrap();
    }
}

/// A member with a wrong peer URL still serves reads over its outgoing connections. If that counted as
/// healthy, the run would restart one member after another until quorum was lost.
#[tokio::test]
async fn a_wrong_address_costs_one_member_at_most() {
    let stage = crate::changes::Stage::new(&Program::all()[0], "m2 m3 m4");
    let file = stage.folder.path().join("test.yaml");
    // Every member gets another peer URL, so only the id ties the file to its cluster.
    let seen: serde_json::Value =
        serde_json::from_str(&stage.run("observe -f test.yaml", 0)).unwrap();
    let with_id = format!("name: test, id: {}", seen["clusterID"]);
    let right = fs::read_to_string(&file).unwrap().replace("name: test", &with_id);
    let listens = |line: &str| match line.split_once("peerURLs: ") {
        Some((_, urls)) => {
            let urls = urls.split_once(']').unwrap().0;
            let wrong = line
                .replace(":2380", ":2390")
                .replace(", data", &format!(", host: {{ listenPeerURLs: {urls}] }}, data"));
            wrong + "\n"
        }
        None => format!("{line}\n"),
    };
    fs::write(&file, right.lines().map(listens).collect::<String>()).unwrap();
    // The short timeout is only for the restart, which cannot succeed.
    stage.run("plan -f test.yaml -o plan.json", 0);
    stage.run("apply plan.json --yes --until 1", 0);
    let told = stage.run("apply plan.json --yes --step-timeout 8s", 5);
    assert!(told.contains("its peers cannot connect to it at `http://"), "{told}");
    let told = stage.run("status -f test.yaml", 3);
    assert!(told.contains("voters 3, healthy 2, quorum 2, can lose 0"), "{told}");
    // So does the plan of an adopted file, which moves the listener to the member's URL.
    let endpoints = stage.endpoints().join(",");
    stage.run(&format!("adopt --endpoints {endpoints} -o seen.yaml"), 0);
    let told = stage.run("plan -f seen.yaml", 0);
    assert!(
        told.contains("voter, unreachable for its peers\n") && told.contains("restart m3"),
        "{told}"
    );

    fs::write(&file, right).unwrap();
    stage.run("apply -f test.yaml --yes", 0);
    stage.run("status -f test.yaml", 0);
}
