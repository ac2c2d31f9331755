//! How far a rolling reboot has come. A restart may be repeated when in doubt, but a reboot may not. So each is
//! recorded in the intent before it is requested, with all that is needed to tell later whether it has happened.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::cluster::member::MemberId;

/// The state of each host's reboot, keyed by its member. Covers an apply, and the interrupted ones that it continues.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Reboots(pub BTreeMap<MemberId, HostRebootState>);

/// The state of one host's reboot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
#[schemars(rename = "Reboot")]
pub(crate) enum HostRebootState {
    /// The reboot is planned, and has not been requested yet.
    Due,
    /// The reboot request may have reached the host. Any `beforeReboot` hook has succeeded.
    Requested {
        /// The id of the boot before the request, if the driver can tell.
        boot: Option<BootId>,
        /// When the member's old process had started.
        started_at: Option<u64>,
    },
    /// The host has booted again.
    Done,
}

/// An identifier that changes each time a host boots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BootId(pub String);

impl Reboots {
    pub(crate) fn is_requested(&self, member: MemberId) -> bool {
        matches!(self.0.get(&member), Some(HostRebootState::Requested { .. }))
    }

    pub(crate) fn is_done(&self, member: MemberId) -> bool {
        self.0.get(&member) == Some(&HostRebootState::Done)
    }

    pub(crate) fn has_begun(&self, member: MemberId) -> bool {
        self.is_requested(member) || self.is_done(member)
    }
}
