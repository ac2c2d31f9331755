//! Where the kubelet reads static pods, and those of them that run etcd.

use std::collections::BTreeSet;

use serde::Deserialize;

use crate::config::Files;
use crate::evidence::hosts::ManifestState;
use crate::machines::ssh::probe::installation::{Installation, Template};

/// kubeadm's paths. They are assumed if no kubelet runs, because only its command line names others.
const USUAL_FOLDER: &str = "/etc/kubernetes/manifests";
const USUAL_CONFIGURATION: &str = "/var/lib/kubelet/config.yaml";

/// k3s and RKE2 write their manifests anew, so those are never edited.
const MANAGED: &str = "/var/lib/rancher/*/agent/pod-manifests/*";

/// The suffix of a stopped member's manifest. That name also begins with a dot (`stop/static_pod.sh`).
const PARKED: &str = ".stopped";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Configuration {
    static_pod_path: Option<String>,
}

/// The folder from which the kubelet reads static pods.
pub(super) fn folder(kubelets: &[Vec<String>], files: &Files) -> Option<String> {
    let of_kubelet = |arguments: &Vec<String>| {
        let file = flag(arguments, "config").into_iter().filter_map(|path| files.get(path));
        let folder = flag(arguments, "config-dir")
            .map(|folder| format!("{}/*.conf", Files::literal(folder)));
        let all = file.chain(folder.iter().flat_map(|pattern| files.matching(pattern)));
        let configured = all.filter_map(|file| configured(file.text.as_ref()?)).last();
        flag(arguments, "pod-manifest-path").map(str::to_owned).or(configured)
    };
    let of_file = || configured(files.get(USUAL_CONFIGURATION)?.text.as_ref()?);
    let folder = if kubelets.is_empty() { of_file() } else { kubelets.iter().find_map(of_kubelet) };
    folder.map(|folder| folder.trim_end_matches('/').to_owned())
}

/// The kubelet reads every file in its folder whose name has no leading dot, even a backup copy.
pub(super) fn pods(
    kubelets: &[Vec<String>],
    templates: &[Template],
    files: &Files,
) -> Vec<Installation> {
    let folder =
        Files::literal(&folder(kubelets, files).unwrap_or_else(|| USUAL_FOLDER.to_owned()));
    let managed: BTreeSet<_> = files.matching(MANAGED).iter().map(|file| &file.path).collect();
    let patterns =
        [format!("{folder}/*"), folder.clone(), format!("{folder}/.*{PARKED}"), MANAGED.to_owned()];
    let (mut pods, mut seen) = (Vec::new(), BTreeSet::new());
    for file in patterns.iter().flat_map(|pattern| files.matching(pattern)) {
        let (path, state) = match unparked(&file.path) {
            Some(path) => (path, ManifestState::Parked),
            None => (file.path.clone(), ManifestState::Active),
        };
        if let Some(text) = file.text.as_ref().filter(|_| seen.insert(path.clone())) {
            let is_managed = managed.contains(&file.path);
            pods.extend(Installation::pod(&path, text, state, is_managed, files));
        }
    }
    for template in templates {
        if let Template::Pod { manifest, text } = template
            && !seen.contains(manifest)
        {
            pods.extend(Installation::pod(manifest, text, ManifestState::Absent, false, files));
        }
    }
    pods
}

/// Where a stopped member's manifest is.
pub(in crate::machines::ssh) fn parked(manifest: &str) -> String {
    let (folder, name) = manifest.rsplit_once('/').unwrap_or(("", manifest));
    format!("{folder}/.{name}{PARKED}")
}

fn unparked(path: &str) -> Option<String> {
    let (folder, name) = path.rsplit_once('/')?;
    Some(format!("{folder}/{}", name.strip_prefix('.')?.strip_suffix(PARKED)?))
}

fn configured(text: &str) -> Option<String> {
    serde_yaml::from_str::<Configuration>(text)
        .ok()?
        .static_pod_path
        .filter(|path| !path.is_empty())
}

fn flag<'a>(arguments: &'a [String], name: &str) -> Option<&'a str> {
    let next = arguments.iter().skip(1).map(Some).chain([None]);
    let values = arguments.iter().zip(next).filter_map(|(word, next)| {
        let rest = word.strip_prefix("--")?.strip_prefix(name)?;
        if rest.is_empty() { next.map(String::as_str) } else { rest.strip_prefix('=') }
    });
    values.last()
}
