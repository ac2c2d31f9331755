//! The readers of logs, databases and URLs end without a panic, whatever they are given.
//!
//! The seed is fixed. `tests/fuzz` runs these with other seeds, and those of `src/model/etcd_config/property_tests.rs` too.

use std::fs;

use etcdplan::internal::{Scheme, Url, Urls, read_backup};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;
use prost::Message;

use crate::data::{copy, part};
use crate::shared::data::inspect;

/// Bytes that overwrite others. Lengths, counts and page numbers go wrong at their extremes.
fn damages() -> impl Strategy<Value = Vec<(Index, Vec<u8>)>> {
    let bytes = prop_oneof![
        prop::collection::vec(any::<u8>(), 1..4),
        prop::collection::vec(select(vec![0, 1, 2, 0x7f, 0x80, 0xff]), 1..11),
    ];
    prop::collection::vec((any::<Index>(), bytes), 1..5)
}

fn overwrite(bytes: &mut [u8], at: usize, with: &[u8]) {
    for (old, new) in bytes.iter_mut().skip(at).zip(with) {
        *old = *new;
    }
}

/// A record of a write-ahead log.
#[derive(Message)]
struct Record {
    #[prost(int64, required, tag = "1")]
    kind: i64,
    #[prost(uint32, required, tag = "2")]
    crc: u32,
    #[prost(bytes, tag = "3")]
    data: Vec<u8>,
}

fn records(mut log: &[u8]) -> Vec<Record> {
    let mut records = Vec::new();
    while let Some((frame, rest)) =
        log.split_first_chunk::<8>().filter(|(frame, _)| **frame != [0; 8])
    {
        let length = usize::try_from(u64::from_le_bytes(*frame) << 8 >> 8).unwrap();
        records.push(Record::decode(&rest[..length]).unwrap());
        log = &rest[length.next_multiple_of(8)..];
    }
    records
}

/// A log with right checksums, so that the reader gets to the content.
fn sealed(records: Vec<Record>) -> Vec<u8> {
    let (mut log, mut crc) = (Vec::new(), 0);
    for record in records {
        crc = crc32c::crc32c_append(crc, &record.data);
        let bytes = Record { crc, ..record }.encode_to_vec();
        let mut frame = u64::try_from(bytes.len()).unwrap().to_le_bytes();
        let padding = bytes.len().next_multiple_of(8) - bytes.len();
        frame[7] = if padding > 0 { 0x80 | u8::try_from(padding).unwrap() } else { 0 };
        log.extend([&frame[..], &bytes, &[0; 8][..padding]].concat());
    }
    log
}

#[test]
fn a_log_that_is_sealed_again_reads_the_same() {
    let folder = copy("3.4");
    let (path, before) = (part(folder.path(), "wal"), inspect(folder.path(), None).unwrap());
    fs::write(&path, sealed(records(&fs::read(&path).unwrap()))).unwrap();
    assert_eq!(inspect(folder.path(), None).unwrap(), before);
}

const URL: &str = r"(https?://|HTTP://|unix://|//)?([-a-fz0-9.:@/%\[\] ]|\PC|::|%25|:2380|\[::1\]|10\.0\.0\.1){0,12}";

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 100,
        rng_seed: RngSeed::Fixed(0),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn wal_is_never_committed_past_its_end(
        version in select(vec!["3.4", "3.5", "3.7"]),
        record in any::<Index>(),
        damages in damages(),
    ) {
        let folder = copy(version);
        let path = part(folder.path(), "wal");
        let mut records = records(&fs::read(&path).unwrap());
        let data = &mut record.get_mut(&mut records).data;
        for (at, bytes) in &damages {
            let at = at.index(data.len().max(1));
            overwrite(data, at, bytes);
        }
        fs::write(&path, sealed(records)).unwrap();
        if let Ok(Some(disk)) = inspect(folder.path(), None) {
            prop_assert!(disk.flaw.is_some() || disk.log.committed <= disk.log.end().index);
        }
    }

    #[test]
    fn database_is_read_or_refused(version in select(vec!["3.4", "3.5", "3.7"]), damages in damages()) {
        let folder = copy(version);
        let path = part(folder.path(), "db");
        let mut bytes = fs::read(&path).unwrap();
        // Most of the file is empty. A page has its structure at its start.
        let is_used = |at: &usize| bytes[*at] != 0 || *at % 4096 < 64;
        let used: Vec<_> = (0..bytes.len()).filter(is_used).collect();
        for (at, with) in &damages {
            overwrite(&mut bytes, *at.get(&used), with);
        }
        fs::write(&path, &bytes).unwrap();
        let _ = inspect(folder.path(), None);
        if let Err(finding) = read_backup(&path) {
            prop_assert!(!finding.help.is_empty(), "{finding}");
        }
    }

    #[test]
    fn url_is_refused_or_whole(text in URL) {
        let seen = Url::observed(&text);
        let _ = (seen.canonical_host(), seen.is_wildcard(), seen.with_scheme(Scheme::Https), seen.authority());
        let _ = Urls::observed(std::slice::from_ref(&text)).is_hidden_from(&Urls::observed(&["http://a:1".to_owned()]));
        if let Ok(url) = Url::parse(&text) {
            prop_assert_eq!(url.as_str(), &text);
            prop_assert!(url.scheme().is_some() && !url.host().is_empty() && url.port() > Some(0));
            prop_assert!(url == seen && url.with_scheme(Scheme::Https).is_at(&url));
        }
    }
}
