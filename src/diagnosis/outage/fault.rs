//! The reason why a member does not serve, and its wording.

use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::cluster::member::Name;
use crate::diagnosis::listed;
use crate::plan::start_obstacles::{Cause, Obstacle};

/// The reason why one member does not serve, with the evidence and the manual repairs.
#[derive(Clone, Debug)]
pub(crate) struct Fault {
    pub cause: Cause,
    /// Whether the member's process is running, and is allowed to keep running.
    pub runs: bool,
    /// Whether the host's state confirms the cause. If not, the cause is unknown or comes only from the log.
    pub is_from_facts: bool,
    /// Whether the operator must rename the data on the host. A join renames only the data of a removed member.
    pub needs_rename: bool,
    /// The lines of evidence, most important first.
    pub evidence: Vec<Text>,
    /// What the operator must do on the host first, in this order.
    pub repairs: Vec<Text>,
}

impl Fault {
    pub(super) const fn new(cause: Cause, evidence: Vec<Text>) -> Self {
        let repairs = Vec::new();
        Self { cause, runs: false, is_from_facts: true, needs_rename: false, evidence, repairs }
    }

    /// Whether the process is running, and its log is the only evidence of the cause.
    pub(crate) const fn is_vague(&self) -> bool {
        self.runs && !self.is_from_facts
    }

    /// Whether no start on the same data can succeed.
    pub(crate) const fn needs_replacement(&self) -> bool {
        self.repairs.is_empty()
            && matches!(self.cause, Cause::MissingData | Cause::DamagedData | Cause::Removed)
    }

    /// Whether the host has data that must not run in this cluster.
    pub(super) const fn has_foreign_data(&self) -> bool {
        use Cause::{CopiedData, EmptyData, OldData, OtherCluster, OwnCluster, Removed};
        matches!(self.cause, Removed | OldData | OtherCluster | OwnCluster | CopiedData | EmptyData)
    }

    /// Appends a repair, unless it is already listed.
    pub(super) fn repaired_by(mut self, repair: impl Into<Text>) -> Self {
        let repair = repair.into();
        self.repairs.extend((!self.repairs.contains(&repair)).then_some(repair));
        self
    }

    /// Adds a further obstacle of the same member.
    pub(super) fn and(mut self, Obstacle { finding, .. }: Obstacle) -> Self {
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

        let what = match self.cause {
            Cause::Stopped => format!("{is} stopped"),
            Cause::Killed => format!("{was} killed"),
            Cause::Frozen => format!("{is} frozen"),
            Cause::Memory => format!("{has} run out of memory"),
            Cause::OpenFiles => format!("{has} run out of open files"),
            Cause::RunByHand => format!("cannot start because another etcd holds {its} data"),
            Cause::Removed => format!("{was} removed from the cluster, and must stay down"),
            Cause::OldData => format!("{was} added again, but {has} the data of a removed member"),
            Cause::OtherCluster => format!("belong{s} to another cluster, and must stay down"),
            Cause::OwnCluster => format!("{was} added, but {has} started {its} own cluster"),
            Cause::CopiedData => format!("{has} a copy of the data of another member"),
            Cause::EmptyData => format!("{has} come back on an empty disk, and must not vote"),
            Cause::NotJoined => format!("{was} added, but {has} not joined"),
            Cause::NotAdded => format!("cannot join, because the member list lacks {its} address"),
            Cause::OtherAddress => format!("{has} a different address in the member list"),
            Cause::UnseenHost => {
                format!("{is} down, and ssh cannot reach the host{}", if is_one { "" } else { "s" })
            }
            Cause::Network if self.runs => format!("{is} running, but {is} cut off by the network"),
            cause if self.runs => {
                format!("{is} running but cannot serve requests {}", because(cause))
            }
            cause => format!("cannot start {}", because(cause)),
        };
        format!("{names} {what}")
    }
}

impl From<Obstacle> for Fault {
    fn from(Obstacle { cause, finding }: Obstacle) -> Self {
        let Finding { message, details, help, .. } = finding;
        let evidence = [message].into_iter().chain(details).collect();
        Self { repairs: help.into_iter().take(1).collect(), ..Self::new(cause, evidence) }
    }
}

pub(super) const fn because(cause: Cause) -> &'static str {
    match cause {
        Cause::Supervisor => "because of its supervisor",
        Cause::StartTimeout => "because of systemd's start timeout",
        Cause::Settings => "because a setting is invalid",
        Cause::Program => "because of the installed etcd",
        Cause::Rights => "because permission is denied",
        Cause::FullDisk => "because a disk is full",
        Cause::UnwritableDisk => "because a disk is read-only or broken",
        Cause::Mount => "because the right disk is not mounted",
        Cause::MissingData => "because the data is missing",
        Cause::DamagedData => "because the data is damaged",
        Cause::Certificates => "because of a certificate error",
        Cause::Address => "because of a port or an address",
        Cause::Network => "because of a firewall or the network",
        Cause::Names => "because a host name does not resolve",
        _ => "for an unknown cause",
    }
}
