//! The data of a removed member is put aside if it differs from the others'.

use std::fs;
use std::process::Command;

use etcdplan::internal::{DataLocation, Job, MemberId, Op};

use crate::machines::{CLUSTER, Folder, MEMBER, at, confirm, fill, job, log};
use crate::shared::data::inspect;

fn put_aside(folder: &Folder, at: DataLocation) -> Job {
    super::outside_recovery(job(&folder.topology, Op::PutAside { at, cluster: CLUSTER }))
}

#[test]
fn each_member_keeps_its_own_and_no_recovery_finds_it() {
    let folder = Folder::new("{ kind: process, process: { root: members } }");
    let dir = folder.path("members/m3/10.0.0.3/data");
    let mut job = put_aside(&folder, at("10.0.0.3"));
    fill(&dir, &log(MemberId(7), true));
    let refusal = folder.perform(&job).0.unwrap_err().to_string();
    assert!(refusal.contains("the data of another member"), "{refusal}");
    for id in [MEMBER, MemberId(7)] {
        fill(&dir, &log(id, true));
        job.live.as_mut().unwrap().id = id;
        let aside = dir.join(format!("member.differs-{id}"));
        let said = format!("the data of m3 is kept in {}", aside.display());
        for _ in 0..2 {
            assert_eq!(folder.perform(&job), (Ok(()), vec![said.clone()]));
        }
        assert!(aside.join("snap/db").exists());
        assert_eq!(inspect(&dir, None), Ok(None));
    }
}

#[test]
fn a_separate_log_is_kept_too() {
    let folder = Folder::new("{ kind: manual }");
    let [data_dir, wal_dir] =
        ["data", "wal/"].map(|it| Some(folder.path(it).display().to_string()));
    fill(&folder.path("data"), &log(MEMBER, true));
    confirm(&folder.path("data"));
    fs::rename(folder.path("data/member/wal"), folder.path("wal")).unwrap();
    let job = put_aside(&folder, DataLocation { data_dir, wal_dir, ..at("10.0.0.3") });
    let script = folder.machines().script_for_operator(&job).unwrap().to_string();
    assert!(Command::new("sh").args(["-c", &script]).output().unwrap().status.success());
    for name in ["data/member", "wal"] {
        assert!(!folder.path(name).exists());
        assert!(folder.path(&format!("{name}.differs-{MEMBER}")).exists());
    }
}

#[test]
fn a_program_learns_the_new_names() {
    let folder = Folder::new("{ kind: exec, exec: { start: [./aside], putAside: [./aside] } }");
    folder
        .program("aside", "echo $ETCDPLAN_CLUSTER_ID $ETCDPLAN_ASIDE_DIR $ETCDPLAN_ASIDE_WAL_DIR");
    let [data_dir, wal_dir] = ["/data/", "/wal"].map(|dir| Some(dir.to_owned()));
    let job = put_aside(&folder, DataLocation { data_dir, wal_dir, ..at("10.0.0.3") });
    let said = vec![
        format!("m3: {CLUSTER} /data.differs-{MEMBER} /wal.differs-{MEMBER}"),
        format!("the data of m3 is kept in /data.differs-{MEMBER}"),
    ];
    assert_eq!(folder.perform(&job), (Ok(()), said));
}
