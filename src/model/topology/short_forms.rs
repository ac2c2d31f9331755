//! Spells out what a file may leave to `address` and `tls`, so that the rest of the program sees only the long form.

use std::net::Ipv6Addr;

use serde_json::{Map, Value, json};

use crate::base::finding::Code;
use crate::base::spelling::nearest;
use crate::base::url::Url;
use crate::model::cluster::member::Name;
use crate::model::topology::findings::TopologyFindings;
use crate::model::topology::yaml_positions::escaped;

/// The fields that `address` stands for, with etcd's usual ports.
pub(super) const URLS: [(&str, u16); 2] = [("peerURLs", 2380), ("clientURLs", 2379)];

pub(super) fn expand(file: &mut Value, out: &mut TopologyFindings) {
    let scheme = scheme(file);
    let members = file.get_mut("members").and_then(Value::as_array_mut).into_iter().flatten();
    for (index, member) in members.enumerate() {
        let Some(member) = member.as_object_mut() else { continue };
        correct_spelling(member, &format!("/members/{index}"), out);
        let Some(address) = member.remove("address") else { continue };
        let host = address.as_str().and_then(host_of_url).unwrap_or_else(|| {
            let help = "write an IP address or a host name, without a scheme or a port";
            out.report(
                Code::InvalidFieldValue,
                [&format!("/members/{index}/address")],
                "invalid value of `address`",
                help,
            );
            // The rest of the file is still checked.
            format!("member-{index}.invalid")
        });
        for (field, port) in URLS {
            member.entry(field).or_insert_with(|| json!([format!("{scheme}://{host}:{port}")]));
        }
    }

    if has_tls(file) {
        connect_as_adopted(file);
    }
}

/// Returns the members whose `address` stands for an http URL beyond loopback. Call it before [`expand`].
pub(super) fn implied_http(file: &Value) -> Vec<Name> {
    let name_if_implied = |member: &Value| {
        let host = host_of_url(member.get("address")?.as_str()?)?;
        let is_remote = !Url::observed(&format!("http://{host}:1")).is_loopback();
        let is_used = URLS.iter().any(|(field, _)| member.get(field).is_none());
        let name = member.get("name")?;
        (is_remote && is_used)
            .then(|| name.as_str().map_or_else(|| name.to_string(), str::to_owned).into())
    };
    let members = file.get("members").and_then(Value::as_array).filter(|_| !has_tls(file));
    members.into_iter().flatten().filter_map(name_if_implied).collect()
}

/// Returns the scheme of the URLs that `address` stands for in this file.
pub(super) fn scheme(file: &Value) -> &'static str {
    if has_tls(file) { "https" } else { "http" }
}

fn has_tls(file: &Value) -> bool {
    file.get("tls").is_some_and(|tls| !tls.is_null())
}

/// Reports each key that resembles `address`, and renames it so that the member's URLs are not reported as missing.
/// serde cannot suggest `address`, because it sees only the long form.
fn correct_spelling(member: &mut Map<String, Value>, at: &str, out: &mut TopologyFindings) {
    let is_typo = |key: &&String| *key != "address" && nearest(key, ["address"]).is_some();
    let typos: Vec<_> = member.keys().filter(is_typo).cloned().collect();
    for key in typos {
        out.misspelt(at, &key, "address");
        let value = member.remove(&key).unwrap_or_default();
        if !member.contains_key("address") {
            member.insert("address".to_owned(), value);
            out.positions.part(at).rename(&escaped(&key), "address");
        }
    }
}

/// Returns an address as a URL spells it, or `None` if it is no address or host name.
fn host_of_url(address: &str) -> Option<String> {
    let is_v6 = address.parse::<Ipv6Addr>().is_ok();
    let host = if is_v6 { format!("[{address}]") } else { address.to_owned() };
    let url = Url::parse(&format!("http://{host}:1")).ok()?;
    (url.authority() == format!("{host}:1")).then_some(host)
}

/// Fills in the fields that `connect` omits: through ssh, and with a host's credentials unless the file has its own.
fn connect_as_adopted(file: &mut Value) {
    let Some(file) = file.as_object_mut() else { return };
    let Some(connect) = file.entry("connect").or_insert_with(|| json!({})).as_object_mut() else {
        return;
    };
    connect.entry("via").or_insert_with(|| "ssh".into());
    if !connect.contains_key("certFile") && !connect.contains_key("keyFile") {
        connect.entry("credentials").or_insert_with(|| "host".into());
    }
}
