//! The way out of an expired CA. Running members reject every new connection, and load another CA only at a start. So a
//! member that restarts alone cannot rejoin, and all restart at once.

use crate::base::finding::{Code, Finding};
use crate::base::help::{HintFlag, HintPremise, HintSubcommand, HintTask};
use crate::base::text::listed;
use crate::model::access::chain::{KeyPurpose, Trust};
use crate::model::cluster::member::{Name, Role};
use crate::model::cluster::observation::LiveMember;
use crate::model::evidence::hosts::{Certificate, MemberSites};
use crate::model::topology::TlsSide;
use crate::plan::Plan;
use crate::plan::job::{Approval, Job};
use crate::plan::purpose::PlanPurpose;
use crate::planner::host_readiness::start_obstacles::{
    StartContext, StartObstacle, StartTrigger, obstacles,
};
use crate::planner::host_readiness::tls_files::members::{ClusterTls, MemberTls};

impl MemberTls<'_> {
    pub(super) fn has_expired_ca(&self) -> bool {
        TlsSide::BOTH.into_iter().any(|side| self.trusts_only_expired(side))
    }

    /// Whether a port rejects even the members' own certificates, because the CA that it has loaded has expired.
    pub(super) fn trusts_only_expired(&self, side: TlsSide) -> bool {
        let port = self.present_port(side);
        let (Some(file), Some(now)) = (port.ca_file(), self.facts.readiness.time) else {
            return false;
        };
        let has_expired = |ca: &Certificate| ca.expires < now;
        let mut own = self.trusted_issuers(side).into_iter().peekable();
        if own.peek().is_some() {
            return own.all(has_expired);
        }

        // An interrupted repair has written a certificate from the new CA. But clients may always have had another CA.
        let is_replaced = self.facts.readiness.loaded_cas.contains_key(&file.path);
        let of_peers = self.present_port(TlsSide::Peers).trust().map_or_default(|it| it.cas);
        let was_own = |ca: &Certificate| is_replaced || of_peers.iter().any(|it| it.is_same_ca(ca));
        file.content.all().all(has_expired)
            || file.content.all().any(|ca| has_expired(ca) && was_own(ca))
    }

    /// Whether a port rejects the member's own certificate only because a CA in its chain has expired.
    pub(super) fn has_expired_chain(&self, side: TlsSide) -> bool {
        let port = self.present_port(side);
        port.trust().zip(port.certificate(KeyPurpose::Server)).is_some_and(|(trust, own)| {
            trust.verify_issuers(own.content, None).is_err()
                && !self.trusted_issuers(side).is_empty()
        })
    }

    /// Returns the CAs that a port has loaded, and that the member's own certificate is from, whatever their dates are.
    pub(super) fn trusted_issuers(&self, side: TlsSide) -> Vec<&Certificate> {
        let port = self.present_port(side);
        let Some((trust, own)) = port.trust().zip(port.certificate(KeyPurpose::Server)) else {
            return Vec::new();
        };
        let has_issued = |ca: &&Certificate| {
            Trust { cas: vec![*ca], now: None }.verify_issuers(own.content, None).is_ok()
        };
        trust.cas.into_iter().filter(has_issued).collect()
    }
}

/// Returns the members that a repair of certificates restarts, and the findings about that. `hosts` has the new files.
pub(super) fn restarts(
    plan: &Plan,
    cluster: &ClusterTls<'_>,
    hosts: &MemberSites,
) -> (Vec<Name>, Vec<Finding>) {
    let (mut names, mut findings) = (Vec::new(), Vec::new());
    if plan.purpose() != PlanPurpose::Renewal {
        return (names, findings);
    }

    let was_shown = |name| plan.sites().is_none() || plan.joint_restarts().contains(name);
    let stuck =
        cluster.members.iter().filter(|it| it.facts.process.is_some() && it.has_expired_ca());
    for name in stuck.map(MemberTls::name).filter(|name| was_shown(*name)) {
        match obstacle_to_restart(plan, hosts, name) {
            None => names.push(name.clone()),
            Some(obstacle) => findings.push(obstacle.into_warning().detail(format!(
                "{name} would not start again, so it is not restarted, and keeps the expired CA"
            ))),
        }
    }

    if let Some(refusal) = needs_leaving_members(cluster) {
        findings.push(refusal);
    } else if !names.is_empty() && !plan.limits.allow_outage {
        let accept = HintPremise::Confirmed
            .say("accept a short outage for the clients that are still connected")
            .run(HintSubcommand::Apply.with([HintFlag::AllowOutage]));
        findings.push(
            Code::ExpiredCaNeedsOutage
                .refusal(format!("the CA has expired, so {} must restart at once", listed(&names)))
                .detail(
                    "etcd reads its CAs only at its start, and rejects new connections until then",
                )
                .help(accept.planned()),
        );
    }
    (names, findings)
}

/// Refuses a file that has dropped members with the expired CA, if the others are too few to remove them. Only the
/// file's members get its CA.
fn needs_leaving_members(cluster: &ClusterTls<'_>) -> Option<Finding> {
    let stuck = cluster.leaving.iter().filter(|member| member.has_expired_ca());
    let stuck = stuck.filter_map(|member| cluster.live_member(member));
    let stuck: Vec<_> = stuck.filter(|it| it.role == Role::Voter).flat_map(|it| &it.name).collect();
    let others = cluster.peers().filter_map(|member| cluster.live_member(member));
    let others = others.filter(|it| it.role == Role::Voter).count() - stuck.len();
    let quorum = cluster.live.standing().quorum();
    if others >= quorum || others + stuck.len() < quorum {
        return None;
    }

    let names = listed(&stuck);
    let keep = format!("write {names} into the file until the cluster is back");
    Code::ExpiredCaNeedsOutage
        .refusal(format!("the CA has expired, and the cluster has no majority without {names}"))
        .detail("only the members in the file get its CA")
        .help(HintTask::RestoreEntry.say(keep).about(stuck))
        .into()
}

/// Returns the job that restarts a member with the settings that its host has. It needs no answer from the cluster.
pub(crate) fn restart_job(plan: &Plan, hosts: &MemberSites, name: &Name) -> Option<Job> {
    let (entry, facts) = (plan.topology.member(name)?, hosts.of_entry(name)?.facts().ok()?);
    let owner = facts.data.owner?;
    let live = LiveMember {
        id: owner.member,
        name: Some(name.clone()),
        peer_urls: entry.peer_urls.clone(),
        client_urls: entry.client_urls.clone(),
        ..LiveMember::default()
    };
    let job = Job {
        plan: Some(plan.plan_id.clone()),
        live: Some(live),
        cluster: Some(owner.cluster),
        is_in_outage: true,
        approval: Approval { settings: Some(Vec::new()), ..Approval::default() },
        ..Job::start(name.clone(), entry.place())
    };
    Some(job.restart())
}

fn obstacle_to_restart(plan: &Plan, hosts: &MemberSites, name: &Name) -> Option<Finding> {
    let (job, facts) = (restart_job(plan, hosts, name)?, hosts.of_entry(name)?.facts().ok()?);
    let start = StartContext {
        occasion: StartTrigger::AsPlanned,
        topology: &plan.topology,
        members: &[],
        job: &job,
        facts,
        values: &facts.settings()?,
        changes: &[],
        peers: &[],
        awaits_install: false,
        lacks_install_hook: false,
    };
    obstacles(&start).into_iter().find(StartObstacle::is_certain).map(|it| it.finding)
}
