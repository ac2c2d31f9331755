//! Parses the mounts of a compose service.

use serde_json::Value;

use crate::model::etcd_config::compose::values::{path_in, text_of};

/// An item of a service's `volumes`, `tmpfs`, `secrets` or `configs`, in the short or the long form.
pub(super) struct ComposeMount {
    pub source: Option<String>,
    pub target: String,
    pub is_bind: bool,
}

impl ComposeMount {
    pub(super) fn read(field: &str, item: &Value) -> Self {
        let (source, target) = match item.as_str() {
            None => (text_of(item, "source"), text_of(item, "target")),
            Some(short) => {
                let mut parts = short.split(':').map(str::to_owned);
                match (field, parts.next(), parts.next()) {
                    ("tmpfs", target, _) | ("volumes", target, None) => (None, target),
                    (_, source, target) => (source, target),
                }
            }
        };

        let is_bind = text_of(item, "type").as_deref() == Some("bind")
            || source.as_ref().is_some_and(|source| source.starts_with(['.', '/', '~']));
        let folder = if field == "secrets" { "/run/secrets" } else { "/" };
        let target = path_in(folder, &target.or(source.clone()).unwrap_or_default());
        Self { source, target, is_bind }
    }
}
