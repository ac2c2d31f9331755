//! Membership calls. Each is sent once, to one member. Only the next observation shows whether it took effect.

use std::collections::BTreeMap;

use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client, MemberAddOptions};
use tokio::time::Instant;

use super::login::is_auth_error;
use super::{Cluster, error_message, is_late, timeouts};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintMembers, StockHint};
use crate::model::cluster::member::{Health, MemberId, Name};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;

/// Errors that a retry cannot fix. etcd's gRPC codes do not distinguish them, so the messages are matched.
const REFUSALS: [&str; 7] = [
    "Peer URLs already exists",
    "bad leader transferee",
    "can only promote a learner member",
    "given member URLs are invalid",
    "invalid user ID or password",
    "re-configuration failed due to not enough started members",
    "too many learner members in cluster",
];

impl Cluster {
    /// Returns etcd's refusal if the user lacks the `root` role.
    ///
    /// The test requests the hash of a future revision: only that role may ask, and etcd computes nothing. A call that
    /// goes through raft would prove nothing: during an alarm, older versions of etcd apply it without checking the
    /// user.
    pub(crate) async fn denies_root(&self) -> Option<String> {
        let hash = async |mut client: Client| client.hash_kv(i64::MAX).await;
        for endpoint in self.endpoints() {
            match self.ask(&endpoint, timeouts::KEY, hash).await.map_err(|e| error_message(&e)) {
                Err(message) if self.is_denied(&endpoint, &message) => return Some(message),
                // A learner or a member that is down cannot tell.
                Err(message) if !message.ends_with("future revision") => {}
                _ => return None,
            }
        }
        None
    }

    /// Sends a membership call to a member that can serve it. `name` gives the name of each member of `live`.
    /// After a *not yet* error the call may still take effect; after a refusal it will not.
    pub async fn call(
        &self,
        live: &Observation,
        member: &Name,
        call: &Op,
        name: impl Fn(&LiveMember) -> Name,
    ) -> Result<(), Finding> {
        let find = |wanted: &Name| live.members.iter().find(|listed| name(listed) == *wanted);
        let target = find(member);
        let (id, urls) =
            arguments(call, target, find).map_err(|problem| refused(call, member, &problem))?;

        let via = choose_server(live, call, target, &self.state().refusals);
        let endpoint = via.and_then(|via| via.endpoint.as_ref());
        let endpoint = endpoint
            .ok_or_else(|| not_done_yet("no member that could handle the request answers"))?;
        if let Op::UpdatePeerUrls { .. } = call {
            self.forget_pages();
        }

        let sent = self.ask(endpoint, timeouts::CHANGE, async |mut client: Client| match call {
            Op::AddLearner { .. } => {
                let as_learner = MemberAddOptions::new().with_is_learner();
                client.member_add(urls.clone(), Some(as_learner)).await.map(drop)
            }
            Op::Promote => client.member_promote(id).await.map(drop),
            Op::MoveLeader { .. } => client.move_leader(id).await.map(drop),
            Op::UpdatePeerUrls { .. } => client.member_update(id, urls.clone()).await.map(drop),
            Op::Remove => {
                client.member_remove(id).await?;
                if live.disturbances.is_empty() {
                    return Ok(());
                }
                // A removed member's alarms stay active and block writes, so deactivate them. If that fails,
                // the next observation shows the alarm.
                for alarm in [AlarmType::Nospace, AlarmType::Corrupt] {
                    let mut options = AlarmOptions::new();
                    options.with_member(id);
                    let _ = client.alarm(AlarmAction::Deactivate, alarm, Some(options)).await;
                }
                Ok(())
            }
            _ => Err(etcd_client::Error::InvalidArgs("this is no membership call".to_owned())),
        });
        let sent = sent.await;

        let is_refused =
            matches!(&sent, Err(error) if error_message(error).starts_with("etcdserver: "));
        if *call == Op::Remove
            && !is_refused
            && let Some(removed) = target
        {
            let place = removed.endpoint.clone().map(|endpoint| (removed.id, endpoint));
            self.state().removed.extend(place);
        }

        sent.map_err(|error| {
            let message = error_message(&error);
            if message.ends_with("unhealthy cluster") {
                self.state().refusals.extend(via.map(|via| (via.id, Instant::now())));
            }

            // Logins fail while there is no leader. That is temporary, so it is not a refusal.
            if is_auth_error(&message) && !self.is_logged_out(endpoint) {
                refused(call, member, &message).help(StockHint::LogInAsRoot)
            } else if REFUSALS.iter().any(|refusal| message.ends_with(refusal)) {
                refused(call, member, &message)
            } else if let (Op::MoveLeader { to }, true) = (call, is_late(&error)) {
                not_elected(member, to).detail(message)
            } else if message.ends_with("unhealthy cluster") {
                Code::OutcomeUnknown
                    .not_yet(
                        "etcd accepts this change only after its members have been connected for 5 \
                         s",
                    )
                    .help(
                        Hint::when("if this lasts (`etcdserver: unhealthy cluster`)")
                            .say("restart the voter that has lost a peer")
                            .run(HintFlag::Restart(HintMembers::NAME)),
                    )
            } else {
                not_done_yet(&message)
            }
        })
    }
}

fn refused(call: &Op, member: &Name, message: &str) -> Finding {
    let call = call.stored_name();
    Code::RefusedByEtcd.refusal(format!("etcd refuses {call} {member}: {message}"))
}

/// Builds the refusal for a failed leadership transfer. It is not retried: each attempt can block writes for 1 to 2 s
/// while the old leader tries to hand over.
fn not_elected(leader: &Name, to: &Name) -> Finding {
    Code::NextLeaderUnhealthy
        .refusal(format!("{to} did not take over leadership from {leader}"))
        .help(format!("check that {to} and all other members reach each other"))
        .help(
            "or let another member lead, and run the same command again: `etcdctl move-leader ID`",
        )
}

pub(super) fn not_done_yet(message: &str) -> Finding {
    Code::OutcomeUnknown.not_yet(format!("etcd has not done this yet: {message}"))
}

/// Returns the member id and the peer URLs to pass in a membership call. The id is 0 when adding a learner.
fn arguments<'a>(
    call: &Op,
    target: Option<&'a LiveMember>,
    find: impl Fn(&Name) -> Option<&'a LiveMember>,
) -> Result<(u64, Vec<String>), String> {
    let (member, urls) = match call {
        Op::AddLearner { peer_urls } => return Ok((0, peer_urls.as_peer_urls()?)),
        Op::UpdatePeerUrls { peer_urls } => (target, peer_urls.as_peer_urls()?),
        Op::MoveLeader { to } => (find(to), Vec::new()),
        _ => (target, Vec::new()),
    };
    let member = member.ok_or("there is no such member")?;
    Ok((member.id.0, urls))
}

/// Chooses the member to send a call to.
fn choose_server<'a>(
    live: &'a Observation,
    call: &Op,
    target: Option<&LiveMember>,
    refusals: &BTreeMap<MemberId, Instant>,
) -> Option<&'a LiveMember> {
    // Only the leader can transfer leadership. With authentication enabled, a promotion sent to a follower
    // fails before 3.5.28 and 3.6.6.
    if matches!(call, Op::Promote | Op::MoveLeader { .. }) {
        return live.member(live.leader?);
    }

    // Prefer the leader. A follower forwards the call, and if that connection breaks, the kernel delivers the
    // call when the network recovers, long after our timeout. The next choice is the longest-running voter:
    // etcd adds and removes members only through a member that has been connected to its peers for 5 s
    // (`isConnectedFullySince` in `etcdserver/cluster_util.go`).
    let healthy = live.voters().filter(|voter| voter.health == Health::Healthy);
    healthy.min_by_key(|voter| {
        let leaves = *call == Op::Remove && target.is_some_and(|target| target.id == voter.id);
        // Rotate among the voters that refused: a member that has just started refuses only for 5 s.
        let refused_at = refusals.get(&voter.id);
        (leaves, refused_at, !live.leads(voter), voter.started_at.unwrap_or(u64::MAX), voter.id)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::notation::Notation as _;

    #[test]
    fn calls_go_to_the_leader_or_else_to_whoever_has_run_for_long() {
        let mut live: Observation = "voters=(m1* m2 m3 m4!) learners=(m5)".notation();
        for (member, started_at) in live.members.iter_mut().zip([30, 10, 20, 5, 1]) {
            member.started_at = Some(started_at);
        }
        let served_by = |call: &Op, target: usize, refused: &[u64]| {
            let refusals = refused.iter().map(|id| (MemberId(*id), Instant::now())).collect();
            choose_server(&live, call, live.members.get(target), &refusals).unwrap().to_string()
        };
        assert_eq!(served_by(&Op::Remove, 0, &[]), "m2");
        assert_eq!(served_by(&Op::Remove, 1, &[]), "m1");
        assert_eq!(served_by(&Op::Remove, 1, &[1]), "m3");
        assert_eq!(served_by(&Op::Remove, 1, &[1, 3]), "m1");
        assert_eq!(served_by(&Op::Promote, 4, &[1]), "m1");
        assert_eq!(served_by(&Op::MoveLeader { to: "m2".into() }, 0, &[]), "m1");
    }
}
