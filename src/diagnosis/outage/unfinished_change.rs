//! The faults that are part of an unfinished change of members. The unfinished apply has their remedy.

use super::remedy::RemedyPlanner;
use super::{DiagnosedHost, HostFault, HostFaults, Incident, IncidentRemedy, OutageContext};
use crate::base::help::{Hint, HintOrder, HintStep};
use crate::model::record::intent::Intent;
use crate::model::record::member_list_change::MemberListChange;

impl<'a> OutageContext<'a> {
    /// Returns the change of members that an apply has left unfinished. It is empty without a quorum, because any
    /// member may then be needed to regain it.
    pub(super) fn unfinished_change(&self) -> MemberListChange<'a> {
        if self.has_quorum() { self.recorded_change() } else { MemberListChange::default() }
    }

    /// Returns the same change with or without a quorum. It is empty if no member answers.
    pub(super) fn recorded_change(&self) -> MemberListChange<'a> {
        self.file.evidence.intent.as_ref().map_or_default(Intent::member_list_change)
    }

    /// Groups the faults into incidents. Those of members that an unfinished apply adds or removes come last, and get
    /// no command of their own.
    pub(super) fn incidents(&'a self, mut faults: HostFaults<'a>) -> Vec<Incident> {
        let change = self.unfinished_change();
        let leaving: Vec<_> = faults.extract_if(.., |(it, _)| self.leaves(it, &change)).collect();
        let joining: Vec<_> = faults.extract_if(.., |(it, _)| self.joins(it, &change)).collect();

        let plan = |faults: &[HostFault<'_>]| {
            if faults.is_empty() {
                Vec::new()
            } else {
                RemedyPlanner::new(self, faults).incidents()
            }
        };
        let mut incidents = plan(&faults);
        for mut incident in plan(&joining) {
            incident.leave_to_unfinished_apply();
            incidents.push(incident);
        }
        for mut incident in plan(&leaving) {
            // A member that leaves needs no repair.
            incident.finding.help.clear();
            incident.leave_to_unfinished_apply();
            incidents.push(Incident { remedy: IncidentRemedy::StayDown, ..incident });
        }
        incidents
    }

    /// Whether the change removes this host's member, or has removed it.
    pub(super) fn leaves(&self, place: &DiagnosedHost<'_>, change: &MemberListChange<'_>) -> bool {
        if let Some(member) = &place.member {
            return change.removes(member.id);
        }
        place.site.owner().is_some_and(|owner| change.removes(owner.member))
            || place.entry(self.file.topology).is_some_and(|it| change.vacates(&it.peer_urls))
    }

    /// Whether the change has yet to start a new member on this host.
    fn joins(&self, place: &DiagnosedHost<'_>, change: &MemberListChange<'_>) -> bool {
        match &place.member {
            Some(member) => change.decides_for(member),
            None => place.entry(self.file.topology).is_some_and(|it| change.adds(&it.peer_urls)),
        }
    }
}

impl Incident {
    /// Keeps the manual repairs, and replaces the edits and commands that follow them with a reference to the
    /// unfinished apply.
    pub(crate) fn leave_to_unfinished_apply(&mut self) {
        let is_repair = |hint: &Hint| {
            hint.order == HintOrder::Independent
                && !matches!(hint.step, HintStep::Run(_) | HintStep::Edit)
        };
        let help = &mut self.finding.help;
        help.truncate(help.iter().take_while(|help| is_repair(help)).count());

        let rest = Hint::follow_unfinished_apply();
        help.retain(|help| *help != rest);
        help.push(if help.is_empty() { rest } else { rest.next() });
        self.finding.details.clone_from(&self.evidence);
    }
}
