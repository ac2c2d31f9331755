//! Finds a member of a new cluster whose peer port would accept the certificates of applications.

use crate::base::finding::{Code, Finding};
use crate::model::etcd_config::MemberSettings;
use crate::model::evidence::hosts::variables;
use crate::plan::start_settings::new_cluster_defaults::ALLOWED_HOSTNAME;
use crate::plan::start_settings::tls_defaults::MEMBER_MARKER;
use crate::planner::host_readiness::start_obstacles::StartContext;
use crate::planner::host_readiness::tls_files::keeps_clients_from_peers;

/// Judges the start of one of a new cluster's first members. A restore only gets a warning, because it ends an outage.
pub(crate) fn check(start: &StartContext<'_>) -> Option<Finding> {
    let (tls, entry) = (start.topology.tls.as_ref()?, start.job.entry.as_ref()?);
    let settings = MemberSettings {
        values: start.values.clone(),
        version: start.facts.readiness.version,
        ..MemberSettings::default()
    };
    let is_asked_for = variables(entry).get(ALLOWED_HOSTNAME).is_some_and(String::is_empty)
        || !start.values.contains_key("ETCD_PEER_TRUSTED_CA_FILE");
    if is_asked_for || settings.restricts_peer_names() || keeps_clients_from_peers(tls) {
        return None;
    }

    let message =
        format!("the peer port of {} would accept every application's certificate", entry.name);
    if settings.can_restrict_names() {
        let help = format!(
            "let the hook add the DNS name `{MEMBER_MARKER}` to peer certificates, and set \
             `{ALLOWED_HOSTNAME}` to it in `host.env`"
        );
        let warning = Code::PeerPortAcceptsOthers.warning(message);
        return Some(warning.detail("the `prepare` hook issues the certificates").help(help));
    }

    let finding = if start.job.replaces_cluster() {
        Code::PeerPortAcceptsOthers.warning(message)
    } else {
        Code::PeerPortWouldBeOpen.refusal(message)
    };
    Some(
        finding
            .detail("before 3.5.15, etcd's configuration file cannot get a list of allowed names")
            .help("create a second CA for the members alone, and name it in `tls.peer`")
            .help("or install etcd 3.5.15 or later"),
    )
}
