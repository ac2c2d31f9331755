//! Whether a set of CAs accepts a certificate, as `Verify` in Go's `crypto/x509` decides it.
//!
//! Go builds every chain from the certificate to a trusted CA, through the intermediates that were sent with it. One
//! chain without a fault is enough. Policies and unknown critical extensions are not checked here.

use std::fmt;

use crate::base::amount::date;
use crate::model::evidence::hosts::Certificate;

/// The most issuers that are tried for one certificate, as in Go.
const MOST_ISSUERS: usize = 100;

/// The end of a connection at which a certificate is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
pub(crate) enum KeyPurpose {
    #[strum(to_string = "serverAuth")]
    Server,
    #[strum(to_string = "clientAuth")]
    Client,
}

/// Why a certificate is rejected. Each variant has the certificate of the chain that is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChainFault<'c> {
    /// No chain leads to a trusted CA.
    Untrusted,
    Expired(&'c Certificate),
    NotYetValid(&'c Certificate),
    LacksPurpose(&'c Certificate, KeyPurpose),
    /// It is no CA, its key usage lacks `keyCertSign`, or the chain below it is too long.
    MayNotSign(&'c Certificate),
    ForbidsName(&'c Certificate, &'c str),
}

/// The CAs that a port trusts, and the time by which it judges. Without a time, no dates are checked.
#[derive(Clone, Debug)]
pub(crate) struct Trust<'c> {
    pub cas: Vec<&'c Certificate>,
    pub now: Option<i64>,
}

/// The CAs above a certificate, from its issuer to the trusted one.
type Chain<'c> = Vec<&'c Certificate>;

impl<'c> Trust<'c> {
    /// The trust of a CA file. etcd trusts every certificate in it.
    pub(crate) fn in_file(file: &'c Certificate, now: Option<i64>) -> Self {
        Self { cas: file.all().collect(), now }
    }

    /// Verifies a certificate, which is sent with those that follow it in its file.
    pub(crate) fn verify(
        &self,
        shown: &'c Certificate,
        purpose: KeyPurpose,
    ) -> Result<(), ChainFault<'c>> {
        self.check_link(shown, Some(purpose))?;
        self.verify_issuers(shown, Some(purpose))
    }

    /// Like [`verify`](Self::verify), but ignores the dates and usages of the certificate itself.
    pub(crate) fn verify_issuers(
        &self,
        shown: &'c Certificate,
        purpose: Option<KeyPurpose>,
    ) -> Result<(), ChainFault<'c>> {
        if !shown.der.is_empty() && self.cas.iter().any(|ca| ca.der == shown.der) {
            return Ok(());
        }
        let sent: Vec<_> = shown.following.iter().collect();
        self.judge(&self.chains(&|ca| shown.is_issued_by(ca), &sent), &shown.names, purpose)
    }

    /// Whether certificates from this CA are accepted, if they are sent with the CA and those that follow it in its
    /// file.
    pub(crate) fn admits(&self, issuer: &'c Certificate) -> bool {
        let sent: Vec<_> = issuer.all().collect();
        self.judge(&self.chains(&|ca| ca.is_same_ca(issuer), &sent), &[], None).is_ok()
    }

    /// Whether this very CA is trusted, even if it has expired, or a CA above it is.
    pub(crate) fn includes(&self, issuer: &'c Certificate) -> bool {
        self.cas.iter().any(|ca| ca.is_same_ca(issuer)) || self.admits(issuer)
    }

    /// Whether the certificates of one of these CAs are accepted.
    pub(crate) fn includes_any(&self, issuers: impl IntoIterator<Item = &'c Certificate>) -> bool {
        issuers.into_iter().any(|issuer| self.includes(issuer))
    }

    /// Whether the dates of a certificate exclude the present time.
    pub(crate) fn is_out_of_date(&self, certificate: &'c Certificate) -> bool {
        self.check_link(certificate, None).is_err()
    }

    fn chains(
        &self,
        is_issuer: &dyn Fn(&Certificate) -> bool,
        sent: &[&'c Certificate],
    ) -> Vec<Chain<'c>> {
        let (mut complete, mut open) = (Vec::new(), vec![Chain::new()]);
        for _ in 0..MOST_ISSUERS {
            let Some(chain) = open.pop() else { break };
            let is_next = |ca: &&&'c Certificate| {
                chain.last().map_or_else(|| is_issuer(ca), |last| last.is_issued_by(ca))
                    && chain.iter().all(|link| !link.is_same_ca(ca))
            };
            let extended = |ca: &&'c Certificate| [chain.as_slice(), &[*ca]].concat();
            complete.extend(self.cas.iter().filter(is_next).map(extended));
            open.extend(sent.iter().filter(is_next).map(extended));
        }
        complete
    }

    /// Succeeds if one of the chains has no fault, and else fails with the fault of the first.
    fn judge(
        &self,
        chains: &[Chain<'c>],
        names: &'c [String],
        purpose: Option<KeyPurpose>,
    ) -> Result<(), ChainFault<'c>> {
        let verdicts = chains.iter().map(|chain| self.check_chain(chain, names, purpose));
        verdicts.min_by_key(Result::is_err).unwrap_or(Err(ChainFault::Untrusted))
    }

    fn check_chain(
        &self,
        chain: &[&'c Certificate],
        names: &'c [String],
        purpose: Option<KeyPurpose>,
    ) -> Result<(), ChainFault<'c>> {
        for (below, ca) in chain.iter().copied().enumerate() {
            self.check_link(ca, purpose)?;
            if !ca.may_sign(below, below + 1 == chain.len()) {
                return Err(ChainFault::MayNotSign(ca));
            }
            if let Some(name) = ca.forbidden_name(names.iter().map(String::as_str)) {
                return Err(ChainFault::ForbidsName(ca, name));
            }
        }
        Ok(())
    }

    /// Checks what applies to every certificate of a chain. Go applies a CA's extended key usage to all below it.
    fn check_link(
        &self,
        link: &'c Certificate,
        purpose: Option<KeyPurpose>,
    ) -> Result<(), ChainFault<'c>> {
        if self.now.is_some_and(|now| link.expires < now) {
            return Err(ChainFault::Expired(link));
        }
        if self.now.is_some_and(|now| now < link.begins) {
            return Err(ChainFault::NotYetValid(link));
        }
        match purpose {
            Some(purpose) if !purpose.is_allowed_by(link) => {
                Err(ChainFault::LacksPurpose(link, purpose))
            }
            _ => Ok(()),
        }
    }
}

impl KeyPurpose {
    pub(crate) const fn is_allowed_by(self, certificate: &Certificate) -> bool {
        match self {
            Self::Server => !certificate.lacks_server_auth,
            Self::Client => certificate.is_for_clients,
        }
    }
}

impl fmt::Display for ChainFault<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Untrusted => f.write_str("its CA is not trusted"),
            Self::Expired(it) => write!(f, "`{}` expired at {}", it.subject.name, date(it.expires)),
            Self::NotYetValid(it) => {
                write!(f, "`{}` is not valid before {}", it.subject.name, date(it.begins))
            }
            Self::LacksPurpose(it, purpose) => {
                write!(f, "the usages of `{}` lack `{purpose}`", it.subject.name)
            }
            Self::MayNotSign(it) => write!(f, "`{}` may not sign that chain", it.subject.name),
            Self::ForbidsName(it, name) => {
                write!(f, "the name constraints of `{}` exclude `{name}`", it.subject.name)
            }
        }
    }
}

/// Returns the CAs that a file in `tls` asks to trust, each followed by its chain. A certificate that has issued an
/// earlier one in the file is only chain: a company's root comes with every intermediate, and would let everybody in.
pub(crate) fn named_in(file: &Certificate) -> Vec<Certificate> {
    let all: Vec<_> = file.all().collect();
    let is_chain = |place: usize, ca: &Certificate| {
        all.iter().take(place).any(|earlier| earlier.is_issued_by(ca) && !earlier.is_same_ca(ca))
    };
    let named = all.iter().enumerate().filter(|(place, ca)| !is_chain(*place, ca));
    named.map(|(_, ca)| ca.with_chain_from(all.iter().copied())).collect()
}
