//! Re-exports the engine items that the project's own tests need. They are not public API, and change without notice.

pub use crate::apply::run::{Run, RunObservation};
pub use crate::apply::run_loop::{RunEnvironment, run_plan};
pub use crate::diagnosis::outage::{HostEvidence, host_findings, host_problems};
pub use crate::diagnosis::unfinished::{LocalRun, UnfinishedApply};
pub use crate::diagnosis::{diagnose, large_wal, members_differ};
pub use crate::etcd::lock::LOCK_IS_LOST;
pub use crate::evidence::comparison::Comparison;
pub use crate::evidence::databases::{Databases, LeastFree};
pub use crate::evidence::examination::{Contact, Examination};
pub use crate::evidence::intent::{Intent, Restarted};
pub use crate::evidence::last_change::LastChange;
pub use crate::evidence::links::BrokenLink;
pub use crate::evidence::recording::{Evidence, Recording};
pub use crate::evidence::remains::RecoveryEvidence;
pub use crate::evidence::silence::Silence;
pub use crate::plan::advice::make_with_advice;
pub use crate::plan::document::PlanDocument;
pub use crate::plan::make::make;
pub use crate::plan::progress::Progress;
pub use crate::plan::progress::done::restarts::RestartTracker;
pub use crate::plan::purpose::PlanPurpose;
pub use crate::plan::request::{ChangeRequest, DriftMode, PlanRequest, PlanTask, UpkeepRequest};
pub use crate::plan::unfinished::UnfinishedWork;
pub use crate::report::doctor::{checkup_page, checkup_text};
pub use crate::report::plan::{in_detail as detailed_report, of_plan as report_of_plan};
pub use crate::rollout::decision::{
    LiveClusterState, PlanStatus, Review, ReviewedPlan, RolloutCluster, RolloutDecision,
    StopReason, decide, own_verdicts,
};
pub use crate::rollout::footprint::Footprint;
pub use crate::rollout::markers::PullRequestComment;
pub use crate::rollout::stop::{JobEnd, RolloutAttempt, RolloutStop, fixed_rollouts};
pub use crate::topology::extra_policy::ExtraPolicy;
pub use crate::topology::file::TopologyFile;
pub use crate::topology::schema::file_schema;

// The backend traits, and the command phases that are built on them.
pub use crate::apply::before_first_step::{
    Notices, PlanAge, check_before_first_step, client_for, prepare_recovery,
};
pub use crate::apply::cluster_name::ClusterCheck;
pub use crate::apply::ending::{ApplyEnding, ClusterAfterApply, FileRequest, Shortfall};
pub use crate::apply::expected_change_id::check_is_expected;
pub use crate::apply::run_loop::AfterAuxiliaryTasks;
pub use crate::apply::session::aftermath::Aftermath;
pub use crate::apply::session::{RunEnd, SessionFlags, run_session};
pub use crate::apply::without_run::{Consent, end_without_run};
pub use crate::backend::{
    Backend, Clock, Etcd, EtcdCall, HostOperations, JournalLine, Keys, Lease, OnCopy, WriteError,
};
pub use crate::base::exit_code::Exit;
pub use crate::base::help::*;
pub use crate::etcd::lock::LockAttempt;
pub use crate::evidence::intent::LAST_APPLY_KEY;
pub use crate::gather::look::look;
pub use crate::gather::planning::{plan_live, plan_recovery, wait_for_defragmentation};
pub use crate::gather::remains::survey;
pub use crate::plan::decision::EvidenceFlags;
pub use crate::plan::hooks::{HookCall, PrepareInputs};
pub use crate::plan::job::{Job, JobKind};
pub use crate::plan::wipe_or_keep_data::{ObstacleToKeeping, WhyUnverified};
pub use crate::topology::hooks::{Hook, Hooks as HookPrograms};

// The items that the simulation needs to answer as real clusters and hosts do.
pub use crate::cluster::op::{AlarmKind, StepKind};
pub use crate::cluster::unhealthy_reason::UnhealthyReason;
pub use crate::evidence::certificates::Certificates;
pub use crate::evidence::comparison::{Agreement, Verification};
pub use crate::evidence::databases::Database;
pub use crate::evidence::disks::DiskInspections;
pub use crate::evidence::features::Features;
pub use crate::evidence::hosts::{
    ApiReadiness, ApiServer, ControlPlane, HostReport, HostSection, MemberSites,
};
pub use crate::evidence::lost_members::{HostWait, OldHost, RemainingEtcd};
pub use crate::evidence::originals::{
    HostSettings, ManagedSettings, OriginalsFile, StartOriginals,
};
pub use crate::evidence::peer_certificates::PeerIssuers;
pub use crate::evidence::process::{ProcessCounters, ProcessIds};
pub use crate::evidence::reboots::BootId;
pub use crate::evidence::remains::BackupFacts;
pub use crate::evidence::restored_data::{RestoreMarker, UnstartedRestore};
pub use crate::evidence::settings_record::SettingsBase;
pub use crate::evidence::v2::{Inspection, StoredState, V2Keys, V2KeysReport};
pub use crate::gather::status::status_findings;
pub use crate::machines::data_owner::{InspectedData, check_before_start, check_owner, old_host};
pub use crate::machines::local_settings::LocalSettings;
pub use crate::plan::preflight::emptiness::of_disks as check_disks_are_empty;
pub use crate::plan::preflight::{review_as_over_ssh, review_findings};

/// A callback that receives each line that a script or a program prints.
pub type Say<'a> = crate::base::text::Say<'a>;
