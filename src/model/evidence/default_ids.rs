//! Recognizes the identity of an unconfigured etcd, such as the one that Debian's package starts.
//!
//! etcd derives its ids from its first peer URL and token, so every unconfigured etcd has the same ones. It keeps them
//! when it is configured later. Matching default ids therefore prove nothing, and data with these ids may still be in
//! real use.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintPremise, HintTask};
use crate::base::url::Urls;
use crate::model::cluster::member::{ClusterId, MemberId};
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::survey::ListedMember;
use crate::model::evidence::hosts::{DataDirectory, HostFacts, WalOwner};
use crate::model::topology::MemberSpec;

pub(crate) const DEFAULT_IDS: WalOwner = WalOwner {
    member: MemberId(0x8e9e_05c5_2164_694d),
    cluster: ClusterId::new(0xcdf8_1819_4e3a_8c32),
};

/// Returns the hint for clearing an unconfigured etcd from a host, if the driver does not know its unit and paths.
pub(crate) fn clear_the_host() -> Hint {
    let words =
        "if nobody needs that data: stop its etcd, and move the data out of the data directory";
    HintPremise::Confirmed
        .say(words)
        .asks(HintTask::StopForeignEtcd)
        .asks(HintTask::MoveForeignData)
}

/// Whether a member list is still that of an unconfigured etcd: one member, with the default id and peer URL.
pub(crate) fn is_unconfigured(members: &[ListedMember]) -> bool {
    matches!(members, [only] if has_default_identity(&only.into()))
}

/// Whether a member has the default id and peer URL.
pub(crate) fn has_default_identity(member: &LiveMember) -> bool {
    member.id == DEFAULT_IDS.member && member.peer_urls.first_host() == "localhost"
}

/// Whether a topology entry matches a member by name or URL. The defaults that every unconfigured etcd shares do not
/// count, except the name `default` if no client URLs can be compared.
pub(crate) fn is_described_by(member: &LiveMember, entry: &MemberSpec) -> bool {
    let shares_real_url = |own: &Urls, other: &Urls| {
        own.to_set().intersection(&other.to_set()).any(|url| !url.is_localhost())
    };

    // etcd calls itself `default` unless it is given a name, so for that name the client URLs decide.
    let has_real_url = |urls: &Urls| urls.iter().any(|url| !url.is_localhost());
    let is_name_inconclusive = &*entry.name == "default"
        && has_real_url(&member.client_urls)
        && has_real_url(&entry.client_urls);

    (member.name.as_ref() == Some(&entry.name) && !is_name_inconclusive)
        || shares_real_url(&member.peer_urls, &entry.peer_urls)
        || shares_real_url(&member.client_urls, &entry.client_urls)
}

impl DataDirectory {
    /// Whether this is the data of an unconfigured etcd. A new one may not have listed itself in its database yet.
    pub(crate) fn is_unconfigured(&self) -> bool {
        self.owner == Some(DEFAULT_IDS)
            && self.history.iter().all(|it| it.members.is_empty() || is_unconfigured(&it.members))
    }

    /// Returns the number of keys. They are counted only for an unconfigured etcd.
    pub(crate) fn key_count(&self) -> Option<u64> {
        self.history.as_ref()?.keys
    }
}

/// Describes an unconfigured etcd for a message: "an unconfigured etcd, with 0 keys".
pub(crate) fn describe(keys: Option<u64>) -> String {
    match keys {
        Some(1) => "an unconfigured etcd, with 1 key".to_owned(),
        Some(keys) => format!("an unconfigured etcd, with {keys} keys"),
        None => "an unconfigured etcd, whose keys were not counted".to_owned(),
    }
}

/// Refuses to put a member where an unconfigured etcd has its data. `remedy` comes from [`rename_hints`].
pub(crate) fn obstruction(host: &str, keys: Option<u64>, remedy: Vec<Hint>) -> Finding {
    let message = format!("`{host}` has the data of {}", describe(keys));
    Finding { help: remedy, ..Code::UnconfiguredEtcdData.refusal(message) }.detail(
        "installing the package starts such an etcd; all of them have the same member and cluster id",
    )
}

/// Returns the commands that stop an unconfigured etcd and rename its data.
pub(crate) fn rename_hints(host: &str, facts: &HostFacts) -> Vec<Hint> {
    let mut stop = match facts.supervisor.starter() {
        Some(starter) => starter.how_to_disable(),
        None => Hint::new("stop etcd").on_host(),
    };
    stop.conditions.push("if nobody needs that data".to_owned());
    stop.premises.push(HintPremise::Confirmed);

    let rename = facts.data.rename_hint("unconfigured").next();
    [stop, rename].map(|hint| hint.at(format!("`{host}`"))).into()
}
