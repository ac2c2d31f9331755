//! A host in memory, for tests.

use std::collections::BTreeMap;

use crate::model::etcd_config::disk_overlay::matches;
use crate::model::etcd_config::systemd::service::UnitEtcdProcess;
use crate::model::etcd_config::{
    FetchedFile, FetchedFiles, FileEdit, HostConfigError, SettingName, SettingWrite,
    StoredSettings, SystemdManager, SystemdService,
};

pub(super) const UNIT: &str = "/etc/systemd/system/etcd.service";
pub(super) const PACKAGED: &str = "/usr/lib/systemd/system/etcd.service";
pub(super) const DROP_IN: &str = "/etc/systemd/system/etcd.service.d/zz-etcdplan.conf";
/// The text of a file that has none.
pub(super) const BINARY: &str = "\x7fELF";

#[derive(Clone, Debug)]
pub(super) struct Host {
    pub texts: BTreeMap<String, String>,
    pub links: BTreeMap<String, String>,
    pub names: Vec<String>,
    pub manager: SystemdManager,
}

impl Host {
    pub(super) fn new(files: &[(&str, &str)]) -> Self {
        let texts = files.iter().map(|&(path, text)| (path.into(), text.into())).collect();
        let environment = [("PATH", "/usr/local/bin:/usr/bin"), ("LANG", "C")];
        let manager = SystemdManager {
            host_name: "h1.example.com".into(),
            machine_id: "0123abcd".into(),
            environment: environment.map(|(name, value)| (name.into(), value.into())).into(),
        };
        Self { texts, links: BTreeMap::new(), names: vec!["etcd.service".into()], manager }
    }

    /// A host whose unit has these lines in its section.
    pub(super) fn with_unit(lines: &str) -> Self {
        Self::new(&[(UNIT, &format!("[Service]\n{lines}\n"))])
    }

    pub(super) fn and(mut self, path: &str, text: &str) -> Self {
        self.texts.insert(path.into(), text.into());
        self
    }

    pub(super) fn link(mut self, path: &str, target: &str) -> Self {
        self.links.insert(path.into(), target.into());
        self
    }

    pub(super) fn named(mut self, names: &[&str]) -> Self {
        self.names = names.iter().map(|&name| name.into()).collect();
        self
    }

    /// Fetches as the probe does. Returns the files and the number of round trips.
    pub(super) fn fetch(&self, read: impl Fn(&FetchedFiles)) -> (FetchedFiles, usize) {
        let mut files = FetchedFiles::default();
        let mut trips = 0;
        loop {
            read(&files);
            let lacking = files.take_lacking();
            if lacking.is_empty() {
                return (files, trips);
            }
            trips += 1;
            for pattern in lacking {
                let paths = self.texts.keys().chain(self.links.keys());
                let found =
                    paths.filter(|path| matches(&pattern, path)).map(|path| self.file(path));
                files.insert(pattern.clone(), found.collect());
            }
        }
    }

    pub(super) fn files(&self) -> FetchedFiles {
        self.fetch(|files| drop(SystemdService::read(&self.names, &self.manager, files))).0
    }

    pub(super) fn service(&self) -> Option<SystemdService> {
        SystemdService::read(&self.names, &self.manager, &self.files())
    }

    pub(super) fn etcd(&self) -> UnitEtcdProcess {
        self.service().unwrap().etcd.unwrap()
    }

    pub(super) fn shown(&self) -> String {
        shown(&self.etcd().stored)
    }

    /// Writes settings, given as `name=m1` or `GOGC=50`, and removes those without `=`. Returns the files.
    pub(super) fn write(&mut self, settings: &[&str]) -> Result<Vec<String>, HostConfigError> {
        self.apply(&writes(&self.etcd().stored, settings))
    }

    pub(super) fn apply(
        &mut self,
        writes: &[SettingWrite],
    ) -> Result<Vec<String>, HostConfigError> {
        let edits = SystemdService::edit(&self.names, &self.manager, &self.files(), writes)?;
        Ok(self.save(edits))
    }

    pub(super) fn save(&mut self, edits: Vec<FileEdit>) -> Vec<String> {
        let paths = edits.iter().map(|edit| edit.path.clone()).collect();
        for FileEdit { path, text } in edits {
            self.texts.insert(self.links.get(&path).cloned().unwrap_or(path), text);
        }
        paths
    }

    fn file(&self, path: &str) -> FetchedFile {
        let real_path = self.links.get(path).map_or(path, String::as_str).to_owned();
        let text = self.texts.get(&real_path).cloned().unwrap_or_default();
        FetchedFile {
            path: path.into(),
            real_path,
            text: (text != BINARY).then_some(text),
            times: <_>::default(),
        }
    }
}

/// A flag's name in lower case, or any other key as it is.
pub(super) fn key(name: &str) -> SettingName {
    let is_flag = name == name.to_lowercase() && name != SettingName::IMAGE.as_str();
    if is_flag { SettingName::from_flag(name) } else { SettingName::from_variable(name) }
}

pub(super) fn writes(stored: &StoredSettings, settings: &[&str]) -> Vec<SettingWrite> {
    let write = |setting: &&str| {
        let (name, value) = setting.split_once('=').map_or((*setting, None), |(n, v)| (n, Some(v)));
        let place = stored.place_of(&key(name), None).clone();
        SettingWrite { key: key(name), value: value.map(str::to_owned), place }
    };
    settings.iter().map(write).collect()
}

/// The settings as `name=m1 | GOGC=50`.
pub(super) fn shown(stored: &StoredSettings) -> String {
    let show = |(key, value): (SettingName, _)| {
        format!("{}={value}", key.flag().unwrap_or(key.to_string()))
    };
    stored.values().into_iter().map(show).collect::<Vec<_>>().join(" | ")
}
