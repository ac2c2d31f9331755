//! The URLs of the kubelet's health probes.

use std::collections::BTreeSet;

use serde_yaml::Value;

use crate::base::url::{Url, Urls};

/// Returns the URLs of the HTTP probes of etcd's container, with named ports resolved. A probe without a host uses the
/// node's address, which is written as `0.0.0.0`.
pub(super) fn urls(manifest: &str) -> Urls {
    let pod: Value = serde_yaml::from_str(manifest).unwrap_or_default();
    let containers = pod.get("spec").and_then(|spec| spec.get("containers")?.as_sequence());
    let containers = containers.map_or_default(Vec::as_slice);
    let is_etcd = |container: &&Value| {
        containers.len() == 1 || container.get("name").is_some_and(|name| name == "etcd")
    };
    let Some(etcd) = containers.iter().find(is_etcd) else { return Urls::default() };

    let url = |probe: &str| {
        let request = etcd.get(probe)?.get("httpGet")?;
        let (port, text) = (request.get("port")?, |name| request.get(name).and_then(Value::as_str));
        let named = || {
            etcd.get("ports")?.as_sequence()?.iter().find(|entry| entry.get("name") == Some(port))
        };
        let port = port.as_u64().or_else(|| named()?.get("containerPort")?.as_u64())?;
        let scheme = text("scheme").unwrap_or("http").to_lowercase();
        Some(
            Url::observed(&format!("{scheme}://0.0.0.0:{port}"))
                .on_host(text("host").unwrap_or("0.0.0.0")),
        )
    };

    let urls: BTreeSet<_> =
        ["livenessProbe", "readinessProbe", "startupProbe"].into_iter().filter_map(url).collect();
    urls.into_iter().collect()
}
