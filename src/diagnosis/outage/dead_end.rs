//! Finds the evidence that a member's new process will never serve, although it runs.
//!
//! Silence is no evidence, because a large database opens slowly. Neither is a missing listener alone, because a proxy
//! may serve the URL. Each finding here needs a connection that was refused or rejected.

use std::collections::BTreeMap;

use super::MemberFault;
use super::last_words::quoted;
use crate::base::text::Text;
use crate::base::url::{Url, Urls};
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::etcd_config::urls;
use crate::model::evidence::examination::EndpointRejection;
use crate::model::evidence::hosts::{EtcdProcessState, HostFacts, LastStart};
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::listening::{Listening, Traffic};
use crate::planner::host_readiness::start_obstacles::FailureCause;

/// The URLs that have just turned etcdplan away.
pub(crate) type EndpointRejections = BTreeMap<Url, EndpointRejection>;

/// A member that a run has started, and that is not healthy yet.
pub(crate) struct RunningStart<'a> {
    pub topology: &'a Topology,
    pub entry: &'a MemberSpec,
    pub member: &'a LiveMember,
    pub live: &'a Observation,
    pub facts: &'a HostFacts,
    pub last_start: &'a LastStart,
}

impl RunningStart<'_> {
    /// Returns the URLs that [`Self::dead_end`] needs to have tried. A peer URL is tried only if it lacks a listener.
    pub(crate) fn urls_to_try(&self) -> Vec<Url> {
        let mut all = self.urls(Traffic::Peer).to_vec();
        all.retain(|url| self.listening(Traffic::Peer, url) == Listening::Nothing);
        if self.member.endpoint.is_none() {
            all.extend_from_slice(&self.urls(Traffic::Client));
        }
        all
    }

    /// Returns the fault that keeps the process from ever serving, if there is evidence of one.
    pub(crate) fn dead_end(&self, rejections: &EndpointRejections) -> Option<MemberFault> {
        // etcd opens its listeners before its database. Until then, every connection is refused.
        if self.facts.process.is_none() || self.last_start.state != EtcdProcessState::Running {
            return None;
        }

        let fault = self
            .rejected_by_peers()
            .or_else(|| self.at_every_url(Traffic::Peer, rejections))
            .or_else(|| self.at_every_url(Traffic::Client, rejections))?;
        Some(MemberFault { runs: true, ..fault })
    }

    /// Detects failed handshakes with peers that the member cannot do without: the leader, all other voters that
    /// answer, or any voter if the member counts as isolated.
    fn rejected_by_peers(&self) -> Option<MemberFault> {
        let failed = &self.last_start.failed_handshakes.0;
        let peers =
            || self.live.voters().filter(|it| it.id != self.member.id && it.endpoint.is_some());
        let line = |peer: &LiveMember| {
            let error = quoted(failed.get(&peer.id)?);
            Some(Text::from(format!("its TLS handshake with {peer} fails: {error}")))
        };

        let evidence: Vec<_> = peers().filter_map(line).collect();
        let is_cut_off = evidence.len() == peers().count()
            || self.live.leader.is_some_and(|leader| failed.contains_key(&leader))
            || self.member.health == Health::Isolated;
        (is_cut_off && !evidence.is_empty()).then(|| {
            MemberFault::new(FailureCause::Certificates, evidence).repaired_by(
                "compare its peer certificate, its CA file and its allowed names with those of its peers",
            )
        })
    }

    /// Returns the fault at the first URL for this traffic, if every such URL has one.
    fn at_every_url(
        &self,
        traffic: Traffic,
        rejections: &EndpointRejections,
    ) -> Option<MemberFault> {
        let urls = self.urls(traffic);
        let faults = urls.iter().map(|url| self.at_url(traffic, url, rejections.get(url)));
        faults.collect::<Option<Vec<_>>>()?.into_iter().next()
    }

    fn at_url(
        &self,
        traffic: Traffic,
        url: &Url,
        rejection: Option<&EndpointRejection>,
    ) -> Option<MemberFault> {
        let is_isolated = traffic == Traffic::Peer && self.member.health == Health::Isolated;
        let effect = match (self.listening(traffic, url), rejection) {
            (Listening::Serves, Some(EndpointRejection::Handshake(why))) => {
                let fault = MemberFault::new(FailureCause::Certificates, vec![why.clone()]);
                return Some(fault.repaired_by(
                    "compare its server certificate, its CA file and its allowed host name with \
                     the files under `connect`",
                ));
            }
            (Listening::Nothing | Listening::OtherScheme, _) if is_isolated => {
                "its peers cannot connect there"
            }
            // A load balancer elsewhere may refuse connections until its backend is ready.
            (Listening::Nothing, Some(EndpointRejection::Refused)) if self.is_on_host(url) => {
                "connections are refused there"
            }
            (Listening::OtherScheme, Some(EndpointRejection::OtherScheme)) => {
                "only one side uses TLS"
            }
            _ => return None,
        };

        let evidence = vec![
            format!("it does not listen at `{url}`, and {effect}").into(),
            format!("`{}` is `{}`", traffic.setting(), self.listeners(traffic)).into(),
        ];
        let fault = MemberFault::new(FailureCause::Address, evidence)
            .repaired_by(traffic.add_listener(url));
        if self.live.members.len() > 1 {
            return Some(fault);
        }
        Some(fault.repaired_by(
            "no other member can answer, so add `--allow-outage` to the next apply, and \
             `--endpoints` with a URL at which it listens",
        ))
    }

    fn urls(&self, traffic: Traffic) -> Urls {
        traffic.own_urls(self.entry, self.topology)
    }

    fn listening(&self, traffic: Traffic, url: &Url) -> Listening {
        Listening::at(url, &self.listeners(traffic), self.facts.machine.has_address(url.host()))
    }

    /// The listeners of the process, or those in the file if the driver does not read its settings.
    fn listeners(&self, traffic: Traffic) -> Urls {
        match self.facts.settings_in_use() {
            Some(values) => urls(&values, &traffic.setting()),
            None => traffic.listeners_in_file(self.entry).clone(),
        }
    }

    /// Whether a URL leads to the member's own host, as far as the facts show.
    fn is_on_host(&self, url: &Url) -> bool {
        let resolved = self.facts.resolved.get(&url.canonical_host());
        self.facts.machine.has_address(url.host()) && resolved.is_none_or(|own| !own.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::evidence::hosts::RunningEtcd;
    use crate::shared::notation::Notation as _;

    /// m3 has just been started, and does not answer.
    struct Scene {
        topology: Topology,
        live: Observation,
        facts: HostFacts,
        last_start: LastStart,
    }

    impl Scene {
        fn new() -> Self {
            let mut live: Observation = "voters=(m1* m2 m3)".notation();
            for member in &mut live.members {
                member.endpoint = member.client_urls.first().cloned();
            }
            (live.members[2].health, live.members[2].endpoint) = (Health::Unknown, None);

            let process = RunningEtcd {
                pid: 7,
                settings: None,
                is_supervised: true,
                has_deleted_database: false,
            };
            let mut topology: Topology = "m1 m2 m3".notation();
            let MemberSpec { host, peer_urls, client_urls, .. } = &mut topology.members[2];
            (host.listen_peer_urls, host.listen_client_urls) =
                (peer_urls.clone(), client_urls.clone());
            Self {
                topology,
                live,
                facts: HostFacts { process: Some(process), ..HostFacts::default() },
                last_start: LastStart { state: EtcdProcessState::Running, ..LastStart::default() },
            }
        }

        /// The cause of the dead end, if each URL that is tried gives this answer.
        fn cause(&self, answer: Option<&EndpointRejection>) -> Option<FailureCause> {
            let Self { topology, live, facts, last_start } = self;
            let (entry, member) = (&topology.members[2], &live.members[2]);
            let start = RunningStart { topology, entry, member, live, facts, last_start };
            let tried = start.urls_to_try().into_iter();
            let rejections = tried.filter_map(|url| Some((url, answer?.clone()))).collect();
            start.dead_end(&rejections).map(|fault| fault.cause)
        }
    }

    #[test]
    fn a_member_that_listens_at_its_urls_may_be_slow() {
        let scene = Scene::new();
        for answer in [None, Some(EndpointRejection::Refused), Some(EndpointRejection::OtherScheme)]
        {
            assert_eq!(scene.cause(answer.as_ref()), None);
        }
        let rejected = EndpointRejection::Handshake("bad certificate".into());
        assert_eq!(scene.cause(Some(&rejected)), Some(FailureCause::Certificates));
    }

    #[test]
    fn a_missing_client_listener_needs_a_refused_connection() {
        let mut scene = Scene::new();
        scene.topology.members[2].host.listen_client_urls =
            Urls::observed(&["http://127.0.0.1:2379"]);
        let refused = Some(&EndpointRejection::Refused);
        assert_eq!([scene.cause(None), scene.cause(refused)], [None, Some(FailureCause::Address)]);

        // The URL is that of a load balancer.
        scene.facts.machine.addresses.insert("eth0".into(), vec!["192.168.0.3".into()]);
        assert_eq!(scene.cause(refused), None);

        // etcd has not opened its listeners yet.
        scene.facts = HostFacts::default();
        assert_eq!(scene.cause(refused), None);
    }

    #[test]
    fn a_missing_peer_listener_needs_peers_that_cannot_connect() {
        let mut scene = Scene::new();
        scene.live.members[2].health = Health::Isolated;
        assert_eq!(scene.cause(None), None);

        scene.topology.members[2].host.listen_peer_urls =
            Urls::observed(&["http://127.0.0.1:2380"]);
        assert_eq!(scene.cause(None), Some(FailureCause::Address));
        scene.live.members[2].health = Health::Unknown;
        assert_eq!(scene.cause(None), None);
    }

    #[test]
    fn failed_handshakes_count_only_with_a_peer_that_the_member_needs() {
        for (peer, cause) in [(0, Some(FailureCause::Certificates)), (1, None)] {
            let mut scene = Scene::new();
            let id = scene.live.members[peer].id;
            scene.last_start.failed_handshakes.0.insert(id, "tls: bad certificate".into());
            assert_eq!(scene.cause(None), cause);
        }
    }
}
