//! Distinguishes etcd from other programs by their names.

use crate::model::etcd_config::disk_overlay::file_name;
use crate::model::etcd_config::{ContainerEngine, FetchedFile};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProgramKind {
    Etcd,
    /// A program that talks to etcd or reads its files.
    Tool,
    Shell,
    Env,
    /// A wrapper that runs a command unchanged, with another priority or on other processors.
    Scheduler,
    ContainerRuntime,
    Other,
}

impl ProgramKind {
    pub(super) fn named(path: &str) -> Self {
        match file_name(path) {
            "etcdctl" | "etcdutl" | "etcdplan" => Self::Tool,
            "sh" | "bash" | "dash" | "ash" => Self::Shell,
            "env" => Self::Env,
            "nice" | "ionice" | "taskset" | "chrt" | "numactl" => Self::Scheduler,
            "docker" | "podman" | "nerdctl" | "ctr" | "rkt" => Self::ContainerRuntime,
            name if is_etcd(name) => Self::Etcd,
            _ => Self::Other,
        }
    }

    /// Whether it only starts the program that its arguments name.
    pub(super) const fn is_launcher(self) -> bool {
        matches!(self, Self::Shell | Self::Env | Self::Scheduler)
    }
}

/// Whether this first argument makes etcd a proxy, which is not a member.
pub(super) fn is_proxy(argument: &str) -> bool {
    matches!(argument, "gateway" | "grpc-proxy")
}

/// Returns the container engine that a program runs, if any. The name is not enough, because podman's compatibility
/// package installs a script called `docker`.
pub(super) fn engine(path: &str, file: Option<&FetchedFile>) -> Option<ContainerEngine> {
    let named = file_name(path).parse().ok()?;
    let Some(file) = file else { return Some(named) };
    let mut words = script(file).into_iter().flat_map(rough_words).chain([file.real_path.as_str()]);
    Some(if words.any(|word| file_name(word) == "podman") {
        ContainerEngine::Podman
    } else {
        named
    })
}

/// Returns an image's name without its registry, namespace, tag or digest.
pub(super) fn image_name(image: &str) -> &str {
    file_name(image).split([':', '@']).next().unwrap_or_default()
}

/// Whether an image is etcd itself: `etcd`, `etcd-arm64` and `mirrored-coreos-etcd`, but not `etcd-backup`.
pub(super) fn is_etcd_image(image: &str) -> bool {
    let is_platform =
        |part: &&str| matches!(*part, "amd64" | "arm" | "arm64" | "ppc64le" | "s390x");
    let origins = ["mirrored", "hardened", "coreos", "bitnami", "docker"];
    let parts = image_name(image).split('-').skip_while(|part| origins.contains(part));
    is_etcd(&parts.filter(|part| !is_platform(part)).collect::<Vec<_>>().join("-"))
}

/// Returns the text of a file if it is a script, which begins with `#!`.
pub(super) fn script(file: &FetchedFile) -> Option<&str> {
    file.text.as_deref().filter(|text| text.starts_with("#!"))
}

pub(super) fn verify_is_etcd(
    path: &str,
    file: Option<&FetchedFile>,
    arguments: &[String],
) -> Result<(), String> {
    let name = file_name(path);
    let why = match (ProgramKind::named(path), arguments.first()) {
        _ if file.and_then(script).is_some() => format!("`{path}` is a wrapper script"),
        (ProgramKind::Etcd, Some(mode)) if is_proxy(mode) => {
            format!("`etcd {mode}` is not a member")
        }
        (ProgramKind::Etcd, _) => return Ok(()),
        (ProgramKind::ContainerRuntime, _) => {
            format!("`ExecStart=` runs a container with `{name}`")
        }
        _ => format!("`ExecStart=` runs `{name}`, not etcd"),
    };
    Err(why)
}

/// Splits a command or script into approximate words without parsing it, and skips comment lines.
pub(super) fn rough_words(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let is_separator = |c: char| c.is_whitespace() || "\"'`\\=,;:|&<>(){}".contains(c);
    lines.flat_map(move |line| line.split(is_separator)).filter(|word| !word.is_empty())
}

/// Whether a command or a script names etcd as a program or an image. `/var/lib/etcd` is neither.
pub(super) fn mentions_etcd(text: &str) -> bool {
    let words: Vec<&str> = rough_words(text).collect();
    let is_program = |word: &&str| {
        let is_data = word.starts_with('/')
            && !["/opt/", "/usr/", "/home/"].iter().any(|folder| word.starts_with(folder))
            && !word.contains("bin/");
        is_etcd(word.split('@').next().unwrap_or_default()) && !is_data
    };
    words.iter().any(is_program) && !words.iter().any(|word| is_proxy(word))
}

/// Whether a program is called `etcd`, also with a version: `etcd3`, `etcd-3.5.21`, `etcd-v3.5.21-linux-amd64`.
pub(crate) fn is_etcd(path: &str) -> bool {
    file_name(path).strip_prefix("etcd").is_some_and(|rest| {
        let version = rest.trim_start_matches(['-', '_', '.']).trim_start_matches('v');
        rest.is_empty() || version.starts_with(|c: char| c.is_ascii_digit())
    })
}
