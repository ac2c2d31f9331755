//! Spells out what a file may leave to `address` and `tls`, so that the rest of the program sees only the long form.

use std::net::Ipv6Addr;

use serde_json::{Value, json};

use crate::base::finding::Code;
use crate::base::url::Url;
use crate::topology::findings::TopologyFindings;

/// The fields that `address` stands for, with etcd's usual ports.
pub(super) const URLS: [(&str, u16); 2] = [("peerURLs", 2380), ("clientURLs", 2379)];

pub(super) fn expand(file: &mut Value, out: &mut TopologyFindings) {
    let has_tls = file.get("tls").is_some_and(|tls| !tls.is_null());
    let scheme = if has_tls { "https" } else { "http" };
    let members = file.get_mut("members").and_then(Value::as_array_mut).into_iter().flatten();
    for (index, member) in members.enumerate() {
        let Some(member) = member.as_object_mut() else { continue };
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

    if has_tls {
        connect_as_adopted(file);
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
