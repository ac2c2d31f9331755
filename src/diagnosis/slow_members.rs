//! A member that has a leader, and is only too slow, has no fault on its host to guess at.

use super::outage::HostVerdict;
use crate::cluster::member::Name;
use crate::cluster::observation::Observation;
use crate::plan::start_obstacles::Cause;

/// The remedy for an unknown cause is a restart, after which the member would have the same backlog.
pub(crate) fn drop_guesses_about_slow_members(verdict: &mut HostVerdict, live: &Observation) {
    let is_slow = |name: &Name| {
        live.members.iter().any(|member| member.name.as_ref() == Some(name) && member.is_too_slow())
    };
    verdict.incidents.retain(|it| it.cause != Cause::Unknown || !it.members.iter().all(is_slow));
}
