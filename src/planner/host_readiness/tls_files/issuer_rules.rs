//! Whether the file's CAs can issue certificates that work.

use crate::base::amount::date;
use crate::base::finding::{Code, Finding};
use crate::base::help::{HintFlag, HintPremise, HintSubcommand, HintTask};
use crate::model::access::chain::KeyPurpose;
use crate::model::evidence::hosts::{Certificate, TlsWrite};
use crate::model::topology::{SHORTEST_LIFETIME, TlsSide};
use crate::planner::host_readiness::tls_files::members::{ClusterTls, MemberTls};

/// Returns the findings about the CAs and the lifetime. If the file's faults `can_wait`, one that these writes do not
/// depend on is only a warning.
pub(super) fn findings(
    cluster: &ClusterTls<'_>,
    writes: &[TlsWrite],
    can_wait: bool,
) -> Vec<Finding> {
    let unless_waiting = |refusal: Finding, can_wait: bool| {
        if can_wait { refusal.into_warning() } else { refusal }
    };
    let issues = writes.iter().any(|write| write.certificate().is_some());
    let mut findings = Vec::from_iter(two_issuers(cluster, writes));
    findings.extend(short_lifetime(cluster).map(|it| unless_waiting(it, can_wait && !issues)));

    for side in TlsSide::BOTH {
        let writes: Vec<_> = writes.iter().filter(|it| it.sides.contains(&side)).collect();
        let rules = IssuerRules { cluster, side, ca: &cluster.authorities.of(side).issuer, writes };
        findings.extend(stray(cluster, side).map(|it| unless_waiting(it, can_wait)));
        let of_ca =
            rules.expired().or_else(|| rules.not_yet_valid()).or_else(|| rules.restricted());
        findings.extend(of_ca.or_else(|| rules.expiring()));
    }
    findings
}

fn short_lifetime(cluster: &ClusterTls<'_>) -> Option<Finding> {
    let lifetime = cluster.tls.lifetime;
    (lifetime < SHORTEST_LIFETIME).then(|| {
        Code::CannotIssue
            .refusal(format!("`tls.lifetime` is {lifetime}, which is less than a day"))
            .detail("only `apply` renews certificates, so clients would soon be locked out")
            .help("write at least `1d`; `m` means minutes, so six months are `180d`")
    })
}

/// A second CA in `ca` would be trusted without a stage of its own, or else ignored.
pub(super) fn stray(cluster: &ClusterTls<'_>, side: TlsSide) -> Option<Finding> {
    let authorities = cluster.authorities.of(side);
    let (own, stray) =
        (&authorities.issuer.subject.name, &authorities.strays.first()?.subject.name);
    let (path, section) = (cluster.tls.authority(side).ca, cluster.tls.section(side));
    let help = format!(
        "keep only the signing CA and its chain there, and list any other in `{section}.trust`"
    );
    Some(
        Code::CannotIssue
            .refusal(format!("`{path}` has `{stray}`, which is not in the chain of `{own}`"))
            .detail("a chain begins with the CA that signs, and each further CA has issued an earlier one")
            .help(help),
    )
}

/// One file cannot hold the certificates of two CAs.
fn two_issuers(cluster: &ClusterTls<'_>, writes: &[TlsWrite]) -> Option<Finding> {
    let [clients, peers] = TlsSide::BOTH.map(|side| &cluster.authorities.of(side).issuer);
    let serves_both = |member: &&MemberTls<'_>| {
        let [clients, peers] = TlsSide::BOTH.map(|side| member.path(side, "CERT_FILE"));
        clients.is_some() && clients == peers
    };
    let of_write = writes
        .iter()
        .find(|write| write.certificate().is_some() && write.sides.len() > 1)
        .map(|it| &it.member);
    let member = cluster.members.iter().find(serves_both).map(MemberTls::name).or(of_write)?;
    let message = format!(
        "{member} has one certificate for clients and peers, but `tls.peer` names a second CA"
    );
    let help = "delete `tls.peer`, or give the peers their own `ETCD_PEER_CERT_FILE` and \
        `ETCD_PEER_KEY_FILE` in `host.env`";
    (!clients.is_same_ca(peers)).then(|| Code::CannotIssue.refusal(message).help(help))
}

/// The CA that signs for one side, and what a plan writes for that side.
struct IssuerRules<'a> {
    cluster: &'a ClusterTls<'a>,
    side: TlsSide,
    ca: &'a Certificate,
    writes: Vec<&'a TlsWrite>,
}

impl IssuerRules<'_> {
    fn section(&self) -> &'static str {
        self.cluster.tls.section(self.side)
    }

    fn issues(&self) -> bool {
        self.writes.iter().any(|write| write.certificate().is_some())
    }

    fn expired(&self) -> Option<Finding> {
        let Certificate { subject, expires, .. } = self.ca;
        let is_stuck = self.cluster.members.iter().any(|it| it.trusts_only_expired(self.side));
        let is_sent = self.cluster.members.iter().any(|it| it.has_expired_chain(self.side));
        if *expires >= self.cluster.now()? || !(self.issues() || is_stuck || is_sent) {
            return None;
        }

        let renew = format!(
            "renew its certificate with the same key and subject, or create a new CA, and name it in `{}.ca`",
            self.section()
        );
        let refusal = Code::CannotIssue
            .refusal(format!("the CA `{}` expired on {}", subject.name, date(*expires)))
            .help(HintTask::RenewCa.say(renew));
        let apply = HintPremise::Confirmed
            .say("then write it to the hosts, and restart all members at once")
            .run(HintSubcommand::Apply.with([HintFlag::AllowOutage]));
        Some(if is_stuck { refusal.help(apply.unchecked()) } else { refusal })
    }

    /// A CA that was created on a machine whose clock is ahead has not begun on the hosts. One slow clock does not stop
    /// a CA that is in use already, because its host loses nothing more.
    fn not_yet_valid(&self) -> Option<Finding> {
        let (Certificate { subject, begins, .. }, clocks) = (self.ca, self.cluster.clocks?);
        let is_in_use = self.cluster.peers().any(|member| {
            let own = member.present_port(self.side).certificate(KeyPurpose::Server);
            own.is_some_and(|own| own.content.is_issued_by(self.ca))
        });
        let now = if is_in_use { clocks.median } else { clocks.earliest };
        let slow = self.cluster.peers().find(|member| member.facts.readiness.time == Some(now));
        let host =
            slow.map_or("a member's host".to_owned(), |it| format!("`{}`", it.entry.address()));
        (self.issues() && now < *begins).then(|| {
            Code::CannotIssue
                .refusal(format!("the CA `{}` is not valid before {}", subject.name, date(*begins)))
                .detail(format!("the clock of {host} shows {}", date(now)))
                .help(
                    HintTask::CorrectClocks
                        .say("correct the clock that is wrong, or wait until then"),
                )
        })
    }

    /// Go applies the usages of each CA to all certificates below it. Members would notice only at their next start.
    fn restricted(&self) -> Option<Finding> {
        let mut issued = self.writes.iter().filter_map(|write| write.certificate());
        let (ca, usage) = issued.find_map(|new| {
            let needed = [
                (KeyPurpose::Server, new.is_for_servers),
                (KeyPurpose::Client, new.is_for_clients),
            ];
            self.ca.all().find_map(|ca| {
                let mut lacking = needed.iter().filter(|(it, has)| *has && !it.is_allowed_by(ca));
                let signing = ca.lacks_signing_usage().then(|| "keyCertSign".to_owned());
                Some((ca, signing.or_else(|| Some(lacking.next()?.0.to_string()))?))
            })
        })?;
        Some(
            Code::CannotIssue
                .refusal(format!("the usages of the CA `{}` lack `{usage}`", ca.subject.name))
                .detail("etcd would reject the certificates that it signs")
                .help(format!("name a CA without that restriction in `{}.ca`", self.section())),
        )
    }

    /// A certificate may outlive its CA, so that an old CA causes no endless renewals.
    fn expiring(&self) -> Option<Finding> {
        let Certificate { subject, expires, .. } = self.ca;
        (*expires < self.cluster.now()?.saturating_add(self.cluster.tls.renewal_window())).then(
            || {
                Code::AuthorityExpires
                    .warning(format!("the CA `{}` expires on {}", subject.name, date(*expires)))
                    .detail("no certificate from it is valid after that")
                    .help("renew or rotate the CA before then: see `etcdplan explain W0366`")
            },
        )
    }
}
