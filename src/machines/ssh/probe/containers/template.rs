//! The compose file that a new host inherits from a peer.

use super::StandaloneInstallation;
use crate::config::{ComposeProject, File, Files};
use crate::evidence::hosts::Compose;
use crate::plan::host_settings::Renaming;

/// A project of one file, with only the peer's service. It may hold secrets.
#[derive(Clone)]
pub(in crate::machines::ssh) struct ComposeTemplate {
    pub(super) project: ComposeProject,
    text: String,
}

impl ComposeTemplate {
    pub(in crate::machines::ssh::probe) fn of(
        peer: &StandaloneInstallation,
        files: &Files,
    ) -> Option<Self> {
        let Compose { project, service } = peer.compose()?;
        let one_file = ComposeProject {
            files: vec![project.files.first()?.clone()],
            env_files: Vec::new(),
            ..project.clone()
        };
        Some(Self { project: one_file, text: project.template(service, files).ok()? })
    }

    /// The same for another host.
    pub(in crate::machines::ssh::probe) fn renamed(&self, renaming: &Renaming) -> Self {
        let ComposeProject { name, directory, files, .. } = &self.project;
        let line = |line: &str| {
            if line.trim_start().starts_with("image:") {
                line.to_owned()
            } else {
                renaming.apply(line)
            }
        };
        let project = ComposeProject {
            name: renaming.apply(name),
            directory: renaming.apply(directory),
            files: files.iter().map(|file| renaming.apply(file)).collect(),
            env_files: Vec::new(),
        };
        Self { project, text: self.text.split_inclusive('\n').map(line).collect() }
    }

    /// Lets readers see the file as if it were there, unless the host has a compose file of its own in that place.
    pub(in crate::machines::ssh::probe) fn stand_in(&self, files: &mut Files) {
        let Some(path) = self.project.files.first() else { return };
        if files.get(path).is_none()
            && ComposeProject::in_directory(&self.project.directory, files).is_none()
        {
            files.assume(File {
                path: path.clone(),
                real_path: path.clone(),
                text: Some(self.text.clone()),
                modified: 0,
            });
        }
    }
}
