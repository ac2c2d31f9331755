//! The questions of a recovery: which programs a host has, what they say about its data, and how much room it has.

use crate::base::finding::Finding;
use crate::base::version::Version;
use crate::live::drivers::script::UNLIMITED;
use crate::live::drivers::ssh::probe::installation::Installation;
use crate::live::drivers::ssh::probe::readiness::{tools, tools_of_unit};
use crate::live::drivers::ssh::probe::session::{ProbeAnswer, question};
use crate::live::drivers::ssh::probe::{ProbedHost, readiness};
use crate::model::evidence::hosts::{EtcdStarter, EtcdTools};

/// The etcdplan on a host's `PATH`.
#[derive(Debug)]
pub(in crate::live::drivers::ssh) struct InstalledEtcdplan {
    pub path: String,
    pub sha256: String,
    /// The output of `etcdplan --version`.
    pub version: String,
}

/// The free space and contents of a data directory before a restore. Sizes are in bytes.
#[derive(Debug)]
pub(in crate::live::drivers::ssh) struct RestoreSpace {
    /// The free space, including the leftovers of an interrupted restore, which are deleted first.
    pub free: Option<u64>,
    /// The size of the largest database, including those in renamed data.
    pub database: u64,
    /// Whether the backup has been uploaded.
    pub has_backup: bool,
}

impl ProbedHost<'_> {
    pub(in crate::live::drivers::ssh) fn host(&self) -> &str {
        &self.target.host
    }

    /// Whether the member's supervisor may start etcd by itself.
    pub(in crate::live::drivers::ssh) fn is_supervised(&self) -> bool {
        self.facts.supervisor.owns_data()
            && self.found.installation.as_ref().is_some_and(Installation::is_in_use)
    }

    /// Returns the unit, manifest or container that may start the member by itself.
    pub(in crate::live::drivers::ssh) fn starter(&self) -> Option<EtcdStarter> {
        self.found.installation.as_ref().filter(|_| self.is_supervised()).map(Installation::starter)
    }

    /// Whether the host has an etcd process whose WAL was not found, as after its data was deleted.
    pub(in crate::live::drivers::ssh) fn runs_etcd_without_ids(&self) -> bool {
        let inventory = &self.inventory;
        let owned = || inventory.directories.values().filter(|it| it.data.owner.is_some());
        inventory.processes.iter().any(|process| !owned().any(|it| inventory.uses(process, it)))
    }

    /// Asks the installed etcd binary for its version. Works only if a systemd unit runs it without a container.
    pub(in crate::live::drivers::ssh) async fn installed_version(
        &self,
    ) -> Result<Option<Version>, Finding> {
        // If the settings were not understood, the program may be a wrapper that starts etcd with any arguments.
        let program = self.facts.supervisor.plain_unit().and_then(|unit| unit.program.as_ref());
        let (Some(program), Some(_)) = (program, &self.facts.stored) else { return Ok(None) };

        let account = readiness::account(&self.facts, self.found.installation.as_ref());
        let answers =
            self.inventory.session.ask(&[account, question("version", [program])]).await?;
        Ok(answers.last().and_then(|answer| readiness::installed(answer, None)))
    }

    /// Returns the path of the etcdplan binary that this command uploaded, if the host still has it.
    pub(in crate::live::drivers::ssh) async fn uploaded(&self) -> Result<Option<String>, Finding> {
        Ok(self.ask("uploaded".to_owned()).await?.get("path").map(str::to_owned))
    }

    pub(in crate::live::drivers::ssh) async fn installed(
        &self,
    ) -> Result<Option<InstalledEtcdplan>, Finding> {
        let answer = self.ask("installed".to_owned()).await?;
        let get = |name| answer.get(name).unwrap_or_default().to_owned();
        let installed = |path: &str| InstalledEtcdplan {
            path: path.to_owned(),
            sha256: get("digest"),
            version: get("version"),
        };
        Ok(answer.get("path").map(installed))
    }

    /// Runs a program on the host and returns its output, in the inner `Err` if the program failed.
    pub(in crate::live::drivers::ssh) async fn run(
        &self,
        arguments: &[&str],
    ) -> Result<Result<String, String>, Finding> {
        Ok(outcome(&self.ask(question("outcome", arguments)).await?))
    }

    /// [`run`](Self::run), for a program that reads a whole database. It may take as long as it makes progress.
    pub(in crate::live::drivers::ssh) async fn run_on_data(
        &self,
        arguments: &[&str],
    ) -> Result<Result<String, String>, Finding> {
        Ok(outcome(&self.ask(question("reading", arguments)).await?))
    }

    /// Whether a file on the host has this SHA-256 digest. There is no timeout: only `apply` calls this, and its
    /// `--timeout` applies.
    pub(in crate::live::drivers::ssh) async fn has_digest(
        &self,
        path: &str,
        sha256: &str,
    ) -> Result<bool, Finding> {
        let questions = [question("outcome", ["sha256sum", path])];
        let answers = self.inventory.session.ask_within(UNLIMITED, &questions).await?;
        Ok(answers.iter().any(|answer| outcome(answer).is_ok_and(|line| line.contains(sha256))))
    }

    /// Lists etcd's programs in these directories, and then those on `PATH`.
    pub(in crate::live::drivers::ssh) async fn tools(
        &self,
        folders: &[&str],
    ) -> Result<EtcdTools, Finding> {
        Ok(tools(&self.ask(question("tools", folders)).await?))
    }

    /// Lists etcd's programs, beginning with those beside the unit's etcd. Returns `None` if no unit runs etcd itself.
    pub(in crate::live::drivers::ssh) async fn tools_of_unit(
        &self,
    ) -> Result<Option<EtcdTools>, Finding> {
        let Some(question) = tools_of_unit(&self.facts) else { return Ok(None) };
        Ok(Some(tools(&self.ask(question).await?)))
    }

    /// Copies etcd's programs into `folder`, from the image or from the member's running container.
    pub(in crate::live::drivers::ssh) async fn unpack(
        &self,
        folder: &str,
        image: &str,
    ) -> Result<(), Finding> {
        if !image.is_empty()
            && let Some(container) = self.facts.supervisor.container()
        {
            return self
                .ask(question("unpack_image", [folder, &container.engine.to_string(), image]))
                .await
                .map(drop);
        }

        let pid = self.facts.process.as_ref().map_or_default(|process| process.pid.to_string());
        self.ask(question("unpack", [folder, image, &pid, &self.facts.data.path])).await.map(drop)
    }

    pub(in crate::live::drivers::ssh) async fn room(
        &self,
        backup: &str,
    ) -> Result<RestoreSpace, Finding> {
        let answer = self.ask(question("room", [&self.facts.data.path, backup])).await?;
        let bytes = |line: &str| Some(1024 * line.split_whitespace().next()?.parse::<u64>().ok()?);
        let leftover = answer.get("leftover").and_then(bytes).unwrap_or_default();
        Ok(RestoreSpace {
            free: answer.get("free").and_then(bytes).map(|free| free + leftover),
            database: answer.all("database").filter_map(bytes).max().unwrap_or_default(),
            has_backup: answer.get("backup").is_some(),
        })
    }

    pub(super) async fn ask(&self, question: String) -> Result<ProbeAnswer, Finding> {
        self.inventory.session.ask_one(question).await
    }
}

/// Returns a program's output, in `Err` if it failed. The last line of the answer is its exit status.
fn outcome(ProbeAnswer(answer): &ProbeAnswer) -> Result<String, String> {
    let (output, status) = answer.rsplit_once('\n').unwrap_or(("", answer));
    let output = output.trim().to_owned();
    if status == "0" { Ok(output) } else { Err(output) }
}
