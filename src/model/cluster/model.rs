//! The model of a cluster, and how each action changes it.
//!
//! [`ClusterModel::after`] is the only place that knows what an action does. The rest follows:
//!
//! | question | answer |
//! |---|---|
//! | Is a step done? | Its action would change nothing. |
//! | Where does a run continue? | At the first step that is not done. |
//! | Is the next step safe? | Compare the cluster before, during and after it. |
//! | Did another operator interfere? | The members match neither the stage before the step nor after it. |
//!
//! Every action is therefore idempotent: repeating it changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding};
use crate::base::help::{
    Hint, HintCommand, HintFlag, HintMembers, HintPremise, HintSubcommand, HintTask, StockHint,
};
use crate::base::text::Text;
use crate::base::url::Urls;
use crate::base::version::Version;
use crate::model::cluster::action::Action;
use crate::model::cluster::learner_in_sync::health_within;
use crate::model::cluster::member::{ClusterId, Health, Name, Role};
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::cluster::quorum::Standing;

/// A cluster and its machines. It holds no index, time or float, so it can be compared, hashed and explored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ClusterModel {
    /// etcd's cluster id, which a restore changes. After an in-place recovery etcd keeps its id, so the model uses a
    /// made-up one.
    pub id: ClusterId,
    /// etcd's member list.
    pub members: BTreeMap<Name, Member>,
    /// The current leader.
    pub leader: Option<Name>,
    /// The cluster version.
    pub version: Option<Version>,
    /// Conditions that make a membership change risky.
    pub disturbances: BTreeSet<Disturbance>,
    /// Removed members whose process may still run.
    pub leftover: BTreeSet<Name>,
    /// Removed members whose data may still be on their host, neither deleted nor renamed.
    pub uncleared: BTreeSet<Name>,
    /// Whether the backup of this plan was saved and verified.
    pub has_backup: bool,
}

/// A member, reduced to the state that the safety rules need.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Member {
    /// Whether the member is a voter or a learner.
    pub role: Role,
    /// The member's observed or predicted health.
    pub health: Health,
    /// The URLs at which the other members reach this member.
    pub peer_urls: Urls,
    /// The member's etcd version, if known.
    pub version: Option<Version>,
    /// Whether the member's process counts as older than the plan, which means that a `start` or `restart` step for it
    /// is not done yet.
    ///
    /// If the plan restarts the member, a process that someone else started meanwhile also counts as older.
    pub has_old_process: bool,
    /// Whether the member's data was moved to another host after the plan was made.
    pub data_moved: bool,
}

impl ClusterModel {
    /// Builds the model from an observation, using `name` to name each member.
    pub fn observed(live: &Observation, max_lag: u64, name: impl Fn(&LiveMember) -> Name) -> Self {
        let member = |old: &LiveMember| {
            let health = health_within(max_lag, old);
            let (role, version) = (old.role, old.version);
            let listed = Member::added(old.peer_urls.clone());
            (name(old), Member { role, health, version, has_old_process: true, ..listed })
        };

        Self {
            id: live.cluster_id,
            members: live.members.iter().map(member).collect(),
            leader: live.leader.and_then(|id| live.member(id)).map(name),
            version: live.version,
            disturbances: live.disturbances.keys().copied().collect(),
            ..Self::default()
        }
    }

    /// The cluster after the action has taken effect.
    pub fn after(&self, action: &Action) -> Result<Self, Finding> {
        let mut next = self.clone();
        next.perform(&action.member, action.op())?;
        Ok(next)
    }

    /// Whether the action has already taken effect.
    pub fn satisfies(&self, action: &Action) -> bool {
        self.after(action).is_ok_and(|after| after == *self)
    }

    /// Applies the effect of one step to the model.
    fn perform(&mut self, name: &Name, op: &Op) -> Result<(), Finding> {
        match op {
            Op::AddLearner { peer_urls } => {
                let added = || Member::added(peer_urls.clone());
                self.members.entry(name.clone()).or_insert_with(added);
            }
            Op::Promote => self.listed(name)?.role = Role::Voter,
            Op::MoveLeader { to } => {
                self.listed(to)?;
                if self.leads(name) {
                    self.leader = Some(to.clone());
                }
            }
            Op::UpdatePeerUrls { peer_urls } => self.listed(name)?.peer_urls = peer_urls.clone(),
            Op::Remove => self.remove(name),
            Op::Start { .. } => {
                let member = self.listed(name)?;
                member.has_old_process = false;
                if member.health != Health::Healthy {
                    member.health = Health::Leaderless;
                }
                self.elect();
            }
            Op::Stop { .. } => self.stop(name),
            Op::Restart { version, .. } | Op::Reboot { version, .. } => {
                let member = self.listed(name)?;
                member.version = version.or(member.version);
                (member.health, member.has_old_process) = (Health::Healthy, false);
                self.raise_version();
            }
            Op::MoveData { .. } => self.listed(name)?.data_moved = true,
            Op::Wipe { .. } => drop(self.uncleared.remove(name)),
            Op::PutAside { cluster, .. } if self.id == *cluster => {
                self.uncleared.remove(name);
                if let Some(member) = self.members.get_mut(name) {
                    member.health = Health::Wiped;
                }
            }
            Op::Restore { cluster, peer_urls, .. } if self.id != *cluster => {
                let member = self.members.get(name).filter(|member| member.health != Health::Wiped);
                if let Some(member) = member {
                    let message = format!(
                        "{name} must have an empty data directory, but it is {}",
                        member.health
                    );
                    return Err(Code::MemberNotStopped.refusal(message));
                }
                self.begin_alone(*cluster, name, peer_urls);
            }
            Op::ForceNewCluster { cluster, peer_urls, .. } if self.id == *cluster => {
                self.begin_alone(cluster.after_force_new_cluster(), name, peer_urls);
            }
            Op::Backup { .. } => self.has_backup = true,
            Op::Defragment { .. } => _ = self.listed(name)?,
            Op::Disarm { alarm } => drop(self.disturbances.remove(&(*alarm).into())),
            Op::EnableDowngrade { to } => {
                if self.version.is_none_or(|now| to.is_minor_before(now)) {
                    self.version = Some(to.without_patch());
                    self.disturbances.insert(Disturbance::Downgrade);
                }
            }
            Op::CancelDowngrade => {
                self.disturbances.remove(&Disturbance::Downgrade);
                self.raise_version();
            }
            // Once the new cluster exists, the first three change nothing. The model has no history and no sizes, so
            // `planner/progress/done/upkeep.rs` says whether a compaction or a defragmentation is done.
            Op::PutAside { .. }
            | Op::Restore { .. }
            | Op::ForceNewCluster { .. }
            | Op::Compact { .. } => {}
        }
        Ok(())
    }

    fn remove(&mut self, name: &Name) {
        self.leader.take_if(|leader| leader == name);
        let Some(member) = self.members.remove(name) else { return };

        // A service manager may start a dead process again.
        if !matches!(member.health, Health::Stopped | Health::Wiped) {
            self.leftover.insert(name.clone());
        }
        self.uncleared.insert(name.clone());

        self.raise_version();
    }

    fn stop(&mut self, name: &Name) {
        self.leader.take_if(|leader| leader == name);
        self.leftover.remove(name);
        if let Some(member) = self.members.get_mut(name)
            && member.health != Health::Wiped
        {
            member.health = Health::Stopped;
        }
    }

    /// Raises the cluster version as etcd does: once every member is known to run a later minor version, unless a
    /// downgrade is enabled.
    fn raise_version(&mut self) {
        let least = self.members.values().map(|member| member.version).min().flatten();
        if let Some((now, least)) = self.version.zip(least)
            && now.is_minor_before(least)
            && !self.disturbances.contains(&Disturbance::Downgrade)
        {
            self.version = Some(least.without_patch());
        }
    }

    /// Replaces the model with a new cluster whose only member is a stopped voter.
    fn begin_alone(&mut self, id: ClusterId, name: &Name, peer_urls: &Urls) {
        let (role, health) = (Role::Voter, Health::Stopped);
        let sole = Member { role, health, ..Member::added(peer_urls.clone()) };
        let members = [(name.clone(), sole)].into();
        *self = Self { id, members, ..Self::default() };
    }

    /// Models an election: if a quorum of voters is running, leaderless members become healthy.
    pub fn elect(&mut self) {
        let votes = |health: Health| {
            health.may_run() && !matches!(health, Health::Corrupt | Health::Unknown)
        };
        let healthy = self.voters().filter(|(_, voter)| votes(voter.health)).count();
        let standing = Standing { healthy, ..self.standing() };

        if standing.has_quorum() {
            let waiting =
                self.members.values_mut().filter(|member| member.health == Health::Leaderless);
            waiting.for_each(|member| member.health = Health::Healthy);
            if self.leader.is_none() && standing.voters == 1 {
                let sole = self.voters().next().map(|(name, _)| name.clone());
                self.leader = sole;
            }
        }
    }

    /// Returns the member with this name, or a refusal if there is none.
    fn listed(&mut self, name: &Name) -> Result<&mut Member, Finding> {
        let unlisted = || Code::StepMemberMissing.refusal(format!("{name} is not a member"));
        self.members.get_mut(name).ok_or_else(unlisted)
    }

    /// All voters, including those that are down.
    pub fn voters(&self) -> impl Iterator<Item = (&Name, &Member)> {
        self.members.iter().filter(|(_, member)| member.role == Role::Voter)
    }

    /// The voters that count towards quorum.
    pub fn healthy_voters(&self) -> impl Iterator<Item = &Name> {
        let healthy = self.voters().filter(|(_, voter)| voter.health == Health::Healthy);
        healthy.map(|(name, _)| name)
    }

    /// The members that do not vote.
    pub fn learners(&self) -> impl Iterator<Item = (&Name, &Member)> {
        self.members.iter().filter(|(_, member)| member.role == Role::Learner)
    }

    /// Whether the named member is the leader.
    pub fn leads(&self, name: &Name) -> bool {
        self.leader.as_ref() == Some(name)
    }

    /// Whether both models have the same cluster id, members, roles, peer URLs and data moves. Only an operator can
    /// change these.
    pub fn same_members(&self, other: &Self) -> bool {
        let listed = |model: &Self| -> Vec<_> {
            let place =
                |member: &Member| (member.role, member.data_moved, member.peer_urls.clone());
            model.members.iter().map(|(name, member)| (name.clone(), place(member))).collect()
        };
        self.id == other.id && listed(self) == listed(other)
    }

    /// Counts the voters, and those that are known to be healthy.
    pub fn standing(&self) -> Standing {
        Standing { voters: self.voters().count(), healthy: self.healthy_voters().count() }
    }

    /// Why the cluster cannot commit, if it cannot: too few voters are known to be healthy, or none leads.
    ///
    /// Quorum counts as lost only if too many voters are known to be down. Voters that are unreachable from
    /// here may still serve other clients.
    pub fn lost_quorum(&self) -> Option<Finding> {
        let standing = self.standing();
        if standing.has_quorum() && self.leader.is_some() {
            return None;
        }

        let most = |are: fn(Health) -> bool| {
            let voters = self.voters().filter(|(_, voter)| are(voter.health));
            Standing { healthy: voters.count(), ..standing }.has_quorum()
        };

        if self.disturbances.contains(&Disturbance::Inconsistent) {
            return Some(Disturbance::Inconsistent.finding());
        }
        if standing.has_quorum() || self.disturbances.contains(&Disturbance::Election) {
            return Some(Disturbance::Election.finding());
        }

        // A member serves reads only if it can reach a leader.
        let could_work: fn(Health) -> bool = match self.leader {
            Some(_) => |health| matches!(health, Health::Healthy | Health::Isolated),
            None => |health| health.may_run() && health != Health::Unknown,
        };
        let finding = if !most(Health::may_run) {
            Code::QuorumLost
                .not_yet("the cluster has no quorum")
                .help(Hint::start_a_majority())
                .help(
                    HintPremise::DataOfMajorityIsLost
                        .when("if their data is lost permanently")
                        .run(HintSubcommand::Recover),
                )
        } else if most(could_work) {
            // `--restart all` would be refused if the host of a member that is down does not answer.
            let is_one_down = self.voters().any(|(_, voter)| !voter.health.may_run());
            let isolated = self.voters().filter(|(_, voter)| voter.health == Health::Isolated);
            let names: Vec<&str> = isolated.map(|(name, _)| &**name).collect();
            if is_one_down && !names.is_empty() {
                needs_restart(names.iter().map(HintFlag::restart))
            } else {
                kept_apart()
            }
        } else if self.leader.is_some()
            && most(|health| matches!(health, Health::Healthy | Health::Corrupt))
        {
            Code::QuorumLost
                .not_yet("too few voters are healthy, because a corrupt member does not count")
                .help(
                    Hint::new("start a member that is down")
                        .run(HintFlag::Restart(HintMembers::NAME)),
                )
                .help(
                    Hint::new(
                        "if the members that are down are lost: `etcdctl alarm disarm`, then \
                         `--trust NAME --replace OTHERS`",
                    )
                    .changes_flags(),
                )
        } else if self.leader.is_some() {
            look_elsewhere(
                Code::QuorumUnreachable.not_yet("too few voters can be reached from here"),
            )
        } else {
            let message = "quorum may be lost: too few voters answer, and no leader was seen";
            look_elsewhere(Code::QuorumUnreachable.not_yet(message))
                .help(Hint::start_a_majority())
                .help(StockHint::Recover)
        };

        Some(finding.detail(standing))
    }

    /// Returns the voter counts at the moment of lowest fault tolerance: before, during or `after` the action.
    pub fn lowest(&self, action: &Action, after: &Self) -> Standing {
        let before = self.standing();
        let goes_down =
            action.op().interrupts() && self.healthy_voters().any(|voter| *voter == action.member);
        let during = Standing { healthy: before.healthy - usize::from(goes_down), ..before };
        let moments = [after.standing(), during, before];
        moments.into_iter().min_by_key(|moment| moment.can_lose()).unwrap_or(before)
    }
}

impl Member {
    /// A member as etcd lists it right after `MemberAdd`.
    pub fn added(peer_urls: Urls) -> Self {
        Self {
            role: Role::Learner,
            health: Health::Unstarted,
            peer_urls,
            version: None,
            has_old_process: false,
            data_moved: false,
        }
    }
}

/// Whether a member may still run in the same process as before. An unknown start time counts as the same process.
/// Returns false if the member was down before.
pub fn is_same_process(before: &LiveMember, now: &LiveMember) -> bool {
    before.health.may_run() && is_same_start(before.started_at, now.started_at)
}

/// Whether two start times may be those of one process.
pub(crate) fn is_same_start(before: Option<u64>, now: Option<u64>) -> bool {
    // Linux derives the start time of a process from the boot time in whole seconds, which can shift by one
    // second when the clock is set.
    before.zip(now).is_none_or(|(a, b)| matches!(a.abs_diff(b), 0 | 1000))
}

/// Builds the finding for a cluster in which a quorum of voters is running, but they cannot all reach each other.
pub(crate) fn kept_apart() -> Finding {
    needs_restart([HintFlag::RESTART_ALL])
}

fn needs_restart(restarts: impl IntoIterator<Item = HintFlag>) -> Finding {
    let restart = HintCommand { verb: None, flags: restarts.into_iter().collect() };
    Code::VotersPartitioned
        .not_yet("enough voters are running, but they cannot all reach each other")
        .help(HintTask::CorrectSetup.say(
            "make every member reachable at its peer URL: check `listenPeerURLs`, firewalls and \
             certificates",
        ))
        .help(
            HintPremise::Confirmed
                .when("if the fix needs a restart, and at least one member answers")
                .asks(HintTask::UndoEdits)
                .say("use a file that changes nothing else")
                .run(restart.with(HintFlag::AllowOutage)),
        )
        .help(
            HintPremise::NoLeader
                .say("if no member answers: restart etcd manually on each host")
                .asks(HintTask::RestartAll),
        )
}

/// Adds the hint for a member that may be alive but cannot be reached from here.
pub(crate) fn look_elsewhere(finding: Finding) -> Finding {
    finding.help(StockHint::LookElsewhere)
}

/// Describes why a member is not healthy: its recorded reason, or else a learner's lag. Returns `None` if it has
/// neither.
pub fn evidence(member: &LiveMember) -> Option<Text> {
    let is_learner = member.role == Role::Learner;
    let lag = member.lag.filter(|lag| is_learner && *lag > 0);
    let lag = lag.map(|lag| format!("{lag} entries behind the leader").into());
    // The reason takes precedence over the lag: a learner that its peers cannot reach never catches up.
    let reason = member.reason_text().or(lag)?;
    Some(format!("`{member}`: {}", reason.as_str()).into())
}
