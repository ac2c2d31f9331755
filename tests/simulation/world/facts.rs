//! What a probe finds on the simulated hosts, in the JSON of a recording.

mod bare_hosts;
mod provisions;
mod reports;

use etcdplan::internal::{Job, MemberSites, Plan};
use serde_json::{Value, json};

use crate::story::{FaultKind, release};
use crate::world::{Host, Power, World, host_number};

const SETTINGS: &str = "/etc/etcd.env";

impl World {
    /// The facts of each host that is on, and that a job of the plan works on.
    pub(super) fn facts(&mut self, plan: &Plan) -> MemberSites {
        let mut sites = Vec::new();
        for job in Job::all(plan) {
            let address = &job.place().host;
            let host = self.host(host_number(address));
            let entry = job
                .entry
                .as_ref()
                .filter(|entry| entry.peer_urls.first_host() == address)
                .map(|entry| &entry.name);
            let id = job.live.as_ref().map(|live| live.id);
            if host.power == Power::On {
                sites.push(json!({ "host": address, "entry": entry, "memberID": id, "facts": host.facts(address) }));
            }
        }
        serde_json::from_value(sites.into()).unwrap()
    }
}

impl Host {
    fn facts(&self, address: &str) -> Value {
        let has = |defect| self.defects.contains_key(&defect);
        let place = place();
        let count = if has(FaultKind::BadSetting) { "10k" } else { "10000" };
        let free = if has(FaultKind::FullDisk) { 0 } else { 1 << 30 };
        let disk = json!({ "mountPoint": "/", "device": 1, "freeKiB": free, "reservedKiB": 0, "isReadOnly": has(FaultKind::ReadOnly) });
        let mount = json!({ "point": "/data", "file": "/etc/fstab", "source": "/dev/sdb", "isMounted": !has(FaultKind::Unmounted), "atBoot": "mounts" });
        let owner = self
            .data
            .as_ref()
            .filter(|_| !self.is_data_hidden())
            .map(|data| json!({ "member": data.member, "cluster": data.replica.cluster }));
        json!({
            "machine": { "name": address },
            "supervisor": { "unit": { "name": "etcd.service", "user": "etcd", "ownsData": true } },
            "stored": {
                "settings": { "ETCD_DATA_DIR": setting("/data"), "ETCD_SNAPSHOT_COUNT": setting(count) },
                "forFlags": [place],
                "forVariables": place,
            },
            "data": {
                "path": "/data",
                "realPath": "/data",
                "state": if owner.is_some() { "whole" } else { "empty" },
                "owner": owner,
            },
            "originals": json!(self.local_settings().redacted())["originals"],
            "boot": { "mounts": [mount] },
            "readiness": { "version": release(self.installed), "freeKiB": free, "fileSystems": { "/data": disk } },
        })
    }
}

fn place() -> Value {
    json!({ "file": SETTINGS, "syntax": "environmentFile" })
}

fn setting(value: &str) -> Value {
    json!({ "value": value, "file": SETTINGS, "place": place() })
}
