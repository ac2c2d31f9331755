//! A restore drill: restores a backup into a private etcd, starts that, and reads it.
//!
//! The backup holds every secret, and its passwords may be long forgotten. So the private etcd runs without
//! authentication, and listens only on Unix sockets in a folder that no other user can enter. Its only member is
//! itself, so it contacts nobody.

mod programs;

use std::fmt::Display;
use std::fs::{self, File};
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf, absolute};
use std::time::Duration;

use etcd_client::{Channel, Client, GetOptions};
use hyper_util::rt::TokioIo;
use serde::Serialize;
use tokio::net::UnixStream;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Endpoint;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, ServiceExt as _, service_fn};

use super::error_message;
use crate::base::amount::{Size, in_seconds};
use crate::base::finding::{Code, Finding};
use crate::base::version::Version;
use crate::live::storage::{
    PrivateFolder, UnpackedBackup, cause_of_failure, disable_authentication, members_in_database,
};
use crate::model::cluster::survey::ListedMember;
use crate::model::evidence::remains::BackupFacts;

pub(crate) use programs::{EtcdPrograms, snapshot_tool, tool_command};

/// The file of the client socket. Before 3.5.13, etcd wants a port in its name.
const SOCKET: &str = "client:0";

/// The peer URL that the private etcd advertises. Nothing listens there.
const PEER_URL: &str = "http://127.0.0.1:0";

/// The flags that identify the member, which are the same for the restore and the start.
const IDENTITY: [&str; 4] = [
    "--name=drill",
    "--data-dir=data",
    "--initial-cluster=drill=http://127.0.0.1:0",
    "--initial-advertise-peer-urls=http://127.0.0.1:0",
];

const SERVER_FLAGS: [&str; 7] = [
    "--listen-client-urls=unix://client:0",
    "--advertise-client-urls=unix://client:0",
    "--listen-peer-urls=unix://peer:0",
    "--enable-grpc-gateway=false",
    "--quota-backend-bytes=-1",
    // A single member has no leader to wait for.
    "--heartbeat-interval=10",
    "--election-timeout=100",
];

/// The disk space for the WAL, in bytes. etcd reserves two files of 64 MB.
const WAL_SIZE: u64 = 128_000_000;

/// How long the restored etcd may take to start, for each GiB of data or part of one. It reads the whole database
/// first.
const START_LIMIT: Duration = Duration::from_secs(300);

/// The result of a successful restore drill.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DrillResult {
    /// The version of the etcd that served the restored data.
    pub etcd_version: Version,
    pub revision: u64,
    pub keys: u64,
    /// The time from the start of the restore until etcd answered.
    #[serde(rename = "seconds", with = "in_seconds")]
    pub time: Duration,
}

impl EtcdPrograms {
    /// Restores a backup into a private etcd, and checks that it serves exactly `keys` keys at the backup's revision.
    pub(crate) async fn drill(
        &self,
        backup: &UnpackedBackup,
        facts: &BackupFacts,
        keys: u64,
    ) -> Result<DrillResult, Finding> {
        self.check_version(backup.source(), facts.version)?;
        let folder = PrivateFolder::with_room(Size(facts.size.0 + WAL_SIZE))?;
        let began = Instant::now();

        let failed = |reason: &dyn Display| {
            Code::TestRestoreFailed
                .error(format!("`{}` was not restored", backup.source().display()))
                .detail(reason)
        };
        let with_log = |reason: BoxError| failed(&reason).details(cause_in_log(&folder));

        let members = self.restore(backup.path(), &folder).await.map_err(with_log)?;
        self.check_is_alone(&members)?;
        let served = self.start_and_read(facts, &folder).await.map_err(with_log)?;
        if served != keys {
            return Err(failed(&format!("etcd serves {served} keys, and the file has {keys}")));
        }

        Ok(DrillResult {
            etcd_version: self.version,
            revision: facts.revision,
            keys: served,
            time: began.elapsed(),
        })
    }

    /// Restores a database into `folder` with authentication disabled, and returns the members that it lists.
    async fn restore(
        &self,
        database: &Path,
        folder: &PrivateFolder,
    ) -> Result<Vec<ListedMember>, BoxError> {
        let mut restore = tool_command(&self.restorer);
        restore.args(["snapshot", "restore"]).args(IDENTITY).arg(absolute(database)?);
        let status = spawn(restore, folder)?.wait().await?;
        if !status.success() {
            return Err(format!("`{}` exited with {status}", self.restorer.display()).into());
        }

        let data = folder.path().join("data");
        disable_authentication(&data)?;
        Ok(members_in_database(&data)?)
    }

    /// Fails if the restored etcd would contact the real cluster. From 3.6 on, etcd takes its members from the
    /// database, where an older tool leaves those of the real cluster.
    fn check_is_alone(&self, members: &[ListedMember]) -> Result<(), Finding> {
        let is_real = |member: &ListedMember| member.peer_urls.to_string() != PEER_URL;
        if self.version < Version::new(3, 6, 0) || !members.iter().any(is_real) {
            return Ok(());
        }

        let (tool, etcd) = (self.restorer.display(), self.version);
        Err(Code::TestRestoreNeedsEtcd
            .error(format!("`{tool}` is too old for etcd {etcd}"))
            .detail(
                "its restore keeps the real members in the database, and etcd would contact them",
            )
            .help(format!(
                "put the `etcdutl` of {etcd} beside that etcd, or name it: `--etcdutl PROGRAM`"
            )))
    }

    /// Starts etcd on the restored data, counts the keys at the backup's revision, and stops it again.
    async fn start_and_read(
        &self,
        facts: &BackupFacts,
        folder: &PrivateFolder,
    ) -> Result<u64, BoxError> {
        let mut etcd = tool_command(&self.etcd);
        etcd.args(IDENTITY).args(SERVER_FLAGS);
        let mut etcd = spawn(etcd, folder)?;

        let limit = START_LIMIT.saturating_mul(facts.size.0.div_ceil(1 << 30).try_into()?);
        let keys = tokio::select! {
            keys = timeout(limit, count_keys(folder, facts.revision)) => keys,
            status = etcd.wait() => {
                return Err(format!("`{}` exited with {}", self.etcd.display(), status?).into());
            }
        };
        etcd.kill().await?;
        keys.map_err(|_| format!("etcd has not answered within {} s", limit.as_secs()))?
    }
}

fn spawn(mut program: Command, folder: &PrivateFolder) -> Result<Child, BoxError> {
    let log = File::create(folder.path().join("log"))?;
    folder.contain(program.as_std_mut());
    Ok(program.stdout(log.try_clone()?).stderr(log).spawn()?)
}

/// Waits until etcd serves, and counts its keys at the backup's revision. Later revisions may lack keys whose leases
/// expired.
async fn count_keys(folder: &PrivateFolder, revision: u64) -> Result<u64, BoxError> {
    let opened = File::open(folder.path())?;
    let socket = short_path(folder, &opened).join(SOCKET);
    while !socket.exists() {
        sleep(Duration::from_millis(10)).await;
    }

    let connector = service_fn(move |_| {
        let socket = socket.clone();
        async { UnixStream::connect(socket).await.map(TokioIo::new) }
    });
    let channel = Endpoint::from_static("http://drill").connect_with_connector_lazy(connector);
    let channel = Channel::Custom(BoxCloneSyncService::new(channel.map_err(Into::into)));
    let mut client = Client::from_channel(channel, None).await?;

    let all =
        GetOptions::new().with_all_keys().with_count_only().with_revision(revision.try_into()?);
    loop {
        match Box::pin(client.get("", Some(all.clone()))).await {
            Ok(answer) => return Ok(answer.count().try_into()?),
            Err(etcd_client::Error::GRpcStatus(status))
                if status.code() == tonic::Code::Unavailable =>
            {
                sleep(Duration::from_millis(10)).await;
            }
            Err(error) => return Err(error_message(&error).into()),
        }
    }
}

/// Returns a short path to an open directory, through `/proc` if possible. A socket's path is limited to about 100
/// bytes.
fn short_path(folder: &PrivateFolder, opened: &File) -> PathBuf {
    let short = PathBuf::from(format!("/proc/self/fd/{}", opened.as_raw_fd()));
    if short.exists() { short } else { folder.path().to_owned() }
}

/// The line of the last program's output that most likely says why it failed.
fn cause_in_log(folder: &PrivateFolder) -> Option<String> {
    let log = fs::read(folder.path().join("log")).ok()?;
    Some(cause_of_failure(&String::from_utf8_lossy(&log))?.to_owned())
}
