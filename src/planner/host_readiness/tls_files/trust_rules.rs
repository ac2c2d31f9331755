//! Refuses a file that would leave the members trusting other CAs than it seems to say.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintPremise, HintTask};
use crate::base::text::listed;
use crate::model::access::chain::Trust;
use crate::model::evidence::hosts::{Certificate, TlsWrite};
use crate::model::topology::{Authority, TlsSide};
use crate::planner::host_readiness::tls_files::ca_files::CaFile;
use crate::planner::host_readiness::tls_files::members::{ClusterTls, MemberTls};

/// Returns the findings about the CAs that the members trust after these writes. If the file's faults `can_wait`, one
/// that changes nobody's access is only a warning.
pub(super) fn findings(
    cluster: &ClusterTls<'_>,
    new: &[MemberTls<'_>],
    writes: &[TlsWrite],
    can_wait: bool,
) -> Vec<Finding> {
    let rules = TrustRules { cluster, writes };
    if let Some(refusal) = rules.client_ca_for_peers().or_else(|| rules.shared_file(new)) {
        return vec![refusal];
    }

    let unlisted = TlsSide::BOTH.into_iter().find_map(|side| rules.unlisted(side));
    let not_dropped = TlsSide::BOTH.into_iter().find_map(|side| rules.stays_accepted(side));
    let all = unlisted.into_iter().chain(not_dropped);
    all.map(|refusal| if can_wait { as_kept(refusal) } else { refusal }).collect()
}

/// Finds a CA that the file drops, and that the members' present files still let in.
pub(super) fn not_dropped(cluster: &ClusterTls<'_>, side: TlsSide) -> Option<Finding> {
    TrustRules { cluster, writes: &[] }.stays_accepted(side)
}

/// Turns a refusal into the warning of a plan that goes on. Its hints are for the next plan.
fn as_kept(refusal: Finding) -> Finding {
    let warning = Code::UnlistedCaIsKept.warning(refusal.message).details(refusal.details);
    let help =
        "this plan keeps that trust; to see how to settle it, run `etcdplan plan` afterwards";
    warning.help(HintPremise::Later.say(help))
}

struct TrustRules<'a> {
    cluster: &'a ClusterTls<'a>,
    writes: &'a [TlsWrite],
}

impl<'a> TrustRules<'a> {
    fn files(&self, side: TlsSide) -> impl Iterator<Item = CaFile<'a>> + use<'a> {
        let all = self.cluster.models().iter().flat_map(CaFile::all_of);
        all.filter(move |file| file.sides.contains(&side))
    }

    /// Finds the CAs that members trust, and that no apply has ever seen in the file.
    fn unlisted(&self, side: TlsSide) -> Option<Finding> {
        let cluster = self.cluster;
        let recorded = cluster.recorded(side);
        let wanted = Trust { cas: cluster.wanted(side), now: cluster.now() };

        let (file, unlisted) = self.files(side).find_map(|file| {
            let present = file.present();
            let all = present.iter().map(|ca| ca.with_chain_from(&present));
            let mut unlisted: Vec<_> = all.collect();
            // A CA below one that the file drops would stay, and go on letting its clients in.
            unlisted.retain(|ca| {
                !wanted.clone().includes(ca)
                    && !wanted.clone().is_out_of_date(ca)
                    && recorded.iter().all(|old| !old.is_same_ca(ca))
            });
            (!unlisted.is_empty()).then_some((file, unlisted))
        })?;

        let (names, section) = (subjects(&unlisted), cluster.tls.section(side));
        let CaFile { member, path, .. } = &file;
        let path = member.present_port(side).ca_file().map_or_else(|| path.clone(), |it| it.path);
        let host = member.entry.address();
        let keep = format!(
            "to keep that trust, copy {names} from `{path}` on `{host}` to a file, and list it in `{section}.trust`"
        );
        let mut refusal = Code::UnlistedCa
            .refusal(format!("the members trust {names}, which the file does not list"))
            .detail(format!("the {} of {} accepts its certificates", side.port(), member.name()))
            .detail(
                "no earlier apply has taken it from the file, so an application may depend on it",
            )
            .help(HintTask::KeepOldCa.say(keep));
        if side == TlsSide::Clients && unlisted.iter().any(|ca| self.is_only_for_clients(ca)) {
            refusal = refusal.help(self.keep_ports_apart());
        }
        let drop = "to end that trust, list it and apply, and then delete it from the list and apply again";
        Some(refusal.help(HintPremise::OtherGoal.say(drop)))
    }

    /// Finds a CA that the file drops, and whose certificates a CA above it would still let in.
    fn stays_accepted(&self, side: TlsSide) -> Option<Finding> {
        let cluster = self.cluster;
        let (wanted, mut dropped) = (cluster.wanted(side), cluster.recorded(side));
        dropped.retain(|old| wanted.iter().all(|ca| !ca.is_same_ca(old)));

        let (old, above) = self.files(side).find_map(|file| {
            let after = file.after(self.writes);
            let pool = || after.iter().chain(wanted.iter().flat_map(|ca| ca.all()));
            dropped.iter().find_map(|old| {
                let chain = old.with_chain_from(old.following.iter().chain(pool()));
                let admits = |ca: &&Certificate| {
                    dropped.iter().all(|other| !other.is_same_ca(ca))
                        && Trust { cas: vec![*ca], now: cluster.now() }.admits(&chain)
                };
                Some((&old.subject.name, after.iter().find(admits)?.subject.name.clone()))
            })
        })?;

        let section = cluster.tls.section(side);
        let keep = format!("to go on accepting them, list `{old}` in `{section}.trust`");
        let end = format!(
            "to reject them, delete `{above}` from `{section}.trust`, and list the CAs below it that clients need"
        );
        Some(
            Code::DroppedCaStaysAccepted
                .refusal(format!(
                    "the file drops `{old}`, but its certificates would still be accepted"
                ))
                .detail(format!("the {} trusts `{above}`, which is above it", side.port()))
                .help(HintTask::KeepOldCa.say(keep))
                .help(HintPremise::OtherGoal.say(end)),
        )
    }

    /// Refuses to let the applications' CA in at the peer port, which knows no users or roles.
    fn client_ca_for_peers(&self) -> Option<Finding> {
        let is_written = |it: &TlsWrite| {
            it.authorities().is_some()
                && it.sides.contains(&TlsSide::Peers)
                && self.cluster.members.iter().any(|member| member.owns(it))
        };
        self.writes.iter().find(|write| is_written(write))?;

        let mut gained = self.cluster.wanted(TlsSide::Peers);
        gained.retain(|ca| self.is_only_for_clients(ca));
        let names = subjects(gained.first().map(|_| gained.iter().copied())?);
        Some(
            Code::PortsWouldShareCa
                .refusal(format!(
                    "the peer port would trust {names}, which only the client port trusts"
                ))
                .detail("without `tls.peer`, `tls.ca` and `tls.trust` apply to both ports")
                .help(self.keep_ports_apart()),
        )
    }

    /// Whether the file has one list for both ports, although only the members' client ports trust this CA.
    fn is_only_for_clients(&self, ca: &Certificate) -> bool {
        let members = &self.cluster.members;
        let trusts = |member: &MemberTls<'_>, side| {
            Some(Trust { now: None, ..member.present_port(side).trust()? }.includes(ca))
        };
        self.cluster.tls.peer.is_none()
            && members.iter().any(|it| trusts(it, TlsSide::Clients) == Some(true))
            && members.iter().all(|it| trusts(it, TlsSide::Peers) == Some(false))
    }

    /// Returns the hint with the `tls.peer` that leaves the peer port's CAs as they are.
    fn keep_ports_apart(&self) -> Hint {
        let tls = self.cluster.tls;
        let Authority { ca, ca_key, mut trust } = tls.authority(TlsSide::Peers);
        trust.retain(|path| {
            let file = tls.certificates.get(path).and_then(|pem| Certificate::from_pem(pem));
            file.is_some_and(|file| !file.all().any(|ca| self.is_only_for_clients(ca)))
        });

        let text = |value: &str| serde_json::Value::from(value).to_string();
        let trust: Vec<_> = trust.iter().map(|path| text(path)).collect();
        let trust = if trust.is_empty() {
            String::new()
        } else {
            format!(", trust: [{}]", trust.join(", "))
        };
        HintTask::SeparatePeers.say(format!(
            "to keep the ports apart, set `tls.peer`: `peer: {{ ca: {}, caKey: {}{trust} }}`",
            text(&ca),
            text(&ca_key)
        ))
    }

    /// Refuses to write different CAs for the two ports into one file, because both would then trust them all.
    fn shared_file(&self, new: &[MemberTls<'_>]) -> Option<Finding> {
        let [clients, peers] = TlsSide::BOTH.map(|side| self.cluster.wanted(side));
        let lacks = |one: &[&Certificate], other: &[&Certificate]| {
            one.iter().any(|ca| other.iter().all(|it| !it.is_same_ca(ca)))
        };
        if self.cluster.tls.peer.is_none() || !(lacks(&clients, &peers) || lacks(&peers, &clients))
        {
            return None;
        }

        // A member that joins only copies what its peers have.
        let founders = new.iter().filter(|_| self.cluster.peers().next().is_none());
        let mut members = self.cluster.members.iter().chain(founders);
        let write = members.find_map(|member| {
            let mut own = self.writes.iter().filter(|write| member.owns(write));
            own.find(|write| write.authorities().is_some() && write.sides.len() > 1)
        })?;
        let TlsWrite { member, path, .. } = write;
        let help = "in `host.env`, set `ETCD_PEER_TRUSTED_CA_FILE` to a new path, which `apply` then fills";
        Some(
            Code::PortsWouldShareCa
                .refusal(format!(
                    "{member} has one CA file for both ports, but `tls.peer` names other CAs"
                ))
                .detail(format!("each port would trust every CA in `{path}`"))
                .help(help),
        )
    }
}

fn subjects<'c>(cas: impl IntoIterator<Item = &'c Certificate>) -> String {
    listed(cas.into_iter().map(|ca| format!("`{}`", ca.subject.name)))
}
