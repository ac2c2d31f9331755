//! The values that systemd's service manager contributes to every unit.

use std::collections::BTreeMap;

/// What systemd itself adds to the text of a unit.
#[derive(Clone, Debug, Default)]
pub(crate) struct Manager {
    pub host_name: String,
    pub machine_id: String,
    /// `systemctl show-environment`.
    pub environment: BTreeMap<String, String>,
}
