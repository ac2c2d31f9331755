//! What a probe finds in the lives with `install` and `tls`: also the binary's path, the clock, and each TLS file.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

use super::setting;
use crate::story::Ca;
use crate::world::Host;
use crate::world::certificates::{Certificate, LIFETIME, Side, TlsFiles};
use crate::world::client::EPOCH;

impl Host {
    pub(super) fn add_provisions(&self, facts: &mut Value, now: Duration, is_data_dir_named: bool) {
        facts["supervisor"]["unit"]["program"] = "/usr/local/bin/etcd".into();
        facts["readiness"]["time"] = seconds(now).into();
        let mut pairs = Vec::new();
        for side in Side::BOTH {
            let (files, [certificate, key, _]) = (self.tls_files(side), side.paths());
            self.add_tls_settings(facts, side);
            self.add_tls_files(&mut facts["readiness"], side);
            if files.certificate.is_some() && files.key.is_some() {
                let matches = files.pair().is_some();
                pairs.push(json!({ "certificate": certificate, "key": key, "matches": matches }));
            }
        }
        facts["readiness"]["keyPairs"] = pairs.into();
        self.hide_what_is_lacking(facts, is_data_dir_named);
    }

    fn add_tls_settings(&self, facts: &mut Value, side: Side) {
        let prefix = if side == Side::Peers { "ETCD_PEER" } else { "ETCD" };
        let endings = ["CERT_FILE", "KEY_FILE", "TRUSTED_CA_FILE", "CLIENT_CERT_AUTH"];
        for (ending, value) in endings.into_iter().zip(side.paths().into_iter().chain(["true"])) {
            let name = format!("{prefix}_{ending}");
            if self.stored.is_some() {
                facts["stored"]["settings"][&name] = setting(value);
            }
            if self.process.is_some() {
                facts["process"]["settings"][&name] = value.into();
            }
        }
    }

    fn add_tls_files(&self, readiness: &mut Value, side: Side) {
        let TlsFiles { certificate, key, trusted, trusted_since } = self.tls_files(side);
        let mut authorities = trusted.iter().map(|ca| authority(*ca));
        let bundle = authorities.next().map(|mut first| {
            first["following"] = authorities.collect();
            json!({ "certificate": first })
        });
        let states = [certificate.as_ref().map(leaf), key.map(|_| "readable".into()), bundle];
        for (path, state) in side.paths().into_iter().zip(states) {
            readiness["files"][path] = state.unwrap_or_else(|| "missing".into());
        }

        if let Some(process) = self.process.as_ref().filter(|it| it.started_at <= *trusted_since) {
            let [.., path] = side.paths();
            readiness["changedFiles"][path] =
                json!({ "change": "written", "processStart": seconds(process.started_at) });
        }
    }
}

fn leaf(own: &Certificate) -> Value {
    let expires = seconds(own.expires_at);
    json!({ "certificate": {
        "begins": expires - LIFETIME.as_secs() - 3600, "expires": expires, "names": own.names, "isForClients": true,
        "subject": { "name": "CN=member" }, "issuer": party(own.issuer), "der": own.fingerprint(),
    } })
}

fn authority(ca: Ca) -> Value {
    json!({
        "begins": 0, "expires": u32::MAX, "names": [], "isForClients": true,
        "subject": party(ca), "issuer": party(ca), "der": BASE64_STANDARD.encode(ca.certificate().der()),
    })
}

fn party(ca: Ca) -> Value {
    json!({ "name": format!("CN={ca}") })
}

fn seconds(time: Duration) -> u64 {
    (EPOCH + time).as_secs()
}
