//! Whether other users of a host can be kept from reading a secret, and which files become private for that.

use std::collections::BTreeMap;

use crate::model::etcd_config::{SettingName, SettingSyntax};
use crate::model::evidence::hosts::{HostFacts, SettingChange, Supervisor};
use crate::model::evidence::secret_values::WITHHELD;

/// Why no file mode can protect a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SecretExposure {
    /// `systemctl show` prints a unit's settings to every user.
    Unit,
    /// `ps` prints a command line to every user.
    CommandLine,
    /// The file must stay readable for a user that cannot be made its owner, such as a dynamic one.
    UnknownReader,
}

impl HostFacts {
    /// Returns why other users could read the value of this change, however private its file is.
    pub(crate) fn exposure(&self, change: &SettingChange) -> Option<SecretExposure> {
        let syntax = &change.place.syntax;
        exposure_by_syntax(&change.key, syntax)
            .or_else(|| self.reader(syntax).is_none().then_some(SecretExposure::UnknownReader))
    }

    /// Returns the files that these changes edit, and that then hold a secret of the topology file. Each comes with the
    /// user who must be able to read it.
    pub(crate) fn private_files<'a>(
        &'a self,
        changes: &'a [SettingChange],
    ) -> BTreeMap<&'a str, &'a str> {
        let holds_secret = |file: &str| {
            let mut stored = self.stored.iter().flat_map(|stored| stored.settings.values());
            stored.any(|setting| setting.file == file && setting.value == WITHHELD)
        };

        let mut files = BTreeMap::new();
        for change in changes {
            let file = change.place.file.as_str();
            if (change.writes_secret() || holds_secret(file))
                && let Some(reader) = self.reader(&change.place.syntax)
            {
                files.insert(file, reader);
            }
        }
        files
    }

    /// Returns the user who reads a file with this syntax, or `None` if that user has no fixed name on the host.
    ///
    /// systemd, the kubelet and compose read their files as root. etcd and a unit's command read theirs as the unit's
    /// user.
    fn reader(&self, syntax: &SettingSyntax) -> Option<&str> {
        let unit = match (syntax, &self.supervisor) {
            (SettingSyntax::ConfigFile, supervisor) => supervisor.plain_unit()?,
            (
                SettingSyntax::EnvFile | SettingSyntax::Script | SettingSyntax::ScriptEnvOption,
                Supervisor::Unit(unit),
            ) => unit,
            _ => return Some("root"),
        };
        unit.sandbox.dynamic_user.is_none().then_some(unit.user.as_str())
    }
}

fn exposure_by_syntax(key: &SettingName, syntax: &SettingSyntax) -> Option<SecretExposure> {
    match syntax {
        SettingSyntax::Environment
        | SettingSyntax::Assignment
        | SettingSyntax::QuadletEnvironment => Some(SecretExposure::Unit),
        SettingSyntax::ExecStart
        | SettingSyntax::Script
        | SettingSyntax::EnvOption
        | SettingSyntax::ScriptEnvOption
        | SettingSyntax::FlagInVariable { .. } => Some(SecretExposure::CommandLine),
        SettingSyntax::Manifest | SettingSyntax::Compose | SettingSyntax::Variable { .. }
            if key.flag().is_some() =>
        {
            Some(SecretExposure::CommandLine)
        }
        SettingSyntax::Variable { syntax, .. } => exposure_by_syntax(key, syntax),
        SettingSyntax::EnvironmentFile
        | SettingSyntax::EnvFile
        | SettingSyntax::ConfigFile
        | SettingSyntax::Manifest
        | SettingSyntax::ManifestVariable
        | SettingSyntax::Compose
        | SettingSyntax::ComposeVariable
        | SettingSyntax::ComposeEnvFile
        | SettingSyntax::Engine
        | SettingSyntax::Image
        | SettingSyntax::QuadletImage
        | SettingSyntax::ImageTag { .. } => None,
    }
}
