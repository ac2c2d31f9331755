//! Checks whether clients can connect with neither a certificate nor a password.

use super::FlaggedMembers;
use crate::base::finding::{Code, Finding};
use crate::model::evidence::examination::Examination;

/// Warns about members that serve unauthenticated reads. This is not an error, because a firewall may be enough, and
/// `doctor` cannot see whom it lets through.
pub(super) fn open_to_everybody(examination: &Examination) -> Option<Finding> {
    let urls =
        examination.members.iter().filter_map(|member| Some((member, member.open_url.as_ref()?)));
    let FlaggedMembers { names, evidence, .. } = FlaggedMembers::find(urls, |member, url| {
        Some(format!("{member}: `{url}` has served a read without a certificate and a password"))
    })?;

    Code::UnauthenticatedAccess
        .warning(format!("anybody who reaches {names} can read and change every key"))
        .details(evidence)
        .help(
            "give every client a user and a role, and then turn authentication on: `etcdctl auth \
             enable`",
        )
        .help(
            "or give every client a certificate, use only https client URLs, and set \
             `ETCD_TRUSTED_CA_FILE` and `ETCD_CLIENT_CERT_AUTH` in `host.env`",
        )
        .into()
}
