//! Keeps a local member's original settings in `originals.json`, next to its per-address directories.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use super::started::running_settings;
use super::{ProcessDriver, folder_name};
use crate::base::finding::{Code, Finding};
use crate::live::drivers::local_settings::LocalSettings;
use crate::model::evidence::originals::OriginalsFile;
use crate::plan::job::Job;

const FILE_NAME: &str = "originals.json";

impl ProcessDriver {
    /// Returns the settings of a job's member, with their originals. If they cannot be read from its process, only the
    /// values that etcdplan recorded writing are known.
    pub(in crate::live::drivers) fn settings(&self, job: &Job) -> LocalSettings {
        let mut folders = self.former_folder(job).into_iter().chain([self.folder_of(job.name())]);
        let bytes = folders.find_map(|folder| fs::read(folder.join(FILE_NAME)).ok());
        let parsed = bytes.map(|bytes| OriginalsFile::parse(&bytes));
        let (is_file_damaged, file) = (parsed == Some(None), parsed.flatten().unwrap_or_default());

        let data = self.host(job).data_dir.unwrap_or_default();
        let current = running_settings(data.as_ref()).unwrap_or_else(|| file.written());
        LocalSettings { current, file, is_file_damaged }
    }

    pub(in crate::live) fn forget_obsolete_originals(&self, job: &Job) -> Result<(), Finding> {
        let local = self.settings(job);
        let host = local.redacted();
        self.store_originals(job, &local.file.without_obsolete(&job.managed, &host))
    }

    /// Writes the member's originals file, and deletes the one under its former name.
    pub(super) fn store_originals(&self, job: &Job, file: &OriginalsFile) -> Result<(), Finding> {
        let folder = self.folder_of(job.name());
        let mut stored = store(&folder, file);
        if let Some(former) = self.former_folder(job) {
            stored = stored.and_then(|()| store(&former, &OriginalsFile::default()));
        }

        stored.map_err(|error| {
            let path = folder.join(FILE_NAME);
            Code::CannotWriteFile.error(format!("cannot write `{}`: {error}", path.display()))
        })
    }

    fn folder_of(&self, member: &str) -> PathBuf {
        self.root.join(folder_name(member))
    }

    /// Returns the directory for the member's former name, if the job renames the member.
    fn former_folder(&self, job: &Job) -> Option<PathBuf> {
        let previous = self.folders(job).previous?;
        let folder = previous.parent()?;
        (folder != self.folder_of(job.name())).then(|| folder.to_owned())
    }
}

/// Durably replaces the originals file, or deletes it if there is nothing to keep. Only its owner can read it.
fn store(folder: &Path, file: &OriginalsFile) -> io::Result<()> {
    let (path, text) = (folder.join(FILE_NAME), file.text());
    if fs::read_to_string(&path).ok() == text {
        return Ok(());
    }
    let Some(text) = text else { return fs::remove_file(path) };

    fs::create_dir_all(folder)?;
    let mut new = NamedTempFile::new_in(folder)?;
    new.write_all(text.as_bytes())?;
    new.as_file().sync_all()?;
    new.persist(path)?;
    File::open(folder)?.sync_all()
}
