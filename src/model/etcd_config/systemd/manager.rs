//! The values that systemd's service manager contributes to every unit.

use std::collections::BTreeMap;

/// The host's values that systemd uses for a unit's specifiers and default environment.
#[derive(Clone, Debug, Default)]
pub(crate) struct SystemdManager {
    pub host_name: String,
    pub machine_id: String,
    /// The variables that every unit inherits, from `systemctl show-environment`.
    pub environment: BTreeMap<String, String>,
}
