//! A real cluster in the state that a kind of plan begins with. Clients reach each member through a relay.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::PathBuf;
use std::process::Command;
use std::sync::{LazyLock, OnceLock};

use etcdplan::internal::{Job, Plan, load};
use support::{Program, Relay, Servers};
use tempfile::TempDir;

use super::kinds::Kind;
use crate::changes::Stage;
use crate::runs::pids;

pub(super) const APPLY: &str = "apply plan.json --yes --confirm-destroy test";

/// etcd, unless the file `dies` is beside this script.
const ETCD: &str = r#"#!/bin/sh
[ "$1" = --version ] || [ ! -e "${0%/*}/dies" ] || exit 1
exec "${0%/*}/installed/etcd" "$@"
"#;

/// Stands in for the reboot of a host: its etcd ends, and starts a moment later.
const REBOOT: &str = r#"#!/bin/sh
echo "$ETCDPLAN_MEMBER" >>boots
etcd=$PWD/bin/etcd
cd "hosts/$ETCDPLAN_MEMBER/$ETCDPLAN_HOST" || exit
old=$(cat etcd.pid)
kill "$old"
while [ -e "/proc/$old/cwd" ]; do sleep 0.1; done
sleep 1
ETCD_DATA_DIR=$PWD/data setsid "$etcd" >>etcd.log 2>&1 &
echo $! >etcd.pid
"#;

pub(super) struct Scene {
    pub kind: Kind,
    pub stage: Stage,
    /// Those of the hosts 2 to 5.
    relays: OnceLock<Vec<Relay>>,
}

pub(super) fn release(prefix: &str) -> &'static Program {
    static ALL: LazyLock<[Program; 3]> =
        LazyLock::new(|| ["3.5.", "3.6.", "3.7."].map(Program::release));
    ALL.iter().find(|program| program.version.starts_with(prefix)).unwrap()
}

impl Scene {
    pub(super) fn new(kind: Kind) -> Self {
        let program = release(if kind == Kind::Upgrade { "3.5." } else { "3.7." });
        let servers = Servers::start(program, 0, None, &[]);
        let relays = OnceLock::new();
        let scene =
            Self { kind, relays, stage: Stage { servers, folder: TempDir::new().unwrap() } };
        fs::create_dir(scene.path("bin")).unwrap();
        fs::write(scene.path("bin/etcd"), ETCD).unwrap();
        fs::set_permissions(scene.path("bin/etcd"), Permissions::from_mode(0o755)).unwrap();
        symlink("installed/etcdutl", scene.path("bin/etcdutl")).unwrap();
        scene.install(program);
        scene.write("m2 m3 m4");
        if kind != Kind::Bootstrap {
            scene.relays();
            (2..=4).for_each(|member| scene.start(member));
            scene.etcdctl(2, "put key kept");
            (3..=4).for_each(|member| assert_eq!(scene.value(member), "kept"));
            scene.make_m2_lead();
        }
        scene.arrange();
        scene
    }

    fn make_m2_lead(&self) {
        let status = |host| self.etcdctl(host, "endpoint status");
        let id = status(2).split(", ").nth(1).unwrap().to_owned();
        let leads = |host: &usize| status(*host).contains("true, false");
        if let Some(leader) = (3..=4).find(leads) {
            self.etcdctl(leader, &format!("move-leader {id}"));
        }
    }

    /// Edits the file, or brings about the outage.
    fn arrange(&self) {
        // A new cluster takes a moment to decide on its version, which a backup and a downgrade need.
        let needs_version = self.kind.restores_a_backup() || self.kind == Kind::Downgrade;
        while needs_version
            && !self.etcdctl(2, "endpoint status -w json").contains("\"storageVersion\":\"3.7")
        {
        }
        if self.kind.restores_a_backup() {
            self.etcdctl(2, &format!("snapshot save {}", self.path("backup.db").display()));
        }
        // Record the settings, or a growth would first do that, and a reboot would be refused.
        if matches!(self.kind, Kind::Growth | Kind::Reboot) {
            assert!(self.stage.run("apply -f test.yaml --yes", 0).contains("Not restarted"));
        }
        match self.kind {
            Kind::Growth => self.write("m2 m3 m4 m5"),
            Kind::Move => self.write("m2@5/copy m3 m4"),
            Kind::RestartWithHooks => self.stage.edit(|file| {
                let hook = ["sh", "-c", r#"echo "$ETCDPLAN_ACTION" >>calls"#];
                for name in ["beforeStop", "afterStart"] {
                    file["hooks"][name] = hook.as_slice().into();
                }
            }),
            Kind::Reboot => {
                fs::write(self.path("bin/new-boot"), REBOOT).unwrap();
                fs::set_permissions(self.path("bin/new-boot"), Permissions::from_mode(0o755))
                    .unwrap();
                let driver = "{ kind: exec, exec: { reboot: [bin/new-boot] } }";
                self.stage.edit(|file| file["driver"] = serde_yaml::from_str(driver).unwrap());
            }
            Kind::Destroy => self.stage.write_cluster_id(),
            Kind::Upgrade | Kind::Downgrade => {
                self.install(release("3.6."));
                self.stage.edit(|file| {
                    file["cluster"]["version"] = release("3.6.").version.clone().into();
                });
            }
            Kind::Upkeep => {
                let large = "x".repeat(100 << 10);
                (0..20).for_each(|_| drop(self.etcdctl(2, &format!("put large {large}"))));
                self.etcdctl(2, "compact --physical 22");
            }
            Kind::RecoveryByRestart => self.stage.kill(&["m2", "m3", "m4"]),
            Kind::RecoveryFromSurvivor | Kind::RecoveryInPlace | Kind::RecoveryFromBackup => {
                self.stage.kill(&["m2", "m3", "m4"]);
                (3..=4).for_each(|member| fs::remove_dir_all(self.data_dir(member)).unwrap());
            }
            Kind::Replacement | Kind::Restart | Kind::RollBack | Kind::Bootstrap => {}
        }
    }

    /// Saves the plan, and returns what was printed.
    pub(super) fn plan(&self, code: i32) -> String {
        let told = self.stage.run(&self.kind.planning(), code);
        let plan = Plan::from_json(&fs::read_to_string(self.path("plan.json")).unwrap()).unwrap();
        assert!(code != 0 || Kind::all_for(plan.purpose()).contains(&self.kind), "{told}");
        told
    }

    /// Applies the plan, after which the cluster has its data.
    pub(super) fn finish(&self) {
        self.relays();
        self.stage.run(APPLY, 0);
        if self.kind == Kind::RestartWithHooks {
            let calls = fs::read_to_string(self.path("calls")).unwrap();
            assert!(
                calls.ends_with("beforeStop\nafterStart\n")
                    && calls.matches("afterStart").count() == 3,
                "{calls}"
            );
        }
        if self.kind == Kind::Reboot {
            assert_eq!(fs::read_to_string(self.path("boots")).unwrap().lines().count(), 3);
        }
        if self.kind == Kind::Destroy {
            assert!(
                self.processes().is_empty() && (2..=4).all(|member| self.databases(member) == 1)
            );
            return;
        }
        assert_eq!(self.value(3), if self.kind == Kind::Bootstrap { "" } else { "kept" });
    }

    /// Restarts one member of the cluster as it is.
    pub(super) fn apply_another_change(&self) {
        self.write("m2 m3 m4");
        self.install(&self.stage.servers.program);
        self.stage.run("apply -f test.yaml --restart m3 --yes", 0);
    }

    /// Runs a command that must begin no action, and must end with one of these exit codes.
    #[track_caller]
    pub(super) fn changes_nothing(&self, line: &str, codes: &[i32]) -> String {
        let before = (self.acts().len(), self.processes());
        let told = self.run_expecting(line, codes);
        assert_eq!(
            (self.acts().len(), self.processes()),
            before,
            "{:?}: {line}\n{told}",
            self.kind
        );
        told
    }

    #[track_caller]
    pub(super) fn run_expecting(&self, line: &str, codes: &[i32]) -> String {
        // An etcdutl that this machine has must not stand in for the missing one.
        let output = self.stage.command(line).env("PATH", &*PATH_WITHOUT_ETCD).output().unwrap();
        let told = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        let code = output.status.code().unwrap();
        assert!(codes.contains(&code), "{:?}: {line} exits with {code}\n{told}", self.kind);
        told
    }

    /// Works as on another machine, which does not have the journals.
    pub(super) fn elsewhere<T>(&self, work: impl FnOnce() -> T) {
        fs::rename(self.path("etcdplan"), self.path("journals")).unwrap();
        work();
        let _ = fs::remove_dir_all(self.path("etcdplan"));
        fs::rename(self.path("journals"), self.path("etcdplan")).unwrap();
    }

    /// The actions in the journals: `start m2`.
    pub(super) fn acts(&self) -> Vec<String> {
        let lines = self.stage.journals().into_iter();
        let act = |line: String| {
            let act = &serde_json::from_str::<serde_json::Value>(&line).ok()?["act"];
            Some(format!("{} {}", act["kind"].as_str()?, act["member"].as_str()?))
        };
        lines.filter_map(act).collect()
    }

    /// The ids of the members' processes that run.
    pub(super) fn processes(&self) -> BTreeSet<String> {
        pids(&self.path("hosts")).into_iter().collect()
    }

    /// How many databases the data directory has, in use or renamed.
    pub(super) fn databases(&self, member: usize) -> usize {
        let folders = fs::read_dir(self.data_dir(member)).unwrap();
        folders.filter(|folder| folder.as_ref().unwrap().path().join("snap/db").exists()).count()
    }

    pub(super) fn value(&self, host: usize) -> String {
        self.etcdctl(host, "get key --print-value-only").trim().to_owned()
    }

    /// Asks a member directly, and not through its relay.
    pub(super) fn etcdctl(&self, host: usize, line: &str) -> String {
        let mut etcdctl = Command::new(self.stage.servers.program.path("etcdctl"));
        etcdctl.args(["--endpoints", &format!("{}:2378", self.stage.servers.address(host))]);
        etcdctl.args(["--command-timeout", "60s", "--dial-timeout", "60s"]);
        let output = etcdctl.args(line.split(' ')).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Starts a member of the first cluster, as a supervisor would.
    pub(super) fn start(&self, member: usize) {
        let topology =
            load("test.yaml", &fs::read(self.path("test.yaml")).unwrap()).unwrap().topology;
        let members =
            topology.members.iter().map(|entry| (entry.name.clone(), entry.peer_urls.clone()));
        let job = Job { members: members.collect(), ..Job::at_home(&topology.members[member - 2]) };
        let home = self.data_dir(member).with_file_name("");
        fs::create_dir_all(&home).unwrap();
        let mut start = Command::new("sh");
        start.args([
            "-c",
            r#""$0" --bcrypt-cost 4 --data-dir "$PWD/data" >>etcd.log 2>&1 & echo $! >etcd.pid"#,
        ]);
        start.arg(self.path("bin/etcd")).current_dir(home).envs(job.settings());
        // An upgrade appends entries until each member has written a raft snapshot.
        start.envs((self.kind == Kind::Upgrade).then_some(("ETCD_SNAPSHOT_COUNT", "1000")));
        support::assert_succeeds(&mut start);
    }

    pub(super) fn install(&self, program: &Program) {
        let _ = fs::remove_file(self.path("bin/installed"));
        symlink(program.path(""), self.path("bin/installed")).unwrap();
    }

    fn write(&self, members: &str) {
        self.stage.write(members);
        self.stage.edit(|file| {
            file["driver"]["process"]["etcd"] = "bin/etcd".into();
            file["policy"]["stepTimeout"] = "1m".into();
            file.as_mapping_mut().unwrap().remove("connect");
            for member in file["members"].as_sequence_mut().unwrap() {
                let listener = member["clientURLs"][0].as_str().unwrap().replace(":2379", ":2378");
                member["host"]["listenClientURLs"] = vec![listener].into();
            }
        });
    }

    pub(super) fn relay(&self, host: usize) -> &Relay {
        &self.relays()[host - 2]
    }

    /// A bootstrap is not planned while anything listens at its URLs, so its relays open after that.
    fn relays(&self) -> &[Relay] {
        let open = |host| {
            let address = self.stage.servers.address(host);
            Relay::open(&format!("{address}:2379"), &format!("{address}:2378"))
        };
        self.relays.get_or_init(|| (2..=5).map(open).collect())
    }

    pub(super) fn data_dir(&self, member: usize) -> PathBuf {
        self.path(&format!("hosts/m{member}/{}/data", self.stage.servers.address(member)))
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.stage.folder.path().join(name)
    }
}

/// A folder with links to all programs on `PATH`, but for those of etcd.
static PATH_WITHOUT_ETCD: LazyLock<PathBuf> = LazyLock::new(|| {
    let links = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("path-without-etcd");
    let _ = fs::remove_dir_all(&links);
    fs::create_dir_all(&links).unwrap();
    let path = std::env::var_os("PATH").unwrap();
    let programs = std::env::split_paths(&path).flat_map(fs::read_dir).flatten().flatten();
    for program in
        programs.filter(|program| !program.file_name().to_string_lossy().starts_with("etcd"))
    {
        // The first of two programs with one name stays.
        let _ = symlink(program.path(), links.join(program.file_name()));
    }
    links
});
