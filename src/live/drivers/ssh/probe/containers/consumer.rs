//! Validates a member's compose or Quadlet files with the host's own compose or podman.

use base64::prelude::{BASE64_STANDARD, Engine as _};

use crate::live::drivers::script::FileWrite;
use crate::live::drivers::ssh::probe::containers::engines::RawContainer;
use crate::live::drivers::ssh::probe::containers::{
    ContainerSettingsSource, StandaloneInstallation,
};
use crate::live::drivers::ssh::probe::installation::Installation;
use crate::live::drivers::ssh::probe::session::{ProbeAnswer, question};
use crate::model::etcd_config::{
    ContainerRuntimeOptions, ContainerSpec, HostConfigError, SettingName,
};
use crate::model::evidence::hosts::{ContainerRecreation, HostFacts};

impl Installation {
    /// Builds the probe command that validates the member's compose or Quadlet files with the host's own compose or
    /// podman. `edited` holds the files that a start would write.
    pub(in crate::live::drivers::ssh::probe) fn consumer_question(
        &self,
        edited: &[FileWrite],
    ) -> Option<String> {
        match self {
            Self::Container(own) if own.contained.facts.is_engine_up => {
                own.compose_question(edited)
            }
            Self::Unit { service: Some(service), .. } => {
                Some(question("quadlet_check", [service.quadlet.as_deref()?, self.name()]))
            }
            _ => None,
        }
    }

    /// Adds the result of the validation by compose or podman to the facts.
    pub(in crate::live::drivers::ssh::probe) fn add_consumer_answer(
        &self,
        facts: &mut HostFacts,
        answer: &ProbeAnswer,
    ) {
        let fault = |token, why: &str| {
            answer
                .get(token)
                .map(|file| HostConfigError { file: file.to_owned(), why: why.to_owned() })
        };

        facts.faults.extend(fault(
            "no-unit",
            "podman makes no unit of it; `podman-system-generator --dryrun` says why",
        ));
        // Compose's own message may quote a secret.
        facts.faults.extend(fault(
            "rejected",
            "`docker compose config` fails, or compose is not installed",
        ));
        if facts.faults.is_empty() && facts.unwritable.is_none() {
            facts.unwritable = fault(
                "edit-rejected",
                "with the new text, `docker compose config` fails, or compose is not installed",
            );
        }

        if let Self::Container(own) = self {
            facts.recreation = own.recreation(answer);
        }
    }
}

impl StandaloneInstallation {
    fn compose_question(&self, edited: &[FileWrite]) -> Option<String> {
        let (project, service) = self.compose().map(|own| (&own.project, &own.service))?;
        let ask = |function, first: Vec<String>| {
            question(function, first.into_iter().chain(project.options()))
        };

        let mut all = Vec::new();
        if !self.is_absent {
            all.push(ask("compose_check", vec![project.files.join(", "), service.clone()]));
        }
        for file in edited.iter().filter(|file| project.files.contains(&file.path)) {
            all.push(ask(
                "compose_accepts",
                vec![file.path.clone(), BASE64_STANDARD.encode(&file.after)],
            ));
        }
        if let Some(existing) = self.contained.existing.first() {
            all.push(question(
                "compose_container",
                [&existing.id, self.stored.as_ref().ok()?.get(&SettingName::IMAGE)?],
            ));
        }

        Some(all.join("\n"))
    }

    /// Works out whether `compose up` would recreate the existing container, and what that would lose.
    fn recreation(&self, answer: &ProbeAnswer) -> Option<ContainerRecreation> {
        let (ContainerSettingsSource::Compose(_, next), Some(existing)) =
            (&self.source, self.contained.existing.first())
        else {
            return None;
        };

        let is_mount = |path: &&str| existing.mounts.iter().any(|mount| mount.container == *path);
        let changed: Vec<_> = answer.all("A").chain(answer.all("C")).collect();
        let is_folder = |path: &&str| {
            changed
                .iter()
                .any(|other| other.strip_prefix(path).is_some_and(|rest| rest.starts_with('/')))
        };
        let mut files: Vec<_> = changed
            .iter()
            .copied()
            .filter(|path| !is_mount(path) && !is_folder(path))
            .map(str::to_owned)
            .collect();
        files.sort();

        Some(ContainerRecreation {
            is_due: answer.get("hash") != existing.label("com.docker.compose.config-hash")
                || answer.get("image") != Some(&existing.image_id),
            would_fail: answer.get("too-old").is_some(),
            losses: self.losses(existing, next),
            files,
        })
    }

    /// Lists the networks, mounts, ports and options that the container would lose if compose recreated it.
    fn losses(&self, existing: &RawContainer, next: &ContainerRuntimeOptions) -> Vec<String> {
        let (now, spec) = (&existing.surroundings, &self.contained.spec);
        let mut losses = Vec::new();
        for name in now.networks.iter().filter(|name| !next.networks.contains(name)) {
            losses.push(format!("the network `{name}`"));
        }

        let ContainerSpec { mounts, volumes, published_ports, .. } = &existing.spec;
        for mount in mounts.iter().filter(|mount| !spec.mounts.contains(mount)) {
            losses.push(format!("its mount at `{}`", mount.container));
        }
        for volume in volumes {
            if volume.name.is_some() && !spec.volumes.contains(volume) {
                losses.push(format!("its mount at `{}`", volume.container));
            }
        }
        for port in published_ports.iter().filter(|port| !spec.published_ports.contains(port)) {
            losses.push(format!("the port {port}"));
        }

        if now.restart_policy != "no" && !next.restart_policy.starts_with(&now.restart_policy) {
            losses.push(format!("the restart policy `{}`", now.restart_policy));
        }
        if now.has_limits && !next.has_limits {
            losses.push("its limits of memory and CPU".to_owned());
        }

        losses
    }
}
