//! Why a handshake failed: which side rejected which certificate, and for what reason.

use rustls::{AlertDescription as Alert, CertificateError as Reason};

use super::Tls;
use crate::base::amount::{date, now, seconds};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, StockHint};
use crate::base::url::Url;

impl Tls {
    /// Explains a failed handshake with a server that speaks TLS.
    pub(in crate::live::etcd) fn explain(&self, endpoint: &Url, error: &rustls::Error) -> Finding {
        match error {
            rustls::Error::InvalidCertificate(reason) => untrusted(endpoint, reason),
            rustls::Error::AlertReceived(Alert::InternalError) => Code::NoServerCertificate
                .error(format!("`{endpoint}` shows no certificate"))
                .detail(
                    "TLS alert: InternalError; etcd sends this alert when it cannot load its \
                     certificate or key",
                )
                .help("check that its certificate and key are readable, and belong together"),
            rustls::Error::AlertReceived(
                alert @ (Alert::HandshakeFailure | Alert::ProtocolVersion),
            ) => Code::TlsHandshakeFailed
                .error(format!("`{endpoint}` has no TLS settings in common with etcdplan"))
                .detail(format!("TLS alert: {alert:?}"))
                .help("allow a suite with ECDHE and GCM or ChaCha20 in its --cipher-suites"),
            rustls::Error::AlertReceived(alert) => {
                self.not_accepted(endpoint).detail(format!("TLS alert: {alert:?}"))
            }
            other => Code::TlsHandshakeFailed.error(format!("`{endpoint}`: TLS failed: {other}")),
        }
    }

    /// Builds the error for a server that closes the connection right after the handshake.
    ///
    /// etcd consults its revocation list after the handshake, and then closes the connection without an alert
    /// (`checkCRL` in `transport/listener_tls.go`).
    pub(in crate::live::etcd) fn explain_hang_up(&self, endpoint: &Url) -> Finding {
        let problem =
            format!("`{endpoint}` closes the connection once it has seen your client certificate");
        let own = self.own.first();
        Code::ClientCertificateRequired
            .error(problem)
            .detail(
                "etcd does this if the certificate is revoked, or if it cannot read its \
                 --client-crl-file; its log says which",
            )
            .details(own.map(|own| format!("the certificate is for `{}`", own.subject.name)))
            .help("use a client certificate that is not revoked: `--cert` and `--key`")
    }

    /// Explains why a server rejected the client certificate. Older servers send the same alert for every
    /// fault, so the cause is derived from the certificate itself.
    fn not_accepted(&self, endpoint: &Url) -> Finding {
        let refusal = |problem: &str| {
            Code::ClientCertificateRequired.error(format!("`{endpoint}` {problem}"))
        };
        let help = StockHint::NameTrustedCertificate;
        let Some(own) = self.own.first() else {
            return refusal("requires a client certificate").help(help);
        };

        let (now, finding) = (
            seconds(&now()).unwrap_or_default(),
            refusal("does not accept your client certificate"),
        );
        if own.expires < now {
            finding.detail(format!("it expired at {}", date(own.expires))).help(StockHint::RenewOwn)
        } else if now < own.begins {
            let evidence = format!("it is not valid before {}", date(own.begins));
            finding.detail(evidence).help("wait until then, or check the clock of its CA")
        } else if !own.is_for_clients {
            finding
                .detail("it has an extended key usage without clientAuth")
                .help("use a certificate that allows client authentication: `--cert` and `--key`")
        } else {
            finding.detail(format!("it is signed by `{}`", own.issuer.name)).help(help)
        }
    }
}

/// Builds the error for a server certificate that this client rejected.
fn untrusted(endpoint: &Url, reason: &Reason) -> Finding {
    const NAME_THE_CA: &str = "name the CA that signed it: `--cacert`";
    let at =
        |time: &rustls::pki_types::UnixTime| date(time.as_secs().try_into().unwrap_or(i64::MAX));
    let cause = match reason {
        Reason::Other(other) => other.0.downcast_ref(),
        _ => None,
    };

    let renew = Hint::from(StockHint::RenewOnMember).text();
    let (problem, help) = match (reason, cause) {
        (Reason::UnknownIssuer, _) => ("is signed by an unknown authority", NAME_THE_CA),
        (Reason::BadSignature, _) => ("has a signature that does not match the key", NAME_THE_CA),
        (
            Reason::ExpiredContext { .. } | Reason::NotValidYetContext { .. } | Reason::Expired,
            _,
        ) => ("is not valid now", renew.as_str()),
        (Reason::NotValidForName | Reason::NotValidForNameContext { .. }, _) => (
            "is for a different name",
            "use a name or address that the certificate has, or add this endpoint's host to the certificate",
        ),
        (Reason::InvalidPurpose | Reason::InvalidPurposeContext { .. }, _) => {
            ("is not for servers", "issue one with serverAuth in its extended key usage")
        }
        (
            Reason::UnsupportedSignatureAlgorithmContext { .. }
            | Reason::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
            _,
        ) => ("is signed with an unsupported algorithm", "have it signed with SHA-256 or SHA-384"),
        (_, Some(webpki::Error::CaUsedAsEndEntity)) => (
            "is marked as a CA, and is not in the CA file",
            "pass this same certificate to `--cacert`, or issue one with `CA:FALSE`",
        ),
        (_, Some(webpki::Error::UnsupportedCertVersion)) => (
            "is of X.509 version 1, and so has no names",
            "issue one with subject alternative names",
        ),
        _ => ("is not accepted", "issue a new one for that member"),
    };

    let evidence = match reason {
        Reason::ExpiredContext { not_after, .. } => format!("it expired at {}", at(not_after)),
        Reason::NotValidYetContext { not_before, .. } => {
            format!("it is not valid before {}", at(not_before))
        }
        // The text of these errors lists every supported algorithm, byte by byte, so it is replaced.
        Reason::UnsupportedSignatureAlgorithmContext { .. }
        | Reason::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "SHA-1 is not supported, nor is SHA-512 with a key on P-256 or P-384".to_owned()
        }
        _ => reason.to_string(),
    };

    Code::TlsHandshakeFailed
        .error(format!("`{endpoint}`: the server's certificate {problem}"))
        .detail(evidence)
        .help(help)
}
