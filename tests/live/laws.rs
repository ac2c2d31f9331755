//! The six laws, as a matrix: every kind of plan meets every mishap, each time on a real cluster of its own.
//!
//! `cargo test --test live laws:: -- --ignored --nocapture` prints the matrix. `LAWS=RollBack` or `LAWS=Hash` chooses
//! cells.

mod kinds;
mod scene;

use std::panic::catch_unwind;
use std::sync::Mutex;
use std::time::Duration;
use std::{env, fs, thread};

use etcdplan::internal::PlanPurpose;
use strum::IntoEnumIterator as _;
use support::{PASSWORD, Request, Servers};

use kinds::Kind;
use scene::{APPLY, Scene};

/// What may go wrong around a plan.
#[derive(Clone, Copy, Debug, strum::EnumIter)]
enum Mishap {
    AppliedAgain,
    AppliedAfterLaterApply,
    OtherCluster,
    NoHash,
    /// The metrics have the start times, the quotas and the connections between peers.
    NoMetrics,
    NoHealth,
    DiskUnreadable,
    EtcdMissing,
    EtcdutlMissing,
    EtcdOlderThanBackup,
    BackupOverwritten,
    QuotaTooSmall,
    UserLacksRights,
    MemberDies,
}

/// What a cell does with its scene. `Err` says why the mishap cannot concern this kind of plan.
fn trial(kind: Kind, mishap: Mishap) -> Result<fn(&Scene), &'static str> {
    let only_if =
        |applies: bool, why, trial: fn(&Scene)| if applies { Ok(trial) } else { Err(why) };
    let (serves, backup) = (kind.begins_with_a_quorum(), kind.restores_a_backup());
    let starts = !matches!(kind, Kind::Upkeep | Kind::Destroy);
    match mishap {
        Mishap::AppliedAgain => Ok(a_finished_plan_never_acts_again),
        Mishap::AppliedAfterLaterApply => Ok(an_older_plan_does_nothing),
        Mishap::OtherCluster => Ok(another_cluster_is_left_alone),
        Mishap::NoHash | Mishap::MemberDies if kind == Kind::Destroy => {
            Err("it keeps all data, and stops every member")
        }
        Mishap::NoHash => Ok(|scene| without(scene, Request::Hash, &[2, 3, 4, 5])),
        Mishap::NoMetrics if kind == Kind::Reboot => Ok(a_reboot_that_would_not_show_is_refused),
        Mishap::NoMetrics => Ok(|scene| without(scene, Request::Metrics, &[2, 3, 4, 5])),
        Mishap::NoHealth => {
            only_if(serves, "no member answers anyway", |scene| without(scene, Request::Any, &[4]))
        }
        Mishap::DiskUnreadable => {
            only_if(kind.reads_disks(), "it reads no disk", an_unreadable_disk_is_not_empty)
        }
        // The driver `exec` knows only its own program.
        Mishap::EtcdMissing if kind == Kind::Reboot => {
            Ok(|scene| without_file(scene, "bin/new-boot"))
        }
        Mishap::EtcdMissing => {
            only_if(starts, "it starts nothing", |scene| without_file(scene, "bin/etcd"))
        }
        Mishap::EtcdutlMissing => only_if(kind.restores(), "it restores nothing", |scene| {
            without_file(scene, "bin/etcdutl");
        }),
        Mishap::EtcdOlderThanBackup => {
            only_if(backup, "it has no backup", an_older_etcd_stops_nobody)
        }
        Mishap::BackupOverwritten => {
            only_if(backup, "it has no backup", another_backup_stops_nobody)
        }
        Mishap::QuotaTooSmall if kind == Kind::Reboot => Ok(a_reboot_does_not_promise_a_new_quota),
        Mishap::QuotaTooSmall => only_if(
            serves && starts,
            "it starts nothing beside a serving member",
            a_small_quota_is_refused,
        ),
        Mishap::UserLacksRights => {
            only_if(serves, "no member checks rights", missing_rights_stop_nobody)
        }
        Mishap::MemberDies if starts => Ok(a_member_that_does_not_start_ends_the_run),
        Mishap::MemberDies => Ok(a_fatal_defragmentation_is_not_repeated),
    }
}

#[test]
#[ignore = "upgrades: needs 3.5 to 3.7"]
fn every_kind_of_plan_keeps_every_law() {
    let chosen = env::var("LAWS").unwrap_or_default();
    let kinds = || PlanPurpose::iter().flat_map(Kind::all_for).copied();
    let cells = Mishap::iter().flat_map(|mishap| kinds().map(move |kind| (kind, mishap)));
    let cells = cells.filter(|cell| format!("{cell:?}").contains(&chosen));
    let (cells, broken) =
        (Mutex::new(cells.collect::<Vec<_>>().into_iter()), Mutex::new(Vec::new()));
    let next = || cells.lock().unwrap().next();
    let work = || {
        while let Some(cell @ (kind, mishap)) = next() {
            match trial(kind, mishap).map(|trial| catch_unwind(|| trial(&Scene::new(kind)))) {
                Ok(Ok(())) => println!("{cell:?}: holds"),
                Ok(Err(_)) => broken.lock().unwrap().push(cell),
                Err(why) => println!("{cell:?}: does not apply, since {why}"),
            }
        }
    };
    // A cell mostly waits for etcd.
    thread::scope(|scope| (0..8).for_each(|_| drop(scope.spawn(work))));
    let broken = broken.into_inner().unwrap();
    assert!(broken.is_empty(), "these cells are broken: {broken:?}");
}

/// Neither on the cluster that it has left, nor in a later outage. Another machine does not have the journal.
fn a_finished_plan_never_acts_again(scene: &Scene) {
    scene.plan(0);
    scene.finish();
    assert!(scene.changes_nothing(APPLY, &[0]).contains("Every step was already done"));
    // Without the journal, nothing shows that the members are disabled, and it does no harm to stop them again.
    if scene.kind == Kind::Destroy {
        scene.start(2);
        scene.start(3);
        assert_eq!(scene.value(3), "kept");
        scene.changes_nothing(APPLY, &[4]);
        return;
    }
    scene.elsewhere(|| scene.changes_nothing(APPLY, &[0]));
    scene.stage.kill(&["m2", "m3", "m4", "m5"]);
    let briefly = format!("{APPLY} --step-timeout 2s");
    scene.changes_nothing(&briefly, &[3, 4]);
    // Without the journal, nothing tells this outage from the first, and it does no harm to start the members again.
    if scene.kind != Kind::RecoveryByRestart {
        scene.elsewhere(|| scene.changes_nothing(&briefly, &[3, 4]));
    }
}

fn an_older_plan_does_nothing(scene: &Scene) {
    scene.plan(0);
    if scene.kind.begins_with_a_quorum() {
        scene.apply_another_change();
    } else {
        // The ids of a new cluster follow from the second in which it is planned.
        fs::rename(scene.path("plan.json"), scene.path("older.json")).unwrap();
        thread::sleep(Duration::from_secs(1));
        scene.plan(0);
        scene.finish();
        fs::rename(scene.path("older.json"), scene.path("plan.json")).unwrap();
    }
    // Two plans that keep the cluster's id have the same result.
    let is_done = matches!(scene.kind, Kind::RecoveryByRestart | Kind::RecoveryInPlace);
    scene.changes_nothing(APPLY, if is_done { &[0] } else { &[3, 4] });
}

fn another_cluster_is_left_alone(scene: &Scene) {
    scene.plan(0);
    let other = Servers::start(&scene.stage.servers.program, 1, None, &[]);
    let state = || [other.etcdctl(&["member", "list"]), other.etcdctl(&["get", "", "--prefix"])];
    let before = state();
    scene.changes_nothing(&format!("{APPLY} --endpoints {}", other.client_url(1)), &[3, 4]);
    assert_eq!(state(), before);
}

/// Without some evidence, a plan is refused before it changes anything, or it keeps all data that was not compared.
fn without(scene: &Scene, request: Request, members: &[usize]) {
    let is_planned = scene.kind == Kind::Bootstrap && !scene.plan(0).is_empty();
    for member in members {
        scene.relay(*member).withhold(request);
    }
    let needs_m4 =
        [Kind::Growth, Kind::Upgrade, Kind::Downgrade, Kind::Upkeep, Kind::Move, Kind::Reboot];
    if request == Request::Any && needs_m4.contains(&scene.kind) {
        scene.changes_nothing(&scene.kind.planning(), &[3]);
        return;
    }
    if !is_planned {
        scene.plan(0);
    }
    if request == Request::Any {
        // No other member is touched before m4 has left, or answers in a new process.
        scene.run_expecting(&format!("{APPLY} --until 1 --step-timeout 5s"), &[0, 5]);
        assert!(scene.kind == Kind::RollBack || scene.acts().len() == 1, "{:?}", scene.acts());
        scene.relay(4).heal();
    }
    if request == Request::Hash && scene.kind == Kind::Growth {
        assert!(scene.changes_nothing(APPLY, &[3]).contains("--no-verify"));
        scene.stage.run(&format!("{APPLY} --no-verify"), 0);
    }
    scene.finish();
    assert!(members.iter().any(|member| scene.relay(*member).withheld_count() > 0));
    if scene.kind == Kind::Replacement {
        assert_eq!(scene.databases(4), if request == Request::Metrics { 1 } else { 2 });
    }
}

fn a_reboot_that_would_not_show_is_refused(scene: &Scene) {
    scene.relay(4).withhold(Request::Metrics);
    assert!(scene.plan(3).contains("E0564"));
}

fn an_unreadable_disk_is_not_empty(scene: &Scene) {
    let member = scene.data_dir(2).join("member");
    if scene.kind == Kind::Bootstrap {
        fs::create_dir_all(member.join("snap")).unwrap();
        fs::write(member.join("snap/db"), "unreadable").unwrap();
    } else {
        fs::rename(member.join("wal"), scene.path("wal")).unwrap();
    }
    let planning = scene.kind.planning();
    if scene.kind != Kind::RecoveryByRestart {
        scene.changes_nothing(&planning, &[3]);
        return;
    }
    // The two other disks are a quorum.
    scene.plan(0);
    scene.stage.run(APPLY, 0);
    assert_eq!((scene.databases(2), scene.value(3)), (1, "kept".to_owned()));
}

fn without_file(scene: &Scene, file: &str) {
    scene.plan(0);
    fs::rename(scene.path(file), scene.path("elsewhere")).unwrap();
    assert!(scene.changes_nothing(APPLY, &[3]).contains(file.trim_start_matches("bin/")));
    fs::rename(scene.path("elsewhere"), scene.path(file)).unwrap();
    scene.finish();
}

fn an_older_etcd_stops_nobody(scene: &Scene) {
    scene.plan(0);
    scene.install(scene::release("3.6."));
    assert!(scene.changes_nothing(APPLY, &[3]).contains("a backup of etcd 3.7"));
    scene.install(scene::release("3.7."));
    scene.finish();
}

fn another_backup_stops_nobody(scene: &Scene) {
    scene.plan(0);
    let other = Servers::start(&scene.stage.servers.program, 1, None, &[]);
    other.etcdctl(&["snapshot", "save", scene.path("backup.db").to_str().unwrap()]);
    assert!(scene.changes_nothing(APPLY, &[3]).contains("is not the backup of this plan"));
}

fn a_small_quota_is_refused(scene: &Scene) {
    scene.stage.edit(|file| file["host"]["env"]["ETCD_QUOTA_BACKEND_BYTES"] = "4096".into());
    assert!(scene.plan(3).contains("E0343"));
}

/// A host boots with the settings on its disk, so a reboot can neither lower the quota nor raise it.
fn a_reboot_does_not_promise_a_new_quota(scene: &Scene) {
    for quota in ["4096", "4294967296"] {
        scene.stage.edit(|file| file["host"]["env"]["ETCD_QUOTA_BACKEND_BYTES"] = quota.into());
        let told = scene.plan(3);
        assert!(told.contains("E0560") && told.contains("m4: its settings differ"), "{told}");
    }
}

/// The user may take the lock, and do nothing else. That is enough to stop a cluster, so there it may not even do that.
fn missing_rights_stop_nobody(scene: &Scene) {
    scene.plan(0);
    let grant =
        if matches!(scene.kind, Kind::RollBack | Kind::Destroy) { "other/" } else { "etcdplan/" };
    for line in [
        format!("user add root:{PASSWORD}"),
        format!("user add weak:{PASSWORD}"),
        "user grant-role root root".to_owned(),
        "role add weak".to_owned(),
        format!("role grant-permission weak readwrite {grant} --prefix"),
        "user grant-role weak weak".to_owned(),
        "auth enable".to_owned(),
    ] {
        scene.etcdctl(2, &line);
    }
    let before = scene.processes();
    let told = scene.run_expecting(&format!("{APPLY} --user weak:{PASSWORD}"), &[1, 3]);
    assert!(told.contains("root") && scene.processes() == before, "{told}");
}

/// Nothing is destroyed after the failure, and once the cause is gone, the same command finishes.
fn a_member_that_does_not_start_ends_the_run(scene: &Scene) {
    scene.plan(0);
    fs::write(scene.path("bin/dies"), "").unwrap();
    scene.run_expecting(&format!("{APPLY} --step-timeout 10s"), &[1, 5]);
    let last = scene.acts().pop().unwrap();
    assert!(["start", "restart", "restore"].iter().any(|kind| last.starts_with(kind)), "{last}");
    assert!(
        !scene.kind.begins_with_a_quorum()
            || scene.kind == Kind::RollBack
            || scene.processes().len() >= 2
    );
    fs::remove_file(scene.path("bin/dies")).unwrap();
    // No host is rebooted twice, so a person starts that member.
    if scene.kind == Kind::Reboot {
        scene.start(last.trim_start_matches("restart m").parse().unwrap());
    }
    scene.finish();
}

/// The member gets a new process instead of the request, as if its supervisor had restarted it after a crash.
fn a_fatal_defragmentation_is_not_repeated(scene: &Scene) {
    scene.plan(0);
    (2..=4).for_each(|member| scene.relay(member).withhold(Request::Defragment));
    let requests = || (2..=4).map(|member| scene.relay(member).withheld_count()).sum::<usize>();
    let told = thread::scope(|scope| {
        let apply = scope.spawn(|| scene.stage.run(APPLY, 5));
        while requests() == 0 && !apply.is_finished() {
            thread::sleep(Duration::from_millis(1));
        }
        let member = (2..=4).find(|member| scene.relay(*member).withheld_count() > 0).unwrap();
        scene.stage.kill(&[&format!("m{member}")]);
        let sent = requests();
        scene.start(member);
        let told = apply.join().unwrap();
        assert!(requests() <= sent + 1, "{told}");
        told
    });
    assert!(told.contains("E0437") && told.contains("is running as a new process"), "{told}");
}
