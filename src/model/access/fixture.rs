//! Real CAs and certificates for tests.

use std::rc::Rc;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair,
};

use crate::model::evidence::hosts::Certificate;

/// A certificate with its key.
#[derive(Clone)]
pub(crate) struct Issued {
    pub fields: CertificateParams,
    pub key: Rc<KeyPair>,
    pub pem: String,
}

/// The fields of a certificate for these names, which is valid from 1975 for millennia.
pub(crate) fn leaf(subject: &str, names: &[&str]) -> CertificateParams {
    let mut fields =
        CertificateParams::new(Vec::from_iter(names.iter().map(ToString::to_string))).unwrap();
    fields.distinguished_name = DistinguishedName::new();
    fields.distinguished_name.push(DnType::CommonName, subject);
    fields
}

pub(crate) fn ca(subject: &str) -> CertificateParams {
    let mut fields = leaf(subject, &[]);
    fields.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    fields
}

/// Returns these fields with other dates, in seconds since 1970.
pub(crate) fn dated(mut fields: CertificateParams, begins: i64, expires: i64) -> CertificateParams {
    [fields.not_before, fields.not_after] = [begins, expires]
        .map(|time| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(time.unsigned_abs()));
    fields
}

/// Returns a file with these certificates.
pub(crate) fn bundle(all: &[&Issued]) -> String {
    all.iter().map(|it| it.pem.as_str()).collect()
}

pub(crate) fn parsed(all: &[&Issued]) -> Certificate {
    Certificate::from_pem(&bundle(all)).unwrap()
}

impl Issued {
    /// Issues a certificate for a new key. Without an issuer, it is self-signed.
    pub(crate) fn new(fields: CertificateParams, issuer: Option<&Self>) -> Self {
        Self::for_key(fields, KeyPair::generate().unwrap().into(), issuer)
    }

    pub(crate) fn for_key(
        fields: CertificateParams,
        key: Rc<KeyPair>,
        issuer: Option<&Self>,
    ) -> Self {
        let certificate = match issuer {
            Some(ca) => fields.signed_by(&*key, &Issuer::from_params(&ca.fields, &*ca.key)),
            None => fields.self_signed(&*key),
        };
        Self { pem: certificate.unwrap().pem(), fields, key }
    }
}
