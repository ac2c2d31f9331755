//! The compression and archive formats of backups. A format is detected by content, not by file name.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use flate2::read::MultiGzDecoder;
use rustix::fs::fstatvfs;
use zip::ZipArchive;

use super::bbolt::BoltDatabase;
use super::first_bytes;
use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};

/// A compression or archive format that a backup may be packed with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub(super) enum ArchiveFormat {
    Gzip,
    Zip,
    Tar,
    Xz,
    Zstd,
    Bzip2,
}

/// The reason why a backup could not be unpacked.
#[derive(Debug)]
pub(super) enum UnpackError {
    /// The file is unreadable, damaged, encrypted, or compressed by a method that is not built in.
    Read(io::Error),
    Write(io::Error),
    /// The format is recognized, but etcdplan cannot unpack it.
    Unsupported,
    /// The archive has no database, several databases, or a database with its WAL.
    NotOneBackup(ArchiveFormat, ArchiveListing),
    NoDatabase,
    /// The limit that the contents exceed.
    TooLarge(&'static str),
}

/// The files that were read from an archive so far.
#[derive(Debug, Default)]
pub(super) struct ArchiveListing {
    names: Vec<String>,
    /// The number of databases found in the archive, not counting those of v2 backups, which have no v3 keys.
    databases: usize,
    has_v2_copy: bool,
    /// The size of the files besides the backup.
    other_bytes: u64,
}

/// The name of the backup in kubespray's backup directories. Before etcd 3.6, `member/` beside it is a v2 copy without
/// v3 keys.
pub(crate) const KUBESPRAY_SNAPSHOT: &str = "snapshot.db";

/// How many bytes of a packed file are read to recognize it. The database of a v2 backup fits into that.
const START: u64 = 1 << 20;

/// How many bytes are needed to detect a format: one tar header.
const HEAD: u64 = 512;

/// How much longer than its meta pages declare a database file may be. bbolt grows a file 16 MiB ahead.
const MOST_SPARE_BYTES: u64 = 256 << 20;

/// How much an archive may hold besides the backup.
const MOST_OTHER_BYTES: u64 = 4 << 30;
const MOST_FILES: usize = 100_000;

impl ArchiveFormat {
    /// Detects the format from the first bytes. Returns `None` for a plain database or an unknown format.
    pub(super) fn detect(content: impl Read) -> io::Result<Option<Self>> {
        Ok(Self::from_head(&first_bytes(content, HEAD)?))
    }

    fn from_head(head: &[u8]) -> Option<Self> {
        match head {
            _ if BoltDatabase::begins(head) => None,
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..] => Some(Self::Zip),
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some(Self::Xz),
            // pzstd begins with a frame that readers skip.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50, 0x2a, 0x4d, 0x18, ..] => Some(Self::Zstd),
            [b'B', b'Z', b'h', ..] => Some(Self::Bzip2),
            _ => (head.get(257..262) == Some(b"ustar")).then_some(Self::Tar),
        }
    }

    pub(super) fn is_built_in(self) -> bool {
        matches!(self, Self::Gzip | Self::Zip | Self::Tar)
    }

    /// Extracts the only database in `file` to `out`.
    pub(super) fn unpack(self, file: File, out: &mut File) -> Result<(), UnpackError> {
        match self {
            Self::Gzip => gunzip(file, out),
            Self::Zip => unzip(file, out),
            Self::Tar => untar(file, out),
            Self::Xz | Self::Zstd | Self::Bzip2 => Err(UnpackError::Unsupported),
        }
    }

    /// Returns a hint with the command that unpacks the file at `path`.
    pub(super) fn help(self, path: &Path) -> String {
        let path = path.to_string_lossy();
        let path = shell_words::quote(&path);
        let command = match self {
            Self::Zip => format!("unzip {path}"),
            Self::Tar => format!("tar -xf {path}"),
            Self::Gzip | Self::Xz | Self::Zstd | Self::Bzip2 => {
                format!("{self} -dc < {path} > backup.db")
            }
        };
        format!("unpack it first: `{command}`")
    }

    /// Returns the format whose command unpacks the file in one step. For tar inside gzip that is tar, which
    /// decompresses by itself.
    pub(super) fn innermost(self, file: File) -> Self {
        let inner = || Self::detect(MultiGzDecoder::new(file)).ok().flatten();
        if self == Self::Gzip && inner() == Some(Self::Tar) { Self::Tar } else { self }
    }
}

impl UnpackError {
    /// Converts this error into a finding about the file at `path`.
    pub(super) fn finding(self, path: &Path, format: ArchiveFormat) -> Finding {
        let place = path.display();
        match self {
            Self::Read(error) => Code::BackupTruncatedOrChanged
                .refusal(format!("`{place}` cannot be unpacked as {format}"))
                .detail(error)
                .help(format.help(path))
                .help("take another backup, or copy this one again"),
            Self::Write(error) => Code::CannotWriteFile
                .error(format!("cannot write the unpacked contents of `{place}`: {error}"))
                .detail("tried the archive's directory and the journal directory")
                .help(format.help(path)),
            Self::Unsupported => Code::BackupNeedsUnpacking
                .refusal(format!("`{place}` is packed with {format}"))
                .help(format.help(path)),
            Self::NotOneBackup(format, listing) => not_one_backup(path, format, &listing),
            Self::TooLarge(limit) => Code::BackupNeedsUnpacking
                .refusal(format!("`{place}` holds more than a backup"))
                .detail(limit)
                .help(format.help(path)),
            Self::NoDatabase => Code::NotABackup
                .refusal(format!("`{place}` is not an etcd backup"))
                .detail(format!(
                    "it is packed with {format}, and does not contain an etcd database"
                ))
                .help(format.help(path)),
        }
    }
}

fn not_one_backup(path: &Path, format: ArchiveFormat, listing: &ArchiveListing) -> Finding {
    const SHOWN: usize = 8;
    let names = &listing.names;
    let message = format!(
        "`{}` is a {format} archive that does not contain exactly one backup",
        path.display()
    );

    let more = names.len().saturating_sub(SHOWN);
    let finding = Code::BackupNeedsUnpacking
        .refusal(message)
        .details(names.iter().take(SHOWN).map(|name| format!("it has `{name}`")))
        .details((more > 0).then(|| format!("and {more} more")))
        .help(format.help(path));

    if listing.has_data_directory() {
        return finding.help("then make a backup of that data: `etcdplan salvage DIR -o FILE`");
    }
    finding
}

fn gunzip(file: File, out: &mut File) -> Result<(), UnpackError> {
    let mut content = MultiGzDecoder::new(file);
    let start = first_bytes(&mut content, START).map_err(UnpackError::Read)?;
    if BoltDatabase::begins(&start) {
        return copy_database(&start, content, out);
    }
    if ArchiveFormat::from_head(&start) != Some(ArchiveFormat::Tar) {
        return Err(UnpackError::NoDatabase);
    }
    untar(start.as_slice().chain(content), out)
}

fn untar(mut content: impl Read, out: &mut File) -> Result<(), UnpackError> {
    let mut listing = ArchiveListing::default();
    for entry in tar::Archive::new(&mut content).entries().map_err(UnpackError::Read)? {
        let entry = entry.map_err(UnpackError::Read)?;
        if !entry.header().entry_type().is_dir() {
            let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
            listing.take(name, entry.size(), entry, out)?;
        }
    }

    // gzip's checksum comes after the end of the archive.
    copy_about(content, 0, &mut io::sink())?;
    listing.end(ArchiveFormat::Tar)
}

fn unzip(file: File, out: &mut File) -> Result<(), UnpackError> {
    let unread = |error| UnpackError::Read(io::Error::other(error));
    let mut archive = ZipArchive::new(file).map_err(unread)?;

    let mut listing = ArchiveListing::default();
    for index in 0..archive.len() {
        let entry = archive.by_index(index).map_err(unread)?;
        if !entry.is_dir() {
            let name = String::from_utf8_lossy(entry.name_raw()).into_owned();
            listing.take(name, entry.size(), entry, out)?;
        }
    }
    listing.end(ArchiveFormat::Zip)
}

impl ArchiveListing {
    /// Records a file, and writes it to `out` if it may be the backup. An archive may contain other files:
    /// RKE adds the state of its cluster.
    fn take(
        &mut self,
        name: String,
        size: u64,
        mut content: impl Read,
        out: &mut File,
    ) -> Result<(), UnpackError> {
        let is_in_data_directory = Path::new(&name).ends_with("member/snap/db");
        self.names.push(name);

        let start = first_bytes(&mut content, START).map_err(UnpackError::Read)?;
        if BoltDatabase::begins(&start) {
            if is_in_data_directory && is_v2_copy(&start).map_err(UnpackError::Write)? {
                self.has_v2_copy = true;
                return Ok(());
            }
            self.databases += 1;
            return if self.databases == 1 { copy_database(&start, content, out) } else { Ok(()) };
        }

        self.other_bytes = self.other_bytes.saturating_add(size);
        if self.other_bytes > MOST_OTHER_BYTES || self.names.len() > MOST_FILES {
            return Err(UnpackError::TooLarge("it has more than 4 GiB or 100,000 other files"));
        }
        Ok(())
    }

    /// Checks that the archive held exactly one backup. The database of a data directory does not count,
    /// because the latest writes are only in its WAL.
    fn end(self, format: ArchiveFormat) -> Result<(), UnpackError> {
        if self.databases == 1 && !self.has_data_directory() {
            return Ok(());
        }
        Err(UnpackError::NotOneBackup(format, self))
    }

    fn has_data_directory(&self) -> bool {
        !self.has_v2_copy && self.names.iter().any(|name| is_log(name))
    }
}

/// Whether these bytes hold a complete database without the bucket for v3 keys.
fn is_v2_copy(start: &[u8]) -> io::Result<bool> {
    let mut file = tempfile::tempfile()?;
    file.write_all(start)?;
    Ok(BoltDatabase::from_file(&file).is_ok_and(|database| !database.has_key_bucket()))
}

fn is_log(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|ending| ending == "wal")
}

/// Copies a database, unless that would fill the disk, which may be etcd's.
fn copy_database(start: &[u8], rest: impl Read, out: &mut File) -> Result<(), UnpackError> {
    let size = BoltDatabase::declared_size(start);
    let disk = fstatvfs(&*out).map_err(|error| UnpackError::Write(error.into()))?;
    if size > disk.f_bavail.saturating_mul(disk.f_frsize) {
        let reason = format!("there is no room for its database of {}", Size(size));
        return Err(UnpackError::Write(io::Error::other(reason)));
    }
    copy_about(start.chain(rest), size, out)
}

/// Copies content of about `size` bytes. Fails once it is [`MOST_SPARE_BYTES`] longer.
fn copy_about(content: impl Read, size: u64, out: &mut impl Write) -> Result<(), UnpackError> {
    let mut content = content.take(size.saturating_add(MOST_SPARE_BYTES + 1));
    copy(&mut content, out)?;
    if content.limit() == 0 {
        return Err(UnpackError::TooLarge("more than 256 MiB follow the end of its database"));
    }
    Ok(())
}

/// Like `io::copy`, but distinguishes a damaged file from a full disk.
fn copy(mut content: impl Read, out: &mut impl Write) -> Result<(), UnpackError> {
    let mut buffer = vec![0; 1 << 18];
    loop {
        match content.read(&mut buffer).map_err(UnpackError::Read)? {
            0 => return Ok(()),
            read => {
                out.write_all(buffer.get(..read).unwrap_or_default())
                    .map_err(UnpackError::Write)?;
            }
        }
    }
}
