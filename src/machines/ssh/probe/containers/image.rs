//! Asks the image that will start for its version, and whether it accepts the flags.

use serde_json::Value;

use super::Contained;
use super::engines::text;
use crate::base::finding::Finding;
use crate::config::{Key, NotUnderstood, is_etcd};
use crate::evidence::hosts::{HostFacts, Standalone, Supervisor, Unit, Unsupported};
use crate::machines::ssh::probe::session::{Session, question};

/// An image that the host has.
pub(in crate::machines::ssh::probe) struct Image {
    id: String,
    /// The program that the container would run.
    program: String,
    user: Option<String>,
}

impl Contained {
    /// `None`: the host lacks the image, or its engine is down.
    pub(in crate::machines::ssh::probe) async fn image(
        &self,
        session: &Session<'_>,
        facts: &HostFacts,
        name: Option<&str>,
    ) -> Result<Option<Image>, Finding> {
        // A container that is never made anew keeps its image, whatever has become of the tag.
        let is_kept = name.is_none()
            || matches!(&facts.supervisor, Supervisor::Engine(Standalone { compose: None, .. }));
        let kept =
            self.existing.first().filter(|_| is_kept).map(|existing| existing.image_id.as_str());
        let Some(name) = kept.or(name).filter(|_| self.facts.is_engine_up) else { return Ok(None) };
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
        Ok(text(&json, "/Id").zip(program).map(|(id, program)| Image {
            id,
            program,
            user: text(&json, "/Config/User"),
        }))
    }

    /// The question that runs `--version` with these flags. A running process of the same image saves a container.
    pub(in crate::machines::ssh::probe) fn version(
        &self,
        image: &Image,
        facts: &HostFacts,
        flags: Vec<String>,
    ) -> String {
        let is_current = self.existing.iter().all(|existing| existing.image_id == image.id);
        let process = facts.process.as_ref().filter(|process| is_current && process.is_supervised);
        let pid = process.map(|process| process.pid.to_string()).unwrap_or_default();
        let first = [self.spec.engine.to_string(), image.id.clone(), image.program.clone(), pid];
        question("version_in_image", first.into_iter().chain(flags))
    }
}

impl Image {
    /// The image's user runs etcd, unless the container names another.
    pub(in crate::machines::ssh::probe) fn add_user(&self, supervisor: &mut Supervisor) {
        let user = match supervisor {
            Supervisor::Engine(Standalone { container, .. }) => &mut container.user,
            Supervisor::Unit(Unit { container: Some(container), .. }) => &mut container.user,
            _ => return,
        };
        *user = user.take().or_else(|| self.user.clone());
    }

    /// An entry point other than etcd may do anything with the settings, so they count as unknown. It is never run.
    pub(in crate::machines::ssh::probe) fn judge_entry_point(&self, facts: &mut HostFacts) {
        if is_etcd(&self.program) {
            return;
        }
        if self.program.contains("/bitnami/") {
            facts.unsupported = facts.unsupported.or(Some(Unsupported::Bitnami));
        }
        if let Some(stored) = facts.stored.take() {
            let file = stored.place_of(&Key::IMAGE, None).file.clone();
            facts.not_understood = Some(NotUnderstood {
                file,
                why: format!("the image runs `{}`, not etcd", self.program),
            });
        }
    }
}
