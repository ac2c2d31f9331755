//! Reads a file into memory, up to a limit. A pull request may name any path.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

pub(super) fn read_file(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    read_whole(File::open(path)?, limit)
}

pub(super) fn read_whole(source: impl Read, limit: u64) -> io::Result<Vec<u8>> {
    let (mut bytes, mut source) = (Vec::new(), source.take(limit + 1));
    source.read_to_end(&mut bytes)?;
    if source.limit() == 0 {
        return Err(io::Error::other(format!("it is larger than {} MiB", limit >> 20)));
    }
    Ok(bytes)
}
