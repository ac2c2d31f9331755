//! What a probe finds in the lives with `install` and `tls`: also the binary's path, the clock, and each TLS file.

use std::collections::BTreeSet;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

use crate::story::Ca;
use crate::world::Host;
use crate::world::authorities::{LONG_AGO, Usage};
use crate::world::certificates::{ADMIN_PATHS, Certificate, Side, TlsFiles};

impl Host {
    pub(super) fn add_provisions(&self, facts: &mut Value, now: Duration, is_data_dir_named: bool) {
        facts["supervisor"]["unit"]["program"] = "/usr/local/bin/etcd".into();
        facts["readiness"]["time"] = self.clock(now).into();
        facts["tlsRecords"] = json!(self.tls_records);
        let mut pairs = Vec::new();
        for side in Side::BOTH {
            let (files, [certificate, key, _]) = (self.tls_files(side), side.paths());
            self.add_tls_files(&mut facts["readiness"], side);
            if files.certificate.is_some() && files.key.is_some() {
                let matches = files.pair().is_some();
                pairs.push(json!({ "certificate": certificate, "key": key, "matches": matches }));
            }
        }
        if let Some(own) = self.admin.certificate.as_ref().filter(|_| self.admin.key.is_some()) {
            let [certificate, key] = ADMIN_PATHS;
            let files = &mut facts["readiness"]["files"];
            files[certificate] = leaf(own);
            files[key] = "readable".into();
            files[certificate]["certificate"]["subject"]["name"] = "CN=root".into();
            pairs.push(json!({ "certificate": certificate, "key": key, "matches": self.admin.pair().is_some() }));
        }
        facts["readiness"]["keyPairs"] = pairs.into();
        self.hide_what_is_lacking(facts, is_data_dir_named);
    }

    fn add_tls_files(&self, readiness: &mut Value, side: Side) {
        let TlsFiles { certificate, key, trusted, trusted_since, trusted_before } =
            self.tls_files(side);
        let ca_file = bundle(trusted).map(|all| json!({ "certificate": all }));
        let states = [certificate.as_ref().map(leaf), key.map(|_| "readable".into()), ca_file];
        for (path, state) in side.paths().into_iter().zip(states) {
            readiness["files"][path] = state.unwrap_or_else(|| "missing".into());
        }

        if let Some(process) = self.process.as_ref().filter(|it| it.started_at <= *trusted_since) {
            let [.., path] = side.paths();
            readiness["changedFiles"][path] =
                json!({ "change": "written", "processStart": self.clock(process.started_at) });
            if let Some(loaded) = bundle(trusted_before) {
                readiness["loadedCAs"][path] = loaded;
            }
        }
    }
}

fn leaf(own: &Certificate) -> Value {
    let chain: Vec<_> = own.chain.iter().copied().map(authority).collect();
    json!({ "certificate": {
        "begins": own.begins, "expires": own.expires, "names": own.names, "der": own.fingerprint(),
        "isForClients": own.usages.contains(&Usage::Client), "lacksServerAuth": !own.usages.contains(&Usage::Server),
        "subject": { "name": "CN=member" }, "issuer": party(own.issuer), "following": chain,
    } })
}

fn bundle(cas: &BTreeSet<Ca>) -> Option<Value> {
    let mut all = cas.iter().copied().map(authority);
    let mut first = all.next()?;
    first["following"] = all.collect();
    Some(first)
}

fn authority(ca: Ca) -> Value {
    json!({
        "begins": LONG_AGO, "expires": ca.expires(), "names": [], "der": BASE64_STANDARD.encode(ca.certificate().der()),
        "isForClients": ca.allows(Usage::Client), "lacksServerAuth": !ca.allows(Usage::Server),
        "subject": party(ca), "issuer": party(ca.parent().unwrap_or(ca)),
    })
}

fn party(ca: Ca) -> Value {
    json!({ "name": format!("CN={}", ca.original()), "keyID": format!("{:02x}", ca.key_id()) })
}
