//! Upgrades of local processes. Most need certain releases, so they run by name:
//! `cargo test --test live upgrades:: -- --ignored`.

use std::fs;
use std::process::Command;

use serde_yaml::Value;
use support::{PASSWORD, Program};

use crate::desk::Desk;

const FILE: &str = "sandbox/topology.yaml";

/// A sandbox of three members.
struct Sandbox {
    desk: Desk,
}

impl Sandbox {
    fn up(etcd: &Program) -> Self {
        Self { desk: Desk::with_sandbox(etcd) }
    }

    fn edit(&self, change: impl FnOnce(&mut Value)) {
        let path = self.desk.folder.path().join(FILE);
        let text = fs::read_to_string(&path).unwrap();
        let mut topology = serde_yaml::from_str(&text).unwrap();
        change(&mut topology);
        // `sandbox down` knows its folder by the first line.
        let mark = text.lines().next().unwrap();
        fs::write(path, format!("{mark}\n{}", serde_yaml::to_string(&topology).unwrap())).unwrap();
    }

    fn set(&self, name: &str, value: &str) {
        self.edit(|file| file["host"]["env"][name] = value.into());
    }

    fn install(&self, etcd: &Program) {
        let path = etcd.path("etcd").display().to_string();
        self.edit(|file| file["driver"]["process"]["etcd"] = path.into());
    }

    fn choose(&self, etcd: &Program) {
        self.install(etcd);
        self.edit(|file| file["cluster"]["version"] = etcd.version.clone().into());
    }

    fn apply(&self, more: &str, code: i32) -> String {
        self.desk.run(&format!("apply -f {FILE} --yes {more}"), code)
    }

    /// Applies the file, after which all members are healthy with this etcd.
    fn finish(&self, etcd: &Program) -> String {
        let told = self.apply("", 0);
        let status = self.desk.run(&format!("status -f {FILE} --format json"), 0);
        let status: serde_json::Value = serde_json::from_str(status.trim()).unwrap();
        let versions = status["members"].as_array().unwrap().iter().map(|it| &it["version"]);
        assert!(versions.eq([&etcd.version; 3]), "{status}");
        told
    }

    /// Returns the version and the start time of each member, which must all be healthy.
    fn processes(&self) -> Vec<(String, String)> {
        let live = self.desk.run(&format!("observe -f {FILE}"), 0);
        let live: serde_json::Value = serde_json::from_str(live.trim()).unwrap();
        let process = |member: &serde_json::Value| {
            assert!(member["health"] == "healthy" && !member["startedAt"].is_null(), "{live}");
            (member["version"].as_str().unwrap().to_owned(), member["startedAt"].to_string())
        };
        live["members"].as_array().unwrap().iter().map(process).collect()
    }

    fn etcdctl(&self, api: &str, member: usize, line: &str) -> String {
        let mut etcdctl = Command::new(self.desk.etcd.with_file_name("etcdctl"));
        etcdctl.env("ETCDCTL_API", api).arg("--endpoints");
        etcdctl.arg(self.desk.client_url(member));
        let ran = etcdctl.args(line.split(' ')).output().unwrap();
        assert!(ran.status.success(), "{line}: {ran:?}");
        String::from_utf8(ran.stdout).unwrap()
    }
}

/// No rule of etcdplan knows this mistake, so the refusal comes from the installed etcd.
#[test]
fn etcd_is_asked_about_its_settings_before_a_member_stops() {
    for etcd in Program::all() {
        let sandbox = Sandbox { desk: Desk::new(&etcd) };
        sandbox.desk.start_sandbox(1);
        sandbox.set("ETCD_LISTEN_METRICS_URLS", "http://[fe80::1%25lo]:2381");
        let told = sandbox.apply("--restart all --allow-outage", 3);
        assert!(told.contains("E0512") && told.contains("expected IP in URL"), "{told}");
        sandbox.etcdctl("3", 0, "put still serves");
    }
}

#[test]
#[ignore = "upgrades: needs 3.5.16, a later 3.5, and 3.6"]
fn a_cluster_that_grew_under_3_5_16_reaches_3_6() {
    let [old, patched, new] = ["3.5.16", "3.5.", "3.6."].map(Program::release);
    let sandbox = Sandbox::up(&old);
    sandbox.set("ETCD_SNAPSHOT_COUNT", "10");
    sandbox.apply("--restart all", 0);
    sandbox.apply("--replace infra1 --replace infra2", 0);
    sandbox.choose(&patched);
    sandbox.finish(&patched);
    (0..15).for_each(|_| drop(sandbox.etcdctl("3", 0, "put key value")));

    sandbox.choose(&new);
    sandbox.apply("--until 1", 0);
    let lists: String = (0..3).map(|member| sandbox.etcdctl("3", member, "member list")).collect();
    assert!(lists.contains("unstarted"), "3.6 lists a member without its name:\n{lists}");
    sandbox.finish(&new);
}

/// etcd 3.5.16 leaves the lost members in the database when it is rescued with `--force-new-cluster`.
/// In this sandbox, `infra1` lists such a member, because it was upgraded by hand. It has this `--snapshot-count`.
fn with_removed_member_back(snapshot_count: u32) -> Sandbox {
    let [old, new] = ["3.5.16", "3.6."].map(Program::release);
    let sandbox = Sandbox::up(&old);
    sandbox.set("ETCD_SNAPSHOT_COUNT", "10");
    sandbox.apply("--restart all", 0);
    let write = || (0..15).for_each(|_| drop(sandbox.etcdctl("3", 0, "put key value")));
    write();
    // A snapshot makes etcd commit its database, which is then ahead of the commit index in its log.
    sandbox.etcdctl(
        "3",
        0,
        &format!("snapshot save {}/saved.db", sandbox.desk.folder.path().display()),
    );
    let script = format!(
        r#"cd sandbox/members; kill -KILL $(cat */*/etcd.pid); sleep 1; rm -r infra1 infra2; cd infra0/*
        urls="--listen-peer-urls http://{0}.11:2380 --listen-client-urls http://{0}.11:2379 --advertise-client-urls http://{0}.11:2379"
        "$0" --name infra0 --data-dir "$PWD/data" --snapshot-count 10 --force-new-cluster $urls >>etcd.log 2>&1 & echo $! >etcd.pid"#,
        sandbox.desk.network
    );
    let mut rescue = Command::new("sh");
    rescue.args(["-c", &script]).arg(old.path("etcd")).current_dir(sandbox.desk.folder.path());
    support::assert_succeeds(&mut rescue);
    sandbox.etcdctl("3", 0, "--command-timeout 60s --dial-timeout 60s get key");
    write();
    let file = sandbox.desk.folder.path().join(FILE);
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace(":2380", ":2390").replacen(":2390", ":2380", 1)).unwrap();
    sandbox.apply("--restart infra0 --allow-outage", 0);
    write();

    sandbox.choose(&new);
    assert!(sandbox.apply("", 3).contains("E0372"));
    let restart = r#"cd sandbox/members/infra1/*; pid=$(cat etcd.pid); xargs -0 -n 1 </proc/$pid/environ | grep ^ETCD_ >env
        kill $pid; while [ -e /proc/$pid/exe ]; do sleep 0.1; done
        env $(cat env) ETCD_SNAPSHOT_COUNT=$1 "$0" >>etcd.log 2>&1 & echo $! >etcd.pid"#;
    let mut by_hand = Command::new("sh");
    by_hand.args(["-c", restart]).arg(new.path("etcd")).arg(snapshot_count.to_string());
    by_hand.current_dir(sandbox.desk.folder.path());
    support::assert_succeeds(&mut by_hand);
    sandbox.etcdctl("3", 1, "--command-timeout 60s --dial-timeout 60s get key");
    assert!(sandbox.desk.run(&format!("status -f {FILE}"), 3).contains("E0335"));
    write();
    sandbox
}

#[test]
#[ignore = "upgrades: needs 3.5.16, a later 3.5, and 3.6"]
fn removed_members_do_not_come_back_with_3_6() {
    let sandbox = with_removed_member_back(100_000);
    for etcd in ["3.5.16", "3.5.", "3.6."].map(Program::release) {
        sandbox.choose(&etcd);
        sandbox.finish(&etcd);
    }
}

/// 3.6 writes its member list into each raft snapshot, and 3.5 reads the list from there.
#[test]
#[ignore = "upgrades: needs 3.5.16 and 3.6"]
fn a_member_that_keeps_a_removed_one_is_replaced() {
    let (sandbox, old) = (with_removed_member_back(10), Program::release("3.5.16"));
    sandbox.choose(&old);
    let told = sandbox.apply("", 3);
    assert!(
        told.contains("But the cluster is not healthy") && told.contains("--replace NAME"),
        "{told}"
    );
    let script = "pid=$(cat sandbox/members/infra1/*/etcd.pid); kill $pid; while [ -e /proc/$pid/exe ]; do sleep 0.1; done";
    let mut stop = Command::new("sh");
    support::assert_succeeds(stop.args(["-c", script]).current_dir(sandbox.desk.folder.path()));
    sandbox.apply("--replace infra1", 0);
    sandbox.finish(&old);
}

#[test]
#[ignore = "upgrades: needs 3.4 to 3.7"]
fn each_upgrade_goes_back_and_then_forward() {
    let all = ["3.4.", "3.5.", "3.6.", "3.7."].map(Program::release);
    let sandbox = Sandbox::up(&all[0]);
    sandbox.etcdctl("3", 0, "put key value");
    sandbox.choose(&all[1]);
    assert!(sandbox.apply("", 3).contains("E0463"));
    sandbox.edit(|file| file["policy"]["backup"] = "none".into());
    for pair in all.windows(2) {
        let [old, new] = pair else { unreachable!() };
        sandbox.choose(new);
        sandbox.install(old);
        assert!(sandbox.apply("", 3).contains("dpkg"));
        sandbox.install(new);
        sandbox.apply("--until 2", 0);
        sandbox.choose(old);
        sandbox.finish(old);
        sandbox.choose(new);
        sandbox.finish(new);
        sandbox.choose(old);
        assert!(sandbox.apply("", 3).contains("E0209"));
    }
    assert_eq!(sandbox.etcdctl("3", 2, "get key"), "key\nvalue\n");
}

#[test]
#[ignore = "upgrades: needs 3.5 to 3.7"]
fn each_downgrade_is_called_off_and_then_finished() {
    let all = ["3.7.", "3.6.", "3.5."].map(Program::release);
    let sandbox = Sandbox::up(&all[0]);
    sandbox.etcdctl("3", 0, "put key value");
    for pair in all.windows(2) {
        let [new, old] = pair else { unreachable!() };
        sandbox.choose(old);
        assert!(sandbox.apply("", 3).contains("--downgrade"));
        sandbox.apply("--downgrade --until 2", 0);
        sandbox.choose(new);
        assert!(sandbox.finish(new).contains("cancel the downgrade"));
        sandbox.choose(old);
        sandbox.apply("--downgrade --until 1", 0);
        sandbox.finish(old);
    }
    // No downgrade is left enabled, so the cluster version rises again.
    sandbox.choose(&all[1]);
    sandbox.finish(&all[1]);
    assert!(!sandbox.desk.run(&format!("status -f {FILE}"), 0).contains("downgrade"));
    assert_eq!(sandbox.etcdctl("3", 2, "get key"), "key\nvalue\n");
}

#[test]
#[ignore = "upgrades: needs 3.5 and 3.6"]
fn a_cluster_that_is_lost_during_its_downgrade_is_recovered_with_3_5() {
    let [new, old] = ["3.6.", "3.5."].map(Program::release);
    let sandbox = Sandbox::up(&new);
    sandbox.etcdctl("3", 0, "put key value");
    sandbox.choose(&old);
    sandbox.apply("--downgrade --until 1", 0);
    let script =
        "cd sandbox/members; sleep 1; kill -KILL $(cat */*/etcd.pid); sleep 1; rm -r infra1 infra2";
    support::assert_succeeds(
        Command::new("sh").args(["-c", script]).current_dir(&sandbox.desk.folder),
    );
    sandbox.desk.run(&format!("recover -f {FILE} --lost infra1 --lost infra2 -o recovery.json"), 0);
    sandbox.desk.run("apply recovery.json --yes", 0);
    assert_eq!(sandbox.etcdctl("3", 2, "get key"), "key\nvalue\n");
}

#[test]
#[ignore = "upgrades: needs 3.5 and 3.6"]
fn v2_keys_are_refused_until_they_are_deleted() {
    let [old, new] = ["3.5.", "3.6."].map(Program::release);
    let sandbox = Sandbox::up(&old);
    let serve_v2 = |value| {
        sandbox.choose(&old);
        sandbox.set("ETCD_ENABLE_V2", value);
        sandbox.apply("--restart all", 0);
        sandbox.choose(&new);
    };
    sandbox.set("ETCD_SNAPSHOT_COUNT", "2000");
    serve_v2("true");
    sandbox.etcdctl("2", 0, "set /folder/key value");
    assert!(sandbox.apply("", 3).contains("a member lists the v2 keys"));
    serve_v2("false");
    assert!(sandbox.apply("", 3).contains("the v2 keys are in the data of"));
    serve_v2("true");
    sandbox.etcdctl("2", 0, "rm --recursive /folder");
    serve_v2("false");
    let told = sandbox.finish(&new);
    assert!(told.contains("write a raft snapshot") && told.contains("W0526"), "{told}");
}

#[test]
#[ignore = "upgrades: needs 3.5 and 3.6"]
fn a_resumed_upgrade_repeats_its_raft_snapshots_only_if_the_v2_api_is_served() {
    let [old, new] = ["3.5.", "3.6."].map(Program::release);
    for serves_v2 in [false, true] {
        let sandbox = Sandbox::up(&old);
        sandbox.set("ETCD_SNAPSHOT_COUNT", "10");
        sandbox.set("ETCD_ENABLE_V2", &serves_v2.to_string());
        sandbox.apply("--restart all", 0);
        sandbox.choose(&new);
        sandbox.set("ETCD_ENABLE_V2", "");
        assert!(sandbox.apply("--until 1", 0).contains("appended "));
        assert_eq!(sandbox.finish(&new).contains("appended "), serves_v2);
    }
}

#[test]
#[ignore = "upgrades: needs 3.4 and 3.5"]
fn authentication_is_seen_and_survives_the_way_to_3_5() {
    let [old, new] = ["3.4.", "3.5."].map(Program::release);
    let sandbox = Sandbox::up(&old);
    sandbox.choose(&new);
    sandbox.edit(|file| file["policy"]["backupDir"] = "backups".into());
    let told = sandbox.desk.run(&format!("plan -f {FILE}"), 0);
    assert!(told.contains("W0371") && !told.contains("rolling upgrade"), "{told}");

    let add = format!("user add root:{PASSWORD}");
    for line in [&*add, "user grant-role root root", "auth enable"] {
        sandbox.etcdctl("3", 0, line);
    }
    fs::write(sandbox.desk.folder.path().join("sandbox/password"), PASSWORD).unwrap();
    sandbox.edit(|file| {
        file["connect"]["user"] = "root".into();
        file["connect"]["passwordFile"] = "password".into();
    });
    assert!(sandbox.finish(&new).contains("authentication is enabled"));
}

#[test]
#[ignore = "upgrades: needs 3.6 and 3.7, and minutes"]
fn a_snapshot_count_out_of_reach_stops_nobody() {
    let [old, new] = ["3.6.", "3.7."].map(Program::release);
    let sandbox = Sandbox::up(&old);
    let restart_with = |count| {
        sandbox.choose(&old);
        sandbox.set("ETCD_SNAPSHOT_COUNT", count);
        sandbox.apply("--restart all", 0);
        sandbox.choose(&new);
    };
    restart_with("10000000");
    let before = sandbox.processes();
    assert!(sandbox.apply("", 1).contains("E0371"));
    assert_eq!(sandbox.processes(), before);
    restart_with("1000");
    sandbox.finish(&new);
}
