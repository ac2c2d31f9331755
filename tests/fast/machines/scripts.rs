//! The scripts, as the `process` driver runs them.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use etcdplan::internal::{ClusterId, DataLocation, Job, MemberId, Op, Origin};

use crate::machines::{CLUSTER, Folder, MEMBER, at, confirm, fill, job, log};

/// A folder with a fake etcd that writes a WAL, records each start in the database, and keeps running.
fn folder() -> Folder {
    let folder = Folder::new("{ kind: process, process: { etcd: ./etcd, root: members } }");
    fs::write(folder.path("log"), log(MEMBER, true)).unwrap();
    let etcd = r#"member=$ETCD_DATA_DIR/member
mkdir -p "$member/wal" "$member/snap"
[ -n "$(ls "$member/wal")" ] || cp "${0%/*}/log" "$member/wal/0.wal"
echo "as $ETCD_NAME" >>"$member/snap/db"
exec 3>>"$member/snap/db" 4<"$(ls "$member"/wal/*.wal)" sleep 60"#;
    folder.program("etcd", etcd);
    folder
}

/// The member's data directory on this host.
fn data(folder: &Folder, host: &str) -> PathBuf {
    folder.path("members/m3").join(host).join("data")
}

fn starts(folder: &Folder, host: &str) -> usize {
    let database = fs::read_to_string(data(folder, host).join("member/snap/db"));
    database.unwrap_or_default().matches("as m3").count()
}

fn on(folder: &Folder, task: &str) -> Job {
    let (at, from) = (at("10.0.0.3"), at("10.0.0.2"));
    let task = match task {
        "start" => Op::Start { at },
        "restart" => Op::Restart { at, version: None },
        "stop" => Op::Stop { at },
        "wipe" => Op::Wipe { at },
        "putAside" => Op::PutAside { at, cluster: CLUSTER },
        _ => Op::MoveData { from, to: at },
    };
    job(&folder.topology, task)
}

/// The start of a member that has never run.
fn first_start(folder: &Folder) -> Job {
    let mut start = on(folder, "start");
    start.live.as_mut().unwrap().name = None;
    start
}

fn done(folder: &Folder, job: &Job) {
    assert_eq!(folder.perform(job), (Ok(()), vec![]));
}

fn refused(folder: &Folder, job: &Job, why: &str) -> String {
    let refusal = folder.perform(job).0.unwrap_err().to_string();
    assert!(refusal.contains(why), "{refusal}");
    refusal
}

/// Runs the script as an operator would, with the folder on `PATH`. Returns its success and standard error.
fn run_by_hand(folder: &Folder, task: Op) -> (bool, String) {
    let script =
        folder.machines().script_for_operator(&job(&folder.topology, task)).unwrap().to_string();
    let path = format!("{}:{}", folder.path("").display(), std::env::var("PATH").unwrap());
    let output = Command::new("sh").args(["-c", &script]).env("PATH", path).output().unwrap();
    (output.status.success(), String::from_utf8(output.stderr).unwrap())
}

/// Whether a process has the database open.
fn runs(folder: &Folder) -> bool {
    let database = data(folder, "10.0.0.3").join("member/snap/db");
    let Ok(database) = database.canonicalize() else { return false };
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let descriptors = processes.filter_map(|it| fs::read_dir(it.path().join("fd")).ok()).flatten();
    descriptors.flatten().any(|it| it.path().read_link().is_ok_and(|file| file == database))
}

#[test]
fn start_and_stop_may_be_repeated() {
    let folder = folder();
    for _ in 0..2 {
        done(&folder, &first_start(&folder));
    }
    assert_eq!(starts(&folder, "10.0.0.3"), 1);
    assert!(runs(&folder));
    done(&folder, &on(&folder, "restart"));
    assert_eq!(starts(&folder, "10.0.0.3"), 2);
    for _ in 0..2 {
        done(&folder, &on(&folder, "stop"));
        assert!(!runs(&folder));
    }
}

#[test]
fn what_ends_at_once_is_told_in_its_own_words() {
    let folder = folder();
    let json = r#"{"level":"fatal","ts":"1","caller":"main.go:1","msg":"discovery failed","error":"member \"m3\" is unequal","stacktrace":"main\n\t/main.go:1"}"#;
    let old = "2026-11-25 15:06:38.753994 C | etcdmain: no leader";
    folder.program("etcd", &format!("cat <<'END'\n{json}\n{old}\ngoroutine 1\nEND\nexit 1"));
    let refusal =
        refused(&folder, &first_start(&folder), "discovery failed: member `m3` is unequal");
    assert!(refusal.contains("etcdmain: no leader") && !refusal.contains("goroutine"), "{refusal}");
    let setting = r#"{"level":"warn","msg":"failed to verify flags","error":"invalid value \"x\" for ETCD_Y: parse error"}"#;
    folder.program("etcd", &format!("cat <<'END'\n{setting}\nas always\nand so on\nEND\nexit 1"));
    refused(&folder, &first_start(&folder), "flags: invalid value `x` for ETCD_Y: parse error");
    fs::remove_file(folder.path("etcd")).unwrap();
    refused(&folder, &first_start(&folder), "No such file");
}

/// The member has forgotten its votes. Only a WAL with entries counts as data, because etcd also leaves a WAL
/// or a database when it is started on an empty directory.
#[test]
fn a_member_that_lost_its_data_never_starts_again() {
    let folder = folder();
    let (start, restart) = (on(&folder, "start"), on(&folder, "restart"));
    let place = data(&folder, "10.0.0.3");
    let refuse = || {
        for job in [&start, &restart] {
            refused(&folder, job, "etcdplan plan --replace m3");
        }
    };
    refuse();
    fill(&place, &log(MEMBER, false));
    refuse();
    fs::remove_dir_all(place.join("member/wal")).unwrap();
    refuse();
    fill(&place, &log(MEMBER, true));
    fs::remove_file(place.join("member/snap/db")).unwrap();
    let snapshot = place.join("member/snap/0000000000000002-0000000000000016.snap");
    fs::write(&snapshot, "").unwrap();
    refuse();
    assert_eq!(starts(&folder, "10.0.0.3"), 0);
    // etcd rebuilds its database from a complete WAL.
    fs::remove_file(snapshot).unwrap();
    done(&folder, &start);
    done(&folder, &on(&folder, "stop"));
}

/// A failed first attempt may have left a WAL or a database.
#[test]
fn a_new_member_starts_where_nothing_is_but_its_own() {
    for with_log in [false, true] {
        let folder = folder();
        let place = data(&folder, "10.0.0.3");
        fill(&place, &log(MEMBER, false));
        if !with_log {
            fs::remove_dir_all(place.join("member/wal")).unwrap();
        }
        done(&folder, &first_start(&folder));
        assert_eq!(starts(&folder, "10.0.0.3"), 1);
        done(&folder, &on(&folder, "stop"));
    }
}

#[test]
fn the_data_of_another_member_is_left_alone() {
    let folder = folder();
    let place = data(&folder, "10.0.0.3");
    fill(&place, &log(MemberId(u64::MAX), true));
    for job in
        [first_start(&folder), on(&folder, "start"), on(&folder, "restart"), on(&folder, "wipe")]
    {
        refused(&folder, &job, "has the data of another member; expected the data of m3");
    }
    fill(&place, &log(MEMBER, true));
    let another_cluster = Job { cluster: Some(ClusterId::new(u64::MAX)), ..on(&folder, "wipe") };
    refused(&folder, &another_cluster, "has the data of another member");
    assert!(place.join("member/snap/db").exists());
}

/// The old data was not put aside. If the operator moved it by hand, a later recovery would not find it.
#[test]
fn a_restored_member_starts_only_on_restored_data() {
    let folder = folder();
    fill(&data(&folder, "10.0.0.3"), &log(MemberId(7), true));
    let start = super::in_recovery(on(&folder, "start"), ClusterId::new(7), CLUSTER);
    refused(&folder, &start, "run etcdplan apply again, and run each script that it shows");
}

/// For example, another etcd uses `/var/lib/etcd/events`, and the member's directory is `/var/lib/etcd`.
#[test]
fn a_process_whose_data_lies_below_is_not_the_members() {
    let (folder, by_hand) = (folder(), Folder::new("{ kind: manual }"));
    done(&folder, &first_start(&folder));
    let above = data(&folder, "10.0.0.3").parent().unwrap().display().to_string();
    let at = DataLocation { data_dir: Some(above), ..at("10.0.0.3") };
    assert_eq!(run_by_hand(&by_hand, Op::Wipe { at }), (true, String::new()));
    assert!(runs(&folder));
    done(&folder, &on(&folder, "stop"));
}

/// Two members with the same name on the same host.
#[test]
fn the_process_of_another_member_is_left_alone() {
    let folder = folder();
    let mut stranger = on(&folder, "stop");
    stranger.live.as_mut().unwrap().id = MemberId(u64::MAX);
    done(&folder, &first_start(&folder));
    let (stopped, said) = folder.perform(&stranger);
    assert_eq!(stopped, Ok(()));
    assert!(said.concat().contains("the data of another member"), "{said:?}");
    assert!(runs(&folder));
    done(&folder, &on(&folder, "stop"));
}

#[test]
fn data_is_cleared_when_nobody_works_on_it() {
    let folder = folder();
    let wipe = on(&folder, "wipe");
    done(&folder, &first_start(&folder));
    refused(&folder, &wipe, "stop that process first");
    done(&folder, &on(&folder, "stop"));
    for _ in 0..2 {
        done(&folder, &wipe);
        assert!(!data(&folder, "10.0.0.3").join("member").exists());
    }
    // Data with an unknown owner is not deleted.
    fill(&data(&folder, "10.0.0.3"), &log(MEMBER, true));
    fs::remove_dir_all(data(&folder, "10.0.0.3").join("member/wal")).unwrap();
    done(&folder, &wipe);
    assert_eq!(fs::read_dir(data(&folder, "10.0.0.3")).unwrap().count(), 1);
}

/// The destination may already hold an earlier copy, or another member's data.
#[test]
fn moved_data_is_whole_and_the_old_is_put_aside() {
    let folder = folder();
    let (from, to) = (data(&folder, "10.0.0.2"), data(&folder, "10.0.0.3"));
    fill(&from, &log(MEMBER, true));
    fs::write(from.join("member/snap/db"), "its own").unwrap();
    fill(&to, &log(MemberId(u64::MAX), true));
    fill(&to.join("partial"), &log(MEMBER, true));
    fs::write(to.join("partial/member/half"), "").unwrap();
    fs::create_dir_all(from.join("member.moved-away/of-an-earlier-move")).unwrap();
    for _ in 0..2 {
        done(&folder, &on(&folder, "moveData"));
        assert_eq!(fs::read_to_string(to.join("member/snap/db")).unwrap(), "its own");
        assert!(!to.join("member/half").exists());
        assert!(!to.join("partial").exists());
        assert!(!from.join("member").exists());
        assert!(from.join("member.moved-away/snap/db").exists());
    }
    assert_eq!(fs::read_dir(&to).unwrap().count(), 2, "what was there is kept");
    done(&folder, &on(&folder, "start"));
    done(&folder, &on(&folder, "stop"));
}

#[test]
fn data_that_cannot_be_copied_stays_where_it_was() {
    let folder = folder();
    let from = data(&folder, "10.0.0.2");
    let moves = on(&folder, "moveData");
    refused(&folder, &moves, "there is no data");
    fill(&from, &log(MEMBER, true));
    let mut start = on(&folder, "start");
    start = start.with_op(Op::Start { at: at("10.0.0.2") });
    done(&folder, &start);
    refused(&folder, &moves, "is still using the data");
    start = start.with_op(Op::Stop { at: at("10.0.0.2") });
    done(&folder, &start);
    // A file blocks the destination directory.
    let to = data(&folder, "10.0.0.3");
    fs::create_dir_all(to.parent().unwrap()).unwrap();
    fs::write(to, "").unwrap();
    assert!(folder.perform(&moves).0.is_err());
    assert!(from.join("member/snap/db").exists());
}

/// Often root cannot log in from one host to another. That says nothing about the data there.
#[test]
fn a_host_that_lets_nobody_in_is_not_without_data() {
    let folder = Folder::new("{ kind: manual }");
    folder.program("ssh", "exit 255");
    let place = |host, name| {
        let data_dir = Some(folder.path(name).display().to_string());
        DataLocation { data_dir, ..at(host) }
    };
    let (from, to) = (place("10.0.0.2", "old"), place("10.0.0.3", "new"));
    let (_, refusal) = run_by_hand(&folder, Op::MoveData { from, to });
    assert!(refusal.starts_with("cannot log in to 10.0.0.2"), "{refusal}");
}

/// A member keeps its data when it is renamed or its host is renumbered.
#[test]
fn a_member_takes_its_data_along() {
    let folder = folder();
    done(&folder, &first_start(&folder));
    let mut renamed = on(&folder, "restart");
    renamed = renamed.with_op(Op::Restart { at: at("10.0.0.9"), version: None });
    renamed.entry.as_mut().unwrap().name = "m9".into();
    done(&folder, &renamed);
    renamed = renamed.with_op(Op::Stop { at: at("10.0.0.9") });
    done(&folder, &renamed);
    let place = folder.path("members/m9/10.0.0.9/data");
    let database = fs::read_to_string(place.join("member/snap/db")).unwrap();
    assert_eq!(database, "as m3\nas m9\n");
    assert!(!data(&folder, "10.0.0.3").exists());
}

/// The member's disk was copied to another member's location.
#[test]
fn a_copy_elsewhere_is_not_the_member() {
    let folder = folder();
    let copy = folder.path("members/m2/10.0.0.2/data");
    fill(&copy, &log(MEMBER, true));
    refused(&folder, &on(&folder, "start"), "m3 has lost its data");
    refused(&folder, &on(&folder, "start"), "check that the disk is mounted");
    let place = data(&folder, "10.0.0.3");
    fill(&place, &log(MemberId(7), true));
    refused(
        &folder,
        &on(&folder, "start"),
        "has the data of another member; expected the data of m3",
    );
    // The lost cluster's data is put aside only at the member's own location.
    fill(&data(&folder, "10.0.0.2"), &log(MemberId(8), true));
    for _ in 0..2 {
        done(&folder, &on(&folder, "putAside"));
    }
    assert!(!place.join("member").exists());
    assert!(copy.join("member").exists() && data(&folder, "10.0.0.2").join("member").exists());
}

#[test]
fn the_data_of_a_lost_cluster_is_put_aside_once() {
    let folder = folder();
    let (aside, place) = (on(&folder, "putAside"), data(&folder, "10.0.0.3"));
    fill(&place, &log(MemberId(7), true));
    for _ in 0..2 {
        done(&folder, &aside);
        assert!(place.join(format!("member.{CLUSTER}/snap/db")).exists());
    }
    // Data that appears there afterwards belongs to the new cluster.
    fill(&place, &log(MemberId(7), true));
    let new = Op::PutAside { at: at("10.0.0.3"), cluster: ClusterId::new(u64::MAX) };
    done(&folder, &job(&folder.topology, new));
    assert!(place.join("member").exists());
}

#[test]
fn a_start_by_hand_knows_where_the_log_is() {
    let folder = Folder::new("{ kind: manual }");
    let place =
        DataLocation { data_dir: Some("/data".into()), wal_dir: Some("/log".into()), ..at("m3") };
    let start = job(&folder.topology, Op::Start { at: place });
    let script = folder.machines().script_for_operator(&start).unwrap().to_string();
    assert!(script.contains("\nWAL_DIR='/log'\n"), "{script}");
}

/// With `--wal-dir`, the WAL and the database are moved one after the other. A restored cluster starts from a
/// snapshot, so with only the WAL, etcd would start an empty cluster.
#[test]
fn an_interrupted_recovery_leaves_no_half_of_the_data() {
    let folder = Folder::new("{ kind: manual }");
    let [data, wal] = ["data", "wal"].map(|name| folder.path(name));
    let [data_dir, wal_dir] = [&data, &wal].map(|path| Some(path.display().to_string()));
    let at = DataLocation { data_dir, wal_dir, ..at("10.0.0.3") };
    let run = |task| run_by_hand(&folder, task);
    fill(&data, &log(MEMBER, true));
    confirm(&data);
    fs::rename(data.join("member/wal"), folder.path(&format!("wal.{CLUSTER}"))).unwrap();
    let aside = Op::PutAside { at: at.clone(), cluster: CLUSTER };
    assert_eq!(run(aside), (true, String::new()));
    assert!(data.join(format!("member.{CLUSTER}/snap/db")).exists());

    let text = log(MEMBER, true);
    let snapshot = text.windows(4).position(|it| it == [8, 0, 16, 0]).unwrap();
    let restored = [&text[..snapshot], &[8, 1, 16, 1], &text[snapshot + 4..]].concat();
    fill(&folder.path("new"), &restored);
    fs::create_dir(&wal).unwrap();
    fs::write(wal.join("0000000000000000-0000000000000000.wal"), restored).unwrap();
    let (_, refusal) = run(Op::Start { at: at.clone() });
    assert!(refusal.contains("has a log without a database"), "{refusal}");

    folder.program("etcdplan", "");
    let restore =
        r#"while [ "$1" != --data-dir ]; do shift || exit 0; done; cp -r "${0%/*}/new" "$2""#;
    folder.program("etcdutl", restore);
    let (cluster, new_member, from) = (CLUSTER, MEMBER, Origin::Log);
    let (token, peer_urls) = ("once".to_owned(), folder.topology.members[0].peer_urls.clone());
    let restore =
        Op::Restore { at, cluster, new_member, token, peer_urls, from, raise_revisions: 1 };
    for _ in 0..2 {
        let (is_done, told) = run(restore.clone());
        assert!(is_done, "{told}");
        assert!(data.join("member/snap/db").exists() && wal.exists());
    }
}

/// etcd 3.8 writes no `.snap` files, so only a record far into the log may show that the database is needed.
#[test]
fn a_lost_database_is_noticed_without_snapshot_files() {
    let folder = Folder::new("{ kind: manual }");
    let data = folder.path("data");
    let snapshot = [8, 5, 16, 1, 26, 4, 8, 9, 16, 2];
    fill(&data, &[&log(MEMBER, true)[..], &vec![0; 20_000], &snapshot].concat());
    fs::remove_file(data.join("member/snap/db")).unwrap();

    let at = DataLocation { data_dir: Some(data.display().to_string()), ..at("10.0.0.3") };
    let (_, refusal) = run_by_hand(&folder, Op::Start { at });
    assert!(refusal.contains("has a log without a database"), "{refusal}");
}

#[test]
fn data_stays_if_a_check_lacks_its_program() {
    for (program, why) in [("find", "cannot search for processes"), ("sha256sum", "cannot verify")]
    {
        let folder = Folder::new("{ kind: manual }");
        folder.program(program, "exit 127");
        fill(&folder.path("old"), &log(MEMBER, true));
        confirm(&folder.path("old"));
        let dirs = ["old", "new"].map(|name| Some(folder.path(name).display().to_string()));
        let [from, to] = dirs.map(|data_dir| DataLocation { data_dir, ..at("10.0.0.3") });
        let (_, refusal) = run_by_hand(&folder, Op::MoveData { from, to });
        assert!(refusal.contains(why) && folder.path("old/member").exists(), "{refusal}");
    }
}

/// A failing disk must not make the data look like this member's, nor like another's.
#[test]
fn data_whose_log_cannot_be_read_stays() {
    let folder = Folder::new("{ kind: manual }");
    let dir = folder.path("data");
    fill(&dir, &log(MEMBER, true));
    confirm(&dir);
    folder.program("od", "exit 1");
    let at = DataLocation { data_dir: Some(dir.display().to_string()), ..at("10.0.0.3") };
    let cluster = CLUSTER;
    for task in [Op::Wipe { at: at.clone() }, Op::PutAside { at, cluster }] {
        let (is_done, told) = run_by_hand(&folder, task);
        assert!(!is_done && told.contains("has a log that cannot be read"), "{told}");
        assert!(dir.join("member/snap/db").exists());
    }
}
