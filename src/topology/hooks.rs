//! The `hooks` section: the operator's programs that run around the steps of a member.
//!
//! The released [`Topology`](super::Topology) cannot gain fields, so this section is read separately.

use schemars::{JsonSchema, Schema, schema_for};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strum::{Display, IntoStaticStr};

use crate::base::finding::Code;
use crate::base::spelling::nearest;
use crate::topology::findings::TopologyFindings;
use crate::topology::{deserialize, extra_keys};

/// Your own programs to run before and after a member's steps, on the machine that runs etcdplan. Each is an argument
/// list, run without a shell. Plans store them in `requires`.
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

/// A file with only the `hooks` section, so that errors get the same paths as in the whole file.
#[derive(Serialize, Deserialize)]
struct Section {
    #[serde(default)]
    hooks: Hooks,
}

/// Removes the `hooks` section from a file's values, and validates it.
pub(super) fn take(file: &mut Value, out: &mut TopologyFindings) -> Hooks {
    let Some(fields) = file.as_object_mut() else { return Hooks::default() };
    fields.retain(|key, _| {
        let is_misspelt =
            key != "hooks" && key != "host" && nearest(key, ["hooks", "host"]) == Some("hooks");
        if is_misspelt {
            out.misspelt("", key, "hooks");
        }
        !is_misspelt
    });

    let section =
        fields.remove("hooks").and_then(|hooks| deserialize::read(json!({ "hooks": hooks }), out));
    let hooks = section.map(|(Section { hooks }, _)| hooks).unwrap_or_default();

    for (hook, _) in
        hooks.programs().filter(|(_, program)| program.first().is_none_or(String::is_empty))
    {
        let help = format!("write a program and its arguments: `{hook}: [./{hook}.sh]`");
        out.report(
            Code::InconsistentDriverConfig,
            [&format!("/hooks/{hook}/0")],
            format!("the `{hook}` hook has no program"),
            help,
        );
    }

    hooks
}

/// Adds the `hooks` section to the schema of the file.
pub(super) fn add_to_schema(schema: &mut Schema) {
    let mut hooks = schema_for!(Hooks);
    hooks.remove("$schema");
    hooks.remove("title");
    extra_keys::add_property(schema, "hooks", hooks.into());
}
