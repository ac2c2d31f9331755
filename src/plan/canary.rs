//! Which members of a plan are canaries, and which actions wait for them. `apply/session/canaries.rs` does the waiting.
//!
//! A new binary or setting may crash etcd seconds after it first serves. Without a wait, a rolling change would reach a
//! majority in that time.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::base::version::Version;
use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::op::Op;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::closed_listeners::ClosedListeners;
use crate::model::evidence::given_settings::settings_of;
use crate::model::evidence::hosts::MemberDrift;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step};

/// The default of `policy.minHealthyTime`, as in Nomad.
const DEFAULT_MIN_HEALTHY_TIME: Duration = Duration::from_secs(10);

/// A change that takes effect when a member starts, and that a canary must try first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum StartChange {
    /// The member starts for the first time, or on a new host after a move.
    Location,
    /// The member restarts in place, and picks up any changes made on its host.
    Restart,
    Version(Version),
    PeerUrls,
    ClientUrls,
    Setting(SettingName, String),
    /// A setting was edited on the member's host since the member last started.
    HostEdit(String),
}

impl Plan {
    /// How long a canary must stay healthy.
    pub(crate) fn min_healthy_time(&self) -> Duration {
        self.min_healthy_time.map_or(DEFAULT_MIN_HEALTHY_TIME, |span| span.0)
    }

    /// Returns the canaries' start steps: the first start that brings each distinct change. Empty if the plan does not
    /// wait for canaries.
    pub(crate) fn canaries(&self) -> Vec<&Step> {
        self.canaries_without(&BTreeSet::new())
    }

    /// Returns the canaries of a run that has `skipped` the restarts of these members.
    pub(crate) fn canaries_without(&self, skipped: &BTreeSet<Name>) -> Vec<&Step> {
        let really_starts =
            |step: &&Step| step.op().starts() && !skipped.contains(&step.action.member);
        let starts: Vec<_> = self.steps.iter().filter(really_starts).collect();
        let mut rolling = self.rolling_starts().filter(really_starts);
        if !rolling.any(|step| step.op().restarts() || starts.len() > 1) {
            return Vec::new();
        }

        let mut canaries = Vec::new();
        let mut tried = Vec::<BTreeSet<StartChange>>::new();
        for start in starts {
            let changes = self.changes_by(start);
            if !tried.iter().any(|earlier| earlier.is_superset(&changes)) {
                tried.push(changes);
                canaries.push(start);
            }
        }
        canaries
    }

    /// The starts that may wait for a canary. Bootstraps, recoveries and repairs have none.
    pub(crate) fn rolling_starts(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().filter(|step| {
            self.purpose() == PlanPurpose::Change && step.op().starts() && !self.is_repair(step)
        })
    }

    /// Whether a step is for a member that had failed when the plan was made, or for the replacement of an unhealthy
    /// member. A lagging or unstarted member has not failed.
    pub(crate) fn is_repair(&self, step: &Step) -> bool {
        if let Some(member) = step.member_id.and_then(|id| self.member(id)) {
            return !matches!(member.health, Health::Healthy | Health::Unstarted | Health::Behind);
        }

        // A replacement may have a new name, so the first joins count as the repairs.
        let failed_members = self.steps.iter().filter(|other| {
            let removed = other.member_id.and_then(|id| self.base.member(id));
            other.op() == &Op::Remove && removed.is_some_and(|old| old.health != Health::Healthy)
        });
        let joins = self.steps.iter().filter(|other| matches!(other.op(), Op::AddLearner { .. }));
        joins.take(failed_members.count()).any(|join| join.action.member == step.action.member)
    }

    /// Returns everything that is new for a member after this start.
    fn changes_by(&self, start: &Step) -> BTreeSet<StartChange> {
        let mut changes = BTreeSet::new();
        let Some(entry) = self.topology.member(&start.action.member) else { return changes };

        let before = start.member_id.and_then(|id| self.base.member(id));

        let moves = self.moves(&entry.name);
        match before {
            Some(before) if !moves && before.health != Health::Unstarted => {
                changes.insert(StartChange::Restart);
                if before.peer_urls != entry.peer_urls {
                    changes.insert(StartChange::PeerUrls);
                }
                if before.client_urls != entry.client_urls {
                    changes.insert(StartChange::ClientUrls);
                }
            }
            _ => _ = changes.insert(StartChange::Location),
        }

        if let Some(version) = self.topology.cluster.version
            && before.and_then(|before| before.version) != Some(version)
        {
            changes.insert(StartChange::Version(version));
        }

        // Listeners and certificate paths differ between members, although the change is the same.
        let generalize = |text: &str| {
            text.replace(entry.peer_urls.first_host(), "HOST").replace(&*entry.name, "NAME")
        };

        if let Some(site) = start.member_id.and_then(|id| self.sites()?.of_member(id))
            && let Ok(facts) = site.facts()
        {
            let edits = MemberDrift::between(entry, &ClosedListeners::default(), facts).pending;
            changes.extend(edits.iter().map(|edit| StartChange::HostEdit(generalize(edit))));
        }

        // Without a record, any setting of the file may be new.
        let settings = if self.settings_base().is_none() && start.op().applies_settings() {
            settings_of(entry)
        } else {
            self.changed_settings(start).into_iter().map(|change| (change.key, change.to)).collect()
        };
        for (key, value) in settings {
            changes.insert(StartChange::Setting(key, generalize(&value)));
        }

        changes
    }
}
