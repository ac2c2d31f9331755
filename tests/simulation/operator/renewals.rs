//! A renewal restarts nobody, and one that only time has made due is no part of a merge.

use std::time::Duration;

use etcdplan::internal::Plan;

use crate::laws::{Law, members};
use crate::operator::Life;
use crate::story::{Flags, Switch};
use crate::world::certificates::{DAY, Side, date};

impl Life {
    /// Judges the plans of the day before the first certificate expires. Today's plan is `without_steps`.
    pub(super) fn check_renewals(&mut self, without_steps: &Plan) {
        if !self.world.is_healthy() || without_steps.needs_run() {
            return;
        }
        let files = members(&self.world).flat_map(|(_, host)| host.tls.iter().chain([&host.admin]));
        let Some(first) = files.filter_map(|it| Some(it.certificate.as_ref()?.expires)).min()
        else {
            return;
        };
        // No certificate helps once its CA has expired.
        if Side::BOTH
            .into_iter()
            .any(|side| self.file.tls.of(side).issuer().expires() < first + DAY.as_secs())
        {
            return;
        }
        let mut later = self.clone();
        later.world.now += Duration::from_secs(first.saturating_sub(date(self.world.now + DAY)));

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
