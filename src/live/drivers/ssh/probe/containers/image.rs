//! Asks the image that will start for its version, and whether it accepts the flags.

use serde_json::Value;

use super::MemberContainers;
use super::engines::text;
use crate::base::finding::Finding;
use crate::live::drivers::ssh::probe::installation::Installation;
use crate::live::drivers::ssh::probe::session::{ProbeSession, question};
use crate::model::etcd_config::{HostConfigError, SettingName, is_etcd};
use crate::model::evidence::hosts::{
    HostFacts, RunningEtcd, StandaloneContainer, SupervisingUnit, Supervisor, UnsupportedContainer,
};

/// An image that the host has.
pub(in crate::live::drivers::ssh::probe) struct InspectedImage {
    id: String,
    /// The program that the container would run.
    program: String,
    user: Option<String>,
    working_dir: Option<String>,
}

impl MemberContainers {
    /// Inspects the image that the next start would use. Returns `None` if the image or its program is unknown, the
    /// host lacks the image, or the engine is down.
    pub(in crate::live::drivers::ssh::probe) async fn image(
        &self,
        session: &ProbeSession<'_>,
        facts: &HostFacts,
        name: Option<&str>,
    ) -> Result<Option<InspectedImage>, Finding> {
        if !self.facts.is_engine_up {
            return Ok(None);
        }

        // A container that is never recreated keeps its image, even if the tag has moved.
        let is_kept = name.is_none()
            || matches!(
                &facts.supervisor,
                Supervisor::Engine(StandaloneContainer { compose: None, .. })
            );
        let name = match (self.existing.first(), name) {
            (Some(existing), _) if is_kept => existing.image_id.as_str(),
            (_, Some(name)) => name,
            (_, None) => return Ok(None),
        };

        let answer =
            session.ask_one(question("image", [&self.spec.engine.to_string(), name])).await?;
        let json: Value = serde_json::from_str(&answer.0).unwrap_or_default();

        let programs = [
            self.spec.entrypoint.clone(),
            text(&json, "/Config/Entrypoint/0"),
            self.spec.command.clone(),
            text(&json, "/Config/Cmd/0"),
        ];
        let program = programs.into_iter().flatten().find(|program| !program.is_empty());
        Ok(text(&json, "/Id").zip(program).map(|(id, program)| InspectedImage {
            id,
            program,
            user: text(&json, "/Config/User"),
            working_dir: self.spec.working_dir.clone().or(text(&json, "/Config/WorkingDir")),
        }))
    }

    /// Builds the probe command that runs the image's etcd with `--version` and these flags. If a process of the same
    /// image is running, no container needs to be started.
    pub(in crate::live::drivers::ssh::probe) fn version(
        &self,
        image: &InspectedImage,
        facts: &HostFacts,
        flags: Vec<String>,
    ) -> String {
        let pid = self.process_of(image, facts).map_or_default(|process| process.pid.to_string());
        let first = [self.spec.engine.to_string(), image.id.clone(), image.program.clone(), pid];
        question("version_in_image", first.into_iter().chain(flags))
    }

    /// Returns the running etcd process, if it was started from this image.
    pub(in crate::live::drivers::ssh::probe) fn process_of<'a>(
        &self,
        image: &InspectedImage,
        facts: &'a HostFacts,
    ) -> Option<&'a RunningEtcd> {
        let is_current = self.existing.iter().all(|existing| existing.image_id == image.id);
        facts.process.as_ref().filter(|process| is_current && process.is_supervised)
    }
}

impl InspectedImage {
    /// Fills in the container's user and working directory from the image, unless the container sets its own.
    pub(in crate::live::drivers::ssh::probe) fn add_defaults(&self, supervisor: &mut Supervisor) {
        let container = match supervisor {
            Supervisor::Engine(StandaloneContainer { container, .. }) => container,
            Supervisor::Unit(SupervisingUnit { container: Some(container), .. }) => container,
            _ => return,
        };
        container.user = container.user.take().or_else(|| self.user.clone());
        container.working_dir.clone_from(&self.working_dir);
    }

    /// Marks the settings as not understood if the entry point is not etcd, because it may do anything with them. The
    /// probe never runs such an entry point.
    pub(in crate::live::drivers::ssh::probe) fn judge_entry_point(&self, facts: &mut HostFacts) {
        if is_etcd(&self.program) {
            return;
        }

        if self.program.contains("/bitnami/") {
            facts.unsupported = facts.unsupported.or(Some(UnsupportedContainer::Bitnami));
        }
        if let Some(stored) = facts.stored.take() {
            let file = stored.place_of(&SettingName::IMAGE, None).file.clone();
            facts.not_understood = Some(HostConfigError {
                file,
                why: format!("the image runs `{}`, not etcd", self.program),
            });
        }
    }
}

impl Installation {
    /// Reads the working directory from the image if the data directory is relative. Without an existing container,
    /// only the image shows it.
    pub(in crate::live::drivers::ssh::probe) async fn read_working_dir(
        &mut self,
        session: &ProbeSession<'_>,
    ) -> Result<(), Finding> {
        let Some(stored) = self.settings() else { return Ok(()) };
        if stored.get(&SettingName::DATA_DIR).is_some_and(|path| path.starts_with('/')) {
            return Ok(());
        }
        let Some(image) = stored.get(&SettingName::IMAGE).map(str::to_owned) else {
            return Ok(());
        };

        let container = match self {
            Self::Container(own) => &mut own.contained.facts,
            Self::Unit { container: Some(own), .. } => &mut own.facts,
            _ => return Ok(()),
        };
        if container.working_dir.is_none() && container.is_engine_up {
            let answer = session
                .recall_one(&question("image", [container.engine.to_string(), image]))
                .await?;
            container.working_dir =
                text(&serde_json::from_str(&answer.0).unwrap_or_default(), "/Config/WorkingDir");
        }
        Ok(())
    }
}
