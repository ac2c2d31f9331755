//! What the journal, the cluster and the hosts show of an apply that has not finished.

use crate::base::text::Text;
use crate::cluster::action::Action;
use crate::cluster::member::{ClusterId, Health, Name, Role};
use crate::cluster::observation::{LastApply, LiveMember, Observation};
use crate::cluster::op::Op;
use crate::evidence::hosts::{DataState, HostReport, Site, Sites};
use crate::evidence::intent::Intent;
use crate::plan::Step;
use crate::plan::diff::pair::fits;
use crate::plan::document::Document;
use crate::plan::purpose::Purpose;
use crate::topology::Topology;

/// A plan's last run, from its journal on this machine.
pub(crate) struct Run {
    pub plan: Document,
    /// How it ended and where, for people.
    pub summary: Vec<Text>,
    pub end: End,
    /// How many steps were begun.
    pub begun: usize,
    /// When its journal ends, in seconds since 1970.
    pub ended_at: Option<i64>,
    /// The command that continues it. `None`: its topology file has changed.
    pub command: Option<String>,
    /// Who ran the plan each time.
    pub by: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Running,
    Killed,
    /// By Ctrl-C or `--until`.
    Stopped,
    Failed,
    /// Its steps are done, or its plan is stale.
    Done,
}

#[derive(Default)]
pub(crate) struct Traces<'a> {
    pub file: Option<&'a Topology>,
    /// `None`: no member answers.
    pub live: Option<&'a Observation>,
    /// Empty if the hosts were not read.
    pub sites: Sites,
    pub run: Option<Run>,
    pub intent: Option<Intent>,
    /// Who holds the cluster's lock, if that was read.
    pub holder: Option<String>,
}

impl Run {
    pub(super) fn actions(&self) -> impl Iterator<Item = &Action> {
        self.plan.steps.iter().take(self.begun).map(|step| &step.action)
    }

    fn finished_steps(&self) -> impl Iterator<Item = &Step> {
        self.plan
            .steps
            .iter()
            .take(self.begun.saturating_sub(usize::from(self.end != End::Stopped)))
    }

    /// Whether a later plan starts the data that this run has restored.
    pub(crate) fn is_started_by(&self, plan: &Document) -> bool {
        self.plan.has_step(Op::replaces_cluster)
            && plan.base.cluster_id == self.plan.goal().id
            && plan.is_recovery()
            && !plan.has_step(Op::replaces_cluster)
    }

    /// Whether it stops the whole cluster.
    pub(super) fn ends_cluster(&self) -> bool {
        self.plan.has_step(Op::replaces_cluster) || self.plan.purpose() == Purpose::Destroy
    }

    /// Whether the restored cluster may have accepted writes, or the old data was rewritten in place.
    pub(crate) fn is_past_return(&self) -> bool {
        let is_final = |op: Op<'_>| op.starts() || matches!(op, Op::ForceNewCluster { .. });
        self.ends_cluster() && self.actions().any(|it| is_final(it.op()))
    }
}

impl<'a> Traces<'a> {
    pub(crate) fn record(&self) -> Option<&'a LastApply> {
        self.live?.last_apply.as_ref().filter(|last| !last.finished)
    }

    /// The cluster when the plan was made.
    pub(super) fn base(&self) -> Option<&Observation> {
        self.run.as_ref().map(|run| &run.plan.base).or(self.intent.as_ref().map(|it| &it.base))
    }

    /// The cluster, if it has a quorum.
    pub(super) fn serving(&self) -> Option<&'a Observation> {
        self.live.filter(|live| live.standing().has_quorum())
    }

    /// Whether a run is unfinished, and nobody has finished or undone its work since, perhaps from another machine.
    pub(crate) fn is_current(&self, run: &Run) -> bool {
        let plan = &run.plan;
        let is_own = |id: ClusterId| id == plan.base.cluster_id || id == plan.goal().id;
        let mut owners = self.sites.0.iter().filter_map(Site::owner).peekable();
        let has_own_data = owners.peek().is_none() || owners.any(|it| is_own(it.cluster));
        let named = self.live.map(|it| it.cluster_id).or(self.file.and_then(|it| it.cluster.id));
        let last = self.live.and_then(|live| live.last_apply.as_ref());
        if !has_own_data || !named.is_none_or(is_own) {
            return false;
        } else if let Some(own) = last.filter(|last| last.plan_id.as_str() == plan.plan_id) {
            return !own.finished;
        }
        let is_old = |live: &Observation| plan.observed(live).id == plan.base.cluster_id;
        let mut done = run.plan.steps.iter().take(run.begun.saturating_sub(1));
        let is_undone = done.any(|step| {
            let member =
                self.live.filter(|it| is_old(it)).and_then(|it| it.member(step.member_id?));
            run.ends_cluster() && member.is_some_and(|it| it.endpoint.is_some())
        });
        match (run.end, self.serving()) {
            (End::Running, _) => true,
            _ if run.end == End::Done || is_undone => false,
            (_, None) => last.is_none() || plan.is_recovery() || run.ends_cluster(),
            // Any other plan is recorded in the cluster before its first action with a quorum.
            (_, Some(_)) if !run.ends_cluster() => false,
            (_, Some(live)) if is_old(live) => {
                let left_down = |it: &Action| self.down().any(|own| self.name(own) == it.member);
                let may_be_parked = self.sites.0.is_empty()
                    && run.begun <= 1
                    && plan.paused_api_servers().next().is_some();
                live.apply_since(&plan.base, &plan.plan_id).is_none()
                    && (run.actions().any(left_down) || may_be_parked || !self.parked().is_empty())
            }
            (_, Some(live)) => live.members.len() == 1 && plan.goal().members.len() > 1,
        }
    }

    /// Drops the journal of a restore that was backed out of: a member that it stopped has its old data back, or has run
    /// on that data since. The hosts were read after the time `asked_at`.
    pub(crate) fn unless_undone(mut self, hosts: &[HostReport], asked_at: Option<i64>) -> Self {
        /// Both times are rounded.
        const SLACK: i64 = 3;
        self.run.take_if(|run| {
            let age = asked_at.zip(run.ended_at).map(|(now, then)| now - then);
            let is_undone = |step: &Step| {
                let host =
                    hosts.iter().find(|it| it.site.entry.as_ref() == Some(&step.action.member))?;
                host.site.owner().filter(|it| it.cluster == run.plan.base.cluster_id)?;
                match step.op() {
                    Op::PutAside { .. } => Some(true),
                    Op::Stop { .. } => {
                        Some(host.last_start.as_ref()?.idle_seconds?.cast_signed() + SLACK < age?)
                    }
                    _ => None,
                }
            };
            run.ends_cluster()
                && run.end != End::Running
                && !run.is_past_return()
                && run.finished_steps().any(|step| is_undone(step) == Some(true))
        });
        self
    }

    /// The hosts whose API server a restore has stopped.
    pub(super) fn parked(&self) -> Vec<String> {
        let all = self.sites.api_servers().into_iter();
        all.filter(|(_, it)| it.is_stopped).map(|(host, _)| format!("`{host}`")).collect()
    }

    /// The id of the cluster that a restore replaces.
    pub(super) fn old_cluster(&self) -> Option<ClusterId> {
        let planned = self.run.as_ref().map(|run| run.plan.base.cluster_id);
        planned.or(self.file.and_then(|file| file.cluster.id)).or_else(|| {
            let facts = self.sites.0.iter().filter_map(|site| site.facts().ok());
            let [only] = facts.map(|it| &it.data.aside[..]).find(|it| !it.is_empty())? else {
                return None;
            };
            only.rsplit_once('.')?.1.parse().ok()
        })
    }

    /// The hosts on which that cluster's data is renamed, and no member has run since.
    pub(super) fn renamed(&self) -> impl Iterator<Item = &Site> {
        let old = self.old_cluster();
        self.sites.0.iter().filter(move |site| {
            let (Ok(facts), Some(old)) = (site.facts(), old) else { return false };
            let is_unused = facts.data.first_entry.is_none()
                && site.owner().is_some_and(|it| it.cluster != old)
                && site
                    .history()
                    .is_none_or(|it| it.members.iter().all(|it| it.client_urls.is_empty()));
            facts.data.aside.contains(&format!("member.{old}"))
                && facts.process.is_none()
                && (facts.data.state == DataState::Empty || is_unused)
        })
    }

    pub(super) fn has_old_data(&self, site: &Site) -> bool {
        site.data().is_some() || self.renamed().any(|it| it == site)
    }

    /// Whether the restored cluster may have started.
    pub(super) fn has_new_cluster(&self) -> bool {
        let used = self.sites.0.iter().filter(|site| self.renamed().all(|it| it != *site));
        let mut ids = used
            .filter_map(|it| Some(it.owner()?.cluster))
            .chain(self.live.map(|it| it.cluster_id));
        self.run.iter().any(Run::is_past_return)
            || self.old_cluster().is_some_and(|old| ids.any(|id| id != old))
    }

    /// Whether the restored cluster has a second voter.
    pub(super) fn has_grown(&self) -> bool {
        let new =
            self.sites.0.iter().filter(|it| it.owner().map(|it| it.cluster) != self.old_cluster());
        self.actions().iter().any(|it| it.op() == Op::Promote)
            || new
                .filter_map(Site::history)
                .any(|it| it.members.iter().filter(|it| it.role == Role::Voter).count() > 1)
    }

    /// Whether the apply stops the whole cluster. Without its journal, only the hosts show that.
    pub(crate) fn is_restore(&self) -> bool {
        let is_midway = match self.serving() {
            Some(live) => {
                self.has_new_cluster() && (live.members.len() == 1 || self.record().is_some())
            }
            None => !self.has_grown(),
        };
        let on_hosts = !self.parked().is_empty() || (is_midway && self.renamed().next().is_some());
        self.run.as_ref().map_or(on_hosts && self.intent.is_none(), Run::ends_cluster)
    }

    pub(super) fn down(&self) -> impl Iterator<Item = &'a LiveMember> {
        let members = self.live.into_iter().flat_map(|live| &live.members);
        members.filter(|it| !it.health.may_run() || it.health == Health::Unknown)
    }

    /// A member that has never started has a name only in the file.
    pub(super) fn name(&self, member: &LiveMember) -> Name {
        let file = self.run.as_ref().map(|run| &run.plan.topology).or(self.file);
        let entry = file.and_then(|file| file.members.iter().find(|it| fits(it, member)));
        entry.map_or_else(|| member.to_string().into(), |entry| entry.name.clone())
    }

    /// The steps that were begun, or without a journal those that may have been.
    pub(super) fn actions(&self) -> Vec<&Action> {
        let recorded = || self.intent.iter().flat_map(|it| &it.steps).collect();
        self.run.as_ref().map_or_else(recorded, |run| run.actions().collect())
    }

    /// Whether the apply accounts for this member being down or absent.
    pub(super) fn explains(&self, name: &Name) -> bool {
        let is_voter = self
            .live
            .iter()
            .flat_map(|it| &it.members)
            .any(|it| it.role == Role::Voter && self.name(it) == *name);
        let mut own = self.actions().into_iter().filter(|it| it.member == *name).map(Action::op);
        match &self.run {
            _ if self.is_restore() => {
                let has_data = self.sites.of_entry(name).is_none_or(|site| self.has_old_data(site));
                !is_voter || self.serving().is_none() || (has_data && !self.has_new_cluster())
            }
            Some(run) if run.plan.is_recovery() => run.plan.steps_of(name).next().is_some(),
            Some(run) => {
                let current = run.plan.steps.iter().skip(run.begun.saturating_sub(1)).take(2);
                let is_between = current.filter(|it| it.action.member == *name).count() == 2;
                let is_cut_short = run.end != End::Stopped
                    && run.actions().last().is_some_and(|it| it.member == *name);
                own.any(|op| !op.is_upkeep())
                    && (is_between || is_cut_short || (!is_voter && self.live.is_some()))
            }
            None => own.any(|op| !is_voter || matches!(op, Op::MoveData { .. })),
        }
    }
}
