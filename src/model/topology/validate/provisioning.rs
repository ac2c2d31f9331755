//! Validates the `install` and `tls` sections.

use crate::base::amount::TimeSpan;
use crate::base::finding::Code;
use crate::base::url::is_localhost;
use crate::model::topology::findings::TopologyFindings;
use crate::model::topology::{DriverKind, Install, LONGEST_LIFETIME, Tls, Topology};

pub(super) fn sections(file: &Topology, out: &mut TopologyFindings) {
    for (section, is_set) in [("install", file.install.is_some()), ("tls", file.tls.is_some())] {
        if is_set && file.driver.kind != DriverKind::Ssh {
            out.report(
                Code::InconsistentDriverConfig,
                [&format!("/{section}#")],
                format!("`{section}` needs the `ssh` driver"),
                "write `driver: { kind: ssh }`",
            );
        }
    }
    if let Some(section) = &file.install {
        install(section, out);
    }
    if let Some(section) = &file.tls {
        tls(section, out);
    }
}

/// The digests come from the same place as the archives, so only TLS protects them on a network.
fn install(section: &Install, out: &mut TopologyFindings) {
    let url = section.from.parse::<http::Uri>().ok().filter(|url| url.query().is_none());
    let is_safe = url.is_some_and(|url| {
        let is_local = url.host().is_some_and(is_localhost) && url.scheme_str() == Some("http");
        url.scheme_str() == Some("https") || is_local
    });
    if section.from.is_empty() || (section.is_url() && !is_safe) {
        out.invalid_value("/install", "from", "write an https URL, or the path of a directory");
    } else if section.is_url() && section.from.contains('@') {
        let help = "leave the user and the password out: plans and comments show this URL";
        out.invalid_value("/install", "from", help);
    }
}

fn tls(section: &Tls, out: &mut TopologyFindings) {
    // Stored files may have less than a day, so only a plan refuses that.
    let lifetimes = TimeSpan::minutes::<1>()..=LONGEST_LIFETIME;
    if !lifetimes.contains(&section.lifetime) {
        out.invalid_value(
            "/tls",
            "lifetime",
            "write a duration from `1d` to `100y`, such as `90d`",
        );
    }

    for (index, name) in section.names.iter().enumerate() {
        let host = name.strip_prefix("*.").unwrap_or(name);
        if rustls::pki_types::ServerName::try_from(host).is_err() {
            out.report(
                Code::InvalidFieldValue,
                [&format!("/tls/names/{index}")],
                "invalid name for a certificate",
                "write an IP address or a host name, without a scheme or a port",
            );
        }
    }
}
