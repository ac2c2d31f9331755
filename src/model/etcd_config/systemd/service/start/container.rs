//! Finds where a container's settings are written: its image, `--env` and `--env-file`.

use std::collections::BTreeMap;

use crate::model::etcd_config::systemd::container::run_command::RunCommand;
use crate::model::etcd_config::systemd::container::{ContainerLauncher, UnitContainer, flatcar};
use crate::model::etcd_config::systemd::service::start::SettingLocator;
use crate::model::etcd_config::text::traced::TracedText;
use crate::model::etcd_config::{SettingLocation, SettingName, SettingSyntax, StoredSetting};

impl SettingLocator<'_> {
    /// Adds the image to `settings`, and an empty entry for each inherited `ETCD_` variable that is unset.
    pub(super) fn add_of_container(
        &self,
        container: &UnitContainer,
        settings: &mut BTreeMap<SettingName, StoredSetting>,
    ) {
        for name in container.passed_on.iter().filter(|name| name.starts_with("ETCD_")) {
            let place = self.environment.place_of(name, self.unit);
            let unset = StoredSetting::new("", place);
            settings.entry(SettingName::from_variable(name)).or_insert(unset);
        }

        let place = match &container.launcher {
            ContainerLauncher::Command(run) => self.place_of_image(&run.image),
            ContainerLauncher::FlatcarWrapper => {
                match flatcar::value(&container.outside, flatcar::IMAGE) {
                    Some(_) => self.in_whole_variable(flatcar::IMAGE),
                    None => self.in_tag(flatcar::TAG, flatcar::before_tag(&container.outside)),
                }
            }
        };

        let variable =
            place.syntax.variable().and_then(|name| self.environment.variables.get(name));
        let in_command = container.run().map_or(self.file(), |run| run.image.path());
        let file = variable.map_or(in_command, |variable| &variable.file).to_owned();
        settings.insert(
            SettingName::IMAGE,
            StoredSetting { value: container.image.clone(), file, place },
        );
    }

    /// Returns where to edit a value of `--env`: in the variable that supplies it, or else in the option itself.
    pub(super) fn place_of_option(&self, value: &TracedText) -> SettingLocation {
        match self.variable_from(value, 0) {
            Some(name) => self.in_whole_variable(&name),
            None => self.in_option(value.path()),
        }
    }

    /// Returns the last file of `--env-file` that can be edited.
    pub(super) fn in_env_file(&self) -> Option<SettingLocation> {
        let files = &self.command.exec_start.environment.files;
        files
            .iter()
            .rfind(|named| named.may_edit())
            .map(|named| SettingLocation::new(&named.path, SettingSyntax::EnvFile))
    }

    pub(super) fn in_new_option(&self, run: &RunCommand) -> SettingLocation {
        let last = run.all("env").next_back().map(|option| &option.last);
        self.in_option(last.or(run.verb.as_ref()).unwrap_or(&run.image).path())
    }

    fn in_option(&self, file: &str) -> SettingLocation {
        let syntax = if self.unit.quadlet.is_some() {
            SettingSyntax::QuadletEnvironment
        } else if self.command.exec_start.is_script(file) {
            SettingSyntax::ScriptEnvOption
        } else {
            SettingSyntax::EnvOption
        };
        self.in_file(file, syntax)
    }

    fn place_of_image(&self, image: &TracedText) -> SettingLocation {
        match (0..image.len()).find_map(|start| Some((start, self.variable_from(image, start)?))) {
            Some((0, name)) => self.in_whole_variable(&name),
            Some((start, name)) => self.in_tag(&name, image.part(0..start)),
            None if self.unit.quadlet.is_some() => {
                self.in_file(image.path(), SettingSyntax::QuadletImage)
            }
            None => self.in_file(image.path(), SettingSyntax::Image),
        }
    }

    /// Returns the variable whose whole value is the text from `start` on, and which has no other use.
    fn variable_from(&self, text: &TracedText, start: usize) -> Option<String> {
        let name = text.variable_at(start..text.len(), &|name| self.may_change(name, None))?;
        (self.environment.text(&name).unwrap_or_default() == text.part(start..text.len()))
            .then_some(name)
    }

    fn in_tag(&self, name: &str, prefix: String) -> SettingLocation {
        self.in_variable(name, |name, syntax| SettingSyntax::ImageTag { name, prefix, syntax })
    }
}
