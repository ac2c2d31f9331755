//! The alternative to a repair that nobody can or will make: the member is replaced, or the cluster goes on without it.

use super::commands::apply;
use super::{QuorumRemedy, RemedyPlanner, can_come_back};
use crate::base::finding::Finding;
use crate::base::help::{Hint, HintCommand, HintFlag, HintPremise, HintSubcommand};
use crate::base::text::listed;
use crate::diagnosis::outage::{DiagnosedHost, HostFault};
use crate::model::cluster::member::MemberId;
use crate::model::evidence::hosts::HostFacts;
use crate::plan::retirement::Retirement;
use crate::planner::host_readiness::start_obstacles::FailureCause;

impl<'a> RemedyPlanner<'a> {
    /// Offers what to do if the repair of a group's hosts is out of the question.
    pub(super) fn add_last_resort(&self, finding: &mut Finding, group: &[HostFault<'a>]) {
        if !group.iter().all(|one| self.may_be_given_up(one)) {
            return;
        }

        if self.needs_them_for_quorum() {
            return self.add_recovery_without_them(finding, group);
        }
        if group.iter().all(|(_, fault)| fault.cause == FailureCause::Mount) {
            return self.add_new_disk(finding, group);
        }
        if group.iter().all(|(place, _)| is_dismantled(place)) {
            self.add_removal_of_retired(finding, group);
        }
    }

    /// Whether a member stays down until somebody works on its host.
    fn may_be_given_up(&self, (place, fault): &HostFault<'_>) -> bool {
        let needs_repair = can_come_back(place, fault) && !fault.repairs.is_empty();
        // A recovery lets a member without data join again, which needs an etcd on its host.
        let cannot_join = self.way_back == QuorumRemedy::Recovery
            && fault.cause == FailureCause::MissingData
            && is_dismantled(place);
        !fault.runs && (needs_repair || cannot_join)
    }

    /// Whether the quorum stays lost if no host is repaired.
    fn needs_them_for_quorum(&self) -> bool {
        match self.way_back {
            QuorumRemedy::HasQuorum | QuorumRemedy::Repairs => false,
            QuorumRemedy::Recovery => true,
            QuorumRemedy::Starts => {
                let ready: Vec<_> =
                    self.startable().filter(|(_, it)| it.repairs.is_empty()).collect();
                !self.can_start(&ready)
            }
        }
    }

    /// Offers one recovery without all members that need a repair, after the last of those repairs.
    fn add_recovery_without_them(&self, finding: &mut Finding, group: &[HostFault<'a>]) {
        let mut retired = self.groups().concat();
        retired.retain(|one| self.may_be_given_up(one));
        let is_last = |(last, _): &HostFault<'_>| group.iter().any(|(it, _)| it.site == last.site);
        let is_retired =
            |place: &DiagnosedHost<'_>| retired.iter().any(|(it, _)| it.site == place.site);
        let survives = |place: &DiagnosedHost<'_>| {
            let owner = place.site.owner().map(|owner| owner.member);
            !is_retired(place) && place.member.iter().any(|member| Some(member.id) == owner)
        };
        if !retired.last().is_some_and(is_last) || !self.outage.places.iter().any(survives) {
            return;
        }

        let retirement = self.retirement(&retired);
        let later = self.projected.clone().after(&retirement);
        let lost = later.without_data();
        let command = HintSubcommand::Recover.with(lost.iter().map(HintFlag::lost));

        let unread = self.all.iter().filter(|(_, fault)| fault.cause.is_of_unread_host());
        let unread: Vec<_> = unread.map(|(place, _)| &place.name).collect();
        let mut condition = retirement.condition();
        if !unread.is_empty() {
            condition = format!("{condition}, and you have lost {} too", listed(unread));
        }

        finding.help.extend(retirement.steps_before_recovery(condition));
        later.offer(finding, Retirement::recovery(command));
    }

    /// Offers to replace members whose disk cannot be mounted, or turns out to be empty.
    fn add_new_disk(&self, finding: &mut Finding, group: &[HostFault<'a>]) {
        let mount =
            Hint::new("mount an empty disk there").last_resort("if the data on that disk is lost");
        finding.help.push(mount);

        let members: Vec<_> = group.iter().collect();
        let replace = Hint::new(format!("replace {}{}", self.them(&members), self.once()));
        // Only the new disk shows whether the host is ready.
        finding.help.push(replace.run(apply(HintFlag::Replace, &members)).next().unchecked());
    }

    /// Offers to remove members from a cluster that has, or will have, a quorum without them.
    fn add_removal_of_retired(&self, finding: &mut Finding, group: &[HostFault<'a>]) {
        let retirement = self.retirement(group);
        let stays_down = |one: &&HostFault<'_>| {
            self.may_be_given_up(one) || !(one.1.runs || can_come_back(one.0, &one.1))
        };
        let down = self.all.iter().filter(stays_down);
        let down: Vec<MemberId> = down.filter_map(|(it, _)| Some(it.member.as_ref()?.id)).collect();
        let mut later = self.projected.clone().after(&retirement);
        if self.way_back != QuorumRemedy::HasQuorum {
            later = later.with_quorum(&down);
        }

        let them = self.them(&group.iter().collect::<Vec<_>>());
        let apply = HintCommand::from(HintSubcommand::Apply);
        // Whether a wipe is accepted depends on facts that the projection has dropped with the repair.
        let is_accepted =
            !retirement.file.policy.wipe_removed && later.obstacles(&apply).is_empty();
        let removal =
            Hint::new(format!("remove {them} from the cluster{}", self.once())).run(apply);
        let removal = if is_accepted { removal.planned() } else { removal.unchecked() };

        let mut steps = retirement.edit().into_iter().chain([removal]);
        let first = steps
            .next()
            .map(|first| first.last_resort(retirement.condition()).provided(HintPremise::Retired));
        finding.help.extend(first.into_iter().chain(steps.map(Hint::next)));
    }

    fn retirement(&self, faults: &[HostFault<'_>]) -> Retirement<'a> {
        let mut members: Vec<_> = faults.iter().map(|(place, _)| place.name.clone()).collect();
        members.sort();
        Retirement { members, file: self.outage.file.topology }
    }

    const fn once(&self) -> &'static str {
        if matches!(self.way_back, QuorumRemedy::HasQuorum) {
            ""
        } else {
            " once the quorum is back"
        }
    }
}

fn is_dismantled(place: &DiagnosedHost<'_>) -> bool {
    place.facts().is_some_and(HostFacts::is_dismantled)
}
