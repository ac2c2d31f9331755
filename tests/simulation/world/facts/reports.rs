//! All that `doctor` reads on the hosts: also their settings, processes and databases, and how the last start has ended.

use std::collections::BTreeMap;

use etcdplan::internal::{
    Finding, HostEvidence, HostReport, LiveMember, MemberSites, MemberSpec, Observation, Topology,
};
use serde_json::{Value, json};

use super::{SETTINGS, setting};
use crate::world::{
    Data, HEARTBEAT, Host, NETWORK, Power, QUOTA, Settings, Wal, World, host_number, in_effect,
};

impl World {
    pub fn host_evidence(
        &mut self,
        topology: &Topology,
        live: Option<&Observation>,
    ) -> HostEvidence {
        let reports = self.reports(topology, live);
        serde_json::from_value(json!({ "live": live, "reports": reports })).unwrap()
    }

    pub fn facts_of_all(&mut self, topology: &Topology, live: Option<&Observation>) -> MemberSites {
        serde_json::from_value(self.reports(topology, live).into()).unwrap()
    }

    /// The report that a run gets about a host on which it has started a member.
    pub fn report_of(&self, address: &str) -> HostReport {
        let host = &self.hosts[&host_number(address)];
        let facts = self.all_facts(host, address);
        let report = json!({ "host": address, "entry": null, "memberID": null, "facts": facts, "lastStart": host.last_start() });
        serde_json::from_value(report).unwrap()
    }

    /// One report for each entry, and one for each member that has no entry on its host.
    fn reports(&mut self, topology: &Topology, live: Option<&Observation>) -> Vec<Value> {
        let mut members: Vec<_> = live.iter().flat_map(|live| &live.members).collect();
        let mut sites: Vec<(Option<&MemberSpec>, Option<&LiveMember>)> = Vec::new();
        for entry in &topology.members {
            let is_here =
                |live: &&LiveMember| live.peer_urls.first_host() == entry.peer_urls.first_host();
            sites
                .push((Some(entry), members.iter().position(is_here).map(|at| members.remove(at))));
        }
        sites.extend(members.into_iter().map(|member| (None, Some(member))));
        let mut reports = Vec::new();
        for (entry, member) in sites {
            let urls = entry.map(|entry| &entry.peer_urls).or(member.map(|it| &it.peer_urls));
            let address = urls.unwrap().first_host();
            let mut report = json!({ "host": address, "entry": entry.map(|it| &it.name), "memberID": member.map(|it| it.id) });
            if self.host(host_number(address)).power == Power::On {
                let host = &self.hosts[&host_number(address)];
                (report["facts"], report["lastStart"]) =
                    (self.all_facts(host, address), host.last_start());
                if self.has_certificates {
                    host.add_provisions(&mut report["facts"], self.now, self.is_data_dir_named);
                } else if self.has_bare_hosts {
                    host.add_setup(&mut report["facts"], self.is_data_dir_named);
                }
            } else {
                report["failure"] =
                    json!(Finding::error("E0510", format!("`{address}`: ssh: No route to host")));
            }
            reports.push(report);
        }
        reports
    }

    fn all_facts(&self, host: &Host, address: &str) -> Value {
        let mut facts = host.facts(address);
        facts["crashHistory"] = host.crash_history(self.now);
        facts["machine"]["addresses"] = json!({ "eth0": [address] });
        for (name, value) in host.stored.iter().flat_map(variables) {
            facts["stored"]["settings"][name] = setting(&value);
        }
        if host.stored.as_ref().is_some_and(|stored| stored.forces_new_cluster) {
            facts["forcedIn"] = SETTINGS.into();
        }
        if !host.starts_at_boot {
            facts["boot"]["disabledUnits"] = json!(["etcd.service"]);
        }
        if let Some(process) = &host.process {
            let mut settings = variables(&process.settings);
            settings.extend([
                ("ETCD_DATA_DIR", "/data".into()),
                ("ETCD_SNAPSHOT_COUNT", "10000".into()),
            ]);
            facts["process"] = json!({ "pid": 130, "isSupervised": true, "settings": settings });
        }
        facts["data"]["aside"] =
            host.aside.iter().map(|old| format!("member.{}", old.replica.cluster)).collect();
        facts["data"]["lastRenamed"] = json!(host.aside.as_ref().map(|old| old.replica.cluster));
        facts["data"]["unstartedRestore"] = json!(host.unstarted_restore());
        let Some(data) = host.data.as_ref().filter(|_| !host.is_data_hidden()) else {
            return facts;
        };
        match data.wal {
            Wal::Whole => facts["data"]["beginning"] = json!(data.replica.beginning()),
            Wal::Empty => facts["data"]["state"] = "emptyLog".into(),
            Wal::Deleted => {
                (facts["data"]["state"], facts["data"]["owner"]) =
                    ("withoutLog".into(), Value::Null);
            }
        }
        facts["data"]["history"] = self.history(data, address);
        facts
    }

    fn history(&self, Data { replica, .. }: &Data, address: &str) -> Value {
        let others = self.hosts.iter().filter(|(number, host)| {
            **number != host_number(address) && host.power == Power::On && !host.is_data_hidden()
        });
        let compared = others.filter_map(|(number, host)| {
            let has_it = host.data.as_ref()?.replica.has_all_writes_of(replica);
            Some((format!("{NETWORK}.{number}"), has_it))
        });
        json!({
            "revision": replica.revision(),
            "members": replica.members,
            "removed": replica.removed,
            "lastWriteOn": compared.collect::<BTreeMap<_, _>>(),
        })
    }
}

impl Host {
    fn last_start(&self) -> Value {
        let (state, message) = match (&self.process, self.last_words) {
            (Some(process), _) if process.leader.is_some() => (json!("running"), None),
            (Some(_), _) => (
                json!("running"),
                Some(
                    "failed to publish local member to cluster through raft: etcdserver: request timed out",
                ),
            ),
            (None, Some(words)) => (json!("failed"), Some(words)),
            (None, None) if self.starts_at_boot => (json!({ "killed": { "signal": 9 } }), None),
            (None, None) => (json!("stopped"), None),
        };
        let log = json!({ "messages": message.as_slice(), "isFatal": state == "failed", "wasAskedToStop": state == "stopped" });
        json!({ "state": state, "log": log })
    }
}

fn variables(settings: &Settings) -> BTreeMap<&str, String> {
    let Settings { name, peer_urls, client_urls, initial_cluster, token, .. } = settings;
    let listed: Vec<_> =
        initial_cluster.iter().map(|(name, urls)| format!("{name}={urls}")).collect();
    let mut all = BTreeMap::from([
        ("ETCD_NAME", name.to_string()),
        ("ETCD_INITIAL_ADVERTISE_PEER_URLS", peer_urls.to_string()),
        ("ETCD_LISTEN_PEER_URLS", peer_urls.to_string()),
        ("ETCD_ADVERTISE_CLIENT_URLS", client_urls.to_string()),
        ("ETCD_LISTEN_CLIENT_URLS", client_urls.to_string()),
        ("ETCD_INITIAL_CLUSTER", listed.join(",")),
        ("ETCD_INITIAL_CLUSTER_STATE", if token.is_some() { "new" } else { "existing" }.to_owned()),
    ]);
    let numbers =
        [QUOTA, HEARTBEAT].into_iter().filter(|name| settings.get(name) != in_effect(name, None));
    all.extend(numbers.map(|name| (name, settings.get(name).to_string())));
    all.extend(settings.forces_new_cluster.then(|| ("ETCD_FORCE_NEW_CLUSTER", "true".to_owned())));
    let tls = [
        ("ETCD_CERT_FILE", "/etc/etcd/server.crt"),
        ("ETCD_KEY_FILE", "/etc/etcd/server.key"),
        ("ETCD_PEER_CERT_FILE", "/etc/etcd/server.crt"),
        ("ETCD_PEER_KEY_FILE", "/etc/etcd/server.key"),
    ];
    if settings.access.is_empty() && settings.has_tls() {
        all.extend(tls.map(|(name, file)| (name, file.to_owned())));
    }
    all.extend(settings.access.iter().map(|(name, value)| (name.as_str(), value.clone())));
    all
}
