//! Where a setting is written, and how it looks there.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::etcd_config::SettingName;
use crate::model::etcd_config::compose::env_file;
use crate::model::etcd_config::config_file::keys;
use crate::model::etcd_config::text::quoting::{Quote, Quoting, unit_word};
use crate::model::etcd_config::text::yaml;

/// The file and the syntax in which a setting is written.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Place")]
pub(crate) struct SettingLocation {
    /// The file on the host, which may not exist yet, or `container NAME` if only the container engine stores the
    /// setting.
    pub file: String,
    /// The syntax in which the setting is written.
    pub syntax: SettingSyntax,
}

/// The form of a setting in its file.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Syntax")]
pub(crate) enum SettingSyntax {
    /// `ETCD_NAME=m1` in a file that `EnvironmentFile=` names.
    EnvironmentFile,
    /// `Environment=ETCD_NAME=m1` in a unit or a drop-in.
    Environment,
    /// `--name=m1` in `ExecStart=`, or in a quadlet's `Exec=`.
    ExecStart,
    /// `ETCD_NAME=m1` before the program in `ExecStart=`, after `env` or `sh -c`.
    Assignment,
    /// `--name=m1` in a script that runs a container.
    Script,
    /// `ETCD_NAME=m1` in a file that `--env-file` names. Values in such a file cannot be quoted.
    EnvFile,
    /// `--env ETCD_NAME=m1` in `ExecStart=`.
    EnvOption,
    /// `--env ETCD_NAME=m1` in a script.
    ScriptEnvOption,
    /// `Environment=ETCD_NAME=m1` in the `[Container]` section of a quadlet.
    QuadletEnvironment,
    /// The image in `docker run` or `podman run`.
    Image,
    /// `Image=` in a quadlet.
    QuadletImage,
    /// A variable that holds the image's tag: `TAG=v3.6.0`, where the image is `etcd:${TAG}`.
    ImageTag {
        /// The name of the variable that holds the tag.
        name: String,
        /// The part of the image before the variable.
        prefix: String,
        /// The syntax in which the variable itself is defined.
        syntax: Box<Self>,
    },
    /// A variable that holds the setting's value: `NAME=m1`, where `ExecStart=` has `--name=${NAME}`.
    Variable {
        /// The name of the variable that holds the value.
        name: String,
        /// The syntax in which the variable itself is defined.
        syntax: Box<Self>,
    },
    /// A flag inside a variable: `DAEMON_ARGS=--name=m1`, where `ExecStart=` has `$DAEMON_ARGS`.
    FlagInVariable {
        /// The name of the variable that holds the flags.
        name: String,
        /// The syntax in which the variable itself is defined.
        syntax: Box<Self>,
    },
    /// `name: m1` in the file of `--config-file`.
    ConfigFile,
    /// `- --name=m1` in the manifest of a static pod, or another field of its container.
    Manifest,
    /// An item of `env` in the manifest of a static pod.
    ManifestVariable,
    /// `--name=m1` in `command` or `entrypoint` of a compose service, or its `image`.
    Compose,
    /// An entry of `environment` in a compose service.
    ComposeVariable,
    /// `ETCD_NAME=m1` in a file that `env_file` of a compose service names.
    ComposeEnvFile,
    /// A flag, a variable or the image of an existing container, which no file describes.
    Engine,
}

impl SettingLocation {
    pub(super) fn new(file: &str, syntax: SettingSyntax) -> Self {
        Self { file: file.to_owned(), syntax }
    }
}

impl SettingSyntax {
    /// Formats a setting on one line, as a person would write it in this syntax.
    pub(crate) fn line(&self, key: &SettingName, value: &str) -> String {
        let unexpanded = Quoting::Variables.word(Quote::None, value);
        let flag = key.flag().map_or_else(|| key.to_string(), |flag| format!("--{flag}"));

        match self {
            Self::EnvironmentFile => {
                format!("{key}={}", Quoting::FileValue.word(Quote::None, value))
            }
            Self::Environment => format!("Environment={}", unit_word(&format!("{key}={value}"))),
            Self::ExecStart => format!("{flag}={}", unit_word(&unexpanded)),
            Self::Assignment => format!("{key}={}", unit_word(&unexpanded)),
            Self::Script => format!("{flag}={}", Quoting::ShellWord.word(Quote::None, value)),
            Self::EnvFile | Self::Engine => format!("{key}={value}"),
            Self::EnvOption => format!("--env {key}={}", unit_word(&unexpanded)),
            Self::ScriptEnvOption => {
                format!("--env {key}={}", Quoting::ShellWord.word(Quote::None, value))
            }
            Self::QuadletEnvironment => Self::Environment.line(key, &unexpanded),
            Self::Image => value.to_owned(),
            Self::QuadletImage => format!("Image={value}"),
            Self::ImageTag { name, prefix, syntax } => match value.strip_prefix(prefix) {
                Some(tag) => syntax.line(&SettingName::from_variable(name), tag),
                None => value.to_owned(),
            },
            Self::Variable { name, syntax } => {
                syntax.line(&SettingName::from_variable(name), value)
            }
            Self::FlagInVariable { name, syntax } => {
                let flags = format!("... {flag}={}", Quoting::SplitWord.word(Quote::None, value));
                syntax.line(&SettingName::from_variable(name), &flags)
            }
            Self::ConfigFile => keys::line(key, value),
            Self::Manifest if *key == SettingName::IMAGE => {
                format!("image: {}", yaml::string(value))
            }
            Self::Manifest if *key == SettingName::STARTUP_FAILURES => {
                format!("startupProbe: {{ failureThreshold: {value} }}")
            }
            Self::Manifest if key.flag().is_some() => {
                format!("- {}", yaml::string(&format!("{flag}={unexpanded}")))
            }
            Self::Manifest | Self::ManifestVariable => {
                format!("- {{ name: {key}, value: {} }}", yaml::double_quoted(&unexpanded))
            }
            Self::Compose => Self::Manifest.line(key, value),
            Self::ComposeVariable => format!("- {}", yaml::string(&format!("{key}={unexpanded}"))),
            Self::ComposeEnvFile => format!("{key}={}", env_file::quoted(Quote::None, value)),
        }
    }

    /// Returns the variable that `ExecStart=` takes the setting from.
    pub(super) fn variable(&self) -> Option<&str> {
        match self {
            Self::Variable { name, .. }
            | Self::FlagInVariable { name, .. }
            | Self::ImageTag { name, .. } => Some(name),
            _ => None,
        }
    }
}
