//! Tracks the hosts on which the `install` hook may have left an etcd that has not run there yet.
//!
//! The version that a member runs says nothing about the version that its host will start. So a run records each call
//! of that hook in the cluster before it begins, and the record counts until the member is seen to have started with
//! it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Code, Finding};
use crate::base::help::{HintPremise, HintTask};
use crate::base::version::Version;
use crate::model::cluster::member::MemberId;
use crate::model::cluster::model::is_same_start;
use crate::model::cluster::observation::{LiveMember, Observation};

/// The last call of the `install` hook for each host, by the host's address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Installs")]
pub(crate) struct InstallRecords(pub BTreeMap<String, InstallRecord>);

/// A call of the `install` hook. It may have taken effect fully, partly, or not at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Install")]
pub(crate) struct InstallRecord {
    /// The version that the hook was asked for.
    pub version: Version,
    /// The member that the hook ran for.
    #[serde(rename = "memberID")]
    pub member: MemberId,
    /// The start time of the member's process when the hook was called, if the member reported one.
    pub started_at: Option<u64>,
    /// Whether the member may have been running when the `install` hook was called.
    pub was_running: bool,
}

impl InstallRecord {
    pub(crate) fn new(version: Version, member: &LiveMember) -> Self {
        let (started_at, was_running) = (member.started_at, member.health.may_run());
        Self { version, member: member.id, started_at, was_running }
    }

    /// Whether the member has started since the hook was called, and runs the installed version.
    pub(crate) fn is_proven(self, live: &Observation) -> bool {
        live.member(self.member).is_some_and(|member| {
            let is_old = self.was_running && is_same_start(self.started_at, member.started_at);
            member.version == Some(self.version) && !is_old
        })
    }
}

impl InstallRecords {
    /// Returns the `install` hook calls whose member is not yet known to have started with the installed version.
    pub(crate) fn unproven(&self, live: &Observation) -> Self {
        let mut unproven = self.clone();
        unproven.0.retain(|_, install| !install.is_proven(live));
        unproven
    }

    /// Finds the `install` hook call for a member, by its id or its host. After a restore, the member on that host has
    /// a different id.
    pub(crate) fn of(&self, member: &LiveMember) -> Option<InstallRecord> {
        let is_its = |(host, install): &(&String, &InstallRecord)| {
            install.member == member.id || member.peer_urls.iter().any(|url| url.host() == *host)
        };
        self.0.iter().find(is_its).map(|(_, install)| *install)
    }

    /// Warns about each of `members` that has a recorded `install` hook call, since it is unknown which etcd its next
    /// start will use.
    pub(crate) fn warnings<'a>(
        &self,
        members: impl IntoIterator<Item = &'a LiveMember>,
    ) -> Vec<Finding> {
        let warning = |member: &LiveMember| {
            let version = self.of(member)?.version;
            let message = format!("it is unknown which etcd the next start of {member} will use");
            let is_older = member.version.is_some_and(|runs| version.is_minor_before(runs));

            Code::InstalledVersionUnknown
                .warning(message)
                .detail(format!(
                    "an apply began to install etcd {version} on its host, and {member} has not \
                     started with that since"
                ))
                .details(is_older.then(|| {
                    format!("etcd {version} cannot start there once a downgrade to it is cancelled")
                }))
                .help(
                    HintPremise::Goal
                        .say(
                            "to install `cluster.version` there and restart that member, apply a \
                             file that has `install.from` or an `install` hook",
                        )
                        .asks(HintTask::Apply),
                )
                .into()
        };

        members.into_iter().filter_map(warning).collect()
    }
}
