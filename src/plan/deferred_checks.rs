//! The checks that `apply` runs before its first step, and that were not run for the plan.

use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::model::cluster::op::Op;
use crate::model::topology::DriverKind;
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;

const HOOKS: &str = "the hooks";

/// Builds the warning that only `apply` checks `what`, such as "the CA's key".
pub(crate) fn deferred_check(what: &str) -> Finding {
    let warning = Code::CheckSkipped.warning(format!("not checked until `apply`: {what}"));
    Finding { deferred: Some(what.into()), ..warning }
}

impl Plan {
    /// Names what is not checked until `apply`, each thing once.
    pub(crate) fn deferred_checks(&self) -> Vec<String> {
        if self.is_checked_by_apply || !self.applyable {
            return Vec::new();
        }

        let is_unchecked = self.changes_anything() && !self.has_checked_hosts();
        let needs_root = self.steps.iter().any(|step| self.needs_root(step));
        let checks = [
            (is_unchecked && self.topology.driver.kind != DriverKind::Manual, "the hosts"),
            (is_unchecked && self.has_hooks(), HOOKS),
            (needs_root && self.topology.connect.user.is_some(), "the user's `root` role"),
        ];
        let own = checks.into_iter().filter(|(is_deferred, _)| *is_deferred);
        let mut names: Vec<_> = own.map(|(_, name)| name.to_owned()).collect();

        for finding in &self.findings {
            let Some(what) = finding.deferred.as_ref().map(Text::as_str) else { continue };
            let details: Vec<_> = finding.details.iter().map(Text::as_str).collect();
            let name = if details.is_empty() {
                what.to_owned()
            } else {
                format!("{what} ({})", details.join("; "))
            };
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }

    /// Returns the warnings for a plan that was made from a recording. With recorded hosts, nothing else tells it from
    /// a plan whose hosts and hooks were tried.
    pub(crate) fn checks_that_a_recording_lacks(&self) -> Vec<Finding> {
        if !self.applyable || !self.changes_anything() || !self.has_checked_hosts() {
            return Vec::new();
        }

        let hosts = deferred_check("the hosts' current state");
        [hosts].into_iter().chain(self.has_hooks().then(|| deferred_check(HOOKS))).collect()
    }

    /// Whether the plan has a step, writes a certificate, deletes a key or starts an API server.
    pub(crate) fn changes_anything(&self) -> bool {
        !self.steps.is_empty()
            || self.changes_tls_files()
            || !self.key_deletions().is_empty()
            || !self.requires.start_api_servers.is_empty()
    }

    /// Whether the driver's check of the hosts, which includes the hooks, is part of the plan.
    fn has_checked_hosts(&self) -> bool {
        // A driver that reads no facts leaves only this warning, about what its check cannot cover.
        let has_limited_check = !self.topology.driver.capabilities().probes_hosts
            && self.findings.iter().any(|finding| finding.is(Code::HostNotChecked));
        // A new or restored cluster is always checked, although its plan may not keep the facts.
        let is_always_checked =
            self.purpose() == PlanPurpose::Bootstrap || self.has_step(Op::replaces_cluster);
        self.sites().is_some() || has_limited_check || is_always_checked
    }

    fn has_hooks(&self) -> bool {
        self.hooks().programs().next().is_some()
    }
}
