//! Members whose data is not where the file says.

use super::fixture::{Bed, codes};
use crate::model::evidence::hosts::{
    DataDirectory, DataState, FileSystem, HostFacts, LocationField, LocationMismatch, Relocation,
};
use crate::planner::host_readiness::delete_or_rename_data::relocated_by;

/// The file has `/new` for the data of m3.
fn relocated() -> Bed {
    let mut bed = Bed::new("m1 m2 m3");
    bed.topology.members[2].host.data_dir = Some("/new".to_owned());
    let data =
        DataDirectory { path: "/new".to_owned(), real_path: "/new".to_owned(), ..<_>::default() };
    let destination =
        HostFacts { data, process: None, supervisor_runs_other_data: true, ..bed.host(3).clone() };
    let (in_use, in_file) = ("/data/m3".to_owned(), "/new".to_owned());
    let differences = vec![LocationMismatch { field: LocationField::DataDir, in_use, in_file }];
    bed.host(3).relocation = Some(Relocation { differences, destination }.into());
    bed
}

#[test]
fn only_a_replacement_moves_a_member_to_another_directory() {
    let mut bed = relocated();
    assert_eq!(codes(&bed.planned().findings), "E0523");
    bed.requests.restart = ["m3".into()].into();
    assert_eq!(bed.codes(), "E0523");
    bed.requests.restart = ["m2".into()].into();
    assert_eq!(bed.codes(), "W0515");

    (bed.requests.restart, bed.requests.replace) = ([].into(), ["m3".into()].into());
    let moved = bed.planned();
    assert!(moved.applyable && moved.steps.iter().any(|step| relocated_by(&moved, step).is_some()));
    assert!(bed.written().contains(&"ETCD_DATA_DIR=/new".to_owned()));
    bed.host(3).relocation.as_mut().unwrap().destination.data.state = DataState::WithoutLog;
    bed.assert_finds("already etcd data in `/new`");

    bed.requests.replace.clear();
    (bed.topology.members[2].host.data_dir, bed.host(3).relocation) =
        (Some("/data/m3".to_owned()), None);
    assert_eq!(bed.planned().findings, []);
}

#[test]
fn a_new_wal_directory_must_be_below_its_mount_point() {
    for (wal, found) in [("/mnt/wal", "E0512"), ("/mnt/wal/wal", "")] {
        let mut bed = Bed::replacement();
        bed.topology.members[2].host.wal_dir = Some(wal.to_owned());
        bed.host(4).data.wal_dir = Some(wal.to_owned());
        let disk = FileSystem {
            mount_point: "/mnt/wal".to_owned(),
            device: 2,
            free_kib: None,
            size_kib: None,
            reserved_kib: 0,
            lacks_inodes: false,
            is_read_only: false,
        };
        bed.host(4).readiness.file_systems.insert(wal.to_owned(), disk);
        assert_eq!(bed.codes(), found);
    }
}

#[test]
fn a_member_whose_database_was_deleted_is_replaced_and_not_restarted() {
    for (mut bed, found) in [(Bed::restart(), "E0512"), (Bed::replacement_in_place(), "")] {
        bed.host(3).process.as_mut().unwrap().has_deleted_database = true;
        assert_eq!(bed.codes(), found);
    }
}
