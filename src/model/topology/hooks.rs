//! The `hooks` section: the operator's programs that run around the steps of a member.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::{Display, IntoStaticStr};

/// Your own programs to run before and after a member's steps, on the machine that runs etcdplan. Each is an argument
/// list, run without a shell.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Hooks {
    /// Sets up a host that gets a member without data: etcd, its user, its supervisor and its certificates. With the
    /// `ssh` driver, it runs only if the host lacks one of these.
    #[serde(skip_serializing_if = "Option::is_none")]
    prepare: Option<Vec<String>>,
    /// Runs before a member is restarted with a different version, which is in `ETCDPLAN_VERSION`.
    #[serde(skip_serializing_if = "Option::is_none")]
    install: Option<Vec<String>>,
    /// Runs before a serving member is stopped, restarted, defragmented or removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    before_stop: Option<Vec<String>>,
    /// Runs before `--reboot` reboots a member's host, after `beforeStop`.
    #[serde(skip_serializing_if = "Option::is_none")]
    before_reboot: Option<Vec<String>>,
    /// Runs once a member serves again, or a new member votes.
    #[serde(skip_serializing_if = "Option::is_none")]
    after_start: Option<Vec<String>>,
}

/// The kinds of hook that a topology file can set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display, IntoStaticStr)]
#[strum(serialize_all = "camelCase")]
pub enum Hook {
    /// Sets up the host of a member that has no data there.
    Prepare,
    /// Installs a version of etcd.
    Install,
    /// Takes a member out of service.
    BeforeStop,
    /// Updates a member's host before its reboot.
    BeforeReboot,
    /// Puts a member into service.
    AfterStart,
}

impl Hooks {
    /// Returns the program of a hook and its arguments, if the file sets it.
    pub(crate) fn program(&self, hook: Hook) -> Option<&[String]> {
        match hook {
            Hook::Prepare => self.prepare.as_deref(),
            Hook::Install => self.install.as_deref(),
            Hook::BeforeStop => self.before_stop.as_deref(),
            Hook::BeforeReboot => self.before_reboot.as_deref(),
            Hook::AfterStart => self.after_start.as_deref(),
        }
    }

    /// Returns the hooks that are set, in the order in which they run for one member.
    pub(crate) fn programs(&self) -> impl Iterator<Item = (Hook, &[String])> {
        let all =
            [Hook::Prepare, Hook::Install, Hook::BeforeStop, Hook::BeforeReboot, Hook::AfterStart];
        all.into_iter().filter_map(|hook| Some((hook, self.program(hook)?)))
    }

    /// Returns a copy in which only `prepare` is set.
    pub(crate) fn only_prepare(&self) -> Self {
        Self { prepare: self.prepare.clone(), ..Self::default() }
    }
}
