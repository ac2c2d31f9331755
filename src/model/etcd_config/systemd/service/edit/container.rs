//! The edits that only a container's settings need: its image, `--env` and `--env-file`.

use crate::model::etcd_config::systemd::container::env_file::ContainerEnvFile;
use crate::model::etcd_config::systemd::container::{ContainerLauncher, flatcar};
use crate::model::etcd_config::systemd::environment::{UnitVariable, VariableOrigin};
use crate::model::etcd_config::systemd::service::edit::EditStep;
use crate::model::etcd_config::systemd::unit_file::{Directive, UnitFile};
use crate::model::etcd_config::{FileEdit, SettingSyntax};

impl EditStep<'_> {
    pub(super) fn change_image(&self) -> Option<FileEdit> {
        let container = self.parsed.start.command.exec_start.container.as_ref()?;
        let new = self.write.wanted()?;
        match (&self.write.place.syntax, &container.launcher) {
            (SettingSyntax::Variable { name, .. }, _) => self.set_variable(name),
            (SettingSyntax::ImageTag { name, prefix, .. }, _) if new.starts_with(prefix) => {
                self.set_variable_to(name, new.strip_prefix(prefix))
            }
            (_, ContainerLauncher::FlatcarWrapper) => self.set_variable(flatcar::IMAGE),
            (_, ContainerLauncher::Command(run)) => {
                // Leave the common beginning alone, since a variable may hold the registry.
                let pairs = run.image.chars().iter().zip(new.chars());
                let same = pairs.take_while(|(old, new)| old.value == *new).count();
                let rest: String = new.chars().skip(same).collect();
                let change = run.image.replace(same..run.image.len(), &rest, &|_| false);
                Some(self.splice(change)?.into_edit())
            }
        }
    }

    pub(super) fn change_env_file(&self) -> Option<FileEdit> {
        let (path, name) = (&self.write.place.file, self.write.key.as_str());
        let text = self.parsed.file(path).and_then(|file| file.text.as_deref());
        let file = ContainerEnvFile::read(path, text.unwrap_or_default()).ok()?;
        let old = self.inner_variable().filter(|old| matches!(old.origin, VariableOrigin::EnvFile));
        match (old, self.write.wanted()) {
            (Some(old), Some(new)) => self.replace(&old.value, new),
            (Some(_), None) => file.without(name),
            (None, new) => Some(file.with(name, new.unwrap_or_default())),
        }
    }

    pub(super) fn change_env_option(&self) -> Option<FileEdit> {
        let Some(UnitVariable { value, origin: VariableOrigin::EnvOption(option), .. }) =
            self.inner_variable()
        else {
            // An empty value overrides the one from a file.
            return self.add_env_option(self.write.wanted().unwrap_or_default());
        };

        match self.write.wanted() {
            Some(new) => self.replace(value, new),
            None => {
                self.remove_quadlet_line().or_else(|| self.remove_both(&option.first, &option.last))
            }
        }
    }

    fn add_env_option(&self, value: &str) -> Option<FileEdit> {
        let key = &self.write.key;
        if let Some(section) = self.quadlet_section() {
            return Some(
                section.with("Environment", &SettingSyntax::QuadletEnvironment.line(key, value)),
            );
        }

        let run = self.parsed.start.command.exec_start.run()?;
        let last = run.all("env").next_back();
        let name = if last.is_some_and(|last| last.first.text() == "-e") { "-e" } else { "--env" };
        let words = [name.to_owned(), format!("{key}={value}")];
        let Some(last) = last else {
            let splice = self.splice(run.verb.as_ref()?.add_words(&words, &|_| false))?;
            return Some(splice.on_next_line(" \\", "  ").into_edit());
        };

        let before = self.splice(last.first.remove_word(&|_| false))?;
        Some(self.splice(last.last.add_words(&words, &|_| false))?.like(&before, true).into_edit())
    }

    /// Removes a quadlet's `Environment=` line if it holds only the setting being removed. Left empty, the line would
    /// reset the earlier ones.
    fn remove_quadlet_line(&self) -> Option<FileEdit> {
        let section = self.quadlet_section()?;
        let start = format!("{}=", self.write.key);
        let is_alone = |line: &&Directive| {
            line.name == "Environment"
                && matches!(self.parsed.unit.words_of(line).as_slice(), [only] if only.text().starts_with(&start))
        };
        section.directives.iter().rfind(is_alone).map(|line| section.without(line))
    }

    fn quadlet_section(&self) -> Option<&UnitFile> {
        let sections = &self.parsed.unit.quadlet.as_ref()?.sections;
        sections.iter().find(|section| section.path == self.write.place.file)
    }

    /// Returns the container's variable for the setting being written, if the target file defines it.
    fn inner_variable(&self) -> Option<&UnitVariable> {
        let variables = &self.parsed.start.command.exec_start.environment.variables;
        variables
            .get(self.write.key.as_str())
            .filter(|variable| variable.file == self.write.place.file)
    }
}
