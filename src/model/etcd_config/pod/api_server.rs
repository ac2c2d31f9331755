//! The manifest of a static pod that runs Kubernetes' API server.

use crate::model::etcd_config::BindMount;
use crate::model::etcd_config::disk_overlay::file_name;
use crate::model::etcd_config::pod::container::command_line;
use crate::model::etcd_config::text::yaml::{YamlDocument, YamlNode};

/// The container that runs `kube-apiserver`.
pub(crate) struct ApiServerPod {
    pub arguments: Vec<String>,
    pub mounts: Vec<BindMount>,
}

impl ApiServerPod {
    /// Reads the API server's container from a manifest. Returns `None` if no such container is found.
    pub(crate) fn read(text: &str) -> Option<Self> {
        let document = YamlDocument::read_with_aliases(text).ok()?;
        let spec = document.root.get("spec")?;
        spec.list("containers").iter().find_map(|container| {
            let mut words = command_line(container).filter_map(YamlNode::text);
            (file_name(words.next()?) == "kube-apiserver").then(|| Self {
                arguments: words.map(str::to_owned).collect(),
                mounts: BindMount::of_container(spec, container),
            })
        })
    }
}
