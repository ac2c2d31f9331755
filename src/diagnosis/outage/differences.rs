//! The notes that a plan would also give about a host: how it differs from the file and from its process, and what it
//! lacks for a recovery. None needs action, because the file and the hosts are ahead of the cluster before every
//! change.

use super::{DiagnosedHost, OutageContext, grouped};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintMembers, HintSubcommand};
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::closed_listeners::ClosedListeners;
use crate::model::evidence::hosts::{HostDifference, LackingTools};
use crate::model::topology::DriverKind;
use crate::planner::drift::reverts;

impl OutageContext<'_> {
    /// Returns one note for each difference, which the members that have it share. `may_restart` says that nothing more
    /// urgent was found, so that the notes may advise a restart.
    pub(super) fn differences(&self, may_restart: bool) -> Vec<Finding> {
        let groups = grouped(self.places.iter().flat_map(|place| {
            let found = self.differences_on(place).into_iter();
            found.map(|difference| (difference, place.name.clone()))
        }));

        let is_settled = |live: &Observation| live.last_apply.iter().all(|last| last.finished);
        let may_restart = may_restart && self.live.is_some_and(is_settled);
        let unknown = Observation::default();
        let notes = groups.into_iter().map(|(difference, names)| {
            let mut note = difference.warning(&names, self.live.unwrap_or(&unknown));
            note.help.extend(restart_hint(&difference, &names));
            Finding { help: if may_restart { note.help } else { Vec::new() }, ..note }
        });
        notes.collect()
    }

    /// Returns a note for each program that the host of a member lacks for a plan or a recovery.
    pub(super) fn missing_programs(&self) -> Vec<Finding> {
        let mut notes = Vec::new();
        for place in self.places.iter().filter(|place| place.member.is_some()) {
            let (Some((facts, _)), host) = (place.probed, &place.site.host) else { continue };
            let of_steps = (!facts.lacking.steps.is_empty()).then(|| {
                let refusal = LackingTools::refusal(host, &facts.lacking.steps);
                refusal.detail("a plan with a step on that host is refused").into_warning()
            });
            let found = [of_steps, facts.lacks_restorer(host), facts.lacks_host_program(host)];
            notes.extend(found.into_iter().flatten());
        }
        notes
    }

    /// Notes that a restart would change the member's version.
    pub(super) fn replaced_binary(place: &DiagnosedHost<'_>) -> Option<Finding> {
        let (installed, runs) =
            (place.facts()?.readiness.version?, place.member.as_ref()?.version?);
        let name = &place.name;
        let message = format!("{name} runs etcd {runs}, but its next start will run {installed}");
        (installed != runs).then(|| Code::InstalledVersionDiffers.warning(message))
    }

    fn differences_on<'p>(&self, place: &DiagnosedHost<'p>) -> Vec<HostDifference<'p>> {
        let (topology, Some((facts, _))) = (self.file.topology, place.probed) else {
            return Vec::new();
        };
        // The `process` driver reads no settings.
        if place.member.is_none()
            || place.is_unstarted()
            || facts.awaits_kubeadm
            || topology.driver.kind == DriverKind::Process
        {
            return Vec::new();
        }

        // That file has a finding of its own.
        let untrusted = self.untrusted_authority(place);
        let entry = place.entry(topology).filter(|_| self.file.exists);
        let mut all = match (entry, &place.member, self.file.recorded) {
            (Some(entry), Some(member), Some(recorded)) => {
                let (entry, closed) = reverts::on_host(topology, recorded, member.id, entry, facts);
                facts.differences(Some(&entry), &closed)
            }
            _ => facts.differences(entry, &ClosedListeners::default()),
        };
        all.retain(|difference| match (difference, &untrusted) {
            (HostDifference::File(file), Some(untrusted)) => !file.is_at(&untrusted.path),
            _ => true,
        });
        all
    }
}

fn restart_hint(difference: &HostDifference<'_>, members: &[Name]) -> Option<Hint> {
    let hint = match difference {
        HostDifference::Location(_)
        | HostDifference::NotCompared
        | HostDifference::DamagedOriginals(_) => return None,
        HostDifference::FromFile(_) => Hint::when("if the file is right").say("apply its settings"),
        HostDifference::Pending(_) | HostDifference::File(_) => {
            Hint::when("if the change is intended").say("restart etcd")
        }
    };
    Some(hint.run(HintSubcommand::Apply.with([HintFlag::Restart(HintMembers::named(members))])))
}
