//! Provides what a restore needs on its host: etcdplan, etcd's programs, the backup, and disk space. This happens
//! before any member is stopped.

use std::path::Path;

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::text::Say;
use crate::base::version::Version;
use crate::live::drivers::script::ScriptInputs;
use crate::live::drivers::ssh::SshDriver;
use crate::live::drivers::ssh::probe::ProbedHost;
use crate::live::drivers::ssh::script_runner::SshClient;
use crate::live::drivers::ssh::upload::{Upload, private_folder};
use crate::live::storage::{UnpackedBackup, contents};
use crate::model::cluster::op::{Op, Origin};
use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::{EtcdTools, RestoreNeeds, image_version};
use crate::plan::data_owner::{self, WAL_SPACE};
use crate::plan::job::Job;

/// A backup that is uploaded to the host for a restore.
struct BackupUpload<'a> {
    /// The backup's path on this machine.
    path: &'a str,
    sha256: &'a str,
    /// The backup's path on the host: in the data directory, whose disk is sized for the database.
    to: String,
}

impl SshDriver {
    /// Finds or uploads the programs and the backup that a restore needs on its host, and reports its progress to
    /// `say`.
    pub(in crate::live) async fn prepare_restore(
        &self,
        job: &Job,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        let probed = &self.probe(job).await?;
        if let Some(backup) = BackupUpload::of_job(job, probed) {
            backup.delete_if_damaged(probed).await?;
        }
        self.provide_restore_tools(job, probed, say).await.map(drop)
    }

    pub(in crate::live) async fn delete_uploaded_backup(&self, job: &Job) -> Result<(), Finding> {
        let probed = self.probe(job).await?;
        let Some(backup) = BackupUpload::of_job(job, &probed) else { return Ok(()) };
        probed.run(&["rm", "-f", &backup.to]).await.map(drop)
    }

    /// Finds or uploads the programs and backup for a restore, and returns the script inputs with their paths. Other
    /// jobs get only the probed inputs.
    pub(super) async fn provide_restore_tools(
        &self,
        job: &Job,
        probed: &ProbedHost<'_>,
        say: &mut Say<'_>,
    ) -> Result<ScriptInputs, Finding> {
        let mut host = ScriptInputs::probed(job, &probed.facts);
        let backup = BackupUpload::of_job(job, probed);
        host.backup = backup.as_ref().map(|backup| backup.to.clone());
        let Some(needs) = RestoreNeeds::of(job.op(), &probed.facts.data) else { return Ok(host) };

        let tools = self.tools(job, probed).await?;
        let programs = tools.select(needs, probed.host(), &probed.facts.supervisor)?;
        (host.etcdutl, host.etcd) = (programs.restorer, programs.etcd);
        if needs.etcd {
            host.etcdplan = Some(self.uploads.program(&self.client, probed).await?);
        }

        if let Some(backup) = backup {
            backup.send(&self.client, probed, tools.etcd_version(), say).await?;
        } else if needs.restorer {
            // The replay makes one copy of the database, and the restore makes another.
            let room = probed.room("").await?;
            check_free_space(probed, room.free, 2 * room.database + WAL_SPACE, say)?;
        }

        Ok(host)
    }

    /// Lists etcd's programs on the host. Those beside the unit's etcd, or from its image, come first.
    async fn tools(&self, job: &Job, probed: &ProbedHost<'_>) -> Result<EtcdTools, Finding> {
        if let Some(tools) = probed.tools_of_unit().await? {
            return Ok(tools);
        }

        let folder = private_folder(&self.client, probed.host(), 0).await?;
        let mut changes = job.approval.settings.iter().flatten();
        let planned = changes.find(|change| change.key == SettingName::IMAGE);
        let stored = probed.facts.settings().unwrap_or_default().remove(&SettingName::IMAGE);
        let image = planned.and_then(|change| change.to.clone()).or(stored).unwrap_or_default();
        probed.unpack(&folder, &image).await?;

        let mut tools = probed.tools(&[&folder]).await?;
        // A package may have left another etcd on the host.
        let minor =
            |version: Option<Version>| version.map(|version| (version.major, version.minor));
        let wanted = minor(image_version(&image));
        tools.0.retain(|tool| {
            tool.name != "etcd" || wanted.is_none() || minor(tool.version) == wanted
        });
        Ok(tools)
    }
}

impl<'a> BackupUpload<'a> {
    fn of_job(job: &'a Job, probed: &ProbedHost<'_>) -> Option<Self> {
        let Op::Restore { from: Origin::Backup { path, sha256 }, .. } = job.op() else {
            return None;
        };
        let to =
            format!("{}/backup-{}.db", probed.facts.data.path, sha256.get(..16).unwrap_or(sha256));
        Some(Self { path, sha256, to })
    }

    /// Deletes a backup that an earlier run uploaded, if its digest is wrong. Later steps trust the file by its name,
    /// so that no member is down while it is hashed.
    async fn delete_if_damaged(&self, probed: &ProbedHost<'_>) -> Result<(), Finding> {
        let Self { sha256, to, .. } = self;
        if !probed.room(to).await?.has_backup || probed.has_digest(to, sha256).await? {
            return Ok(());
        }
        probed.run(&["rm", "-f", to]).await.map(drop)
    }

    /// Checks and uploads the backup, unless the host already has it. `etcd` is the version that will run on the
    /// restored data.
    async fn send(
        &self,
        ssh: &SshClient,
        probed: &ProbedHost<'_>,
        etcd: Option<Version>,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        let Self { path, sha256, ref to } = *self;
        let room = probed.room(to).await?;
        if room.has_backup {
            return Ok(());
        }

        let help = "copy the backup that this plan was made from to that path";
        let unpacked =
            UnpackedBackup::open(Path::new(path)).map_err(|finding| finding.help(help))?;
        let upload = Upload::open(unpacked.path()).map_err(|error| {
            Code::CannotReadFile.error(format!("cannot read `{path}`: {error}")).help(help)
        })?;
        if upload.sha256 != sha256 {
            let message = format!("`{path}` is not the backup of this plan: its digest differs");
            return Err(Code::NotReadyForRestore.refusal(message).help(help));
        }

        contents(unpacked.path())?.facts.check_etcd(etcd)?;
        check_free_space(probed, room.free, 2 * upload.size + WAL_SPACE / 2, say)?;

        say(format!("sending the backup to `{}`: {}", probed.host(), Size(upload.size)).into());
        upload.send(ssh, probed.host(), to, "600").await
    }
}

fn check_free_space(
    probed: &ProbedHost<'_>,
    free: Option<u64>,
    needed: u64,
    say: &mut Say<'_>,
) -> Result<(), Finding> {
    let (host, path) = (probed.host(), &probed.facts.data.path);
    let Some(free) = free else {
        say(format!("not checked on `{host}`: whether {} are free in `{path}`", Size(needed))
            .into());
        return Ok(());
    };
    data_owner::check_room_for_restore(host, path, free, needed)
}
