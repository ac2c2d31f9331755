//! The steps of each change, and why each is there.
//!
//! | a member | steps |
//! |---|---|
//! | joins | `addLearner`, `start`, `promote` |
//! | leaves | `remove`, `stop`, and `wipe` if the new member needs its directory |
//! | has left | what it still needs of `stop` and `wipe` |
//! | stays | what it needs of `updatePeerURLs`, `stop`, `moveData`, `start`, `restart`, `promote` |

use std::borrow::Cow;

use crate::model::cluster::member::{Health, Name, Role};
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::diff::{Change, ChangeKind};
use crate::plan::{Plan, Step};

/// The steps of one member. They run together, so no member is left with a half-finished change. Only the cleanup of a
/// host that may be gone is postponed to the end.
#[derive(Clone, Debug)]
pub struct Sequence<'a> {
    /// The change that these steps belong to.
    pub change: &'a Change,
    /// The member's entry in the file; `None` if it leaves.
    pub wanted: Option<&'a MemberSpec>,
    /// The live member; `None` if it is new.
    pub live: Option<&'a LiveMember>,
    /// The steps, in order.
    pub steps: Vec<Step>,
}

/// Returns the steps of a change, as one sequence per member. A replacement has two: one joins, and one leaves.
pub fn sequences<'a>(change: &'a Change, plan: &'a Plan) -> Vec<Sequence<'a>> {
    let sequence = |wanted, live, steps| Sequence { change, wanted, live, steps };
    let (wanted, live) = (plan.wanted(change), plan.live(change));
    if let (Some(new), Some(old)) = (wanted, live)
        && !change.kind.removes()
    {
        return vec![sequence(wanted, live, stay(change, new, old, plan))];
    }

    let joining = wanted.map(|new| sequence(wanted, None, join(new)));
    let leaving = live.map(|old| sequence(None, live, leave(change, old, plan)));
    joining.into_iter().chain(leaving).collect()
}

impl Sequence<'_> {
    /// Whether this removes a dead or unreachable member whose address and directory no other member needs. Its host
    /// may be gone too.
    pub fn may_be_gone(&self, topology: &Topology) -> bool {
        let Some(old) = self.live else { return false };
        self.wanted.is_none()
            && matches!(old.health, Health::Dead | Health::Unknown)
            && !topology.members.iter().any(|new| new.needs_place_of(old, topology))
    }
}

fn join(new: &MemberSpec) -> Vec<Step> {
    let add = Op::AddLearner { peer_urls: new.peer_urls.clone() };
    let start = Op::Start { at: new.place() };
    steps(
        &new.name,
        [
            (true, add, "a learner does not affect quorum while it starts and catches up".into()),
            (true, start, "it joins the cluster".into()),
            (new.role == Role::Voter, Op::Promote, "it votes once it is in sync".into()),
        ],
    )
}

fn leave(change: &Change, old: &LiveMember, plan: &Plan) -> Vec<Step> {
    let at = &plan.topology.place_of(old);
    let needs_directory = |other: &&Change| {
        plan.wanted(other).is_some_and(|new| new.needs_directory_of(old, &plan.topology))
    };
    let (coming, staying): (Vec<_>, Vec<_>) =
        plan.changes.iter().filter(needs_directory).partition(|other| other.arrives());
    // A new member never starts on old data. A directory that a remaining member may use is not wiped.
    let is_cleared = !coming.is_empty() || plan.topology.policy.wipe_removed;
    let wipes = is_cleared && staying.is_empty();
    let why_it_stops = if is_cleared && !wipes {
        "it must not keep running; its directory stays, since another member may use it"
    } else {
        "a removed etcd exits, and systemd would restart it"
    };

    let clean_up = plan.clean_up_of(old.id);
    let stops = (wipes || old.health.may_run()) && clean_up.is_none_or(|it| !it.is_stopped);
    steps(
        &change.member,
        [
            (clean_up.is_none(), Op::Remove, change.reason.clone()),
            (stops, Op::Stop { at: at.clone() }, why_it_stops.into()),
            (wipes, Op::Wipe { at: at.clone() }, "its data must not be reused".into()),
        ],
    )
}

/// Returns the steps for a member that keeps its id.
fn stay(change: &Change, new: &MemberSpec, old: &LiveMember, plan: &Plan) -> Vec<Step> {
    use ChangeKind::{Keep, Move, Readdress, Rename, Restart, Upgrade};

    let readdressed = new.peer_urls != old.peer_urls;
    let (topology, moves) = (&plan.topology, change.kind == Move);
    let copies = moves && plan.begun_move_of(old.id).is_none_or(|begun| !begun.is_copied);
    // With one or two voters, stopping one loses the quorum that the update needs.
    let update_first = !moves || topology.voters().count() <= 2;
    // A member that looks dead may be hung, so a requested restart is never reduced to a start.
    let starts = moves || (!matches!(change.kind, Keep | Restart) && !old.health.may_run());
    let restarts = !starts && matches!(change.kind, Readdress | Rename | Upgrade | Restart);
    let promotes = old.role == Role::Learner && new.role == Role::Voter;

    let update = Op::UpdatePeerUrls { peer_urls: new.peer_urls.clone() };
    let from =
        &if moves && !readdressed { topology.last_place_of(old) } else { topology.place_of(old) };
    let to = &new.place();
    let version = topology.cluster.version.or(old.version);
    let stop = Op::Stop { at: from.clone() };
    let move_data = Op::MoveData { from: from.clone(), to: to.clone() };
    let start = Op::Start { at: to.clone() };
    let restart = Op::Restart { at: to.clone(), version };
    let known = "the other members must know the new address before this member uses it";
    let reason = || change.reason.clone();
    steps(
        &change.member,
        [
            (readdressed && update_first, update.clone(), known.into()),
            (copies, stop, "its data is copied while nothing writes to it".into()),
            (copies, move_data, reason()),
            (
                readdressed && !update_first,
                update,
                "the address changes after the copy, so a failed copy changes nothing".into(),
            ),
            (starts, start, reason()),
            (restarts, restart, reason()),
            (promotes, Op::Promote, "it votes once it is in sync".into()),
        ],
    )
}

/// Builds the steps whose condition is true.
fn steps<const N: usize>(member: &Name, steps: [(bool, Op, Cow<'static, str>); N]) -> Vec<Step> {
    let needed = steps.into_iter().filter(|(is_needed, ..)| *is_needed);
    let step = |(_, op, reason): (_, Op, _)| Step::new(op.on(member), reason);
    needed.map(step).collect()
}
