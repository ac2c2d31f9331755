//! Certificates may have expired or changed since a plan was made, so a run asks for them again.

use super::Live;
use crate::base::finding::{Finding, Severity};
use crate::cluster::action::Action;

impl<O> Live<'_, O> {
    /// Judges a restart just before it is performed.
    pub(super) async fn check_certificates(&mut self, action: &Action) -> Result<(), Finding> {
        let (plan, live) = (self.known.plan, &self.known.seen);
        if !action.op().restarts() || !plan.needs_certificates(live) {
            return Ok(());
        }
        let seen = self.access.cluster.certificates_now(live, &plan.topology).await;
        let mut findings = plan.check_certificates(live, &seen, Some(action)).into_iter();
        findings.find(|finding| finding.severity > Severity::Warning).map_or(Ok(()), Err)
    }
}
