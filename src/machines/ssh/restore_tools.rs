//! Provides what a restore needs on its host: etcdplan, etcd's programs, the backup, and disk space. This happens
//! before any member is stopped.

use std::path::Path;

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::text::Say;
use crate::base::version::Version;
use crate::cluster::action::Origin;
use crate::cluster::op::Op;
use crate::config::SettingName;
use crate::evidence::hosts::{DataState, Supervisor, WalOwner, image_version};
use crate::machines::data_owner::{self, WAL_SPACE};
use crate::machines::script::ScriptInputs;
use crate::machines::ssh::SshDriver;
use crate::machines::ssh::probe::{EtcdTool, ProbedHost};
use crate::machines::ssh::script_runner::SshClient;
use crate::machines::ssh::upload::{Upload, private_folder};
use crate::plan::job::Job;
use crate::storage::{UnpackedBackup, contents};

/// A backup that is uploaded to the host for a restore.
struct BackupUpload<'a> {
    /// The backup's path on this machine.
    path: &'a str,
    sha256: &'a str,
    /// The backup's path on the host: in the data directory, whose disk is sized for the database.
    to: String,
}

impl SshDriver {
    /// Finds or uploads the programs and the backup that a restore needs on its host, and reports each upload to `say`.
    pub(in crate::machines) async fn prepare_restore(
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

    pub(in crate::machines) async fn delete_uploaded_backup(
        &self,
        job: &Job,
    ) -> Result<(), Finding> {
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
        let (restored, from) = match job.op() {
            Op::Restore { cluster, new_member, from, .. } => {
                (Some(WalOwner { member: new_member, cluster }), from)
            }
            Op::ForceNewCluster { .. } => (None, &Origin::Log),
            _ => return Ok(host),
        };

        let (data, in_place) = (&probed.facts.data, restored.is_none());
        let backup = BackupUpload::of_job(job, probed);
        host.backup = backup.as_ref().map(|backup| backup.to.clone());
        if !in_place && data.state == DataState::Whole && data.owner == restored {
            return Ok(host);
        }

        let tools = self.tools(job, probed).await?;
        let etcd = tools.iter().find(|tool| tool.name == "etcd" && tool.version.is_some());
        if !in_place {
            let found =
                restorer(&tools, etcd).ok_or_else(|| missing_tool(probed, "etcdutl", &tools))?;
            host.etcdutl = Some(found.path.clone());
        }
        if *from == Origin::Log {
            host.etcd =
                Some(etcd.ok_or_else(|| missing_tool(probed, "etcd", &tools))?.path.clone());
            host.etcdplan = Some(self.uploads.program(&self.client, probed).await?);
        }

        self.uploads.drain_notices().into_iter().for_each(&mut *say);
        if let Some(backup) = backup {
            backup.send(&self.client, probed, etcd.and_then(|etcd| etcd.version), say).await?;
        } else if !in_place {
            // The replay makes one copy of the database, and the restore makes another.
            let room = probed.room("").await?;
            check_free_space(probed, room.free, 2 * room.database + WAL_SPACE, say)?;
        }

        Ok(host)
    }

    /// Lists etcd's programs on the host. Those beside the unit's etcd, or from its image, come first.
    async fn tools(&self, job: &Job, probed: &ProbedHost<'_>) -> Result<Vec<EtcdTool>, Finding> {
        if let Some(unit) = probed.facts.supervisor.plain_unit()
            && let Some(program) = unit.program.clone()
        {
            let real = probed.run(&["readlink", "-f", &program]).await?.unwrap_or_default();
            let folders = [&program, &real].map(|path| path.rsplit_once('/').unwrap_or_default().0);
            return probed.tools(&folders).await;
        }

        let folder = private_folder(&self.client, probed.host(), 0).await?;
        let changes =
            self.approved.iter().flatten().filter(|approved| approved.member == job.member);
        let planned = changes
            .flat_map(|approved| &approved.changes)
            .find(|change| change.key == SettingName::IMAGE);
        let stored = probed.facts.settings().unwrap_or_default().remove(&SettingName::IMAGE);
        let image = planned.and_then(|change| change.to.clone()).or(stored).unwrap_or_default();
        probed.unpack(&folder, &image).await?;

        let mut tools = probed.tools(&[&folder]).await?;
        // A package may have left another etcd on the host.
        let minor =
            |version: Option<Version>| version.map(|version| (version.major, version.minor));
        let wanted = minor(image_version(&image));
        tools.retain(|tool| {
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

/// Chooses the program that restores a snapshot for this etcd: etcdctl up to 3.5, and etcdutl from 3.5 on. The
/// programs of 3.4 and 3.5 write the same format.
fn restorer<'t>(tools: &'t [EtcdTool], etcd: Option<&EtcdTool>) -> Option<&'t EtcdTool> {
    let format = |version: Version| (version.major, version.minor.max(5));
    let wanted = etcd.and_then(|etcd| etcd.version);
    let fits = |tool: &&EtcdTool| {
        let Some(version) = tool.version else { return false };
        let restores =
            tool.name == "etcdutl" || (tool.name == "etcdctl" && format(version) == (3, 5));
        restores && wanted.is_none_or(|wanted| format(wanted) == format(version))
    };

    let is_other = |tool: &EtcdTool| {
        tool.version.map(|version| version.minor) != wanted.map(|version| version.minor)
    };
    tools.iter().filter(fits).min_by_key(|tool| is_other(tool))
}

fn missing_tool(probed: &ProbedHost<'_>, program: &str, tools: &[EtcdTool]) -> Finding {
    let found = tools.iter().map(|EtcdTool { path, version, .. }| match version {
        Some(version) => format!("found: `{path}`, version {version}"),
        None => format!("found: `{path}`, which is a script or does not run"),
    });
    let mut found: Vec<_> = found.collect();
    found.dedup();

    // A wrapper of that name must stay where it is.
    let is_taken = tools
        .iter()
        .any(|tool| tool.version.is_none() && tool.path == format!("/usr/local/bin/{program}"));
    let folder = if is_taken { "/opt/bin" } else { "/usr/local/bin" };
    let places = match probed.facts.supervisor {
        Supervisor::Kubelet(_) => "in its running container, in its image with `ctr`",
        _ if probed.facts.supervisor.container().is_some() => "in its image",
        _ => "beside its etcd",
    };

    Code::NotReadyForRestore
        .refusal(format!("`{}` has no `{program}` for the restore", probed.host()))
        .detail(format!("searched {places}, on `PATH` and in `/usr/local/bin`"))
        .details(found)
        .help(format!("install it in `{folder}` on that host, in the same version as etcd"))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_restorer_fits_etcd() {
        let chosen = |found: &str| {
            let tools = found.split(' ').map(|word| {
                let (name, version) = word.split_once('@').unwrap();
                EtcdTool { name: name.into(), path: word.into(), version: version.parse().ok() }
            });
            let tools: Vec<_> = tools.collect();
            restorer(&tools, tools.first()).map(|tool| tool.path.clone()).unwrap_or_default()
        };
        assert_eq!(chosen("etcd@3.4.23 etcdutl@3.5.30 etcdctl@3.4.23"), "etcdctl@3.4.23");
        assert_eq!(chosen("etcd@3.5.30 etcdutl@3.5.16 etcdctl@3.5.30"), "etcdutl@3.5.16");
        assert_eq!(chosen("etcd@3.5.30 etcdutl@3.6.16 etcdctl@3.5.30"), "etcdctl@3.5.30");
        assert_eq!(chosen("etcd@3.6.16 etcdutl@broken etcdutl@3.5.30 etcdctl@3.6.16"), "");
    }
}
