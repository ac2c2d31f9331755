//! A member is not restarted if certificates would keep it from coming back.
//!
//! Members check certificates only when they connect, so a cluster works long after they have expired. A restarted
//! member needs new connections to and from every other member. etcd reads its certificate and key at each
//! handshake (`GetCertificate` in `transport/listener.go`), so a handshake shows the files as they are now.

use std::collections::BTreeSet;

use crate::base::amount::{date, seconds};
use crate::base::finding::Finding;
use crate::base::url::Scheme;
use crate::cluster::action::Action;
use crate::cluster::observation::{LiveMember, Observation};
use crate::evidence::certificates::{AFTER_THE_CA, Certificates, NextStart, Validity};
use crate::evidence::recording::Recording;
use crate::plan::document::Document;
use crate::plan::{Plan, Purpose, Step};

impl Document {
    /// This plan with all that the certificates in a recording mean for it.
    pub(crate) fn with_certificates(self, recording: &Recording) -> Self {
        let (live, seen) = (&recording.live, &recording.evidence.certificates);
        let mut findings = seen.warnings(live);
        if self.needs_certificates(live) {
            findings.extend(self.rest(live).check_certificates(live, seen, None));
        }
        if findings.is_empty() { self } else { self.with_findings(findings) }
    }
}

impl Plan {
    /// Whether a step takes down a running member that must connect to its peers by TLS afterwards.
    pub(crate) fn needs_certificates(&self, live: &Observation) -> bool {
        live.members.iter().any(has_tls) && self.restarts(live).next().is_some()
    }

    /// Judges the restarts of this plan by what was `seen` at the time of `live`. With `only`, the steps before
    /// that action are done, and later ones are not judged.
    pub(crate) fn check_certificates(
        &self,
        live: &Observation,
        seen: &Certificates,
        only: Option<&Action>,
    ) -> Vec<Finding> {
        let Some(now) = seconds(&live.observed_at) else { return Vec::new() };
        let fault = |member: &LiveMember| {
            let unusable = seen.unusable.get(&member.id).map(|it| format!("`{it}` shows none"));
            let mut faults = seen.of_peer(member.id).filter_map(|it| {
                Some(format!("the one at `{}` {}", it.source.as_str(), it.fault(now)?))
            });
            unusable.or_else(|| faults.next())
        };
        let mut restarted = BTreeSet::new();
        let judged =
            self.restarts(live).filter(|(it, _)| only.is_none_or(|only| it.action == *only));
        for (step, member) in judged {
            let (name, stage) = (&step.action.member, self.stages.get(step.id));
            let is_listed = |it: &&LiveMember| {
                it.id != member.id
                    && stage.is_some_and(|at| at.members.contains_key(&self.name(it)))
            };
            let others: Vec<_> = live.members.iter().filter(is_listed).collect();
            // Over ssh, the checks of the hosts read the CA files that count.
            if let Some(ca) = seen.expired_peer_ca(now)
                && !others.is_empty()
                && !self.topology.driver.capabilities().probes_hosts
            {
                return vec![ca_has_expired(member, ca)];
            }
            let own = match seen.at_next_start.get(name) {
                Some(NextStart::Unusable(why)) => Some(why.as_str().to_owned()),
                // etcd exits at its start if it cannot load its files, and no check of a host reads a key.
                None if seen.unusable.contains_key(&member.id) => fault(member),
                _ if others.is_empty() => None,
                Some(NextStart::Certificate(next)) => {
                    next.fault(now).map(|it| format!("`{}` {it}", next.source.as_str()))
                }
                // Its settings may name other files than it has now. The checks of its host read those.
                None if self.topology.driver.capabilities().probes_hosts => None,
                None => fault(member).filter(|_| step.op().restarts()),
            };
            let unchanged = others.into_iter().filter(|it| !restarted.contains(&it.id));
            let mut faults: Vec<_> = unchanged.filter_map(|it| Some((it, fault(it)?))).collect();
            faults.extend(own.map(|own| (member, own)));
            if !faults.is_empty() {
                return vec![refusal(member, faults)];
            }
            restarted.insert(member.id);
        }
        self.unchecked(live, seen).into_iter().collect()
    }

    /// The steps that start a member which is running now.
    fn restarts<'a>(
        &'a self,
        live: &'a Observation,
    ) -> impl Iterator<Item = (&'a Step, &'a LiveMember)> {
        let starts = |it: &&Step| self.purpose() == Purpose::Change && it.op().starts();
        let steps = self.steps.iter().filter(starts);
        let members = steps.filter_map(|step| Some((step, live.member(step.member_id?)?)));
        members.filter(|(_, member)| member.health.may_run())
    }

    /// Over ssh, the checks of the hosts stand in for handshakes.
    fn unchecked(&self, live: &Observation, seen: &Certificates) -> Option<Finding> {
        let hidden =
            seen.unreached.iter().map(|url| format!("there was no handshake with `{url}`"));
        let is_needed =
            self.needs_certificates(live) && !self.topology.driver.capabilities().probes_hosts;
        let message = "the peer certificates were not checked, and a restart needs valid ones";
        (is_needed && !seen.unreached.is_empty())
            .then(|| Finding::warning("W0363", message).details(hidden))
    }
}

fn refusal(member: &LiveMember, faults: Vec<(&LiveMember, String)>) -> Finding {
    let faults = faults.into_iter().map(|(owner, fault)| format!("{owner}: {fault}"));
    let message = format!("{member} could not come back: a peer certificate is not valid");
    Finding::refusal("E0360", message)
        .details(faults.collect::<BTreeSet<_>>())
        .help("renew it at the same path: etcd reads it at each handshake")
}

fn ca_has_expired(member: &LiveMember, ca: &Validity) -> Finding {
    let Validity { source, subject, expires, .. } = ca;
    Finding::refusal(
        "E0360",
        format!("{member} could not come back: the CA of its peers has expired"),
    )
    .detail(format!("`{}`: {}, until {}", source.as_str(), subject.as_str(), date(*expires)))
    .help(AFTER_THE_CA)
    .help("if the members have a renewed CA already, name that one: `--cacert`")
}

fn has_tls(member: &LiveMember) -> bool {
    member.peer_urls.iter().any(|url| url.scheme() == Some(Scheme::Https))
}
