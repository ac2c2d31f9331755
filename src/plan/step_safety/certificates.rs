//! A member is not restarted if certificates would keep it from coming back.
//!
//! Members check certificates only when they connect, so a cluster works long after they have expired. A restarted
//! member needs new connections to and from every other member. etcd reads its certificate and key at each
//! handshake (`GetCertificate` in `transport/listener.go`), so a handshake shows the files as they are now.
//!
//! A driver that probes hosts also checks the files that a member will start with:
//! `planner/host_readiness/start_obstacles/`.

use std::collections::BTreeSet;

use crate::base::amount::{date, seconds};
use crate::base::finding::{Code, Finding};
use crate::base::help::StockHint;
use crate::model::cluster::observation::LiveMember;
use crate::model::evidence::certificates::{
    AFTER_THE_CA, CertificateValidity, Certificates, NextStartCertificate,
};
use crate::model::evidence::peer_certificates::PeerCertificateDefect;
use crate::plan::step_safety::{NamedEvidence, RuleContext, when};

/// Refuses to start a running member again if it, or a member that it must connect to, has an invalid certificate.
pub(super) fn member_can_come_back(case: &RuleContext<'_>) -> Option<Finding> {
    let NamedEvidence { live, names, certificates, probes_hosts, .. } = case.evidence;
    // Without a quorum, a restart can make nothing worse.
    when(case.op.starts() && live.has_tls_peers() && live.standing().has_quorum())?;
    let member = case.evidence.member(case.member).filter(|member| member.health.may_run())?;

    let now = seconds(&live.observed_at)?;
    let is_listed = |id| names.get(&id).is_some_and(|name| case.cluster.members.contains_key(name));
    let others: Vec<_> =
        live.members.iter().filter(|other| other.id != member.id && is_listed(other.id)).collect();

    // The checks of the hosts read the CA files that the members really use.
    if let Some(ca) = certificates.expired_peer_ca(now)
        && !others.is_empty()
        && !probes_hosts
    {
        return Some(ca_has_expired(member, ca));
    }
    if let Some(refusal) = lacks_name_or_usage(case, member, &others) {
        return Some(refusal);
    }

    let mut faults = Vec::new();
    for &other in &others {
        if let Some(fault) = fault_in_handshake(certificates, other, now) {
            faults.push((other, fault));
        }
    }
    if let Some(fault) = fault_at_next_start(case, member, &others, now) {
        faults.push((member, fault));
    }
    if !faults.is_empty() {
        return Some(refusal(member, faults));
    }

    if *probes_hosts { None } else { unchecked(certificates) }
}

/// Refuses a start if a peer certificate lacks a host name or key usage that the member needs to rejoin.
fn lacks_name_or_usage(
    case: &RuleContext<'_>,
    member: &LiveMember,
    others: &[&LiveMember],
) -> Option<Finding> {
    let (owner, lack) = blocking_defect(case, member, others)?;

    let message =
        format!("{member} would not be able to rejoin: the peer certificate of {owner} {lack}");
    let mut finding = Code::CertificateBlocksRejoin.refusal(message);
    if lack == PeerCertificateDefect::Name && owner.id != member.id {
        let host = owner.peer_urls.first_host();
        finding = finding.detail(format!(
            "it lacks `{host}`; while peer URLs change, it needs both the old and the new host"
        ));
    }
    Some(finding.help(lack.remedy()))
}

/// Finds a certificate defect that would keep `member` from rejoining, and the owner of that certificate.
///
/// A restart that may correct its member's own certificate is allowed while the others still wait for theirs.
fn blocking_defect<'m>(
    case: &RuleContext<'_>,
    member: &'m LiveMember,
    others: &[&'m LiveMember],
) -> Option<(&'m LiveMember, PeerCertificateDefect)> {
    let Certificates { lacking, lacking_next, .. } = &case.evidence.certificates;
    let is_judged_here = !case.evidence.probes_hosts && !others.is_empty() && case.op.restarts();
    if is_judged_here && let Some(defect) = lacking_next.get(case.member).and_then(BTreeSet::first)
    {
        return Some((member, *defect));
    }
    if lacking.contains_key(&member.id) {
        return None;
    }

    for &other in others {
        if let Some(defects) = lacking.get(&other.id)
            && defects.contains(&PeerCertificateDefect::Name)
        {
            return Some((other, PeerCertificateDefect::Name));
        }
    }
    None
}

/// Describes what is wrong with the certificate that `member` will start with, if anything.
fn fault_at_next_start(
    case: &RuleContext<'_>,
    member: &LiveMember,
    others: &[&LiveMember],
    now: i64,
) -> Option<String> {
    let NamedEvidence { certificates, probes_hosts, .. } = case.evidence;
    match certificates.at_next_start.get(case.member) {
        Some(NextStartCertificate::Unusable(why)) => Some(why.as_str().to_owned()),
        // etcd exits at startup if it cannot load its files.
        None if certificates.unusable.contains_key(&member.id) => {
            fault_in_handshake(certificates, member, now)
        }
        _ if others.is_empty() => None,
        Some(NextStartCertificate::Certificate(next)) => {
            next.fault(now).map(|fault| format!("`{}` {fault}", next.source.as_str()))
        }
        // The member's new settings may name different files from those it uses now. The host checks read those files.
        None if *probes_hosts || !case.op.restarts() => None,
        None => fault_in_handshake(certificates, member, now),
    }
}

/// Describes what is wrong with the certificate that a member presents to its peers, if anything.
fn fault_in_handshake(
    certificates: &Certificates,
    member: &LiveMember,
    now: i64,
) -> Option<String> {
    if let Some(url) = certificates.unusable.get(&member.id) {
        return Some(format!("`{url}` presents no certificate"));
    }
    certificates.of_peer(member.id).find_map(|shown| {
        Some(format!("the certificate at `{}` {}", shown.source.as_str(), shown.fault(now)?))
    })
}

/// Warns of the peer URLs whose certificates could not be checked.
fn unchecked(certificates: &Certificates) -> Option<Finding> {
    when(!certificates.unreached.is_empty())?;

    let hidden =
        certificates.unreached.iter().map(|url| format!("there was no handshake with `{url}`"));
    let message = "the peer certificates were not checked, and a restart needs valid ones";
    Some(Code::PeerCertificatesNotChecked.warning(message).details(hidden))
}

fn refusal(member: &LiveMember, faults: Vec<(&LiveMember, String)>) -> Finding {
    let faults = faults.into_iter().map(|(owner, fault)| format!("{owner}: {fault}"));
    let message = format!("{member} would not be able to rejoin: a peer certificate is not valid");
    Code::CertificateBlocksRejoin
        .refusal(message)
        .details(faults.collect::<BTreeSet<_>>())
        .help(StockHint::RenewInPlace)
}

fn ca_has_expired(member: &LiveMember, ca: &CertificateValidity) -> Finding {
    let CertificateValidity { source, subject, expires, .. } = ca;
    Code::CertificateBlocksRejoin
        .refusal(format!("{member} would not be able to rejoin: the CA of its peers has expired"))
        .detail(format!("`{}`: {}, until {}", source.as_str(), subject.as_str(), date(*expires)))
        .help(AFTER_THE_CA)
        .help("if the members already have a renewed CA, name its file: `--cacert`")
}
