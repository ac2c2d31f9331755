//! What `recover` and `apply -f` share: the request that the flags of a recovery make, and the survey for it.

use std::collections::BTreeMap;
use std::path::absolute;

use crate::base::finding::{Finding, Severity};
use crate::base::input::Input;
use crate::cli::args::RecoveryFlags;
use crate::cli::backup::parsed_name::exact_time;
use crate::cli::backup::verify::read_back;
use crate::cli::connection::ConnectionFlags;
use crate::cli::console::Console;
use crate::cli::file::{self, LoadedTopology};
use crate::cli::{block_on, unfinished};
use crate::diagnosis::unfinished::UnfinishedApply;
use crate::gather::remains::{DiskReading, survey};
use crate::live::drivers::Machines;
use crate::live::etcd::Cluster;
use crate::live::storage::{BackupContents, UnpackedBackup, contents, count_keys};
use crate::model::cluster::member::Name;
use crate::model::cluster::survey::{Backup, DiskState, Survey};
use crate::model::evidence::hosts::MemberSites;
use crate::model::evidence::recording::{Evidence, Recording};
use crate::model::evidence::remains::RecoveryEvidence;
use crate::model::evidence::v2::Inspection;
use crate::model::topology::{Driver, TopologyFile};
use crate::plan::Plan;
use crate::planner::request::{PlanRequest, PlanTask};

/// A request for a recovery, with the contents of the files that its flags name.
pub(in crate::cli) struct RecoveryRequest {
    pub file: TopologyFile,
    pub request: PlanRequest,
    /// The backup, and the members that the operator calls lost.
    named: RecoveryEvidence,
    /// The disks that the operator has inspected.
    by_hand: BTreeMap<Name, Option<Inspection>>,
    about_backup: Vec<Finding>,
}

/// What was seen of a lost cluster.
pub(in crate::cli) struct LostCluster {
    pub recording: Recording,
    /// The hosts, if a restore may be half done.
    sites: MemberSites,
}

impl RecoveryRequest {
    pub(in crate::cli) fn read(
        flags: &RecoveryFlags,
        allow_outage: bool,
        connection: &ConnectionFlags,
        wanted: &LoadedTopology,
    ) -> Result<Self, Vec<Finding>> {
        let settings = connection.settings(Some(wanted))?;
        let (backup, contents) = backup(flags, &wanted.topology.driver)?.unzip();
        let password = settings.password.as_ref().map(|password| password.0.as_str());
        let about_backup = contents
            .iter()
            .flat_map(|it| it.warnings(settings.user.as_deref(), password))
            .collect();

        let lost = flags.lost.iter().map(|name| name.as_str().into()).collect();
        let named = RecoveryEvidence {
            survey: Survey { backup, lost, ..Survey::default() },
            accepts_foreign_backup: flags.foreign_backup,
            backup: contents.map(|contents| contents.facts),
            ..RecoveryEvidence::default()
        };

        let mut by_hand = BTreeMap::new();
        for (name, path) in &flags.disk {
            let name = Name::from(name.as_str());
            by_hand.insert(
                name.clone(),
                Inspection::from_json(&name, &file::text(path, Input::Document)?)?,
            );
        }

        let file = wanted.file.for_recovery();
        let task = PlanTask::Recover { in_place: flags.in_place };
        let request = PlanRequest { task, allow_outage, ..PlanRequest::without_flags(&file) };
        Ok(Self { file, request, named, by_hand, about_backup })
    }

    /// Surveys what is left of the cluster, and warns of each host that cannot be inspected.
    pub(in crate::cli) async fn survey(
        &self,
        cluster: &Cluster,
        machines: &Machines,
        console: Console,
    ) -> Result<(LostCluster, DiskReading), Vec<Finding>> {
        let (named, by_hand) = (self.named.clone(), self.by_hand.clone());
        let on_failures = |warnings: Vec<Finding>| console.report(&warnings);
        let (remains, disks) =
            Box::pin(survey(&self.file, named, by_hand, cluster, machines, on_failures)).await?;

        // The hosts are read again only if a restore may be half done.
        let is_restore = remains.survey.disks().any(|it| it.state == DiskState::PutAside)
            || remains.half_done_restore.is_some()
            || remains.hosts.api_servers.values().any(|it| it.is_stopped);
        let reports = if is_restore { machines.examine(&<_>::default()).await } else { Vec::new() };
        let sites = MemberSites(reports.into_iter().map(|it| it.site).collect());

        let evidence =
            Evidence { remains, checks: self.about_backup.clone(), ..Evidence::default() };
        Ok((
            LostCluster { recording: Recording { evidence, ..Recording::default() }, sites },
            disks,
        ))
    }
}

impl LostCluster {
    /// Returns the evidence of an unfinished restore, unless the plan continues or replaces that restore.
    pub(in crate::cli) fn unfinished_restore(
        &self,
        plan: &Plan,
        wanted: &LoadedTopology,
    ) -> Option<UnfinishedApply> {
        let Survey { live, backup, .. } = &self.recording.evidence.remains.survey;
        let work = unfinished::work(Some(wanted), live.as_ref(), self.sites.clone());
        let is_settled = plan.applyable && (self.is_continued_by(plan) || backup.is_some());
        (work.record().is_none() && !is_settled).then(|| unfinished::with_history(work))
    }

    /// Whether a host already has data of the cluster that the plan restores.
    pub(super) fn is_continued_by(&self, plan: &Plan) -> bool {
        let mut disks = self.recording.evidence.remains.survey.disks();
        disks.any(|disk| Some(disk.cluster) == plan.new_cluster())
    }
}

/// Reads and verifies the file of `--backup`, and returns it with its contents. Returns `None` without that flag.
fn backup(
    flags: &RecoveryFlags,
    driver: &Driver,
) -> Result<Option<(Backup, BackupContents)>, Vec<Finding>> {
    let Some(path) = &flags.backup else { return Ok(None) };
    if driver.restores_by_hand() {
        UnpackedBackup::refuse_packed(path)?;
    }

    // Make the path absolute: scripts and programs that run elsewhere use it too.
    let file = UnpackedBackup::open(&absolute(path).unwrap_or(path.clone()))?;
    let mut backup = file.read()?;
    if let Some(program) = &flags.etcdutl {
        let refusal = |finding| Finding { severity: Severity::Refusal, ..finding };
        block_on(async { Ok(read_back(&file, program).await.map_err(refusal)?) })?;
    }

    if flags.foreign_backup {
        backup.members.clear();
    }
    Ok(Some((backup, described(&file)?)))
}

/// Reads the members and facts of a saved plan's backup, without verifying it. The result is empty if the file is
/// unreadable: it may be missing here if the host already has it.
pub(in crate::cli) fn saved_backup(path: &str) -> RecoveryEvidence {
    let mut remains = RecoveryEvidence::default();
    if let Ok(contents) = UnpackedBackup::open(path.as_ref()).and_then(|file| described(&file)) {
        remains.survey.backup = Some(Backup { members: contents.members(), ..Backup::default() });
        remains.backup = Some(contents.facts);
    }
    remains
}

/// Reads a backup's contents, and adds its key count and the time from its file name.
fn described(file: &UnpackedBackup) -> Result<BackupContents, Finding> {
    let mut contents = contents(file.path())?;
    contents.facts.keys = file.scan(count_keys).ok();
    contents.facts.taken_at = exact_time(file.source());
    Ok(contents)
}
