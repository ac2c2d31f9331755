//! What a CA's certificate forbids below it, besides its dates and its extended key usage.

use std::net::IpAddr;

use x509_parser::extensions::{GeneralName, GeneralSubtree};
use x509_parser::parse_x509_certificate;
use x509_parser::x509::X509Version;

use crate::base::url::canonical_host;
use crate::model::evidence::hosts::Certificate;

impl Certificate {
    /// Whether Go lets this CA sign at its place in a chain, with this many CAs between it and the last certificate.
    /// A certificate that an earlier release has recorded only in part counts as unrestricted.
    pub(super) fn may_sign(&self, cas_below: usize, is_trusted: bool) -> bool {
        let der = self.to_der();
        let Ok((_, parsed)) = parse_x509_certificate(&der) else { return true };
        let fits = match parsed.basic_constraints().ok().flatten() {
            Some(limits) => {
                let longest = limits.value.path_len_constraint.map(usize::try_from);
                limits.value.ca && longest.is_none_or(|it| it.is_ok_and(|it| cas_below <= it))
            }
            None => is_trusted && parsed.version() == X509Version::V1,
        };
        fits && !self.lacks_signing_usage()
    }

    /// Returns the first of these host names and addresses that this CA's name constraints forbid.
    pub(crate) fn forbidden_name<'n>(
        &self,
        names: impl IntoIterator<Item = &'n str>,
    ) -> Option<&'n str> {
        let der = self.to_der();
        let (_, parsed) = parse_x509_certificate(&der).ok()?;
        let constraints = parsed.name_constraints().ok()??.value;

        names.into_iter().find(|name| {
            let name = canonical_host(name);
            let matches = |all: &Option<Vec<GeneralSubtree<'_>>>| -> Vec<bool> {
                all.iter().flatten().filter_map(|subtree| is_within(&name, &subtree.base)).collect()
            };
            let permitted = matches(&constraints.permitted_subtrees);
            matches(&constraints.excluded_subtrees).contains(&true)
                || (!permitted.is_empty() && !permitted.contains(&true))
        })
    }
}

/// Returns `None` if the constraint is about another type of name.
fn is_within(name: &str, constraint: &GeneralName<'_>) -> Option<bool> {
    match (name.parse::<IpAddr>(), constraint) {
        (Err(_), GeneralName::DNSName(domain)) => {
            let domain = domain.to_ascii_lowercase();
            let is_at_label = |rest: &str| {
                rest.is_empty()
                    || rest.ends_with('.')
                    || domain.starts_with('.')
                    || domain.is_empty()
            };
            Some(name.strip_suffix(&domain).is_some_and(is_at_label))
        }
        (Ok(address), GeneralName::IPAddress(range)) => {
            let address = match address {
                IpAddr::V4(address) => address.octets().to_vec(),
                IpAddr::V6(address) => address.octets().to_vec(),
            };
            let (network, mask) = range.split_at(range.len() / 2);
            let mut bytes = address.iter().zip(network).zip(mask);
            Some(
                address.len() == network.len()
                    && bytes.all(|((own, network), mask)| own & mask == network & mask),
            )
        }
        _ => None,
    }
}
