//! A cluster's status in the text format of Prometheus.

use strum::IntoEnumIterator as _;

use crate::base::amount::seconds;
use crate::base::version::Version;
use crate::model::cluster::member::Role;
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::model::evidence::alarms::MemberAlarm;
use crate::report::gauges::{Gauges, label};
use crate::report::status::document::CoarseHealth;
use crate::report::{ClusterStatus, FleetClusterStatus};

impl ClusterStatus {
    /// Returns the text that `status --format prometheus` prints.
    pub(crate) fn metrics(&self, alarms: &[MemberAlarm]) -> String {
        let mut page = Gauges::default();
        page.common.extend(self.name.iter().map(|name| label("cluster", name)));
        page.status(self, alarms);
        page.text()
    }
}

impl FleetClusterStatus {
    /// The metrics of many clusters. The label `file` keeps clusters with equal names apart.
    pub(crate) fn metrics(all: &[Self]) -> String {
        let mut page = Gauges::default();
        for Self { file, name, status, alarms, .. } in all {
            let name = name.iter().map(|name| label("cluster", name));
            page.common = name.chain([label("file", file)]).collect();
            page.gauge("up", "Whether the file is valid and its cluster answers.");
            page.sample(&[], u8::from(status.is_ok()));
            if let Ok(status) = status {
                page.status(status, alarms);
            }
        }
        page.text()
    }
}

impl Gauges {
    fn status(&mut self, status: &ClusterStatus, alarms: &[MemberAlarm]) {
        self.common.insert(0, label("cluster_id", status.live.cluster_id));
        self.cluster(status);
        self.members(&status.live);
        self.databases(status);
        self.alarms(&status.live, alarms);
        self.certificates(status);
        self.clients(status);
    }

    fn cluster(&mut self, status: &ClusterStatus) {
        let (live, standing) = (&status.live, status.live.standing());
        self.gauge("cluster_info", "The cluster version.").sample(&[version(live.version)], 1);
        if let Some(time) = seconds(&live.observed_at) {
            self.gauge("observed_timestamp_seconds", "When the cluster was observed.");
            self.sample(&[], time);
        }

        self.gauge("voters", "Members that vote.").sample(&[], standing.voters);
        self.gauge("healthy_voters", "Voters that serve reads.").sample(&[], standing.healthy);
        self.gauge("quorum", "Voters that must agree.").sample(&[], standing.quorum());
        self.gauge("can_lose", "How many more voters may fail; negative without a quorum.");
        self.sample(&[], standing.can_lose());
        self.gauge("has_leader", "Whether the members agree on a leader.");
        self.sample(&[], u8::from(live.leader.is_some()));

        self.gauge("findings", "Problems that status reports.").sample(&[], status.findings.len());
        self.gauge("disturbances", "Alarms, elections and disagreements between members.");
        self.sample(&[], status.disturbances().count());
        self.gauge("disturbance_info", "A disturbance and its code.");
        for found in status.disturbances() {
            self.sample(&[label("code", &found.code), label("message", found.message.as_str())], 1);
        }
    }

    fn members(&mut self, live: &Observation) {
        self.gauge("member_info", "A member's role and etcd version.");
        for member in &live.members {
            self.member(member, &[label("role", member.role), version(member.version)], 1);
        }

        self.gauge("member_health", "1 for the member's current health.");
        for member in &live.members {
            for health in CoarseHealth::iter() {
                self.member(member, &[label("health", health)], (health == member.into()).into());
            }
        }

        self.gauge("member_is_leader", "Whether a member is the leader.");
        self.each_member(live, |member| Some(live.leads(member).into()));
        self.gauge("member_is_learner", "Whether a member is a learner.");
        self.each_member(live, |member| Some((member.role == Role::Learner).into()));
        self.gauge("member_database_bytes", "The size of a member's database file.");
        self.each_member(live, |member| Some(member.db_size?.0));
        self.gauge("member_lag_entries", "Log entries that a member is behind the leader.");
        self.each_member(live, |member| member.lag);
    }

    fn databases(&mut self, ClusterStatus { live, databases, .. }: &ClusterStatus) {
        self.gauge(
            "member_database_in_use_bytes",
            "The part of a member's database that is not free.",
        );
        self.each_member(live, |member| Some(databases.get(member)?.in_use.0));
        self.gauge("member_quota_bytes", "The size at which a member blocks all writes.");
        self.each_member(live, |member| Some(member.quota?.0));
        self.gauge("member_revision", "A member's newest revision.");
        self.each_member(live, |member| Some(databases.get(member)?.revision));
    }

    fn alarms(&mut self, live: &Observation, alarms: &[MemberAlarm]) {
        self.gauge("member_alarm", "Whether an alarm names this member, or names no member.");
        for member in &live.members {
            for kind in [Disturbance::NoSpace, Disturbance::Corrupt] {
                let mut raised = alarms.iter().filter(|alarm| alarm.kind == kind);
                let is_raised = raised.any(|alarm| alarm.member.is_none_or(|id| id == member.id));
                self.member(member, &[label("alarm", kind)], is_raised.into());
            }
        }
    }

    fn certificates(&mut self, status: &ClusterStatus) {
        let all = status.listed_certificates();
        if !all.is_empty() {
            self.gauge("certificate_expiry_timestamp_seconds", "When a certificate expires.");
        }

        for certificate in all {
            let labels = [
                label("kind", certificate.kind),
                label("member_id", certificate.member_id.map_or_default(|id| id.to_string())),
                label("name", certificate.member.map_or("", |name| name)),
                label("source", certificate.source.as_str()),
                label("subject", certificate.subject.as_str()),
            ];
            self.sample(&labels, certificate.expires);
        }
    }

    fn clients(&mut self, status: &ClusterStatus) {
        for client in &status.clients {
            let name = [label("client", &client.name)];
            self.gauge(
                "client_can_connect",
                "Whether a listed client's certificate is readable, valid and accepted.",
            );
            self.sample(&name, u8::from(client.can_connect));
            if let Some(expires) = client.expires {
                self.gauge(
                    "client_certificate_expiry_timestamp_seconds",
                    "When a listed client's certificate expires.",
                );
                self.sample(&name, expires);
            }
        }
    }

    fn each_member(&mut self, live: &Observation, value: impl Fn(&LiveMember) -> Option<u64>) {
        for member in &live.members {
            if let Some(value) = value(member) {
                self.member(member, &[], value);
            }
        }
    }

    fn member(&mut self, member: &LiveMember, labels: &[String], value: u64) {
        let name = member.name.as_deref().unwrap_or_default();
        let own = [label("member_id", member.id), label("name", name)];
        self.sample(&[&own, labels].concat(), value);
    }
}

fn version(version: Option<Version>) -> String {
    label("version", version.map_or_default(|version| version.to_string()))
}
