//! Flatcar's `etcd-wrapper`, which hands its arguments and its whole environment to etcd under Docker.

use std::collections::BTreeSet;

use crate::model::etcd_config::systemd::container::{ContainerLauncher, UnitContainer, mounts};
use crate::model::etcd_config::systemd::environment::UnitEnvironment;
use crate::model::etcd_config::text::traced::TracedText;
use crate::model::etcd_config::{
    BindMount, ContainerEngine, ContainerSpec, FetchedFile, SettingName, program_names,
};

pub(in crate::model::etcd_config::systemd) const ENGINE: &str = "/usr/bin/docker";
/// The variable that holds the full image name. It overrides the repository and the tag.
pub(in crate::model::etcd_config::systemd) const IMAGE: &str = "ETCD_IMAGE";
pub(in crate::model::etcd_config::systemd) const TAG: &str = "ETCD_IMAGE_TAG";

const DATA_DIR: &str = "/var/lib/etcd";
const CERTIFICATES: &str = "/etc/ssl/certs";

pub(in crate::model::etcd_config::systemd) fn is_wrapper(path: &str) -> bool {
    let rest = ["/usr/lib/", "/usr/lib64/", "/lib/"].iter().find_map(|lib| path.strip_prefix(lib));
    matches!(rest, Some("flatcar/etcd-wrapper" | "coreos/etcd-wrapper"))
}

/// Describes the container that `etcd-wrapper` would create from these arguments and variables.
pub(in crate::model::etcd_config::systemd) fn container(
    wrapper: Option<&FetchedFile>,
    arguments: &[String],
    outside: &UnitEnvironment,
) -> Result<UnitContainer, String> {
    program_names::verify_is_etcd("etcd", None, arguments)?;
    // Old releases have a wrapper for rkt at the same path.
    if !wrapper.and_then(program_names::script).is_some_and(|text| text.contains("docker run")) {
        return Err("`etcd-wrapper` is missing, or does not use Docker".to_owned());
    }

    for (name, variable) in &outside.variables {
        if variable.value.text().contains(['\n', '\r']) {
            return Err(format!("`{name}` has a line break, which `etcd-wrapper` cannot pass on"));
        }
        if name.starts_with("ETCD_")
            && let Some(what) = variable.value.unknown()
        {
            return Err(format!("`{name}` has {what}"));
        }
    }

    let needed =
        |name| value(outside, name).ok_or_else(|| format!("`etcd-wrapper` needs `{name}`"));
    let image = match value(outside, IMAGE) {
        Some(image) => image,
        None => before_tag(outside) + &needed(TAG)?,
    };

    let mut spec = ContainerSpec {
        engine: ContainerEngine::Docker,
        name: Some("etcd-member".to_owned()),
        mounts: Vec::new(),
        volumes: Vec::new(),
        user: Some(needed("ETCD_USER")?),
        has_host_network: true,
        published_ports: Vec::new(),
        entrypoint: Some("/usr/local/bin/etcd".to_owned()),
        command: None,
        working_dir: None,
        extra_hosts: Vec::new(),
    };
    mounts::add(&mut spec, &needed("ETCD_DATA_DIR")?, DATA_DIR, "/");
    mounts::add(&mut spec, &needed("ETCD_SSL_DIR")?, CERTIFICATES, "/");
    for path in ["/run", "/usr/share/ca-certificates"] {
        spec.mounts.push(BindMount { host: path.to_owned(), container: path.to_owned() });
    }

    Ok(UnitContainer {
        spec,
        image,
        launcher: ContainerLauncher::FlatcarWrapper,
        outside: outside.clone(),
        inside: inside(outside, arguments),
        passed_on: BTreeSet::new(),
    })
}

/// Returns the image's repository, followed by a colon.
pub(in crate::model::etcd_config::systemd) fn before_tag(outside: &UnitEnvironment) -> String {
    outside.text("ETCD_IMAGE_URL").unwrap_or_default() + ":"
}

/// Returns a variable's value, unless it is empty: the wrapper treats an empty variable as unset.
pub(in crate::model::etcd_config::systemd) fn value(
    outside: &UnitEnvironment,
    name: &str,
) -> Option<String> {
    outside.text(name).filter(|value| !value.is_empty())
}

/// Returns the variables that etcd gets in the container, without those that only configure the wrapper.
fn inside(outside: &UnitEnvironment, arguments: &[String]) -> UnitEnvironment {
    let mut inside = UnitEnvironment { files: Vec::new(), ..outside.clone() };
    inside.variables.retain(|name, _| {
        !name.starts_with(IMAGE)
            && !name.starts_with("RKT_")
            && !matches!(name.as_str(), "ETCD_USER" | "ETCD_SSL_DIR" | "ETCD_OPTS")
    });

    if arguments.iter().any(|word| word.starts_with("--name") || word.starts_with("-name")) {
        inside.variables.remove(SettingName::NAME.as_str());
    }
    if let Some(variable) = inside.variables.get_mut(SettingName::DATA_DIR.as_str()) {
        variable.value = TracedText::file(&variable.file, DATA_DIR);
    }
    inside
}
