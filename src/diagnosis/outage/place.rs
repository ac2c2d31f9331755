//! A host under diagnosis, with the member that runs there or should run there.

use super::RemedyPlanInput;
use crate::base::help::{Hint, HintTask};
use crate::base::text::Text;
use crate::model::cluster::member::{Health, Name, first_member};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::hosts::{
    CrashLoop, EtcdProcessState, HostFacts, HostReport, LastStart, MemberSite, UnpublishedMember,
};
use crate::model::topology::{DataPolicy, MemberSpec, Topology};
use crate::plan::diff::pair::{as_member, fits};

pub(super) struct DiagnosedHost<'a> {
    pub site: &'a MemberSite,
    pub name: Name,
    /// The host's member, from the live member list. Without a trusted observation, it comes from a database, or else
    /// from the file. `None` if the host has no member.
    pub member: Option<LiveMember>,
    /// The host's facts and etcd's last start there, if the host was read.
    pub probed: Option<(&'a HostFacts, &'a LastStart)>,
}

impl<'a> DiagnosedHost<'a> {
    /// Pairs a host's report with its member. Without `live`, the member list stored on `anchor` is used.
    pub(super) fn new(
        report: &'a HostReport,
        topology: &Topology,
        live: Option<&Observation>,
        anchor: Option<&MemberSite>,
    ) -> Self {
        let (site, facts) = (&report.site, report.site.facts().ok());
        let entry = site.entry.as_ref().and_then(|name| topology.member(name));
        let member = match live {
            Some(live) => site.member_id.and_then(|id| live.member(id)).cloned(),
            None if entry.is_none() && facts.is_none() => {
                let mut listed =
                    anchor.and_then(MemberSite::history).into_iter().flat_map(|it| &it.members);
                let added = listed.find(|it| Some(it.id) == site.member_id && it.name.is_none());
                added.map(|it| LiveMember { health: Health::Unstarted, ..it.into() })
            }
            None if entry.is_none() => {
                let mut listed = site.history().into_iter().flat_map(|it| &it.members);
                listed.find(|it| Some(it.id) == site.member_id).map(LiveMember::from)
            }
            None => entry.and_then(|entry| stored_member(entry, site, anchor)),
        };

        let on_host = || {
            let (member, listed) = (member.as_ref()?, &live?.members);
            let name =
                UnpublishedMember { member, listed, settings: &facts?.settings()? }.name_on_host();
            name.filter(|name| topology.member(name).is_none())
        };
        let name = site.entry.clone().or_else(|| member.as_ref()?.name.clone()).or_else(on_host);
        let name = name.or_else(|| Some(member.as_ref()?.to_string().into()));
        let name = name.unwrap_or_else(|| site.host.as_str().into());

        Self { site, name, member, probed: facts.zip(report.last_start.as_ref()) }
    }

    /// Merges hosts that were read twice, because the file and the member list have different addresses for one member.
    pub(super) fn merge_doubles(places: &mut Vec<Self>) {
        for listed in places.extract_if(.., |place| place.site.entry.is_none()).collect::<Vec<_>>()
        {
            let is_its_entry = |place: &&mut Self| {
                let owner = place.site.owner().map(|owner| owner.member);
                let is_join = listed.is_unstarted() && listed.probed.is_some() && owner.is_none();
                place.member.is_none()
                    && (is_join || owner.is_some_and(|owner| Some(owner) == listed.site.member_id))
                    && (listed.probed.is_none() || listed.site.is_same_place_as(place.site))
            };
            match places.iter_mut().find(is_its_entry) {
                Some(entry) => entry.member = listed.member,
                None => places.push(listed),
            }
        }
    }

    pub(super) fn entry<'t>(&self, topology: &'t Topology) -> Option<&'t MemberSpec> {
        topology.member(self.site.entry.as_ref()?)
    }

    /// Whether the operator's file already has the URLs that the member needs on this host, and keeps its data there.
    pub(super) fn is_readdressed_in(&self, file: RemedyPlanInput<'_>) -> bool {
        let urls = self.urls_at_new_address().or_else(|| self.own_urls());
        self.entry(file.topology).zip(urls).is_some_and(|(entry, (peers, clients))| {
            file.exists
                && entry.data == DataPolicy::InPlace
                && entry.peer_urls == peers
                && (clients.is_empty() || entry.client_urls == clients)
        })
    }

    pub(super) fn facts(&self) -> Option<&'a HostFacts> {
        self.probed.map(|(facts, _)| facts)
    }

    pub(super) fn has_failed(&self) -> bool {
        self.probed.is_some_and(|(_, last)| last.state == EtcdProcessState::Failed)
    }

    pub(super) fn runs(&self) -> bool {
        self.probed.is_some_and(|(_, last)| !last.state.has_ended())
    }

    pub(super) fn crash_loop(&self) -> Option<CrashLoop> {
        self.facts()?.crash_loop()
    }

    pub(super) fn serves(&self) -> bool {
        self.member.as_ref().is_some_and(|it| matches!(it.health, Health::Healthy | Health::Behind))
    }

    /// Returns a hint to delete `force-new-cluster` if the host's settings have it. Any later start would drop the
    /// other members.
    pub(super) fn end_of_force(&self) -> Option<Hint> {
        let (file, host) = (self.facts()?.forced_in.as_ref()?, &self.site.host);
        Some(
            HintTask::DeleteForceNewCluster
                .say(format!("delete `force-new-cluster` from `{file}` on `{host}`"))
                .about([host]),
        )
    }

    pub(super) fn host_as_code(&self) -> String {
        format!("`{}`", self.site.host)
    }

    pub(super) fn at_host(&self, words: &str) -> Text {
        format!("`{}`: {words}", self.site.host).into()
    }
}

pub(super) fn names_of(places: &[&DiagnosedHost<'_>]) -> Vec<Name> {
    places.iter().map(|place| place.name.clone()).collect()
}

/// Finds an entry's member in the member list stored on `anchor`, or else derives it from the entry. Returns `None` if
/// that list shows that the entry is not a member.
fn stored_member(
    entry: &MemberSpec,
    site: &MemberSite,
    anchor: Option<&MemberSite>,
) -> Option<LiveMember> {
    let owner = site.owner().map(|owner| owner.member);
    let list = anchor.and_then(MemberSite::history).map_or_default(|it| it.members.as_slice());
    let fitting = list.iter().map(LiveMember::from).filter(|member| fits(entry, member));
    let Some(listed) = fitting.max_by_key(|member| Some(member.id) == owner) else {
        // That list may be older than the member. But data of the reference member is a copy on any other host.
        let is_copy =
            anchor.is_some_and(|it| it.owner() == site.owner() && !it.is_same_place_as(site));
        let is_ours =
            owner.is_some() && !is_copy && anchor.is_some_and(|it| !it.is_apart_from(site, &[]));
        let id = owner.unwrap_or_else(|| first_member(&entry.peer_urls, "").0);
        return (list.is_empty() || is_ours).then(|| as_member(entry, id));
    };

    // The databases of some releases have no names at all.
    let has_names = list.iter().any(|member| member.name.is_some());
    if listed.name.is_none() && has_names && owner != Some(listed.id) {
        return Some(LiveMember { health: Health::Unstarted, ..listed });
    }

    let LiveMember { id, peer_urls, role, .. } = listed;
    Some(LiveMember { peer_urls, role, ..as_member(entry, id) })
}
