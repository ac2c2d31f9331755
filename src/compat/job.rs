//! The public [`Job`] of earlier releases, and the functions that take one. The engine's job has an explicit kind,
//! which the conversion infers from this type's fields.

use std::collections::BTreeMap;

use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::base::url::Urls;
use crate::cluster::action::{DataLocation, HostTask};
use crate::cluster::member::{ClusterId, Name};
use crate::cluster::observation::{LiveMember, Observation};
use crate::evidence::closed_listeners::ClosedListeners;
use crate::evidence::originals::ManagedSettings;
use crate::machines::{Machines, Script};
use crate::plan::job::{self, JobKind};
use crate::plan::{Plan, Step};
use crate::topology::MemberSpec;

/// The work on a host for one step.
#[derive(Clone, Debug)]
pub struct Job {
    /// The plan's id.
    pub plan: String,
    /// The step's number.
    pub step: usize,
    /// The member's name in the plan.
    pub member: Name,
    /// The task to perform for the member.
    pub task: HostTask,
    /// The member as the cluster lists it, or did before it was removed. `None` if the member is not listed yet, is
    /// treated as new, or was not looked up.
    pub live: Option<LiveMember>,
    /// The member's entry in the topology file. `None` if the member is being removed.
    pub entry: Option<MemberSpec>,
    /// The members that the cluster lists, each with a unique name and its peer URLs. Empty if the job was built
    /// without a member list, as by `Job::at_home`.
    pub members: Vec<(Name, Urls)>,
    /// The cluster's id. `None` if the job was built without a cluster, as by `Job::at_home`.
    pub cluster: Option<ClusterId>,
    /// In a recovery that restores data: the ids of the lost cluster and of the new one. They are equal after
    /// `--force-new-cluster`.
    pub recovery: Option<(ClusterId, ClusterId)>,
}

impl Job {
    /// The job for a step, based on the last observation of the cluster. `None`: the step uses etcd's API.
    pub fn new(plan: &Plan, step: &Step, live: &Observation) -> Option<Self> {
        job::Job::for_step(&plan.clone().into(), step, live).map(Self::released)
    }

    /// A start job for a member of the topology file, regardless of the live cluster.
    pub fn at_home(entry: &MemberSpec) -> Self {
        Self::released(job::Job::at_home(entry))
    }

    /// Returns the host and data directory that the job works on. For a move, this is the destination.
    pub fn place(&self) -> &DataLocation {
        self.task.place()
    }

    /// Whether the job treats its member as new: it has never started, or `live` is `None`. Only a new member may start
    /// without data, because an existing one would have forgotten its votes.
    pub fn is_new(&self) -> bool {
        self.for_engine().is_new()
    }

    /// The settings of etcd that follow from the topology file and the member list.
    pub fn settings(&self) -> BTreeMap<String, String> {
        self.for_engine().settings()
    }

    /// Converts to the engine's job, inferring its kind from `recovery` and `members`.
    pub(super) fn for_engine(&self) -> job::Job {
        let Self { plan, step, member, task, live, entry, members, cluster, recovery } =
            self.clone();
        let kind = match recovery {
            Some((lost, new)) if lost == new => JobKind::InPlace(lost),
            Some((lost, new)) => JobKind::Restore { lost, new },
            None if matches!(&*members, [(only, _)] if *only == member) => JobKind::Bootstrap,
            None => JobKind::Change,
        };

        let (plan, step) = (Some(plan), Some(step));
        job::Job {
            plan,
            step,
            member,
            task,
            kind,
            live,
            entry,
            closes: ClosedListeners::default(),
            managed: ManagedSettings::default(),
            members,
            cluster,
            is_in_outage: recovery.is_some(),
            version_limit: None,
        }
    }

    /// Converts the engine's job to the public type.
    fn released(job: job::Job) -> Self {
        let job::Job { plan, step, member, task, kind, live, entry, members, cluster, .. } = job;
        let (plan, step) = (plan.unwrap_or_default(), step.unwrap_or_default());
        let recovery = kind.replaced_cluster();
        Self { plan, step, member, task, live, entry, members, cluster, recovery }
    }
}

impl Machines {
    /// The script that the operator must run for this job. `None`: [`perform`](Self::perform) does the job.
    pub fn by_hand(&self, job: &Job) -> Option<Script> {
        self.script_for_operator(&job.for_engine())
    }

    /// Performs a job, and passes each line of its output to `say`. It is safe to repeat.
    ///
    /// After an error with `Severity::NotYet`, the job may have taken effect or may still do so. Any other
    /// error is final: a retry will not help.
    pub async fn perform(
        &self,
        job: &Job,
        say: &mut (dyn FnMut(Text) + Send),
    ) -> Result<(), Finding> {
        self.do_job(&job.for_engine(), say).await
    }
}
