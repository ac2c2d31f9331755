//! Whether etcd accepts the client certificate of the API server on its host.

use crate::base::amount::date;
use crate::base::finding::{Code, Finding};
use crate::base::help::StockHint;
use crate::model::evidence::certificates::{CertificateValidity, WARNING_DAYS};
use crate::model::evidence::hosts::{Certificate, FileState, HostFacts, MemberSites};

impl MemberSites {
    /// Checks the API servers' client certificates. Returns at most one finding for the broken ones, and one for those
    /// that expire soon.
    pub(crate) fn api_certificates(&self) -> impl Iterator<Item = Finding> + use<> {
        let mut broken = Code::ApiServerCertificateRejected
            .problem("the API server has no client certificate that etcd accepts");
        let mut ending = Code::CertificateExpiresSoon
            .problem("the API server's client certificate for etcd expires soon");

        for site in &self.0 {
            let (Ok(facts), host) = (site.facts(), &site.host) else { continue };
            let Some(path) = facts.api_certificate() else { continue };
            let (finding, problem) =
                match (facts.api_certificate_fault(), facts.certificate_at(path)) {
                    (Some(fault), _) => (&mut broken, fault),
                    (None, Some(own)) if facts.needs_renewal(path) => {
                        (&mut ending, format!("expires at {}", date(own.expires)))
                    }
                    (None, _) => continue,
                };
            finding.details.push(format!("`{host}`: `{path}` {problem}").into());

            let is_of_kubeadm = facts.kubeadm_certificates().values().any(|own| own == path);
            let help = match facts.certificate_at(path) {
                Some(_) if is_of_kubeadm => StockHint::RenewOnHost.into(),
                // `kubeadm certs renew` skips a missing certificate, and this phase keeps what it finds.
                None if is_of_kubeadm => format!(
                    "on `{host}`, move what is left of that certificate and its key away, and \
                     issue both: `sudo kubeadm init phase certs apiserver-etcd-client`"
                )
                .into(),
                _ => {
                    "put a new client certificate from etcd's CA there, and restart the API server"
                        .into()
                }
            };
            finding.help.extend((!finding.help.contains(&help)).then_some(help));
        }

        let broken =
            broken.detail("`kubectl` fails there as soon as the API server needs a new connection");
        [broken, ending].into_iter().filter(|finding| !finding.help.is_empty())
    }
}

impl HostFacts {
    pub(crate) fn api_certificate(&self) -> Option<&str> {
        self.api_server.as_ref()?.client_certificate.as_deref()
    }

    /// Returns the reason why the API server's client certificate does not work, if any.
    pub(crate) fn api_certificate_fault(&self) -> Option<String> {
        let path = self.api_certificate()?;
        let own = match self.readiness.files.get(path)? {
            FileState::Certificate(own) => own,
            FileState::Missing => return Some("is missing".to_owned()),
            _ => return Some("has no certificate".to_owned()),
        };

        // Without a CA file, etcd asks for no certificate.
        let ca_path = self.file_in_use("ETCD_TRUSTED_CA_FILE")?;
        if self.certificate_at(&ca_path).is_some_and(|cas| own.issuers_in(cas).next().is_none()) {
            return Some(format!("is not signed by a CA in `{ca_path}`"));
        }

        if !own.is_for_clients {
            return Some("has an extended key usage without clientAuth".to_owned());
        }
        CertificateValidity::new(own, path).fault(self.readiness.time?)
    }

    /// Whether the certificate at `path` is invalid, expires soon, or is an API server's that etcd would reject.
    pub(super) fn needs_renewal(&self, path: &str) -> bool {
        let is_due = self.certificate_at(path).zip(self.readiness.time).map(|(own, now)| {
            now < own.begins || CertificateValidity::new(own, path).days_left(now) < WARNING_DAYS
        });
        let is_rejected =
            self.api_certificate() == Some(path) && self.api_certificate_fault().is_some();
        is_due.is_some_and(|is_due| is_due || is_rejected)
    }

    pub(crate) fn certificate_at(&self, path: &str) -> Option<&Certificate> {
        let FileState::Certificate(found) = self.readiness.files.get(path)? else { return None };
        Some(found)
    }
}
