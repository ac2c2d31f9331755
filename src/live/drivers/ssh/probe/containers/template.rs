//! The compose file that a new host inherits from a peer.

use super::StandaloneInstallation;
use crate::model::etcd_config::{ComposeProject, FetchedFile, FetchedFiles};
use crate::model::evidence::hosts::ComposeServiceRef;
use crate::plan::start_settings::HostRenaming;

/// The compose fields that are never renamed, because a peer's name or address in them means that peer on every host.
const ABOUT_OTHERS: [&str; 4] = ["dns", "dns_search", "extra_hosts", "image"];

/// A single-file compose project that contains only a peer's etcd service. It may hold secrets.
#[derive(Clone)]
pub(in crate::live::drivers::ssh) struct ComposeTemplate {
    pub(super) compose: ComposeServiceRef,
    text: String,
}

impl ComposeTemplate {
    pub(in crate::live::drivers::ssh::probe) fn of(
        peer: &StandaloneInstallation,
        files: &FetchedFiles,
    ) -> Option<Self> {
        let ComposeServiceRef { project, service } = peer.compose()?;
        let one_file = ComposeProject {
            files: vec![project.files.first()?.clone()],
            env_files: Vec::new(),
            ..project.clone()
        };
        let compose = ComposeServiceRef { project: one_file, service: service.clone() };
        Some(Self { compose, text: project.template(service, files).ok()? })
    }

    /// Adapts the template to another host by replacing the peer's name and addresses. Text that one of the `others`
    /// has too is not specific to this peer, and is kept.
    pub(in crate::live::drivers::ssh::probe) fn renamed(
        &self,
        renaming: &HostRenaming,
        others: &[&Self],
    ) -> Self {
        let own =
            |text: &str, is_shared| if is_shared { text.to_owned() } else { renaming.apply(text) };
        let mut field = "";
        let lines = self.text.split_inclusive('\n').map(|line| {
            // The fields of the service have an indent of four.
            if !line.starts_with("     ") && !line.starts_with("    -") {
                field = line.trim_start().split(':').next().unwrap_or_default();
            }
            let has_line =
                |other: &&Self| other.text.split_inclusive('\n').any(|theirs| theirs == line);
            own(line, ABOUT_OTHERS.contains(&field) || others.iter().any(has_line))
        });

        let ComposeProject { name, directory, files, .. } = &self.compose.project;
        let is_shared = others.iter().any(|other| other.compose.project == self.compose.project);
        let project = ComposeProject {
            name: own(name, is_shared),
            directory: own(directory, is_shared),
            files: files.iter().map(|file| own(file, is_shared)).collect(),
            env_files: Vec::new(),
        };

        let service = &self.compose.service;
        let service = own(service, others.iter().any(|other| other.compose.service == *service));
        Self { compose: ComposeServiceRef { project, service }, text: lines.collect() }
    }

    /// Adds the template to `files` as if it were on the host, unless the host has its own compose file in that
    /// directory.
    pub(in crate::live::drivers::ssh::probe) fn stand_in(&self, files: &mut FetchedFiles) {
        let Some(path) = self.compose.project.files.first() else { return };
        if files.get(path).is_none()
            && ComposeProject::in_directory(&self.compose.project.directory, files).is_none()
        {
            files.assume(FetchedFile {
                path: path.clone(),
                real_path: path.clone(),
                text: Some(self.text.clone()),
                times: <_>::default(),
            });
        }
    }
}
