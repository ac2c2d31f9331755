//! A renewal restarts nobody, and one that only time has made due is no part of a merge.

use etcdplan::internal::Plan;

use crate::laws::{Law, members};
use crate::operator::Life;
use crate::story::{Flags, Switch};
use crate::world::certificates::DAY;

impl Life {
    /// Judges the plans of the day before the first certificate expires. Today's plan is `without_steps`.
    pub(super) fn check_renewals(&mut self, without_steps: &Plan) {
        if !self.world.is_healthy() || without_steps.needs_run() {
            return;
        }
        let files = members(&self.world).flat_map(|(_, host)| &host.tls);
        let first = files.filter_map(|it| Some(it.certificate.as_ref()?.expires_at)).min();
        let mut later = self.clone();
        later.world.now = later.world.now.max(first.unwrap_or_default().saturating_sub(DAY));

        let renews = |plan: Plan| plan.applyable && plan.needs_run() && plan.steps.is_empty();
        self.judge.require(
            later.plan_aside(&Flags::default()).is_some_and(renews),
            Law::TheFileConverges,
            "old certificates are not renewed, or only with steps",
        );
        let merge = later.plan_aside(&Flags::default().with(Switch::NoRefresh));
        let today = self.plan_aside(&Flags::default().with(Switch::NoRefresh));
        let id = |plan: Plan| plan.change_id().map(str::to_owned);
        self.judge.require(
            merge.map(id) == today.map(id),
            Law::CurrentPlan,
            "time changes the plan of a merge",
        );
    }
}
