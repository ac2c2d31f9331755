//! Finds the kubelet's static pod manifests, and those among them that run etcd.

use std::collections::BTreeSet;

use serde::Deserialize;

use crate::live::drivers::ssh::probe::installation::{Installation, InstallationTemplate};
use crate::model::etcd_config::{EtcdPod, FetchedFiles};
use crate::model::evidence::hosts::ManifestState;

/// kubeadm's directory for static pods. It is assumed if no kubelet's flags or configuration name one.
const USUAL_FOLDER: &str = "/etc/kubernetes/manifests";
const USUAL_CONFIGURATION: &str = "/var/lib/kubelet/config.yaml";

/// The pattern for the manifests of k3s and RKE2. Those programs rewrite them, so etcdplan never edits them.
const MANAGED: &str = "/var/lib/rancher/*/agent/pod-manifests/*";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct KubeletConfigFile {
    static_pod_path: Option<String>,
}

/// Returns the directory from which the kubelet reads static pods.
pub(super) fn folder(kubelets: &[Vec<String>], files: &FetchedFiles) -> Option<String> {
    let of_kubelet = |arguments: &Vec<String>| {
        let file = flag(arguments, "config").into_iter().filter_map(|path| files.get(path));
        let folder = flag(arguments, "config-dir")
            .map(|folder| format!("{}/*.conf", FetchedFiles::literal(folder)));
        let all = file.chain(folder.iter().flat_map(|pattern| files.matching(pattern)));
        let configured = all.filter_map(|file| configured(file.text.as_ref()?)).last();
        flag(arguments, "pod-manifest-path").map(str::to_owned).or(configured)
    };

    let of_file = || configured(files.get(USUAL_CONFIGURATION)?.text.as_ref()?);
    let folder = if kubelets.is_empty() { of_file() } else { kubelets.iter().find_map(of_kubelet) };
    folder.map(|folder| folder.trim_end_matches('/').to_owned())
}

/// A static pod manifest, either active or parked where the kubelet does not read it.
pub(super) struct StaticPodFile<'a> {
    pub path: String,
    pub state: ManifestState,
    pub text: &'a str,
    pub is_managed: bool,
}

/// Lists the host's manifests, the active ones before the parked ones. The kubelet reads every file in its directory
/// whose name has no leading dot, even a backup copy.
pub(super) fn manifests<'a>(
    kubelets: &[Vec<String>],
    files: &'a FetchedFiles,
) -> Vec<StaticPodFile<'a>> {
    let folder =
        FetchedFiles::literal(&folder(kubelets, files).unwrap_or_else(|| USUAL_FOLDER.to_owned()));
    let managed: BTreeSet<_> = files.matching(MANAGED).iter().map(|file| &file.path).collect();
    let every_file = format!("{folder}/*");

    let mut all = Vec::<StaticPodFile<'_>>::new();
    for pattern in [&*every_file, &folder, &ManifestState::parked(&every_file), MANAGED] {
        for file in files.matching(pattern) {
            let (state, path) = ManifestState::of_file(&file.path);
            if let Some(text) = &file.text
                && all.iter().all(|earlier| earlier.path != path)
            {
                all.push(StaticPodFile {
                    path,
                    state,
                    text,
                    is_managed: managed.contains(&file.path),
                });
            }
        }
    }
    all
}

pub(super) fn pods(
    kubelets: &[Vec<String>],
    templates: &[InstallationTemplate],
    files: &FetchedFiles,
) -> Vec<Installation> {
    let (present, mut absent) = (manifests(kubelets, files), Vec::new());
    for template in templates {
        if let InstallationTemplate::Pod { manifest, text } = template
            && present.iter().all(|other| other.path != *manifest)
        {
            let (path, state) = (manifest.clone(), ManifestState::Absent);
            absent.push(StaticPodFile { path, state, text, is_managed: false });
        }
    }

    let read = |StaticPodFile { path, state, text, is_managed }| {
        let pod = EtcdPod::read(&path, text, files)?;
        Some(Installation::Pod { manifest: path, text: text.to_owned(), state, is_managed, pod })
    };
    present.into_iter().chain(absent).filter_map(read).collect()
}

fn configured(text: &str) -> Option<String> {
    serde_yaml::from_str::<KubeletConfigFile>(text)
        .ok()?
        .static_pod_path
        .filter(|path| !path.is_empty())
}

/// The last value of a flag, as Kubernetes' programs parse it.
pub(super) fn flag<'a>(arguments: &'a [String], name: &str) -> Option<&'a str> {
    let next = arguments.iter().skip(1).map(Some).chain([None]);
    let values = arguments.iter().zip(next).filter_map(|(word, next)| {
        let rest = word.strip_prefix("--")?.strip_prefix(name)?;
        if rest.is_empty() { next.map(String::as_str) } else { rest.strip_prefix('=') }
    });
    values.last()
}
