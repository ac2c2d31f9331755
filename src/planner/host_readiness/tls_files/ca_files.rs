//! Which CAs each member is to trust.
//!
//! | a CA that the member trusts | happens to it |
//! |---|---|
//! | is in the topology file | it stays, with the file's certificate for it |
//! | was in the topology file at an earlier apply | it is dropped |
//! | was never seen in the topology file | it stays, because it is somebody else's |
//!
//! A new member gets the CAs of its peers.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::access::chain::{KeyPurpose, Trust};
use crate::model::evidence::hosts::{Certificate, NewAuthorities, TlsContent, TlsWrite};
use crate::model::topology::TlsSide;
use crate::planner::host_readiness::tls_files::members::{ClusterTls, MemberTls};

/// A CA file of one member, with the ports that use it.
pub(super) struct CaFile<'m> {
    pub member: &'m MemberTls<'m>,
    pub path: String,
    pub sides: BTreeSet<TlsSide>,
}

impl<'m> CaFile<'m> {
    /// The peers' file comes first. After an interruption between the two, a CA that only the client port has would
    /// look like one that must stay away from the peer port.
    pub(super) fn all_of(member: &'m MemberTls<'m>) -> Vec<Self> {
        let mut paths = BTreeMap::<String, BTreeSet<TlsSide>>::new();
        for side in TlsSide::BOTH {
            let path = member.path(side, "TRUSTED_CA_FILE");
            if let Some(path) = path.filter(|path| member.may_write(path)) {
                paths.entry(path).or_default().insert(side);
            }
        }
        let mut files: Vec<_> =
            paths.into_iter().map(|(path, sides)| Self { member, path, sides }).collect();
        files.sort_by_key(|file| !file.sides.contains(&TlsSide::Peers));
        files
    }

    /// Returns the CAs in the file, and those that its ports trust now if they use another.
    pub(super) fn present(&self) -> Vec<Certificate> {
        let in_use = self.sides.iter().filter_map(|side| self.member.present_port(*side).ca_file());
        let others = in_use.filter(|file| file.path != self.path).map(|file| file.content);
        distinct(self.on_disk().into_iter().chain(others.flat_map(Certificate::all)))
    }

    /// Returns the CAs in the file once these writes are done.
    pub(super) fn after(&self, writes: &[TlsWrite]) -> Vec<Certificate> {
        let own = writes.iter().find(|it| self.member.owns(it) && it.path == self.path);
        match own.and_then(TlsWrite::authorities) {
            Some(new) => {
                distinct(Certificate::from_pem(&new.pem).iter().flat_map(Certificate::all))
            }
            None => distinct(self.on_disk()),
        }
    }

    fn on_disk(&self) -> Vec<&'m Certificate> {
        self.member
            .facts
            .certificate_at(&self.path)
            .into_iter()
            .flat_map(Certificate::all)
            .collect()
    }

    /// Returns the write that gives the file these CAs, or `None` if it has exactly those.
    fn write(self, cas: &[Certificate]) -> Option<TlsWrite> {
        let on_disk = self.on_disk();
        let is_in = |ca: &Certificate, all: &[&Certificate]| all.iter().any(|it| it.der == ca.der);
        let wanted: Vec<_> = cas.iter().collect();
        if wanted.iter().all(|ca| is_in(ca, &on_disk))
            && on_disk.iter().all(|ca| is_in(ca, &wanted))
        {
            return None;
        }

        let present = self.present();
        let has = |all: &[Certificate], ca: &Certificate| all.iter().any(|it| it.is_same_ca(ca));
        let is_new_copy = |ca: &&Certificate| present.iter().all(|old| old.der != ca.der);
        let names = |all: Vec<&Certificate>| all.iter().map(|ca| ca.subject.name.clone()).collect();
        let new = NewAuthorities {
            pem: cas.iter().map(Certificate::to_pem).collect(),
            adds: names(cas.iter().filter(|ca| !has(&present, ca)).collect()),
            drops: names(present.iter().filter(|ca| !has(cas, ca)).collect()),
            renews: names(cas.iter().filter(|ca| has(&present, ca)).filter(is_new_copy).collect()),
        };
        Some(TlsWrite {
            member: self.member.name().clone(),
            host: self.member.entry.address().to_owned(),
            path: self.path,
            sides: self.sides,
            content: TlsContent::Authorities(new),
        })
    }
}

impl ClusterTls<'_> {
    /// Returns the CA files of an existing member that differ from the topology file.
    pub(super) fn ca_writes(&self, member: &MemberTls<'_>) -> Vec<TlsWrite> {
        let write = |file: CaFile<'_>| {
            let cas = self.edited(&file, &file.present());
            file.write(&cas)
        };
        CaFile::all_of(member).into_iter().filter_map(write).collect()
    }

    /// Returns the CA files of a new member, given the `writes` for the existing ones. Without a peer, it keeps the CAs
    /// on its host, unless it `begins_a_cluster`.
    pub(super) fn ca_writes_for_new(
        &self,
        member: &MemberTls<'_>,
        writes: &[TlsWrite],
        begins_a_cluster: bool,
    ) -> Vec<TlsWrite> {
        let write = |file: CaFile<'_>| {
            let alike = self.models().iter().flat_map(CaFile::all_of);
            let alike = alike.filter(|other| !other.sides.is_disjoint(&file.sides));
            let of_peers = alike.map(|other| other.after(writes)).filter(|cas| !cas.is_empty());
            let of_peers: Vec<_> = of_peers.collect();

            let cas = match (of_peers.is_empty(), self.members.is_empty()) {
                (false, false) => distinct(of_peers.iter().flatten()),
                (false, true) => {
                    let edited: Vec<_> =
                        of_peers.iter().flat_map(|cas| self.edited(&file, cas)).collect();
                    distinct(&edited)
                }
                (true, _) if begins_a_cluster => self.edited(&file, &[]),
                (true, _) => self.edited(&file, &file.present()),
            };
            file.write(&cas)
        };
        CaFile::all_of(member).into_iter().filter_map(write).collect()
    }

    /// Returns the CAs that the topology file asks to trust on one side. A cluster may have its servers signed by a CA
    /// whose clients it does not accept, and that must stay so.
    pub(super) fn wanted(&self, side: TlsSide) -> Vec<&Certificate> {
        let authorities = self.authorities.of(side);
        let only_serves_it = |member: &MemberTls<'_>| {
            let port = member.present_port(side);
            port.certificate(KeyPurpose::Server).zip(port.trust()).is_some_and(|(own, trust)| {
                own.content.is_issued_by(&authorities.issuer)
                    && !Trust { now: None, ..trust }.includes(&authorities.issuer)
                    && !member.trusts_only_expired(side)
            })
        };
        if side == TlsSide::Clients
            && !authorities.trusted.is_empty()
            && self.members.iter().any(only_serves_it)
        {
            return authorities.trusted.iter().collect();
        }
        authorities.named().collect()
    }

    /// Returns the CAs that earlier applies have taken from the topology file for one side, each with its chain.
    pub(super) fn recorded(&self, side: TlsSide) -> Vec<Certificate> {
        let all = self.records(side, "TRUSTED_CA_FILE").into_iter().flat_map(|it| &it.authorities);
        let all: BTreeSet<_> = all.collect();
        all.into_iter().filter_map(|pem| Certificate::from_pem(pem)).collect()
    }

    /// Returns these `present` CAs of a file with the changes that the topology file asks for.
    fn edited(&self, file: &CaFile<'_>, present: &[Certificate]) -> Vec<Certificate> {
        let wanted: Vec<_> = file.sides.iter().flat_map(|side| self.wanted(*side)).collect();
        let recorded: Vec<_> = file.sides.iter().flat_map(|side| self.recorded(*side)).collect();
        let dates = Trust { cas: Vec::new(), now: self.now() };
        let is_stuck = file.sides.iter().any(|side| file.member.trusts_only_expired(*side));

        // A bundle may have a CA's old certificate beside the renewed one.
        let best_copy = |ca: &Certificate| {
            let copies = wanted.iter().copied().filter(|copy| copy.is_same_ca(ca));
            copies.max_by_key(|copy| (!dates.is_out_of_date(copy), copy.expires))
        };

        let mut cas = Vec::new();
        for own in present {
            match best_copy(own) {
                Some(copy) if present.iter().any(|it| it.der == copy.der) => cas.push(own.clone()),
                Some(copy) if dates.is_out_of_date(copy) => cas.push(own.clone()),
                Some(copy) => cas.push(copy.alone()),
                None if recorded.iter().any(|ca| ca.is_same_ca(own)) => {}
                None if is_stuck && dates.is_out_of_date(own) => {}
                None => cas.push(own.clone()),
            }
        }
        // Members send their chain, so a CA above the issuer is enough. The clients of a CA in `trust` may send none.
        let in_trust = || file.sides.iter().flat_map(|side| &self.authorities.of(*side).trusted);
        for ca in wanted.iter().filter_map(|ca| best_copy(ca)) {
            let is_present = if in_trust().any(|it| it.is_same_ca(ca)) {
                cas.iter().any(|it| it.is_same_ca(ca))
            } else {
                Trust { cas: cas.iter().collect(), now: self.now() }.includes(ca)
            };
            if !is_present {
                cas.push(ca.alone());
            }
        }
        distinct(&cas)
    }
}

/// Returns each certificate once, without those that follow it.
fn distinct<'c>(all: impl IntoIterator<Item = &'c Certificate>) -> Vec<Certificate> {
    let mut seen = BTreeSet::new();
    all.into_iter().filter(|ca| seen.insert(&ca.der)).map(Certificate::alone).collect()
}
