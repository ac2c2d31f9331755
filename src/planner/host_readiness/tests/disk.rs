//! Disks that are full, read-only or not mounted.

use super::fixture::{Bed, FILE};
use crate::model::evidence::hosts::{DataState, FileSystem, ListedMount, MountAtBoot};

fn disk(bed: &mut Bed, host: usize, path: &str, free: u64, is_read_only: bool) {
    let found = FileSystem {
        size_kib: None,
        mount_point: "/".into(),
        device: 1,
        free_kib: Some(free),
        reserved_kib: 0,
        lacks_inodes: false,
        is_read_only,
    };
    bed.host(host).readiness.file_systems.insert(path.into(), found);
}

#[test]
fn only_the_disks_that_a_step_writes_to_count() {
    for (free, is_read_only, words) in [(0, false, "is full"), (999, true, "read-only")] {
        let mut bed = Bed::restart();
        disk(&mut bed, 3, FILE, free, is_read_only);
        disk(&mut bed, 3, "/etc/systemd/system", free, is_read_only);
        assert_eq!(bed.findings(), "");
        bed.ask_of_third("ETCD_MAX_WALS", "9");
        bed.assert_finds(words);
        disk(&mut bed, 3, FILE, 999, false);
        assert_eq!(bed.findings(), "");
    }
}

#[test]
fn a_wipe_makes_room_only_on_its_own_disk() {
    let mut bed = Bed::replacement_in_place();
    disk(&mut bed, 3, FILE, 0, false);
    bed.assert_finds("is full");
    disk(&mut bed, 3, "/data/m3", 0, false);
    assert_eq!(bed.findings(), "");
}

#[test]
fn a_member_with_a_broken_disk_can_leave() {
    let mut bed = Bed::replacement();
    disk(&mut bed, 3, "/etc/systemd/system", 0, true);
    assert_eq!(bed.codes(), "W0512");
}

#[test]
fn a_member_joins_on_the_disk_of_the_next_boot() {
    for (is_mounted, at_boot, code) in [
        (false, MountAtBoot::Mounts, Some("E0563")),
        (true, MountAtBoot::Other, Some("E0563")),
        (true, MountAtBoot::Manual, Some("W0563")),
        (false, MountAtBoot::Missing, Some("W0563")),
        (true, MountAtBoot::WrongType, Some("W0563")),
        (true, MountAtBoot::ReadOnly, Some("W0563")),
        (true, MountAtBoot::Mounts, None),
    ] {
        let mut bed = Bed::replacement();
        let [point, file, source] = ["/data", "/etc/fstab", "/dev/sdb"].map(str::to_owned);
        bed.host(4).boot.mounts.push(ListedMount { point, file, source, is_mounted, at_boot });
        assert_eq!(bed.review().findings.first().map(|finding| &*finding.code), code);
    }
}

#[test]
fn an_unmounted_disk_is_no_reason_to_replace_its_member() {
    let mut bed = Bed::restart();
    bed.kill(3);
    bed.live.members[2].endpoint = None;
    let [point, file, source] = ["/data", "/etc/fstab", "/dev/sdb"].map(str::to_owned);
    let host = bed.host(3);
    (host.data.state, host.data.owner) = (DataState::Empty, None);
    let at_boot = MountAtBoot::Mounts;
    host.boot.mounts.push(ListedMount { point, file, source, is_mounted: false, at_boot });

    bed.assert_finds("the disk of m3 is not mounted");
    bed.assert_finds("`sudo mount /data`");
    bed.assert_lacks("--replace");
}

#[test]
fn a_unit_that_waits_only_for_another_disk_has_a_warning() {
    for (awaited, is_told) in [("/var/lib/etcd", true), ("/data", false), ("/data/m4", false)] {
        let mut bed = Bed::replacement();
        bed.unit(4).sandbox.awaited_paths = vec![awaited.to_owned()];
        assert_eq!(bed.findings().contains("does not wait for the disk of `/data/m4`"), is_told);
    }
}
