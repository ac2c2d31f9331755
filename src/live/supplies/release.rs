//! Finds a release archive of etcd, verifies it against `SHA256SUMS`, and unpacks its programs.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use flate2::read::GzDecoder;

use crate::base::finding::{Code, Finding};
use crate::base::input::{Input, decode};
use crate::base::local_path::local_path;
use crate::base::state_folder::cache_folder;
use crate::base::text::sha256;
use crate::base::version::Version;
use crate::live::supplies::download::download;
use crate::live::supplies::read_file;
use crate::model::topology::Install;
use crate::plan::provisioning::PROGRAMS;

const DIGESTS: &str = "SHA256SUMS";

/// One version of etcd for one CPU.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Release {
    pub version: Version,
    pub architecture: String,
}

/// Those of the [`PROGRAMS`] that a release has, by name. It always has `etcd`.
pub(crate) type Programs = BTreeMap<&'static str, FileContent>;

/// The bytes of a file, with their digest.
pub(crate) struct FileContent {
    pub bytes: Vec<u8>,
    pub sha256: String,
}

impl From<Vec<u8>> for FileContent {
    fn from(bytes: Vec<u8>) -> Self {
        Self { sha256: sha256(&bytes), bytes }
    }
}

impl Release {
    /// `folder` is the directory of the topology file. This blocks.
    pub(super) fn programs(&self, install: &Install, folder: &Path) -> Result<Programs, Finding> {
        let from = install.from.trim_end_matches('/');
        let archive = if install.is_url() {
            self.cached_or_downloaded(from)
        } else {
            self.in_folder(&local_path(folder, &install.from))
        };
        let programs = archive.and_then(|archive| self.unpack(&archive));

        let remedy = if install.is_url() {
            "check `install.from` and `cluster.version`; a proxy is taken from HTTPS_PROXY"
                .to_owned()
        } else {
            format!("put `{}` and its line of `{DIGESTS}` into that directory", self.archive())
        };
        let message =
            format!("cannot get etcd {} for {} from `{from}`", self.version, self.architecture);
        programs.map_err(|why| Code::ReleaseUnavailable.refusal(message).detail(why).help(remedy))
    }

    fn name(&self) -> String {
        format!("etcd-v{}-linux-{}", self.version, self.architecture)
    }

    fn archive(&self) -> String {
        format!("{}.tar.gz", self.name())
    }

    /// A directory may also be a copy of a mirror, with a subdirectory for each version.
    fn in_folder(&self, folder: &Path) -> Result<Vec<u8>, String> {
        let of_version = folder.join(format!("v{}", self.version));
        let folder = if of_version.join(self.archive()).is_file() { &of_version } else { folder };
        let read = |name: &str| {
            read_file(&folder.join(name), Input::Release)
                .map_err(|error| format!("cannot read `{name}`: {error}"))
        };
        let archive = read(&self.archive())?;
        self.verify(&archive, &read(DIGESTS)?).map(|()| archive)
    }

    /// The cache has the layout of a directory of archives, and is verified like one.
    fn cached_or_downloaded(&self, from: &str) -> Result<Vec<u8>, String> {
        let url = format!("{from}/v{}", self.version);
        let cache = cache_folder().map(|cache| cache.join("releases").join(sha256(url.as_bytes())));
        if let Some(archive) = cache.as_ref().and_then(|cache| self.in_folder(cache).ok()) {
            return Ok(archive);
        }

        let digests = download(&url, DIGESTS)?;
        let archive = download(&url, &self.archive())?;
        self.verify(&archive, &digests)?;
        // Without a cache, the next command only downloads the archive again.
        let _ =
            cache.map(|cache| store(&cache, [(&self.archive(), &archive), (DIGESTS, &digests)]));
        Ok(archive)
    }

    fn verify(&self, archive: &[u8], digests: &[u8]) -> Result<(), String> {
        let (name, digests) = (self.archive(), decode(digests).text);
        let lines = digests.lines().filter_map(|line| line.trim().split_once(char::is_whitespace));
        // `sha256sum` may add a `*`, and repeats the path that it was given.
        let mut own = lines
            .filter(|(_, file)| file.rsplit(['/', '*', ' ', '\t']).next() == Some(&name))
            .peekable();
        own.peek().ok_or_else(|| format!("`{DIGESTS}` has no line for `{name}`"))?;

        let found = sha256(archive);
        if own.any(|(listed, _)| listed.eq_ignore_ascii_case(&found)) {
            return Ok(());
        }
        Err(format!("`{name}` does not have the digest that `{DIGESTS}` lists"))
    }

    fn unpack(&self, archive: &[u8]) -> Result<Programs, String> {
        let read = || -> io::Result<Programs> {
            let (mut programs, mut files) =
                (Programs::new(), tar::Archive::new(GzDecoder::new(archive)));
            for file in files.entries()? {
                let file = file?;
                let path = PathBuf::from(file.path()?);
                let name = PROGRAMS
                    .into_iter()
                    .find(|name| path.ends_with(Path::new(&self.name()).join(name)));
                if let Some(name) = name.filter(|_| file.size() > 0) {
                    programs.insert(name, Input::Release.read(file)?.into());
                }
            }
            Ok(programs)
        };

        let programs =
            read().map_err(|error| format!("cannot unpack `{}`: {error}", self.archive()))?;
        if programs.contains_key("etcd") {
            Ok(programs)
        } else {
            Err(format!("`{}` has no `{}/etcd`", self.archive(), self.name()))
        }
    }
}

/// Each file appears at once, because another command may be reading the cache.
fn store(cache: &Path, files: [(&str, &[u8]); 2]) -> io::Result<()> {
    fs::create_dir_all(cache)?;
    for (name, bytes) in files {
        let mut new = tempfile::NamedTempFile::new_in(cache)?;
        new.write_all(bytes)?;
        new.persist(cache.join(name))?;
    }
    Ok(())
}
