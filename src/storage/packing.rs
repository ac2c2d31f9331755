//! The compressed files and archives that backups are kept in. They are told by content, not by name.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use flate2::read::MultiGzDecoder;
use zip::ZipArchive;

use super::database::Database;
use crate::base::finding::Finding;

/// A format that is not a plain database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub(super) enum Packing {
    Gzip,
    Zip,
    Tar,
    Xz,
    Zstd,
    Bzip2,
}

/// Why nothing was unpacked.
#[derive(Debug)]
pub(super) enum Failure {
    /// The file is damaged, encrypted, or compressed by a method that is not built in.
    Read(io::Error),
    Write(io::Error),
    /// The format is not built in.
    Unsupported(Packing),
    /// The files of an archive that has no database, or several, or one with its log.
    NotOneBackup(Packing, Vec<String>),
    NoDatabase,
}

/// What an archive has held so far.
#[derive(Default)]
struct Listing {
    names: Vec<String>,
    databases: usize,
}

/// How much of a file tells its format: one header of tar.
const HEAD: u64 = 512;

impl Packing {
    /// `None`: a database, or something unknown.
    pub(super) fn detect(content: impl Read) -> io::Result<Option<Self>> {
        Ok(Self::from_head(&head(content)?))
    }

    fn from_head(head: &[u8]) -> Option<Self> {
        match head {
            _ if Database::begins(head) => None,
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
        matches!(self, Self::Gzip | Self::Zip)
    }

    /// Writes the one database that the file holds.
    pub(super) fn unpack(self, file: File, out: &mut impl Write) -> Result<(), Failure> {
        match self {
            Self::Gzip => gunzip(file, out),
            Self::Zip => unzip(file, out),
            Self::Tar | Self::Xz | Self::Zstd | Self::Bzip2 => Err(Failure::Unsupported(self)),
        }
    }

    /// The command that unpacks such a file.
    pub(super) fn command(self, path: &Path) -> String {
        let path = path.to_string_lossy();
        let path = shell_words::quote(&path);
        match self {
            Self::Zip => format!("unzip {path}"),
            Self::Tar => format!("tar -xf {path}"),
            Self::Gzip | Self::Xz | Self::Zstd | Self::Bzip2 => {
                format!("{self} -dc < {path} > backup.db")
            }
        }
    }

    /// The format that unpacks the file in one command: tar takes gzip off by itself.
    pub(super) fn innermost(self, file: File) -> Self {
        let inner = || Self::detect(MultiGzDecoder::new(file)).ok().flatten();
        if self == Self::Gzip && inner() == Some(Self::Tar) { Self::Tar } else { self }
    }
}

impl Failure {
    /// What people are told about the file at `path`.
    pub(super) fn finding(self, path: &Path, packing: Packing) -> Finding {
        let place = path.display();
        match self {
            Self::Read(error) => {
                Finding::refusal("E0475", format!("`{place}` cannot be unpacked as {packing}"))
                    .detail(error)
                    .help(format!("unpack it first: `{}`", packing.command(path)))
                    .help("take another backup, or copy this one again")
            }
            Self::Write(error) => {
                Finding::error("E0003", format!("cannot write what `{place}` holds: {error}"))
                    .detail("neither beside it nor in the folder of the journals")
                    .help(format!("unpack it first: `{}`", packing.command(path)))
            }
            Self::Unsupported(packing) => {
                Finding::refusal("E0493", format!("`{place}` is packed with {packing}"))
                    .help(format!("unpack it first: `{}`", packing.command(path)))
            }
            Self::NotOneBackup(packing, names) => not_one_backup(path, packing, &names),
            Self::NoDatabase => {
                Finding::refusal("E0479", format!("`{place}` is not a backup of etcd"))
                    .detail(format!(
                        "it is packed with {packing}, and what it holds is no database"
                    ))
                    .help(format!("unpack it first: `{}`", packing.command(path)))
            }
        }
    }
}

fn not_one_backup(path: &Path, packing: Packing, names: &[String]) -> Finding {
    const SHOWN: usize = 8;
    let message = format!("`{}` is a {packing} archive, and not of one backup", path.display());
    let more = names.len().saturating_sub(SHOWN);
    let finding = Finding::refusal("E0493", message)
        .details(names.iter().take(SHOWN).map(|name| format!("it has `{name}`")))
        .details((more > 0).then(|| format!("and {more} more")))
        .help(format!("unpack it first: `{}`", packing.command(path)));
    if names.iter().any(|name| is_log(name)) {
        return finding.help("then make a backup of that data: `etcdplan salvage DIR -o FILE`");
    }
    finding
}

fn gunzip(file: File, out: &mut impl Write) -> Result<(), Failure> {
    let mut content = MultiGzDecoder::new(file);
    let head = head(&mut content).map_err(Failure::Read)?;
    let mut content = head.as_slice().chain(content);
    if Database::begins(&head) {
        return copy(content, out);
    }
    if Packing::from_head(&head) != Some(Packing::Tar) {
        return Err(Failure::NoDatabase);
    }
    let mut listing = Listing::default();
    for entry in tar::Archive::new(&mut content).entries().map_err(Failure::Read)? {
        let entry = entry.map_err(Failure::Read)?;
        if !entry.header().entry_type().is_dir() {
            let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
            listing.take(name, entry, out)?;
        }
    }
    // gzip's checksum comes after the end of the archive.
    copy(content, &mut io::sink())?;
    listing.end(Packing::Tar)
}

fn unzip(file: File, out: &mut impl Write) -> Result<(), Failure> {
    let unread = |error| Failure::Read(io::Error::other(error));
    let mut archive = ZipArchive::new(file).map_err(unread)?;
    let mut listing = Listing::default();
    for index in 0..archive.len() {
        let entry = archive.by_index(index).map_err(unread)?;
        if !entry.is_dir() {
            listing.take(entry.name().to_owned(), entry, out)?;
        }
    }
    listing.end(Packing::Zip)
}

impl Listing {
    /// Writes the first database. Other files may lie beside it: RKE adds the state of its cluster.
    fn take(
        &mut self,
        name: String,
        mut content: impl Read,
        out: &mut impl Write,
    ) -> Result<(), Failure> {
        self.names.push(name);
        let head = head(&mut content).map_err(Failure::Read)?;
        if !Database::begins(&head) {
            return Ok(());
        }
        self.databases += 1;
        if self.databases == 1 { copy(head.as_slice().chain(content), out) } else { Ok(()) }
    }

    /// The database of a data directory is no backup: the last writes are only in its log.
    fn end(self, packing: Packing) -> Result<(), Failure> {
        if self.databases == 1 && !self.names.iter().any(|name| is_log(name)) {
            return Ok(());
        }
        Err(Failure::NotOneBackup(packing, self.names))
    }
}

fn is_log(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|ending| ending == "wal")
}

fn head(content: impl Read) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    content.take(HEAD).read_to_end(&mut head)?;
    Ok(head)
}

/// Unlike `io::copy`, tells a damaged file from a full disk.
fn copy(mut content: impl Read, out: &mut impl Write) -> Result<(), Failure> {
    let mut buffer = vec![0; 1 << 18];
    loop {
        match content.read(&mut buffer).map_err(Failure::Read)? {
            0 => return Ok(()),
            read => {
                out.write_all(buffer.get(..read).unwrap_or_default()).map_err(Failure::Write)?;
            }
        }
    }
}
