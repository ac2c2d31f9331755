//! The settings of a container that no file describes. Only those in etcd's configuration file can be changed.

use std::collections::BTreeMap;

use crate::model::etcd_config::config_file::ConfigFile;
use crate::model::etcd_config::disk_overlay::DiskOverlay;
use crate::model::etcd_config::program_names::{image_name, is_etcd, is_proxy};
use crate::model::etcd_config::{
    BindMount, FetchedFiles, FileEdit, HostConfigError, MAX_STEPS, SettingLocation, SettingName,
    SettingSyntax, SettingWrite, StoredSetting, StoredSettings, of_process,
};

/// The image, command and variables of an existing container, as its engine stores them.
#[derive(Clone)]
pub(crate) struct ContainerCommand {
    /// A label for the container, used wherever a file name is expected.
    pub owner: String,
    pub image: String,
    /// The program and its arguments.
    pub words: Vec<String>,
    pub environment: BTreeMap<String, String>,
}

impl ContainerCommand {
    /// Whether the container may run an etcd server, judging by its program or image. Proxies and tools do not count.
    pub(crate) fn may_run_etcd(&self) -> bool {
        let image = image_name(&self.image);
        let is_no_server = |word: &String| {
            is_proxy(word)
                || word == "--version"
                || word.contains("etcdctl")
                || word.contains("etcdutl")
        };
        (is_etcd(self.program()) || is_etcd(image)) && !self.words.iter().any(is_no_server)
    }

    pub(crate) fn data_dir(&self) -> Option<String> {
        of_process(&self.words, &self.environment, |_| false).remove(&SettingName::DATA_DIR)
    }

    pub(crate) fn stored(
        &self,
        mounts: &[BindMount],
        files: &FetchedFiles,
    ) -> Result<StoredSettings, HostConfigError> {
        Ok(self.read(mounts, &DiskOverlay::new(files))?.0)
    }

    pub(crate) fn edit(
        &self,
        mounts: &[BindMount],
        files: &FetchedFiles,
        writes: &[SettingWrite],
    ) -> Result<Vec<FileEdit>, HostConfigError> {
        let mut disk = DiskOverlay::new(files);
        for write in writes {
            for step in 0..MAX_STEPS {
                let (stored, config) = self.read(mounts, &disk)?;
                if write.is_done(&stored, step) {
                    break;
                }
                let config = config
                    .filter(|config| config.place == write.place)
                    .ok_or_else(|| write.without_effect())?;
                disk.write(config.edit(write)?, config.file.as_ref())?;
            }
        }

        self.stored(mounts, files)?.verify(&self.read(mounts, &disk)?.0, writes, &[])?;
        Ok(disk.into_edits())
    }

    fn read(
        &self,
        mounts: &[BindMount],
        disk: &DiskOverlay,
    ) -> Result<(StoredSettings, Option<ConfigFile>), HostConfigError> {
        if !is_etcd(self.program()) {
            return Err(HostConfigError::new(
                &self.owner,
                format!("it runs `{}`, not etcd", self.program()),
            ));
        }

        let place = SettingLocation::new(&self.owner, SettingSyntax::Engine);
        let setting = |(key, value)| (key, StoredSetting::new(value, place.clone()));
        let mut values = of_process(&self.words, &self.environment, |_| true);
        values.insert(SettingName::IMAGE, self.image.clone());
        let settings = values.into_iter().map(setting).collect();
        let mut stored =
            StoredSettings { settings, for_flags: vec![place.clone()], for_variables: place };

        let Some(path) = stored.get(&SettingName::CONFIG_FILE) else { return Ok((stored, None)) };
        let outside =
            || HostConfigError::new(&self.owner, "its configuration file is in no volume");
        let config =
            ConfigFile::read(&BindMount::on_host(mounts, path).ok_or_else(outside)?, disk)?;
        config.take_over(&mut stored);
        Ok((stored, Some(config)))
    }

    fn program(&self) -> &str {
        self.words.first().map_or("", String::as_str)
    }
}
