//! What a change leaves on hosts beyond what the file describes. It is named, and never cleaned up: leftover data may
//! be the last copy of something.

use std::collections::BTreeSet;

use crate::base::text::{Text, listed};
use crate::model::cluster::action::Action;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::{DataState, HostFacts, HostSection, ManifestState, Supervisor};
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::key_pairs;
use crate::plan::{Plan, Step};

/// The work of a run on its hosts.
pub(crate) struct FinishedWork<'a> {
    pub plan: &'a Plan,
    /// The actions that are done, including those that undid a failed join.
    pub done: &'a [&'a Action],
    pub live: &'a Observation,
    /// What the `ssh` driver found before the run.
    pub hosts: Option<&'a HostSection>,
    /// The host and the path of each key that the run has deleted.
    pub deleted_keys: &'a BTreeSet<(String, String)>,
}

impl FinishedWork<'_> {
    /// Returns a line for each host that a member has left. `data_directory` is the one that
    /// the driver knows for a job.
    pub(crate) fn leftovers(&self, data_directory: impl Fn(&Job) -> Option<String>) -> Vec<Text> {
        if self.plan.purpose() != PlanPurpose::Change {
            return Vec::new();
        }

        let mut lines = Vec::new();
        for action in self.done {
            let skipped = skipped_stop(self.plan, action);
            let is_stopped = skipped.is_none();
            let Some(job) = skipped.or_else(|| Job::for_action(self.plan, action, self.live))
            else {
                continue;
            };
            let facts = self.hosts.and_then(|hosts| job.site(&hosts.sites)?.facts().ok());
            if self.has_left(&job) {
                let data = self.data(&job, facts, data_directory(&job));
                let parts: Vec<_> = data
                    .into_iter()
                    .chain(facts.into_iter().flat_map(|it| installation(it, is_stopped)))
                    .chain(self.keys(&job.place().host, facts))
                    .collect();
                if !parts.is_empty() {
                    lines.push(format!("Left on `{}`: {}.", job.place().host, listed(parts)));
                }
            }
        }
        lines.into_iter().map(Text::from).collect()
    }

    /// Whether a job has stopped a member at a place where the cluster no longer lists any.
    fn has_left(&self, job: &Job) -> bool {
        if !matches!(job.op(), Op::Stop { .. }) {
            return false;
        }
        let old = job.live.as_ref().and_then(|live| self.plan.member(live.id));
        let urls = old.map(|old| &old.peer_urls).or(job.entry.as_ref().map(|it| &it.peer_urls));
        let is_listed = self.live.members.iter().any(|member| Some(&member.peer_urls) == urls);
        // A plan that only pauses has yet to start a member there.
        let is_reused = old.is_some()
            && self
                .plan
                .steps
                .iter()
                .any(|step| matches!(step.op(), Op::Start { at } if at == job.place()));
        !is_listed && !is_reused
    }

    /// Names the private keys that stay after their member has left. Their certificates are valid until they expire.
    fn keys(&self, host: &str, facts: Option<&HostFacts>) -> Option<String> {
        self.plan.topology.tls.as_ref()?;
        let Some(facts) = facts else { return Some("its private keys".to_owned()) };
        let pairs = key_pairs(&facts.settings_in_use()?, &facts.supervisor);
        let stays = |key: &String| !self.deleted_keys.contains(&(host.to_owned(), key.clone()));
        let keys = pairs.into_iter().map(|(_, key)| key).filter(stays);
        let paths: BTreeSet<_> = keys.map(|key| format!("`{key}`")).collect();
        (!paths.is_empty()).then(|| format!("its private keys in {}", listed(paths)))
    }

    /// Describes the data of a stopped member. The steps that wipe or move it say themselves what they keep.
    fn data(
        &self,
        job: &Job,
        facts: Option<&HostFacts>,
        directory: Option<String>,
    ) -> Option<String> {
        let takes_data = |op: &Op| match op {
            Op::Wipe { at } | Op::PutAside { at, .. } | Op::MoveData { from: at, .. } => {
                at == job.place()
            }
            _ => false,
        };
        if self.done.iter().any(|action| takes_data(action.op())) {
            return None;
        }

        let is_certain = facts.map_or(!job.is_new() && !job.targets_dead_member(), |facts| {
            facts.data.state != DataState::Empty
        });
        let data = format!("{} data of {}", if is_certain { "the" } else { "any" }, job.member);
        let wal = facts.and_then(|facts| facts.data.wal_dir.clone());
        let directories: Vec<_> =
            directory.into_iter().chain(wal).map(|it| format!("`{it}`")).collect();
        Some(if directories.is_empty() {
            data
        } else {
            format!("{data} in {}", listed(directories))
        })
    }
}

/// Whether a step removes this member.
pub(super) fn is_removed(plan: &Plan, member: &LiveMember) -> bool {
    plan.steps.iter().any(|step| *step.op() == Op::Remove && step.member_id == Some(member.id))
}

/// Returns the stop that a removal does without, because its member is down already.
pub(super) fn skipped_stop(plan: &Plan, action: &Action) -> Option<Job> {
    let step = plan.steps.iter().find(|step| step.action == *action && step.op() == &Op::Remove)?;
    let is_stop = |it: &Step| it.member_id == step.member_id && matches!(it.op(), Op::Stop { .. });
    if plan.steps.iter().any(is_stop) {
        return None;
    }

    let at = &plan.topology.place_of(plan.member(step.member_id?)?);
    let skipped = Step { action: Op::Stop { at: at.clone() }.on(&action.member), ..step.clone() };
    Job::for_step(plan, &skipped, &plan.base)
}

/// Describes the settings and the supervisor of a member that has left. `is_stopped` says whether a step has stopped
/// it.
fn installation(facts: &HostFacts, is_stopped: bool) -> Vec<String> {
    let settings = settings_file(facts).map(|file| format!("its settings in `{file}`"));
    let supervisor = match &facts.supervisor {
        _ if !facts.supervisor.owns_data() => None,
        supervisor if !is_stopped => {
            supervisor.name().map(|name| format!("`{name}`, which this plan has not disabled"))
        }
        Supervisor::Unit(unit) => Some(format!(
            "the {} unit `{}`",
            if unit.is_quadlet { "masked" } else { "disabled" },
            unit.name
        )),
        Supervisor::Kubelet(kubelet) => {
            return vec![format!("its manifest as `{}`", ManifestState::parked(&kubelet.manifest))];
        }
        Supervisor::Engine(container) => {
            Some(format!("the stopped container `{}`", container.name))
        }
        Supervisor::Unknown => None,
    };
    settings.into_iter().chain(supervisor).collect()
}

fn settings_file(facts: &HostFacts) -> Option<&str> {
    let file = &facts.stored.as_ref()?.place_of(&SettingName::ADVERTISE_CLIENT_URLS, None).file;
    file.starts_with('/').then_some(file)
}
