//! The work on a host for one step, with all the inputs that it needs.

use std::collections::BTreeMap;

use prost::encoding::encode_varint;

use crate::base::url::Urls;
use crate::base::version::Version;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{ClusterId, Health, Name};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::{DataLocation, Op};
use crate::model::evidence::closed_listeners::ClosedListeners;
use crate::model::evidence::hosts::{SettingChange, WalOwner, variables};
use crate::model::evidence::originals::{ManagedSettings, StartOriginals};
use crate::model::evidence::restored_data::RestoreMarker;
use crate::model::topology::{MemberSpec, SettingsPolicy, Topology};
use crate::plan::host_names::with_addresses;
use crate::plan::purpose::PlanPurpose;
use crate::plan::requirements::NewCluster;
use crate::plan::{Plan, Step};

/// The work on a host for one step.
#[derive(Clone, Debug)]
pub struct Job {
    /// The plan's id. `None`: the job belongs to no plan, as in a sandbox or a probe.
    pub plan: Option<String>,
    /// The step's number. `None`: the job belongs to no step.
    pub step: Option<usize>,
    /// The member's name in the plan.
    pub member: Name,
    /// The operation to perform on the host. The job of a reboot is a restart, because it is checked like one.
    pub op: Op,
    /// Where the job runs. For a move, this is the destination.
    pub at: DataLocation,
    /// The larger operation that the job belongs to, such as a bootstrap or a restore.
    pub kind: JobKind,
    /// The member as the cluster lists it, or did before it was removed. `None`: the member is not listed yet, is
    /// treated as new, or was not looked up.
    pub live: Option<LiveMember>,
    /// The member's entry in the topology file. `None`: the member has no entry, as when it is removed, or the job was
    /// built from only a name and a location.
    pub entry: Option<MemberSpec>,
    /// The listeners that a start closes.
    pub closes: ClosedListeners,
    /// The settings whose original values on the host a start saves or restores.
    pub managed: ManagedSettings,
    /// The members that the cluster lists, each with a unique name and its peer URLs. Empty if the job was built
    /// without a member list, as for a probe or a restore.
    pub members: Vec<(Name, Urls)>,
    /// The cluster's id. `None`: the job was built without a cluster, as by `Job::start` and `Job::at_home`. The
    /// members of a sandbox start together that way.
    pub cluster: Option<ClusterId>,
    /// Set if the member is one of the first of a new cluster, and may get the defaults of one.
    pub new_cluster: Option<NewCluster>,
    /// Whether the cluster was last seen without a quorum.
    pub is_in_outage: bool,
    /// A release of the latest minor version with which the job may start etcd. `None`: there is no such limit.
    pub version_limit: Option<Version>,
    /// What the check of the hosts allows this job to do.
    pub approval: Approval,
}

/// The part of the check of the hosts that one job needs.
#[derive(Clone, Debug, Default)]
pub struct Approval {
    /// The only changes of settings that the job may write. `None`: its host was not probed.
    pub(crate) settings: Option<Vec<SettingChange>>,
    /// The original values of settings that a start saves on its host.
    pub(crate) originals: Option<StartOriginals>,
    /// The suffix for renamed data, if it is not the usual one.
    pub(crate) aside_suffix: Option<String>,
    /// The next restart of a rolling change. Its host may be read during this one.
    pub(crate) next_restart: Option<Box<Job>>,
}

impl Approval {
    /// Returns the name and the new value of each setting that the job may write. `None` removes a setting.
    pub fn changes(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.settings.iter().flatten().map(|change| (change.key.as_str(), change.to.as_deref()))
    }
}

/// The larger operation that a job belongs to. It decides whose data the job may find, and how its member starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobKind {
    /// Any operation that no other variant covers, such as a change of members, `--destroy`, or a recovery that only
    /// starts members. A job that belongs to no step also has this kind.
    Change,
    /// The start of a new, empty cluster by its first member.
    Bootstrap,
    /// A recovery that restores old data as a cluster with a new id.
    Restore {
        /// The id of the lost cluster.
        lost: ClusterId,
        /// The id of the restored cluster.
        new: ClusterId,
    },
    /// A recovery in which the survivor drops the other members, and the cluster keeps this id.
    InPlace(ClusterId),
    /// The renaming of data that a removed member left behind, so that a new member can join at that location.
    RemovedData,
}

impl Job {
    /// The job for a step, based on the last observation of the cluster. `None`: the step uses etcd's API.
    pub fn for_step(plan: &Plan, step: &Step, live: &Observation) -> Option<Self> {
        let at = step.op().place()?.clone();
        let member = &step.action.member;
        let entry = plan.topology.member(member);

        // The replaced member may have the same peer URLs, so skip members that predate the plan.
        let joined = |live: &&LiveMember| {
            let is_there = entry.is_some_and(|entry| entry.peer_urls == live.peer_urls);
            is_there && plan.base.member(live.id).is_none()
        };
        let listed = match step.member_id {
            Some(id) => live.member(id).or_else(|| plan.member(id)),
            None => live.members.iter().find(joined),
        };

        let job = Self {
            plan: Some(plan.plan_id.clone()),
            step: Some(step.number),
            member: member.clone(),
            op: step.op().without_reboot(),
            at,
            live: listed.cloned(),
            entry: plan
                .entry_for(step)
                .map(|entry| with_token(with_addresses(entry, plan), plan, step)),
            closes: plan.closed_listeners(step),
            managed: plan.managed_settings(step),
            members: listed_members(plan, live),
            cluster: Some(live.cluster_id),
            kind: JobKind::of_step(plan, step),
            new_cluster: plan.requires().new_cluster_defaults.map(|scope| NewCluster {
                scope,
                issues_certificates: plan.provisions_new_hosts(),
            }),
            is_in_outage: !live.serves(),
            version_limit: plan.version_limit(step),
            approval: Approval::default(),
        };

        let restores = plan
            .steps
            .iter()
            .take(step.position)
            .filter(|earlier| earlier.action.member == *member);
        Some(restores.fold(job, |job, step| job.restored(step.op())))
    }

    /// The job for an action: a step of the plan, or the rollback of a member's join or move.
    pub(crate) fn for_action(plan: &Plan, action: &Action, live: &Observation) -> Option<Self> {
        if let Some(step) = plan.steps.iter().find(|step| step.action == *action) {
            return Self::for_step(plan, step, live);
        }

        if let Op::Stop { .. } = action.op() {
            let join = plan.steps_of(&action.member).find(|step| plan.is_join(step))?;
            return Self::for_step(plan, &Step { action: action.clone(), ..join.clone() }, live);
        }

        let is_move = |step: &&Step| step.op().moves_data();
        let step = plan.steps_of(&action.member).find(is_move)?;
        let job = Self::for_step(plan, step, live)?.with_op(action.op.clone());
        let on_hosts = plan.members_on_hosts();
        let before = on_hosts.member(step.member_id?)?;
        let entry = job.entry.as_ref();
        let entry = entry.map(|entry| entry.before_move(before, job.place(), &plan.topology));
        let entry = entry.map(|entry| with_addresses(entry, plan));
        Some(Self { entry, closes: ClosedListeners::default(), ..job })
    }

    /// The job that would start a member where it runs now. A hook gets the variables of this job. `step` is the one
    /// that the hook precedes or follows, if there is one.
    pub(crate) fn start_of(
        plan: &Plan,
        step: Option<&Step>,
        member: &LiveMember,
        live: &Observation,
    ) -> Self {
        let name = plan.name(member);
        let entry = plan.topology.member(&name).cloned().map(|entry| {
            let entry = with_addresses(entry, plan);
            // A member that is about to move still has its old URLs.
            let (peer_urls, client_urls) = (member.peer_urls.clone(), member.client_urls.clone());
            MemberSpec { peer_urls, client_urls, ..entry }
        });

        Self {
            plan: Some(plan.plan_id.clone()),
            step: step.map(|step| step.number),
            live: Some(member.clone()),
            entry,
            members: listed_members(plan, live),
            cluster: Some(live.cluster_id),
            ..Self::start(name, plan.topology.place_of(member))
        }
    }

    /// All jobs of a plan, each with the member list expected at its step.
    pub fn all(plan: &Plan) -> Vec<Self> {
        let steps = plan.steps.iter().zip(&plan.stages);
        let jobs = steps.filter_map(|(step, before)| {
            let members = before.members.iter();
            let members = members.map(|(name, member)| (name.clone(), member.peer_urls.clone()));
            Some(Self { members: members.collect(), ..Self::for_step(plan, step, &plan.base)? })
        });
        jobs.collect()
    }

    /// The job that creates the new cluster in a recovery.
    pub(crate) fn restore(plan: &Plan) -> Option<Self> {
        Self::all(plan).into_iter().find(|job| job.op().replaces_cluster())
    }

    /// A start job for a member of the topology file, regardless of the live cluster.
    pub fn at_home(entry: &MemberSpec) -> Self {
        Self { entry: Some(entry.clone()), ..Self::start(entry.name.clone(), entry.place()) }
    }

    /// A start job with only a name and a location.
    pub fn start(member: Name, at: DataLocation) -> Self {
        Self {
            plan: None,
            step: None,
            member,
            op: Op::Start { at: at.clone() },
            at,
            live: None,
            entry: None,
            closes: ClosedListeners::default(),
            managed: ManagedSettings::default(),
            members: Vec::new(),
            cluster: None,
            kind: JobKind::Change,
            new_cluster: None,
            is_in_outage: false,
            version_limit: None,
            approval: Approval::default(),
        }
    }

    /// Returns this job with the new member and cluster ids if `op` is a restore. Those ids cannot be queried before
    /// the member starts.
    fn restored(self, op: &Op) -> Self {
        if let Op::Restore { cluster, new_member, peer_urls, .. }
        | Op::ForceNewCluster { cluster, survivor: new_member, peer_urls, .. } = op
            && self.cluster != Some(*cluster)
        {
            let (id, name, peer_urls) = (new_member, self.member.clone(), peer_urls.clone());
            let live = LiveMember { id: *id, name: Some(name), peer_urls, ..LiveMember::default() };
            return Self { cluster: Some(*cluster), live: Some(live), members: Vec::new(), ..self };
        }
        self
    }

    pub(crate) const fn op(&self) -> &Op {
        &self.op
    }

    /// Where the job runs. For a move, this is the destination.
    pub const fn place(&self) -> &DataLocation {
        &self.at
    }

    /// Returns the job that performs another operation for the same member, where that operation runs.
    #[must_use]
    pub fn with_op(&self, op: Op) -> Self {
        Self { at: op.place().unwrap_or(&self.at).clone(), op, ..self.clone() }
    }

    /// The member's location before the job. For a move, this is the source.
    pub(crate) fn origin(&self) -> &DataLocation {
        if let Op::MoveData { from, .. } = self.op() { from } else { self.place() }
    }

    /// Returns the only changes that the job may write, or `None` if it gets the file's settings unchecked, or writes
    /// none.
    pub(crate) fn approved_settings(&self, topology: &Topology) -> Option<&[SettingChange]> {
        let may_write = topology.host.settings == SettingsPolicy::Write;
        self.approval.settings.as_deref().filter(|_| may_write)
    }

    /// Whether the member has never run. Only a new member may start without data: an existing one would have
    /// forgotten its votes.
    pub fn is_new(&self) -> bool {
        self.live.as_ref().is_none_or(|live| live.name.is_none())
    }

    /// Whether the member is new, and does not merely take the place of its former self in a recovered cluster.
    pub(crate) fn joins_as_new(&self) -> bool {
        self.is_new() && !self.replaces_cluster()
    }

    /// Whether the job's member is the first one of a bootstrap: it has never run, and there is no cluster to join.
    pub(crate) fn begins_a_cluster(&self) -> bool {
        self.is_new() && self.kind == JobKind::Bootstrap
    }

    /// Whether the job's member is the first one of a restored cluster. The host may never have had a member.
    pub(crate) fn is_restored(&self) -> bool {
        !self.is_new() && matches!(self.kind, JobKind::Restore { .. })
    }

    /// Whether the job's member is new, or is the first member of a restored cluster. Either way, its host may have no
    /// settings for it yet.
    pub(crate) fn arrives(&self) -> bool {
        self.is_new() || self.is_restored()
    }

    /// Whether the job is part of a recovery that replaces the cluster.
    pub(crate) const fn replaces_cluster(&self) -> bool {
        self.kind.replaced_cluster().is_some()
    }

    /// The marker that the job leaves in the restored data. Returns `None` if it is not a restore.
    pub fn restore_marker(&self) -> Option<RestoreMarker> {
        let Op::Restore { token, from, raise_revisions, .. } = self.op() else { return None };
        let replaces = self.kind.replaced_cluster().and_then(|(old, _)| old.known());
        Some(RestoreMarker {
            from: from.clone(),
            token: token.to_owned(),
            raise_revisions: *raise_revisions,
            replaces,
        })
    }

    /// How messages name the job's member.
    pub(crate) fn subject(&self) -> String {
        let member = &self.member;
        if self.kind == JobKind::RemovedData {
            return format!("the removed member {member}");
        }
        member.to_string()
    }

    /// Whether the job's member was observed to be dead. It may have been removed from the cluster since.
    pub(crate) fn targets_dead_member(&self) -> bool {
        self.live.as_ref().is_some_and(|live| live.health == Health::Dead)
    }

    /// Whether the job's member was observed to serve clients, so that the job does not repair it.
    pub(crate) fn targets_serving_member(&self) -> bool {
        self.live.as_ref().is_some_and(|live| live.health.serves())
    }

    /// Whether an etcd that is slow to stop is killed early. One that serves needs time to close its clients' watches.
    /// In an outage or on a dead member, waiting only delays the repair.
    pub(crate) fn kills_early(&self) -> bool {
        self.is_in_outage || self.targets_dead_member()
    }

    /// Whether the job starts or restarts etcd.
    pub(crate) fn starts(&self) -> bool {
        self.op().starts()
    }

    /// If this job takes data away from a location, returns the job that first stops the member there.
    pub(crate) fn stop_before(&self) -> Option<Self> {
        Some(self.stop_at(self.op.takes_data_from()?))
    }

    /// The job that stops the same member at a location.
    pub(crate) fn stop_at(&self, at: &DataLocation) -> Self {
        self.with_op(Op::Stop { at: at.clone() })
    }

    /// The job that starts the same member where this job runs.
    pub(crate) fn start_there(&self) -> Self {
        self.with_op(Op::Start { at: self.place().clone() })
    }

    /// The job that restarts the same member where this job runs.
    pub(crate) fn restart(&self) -> Self {
        self.with_op(Op::Restart { at: self.place().clone(), version: None })
    }

    /// Returns the job that renames the data of `owner` before this job's new member starts in its place. Returns
    /// `None` unless `live` shows that `owner` was removed from the cluster.
    pub(crate) fn put_aside_removed(&self, owner: WalOwner, live: &Observation) -> Option<Self> {
        // Only a quorum knows all members.
        let is_removed = live.standing().has_quorum() && live.member(owner.member).is_none();
        if !is_removed {
            return None;
        }
        self.put_aside_before_join(owner)
    }

    /// Like `put_aside_removed`, for an `owner` that is already known not to be a member. Data of another cluster is
    /// never renamed.
    pub(crate) fn put_aside_before_join(&self, owner: WalOwner) -> Option<Self> {
        let joins = self.starts() && self.is_new() && !self.replaces_cluster();
        (joins && self.cluster == Some(owner.cluster)).then(|| Self {
            member: owner.member.to_string().into(),
            kind: JobKind::RemovedData,
            op: Op::PutAside { at: self.place().clone(), cluster: owner.cluster },
            live: Some(LiveMember { id: owner.member, ..LiveMember::default() }),
            approval: Approval {
                aside_suffix: Some(owner.removed_suffix()),
                ..Approval::default()
            },
            ..self.clone()
        })
    }

    /// Whether the member must stay down after this job.
    pub(crate) fn keeps_down(&self) -> bool {
        self.op.keeps_down()
    }

    /// Returns the suffix for the renamed directory, if this job quarantines the data of a removed member.
    ///
    /// Outside a recovery, `putAside` keeps such data because it may differ from the others'. The suffix is not a
    /// cluster id, so a recovery never restores from this data.
    pub(crate) fn quarantine_suffix(&self) -> Option<String> {
        let Op::PutAside { cluster, .. } = self.op() else { return None };
        let is_quarantine = !self.replaces_cluster() && self.cluster == Some(*cluster);
        let live = self.live.as_ref()?;
        is_quarantine.then(|| format!("differs-{}", live.id))
    }

    /// The member and cluster ids as encoded in the WAL: fields 1 and 2 of `Metadata` in etcd's `etcdserver.proto`.
    ///
    /// Empty if they are not known yet. Has only the cluster id for the `putAside` step of a restore.
    pub(crate) fn ids(&self) -> Vec<u8> {
        let (mut member, mut cluster) = match &self.live {
            Some(live) => (Some(live.id.0), self.cluster),
            None => (None, None),
        };
        if let Op::PutAside { cluster: lost, .. } = self.op()
            && self.quarantine_suffix().is_none()
            // After a restore in place, the new members have that cluster id too.
            && self.kind != JobKind::InPlace(*lost)
        {
            // Match the data of any member of the lost cluster.
            (member, cluster) = (None, Some(*lost));
        }

        let mut bytes = Vec::new();
        for (field, id) in [(1, member), (2, cluster.map(ClusterId::number))] {
            if let Some(id) = id {
                bytes.push(field << 3);
                encode_varint(id, &mut bytes);
            }
        }
        bytes
    }

    /// The `--name` that the member is started with.
    pub(crate) fn name(&self) -> &Name {
        let listed = || self.live.as_ref().and_then(|live| live.name.as_ref());
        let own = self.entry.as_ref().map(|entry| &entry.name).or_else(listed);
        own.unwrap_or(&self.member)
    }

    /// The settings of etcd that follow from the topology file and the member list.
    pub fn settings(&self) -> BTreeMap<String, String> {
        let place = self.place();
        let mut settings = BTreeMap::from([("ETCD_NAME".to_owned(), self.name().to_string())]);
        let mut set = |name: &str, value: String| settings.insert(name.to_owned(), value);

        if let Some(entry) = &self.entry {
            for (name, value) in variables(entry) {
                set(name.as_str(), value);
            }
            set("ETCD_LISTEN_PEER_URLS", entry.host.listen_peer_urls.to_string());
            set("ETCD_LISTEN_CLIENT_URLS", entry.host.listen_client_urls.to_string());
            set("ETCD_ADVERTISE_CLIENT_URLS", entry.client_urls.to_string());
            set("ETCD_INITIAL_ADVERTISE_PEER_URLS", entry.peer_urls.to_string());

            let others = self.members.iter().filter(|(name, _)| *name != self.member);
            let others = others.map(|(name, urls)| (name, urls));
            let members = others.chain([(&entry.name, &entry.peer_urls)]);
            let urls = members.flat_map(|(name, urls)| urls.iter().map(move |url| (name, url)));
            let cluster: Vec<_> = urls.map(|(name, url)| format!("{name}={url}")).collect();
            set("ETCD_INITIAL_CLUSTER", cluster.join(","));

            // With `new`, etcd itself refuses to start a member that has lost its data.
            let joins = self.cluster.is_some() && self.is_new() && !self.begins_a_cluster();
            set("ETCD_INITIAL_CLUSTER_STATE", if joins { "existing" } else { "new" }.to_owned());
        }

        for (name, value) in [("ETCD_DATA_DIR", &place.data_dir), ("ETCD_WAL_DIR", &place.wal_dir)]
        {
            if let Some(value) = value {
                set(name, value.clone());
            }
        }
        settings
    }
}

impl JobKind {
    fn of_step(plan: &Plan, step: &Step) -> Self {
        let (lost, new) = (plan.base.cluster_id, plan.goal().id);
        match plan.purpose() {
            // The other members join the first one, and the plan has no ids for them.
            PlanPurpose::Bootstrap if step.member_id.is_some() => Self::Bootstrap,
            PlanPurpose::Recovery | PlanPurpose::RollBack if plan.survivor().is_some() => {
                Self::InPlace(lost)
            }
            PlanPurpose::Recovery | PlanPurpose::RollBack if lost != new => {
                Self::Restore { lost, new }
            }
            PlanPurpose::Change
            | PlanPurpose::Upkeep
            | PlanPurpose::Renewal
            | PlanPurpose::Recovery
            | PlanPurpose::RollBack
            | PlanPurpose::Bootstrap
            | PlanPurpose::Destroy => Self::Change,
        }
    }

    /// In a recovery that replaces the cluster: the ids of the lost cluster and of the one that takes its place.
    pub(crate) const fn replaced_cluster(self) -> Option<(ClusterId, ClusterId)> {
        match self {
            Self::Restore { lost, new } => Some((lost, new)),
            Self::InPlace(id) => Some((id, id)),
            Self::Change | Self::Bootstrap | Self::RemovedData => None,
        }
    }
}

fn listed_members(plan: &Plan, live: &Observation) -> Vec<(Name, Urls)> {
    let members = plan.observed(live).members.into_iter();
    members.map(|(name, member)| (name, member.peer_urls)).collect()
}

/// Adds the cluster token to the entry of a bootstrap's first member. etcd derives the ids from that token.
fn with_token(mut entry: MemberSpec, plan: &Plan, step: &Step) -> MemberSpec {
    if step.member_id.is_some()
        && let Some(token) = plan.bootstrap_token()
    {
        entry.host.env.insert("ETCD_INITIAL_CLUSTER_TOKEN".to_owned(), token);
    }
    entry
}
