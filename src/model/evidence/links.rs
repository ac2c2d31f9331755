//! Members that reach the leader, but not each other.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::cluster::member::{Health, MemberId, Role};
use crate::model::cluster::observation::{LiveMember, Observation};

/// Two followers, neither of which is connected to the other. If one of them leads, the other is cut off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BrokenLink(pub [MemberId; 2]);

/// Finds an isolated member that can count as healthy once the voter `going` is down.
///
/// An observation counts only one end of a broken link, and guesses which. The other end serves reads too, so the two
/// may change places if every member that then counts reaches all the others. The number of healthy voters stays the
/// same.
pub(crate) fn stand_in<'a>(
    links: &[BrokenLink],
    live: &'a Observation,
    going: MemberId,
) -> Option<&'a LiveMember> {
    let apart_from = |id: MemberId| {
        let ends = links.iter().filter(move |link| link.0.contains(&id)).flat_map(|link| link.0);
        ends.filter(move |end| *end != id).filter_map(|end| live.member(end))
    };
    let counts =
        |member: &LiveMember| member.role == Role::Voter && member.health == Health::Healthy;

    if !counts(live.member(going)?) {
        return None;
    }

    apart_from(going).find(|end| {
        end.health == Health::Isolated
            && apart_from(end.id).all(|other| other.id == going || !counts(other))
    })
}
