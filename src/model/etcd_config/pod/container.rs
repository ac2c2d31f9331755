//! The container that runs etcd, as the kubelet starts it.

use std::collections::BTreeMap;

use crate::model::etcd_config::config_file::ConfigFile;
use crate::model::etcd_config::disk_overlay::{DiskOverlay, absolute, file_name};
use crate::model::etcd_config::flags::EtcdFlags;
use crate::model::etcd_config::program_names::ProgramKind;
use crate::model::etcd_config::text::yaml::{YamlDocument, YamlNode};
use crate::model::etcd_config::{
    BindMount, HostConfigError, SettingLocation, SettingName, SettingSyntax, StoredSetting,
    StoredSettings, program_names,
};

/// The kubelet's `failureThreshold` for a probe that has none.
const USUAL_FAILURES: &str = "3";

pub(super) struct PodContainer<'d> {
    pub node: &'d YamlNode,
    pub flags: EtcdFlags,
    pub config: Option<ConfigFile>,
    pub stored: StoredSettings,
    pub faults: Vec<HostConfigError>,
}

/// A container's `env` variables, by name. A value is `None` if it depends on `valueFrom`, directly or through a
/// reference.
type PodVariables<'d> = BTreeMap<&'d str, Option<String>>;

impl<'d> PodContainer<'d> {
    /// Finds and reads the container that runs etcd, with its mounts. Returns `None` if no container appears to.
    pub(super) fn find(
        path: &str,
        document: &'d YamlDocument,
        disk: &DiskOverlay,
    ) -> Option<(Vec<BindMount>, Result<Self, HostConfigError>)> {
        let root = &document.root;
        if root.text_of("kind") != Some("Pod") {
            return None;
        }

        let spec = root.get("spec")?;
        let mut containers = spec.list("containers").iter().filter(|node| may_run_etcd(node));
        let node = containers.next()?;

        let mounts = BindMount::of_container(spec, node);
        let container = match containers.next() {
            Some(_) => Err(HostConfigError::new(path, "several of its containers may run etcd")),
            None => Self::read(path, node, &mounts, disk),
        };
        Some((mounts, container))
    }

    fn read(
        path: &str,
        node: &'d YamlNode,
        mounts: &[BindMount],
        disk: &DiskOverlay,
    ) -> Result<Self, HostConfigError> {
        let refusal = |why: String| HostConfigError::new(path, why);
        let variables = variables(node).map_err(refusal)?;
        let flags = EtcdFlags::parse(&arguments(node, &variables).map_err(refusal)?);
        let mut stored = stored(path, node, &variables, &flags);
        let mut faults: Vec<_> = flags.faults.iter().cloned().map(refusal).collect();

        let variable = variables.get(SettingName::CONFIG_FILE.as_str()).cloned().flatten();
        let Some(config) = flags.config_file(variable) else {
            let conflicts = flags.conflicts(|key| variables.contains_key(key.as_str()));
            faults.extend(conflicts.into_values().map(refusal));
            return Ok(Self { node, flags, config: None, stored, faults });
        };

        let config = absolute(node.text_of("workingDir").unwrap_or("/"), &config);
        let why = "etcd's configuration file is not in a `hostPath` volume";
        let config = BindMount::on_host(mounts, &config).ok_or_else(|| refusal(why.to_owned()))?;
        let config = ConfigFile::read(&config, disk)?;
        config.take_over(&mut stored);
        faults.extend(config.faults.clone());
        Ok(Self { node, flags, config: Some(config), stored, faults })
    }
}

/// Returns a container's program and arguments: `command`, followed by `args`.
pub(super) fn command_line(container: &YamlNode) -> impl Iterator<Item = &YamlNode> {
    container.list("command").iter().chain(container.list("args"))
}

fn may_run_etcd(container: &YamlNode) -> bool {
    let words: Vec<&str> = command_line(container).filter_map(YamlNode::text).collect();
    let has_image = container
        .text_of("image")
        .is_some_and(|image| program_names::mentions_etcd(file_name(image)));
    if words.iter().any(|word| program_names::is_proxy(word)) {
        return false;
    }

    match words.first().map(|word| ProgramKind::named(word)) {
        Some(ProgramKind::Etcd) => true,
        Some(ProgramKind::Tool) => false,
        Some(kind) if kind.is_launcher() && words.len() > 2 => {
            program_names::mentions_etcd(&words.join(" "))
        }
        _ => has_image,
    }
}

fn variables(container: &YamlNode) -> Result<PodVariables<'_>, String> {
    if !container.list("envFrom").is_empty() {
        return Err("etcd's container has `envFrom`".to_owned());
    }

    let mut variables = PodVariables::new();
    for item in container.list("env") {
        let name = item.text_of("name").unwrap_or_default();
        let value = match item.get("valueFrom") {
            Some(_) => None,
            None => expanded(item.text_of("value").unwrap_or_default(), &variables),
        };
        if value.is_none() && name.starts_with("ETCD_") {
            return Err(format!("`{name}` depends on `valueFrom`"));
        }
        variables.insert(name, value);
    }
    Ok(variables)
}

/// Returns etcd's arguments with `$(NAME)` expanded. Fails unless the container runs etcd directly.
fn arguments(container: &YamlNode, variables: &PodVariables) -> Result<Vec<String>, String> {
    let mut words = command_line(container).map(|word| word.text().unwrap_or_default());
    let Some(program) = words.next().filter(|word| !word.starts_with('-')) else {
        return Err(
            "etcd's container has no `command`, so the image's entrypoint decides what runs"
                .to_owned(),
        );
    };
    if !program_names::is_etcd(program) {
        return Err(format!("the container starts etcd through `{}`", file_name(program)));
    }

    let arguments: Option<_> = words.map(|word| expanded(word, variables)).collect();
    arguments.ok_or_else(|| "an argument of etcd depends on `valueFrom`".to_owned())
}

/// Substitutes `$(NAME)`, and leaves it unchanged if there is no such variable. Returns `None` if a value is unknown.
fn expanded(text: &str, variables: &PodVariables) -> Option<String> {
    let mut expanded = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        expanded.push_str(before);
        let Some((name, after)) = after.strip_prefix('(').and_then(|rest| rest.split_once(')'))
        else {
            expanded.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
            continue;
        };

        match variables.get(name) {
            Some(value) => expanded.push_str(value.as_ref()?),
            None => expanded.extend(["$(", name, ")"]),
        }
        rest = after;
    }
    Some(expanded + rest)
}

/// Collects the container's settings, and chooses where new ones are written.
fn stored(
    path: &str,
    container: &YamlNode,
    variables: &PodVariables,
    flags: &EtcdFlags,
) -> StoredSettings {
    let mut settings = BTreeMap::new();
    let mut add = |key: SettingName, value: &str, syntax: SettingSyntax| {
        settings.insert(key, StoredSetting::new(value, SettingLocation::new(path, syntax)));
    };

    let mut of_etcd = 0;
    for (name, value) in variables {
        let key = SettingName::from_variable(name);
        of_etcd += usize::from(key.is_known());
        // A variable that exists only to be referenced as `$(NAME)` is not a setting.
        let reference = format!("$({name})");
        let is_carrier = !key.is_known()
            && command_line(container)
                .filter_map(YamlNode::text)
                .any(|word| word.contains(&reference));
        if !is_carrier && let Some(value) = value.as_ref() {
            add(key, value, SettingSyntax::ManifestVariable);
        }
    }

    for flag in &flags.all {
        add(flag.key.clone(), &flag.value, SettingSyntax::Manifest);
    }
    add(
        SettingName::IMAGE,
        container.text_of("image").unwrap_or_default(),
        SettingSyntax::Manifest,
    );
    if let Some(probe) = container.get("startupProbe") {
        let failures = probe.text_of("failureThreshold").unwrap_or(USUAL_FAILURES);
        add(SettingName::STARTUP_FAILURES, failures, SettingSyntax::Manifest);
    }

    let for_variables = SettingLocation::new(path, SettingSyntax::ManifestVariable);
    let mut for_flags =
        vec![SettingLocation::new(path, SettingSyntax::Manifest), for_variables.clone()];
    if of_etcd > flags.all.len() {
        for_flags.reverse();
    }
    StoredSettings { settings, for_flags, for_variables }
}
