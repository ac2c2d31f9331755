use super::*;

/// Files as `NAME BLOCKS`, with a letter for the digest of each block. `0` is a block of zeros.
fn contents(files: &[&str]) -> DirectoryDigests {
    let mut contents = DirectoryDigests::default();
    contents.list(&listing(files, 100), DirectoryWriter::Etcd);
    let lines = files.iter().enumerate().map(|(number, file)| {
        let digests =
            file.split_once(' ').unwrap().1.bytes().map(|digest| format!("{digest:x} aa"));
        format!("batch {number} {}", digests.collect::<Vec<_>>().join(" "))
    });
    let lines: Vec<_> = lines.chain(["zero 30  -".to_owned()]).collect();
    contents.add_digests(&contents.unknown(), &lines);
    contents
}

/// All files have last changed at second 10.
fn listing(files: &[&str], now: u64) -> Vec<String> {
    let lines = files.iter().map(|file| {
        let (name, blocks) = file.split_once(' ').unwrap();
        format!("file {} 10.5 {name}", blocks.chars().map(|_| BLOCK).sum::<u64>())
    });
    lines.chain([format!("time {now}")]).collect()
}

fn blocks(batches: &[BlockBatch]) -> Vec<(&str, u64)> {
    batches.iter().flat_map(|batch| batch.blocks().map(|number| (&*batch.name, number))).collect()
}

#[test]
fn only_blocks_that_differ_are_sent_and_all_that_change_are_read_back() {
    let data = contents(&["db aXY0ef", "new w00"]);
    let mut copy = contents(&["db abcde", "purged p"]);
    let delta = data.delta(&copy);
    assert_eq!(delta.removed, ["purged"]);
    assert_eq!(blocks(&delta.batches), [("db", 1), ("db", 2), ("db", 3), ("db", 5), ("new", 0)]);
    assert_eq!(delta.batches[0].to_string(), "32768:98304,163840:32768 db");
    copy.forget(&delta);
    let read = [("db", 1), ("db", 2), ("db", 3), ("db", 5), ("new", 0), ("new", 1), ("new", 2)];
    assert_eq!(blocks(&copy.unknown()), read);
}

#[test]
fn a_file_is_read_again_if_a_write_could_have_kept_its_time() {
    let files = ["db ab"];
    let mut data = contents(&files);
    data.list(&listing(&files, 11), DirectoryWriter::Etcd);
    assert_eq!(data.unknown(), []);
    data.list(&listing(&files, 100), DirectoryWriter::Etcd);
    assert_eq!(blocks(&data.unknown()), [("db", 0), ("db", 1)]);
    // One of the two blocks could not be read.
    data.add_digests(&data.unknown(), &["batch 0 61 aa".to_owned()]);
    assert_eq!(blocks(&data.unknown()), [("db", 0), ("db", 1)]);
}

#[test]
fn a_copy_is_equal_only_if_every_block_is_known_to_be() {
    let data = contents(&["db ab"]);
    assert_eq!(data.first_difference(&contents(&["db ab"])), None);
    for copy in [&["db aX"][..], &["db a"], &["db ab", "more m"], &[]] {
        assert!(data.first_difference(&contents(copy)).is_some(), "{copy:?}");
    }
    let mut unread = DirectoryDigests::default();
    unread.list(&listing(&["db ab"], 100), DirectoryWriter::Etcd);
    assert_eq!(unread.first_difference(&unread), Some("db"));
}
