//! Names the expired certificates on the hosts, and advises the `apply` that replaces those which keep members apart.

use std::collections::BTreeMap;

use super::{HostFaults, Incident, IncidentRemedy, OutageContext};
use crate::base::amount::date;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintFlag, HintPremise, HintSubcommand, HintTask, StockHint};
use crate::base::text::listed;
use crate::model::cluster::member::Name;
use crate::model::evidence::certificates::AFTER_THE_CA;
use crate::model::evidence::hosts::{FileState, MemberSites, ReasonToIssue, TlsWrite};
use crate::model::evidence::recording::Recording;
use crate::plan::Plan;
use crate::planner::host_readiness::start_obstacles::FailureCause;
use crate::planner::host_readiness::tls_files;
use crate::planner::procedures::certificate_repair;

impl<'a> OutageContext<'a> {
    /// Returns the incident that new certificates end, if the file has `tls`. It accounts for the members that
    /// only wait for that, and takes their faults out of `faults`.
    pub(super) fn certificate_repair(
        &self,
        faults: &mut HostFaults<'a>,
    ) -> Option<(Incident, HostFaults<'a>)> {
        let file = (self.file.exists && !faults.is_empty()).then_some(self.file.topology)?;
        let hosts = MemberSites(self.reports.iter().map(|report| report.site.clone()).collect());
        let has_expired_ca = tls_files::has_expired_ca(file, &hosts);
        let live = self.live.cloned().unwrap_or_default();
        let recording = Recording { live, evidence: self.file.evidence.clone() };
        let plan = certificate_repair::plan(file, &recording, hosts, true)?;

        let repairs: Vec<_> = plan.tls_writes().iter().filter(|write| write.repairs()).collect();
        let is_repaired =
            |name: &Name| has_expired_ca || repairs.iter().any(|it| it.member == *name);
        let members = self.places.iter().map(|place| &place.name).filter(|name| is_repaired(name));
        let members: Vec<_> = members.cloned().collect();
        members.first()?;
        let explained = faults.extract_if(.., |(_, fault)| {
            fault.runs && (fault.is_vague() || fault.cause == FailureCause::Certificates)
        });
        let explained = explained.collect();

        let message = if has_expired_ca {
            "the CA that the members trust has expired".to_owned()
        } else {
            format!("the certificates of {} are rejected", listed(&members))
        };
        let others = repairs.iter().filter(|write| write.reason() != Some(ReasonToIssue::Expired));
        let lines = self.expired_certificates().into_iter().chain(others.map(|it| describe(it)));
        let mut finding = Code::MemberUnhealthy.problem(message).details(lines);
        finding.help = hints(&plan);
        let incident =
            Incident::new(members, FailureCause::Certificates, IncidentRemedy::Repair, finding);
        Some((incident, explained))
    }

    /// Warns of every expired certificate in the files that were read.
    pub(super) fn expired_on_hosts(&self) -> Option<Finding> {
        let lines = self.expired_certificates();
        lines.first()?;
        let hosts = MemberSites(self.reports.iter().map(|report| report.site.clone()).collect());
        let warning = Code::CertificateExpired.warning("the hosts have expired certificates");
        Some(warning.details(lines).help(
            if tls_files::has_expired_ca(self.file.topology, &hosts) {
                Hint::from(AFTER_THE_CA)
            } else {
                StockHint::RenewInPlace.into()
            },
        ))
    }

    /// Returns one line for each expired certificate, with the members that have it.
    fn expired_certificates(&self) -> Vec<String> {
        let mut found = BTreeMap::<_, Vec<_>>::new();
        for place in &self.places {
            let Some(facts) = place.facts() else { continue };
            let files = facts.readiness.files.iter().filter_map(|(path, state)| match state {
                FileState::Certificate(file) => Some((path, file)),
                _ => None,
            });
            for (path, file) in files {
                for own in file.all().filter(|it| Some(it.expires) < facts.readiness.time) {
                    found
                        .entry((path, &own.subject.name, own.expires))
                        .or_default()
                        .push(&place.name);
                }
            }
        }
        let lines = found.into_iter().map(|((path, subject, expires), members)| {
            format!("`{path}` of {}: `{subject}` expired at {}", listed(members), date(expires))
        });
        lines.collect()
    }
}

fn describe(write @ TlsWrite { member, path, .. }: &TlsWrite) -> String {
    format!("`{path}` of {member} {}", write.reason().map_or_default(|it| it.to_string()))
}

/// Returns the command that performs the plan, or else the ways out of its refusal.
fn hints(plan: &Plan) -> Vec<Hint> {
    if !plan.applyable {
        let refusal = plan.findings.iter().find(|finding| finding.severity > Severity::Warning);
        return refusal.map_or_default(|refusal| {
            let first =
                Hint::new(format!("`apply` cannot repair that yet: {}", refusal.message.as_str()));
            [vec![first.asks(HintTask::Defer)], refusal.help.clone()].concat()
        });
    }
    let hint = if plan.joint_restarts().is_empty() {
        Hint::new("issue new certificates").run(HintSubcommand::Apply)
    } else {
        HintPremise::Confirmed
            .say("write the file's CA and new certificates, and restart all members at once")
            .run(HintSubcommand::Apply.with([HintFlag::AllowOutage]))
    };
    vec![hint.planned()]
}
