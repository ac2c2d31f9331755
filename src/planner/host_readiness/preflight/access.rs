//! Who gains or loses access through a plan's starts, and whether a new member accepts what its peers accept.

use std::collections::{BTreeMap, BTreeSet};

use super::PreflightChecker;
use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::base::text::listed;
use crate::model::access::callers::{Callers, accepted, gained, gained_cas};
use crate::model::access::port::{CaSource, Port};
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::SettingValues;
use crate::model::evidence::hosts::{AccessChange, AccessOutcome, HostFacts};
use crate::model::topology::TlsSide;
use crate::plan::job::Job;
use crate::plan::listening::Traffic;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::StartSettings;

/// A member with its settings at one moment.
pub(super) struct MemberAt<'a> {
    pub facts: &'a HostFacts,
    pub values: SettingValues,
    pub source: CaSource,
}

impl MemberAt<'_> {
    pub(super) const fn port(&self, side: TlsSide) -> Port<'_> {
        Port::on_host(side, &self.values, self.facts, self.source)
    }
}

impl PreflightChecker<'_> {
    /// Lists who gains or loses access. `joint_restarts` are the members that restart without a step.
    pub(super) fn access_changes(&self, joint_restarts: &[Name]) -> Vec<AccessChange> {
        let mut groups = BTreeMap::<_, BTreeSet<&Name>>::new();
        for entry in &self.plan.topology.members {
            for traffic in Traffic::BOTH {
                let side = traffic.side();
                let changes = match self.last_start_of(&entry.name) {
                    Some(job) => self.changes_by_start(job, traffic),
                    None if joint_restarts.contains(&entry.name) => {
                        self.changes_by_loading(&entry.name, side)
                    }
                    None => None,
                };
                for (access, who) in changes.unwrap_or_default() {
                    groups.entry((side, access, who)).or_default().insert(&entry.name);
                }
            }
        }

        let change = |((port, access, who), members): ((_, _, String), BTreeSet<&Name>)| {
            let members = members.into_iter().cloned().collect();
            AccessChange { who: who.into(), access, port, members }
        };
        groups.into_iter().map(change).collect()
    }

    /// Refuses each new member whose CAs differ from those that all its peers have, now and after the plan.
    pub(super) fn of_joining_trust(&self) -> Vec<Finding> {
        // `tls` gives a new member the CAs that its peers have after their next start.
        let writes_cas = self.plan.topology.tls.is_some() && self.plan.provisions_new_hosts();
        if self.plan.purpose() != PlanPurpose::Change || writes_cas {
            return Vec::new();
        }

        let running = self.plan.base.members.iter().filter(|member| member.health.may_run());
        let peers: Vec<_> = running
            .flat_map(|member| {
                let restart = self.last_start_of(&self.plan.name(member)).filter(|it| !it.is_new());
                [self.present(member), restart.and_then(|job| self.started(job))]
            })
            .flatten()
            .collect();
        let joins = self.jobs.iter().filter(|job| job.starts() && job.is_new());
        joins.filter_map(|job| self.unlike_peers(job, &self.started(job)?, &peers)).collect()
    }

    fn unlike_peers(
        &self,
        job: &Job,
        new: &MemberAt<'_>,
        peers: &[MemberAt<'_>],
    ) -> Option<Finding> {
        let (member, host) = (&job.member, &job.place().host);
        TlsSide::BOTH.into_iter().find_map(|side| {
            let own = new.port(side);
            let of_all = |each: &dyn Fn(Port<'_>) -> BTreeSet<String>| {
                let all = peers.iter().map(|peer| each(peer.port(side)));
                let common = all.reduce(|common, next| &common & &next).unwrap_or_default();
                (!common.is_empty()).then(|| listed(common.iter().map(|name| format!("`{name}`"))))
            };
            // `peers_accept` has checked that the members accept each other.
            let rejected =
                of_all(&|peer| gained_cas(own, peer)).filter(|_| side == TlsSide::Clients);
            let extra =
                of_all(&|peer| gained_cas(peer, own)).filter(|_| !self.plan.requires().weaker_tls);
            let difference = match (rejected, extra) {
                (Some(cas), _) => format!("reject certificates from {cas}, which its peers accept"),
                (None, Some(cas)) => {
                    format!("accept certificates from {cas}, which its peers reject")
                }
                (None, None) => return None,
            };

            let (path, model) = (own.ca_file()?.path, peers.first()?.port(side).ca_file()?.path);
            let help =
                format!("copy `{model}` from the host of another member to `{path}` on `{host}`");
            Some(
                Code::NewMemberTrustsOtherCas
                    .refusal(format!("the {} of {member} would {difference}", side.port()))
                    .help(HintTask::SetUpHost.say(help)),
            )
        })
    }

    fn changes_by_start(
        &self,
        job: &Job,
        traffic: Traffic,
    ) -> Option<Vec<(AccessOutcome, String)>> {
        let (side, after) = (traffic.side(), self.started(job)?);
        let new = (after.port(side), traffic.advertised_in_file(job.entry.as_ref()?));
        if self.plan.purpose() == PlanPurpose::Bootstrap {
            return Some(
                described(AccessOutcome::Gained, &accepted(new.0, new.1), new.0).collect(),
            );
        }

        let live = job.live.as_ref().filter(|_| !job.arrives())?;
        let before = self.present(live)?;
        let old = (before.port(side), traffic.advertised_by(live));
        let (gains, losses) = (gained(old, new), gained(new, old));
        let gains = described(AccessOutcome::Gained, &gains, new.0);
        Some(gains.chain(described(AccessOutcome::Lost, &losses, old.0)).collect())
    }

    fn changes_by_loading(
        &self,
        member: &Name,
        side: TlsSide,
    ) -> Option<Vec<(AccessOutcome, String)>> {
        let facts = self.hosts.of_entry(member)?.facts().ok()?;
        let values = facts.settings_in_use()?;
        let [old, new] =
            [CaSource::Loaded, CaSource::Disk].map(|it| Port::on_host(side, &values, facts, it));
        let [gains, losses] = [gained_cas(old, new), gained_cas(new, old)]
            .map(|cas| cas.into_iter().map(Callers::FromCa).collect::<BTreeSet<_>>());
        let gains = described(AccessOutcome::Gained, &gains, new);
        Some(gains.chain(described(AccessOutcome::Lost, &losses, old)).collect())
    }

    fn last_start_of(&self, member: &Name) -> Option<&Job> {
        self.jobs.iter().rfind(|job| job.starts() && job.member == *member)
    }

    pub(super) fn present(&self, member: &LiveMember) -> Option<MemberAt<'_>> {
        let facts = self.hosts.facts_of_member(member.id)?;
        Some(MemberAt { facts, values: facts.settings_in_use()?, source: CaSource::Loaded })
    }

    pub(super) fn started(&self, job: &Job) -> Option<MemberAt<'_>> {
        let facts = self.facts(job).ok()?;
        let values = if self.plan.reboots_hosts() {
            facts.settings()?
        } else {
            StartSettings::new(job, facts, self.model_for(job).as_ref()).effective(facts)
        };
        Some(MemberAt { facts, values, source: CaSource::Disk })
    }
}

/// Puts each group of callers into words. Those of a CA also need a name that the `port` allows.
fn described<'c>(
    access: AccessOutcome,
    all: &'c BTreeSet<Callers>,
    port: Port<'c>,
) -> impl Iterator<Item = (AccessOutcome, String)> {
    all.iter().map(move |callers| {
        let who = callers.describe(port.side);
        match port.allowed_names().filter(|_| matches!(callers, Callers::FromCa(_))) {
            Some(names) => (access, format!("{who} for `{}`", names.list)),
            None => (access, who),
        }
    })
}
