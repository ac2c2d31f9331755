//! The reason why a member does not serve, and its wording.

use crate::base::finding::Finding;
use crate::base::help::{Hint, StockHint};
use crate::base::text::{Text, listed};
use crate::model::cluster::member::Name;
use crate::planner::host_readiness::start_obstacles::{FailureCause, StartObstacle};

/// The reason why one member does not serve, with the evidence and the manual repairs.
#[derive(Clone, Debug)]
pub(crate) struct MemberFault {
    pub cause: FailureCause,
    /// Whether the remedy treats the member as running. A process that must be stopped or set up again does not count,
    /// such as a stray one, or one whose data or address contradicts the member list.
    pub runs: bool,
    /// Whether the diagnosis counts as established. Usually false if a running process's log is the only evidence. The
    /// way in which a process ended counts as a fact, even if the cause is unknown.
    ///
    /// Also false for a name that does not resolve while a member's host is unread: the name may be that of a lost
    /// host.
    pub is_from_facts: bool,
    /// Whether the operator must rename the data on the host. A join renames only the data of a removed member.
    pub needs_rename: bool,
    /// The lines of evidence, most important first.
    pub evidence: Vec<Text>,
    /// The manual repairs that the operator must make first, in order.
    pub repairs: Vec<Hint>,
}

impl MemberFault {
    pub(super) const fn new(cause: FailureCause, evidence: Vec<Text>) -> Self {
        let repairs = Vec::new();
        Self { cause, runs: false, is_from_facts: true, needs_rename: false, evidence, repairs }
    }

    /// The fault of a member that is down, and whose host could not be read because of `why`.
    pub(super) fn of_unread_host(why: &Finding) -> Self {
        let advises = |hint: StockHint| why.help.contains(&hint.into());
        let mut evidence = vec![why.message.clone()];
        if why.help.is_empty() || advises(StockHint::CheckHostIsUp) {
            return Self::new(FailureCause::UnseenHost, evidence);
        }

        evidence.extend_from_slice(&why.details);
        if advises(StockHint::VerifyHostKey) {
            return Self::new(FailureCause::ChangedHostKey, evidence);
        }
        Self::new(FailureCause::UnreadHost, evidence)
    }

    /// Whether the process is running, and the cause is not established.
    pub(crate) const fn is_vague(&self) -> bool {
        self.runs && !self.is_from_facts
    }

    /// Whether the data is missing, damaged or that of a removed member, and no repair is known.
    pub(crate) const fn needs_replacement(&self) -> bool {
        self.repairs.is_empty()
            && matches!(
                self.cause,
                FailureCause::MissingData | FailureCause::DamagedData | FailureCause::Removed
            )
    }

    /// Whether the host has data that must not run in this cluster.
    pub(super) const fn has_foreign_data(&self) -> bool {
        use FailureCause::{CopiedData, EmptyData, OldData, OtherCluster, OwnCluster, Removed};
        matches!(self.cause, Removed | OldData | OtherCluster | OwnCluster | CopiedData | EmptyData)
    }

    /// Appends a repair, unless it is already listed.
    pub(super) fn repaired_by(mut self, repair: impl Into<Hint>) -> Self {
        let repair = repair.into();
        self.repairs.extend((!self.repairs.contains(&repair)).then_some(repair));
        self
    }

    /// Adds another start obstacle of the same member to this fault's evidence and repairs.
    pub(super) fn and(mut self, StartObstacle { finding, .. }: StartObstacle) -> Self {
        let Finding { message, details, help, .. } = finding;
        self.evidence.push(format!("also {}", message.as_str()).into());
        self.evidence.extend(details.into_iter().take(1));
        help.into_iter().take(1).fold(self, Self::repaired_by)
    }

    /// Returns the finding's message, such as "etcd2 cannot start because a setting is invalid".
    pub(crate) fn headline(&self, members: &[Name]) -> String {
        let (names, is_one) = (listed(members), members.len() == 1);
        let [is, was, has, s, its] = if is_one {
            ["is", "was", "has", "s", "its"]
        } else {
            ["are", "were", "have", "", "their"]
        };

        let plural = if is_one { "" } else { "s" };

        let what = match self.cause {
            FailureCause::Stopped => format!("{is} stopped"),
            FailureCause::Killed => format!("{was} killed"),
            FailureCause::Frozen => format!("{is} frozen"),
            FailureCause::Memory => format!("{has} run out of memory"),
            FailureCause::OpenFiles => format!("{has} run out of open files"),
            FailureCause::RunByHand => {
                format!("cannot start because another etcd holds {its} data")
            }
            FailureCause::Removed => format!("{was} removed from the cluster, and must stay down"),
            FailureCause::OldData => {
                format!("{was} added again, but {has} the data of a removed member")
            }
            FailureCause::OtherCluster => {
                format!("belong{s} to another cluster, and must stay down")
            }
            FailureCause::OwnCluster => format!("{was} added, but {has} started {its} own cluster"),
            FailureCause::CopiedData => format!("{has} a copy of the data of another member"),
            FailureCause::EmptyData => {
                format!("{has} come back on an empty disk, and must not vote")
            }
            FailureCause::NotJoined => format!("{was} added, but {has} not joined"),
            FailureCause::NotAdded => {
                format!("cannot join, because the member list lacks {its} address")
            }
            FailureCause::OtherAddress => format!("{has} a different address in the member list"),
            FailureCause::UnseenHost => format!("{is} down, and ssh cannot reach the host{plural}"),
            FailureCause::ChangedHostKey => {
                format!("{is} down, and {its} ssh host key{plural} {has} changed")
            }
            FailureCause::UnreadHost => format!("{is} down, and {its} host{plural} cannot be read"),
            FailureCause::Network if self.runs => {
                format!("{is} running, but {is} cut off by the network")
            }
            cause if self.runs => {
                format!("{is} running but cannot serve requests {}", because(cause))
            }
            cause => format!("cannot start {}", because(cause)),
        };
        format!("{names} {what}")
    }
}

impl From<StartObstacle> for MemberFault {
    fn from(StartObstacle { cause, finding }: StartObstacle) -> Self {
        let Finding { message, details, help, .. } = finding;
        let evidence = [message].into_iter().chain(details).collect();
        Self { repairs: help.into_iter().take(1).collect(), ..Self::new(cause, evidence) }
    }
}

pub(super) const fn because(cause: FailureCause) -> &'static str {
    match cause {
        FailureCause::Supervisor => "because of its supervisor",
        FailureCause::StartTimeout => "because of systemd's start timeout",
        FailureCause::Settings => "because a setting is invalid",
        FailureCause::Program => "because of the installed etcd",
        FailureCause::Rights => "because permission is denied",
        FailureCause::FullDisk => "because a disk is full",
        FailureCause::UnwritableDisk => "because a disk is read-only or broken",
        FailureCause::Mount => "because the right disk is not mounted",
        FailureCause::MissingData => "because the data is missing",
        FailureCause::DamagedData => "because the data is damaged",
        FailureCause::Certificates => "because of a certificate error",
        FailureCause::Address => "because of a port or an address",
        FailureCause::Network => "because of a firewall or the network",
        FailureCause::Names => "because a host name does not resolve",
        _ => "for an unknown cause",
    }
}
