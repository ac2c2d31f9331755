//! `backup verify` on a folder.

use std::fs;

use sha2::{Digest as _, Sha256};
use tempfile::TempDir;

use crate::packed::database;
use crate::sessions::run;

/// A folder with the backup `good`, and copies of it in `kept`.
fn desk(names: &[&str]) -> TempDir {
    let desk = tempfile::tempdir().unwrap();
    let mut backup = database();
    backup.extend(Sha256::digest(&backup));
    fs::write(desk.path().join("good"), &backup).unwrap();
    fs::create_dir(desk.path().join("kept")).unwrap();
    for name in names {
        fs::write(desk.path().join("kept").join(name), &backup).unwrap();
    }
    desk
}

/// Runs a script in which `verify` checks without the etcdutl of this machine.
fn expect(desk: &TempDir, script: &str, exit: u8) -> String {
    let verify =
        r#"program=$(command -v etcdplan); verify() { PATH=/none "$program" backup verify "$@"; }"#;
    let told = run(desk.path(), &format!("{verify}; {script}"));
    assert!(told.ends_with(&format!("exit code {exit}\n\n")), "{told}");
    told
}

#[test]
fn the_newest_backup_of_each_cluster_is_checked() {
    let newest = [
        "eu-00000000000000aa-rev10-20200103T000000Z.db",
        "eu-00000000000000bb-rev1-20200101T000000Z.db",
        "eu-2-2020-01-01T000000Z.db",
        "snapshot_2020-01-02.db",
        "us-0bee6df1cc14a7d2.db",
    ];
    let others = [
        "eu-00000000000000aa-rev9-20200102T000000Z.db",
        "eu-2020-01-01T000000Z.db",
        "snapshot_2020-01-01.db",
        "us-2020-01-01T000000Z.db",
        ".partial.db",
        "notes.txt",
    ];
    let told = expect(&desk(&[&others[..], &newest].concat()), "verify kept", 0);
    let checked: Vec<_> = told.lines().filter_map(|line| line.strip_prefix("kept/")).collect();
    assert_eq!(checked, newest);
}

#[test]
fn a_backup_with_name_and_id_supersedes_those_that_lack_one() {
    let older = [
        "eu-2020-01-01T000000Z.db",
        "00000000000000aa-2020-01-01T000000Z.db",
        "etcd~0123abcd-00000000000000aa-rev9-20200101T000000Z.db",
        "us-2020-01-01T000000Z-00000000000000bb.db",
        "a b-2020-01-01T000000Z.db",
    ];
    let newest = [
        "a_b~0123abcd-2020-01-02T000000Z-00000000000000cc.db",
        "eu-2020-01-02T000000Z-00000000000000aa.db",
        "eu-2020-01-01T000000Z-00000000000000dd.db",
        "us-00000000000000bb-0bee6df1cc14a7d2.db",
    ];
    let told = expect(&desk(&[&older[..], &newest].concat()), "verify kept", 0);
    let checked: Vec<_> = told.lines().filter_map(|line| line.strip_prefix("kept/")).collect();
    assert_eq!(checked, newest);
}

#[test]
fn missing_old_and_damaged_backups_fail() {
    let desk = desk(&[]);
    let after = |change: &str, exit: u8| {
        let told =
            expect(&desk, &format!("{change}; verify kept --max-age 26h --metrics m.prom"), exit);
        let metrics = fs::read_to_string(desk.path().join("m.prom")).unwrap();
        let mut results = metrics.lines().filter(|line| line.starts_with("etcdplan_backup_ok{"));
        assert_eq!(results.any(|line| line.ends_with(" 0")), exit == 1, "{metrics}");
        told + &metrics
    };
    assert!(after("cp good kept/unusual", 1).contains("E0497"));
    expect(&desk, "verify kept/unusual --max-age 26h", 0);
    let old = after("cp good kept/eu-2020-01-01T000000Z.db", 1);
    assert!(old.contains("days old") && old.contains("path=\"kept\"} 1577836800\n"), "{old}");
    after("cp good kept/eu-$(date -u +%FT%H%M%SZ).db", 0);
    after("cp good kept/us-2020-01-01T000000Z.db", 1);
    after("mv kept/us-* .", 0);
    after("ln -s ../us-2020-01-01T000000Z.db kept", 1);
    after("rm us-*", 1);
    after("rm kept/us-*; ln -s eu-2020-01-01T000000Z.db kept/first-2020-01-01.db", 0);
    assert!(after("cp good kept/eu-2999-01-01T000000Z.db", 1).contains("in the future"));
    after("mv kept/eu-2999* .", 0);
    after("echo damaged > kept/eu-0bee6df1cc14a7d2.db; touch -d '1 minute' kept/eu-0b*", 1);
}

#[test]
fn the_names_of_other_programs_tell_clusters_apart() {
    let checked = |names: [&str; 2]| {
        let told = expect(&desk(&names), "verify kept", 0);
        told.lines().filter(|line| line.starts_with("kept/")).count()
    };
    for of_two in [
        ["2020-12-01-prod.db", "2020-12-28-staging.db"],
        ["2020-12-01-prod-1.db", "2020-12-28-prod-2.db"],
        ["etcd-20201201T0300-10.0.1.5.db", "etcd-20201228T0300-10.0.2.5.db"],
        ["etcd-20201201-1.db", "etcd-20201228-2.db"],
        ["etcd-20201201-2379.db", "etcd-20201228-2479.db"],
        ["etcd.20201201.10.0.1.5.snapshot.db", "etcd.20201228.10.0.2.5.snapshot.db"],
        ["20201201-db0001.db", "20201228-db0002.db"],
        ["20201201Tprod.db", "20201228Tstage.db"],
        ["etcd-2379-20201201.db", "etcd-2479-20201228.db"],
        ["10.0.11.12-2020-12-01.db", "10.0.11.11-2020-12-01.db"],
    ] {
        assert_eq!(checked(of_two), 2, "{of_two:?}");
    }
    for of_one in [
        ["2020.12.01.03.15-prod-1.db", "2020.12.02.04.16-prod-1.db"],
        ["2020-12-01_Tue_03-15-prod-031500.db", "2020-12-02_Wed_04-16-prod-041600.db"],
        ["2020-12-01_prod_03-15-01.db", "2020-12-02_prod_03-15-02.db"],
        ["x-2020-12-01T03:15:01.123Z.db", "x-2020-12-02T03:15:02.456Z.db"],
        ["x-20201201031501.db", "x-20201202041602.db"],
        ["x-2020120103.db", "x-2020120204.db"],
        ["etcd-Mon.db", "etcd-Sat.db"],
        ["x-26-12-2020.db", "x-28-12-2020.db"],
        ["cp1-1600000000.db", "cp1-1600086400.db"],
        ["x_20201201T0300-c0ffee12.db", "x_20201202T0301-deadbeef.db"],
    ] {
        assert_eq!(checked(of_one), 1, "{of_one:?}");
    }
    let copied_today = expect(&desk(&["prod-2020-01-01.db"]), "verify kept --max-age 26h", 1);
    assert!(copied_today.contains("days old"), "{copied_today}");
}

#[test]
fn metrics_never_replace_a_backup() {
    let desk = desk(&["a.db", "b.db"]);
    assert!(expect(&desk, "verify --metrics kept/*.db", 1).contains("E0004"));
    expect(&desk, "cmp good kept/a.db", 0);
}

#[test]
fn the_newest_backup_directory_of_kubespray_is_checked() {
    let fill =
        "for day in 02 01; do install -D good kept/etcd-2020-01-${day}_04:00:00/snapshot.db; done";
    let told = expect(&desk(&[]), &format!("{fill}; verify kept"), 0);
    let checked: Vec<_> = told.lines().filter_map(|line| line.strip_prefix("kept/")).collect();
    assert_eq!(checked, ["etcd-2020-01-02_04:00:00/snapshot.db"]);

    let failed_save = format!("{fill}; mkdir kept/etcd-2020-01-02_05:00:00; ! verify kept");
    assert!(expect(&desk(&[]), &failed_save, 0).contains("etcd-2020-01-02_05:00:00"));
}
