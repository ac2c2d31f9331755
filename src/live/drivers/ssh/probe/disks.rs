//! Asks a host about the file systems that steps write to.

use std::collections::{BTreeMap, BTreeSet};

use crate::live::drivers::ssh::probe::session::{ProbeAnswer, question};
use crate::model::etcd_config::StoredSettings;
use crate::model::evidence::hosts::{FileSystem, HostFacts, ListedMount};

/// The most space that ext4 reports as free, but withholds even from root.
const WITHHELD_KIB: u64 = 16 << 10;

/// Builds the probe command for the file systems that steps may write to. The plan is not known yet, so it covers every
/// file that a setting could be written to.
pub(super) fn of_written_paths(facts: &HostFacts) -> String {
    let files = facts.stored.iter().flat_map(writable_files);
    let paths = files.chain([&facts.data.path]).chain(&facts.data.wal_dir).map(String::as_str);
    let paths = paths.chain(facts.supervisor.boot_record()).chain(facts.supervisor.work_folders());
    question("file_systems", paths.filter(|path| path.starts_with('/')).collect::<BTreeSet<_>>())
}

/// Returns every file that a setting could be written to.
pub(super) fn writable_files(stored: &StoredSettings) -> impl Iterator<Item = &String> {
    let places = stored.settings.values().map(|setting| &setting.place);
    places.chain(&stored.for_flags).chain([&stored.for_variables]).map(|place| &place.file)
}

pub(super) fn file_systems(answer: &ProbeAnswer) -> BTreeMap<String, FileSystem> {
    let read = |record: &ProbeAnswer| {
        let of_place = |name| {
            let mut all = answer.all(name).filter_map(|line| line.split_once(':'));
            Some(all.find(|(_, place)| record.get("place") == Some(place))?.0)
        };
        let numbers: Vec<u64> =
            of_place("room")?.split(' ').map_while(|word| word.parse().ok()).collect();
        let [block, blocks, free, available, inodes, free_inodes] = numbers[..] else {
            return None;
        };

        // btrfs has no fixed number of inodes.
        let lacks_inodes = inodes > 0 && free_inodes == 0;
        let kib = |count: u64| if lacks_inodes { 0 } else { count.saturating_mul(block) / 1024 };
        let found = FileSystem {
            mount_point: record.get("point")?.to_owned(),
            device: of_place("device")?.parse().ok()?,
            free_kib: (blocks > 0).then(|| kib(available)),
            size_kib: Some(blocks.saturating_mul(block) / 1024),
            reserved_kib: kib(free.saturating_sub(available)).saturating_sub(WITHHELD_KIB),
            lacks_inodes,
            is_read_only: record.get("read-only").is_some(),
        };
        Some((record.get("path")?.to_owned(), found))
    };

    answer.parse("path", read).into_iter().collect()
}

pub(super) fn listed_mount(record: &ProbeAnswer) -> Option<ListedMount> {
    Some(ListedMount {
        point: record.get("point")?.to_owned(),
        file: record.get("file")?.to_owned(),
        source: record.get("source")?.to_owned(),
        is_mounted: record.get("mounted").is_some(),
        at_boot: record.get("next")?.parse().ok()?,
    })
}
