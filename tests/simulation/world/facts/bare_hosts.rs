//! What a probe finds in the lives with bare hosts: also the CA file, a missing unit, and an unconfigured etcd.

use serde_json::{Value, json};

use super::setting;
use crate::world::Host;
use crate::world::bare_hosts::{Lack, Unconfigured};

const CA_SETTING: &str = "ETCD_TRUSTED_CA_FILE";
const CA_FILE: &str = "/etc/etcd/ca.crt";

impl Host {
    /// Corrects the facts of a host that is set up. The CA file stands for all of its TLS files.
    pub(super) fn add_setup(&self, facts: &mut Value, is_data_dir_named: bool) {
        let name = if self.has_other_ca { "CN=other-ca" } else { "CN=etcd-ca" };
        let ca = json!({ "certificate": {
            "begins": 0, "expires": i32::MAX, "names": [], "isForClients": false,
            "subject": { "name": name }, "issuer": { "name": name },
        } });
        facts["readiness"]["files"][CA_FILE] =
            if self.lacks.is_some() { "missing".into() } else { ca };
        facts["stored"]["settings"][CA_SETTING] = setting(CA_FILE);
        if self.process.is_some() && facts["process"].is_object() {
            facts["process"]["settings"][CA_SETTING] = CA_FILE.into();
        }

        self.hide_what_is_lacking(facts, is_data_dir_named);

        if let Some(data) = self.unconfigured_data() {
            let (found, replica) = (&mut facts["data"], &data.replica);
            found["state"] = "whole".into();
            found["owner"] = json!({ "member": data.member, "cluster": replica.cluster });
            found["history"] = json!({ "revision": 1, "keys": 0, "members": replica.members });
        }
        if self.unconfigured == Some(Unconfigured::Runs) {
            let settings = json!({ "ETCD_DATA_DIR": "/data" });
            facts["process"] = json!({ "pid": 130, "isSupervised": true, "settings": settings });
        }
    }

    pub(super) fn hide_what_is_lacking(&self, facts: &mut Value, is_data_dir_named: bool) {
        if self.lacks == Some(Lack::Everything) {
            (facts["supervisor"], facts["stored"]) = ("unknown".into(), Value::Null);
            (facts["boot"], facts["readiness"]["version"]) = (json!({}), Value::Null);
            facts["data"]["isGuess"] = (!is_data_dir_named).into();
        }
    }
}
