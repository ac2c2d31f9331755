//! The changes in etcd's releases that lock existing clients out, each with its source.

use crate::base::finding::{Code, Finding};
use crate::base::version::Version;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::features::{Features, WITH_GUARDED_CALLS, arrives};
use crate::model::evidence::v2::{V2Keys, WITHOUT_V2};

/// A change in etcd that can lock existing clients out.
struct ClientChange {
    /// The first release with the change in each minor version, oldest first. All later minor versions have the change
    /// too.
    since: &'static [Version],
    can_concern: fn(&Observation, Features) -> bool,
    what: &'static str,
    who: &'static str,
    help: &'static str,
    source: &'static str,
}

/// The known changes in etcd that can lock clients out. Omits those that only affect clients that exceed their
/// permissions, as in nested transactions.
///
/// The change log of 3.5 also drops the path `/v3beta`, but 3.5 and 3.6 still serve it.
const CLIENT_CHANGES: &[ClientChange] = &[
    ClientChange {
        since: WITH_GUARDED_CALLS,
        can_concern: |_, features| features.authentication != Some(false),
        what: "with authentication, they must log in to list members and renew leases",
        who: "Patroni before 3.3.9, 4.0.8 and 4.1.1 does not, so it cannot start, and can demote its primary",
        help: "upgrade Patroni and similar clients before etcd",
        source: "etcd change logs of 3.4.42, 3.5.28 and 3.6.9 (CVE-2026-33413)",
    },
    ClientChange {
        since: &[WITHOUT_V2],
        can_concern: |_, features| features.v2_keys == V2Keys::Absent,
        what: "the v2 API is gone",
        who: "the members serve that API now, although it has no keys",
        help: "move clients such as Patroni's section `etcd:` to the v3 API first",
        source: "etcd change log of 3.6.0",
    },
    ClientChange {
        since: &[Version::new(3, 6, 0)],
        can_concern: |live, _| {
            live.members.iter().any(|it| it.client_urls.shares_any(&it.peer_urls))
        },
        what: "the peer port serves no clients",
        who: "a member advertises its peer URL to clients",
        help: "give that member another client URL first",
        source: "etcd pull request 13565",
    },
];

/// Returns a warning for each change that the move to version `to` introduces, and that can affect this cluster's
/// clients.
pub(crate) fn crossed(live: &Observation, features: Features, to: Version) -> Vec<Finding> {
    let running = || live.members.iter().filter_map(|member| member.version);

    let mut warnings = Vec::new();
    for change in CLIENT_CHANGES {
        let is_introduced = running().any(|from| arrives(from, to, change.since));
        if !is_introduced || !(change.can_concern)(live, features) {
            continue;
        }

        let ClientChange { what, who, help, source, .. } = change;
        let warning = Code::UpgradeMayBreakClients
            .warning(format!("etcd {to} can lock clients out: {what}"))
            .detail(*who)
            .detail(format!("source: {source}"))
            .help(*help);
        warnings.push(warning);
    }
    warnings
}
