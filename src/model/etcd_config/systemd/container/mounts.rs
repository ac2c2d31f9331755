//! Parses the values of `--volume`, `--mount` and `--tmpfs`.

use crate::model::etcd_config::disk_overlay::{absolute, cleaned};
use crate::model::etcd_config::systemd::container::run_command::RunCommand;
use crate::model::etcd_config::{BindMount, ContainerSpec, ContainerVolume};

const PART: &str = "the container mounts only a part of a volume";

pub(super) fn add_all(
    run: &RunCommand,
    directory: &str,
    spec: &mut ContainerSpec,
) -> Result<(), String> {
    for volume in run.values("volume") {
        match volume.split(':').collect::<Vec<_>>().as_slice() {
            [target] | [target, "ro" | "rw" | "z" | "Z"] => add_anonymous(spec, target),
            // podman discards what is written to an overlay.
            [_, target, options] if options.split(',').any(|option| option == "O") => {
                add_anonymous(spec, target);
            }
            [_, _, options] if options.contains("subpath=") => return Err(PART.to_owned()),
            [source, target] | [source, target, _] if !source.is_empty() => {
                add(spec, source, target, directory);
            }
            _ => return Err("a `--volume` is not `SOURCE:TARGET[:OPTIONS]`".to_owned()),
        }
    }

    for mount in run.values("mount") {
        add_mount(spec, &mount, directory)?;
    }

    for tmpfs in run.values("tmpfs") {
        add_anonymous(spec, tmpfs.split(':').next().unwrap_or_default());
    }
    Ok(())
}

/// Adds a bind mount to `spec` if `source` is a path, and otherwise a named volume.
pub(super) fn add(spec: &mut ContainerSpec, source: &str, target: &str, directory: &str) {
    let container = cleaned(target);
    if source.starts_with(['/', '.']) {
        spec.mounts.push(BindMount { host: cleaned(&absolute(directory, source)), container });
    } else {
        spec.volumes.push(ContainerVolume { name: Some(source.to_owned()), container });
    }
}

fn add_mount(spec: &mut ContainerSpec, mount: &str, directory: &str) -> Result<(), String> {
    let field = |names: &[&str]| {
        let mut fields = mount.split(',').filter_map(|field| field.split_once('='));
        fields.rfind(|(name, _)| names.contains(name)).map(|(_, value)| value)
    };
    if field(&["subpath", "volume-subpath"]).is_some() {
        return Err(PART.to_owned());
    }

    let target = match field(&["target", "destination", "dst", "dest"]) {
        Some(target) if !mount.contains('"') => target,
        _ => return Err("a `--mount` has quotes, or no target".to_owned()),
    };
    let source = field(&["source", "src"]).filter(|source| !source.is_empty());
    match (field(&["type"]).unwrap_or("volume"), source) {
        ("bind", Some(source)) => add(spec, &absolute(directory, source), target, directory),
        ("volume", Some(source)) => add(spec, source, target, directory),
        ("volume" | "tmpfs" | "ramfs", _) => add_anonymous(spec, target),
        _ => return Err("a `--mount` is neither a path of the host nor a volume".to_owned()),
    }
    Ok(())
}

fn add_anonymous(spec: &mut ContainerSpec, target: &str) {
    spec.volumes.push(ContainerVolume { name: None, container: cleaned(target) });
}
