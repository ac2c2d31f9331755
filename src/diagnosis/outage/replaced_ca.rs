//! Diagnoses members whose CA and certificates were replaced while they ran. They show the new certificates at once,
//! but trust the old CA until they restart. Open connections keep working, so the cluster may look healthy.

use super::place::names_of;
use super::{DiagnosedHost, HostFaults, Incident, IncidentRemedy, OutageContext, grouped};
use crate::base::finding::Code;
use crate::base::help::Hint;
use crate::base::text::listed;
use crate::model::evidence::hosts::UntrustedAuthority;
use crate::planner::host_readiness::start_obstacles::FailureCause;

impl<'a> OutageContext<'a> {
    /// Returns an incident for the members that only need a restart to trust the CA on their hosts. Those that have
    /// another established fault are left out, because a restart is not their remedy.
    pub(super) fn replaced_ca(&'a self, faults: &HostFaults<'_>) -> Option<Incident> {
        let has_fault = |place: &DiagnosedHost<'_>| {
            faults.iter().any(|(other, fault)| other.site == place.site && !fault.is_vague())
        };
        let found = self.places.iter().filter(|place| !has_fault(place));
        let (places, authorities): (Vec<_>, Vec<_>) =
            found.filter_map(|place| Some((place, self.untrusted_authority(place)?))).unzip();

        let members = names_of(&places);
        let they = match members.len() {
            0 => return None,
            1 => "it",
            _ => "they",
        };
        let names = listed(&members);
        let mut finding = Code::FileNotLoaded
            .problem(format!("the CA file of {names} was replaced after {they} started"));
        for UntrustedAuthority { path, name } in authorities {
            let line =
                format!("`{path}` now has `{name}`, which has signed the certificates in use");
            finding
                .details
                .extend(Some(line.into()).filter(|line| !finding.details.contains(line)));
        }

        let effect = if self.rejected_client.is_some() {
            "etcd trusts the old CA until it restarts, so it rejects those certificates"
        } else {
            "etcd trusts the old CA until it restarts, so new connections fail unless both CAs have the same key"
        };
        finding = finding.detail(effect);
        finding.help.extend(self.restart_hints(&places));
        let way_back = Hint::alternative("to avoid a restart")
            .say("put the old CA and its certificates back on all hosts");
        let finding = finding.help(way_back);
        Some(Incident::new(members, FailureCause::Certificates, IncidentRemedy::Repair, finding))
    }

    /// Returns the CA that the member on a host must trust, but has not loaded.
    pub(super) fn untrusted_authority(
        &self,
        place: &DiagnosedHost<'_>,
    ) -> Option<UntrustedAuthority> {
        let (facts, _) = place.probed.filter(|_| place.member.is_some() && place.runs())?;
        let of_client = self.rejected_client.and_then(|it| facts.untrusted_client_authority(it));
        of_client.or_else(|| facts.untrusted_peer_authority())
    }

    /// Returns the manual restarts, one hint for each distinct command. `apply` would wait for the first member, which
    /// the others reject until they have restarted too.
    fn restart_hints(&self, places: &[&DiagnosedHost<'a>]) -> Vec<Hint> {
        let hosts = grouped(places.iter().map(|place| {
            let command = place.facts().and_then(|facts| facts.supervisor.restart_command());
            (command, place.host_as_code())
        }));

        let members = places.iter().filter_map(|place| self.on_host(place));
        let is_blocked = members.flat_map(|member| member.certain_obstacles()).next().is_some();
        let lead = if is_blocked {
            Hint::when("once the other problems are fixed")
        } else {
            Hint::default()
        };
        let lead = lead.say(if places.len() > 1 {
            "restart etcd at the same time"
        } else {
            "restart etcd"
        });
        let hints = hosts.into_iter().map(|(command, hosts)| {
            let hint = lead.clone();
            match command {
                Some(command) => hint.run_on_host(command),
                None => hint.on_host(),
            }
            .at(listed(hosts))
        });
        hints.collect()
    }
}

/// Adds a changed CA file to the certificate fault of each running member that has one. The process still has the old
/// file, so a restart may make things worse.
pub(super) fn name_changed_ca(faults: &mut HostFaults<'_>) {
    for (place, fault) in faults {
        let is_about_certificates =
            fault.cause == FailureCause::Certificates && fault.is_from_facts;
        let Some((facts, _)) = place.probed.filter(|_| is_about_certificates && place.runs())
        else {
            continue;
        };
        if let Some(path) = facts.unloaded_authority() {
            let line = format!(
                "the CA file `{path}` was changed after etcd started, and is not loaded yet"
            );
            fault.evidence.insert(0, line.into());
            let undo = Hint::when("if that change was a mistake")
                .say("put the previous CA file and certificates back before any restart");
            fault.repairs.insert(0, undo);
        }
    }
}
