//! Compares the member list with the settings and the data of each host. A change of members that was left half done is
//! a difference between those three.

use std::collections::BTreeSet;

use super::{DiagnosedHost, MemberFault, OutageContext};
use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::base::url::{Url, Urls};
use crate::model::cluster::member::{Health, MemberId, Name, Role};
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::{InitialCluster, SettingName, urls};
use crate::model::evidence::default_ids;
use crate::model::evidence::hosts::{DataDirectory, HostFacts, WalOwner};
use crate::plan::start_settings::CLUSTER_STATE;
use crate::planner::host_readiness::start_obstacles::FailureCause;

impl OutageContext<'_> {
    /// Returns a fault if the member list, the host's settings and its data disagree. Returns `None` if they agree, or
    /// if the host has nothing to do with the cluster yet.
    pub(super) fn difference(&self, place: &DiagnosedHost<'_>) -> Option<MemberFault> {
        let Some(facts) = place.facts() else { return self.never_reached(place) };
        let mut fault = if let Some(fault) = self.foreign_data(place, facts) {
            fault
        } else if place.member.is_none() {
            self.not_added(place, facts)?
        } else if place.is_unstarted() && facts.data.owner.is_none() {
            MemberFault::new(FailureCause::NotJoined, Vec::new())
        } else if self.members.len() > 1 {
            return self.wrong_peer_url(place);
        } else {
            return None;
        };

        let mut is_explained = true;
        if place.is_unstarted()
            && let Some(member) = &place.member
        {
            let wrong = self.wrong_first_start(place, facts, fault.cause);
            is_explained = !wrong.is_empty();
            fault.evidence.insert(0, was_added(member));
            fault.evidence.extend(wrong);
        }

        if !fault.has_foreign_data() && place.has_failed() {
            if is_explained {
                fault.evidence.extend(place.describe_last_exit(fault.cause));
            } else {
                fault.evidence.extend(place.describe_last_exit(FailureCause::Unknown));
                fault.evidence.extend(self.words_of_peers(place));
            }
        }
        Some(fault)
    }

    /// Returns a fault if the host has data that must not run in this cluster, and says whose data it is.
    fn foreign_data(&self, place: &DiagnosedHost<'_>, facts: &HostFacts) -> Option<MemberFault> {
        let (WalOwner { member, cluster }, ours) = (facts.data.owner?, self.cluster?);
        let anchor = self.anchor.filter(|anchor| *anchor != place.site);
        let pick = |added, other| if place.is_unstarted() { added } else { other };
        let other_cluster = pick(FailureCause::OwnCluster, FailureCause::OtherCluster);

        let (cause, whose) = if let (Some(restored), true) =
            (&facts.data.unstarted_restore, cluster != ours)
        {
            (
                other_cluster,
                format!(
                    "an unfinished restore from {}, and has never served it",
                    restored.source()
                ),
            )
        } else if facts.data.is_unconfigured()
            && (cluster != ours || anchor.is_some_and(|it| !it.is_same_place_as(place.site)))
        {
            (other_cluster, default_ids::describe(facts.data.key_count()))
        } else if cluster != ours {
            (other_cluster, format!("cluster {cluster}, and its peers have {ours}"))
        } else if anchor.is_some_and(|anchor| place.site.is_of_other_cluster_than(anchor)) {
            (other_cluster, "a second cluster with the same id, which began on empty disks".into())
        } else if let Some(original) = self.original(place, member) {
            (FailureCause::CopiedData, format!("{original}, whose host has it too"))
        } else if anchor.is_some_and(|anchor| place.site.has_removed(anchor)) {
            (other_cluster, "a member that has dropped its peers, as by `force-new-cluster`".into())
        } else if self.is_removed(member) {
            let whose = format!("member {member}, which its peers no longer list");
            (pick(FailureCause::OldData, FailureCause::Removed), whose)
        } else if self.has_lost_writes_of(place) {
            (other_cluster, "a member with acknowledged writes that its peers have lost".into())
        } else if self.has_begun_again(place) {
            (
                FailureCause::EmptyData,
                "a first start, and would elect a leader that lacks writes".into(),
            )
        } else {
            // Data that does not run may be the last of that member, and a recovery may need it.
            let is_other = place.member.as_ref().is_some_and(|own| own.id != member)
                && (place.runs() || self.has_quorum() || self.most_have_their_data());
            let other = self.members.iter().find(|listed| listed.id == member && is_other)?;
            (FailureCause::CopiedData, format!("{other}, and not its own"))
        };

        let evidence = place.at_host(&format!("`{}` has the data of {whose}", facts.data.path));
        // A replacement expects the data of its own member, and a recovery would not leave later writes behind.
        let needs_rename = !matches!(cause, FailureCause::Removed | FailureCause::OldData)
            || place.member.iter().any(|own| own.id != member && !place.is_unstarted())
            || (!self.has_quorum() && self.may_have_own_writes(place));
        Some(MemberFault { needs_rename, ..MemberFault::new(cause, vec![evidence]) })
    }

    fn most_have_their_data(&self) -> bool {
        let voters = || self.members.iter().filter(|member| member.role == Role::Voter);
        let has_its_data = |voter: &&LiveMember| {
            let own = Some(voter.id);
            let mut sites = self.places.iter().map(|place| place.site);
            sites.any(|it| it.member_id == own && it.owner().map(|it| it.member) == own)
        };
        voters().filter(has_its_data).count() > voters().count() / 2
    }

    /// Whether copied data may have writes that no other disk has: etcd kept running on it, or the original is gone
    /// during an outage.
    pub(super) fn may_be_last_copy(&self, place: &DiagnosedHost<'_>) -> bool {
        let is_orphan =
            place.site.owner().is_some_and(|it| self.original(place, it.member).is_none());
        let is_needed = !self.has_quorum() && !self.most_have_their_data();
        place.site.may_be_ahead_of_all() || (is_orphan && is_needed && !place.site.has_no_write())
    }

    /// Whether a member restarted on an empty disk during an outage, while other hosts may have writes. The members of
    /// a new cluster are empty too, but the file has no id for that cluster yet.
    fn has_begun_again(&self, place: &DiagnosedHost<'_>) -> bool {
        let may_have_writes = |other: &DiagnosedHost<'_>| match other.probed {
            Some(_) => other.site.history().is_some_and(|history| !history.has_no_write()),
            None => self.id_in_file().is_some(),
        };
        !self.has_quorum()
            && place.site.data().is_some_and(DataDirectory::is_blank)
            && self.places.iter().any(may_have_writes)
    }

    /// Whether a member was removed from the cluster. Without a quorum, the reference host's database decides.
    fn is_removed(&self, member: MemberId) -> bool {
        if self.has_quorum()
            && let Some(live) = self.live
        {
            return live.member(member).is_none();
        }

        let history = self.anchor.and_then(|it| it.history());
        history.is_some_and(|it| it.removed.contains(&member))
    }

    /// Whether the serving members lack this host's last write.
    ///
    /// A member that restarted on an empty disk may have elected a leader that lacks committed writes. Starting the
    /// member that has them would mix two histories.
    pub(super) fn has_lost_writes_of(&self, place: &DiagnosedHost<'_>) -> bool {
        let serving = self.places.iter().filter(|other| other.serves() && self.has_quorum());
        let compared =
            serving.filter_map(|it| place.site.history()?.last_write_on.get(&it.site.host));
        compared.max() == Some(&false)
    }

    /// Returns the name of the member `owner` if this host has a copy of its data, and its own host has the original.
    fn original(&self, place: &DiagnosedHost<'_>, owner: MemberId) -> Option<&Name> {
        if place.member.as_ref().is_some_and(|member| member.id == owner) {
            return None;
        }

        let is_home = |other: &&DiagnosedHost<'_>| {
            !other.site.is_same_place_as(place.site)
                && other.member.as_ref().is_some_and(|member| member.id == owner)
                && other.site.owner().is_some_and(|it| it.member == owner)
        };
        Some(&self.places.iter().find(is_home)?.name)
    }

    /// Detects an etcd that tried to join this cluster without `member add`. A typo in that command is reported for the
    /// added member instead.
    fn not_added(&self, place: &DiagnosedHost<'_>, facts: &HostFacts) -> Option<MemberFault> {
        let has_typo =
            self.places.iter().any(|other| other.is_unstarted() && other.probed.is_none());
        if has_typo {
            return None;
        }

        let evidence = self.unknown_address(place, facts)?;
        Some(MemberFault::new(FailureCause::NotAdded, vec![evidence]))
    }

    /// Returns the fault of a member that was added but has never started, and whose host could not be read.
    fn never_reached(&self, place: &DiagnosedHost<'_>) -> Option<MemberFault> {
        if !place.is_unstarted() {
            return None;
        }

        let member = place.member.as_ref()?;
        let mut evidence = vec![was_added(member)];
        evidence.extend(place.site.facts().err().map(|why| why.message.clone()));
        evidence.extend(self.waiting_to_be_added().map(|(_, line)| line));
        Some(MemberFault::new(FailureCause::NotJoined, evidence))
    }

    /// The hosts whose etcd has tried to join at an address that no member has.
    pub(super) fn waiting_to_be_added(&self) -> impl Iterator<Item = (&DiagnosedHost<'_>, Text)> {
        self.places
            .iter()
            .filter_map(|place| Some((place, self.unknown_address(place, place.facts()?)?)))
    }

    /// Returns a line of evidence if the host's etcd failed to join this cluster, and is not in the member list.
    fn unknown_address(&self, place: &DiagnosedHost<'_>, facts: &HostFacts) -> Option<Text> {
        let is_known = |url: &_| self.members.iter().any(|member| member.peer_urls.contains(url));
        let own = urls(&facts.settings()?, &SettingName::PEER_URLS);
        let is_for_us = first_members(facts).iter().any(is_known);
        (place.has_failed() && place.member.is_none() && facts.data.owner.is_none() && is_for_us)
            .then(|| place.at_host(&format!("etcd tries to join as `{own}`, which no member has")))
    }

    /// Reports a member that ignores the peers in its settings, because etcd first ran before it was configured.
    pub(super) fn never_clustered(&self) -> Option<Finding> {
        let [member] = &self.members[..] else { return None };
        let place = self.places.iter().find(|place| place.serves())?;
        let facts = place.facts()?;
        let (own, _) = place.own_urls()?;
        let peers: Urls = first_members(facts)
            .into_iter()
            .filter(|url| !own.contains(url) && !url.is_localhost())
            .collect();
        if !default_ids::has_default_identity(member) || peers.is_empty() {
            return None;
        }

        let message =
            format!("{member} is a cluster of its own, although its settings list other members");
        Code::ClusterNeverFormed.problem(message)
            .detail(place.at_host(&format!("`ETCD_INITIAL_CLUSTER` also has `{peers}`")))
            .detail(format!("the member list has only `{}`", member.peer_urls))
            .detail("etcd first ran unconfigured, and ignores that setting once it has data")
            .help("choose the host whose data to keep, and let the others join it: `etcdplan explain W0735`")
            .into()
    }

    /// Warns about a peer in `initial-cluster` that is not a member, and whose host was not read. Applies only without
    /// a topology file and with an even number of voters, which is rarely intended.
    pub(super) fn missing_member(&self) -> Option<Finding> {
        let is_even = self.live?.standing().voters.is_multiple_of(2);
        if self.file.exists || !is_even {
            return None;
        }

        let hosts = self.places.iter().filter_map(|place| Some((place, place.facts()?)));
        let mut named = hosts.flat_map(|(place, facts)| {
            first_members(facts).into_iter().map(move |url| (place, url))
        });

        let is_read = |url: &Url| {
            self.members.iter().any(|it| it.peer_urls.iter().any(|own| own.host() == url.host()))
                || self
                    .places
                    .iter()
                    .filter_map(DiagnosedHost::facts)
                    .any(|it| it.machine.addresses.values().flatten().any(|own| own == url.host()))
        };
        let (place, url) = named.find(|(_, url)| !is_read(url))?;

        let message = format!(
            "the settings of {} also name `{url}`, which is not a member, and whose host was not read",
            place.name
        );
        Code::FormerHostNotRead
            .warning(message)
            .help("if that is the member in trouble, give its host to `--from-host`")
            .into()
    }

    /// Describes the settings that keep a newly added member from joining.
    fn wrong_first_start(
        &self,
        place: &DiagnosedHost<'_>,
        facts: &HostFacts,
        cause: FailureCause,
    ) -> Vec<Text> {
        if cause == FailureCause::OldData {
            return Vec::new();
        }
        let Some(stored) = &facts.stored else { return Vec::new() };

        let first = first_members(facts);
        if first.is_empty() {
            return vec![place.at_host("etcd is not set up to join yet")];
        }

        if let Some(((own, _), member)) = place.own_urls().zip(place.member.as_ref())
            && own.shares_host(&member.peer_urls)
            && !own.shares_any(&member.peer_urls)
        {
            let added = &member.peer_urls;
            return vec![place.at_host(&format!(
                "its peer URL is `{own}`, but `member add` was given `{added}`"
            ))];
        }

        let file = |key: &SettingName| {
            stored.settings.get(key).map_or(&stored.place_of(key, None).file, |it| &it.file)
        };
        let mistake = InitialCluster::new(&stored.values()).mistake();
        let mut lines = Vec::from_iter(mistake.map(|mistake| mistake.problem));
        let state = stored.get(&CLUSTER_STATE).unwrap_or("new");
        if state != "existing" {
            let file = file(&CLUSTER_STATE);
            lines.push(format!(
                "`{CLUSTER_STATE}` is `{state}` in `{file}`, and a join needs `existing`"
            ));
        }

        let key = SettingName::named("ETCD_INITIAL_CLUSTER");
        let listed: BTreeSet<_> =
            self.members.iter().flat_map(|it| &it.peer_urls).cloned().collect();
        for (urls, what) in
            [(&listed - &first, "lacks"), (&first - &listed, "has no member's URL in")]
        {
            let urls: Urls = urls.into_iter().collect();
            if !urls.is_empty() {
                lines.push(format!("`{key}` in `{}` {what} `{urls}`", file(&key)));
            }
        }

        lines.iter().map(|line| place.at_host(line)).collect()
    }
}

impl DiagnosedHost<'_> {
    pub(super) fn is_unstarted(&self) -> bool {
        self.member.as_ref().is_some_and(|member| member.health == Health::Unstarted)
    }
}

fn was_added(member: &LiveMember) -> Text {
    let LiveMember { id, peer_urls, .. } = member;
    format!("member {id} was added at `{peer_urls}`, and has never started in this cluster").into()
}

/// The peer URLs in `initial-cluster`.
fn first_members(facts: &HostFacts) -> BTreeSet<Url> {
    let settings = facts.settings().unwrap_or_default();
    InitialCluster::new(&settings).urls().into_iter().cloned().collect()
}
