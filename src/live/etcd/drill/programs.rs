//! Finds etcd's programs on this machine.

use std::env;
use std::path::{Path, PathBuf, absolute};
use std::process::Stdio;

use tokio::process::Command;

use crate::base::finding::{Code, Finding};
use crate::base::version::Version;

/// The programs that a restore needs, by their absolute paths.
#[derive(Debug)]
pub(crate) struct EtcdPrograms {
    pub(super) etcd: PathBuf,
    pub(super) version: Version,
    /// The program that restores backups: etcdutl, or an older etcdctl.
    pub(crate) restorer: PathBuf,
}

impl EtcdPrograms {
    /// Locates etcd and its restore tool. A program that is not given is searched for beside etcd and on `PATH`.
    pub(crate) async fn find(etcd: Option<&Path>, etcdutl: Option<&Path>) -> Result<Self, Finding> {
        let missing = |what: String| {
            Code::TestRestoreNeedsEtcd
                .error(format!("a restore needs etcd's programs: {what}"))
                .detail(
                    "the restore runs `etcd` and `etcdutl`; up to etcd 3.5, `etcdctl` can replace \
                     `etcdutl`",
                )
                .help(
                    "put them on `PATH`, or give the path of an etcd binary that has the other \
                     programs in its directory: `--etcd PROGRAM`",
                )
        };

        let named = etcd.unwrap_or(Path::new("etcd"));
        let etcd =
            locate(named).ok_or_else(|| missing(format!("`{}` was not found", named.display())))?;
        let version = version(&etcd, "--version").await;
        let version = version
            .ok_or_else(|| missing(format!("`{}` does not print a version", etcd.display())))?;

        let restorer = match etcdutl {
            Some(named) => locate(named),
            None => snapshot_tool(etcd.parent()).await,
        };
        let restorer = restorer.ok_or_else(|| missing("`etcdutl` was not found".to_owned()))?;
        Ok(Self { etcd, version, restorer })
    }

    /// Fails if etcd's minor version is older than the backup needs. An older etcd may start on newer data, which
    /// proves nothing.
    pub(super) fn check_version(
        &self,
        backup: &Path,
        needed: Option<Version>,
    ) -> Result<(), Finding> {
        let Some(Version { major, minor, .. }) =
            needed.filter(|needed| self.version.is_minor_before(*needed))
        else {
            return Ok(());
        };
        Err(Code::TestRestoreNeedsEtcd
            .error(format!("`{}` needs etcd {major}.{minor} or later", backup.display()))
            .detail(format!("`{}` is {}", self.etcd.display(), self.version))
            .help(format!("give the path of an etcd {major}.{minor} binary: `--etcd PROGRAM`")))
    }
}

/// Finds the program that reads and restores backups: etcdutl from 3.5 on, or etcdctl up to 3.5. The `preferred`
/// directory is searched before `PATH`.
pub(crate) async fn snapshot_tool(preferred: Option<&Path>) -> Option<PathBuf> {
    for folder in preferred.into_iter().chain([Path::new("")]) {
        if let Some(etcdutl) = locate(&folder.join("etcdutl")) {
            return Some(etcdutl);
        }
        if let Some(etcdctl) = locate(&folder.join("etcdctl"))
            && version(&etcdctl, "version")
                .await
                .is_some_and(|version| version < Version::new(3, 6, 0))
        {
            return Some(etcdctl);
        }
    }
    None
}

/// Builds a command for one of etcd's programs with a minimal environment. Our own may hold a password, or variables
/// that conflict with the flags.
pub(crate) fn tool_command(program: &Path) -> Command {
    let mut command = Command::new(program);
    let inherited = ["PATH", "ETCD_UNSUPPORTED_ARCH"].map(|name| Some((name, env::var_os(name)?)));
    command.env_clear().envs(inherited.into_iter().flatten());
    command.env("ETCDCTL_API", "3").stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Finds a program as a shell does: a name without a slash is searched on `PATH`.
fn locate(program: &Path) -> Option<PathBuf> {
    let candidates = if program.components().count() > 1 {
        vec![program.to_owned()]
    } else {
        env::split_paths(&env::var_os("PATH")?).map(|folder| folder.join(program)).collect()
    };
    absolute(candidates.into_iter().find(|path| path.is_file())?).ok()
}

/// Runs a program, and parses its version from a line such as `etcd Version: 3.5.30` or `etcdctl version: 3.5.30`.
async fn version(program: &Path, argument: &str) -> Option<Version> {
    let stdout = tool_command(program).arg(argument).output().await.ok()?.stdout;
    String::from_utf8_lossy(&stdout)
        .lines()
        .find_map(|line| line.split_once("ersion: "))?
        .1
        .parse()
        .ok()
}
