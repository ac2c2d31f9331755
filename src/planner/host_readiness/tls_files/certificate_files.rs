//! A member's certificate files, and what each is used for.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::url::{Url, Urls};
use crate::model::evidence::hosts::FileState;
use crate::model::topology::TlsSide;
use crate::plan::start_settings::key_pairs;
use crate::planner::host_readiness::tls_files::members::MemberTls;

/// One of the four settings that name a certificate.
#[derive(Clone, Copy)]
pub(super) struct Usage {
    pub side: TlsSide,
    /// Whether the member only dials with the certificate, and does not serve it.
    is_for_dialing: bool,
}

/// A certificate file of one member, with all that it is used for.
pub(super) struct CertificateFile {
    pub path: String,
    pub key_path: String,
    pub usages: Vec<Usage>,
}

impl Usage {
    fn all() -> impl Iterator<Item = Self> {
        TlsSide::BOTH
            .into_iter()
            .flat_map(|side| [false, true].map(|is_for_dialing| Self { side, is_for_dialing }))
    }

    pub(super) fn path(self, member: &MemberTls<'_>, ending: &str) -> Option<String> {
        let prefix = if self.is_for_dialing { "CLIENT_" } else { "" };
        member.path(self.side, &format!("{prefix}{ending}"))
    }
}

impl CertificateFile {
    pub(super) fn sides(&self) -> BTreeSet<TlsSide> {
        self.usages.iter().map(|usage| usage.side).collect()
    }

    /// Returns the side whose CA signs the certificate. If it serves both, they have one CA.
    pub(super) fn signing_side(&self) -> TlsSide {
        self.usages.first().map_or(TlsSide::Clients, |usage| usage.side)
    }

    /// Whether the member's present settings name the file.
    pub(super) fn is_in_use(&self, member: &MemberTls<'_>) -> bool {
        let pairs = key_pairs(&member.in_use, &member.facts.supervisor);
        pairs.iter().any(|(certificate, _)| *certificate == self.path)
    }

    pub(super) fn has_key(&self, member: &MemberTls<'_>) -> bool {
        let key = member.facts.readiness.files.get(&self.key_path);
        !matches!(key, Some(FileState::Missing | FileState::Empty))
    }

    pub(super) fn has_other_key(&self, member: &MemberTls<'_>) -> bool {
        let mut pairs = member.facts.readiness.key_pairs.iter();
        pairs.any(|pair| pair.certificate == self.path && !pair.matches)
    }

    pub(super) fn serves(&self, side: TlsSide) -> bool {
        self.usages.iter().any(|usage| usage.side == side && !usage.is_for_dialing)
    }
}

pub(super) fn files_of(member: &MemberTls<'_>) -> impl Iterator<Item = CertificateFile> {
    let mut files = BTreeMap::new();
    for usage in Usage::all() {
        if let Some((path, key_path)) =
            usage.path(member, "CERT_FILE").zip(usage.path(member, "KEY_FILE"))
        {
            let file = CertificateFile { path: path.clone(), key_path, usages: Vec::new() };
            files.entry(path).or_insert(file).usages.push(usage);
        }
    }
    files.into_values()
}

pub(super) fn hosts_of(urls: &Urls) -> impl Iterator<Item = String> {
    urls.iter().filter(|url| !url.is_socket() && !url.is_wildcard()).map(Url::canonical_host)
}
