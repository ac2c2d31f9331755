//! The certificates in a cluster's status.

use serde::Serialize;

use crate::base::amount::{date, seconds};
use crate::base::text::Text;
use crate::model::cluster::member::{MemberId, Name};
use crate::model::evidence::certificates::{CertificateRole, days_between};
use crate::report::{Cell, ClusterStatus, Row, Section, Sign, code};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CertificateStatus<'s> {
    pub kind: CertificateRole,
    #[serde(rename = "memberID")]
    pub member_id: Option<MemberId>,
    pub member: Option<&'s Name>,
    pub source: &'s Text,
    pub subject: &'s Text,
    expires_at: String,
    days_left: Option<i64>,
    /// The expiry time, in seconds since 1970.
    #[serde(skip)]
    pub expires: i64,
}

impl ClusterStatus {
    pub(crate) fn certificate_table(&self) -> Option<Section> {
        let mut all = self.listed_certificates();
        all.sort_by_key(|it| (it.member.is_none(), it.member));
        let rows = all.into_iter().map(|it| {
            let owner = it.member.map_or_else(|| code(it.subject.as_str()), code);
            Row::new(
                Sign::Same,
                [owner.into(), it.kind.into(), it.expires_at.into(), Cell::or_dash(it.days_left)],
            )
        });
        let now = seconds(&self.live.observed_at);
        let of_clients = self.clients.iter().filter_map(|client| {
            let expires = client.expires?;
            let left = Cell::or_dash(now.map(|now| days_between(now, expires)));
            Some(Row::new(
                Sign::Same,
                [code(&client.name).into(), "application".into(), date(expires).into(), left],
            ))
        });
        Section::table(
            "Certificates",
            &["of", "kind"],
            &["expires", "days left"],
            rows.chain(of_clients),
        )
        .unless_empty()
    }

    pub(super) fn listed_certificates(&self) -> Vec<CertificateStatus<'_>> {
        let now = seconds(&self.live.observed_at);
        let all = self.certificates.in_use.iter().map(|certificate| CertificateStatus {
            kind: certificate.kind,
            member_id: certificate.member_id,
            member: certificate.member_id.and_then(|id| self.live.member(id)?.name.as_ref()),
            source: &certificate.validity.source,
            subject: &certificate.validity.subject,
            expires_at: date(certificate.validity.expires),
            days_left: now.map(|now| certificate.validity.days_left(now)),
            expires: certificate.validity.expires,
        });
        all.collect()
    }
}
