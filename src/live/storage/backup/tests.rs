//! Checks the digest at the end of a backup.

use std::io::Seek as _;

use super::*;

#[test]
fn only_whole_content_is_kept() {
    let is_whole = |bytes: &[u8]| {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(bytes).and_then(|()| file.rewind()).unwrap();
        Digests::read(&file).unwrap().is_at_end
    };
    let database: Vec<u8> = (0..=255).cycle().take(10_000).collect();
    let whole = [database.as_slice(), &Sha256::digest(&database)].concat();
    assert!(is_whole(&whole));
    assert!(!is_whole(&whole[..whole.len() - 1]));
    assert!(!is_whole(&whole[..5000]));
    let mut changed = whole;
    changed[7000] ^= 1;
    assert!(!is_whole(&changed));
    assert!(!is_whole(&[]));
}
