//! Which members have converted their data for a downgrade.
//!
//! The cluster version drops once the members that answer have done so. That says nothing about a member that is down.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::help::{HintFlag, HintPremise, HintTask};
use crate::base::version::Version;
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};

/// The members known to have converted their data for a downgrade, as seen by this run or an unfinished earlier one.
#[derive(Debug, Default)]
pub(super) struct ConvertedMembers(pub BTreeSet<MemberId>);

impl ConvertedMembers {
    /// Records the answering members as converted once the cluster version has dropped. Clears the set after the
    /// downgrade.
    pub(super) fn note(&mut self, observation: &Observation) {
        if observation.version.and_then(|cluster| downgraded_from(cluster, observation)).is_some() {
            let answering = observation.members.iter().filter(|member| member.version.is_some());
            self.0.extend(answering.map(|member| member.id));
        } else if observation.leader.is_some()
            && !observation.disturbances.contains_key(&Disturbance::Downgrade)
        {
            self.0.clear();
        }
    }

    /// Returns a refusal if a member is down and may not have converted its data, which the `older` etcd then cannot
    /// read.
    pub(super) fn refusal(
        &self,
        older: Version,
        member: &LiveMember,
        observation: &Observation,
    ) -> Option<Finding> {
        let newer = downgraded_from(older, observation)?;
        if member.version.is_some() || member.name.is_none() || self.0.contains(&member.id) {
            return None;
        }

        let message =
            format!("{member} is down, and may not have converted its data for etcd {older}");
        let go_on = HintTask::Install(newer.minor)
            .say(format!(
                "start {member} on its host with etcd {newer}, and run the same command again"
            ))
            .asks(HintTask::BringBack)
            .about([&member]);
        let call_off =
            format!("set `cluster.version` to the newer version, and pass `--restart {member}`");
        Some(
            Code::NotReadyForDowngrade.refusal(message).help(go_on).help(
                HintPremise::Goal
                    .say(format!("to cancel the downgrade: {call_off}"))
                    .asks(HintTask::CancelDowngrade)
                    .asks(HintTask::Run(HintFlag::restart(member).into())),
            ),
        )
    }
}

/// The newer version that some member still runs, if a downgrade to the `older` one is enabled.
fn downgraded_from(older: Version, observation: &Observation) -> Option<Version> {
    if !observation.disturbances.contains_key(&Disturbance::Downgrade) {
        return None;
    }

    let newest = observation.members.iter().filter_map(|member| member.version).max()?;
    older.is_minor_before(newest).then_some(newest)
}
