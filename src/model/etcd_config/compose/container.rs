//! Reads the container options of a compose service, such as its mounts and ports.

use std::ops::RangeInclusive;

use serde_json::Value;

use crate::model::etcd_config::compose::attachment::ComposeMount;
use crate::model::etcd_config::compose::model::{ComposeServiceDefinition, MergedComposeProject};
use crate::model::etcd_config::compose::values::{items, mapping, path_in, text, text_of};
use crate::model::etcd_config::{BindMount, ContainerEngine, ContainerSpec, ContainerVolume};

/// The options of a service's container that Docker can change while the container runs.
#[derive(Clone, Debug)]
pub(crate) struct ContainerRuntimeOptions {
    pub networks: Vec<String>,
    pub restart_policy: String,
    /// Whether the service may limit the container's memory or CPU.
    pub has_limits: bool,
}

impl ComposeServiceDefinition {
    /// Describes the service's container. An unsupported mount is left out, and the reason is added to `unknown`.
    pub(super) fn container(
        &self,
        model: &MergedComposeProject,
        unknown: &mut Vec<&'static str>,
    ) -> ContainerSpec {
        let has_host_network = self.get("network_mode") == "host";
        let ports = if has_host_network { &[] } else { items(self.get("ports")) };
        let mut container = ContainerSpec {
            engine: ContainerEngine::Docker,
            name: text(self.get("container_name")),
            mounts: Vec::new(),
            volumes: Vec::new(),
            user: text(self.get("user")).filter(|user| !user.is_empty()),
            has_host_network,
            published_ports: ports.iter().filter_map(published).flatten().collect(),
            entrypoint: self.words("entrypoint").into_iter().next(),
            command: self.words("command").into_iter().next().filter(|word| !word.starts_with('-')),
            working_dir: text(self.get("working_dir")),
            extra_hosts: mapping(self.get("extra_hosts"))
                .into_iter()
                .map(|(name, address)| {
                    text(&address).map_or(name.clone(), |address| format!("{name}={address}"))
                })
                .collect(),
        };

        for field in ["volumes", "tmpfs", "secrets", "configs"] {
            for item in items(self.get(field)) {
                unknown.extend(attach(&mut container, model, field, item).err());
            }
        }
        container
    }

    pub(super) fn surroundings(&self, model: &MergedComposeProject) -> ContainerRuntimeOptions {
        let name = |key: String| {
            engine_name(
                &model.project.name,
                key.clone(),
                model.declared("networks", &key).unwrap_or(&Value::Null),
            )
        };
        let deployed = self
            .get("deploy")
            .pointer("/restart_policy/condition")
            .and_then(text)
            .map(|condition| condition.replace("any", "always").replace("none", "no"));
        let is_limit = |field: &String| {
            field.starts_with("mem") || field.starts_with("cpu") || field == "deploy"
        };

        ContainerRuntimeOptions {
            networks: self
                .names_in("networks")
                .into_iter()
                .map(name)
                .chain(text(self.get("network_mode")))
                .collect(),
            restart_policy: deployed
                .or(text(self.get("restart")))
                .unwrap_or_else(|| "no".to_owned()),
            has_limits: self.fields.keys().any(is_limit),
        }
    }
}

/// Adds one item of `volumes`, `tmpfs`, `secrets` or `configs` to `spec`, as a bind mount or a volume.
fn attach(
    spec: &mut ContainerSpec,
    model: &MergedComposeProject,
    field: &str,
    item: &Value,
) -> Result<(), &'static str> {
    let ComposeMount { source, target: container, is_bind } = ComposeMount::read(field, item);
    if item.pointer("/volume/subpath").is_some() {
        return Err("mounts a volume with `subpath`");
    }

    let (path, name) = match source {
        Some(source) if !is_bind => {
            let declared = model
                .declared(field, &source)
                .ok_or("mounts something that the project does not declare")?;
            let is_lasting = field == "volumes"
                && declared.pointer("/driver_opts/type").is_none_or(|kind| kind != "tmpfs");
            (
                text_of(declared, "file"),
                is_lasting.then(|| engine_name(&model.project.name, source, declared)),
            )
        }
        path => (path, None),
    };

    match path {
        Some(path) if path.starts_with('~') => {
            return Err("mounts a path below `~`, which depends on who runs compose");
        }
        Some(path) if path.contains('$') => return Err("mounts a path with `$` in it"),
        Some(path) => {
            spec.mounts
                .push(BindMount { host: path_in(&model.project.directory, &path), container });
        }
        None => spec.volumes.push(ContainerVolume { name, container }),
    }
    Ok(())
}

/// Returns Docker's name for a declared volume or network, which is `PROJECT_KEY` by default.
fn engine_name(project: &str, key: String, declared: &Value) -> String {
    let external = declared.get("external").filter(|value| text(value).as_deref() != Some("false"));
    text_of(declared, "name").unwrap_or_else(|| match external {
        Some(external) => text_of(external, "name").unwrap_or(key),
        None => format!("{project}_{key}"),
    })
}

/// Returns the host's TCP ports in `[ADDRESS:]HOST:CONTAINER`, or `None` if the item publishes no fixed TCP port.
fn published(item: &Value) -> Option<RangeInclusive<u16>> {
    let is_udp = item.as_str().is_some_and(|short| short.ends_with("/udp"));
    if is_udp || text_of(item, "protocol").is_some_and(|protocol| protocol != "tcp") {
        return None;
    }

    let ports = match item.as_str() {
        Some(short) => short.rsplit(':').nth(1)?.to_owned(),
        None => text_of(item, "published")?,
    };
    let (first, last) = ports.split_once('-').unwrap_or((&ports, &ports));
    Some(first.parse().ok().filter(|&port| port != 0)?..=last.parse().ok()?)
}
