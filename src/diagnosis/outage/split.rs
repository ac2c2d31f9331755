//! Reports diverged data, where the side that would be discarded may have acknowledged writes of its own.
//!
//! Only the operator can choose, so each side gets the remedies that would apply if it were the cluster.

use super::place::names_of;
use super::remedy::{IncidentRemedy, RemedyPlanner};
use super::{DiagnosedHost, HostFault, Incident, OutageContext};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintOrder, HintPremise};
use crate::base::text::listed;
use crate::model::cluster::member::Name;
use crate::model::evidence::hosts::MemberSite;
use crate::planner::host_readiness::start_obstacles::FailureCause;

/// One side of a split: hosts whose data could run together as one cluster.
struct SplitSide<'a> {
    places: Vec<&'a DiagnosedHost<'a>>,
    is_ours: bool,
}

impl<'a> OutageContext<'a> {
    /// Returns an incident that asks the operator to choose a side, if a member's data may have writes that the cluster
    /// lacks.
    pub(super) fn split(&'a self, faults: &[HostFault<'a>]) -> Option<Incident> {
        // Neither a copy nor the data of some other cluster on a spare host can go on as this cluster.
        let was_member = |(place, fault): &&HostFault<'_>| {
            let cluster = place.site.owner().map(|owner| owner.cluster);
            fault.has_foreign_data()
                && fault.cause != FailureCause::CopiedData
                && (place.member.is_some() || cluster == self.cluster)
        };
        let strangers: Vec<_> = faults.iter().filter(was_member).collect();

        let mut sides = Vec::<SplitSide<'a>>::new();
        for (place, _) in &strangers {
            let is_with = |side: &&mut SplitSide<'_>| {
                side.places.iter().all(|other| !other.site.is_apart_from(place.site, &[]))
            };
            match sides.iter_mut().find(is_with) {
                Some(side) => side.places.push(place),
                None => sides.push(SplitSide { places: vec![place], is_ours: false }),
            }
        }
        sides.retain(|side| side.places.iter().any(|place| self.may_have_own_writes(place)));

        let (ours, theirs) = (SplitSide { places: self.own_side(), is_ours: true }, sides.first()?);
        ours.places.first()?;

        let members: Vec<_> = sides.iter().flat_map(SplitSide::names).collect();
        let verb = if ours.places.len() == 1 { "lacks" } else { "lack" };
        let message = format!(
            "{} may have acknowledged writes that {} {verb}",
            listed(&members),
            listed(ours.names())
        );

        let forced = self.places.iter().filter_map(|place| {
            let file = place.facts()?.forced_in.as_ref()?;
            Some(place.at_host(&format!("`force-new-cluster` is set in `{file}`")))
        });
        let evidence = strangers.iter().filter_map(|(_, fault)| fault.evidence.first().cloned());
        let mut finding = Code::MemberUnhealthy.problem(message).details(forced).details(evidence);

        let is_contained = ours.places.iter().all(|place| {
            !place.site.may_have_own_writes(&theirs.sites(), &self.sites(), &self.members)
        });
        let contained =
            format!("the data of {} has no write of its own, so far", listed(ours.names()));
        sides.insert(if is_contained { sides.len() } else { 0 }, ours);
        finding = finding.details(sides.iter().filter_map(SplitSide::revision));
        finding = finding.details(is_contained.then_some(contained));

        let count = sides.len();
        for side in &sides {
            let Finding { details, mut help, .. } = self.way_to_keep(side, faults);
            let order = if finding.help.is_empty() {
                HintOrder::Independent
            } else {
                HintOrder::Alternative
            };
            let loses_nothing = is_contained && !side.is_ours && count == 2;
            let loss =
                if loses_nothing { "" } else { ", and lose the writes that only others have" };
            if let Some(first) = help.first_mut() {
                let names: Vec<_> = side.names().iter().map(ToString::to_string).collect();
                let title = Some(format!("to keep the data of {}{loss}", listed(&names)));
                first.premises.insert(0, HintPremise::KeepsDataOf(names));
                (first.order, first.title) = (order, title);
            }

            finding.details.extend(details);
            finding.help.extend(help);
        }

        Some(Incident::new(members, FailureCause::Split, IncidentRemedy::Choose, finding))
    }

    /// Whether a host's data has diverged from the cluster's, and may have writes that the cluster lacks.
    pub(super) fn may_have_own_writes(&self, place: &DiagnosedHost<'_>) -> bool {
        let own: Vec<_> = self.own_side().iter().map(|place| place.site).collect();

        // Restored data that has never started has no writes of its own. But peers whose old data is still renamed may
        // have begun again on empty disks, and lack even those of the backup.
        let is_unstarted = place.site.data().is_some_and(|data| data.unstarted_restore.is_some());
        let has_begun_again =
            |site: &&MemberSite| site.data().is_some_and(|it| it.last_renamed == self.cluster);
        if is_unstarted && !own.iter().any(has_begun_again) {
            return false;
        }

        if own.is_empty() {
            let cluster = place.site.owner().map(|owner| owner.cluster);
            return cluster != self.cluster && !place.site.has_no_write();
        }
        !own.contains(&place.site)
            && place.site.may_have_own_writes(&own, &self.sites(), &self.members)
    }

    /// Returns the hosts whose data is consistent with the reference host's.
    fn own_side(&self) -> Vec<&DiagnosedHost<'a>> {
        let is_ours = |place: &&DiagnosedHost<'_>| {
            place.site.data().is_some()
                && self
                    .anchor
                    .is_some_and(|anchor| !place.site.is_apart_from(anchor, &self.members))
        };
        self.places.iter().filter(is_ours).collect()
    }

    fn sites(&self) -> Vec<&MemberSite> {
        self.places.iter().map(|place| place.site).collect()
    }

    /// Plans the remedies that keep one side's data. The returned finding only carries the hints, and details about
    /// their obstacles.
    fn way_to_keep(&'a self, side: &SplitSide<'a>, faults: &[HostFault<'a>]) -> Finding {
        let newest = side.sites().into_iter().max_by_key(|it| it.history().map(|it| it.revision));
        let other = match newest {
            Some(anchor) if !side.is_ours => Some(self.as_seen_from(anchor)),
            _ => None,
        };
        let other_faults = other.as_ref().map(|outage| outage.faults().0);
        let outage = other.as_ref().unwrap_or(self);
        let mut faults = other_faults.unwrap_or_else(|| faults.to_vec());
        faults.retain(|(_, fault)| !fault.is_vague());

        let mut way = RemedyPlanner::new(outage, &faults).as_one(Code::MemberUnhealthy.problem(""));

        let mut preparations: Vec<_> =
            outage.places.iter().filter_map(DiagnosedHost::end_of_force).collect();
        preparations.extend(outage.id_to_write().map(|id| id.written_by(Hint::default())));

        preparations.retain(|help| !way.help.contains(help));
        way.help.splice(0..0, preparations);
        way
    }
}

impl SplitSide<'_> {
    fn names(&self) -> Vec<Name> {
        names_of(&self.places)
    }

    fn sites(&self) -> Vec<&MemberSite> {
        self.places.iter().map(|place| place.site).collect()
    }

    fn revision(&self) -> Option<String> {
        let revision = self.sites().iter().filter_map(|site| site.history()?.revision).max()?;
        Some(format!("the data of {} is at revision {revision}", listed(self.names())))
    }
}
