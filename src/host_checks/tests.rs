//! Tests of the host checks, on a cluster of three with a bare fourth host.

mod container;
mod control_plane;
mod disk;
pub(crate) mod fixture;
mod installer;
mod kubespray;
mod leftover_override;
mod listener;
mod lost_host;
mod moves;
mod new_host;
mod obstacles;
mod readiness;
mod reboot;
mod recorded;
mod recovery;
mod refresh;
mod relocation;
mod removed_data;
mod setting_rule;
mod settings;
mod sudo_log;
mod tls;
mod trust;
mod unconfigured_data;
mod upgrade;
mod whole_list;
