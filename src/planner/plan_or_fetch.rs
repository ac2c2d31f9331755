//! One pass from the gathered evidence to the plan that is shown. It ends early at the first evidence that is missing,
//! which `gather/planning.rs` then fetches.

use std::borrow::Cow;
use std::collections::BTreeSet;

use strum::EnumDiscriminants;

use crate::base::finding::Code;
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::hosts::MemberSites;
use crate::model::evidence::recording::Recording;
use crate::model::topology::TopologyFile;
use crate::plan::Plan;
use crate::plan::diff::ChangeKind;
use crate::planner::host_readiness::delete_or_rename_data::needs_check_to_keep_data;
use crate::planner::host_readiness::verdict::HostCheck;
use crate::planner::inputs::Planner;
use crate::planner::make::{Candidate, first_accepted};
use crate::planner::procedures::reboots::left_to_check;
use crate::planner::request::{ChangeRequest, PlanRequest};
use crate::planner::situation::Situation;
use crate::planner::{advice, repairs};

/// The flags that control how much evidence is gathered.
#[derive(Clone, Copy, Debug, Default)]
pub struct EvidenceFlags {
    /// Whether the plan is about to be applied, in which case the hosts of its steps are checked.
    pub is_for_apply: bool,
    /// Whether `--no-verify` turns off the comparison of hashes.
    pub skips_hashes: bool,
}

/// Evidence beyond one observation of the cluster. Each kind is fetched once. Only the checks are repeated, if
/// crashes or another request change the plan.
#[derive(Debug, EnumDiscriminants)]
#[strum_discriminants(name(EvidenceKind), vis(pub(crate)), derive(PartialOrd, Ord))]
pub(crate) enum MissingEvidence {
    /// The disks and the surviving members, as `recover` surveys them.
    Remains,
    /// Whose data is on each disk.
    DataOwners,
    /// The hashes of the members' data.
    Hashes,
    /// The facts of all hosts.
    HostFacts,
    /// The facts of all hosts, but only if a member has crashed.
    Crashes,
    /// The facts of a new cluster's hosts, and what listens at its URLs. This has its first member.
    NewHosts(Box<Observation>),
    /// The facts of the hosts that this plan touches, for their check.
    HostCheck(Box<Plan>),
    /// The same for [`Candidate::Repairs`]: the first check may have refused a host that the repairs do not need.
    RepairCheck(Box<Plan>),
}

/// The evidence for a request so far.
pub(crate) struct Gathered {
    pub recording: Recording,
    pub fetched: BTreeSet<EvidenceKind>,
    pub host_check: Option<HostCheck>,
    pub repair_check: Option<HostCheck>,
}

/// A request, and the evidence that it is decided on.
#[derive(Clone, Copy)]
pub(crate) struct Decision<'a> {
    pub file: &'a TopologyFile,
    pub request: &'a PlanRequest,
    pub flags: EvidenceFlags,
    pub gathered: &'a Gathered,
}

impl<'a> Decision<'a> {
    /// Returns the plan, accepted or refused, or else the next evidence to fetch.
    pub(crate) fn decide(self) -> Result<Plan, MissingEvidence> {
        let Gathered { host_check, repair_check, .. } = self.gathered;
        let recording = self.evidence_with(None);
        let situation = Situation::of(self.request, &recording);
        self.require_evidence_for(situation)?;

        // If only the repairs were checked, the refusal of the whole plan also says why they fail.
        let for_whole = self.evidence_with(host_check.as_ref().or(repair_check.as_ref()));
        let for_repairs = self.evidence_with(repair_check.as_ref());
        let planner_for = |candidate| {
            let recording = if candidate == Candidate::Repairs { &for_repairs } else { &for_whole };
            Planner::new(self.file, recording, self.request)
        };
        let (candidate, plan) = first_accepted(planner_for);

        self.require_new_hosts(situation, &plan)?;
        self.require_host_check(situation, candidate, &plan)?;
        self.require_crashes(situation, &plan)?;
        Ok(advice::with_checked_hints(plan, planner_for(candidate)))
    }

    /// Returns the recording with the result of a check, and with the members in a crash loop marked as dead.
    fn evidence_with(self, check: Option<&HostCheck>) -> Cow<'a, Recording> {
        let Self { file, request, gathered, .. } = self;
        let Some(check @ HostCheck { findings, quotas, .. }) = check else {
            return repairs::with_crash_loops_down(file, &gathered.recording, request);
        };

        let mut recording = gathered.recording.clone();
        let (situation, evidence) = (Situation::of(request, &recording), &mut recording.evidence);
        evidence.quotas_on_hosts.extend(quotas.clone());

        if matches!(situation, Situation::Recovery { .. }) && !check.is_refused() {
            // Hosts often change during an outage, so a saved recovery is not tied to their settings. `apply` reads
            // them again, and shows its own warnings.
            let skipped = findings.iter().filter(|finding| finding.is(Code::CheckSkipped));
            evidence.checks.extend(skipped.cloned());
        } else {
            evidence.checks.extend_from_slice(findings);
            evidence.hosts = check.sites_as_read.clone().or(evidence.hosts.take());
        }

        if self.lacks_probes() && !matches!(situation, Situation::Bootstrap) {
            let message = "settings, free space, ports and certificates were not checked: that needs the `ssh` driver";
            evidence.checks.push(Code::HostNotChecked.warning(message));
        }
        Cow::Owned(repairs::with_crash_loops_down(file, &recording, request).into_owned())
    }

    /// Asks for the evidence that any plan needs in this situation.
    fn require_evidence_for(self, situation: Situation<'_>) -> Result<(), MissingEvidence> {
        let Recording { live, evidence } = &self.gathered.recording;
        let is_silent = live.members.is_empty();

        match situation {
            Situation::StartInOutage(_) => self.require(MissingEvidence::Remains)?,
            Situation::Destroy if is_silent => self.require(MissingEvidence::DataOwners)?,
            _ => {}
        }
        if !self.flags.skips_hashes && situation.change().is_some_and(|it| needs_hashes(it, live)) {
            self.require(MissingEvidence::Hashes)?;
        }

        // In an outage, only a plan knows the members.
        let is_outage = is_silent || !evidence.remains.survey.disks.is_empty();
        if self.reads_hosts() && !is_outage {
            self.require(MissingEvidence::HostFacts)?;
        }
        Ok(())
    }

    /// A bootstrap always reads its hosts, but only its plan knows the first member.
    fn require_new_hosts(
        self,
        situation: Situation<'_>,
        plan: &Plan,
    ) -> Result<(), MissingEvidence> {
        if !matches!(situation, Situation::Bootstrap) || !plan.applyable {
            return Ok(());
        }
        self.require(MissingEvidence::NewHosts(plan.base.clone().into()))
    }

    /// Asks for the check of the hosts that `apply` needs.
    fn require_host_check(
        self,
        situation: Situation<'_>,
        candidate: Candidate,
        plan: &Plan,
    ) -> Result<(), MissingEvidence> {
        let Gathered { recording, fetched, .. } = self.gathered;
        let is_due = match situation {
            // Without facts, only the check shows whether the hosts are empty.
            Situation::Bootstrap => {
                fetched.contains(&EvidenceKind::NewHosts)
                    && (self.flags.is_for_apply
                        || recording.evidence.hosts.is_none()
                        || (plan.applyable && self.file.provisions()))
            }
            Situation::Recovery { .. } => plan.applyable && plan.needs_run(),
            _ => {
                (self.flags.is_for_apply || self.reads_hosts() || needs_check_to_keep_data(plan))
                    && plan.applyable
                    && (plan.needs_run() || self.lacks_probes())
            }
        };
        if !is_due || situation.leaves_hosts_alone(plan) {
            return Ok(());
        }

        let left = left_to_check(plan, recording).into();
        self.require(match candidate {
            Candidate::Repairs => MissingEvidence::RepairCheck(left),
            Candidate::RestOfChange | Candidate::Whole | Candidate::WithoutDrift => {
                MissingEvidence::HostCheck(left)
            }
        })
    }

    /// Before `apply` restarts members without having read their hosts, asks whether one has crashed: it may look
    /// healthy between two crashes.
    fn require_crashes(self, situation: Situation<'_>, plan: &Plan) -> Result<(), MissingEvidence> {
        let Situation::Change(asked) = situation else {
            return Ok(());
        };
        let restarts = plan.changes.iter().any(|change| change.kind == ChangeKind::Restart);
        let ends_outage = plan.applyable && plan.is_recovery() && !asked.members.restart.is_empty();
        // The hosts of a plan that was refused at once were not checked.
        let may_have_crashed = plan.sites().map_or(!plan.applyable, MemberSites::have_crashes);

        let is_unread = self.flags.is_for_apply && !self.reads_hosts();
        if is_unread && restarts && !ends_outage && may_have_crashed {
            self.require(MissingEvidence::Crashes)?;
        }
        Ok(())
    }

    fn require(self, evidence: MissingEvidence) -> Result<(), MissingEvidence> {
        if self.gathered.fetched.contains(&(&evidence).into()) { Ok(()) } else { Err(evidence) }
    }

    /// Whether all hosts are read before the first plan is made.
    fn reads_hosts(self) -> bool {
        self.request.reads_hosts(self.file)
    }

    /// Whether `--refresh` asks for more than the driver can do.
    fn lacks_probes(self) -> bool {
        self.reads_hosts() && !self.file.driver.capabilities().probes_hosts
    }
}

impl Gathered {
    /// Forgets the checks of the hosts, because they were for a plan that no longer applies.
    pub(crate) fn forget_checks(&mut self) {
        (self.host_check, self.repair_check) = (None, None);
        self.fetched.remove(&EvidenceKind::HostCheck);
        self.fetched.remove(&EvidenceKind::RepairCheck);
    }
}

impl From<Recording> for Gathered {
    fn from(recording: Recording) -> Self {
        Self { recording, fetched: BTreeSet::new(), host_check: None, repair_check: None }
    }
}

/// Whether a plan needs the members' hashes. A run that finds a difference by hashes advises `--trust` and
/// `--replace`, so a plan with these flags must find that difference too.
fn needs_hashes(asked: &ChangeRequest, live: &Observation) -> bool {
    let is_replaced = |member: &LiveMember| {
        member.health == Health::Healthy && asked.members.replace.contains(&*member.to_string())
    };
    asked.trust.is_some() || live.members.iter().any(is_replaced)
}
