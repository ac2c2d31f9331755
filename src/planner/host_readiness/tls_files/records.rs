//! Notes on the hosts which CAs and names have come from the topology file. Only those are ever taken away again.

use std::collections::BTreeSet;

use crate::base::url::canonical_host;
use crate::model::access::chain::Trust;
use crate::model::evidence::hosts::{Certificate, TlsRecord, TlsRecordWrite, TlsWrite};
use crate::model::topology::TlsSide;
use crate::planner::host_readiness::tls_files::ca_files::CaFile;
use crate::planner::host_readiness::tls_files::members::{ClusterTls, MemberTls};

/// Returns the records that differ from those on the hosts, once the `writes` are done.
pub(super) fn writes(
    cluster: &ClusterTls<'_>,
    new: &[MemberTls<'_>],
    writes: &[TlsWrite],
) -> Vec<TlsRecordWrite> {
    let mut all = Vec::new();
    for member in cluster.members.iter().chain(new) {
        let of_cas = CaFile::all_of(member).into_iter().map(|file| of_cas(cluster, file, writes));
        for record in of_cas.chain(of_names(cluster, member, writes)) {
            let none = TlsRecord { path: record.path.clone(), ..TlsRecord::default() };
            let old = member.facts.tls_records.get(&record.path).unwrap_or(&none);
            if *old != record {
                all.push(TlsRecordWrite {
                    member: member.name().clone(),
                    host: member.entry.address().to_owned(),
                    forgets: !old.authorities.is_subset(&record.authorities)
                        || !old.names.is_subset(&record.names),
                    record,
                });
            }
        }
    }
    all
}

/// A CA that the file has dropped stays on record for as long as the member accepts it.
fn of_cas(cluster: &ClusterTls<'_>, file: CaFile<'_>, writes: &[TlsWrite]) -> TlsRecord {
    let wanted: Vec<_> = file.sides.iter().flat_map(|side| cluster.wanted(*side)).collect();
    let mut dropped: Vec<_> = file.sides.iter().flat_map(|side| cluster.recorded(*side)).collect();
    dropped.retain(|old| wanted.iter().all(|ca| !ca.is_same_ca(old)));

    let after = file.after(writes);
    let trust = Trust { cas: after.iter().collect(), now: cluster.now() };
    let accepted = wanted.into_iter().chain(&dropped).filter(|ca| trust.includes(ca));
    let authorities = accepted.map(|ca| ca.all().map(Certificate::to_pem).collect()).collect();
    TlsRecord { path: file.path, authorities, names: BTreeSet::new() }
}

fn of_names(
    cluster: &ClusterTls<'_>,
    member: &MemberTls<'_>,
    writes: &[TlsWrite],
) -> Option<TlsRecord> {
    let path = member.path(TlsSide::Clients, "CERT_FILE").filter(|path| member.may_write(path))?;
    // A self-signed certificate may be its own CA file, whose record then wins.
    if CaFile::all_of(member).iter().any(|file| file.path == path) {
        return None;
    }

    let own = writes.iter().find(|write| member.owns(write) && write.path == path);
    let present: Vec<_> = match own.and_then(TlsWrite::certificate) {
        Some(new) => new.names.iter().collect(),
        None => member.facts.certificate_at(&path)?.names.iter().collect(),
    };
    let listed = &cluster.listed_names() | &cluster.dropped_names(member);
    let names = present.into_iter().map(|name| canonical_host(name));
    let names = names.filter(|name| listed.contains(name)).collect();
    Some(TlsRecord { path, authorities: BTreeSet::new(), names })
}

impl ClusterTls<'_> {
    /// The names in `tls.names`.
    pub(super) fn listed_names(&self) -> BTreeSet<String> {
        self.tls.names.iter().map(|name| canonical_host(name)).collect()
    }

    /// The names that an earlier apply has taken from `tls.names`, and that are no longer there. The host of a new
    /// `member` may have a certificate and a record from before the others dropped them.
    pub(super) fn dropped_names(&self, member: &MemberTls<'_>) -> BTreeSet<String> {
        let path = member.path(TlsSide::Clients, "CERT_FILE");
        let own = path.and_then(|path| member.facts.tls_records.get(&path));
        let records = self.records(TlsSide::Clients, "CERT_FILE").into_iter().chain(own);
        let recorded: BTreeSet<_> = records.flat_map(|it| it.names.clone()).collect();
        &recorded - &self.listed_names()
    }
}
