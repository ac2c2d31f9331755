//! Refuses the starts that would lock a listed client out.

use std::collections::BTreeSet;

use super::PreflightChecker;
use super::access::MemberAt;
use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::base::text::listed;
use crate::base::url::Urls;
use crate::model::access::callers::gained;
use crate::model::access::clients::{Admission, ListedClient};
use crate::model::access::port::{CaSource, TAKES_NO_USERS};
use crate::model::cluster::member::{Health, Name};
use crate::model::evidence::hosts::Certificate;
use crate::model::topology::TlsSide;
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;

/// A member at one moment, with the client URLs that it advertises then.
type Moment<'a> = (MemberAt<'a>, &'a Urls);

/// One start, and the ports that clients have used until then.
struct PortChange<'a> {
    member: &'a Name,
    /// The member's own port, or its peers' if it is new on its host. Empty in a new cluster.
    before: Vec<Moment<'a>>,
    after: Moment<'a>,
    /// Whether the start brings a member or a cluster up, which no client may hold back.
    is_urgent: bool,
}

impl PreflightChecker<'_> {
    /// Judges each listed client at each start. `joint_restarts` are the members that restart without a step.
    pub(super) fn of_listed_clients(&self, joint_restarts: &[Name]) -> Vec<Finding> {
        if self.plan.topology.clients.is_empty() {
            return Vec::new();
        }
        let starts =
            self.jobs.iter().filter(|job| job.starts()).filter_map(|job| self.by_start(job));
        let changes: Vec<_> =
            starts.chain(joint_restarts.iter().filter_map(|it| self.by_loading(it))).collect();

        let judge = |client: ListedClient<'_>| match &client.certificate {
            Some(own) => {
                lockout(&client, own, &changes).or_else(|| lost_login(&client, own, &changes))
            }
            None => unjudged(&client, &changes),
        };
        ListedClient::all(&self.plan.topology).filter_map(judge).collect()
    }

    fn by_start<'j>(&'j self, job: &'j Job) -> Option<PortChange<'j>> {
        let own = job.live.as_ref().filter(|_| !job.arrives());
        let members = self.plan.base.members.iter();
        let members = members.filter(|it| own.map_or(it.health.may_run(), |own| own.id == it.id));
        let is_healthy = own.is_some_and(|own| own.health == Health::Healthy);
        Some(PortChange {
            member: &job.member,
            before: members.filter_map(|it| Some((self.present(it)?, &it.client_urls))).collect(),
            after: (self.started(job)?, &job.entry.as_ref()?.client_urls),
            is_urgent: self.plan.is_recovery()
                || self.plan.purpose() == PlanPurpose::Bootstrap
                || (self.plan.repairs_a_member() && !is_healthy),
        })
    }

    fn by_loading<'j>(&'j self, member: &'j Name) -> Option<PortChange<'j>> {
        let facts = self.hosts.of_entry(member)?.facts().ok()?;
        let after = MemberAt { facts, values: facts.settings_in_use()?, source: CaSource::Disk };
        let urls = &self.plan.topology.member(member)?.client_urls;
        Some(PortChange { member, before: Vec::new(), after: (after, urls), is_urgent: true })
    }
}

impl PortChange<'_> {
    /// Returns why this start leaves a client without a way in, unless it had none before.
    fn locks_out(&self, own: &Certificate) -> Option<String> {
        let admission =
            |(member, urls): &Moment<'_>| Admission::at(member.port(TlsSide::Clients), urls, own);
        let after = admission(&self.after);
        if self.before.is_empty() {
            return after.exclusion().map(str::to_owned);
        }
        self.before
            .iter()
            .find_map(|before| after.loss_since(&admission(before)))
            .map(str::to_owned)
    }

    /// Whether a certificate that gets in now is no longer taken for its user afterwards.
    fn ends_login(&self, own: &Certificate) -> bool {
        let logs_in = |(member, urls): &Moment<'_>| {
            let port = member.port(TlsSide::Clients);
            port.takes_users() && Admission::at(port, urls, own).exclusion().is_none()
        };
        self.before.iter().any(logs_in) && !logs_in(&self.after)
    }

    fn locks_anybody_out(&self) -> bool {
        let after = (self.after.0.port(TlsSide::Clients), self.after.1);
        self.before
            .iter()
            .any(|(member, urls)| !gained(after, (member.port(TlsSide::Clients), urls)).is_empty())
    }

    /// Whether a client's loss of access is a reason not to start.
    const fn can_wait(&self) -> bool {
        !self.is_urgent && !self.before.is_empty()
    }
}

fn lockout(
    client: &ListedClient<'_>,
    own: &Certificate,
    changes: &[PortChange<'_>],
) -> Option<Finding> {
    let losses: Vec<_> = changes.iter().filter_map(|it| Some((it, it.locks_out(own)?))).collect();
    let (path, (_, why)) = (&client.entry.cert, losses.first()?);
    let members = listed(losses.iter().map(|(it, _)| it.member).collect::<BTreeSet<_>>());
    let can_wait = losses.iter().any(|(change, _)| change.can_wait());
    let why = format!("{members} would reject `{path}`: {why}");
    Some(client.lockout(can_wait, why, client.how_to_issue()))
}

/// A client whose certificate has a common name is taken to log in by it.
fn lost_login(
    client: &ListedClient<'_>,
    own: &Certificate,
    changes: &[PortChange<'_>],
) -> Option<Finding> {
    let user = own.subject.common_name()?;
    let losses: Vec<_> = changes.iter().filter(|change| change.ends_login(own)).collect();
    let members = listed(losses.iter().map(|it| it.member).collect::<BTreeSet<_>>());
    let why = format!("it could not log in to {members} as `{user}`: {TAKES_NO_USERS}");
    let remedy = Hint::new("set `ETCD_CLIENT_CERT_AUTH: \"true\"` in `host.env`");
    (!losses.is_empty()).then(|| client.lockout(losses.iter().any(|it| it.can_wait()), why, remedy))
}

/// A client without a certificate may be among those who lose access.
fn unjudged(client: &ListedClient<'_>, changes: &[PortChange<'_>]) -> Option<Finding> {
    changes.iter().find(|change| change.can_wait() && change.locks_anybody_out())?;
    let message =
        format!("this plan takes access away, and may lock the client `{}` out", client.entry.name);
    Some(client.unreadable(Code::WouldLockClientOut.refusal(message)))
}
