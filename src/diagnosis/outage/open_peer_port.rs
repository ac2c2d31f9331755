//! Finds peer ports that accept more than the members, although the client ports demand certificates.
//!
//! The peer port knows no users or roles: whoever connects to it can read and change every key.

use super::{DiagnosedHost, OutageContext};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintSubcommand};
use crate::base::text::listed;
use crate::model::access::chain::Trust;
use crate::model::cluster::member::Name;
use crate::model::etcd_config::{MemberSettings, SettingName, urls};
use crate::model::evidence::hosts::Supervisor;
use crate::plan::start_settings::new_cluster_defaults::ALLOWED_HOSTNAME;
use crate::plan::start_settings::tls_defaults::MEMBER_MARKER;

const CLIENT_CA: &str = "ETCD_TRUSTED_CA_FILE";
const PEER_CA: &str = "ETCD_PEER_TRUSTED_CA_FILE";

/// Why a peer port accepts more than the members, in the order in which the causes must be removed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Opening {
    PlainHttp,
    AsksForNoCertificate,
    /// It trusts a CA of the clients, and this etcd cannot be given a name to demand.
    CannotDemandName,
    /// It trusts a CA of the clients, and demands no name.
    DemandsNoName,
}

impl OutageContext<'_> {
    /// Returns one warning for the members whose peer ports are the most open, with the edits that close them.
    pub(super) fn open_peer_ports(&self) -> Option<Finding> {
        let all: Vec<(Opening, &Name)> =
            self.places.iter().filter_map(|it| Some((self.opening(it)?, &it.name))).collect();
        let worst = all.iter().map(|(opening, _)| *opening).min()?;
        let names = listed(all.iter().filter(|(it, _)| *it == worst).map(|(_, name)| name));

        let whom = match worst {
            Opening::PlainHttp | Opening::AsksForNoCertificate => "callers without a certificate",
            Opening::CannotDemandName | Opening::DemandsNoName => "the certificates of clients",
        };
        let mut warning = Code::PeerPortAcceptsOthers
            .warning(format!("the peer port of {names} accepts {whom}"))
            .detail("that port gives full access, whatever etcd's users and roles allow");
        warning.help.extend(edits(worst, self.file.topology.tls.is_some()));
        Some(warning)
    }

    fn opening(&self, place: &DiagnosedHost<'_>) -> Option<Opening> {
        let (facts, _) = place.probed.filter(|_| place.serves())?;
        // `kubeadm join` issues the certificates of later members, which would lack the name.
        if matches!(facts.supervisor, Supervisor::Kubelet(_)) && self.file.topology.tls.is_none() {
            return None;
        }

        let values = facts.settings_in_use()?;
        let trusted =
            |name: &str| facts.certificate_at(&facts.supervisor.host_path(values.get(name)?)?);
        let of_clients = trusted(CLIENT_CA)?;
        let listeners = urls(&values, &SettingName::LISTEN_PEER_URLS);
        if listeners.iter().any(|url| !url.is_https() && !url.is_socket() && !url.is_loopback()) {
            return Some(Opening::PlainHttp);
        }
        if !values.contains_key(PEER_CA) {
            return Some(Opening::AsksForNoCertificate);
        }

        let shares_ca = Trust::in_file(trusted(PEER_CA)?, None).includes_any(of_clients.all());
        let version = place.member.as_ref()?.version;
        let settings = MemberSettings { values, version, ..MemberSettings::default() };
        if !shares_ca || settings.restricts_peer_names() {
            None
        } else if settings.can_restrict_names() {
            Some(Opening::DemandsNoName)
        } else {
            Some(Opening::CannotDemandName)
        }
    }
}

fn edits(opening: Opening, has_tls_section: bool) -> Vec<Hint> {
    let demand = Hint::new("accept only members").set(ALLOWED_HOSTNAME, MEMBER_MARKER);
    match opening {
        Opening::PlainHttp => {
            vec!["change the peer URLs to https: see `etcdplan explain E0327`".into()]
        }
        Opening::AsksForNoCertificate => vec![
            format!("set `{PEER_CA}` in `host.env` to a file with the CA of the peer certificates, and apply")
                .into(),
        ],
        Opening::CannotDemandName => vec![
            "upgrade to etcd 3.5.15 or later, or give the peers a CA of their own: see `etcdplan explain W0745`"
                .into(),
        ],
        Opening::DemandsNoName if has_tls_section => vec![demand.run(HintSubcommand::Apply)],
        Opening::DemandsNoName => vec![
            format!("add `tls` to the file, or add the DNS name `{MEMBER_MARKER}` to every peer certificate yourself")
                .into(),
            format!("then set `{ALLOWED_HOSTNAME}: {MEMBER_MARKER}` in `host.env`, and apply").into(),
        ],
    }
}
