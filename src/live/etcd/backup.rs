//! Backups: saves one member's database to a file that appears only once it is complete, or to a pipe.

use std::error::Error;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use etcd_client::{Client, SnapshotResponse, SnapshotStreaming};
use sha2::{Digest as _, Sha256};
use tokio::fs::File;
use tokio::io::{AsyncWriteExt as _, BufWriter};

use super::ask_member::get_status;
use super::login::is_auth_error;
use super::{Cluster, SnapshotPurpose, error_message, timeouts, with_timeout};
use crate::base::finding::{Code, Finding};
use crate::base::help::StockHint;
use crate::base::url::Url;
use crate::live::storage::PrivateFolder;
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::{LiveMember, Observation};

/// How long the snapshot stream may stall. The member's disk may be busy with other work.
const SILENCE: Duration = Duration::from_secs(30);

type Result<T, E = Box<dyn Error + Send + Sync>> = std::result::Result<T, E>;

/// Why a backup is incomplete.
enum Failure {
    /// The backup was given up, with this error, so that the member's database does not fill up.
    OutOfRoom(Finding),
    Other(Box<dyn Error + Send + Sync>),
}

impl Cluster {
    /// Saves the database to a file, and returns its size in bytes. An existing file is never overwritten,
    /// and the new one appears only once it is complete and synced to disk.
    pub async fn backup(&self, live: &Observation, file: &Path) -> Result<u64, Finding> {
        let (member, endpoint) = backup_source(live)?;
        self.save(live, member, endpoint, file).await.map_err(|failure| {
            failure.into_finding(&format!("cannot back up {member} to `{}`", file.display()))
        })
    }

    /// A member's current revision. A backup that the member sends afterwards has at least this revision.
    pub(crate) async fn revision(&self, endpoint: &Url) -> Result<i64, Finding> {
        let unanswered =
            |error| failed(&format!("cannot back up `{endpoint}`"), &error_message(&error));
        let status = self.ask(endpoint, SILENCE, get_status).await.map_err(unanswered)?;
        Ok(status.header.unwrap_or_default().revision)
    }

    async fn save(
        &self,
        live: &Observation,
        member: &LiveMember,
        endpoint: &Url,
        file: &Path,
    ) -> Result<u64, Failure> {
        if file.exists() {
            return Err(io::Error::from(io::ErrorKind::AlreadyExists).into());
        }

        let folder =
            file.parent().filter(|folder| *folder != Path::new("")).unwrap_or(Path::new("."));
        fs::create_dir_all(folder)?;
        // The temporary file is readable only by its owner, and is deleted if the backup fails or is killed.
        let private = PrivateFolder::new_in(folder)?;
        let partial = tempfile::NamedTempFile::new_in(private.path())?;

        let mut received = File::from_std(partial.reopen()?);
        let size = self.stream(live, member, endpoint, &mut received).await?;
        received.sync_all().await?;

        partial.persist_noclobber(file).map_err(io::Error::from)?;
        // The new name must survive a power failure, too.
        fs::File::open(folder)?.sync_all()?;
        Ok(size)
    }

    /// Writes a member's database to an open file, without syncing it. `progress` gets the bytes received so far.
    pub(crate) async fn receive(
        &self,
        endpoint: &Url,
        file: &mut File,
        mut progress: impl FnMut(u64),
    ) -> Result<()> {
        let mut snapshot = self.snapshot(endpoint).await?;
        let (mut file, mut received) = (BufWriter::with_capacity(1 << 20, file), 0);
        while let Some(message) = self.next_part(endpoint, &mut snapshot).await? {
            file.write_all(message.blob()).await?;
            received += u64::try_from(message.blob().len())?;
            progress(received);
        }
        Ok(file.flush().await?)
    }

    /// Writes the database to a pipe, and returns its size in bytes. After an error, the output is not a valid
    /// backup.
    pub(crate) async fn stream_backup(
        &self,
        live: &Observation,
        mut out: File,
    ) -> Result<u64, Finding> {
        let (member, endpoint) = backup_source(live)?;
        self.stream(live, member, endpoint, &mut out).await.map_err(|failure| {
            let mut finding =
                failure.into_finding(&format!("cannot back up {member} to standard output"));
            if finding.is(Code::SnapshotMayFillDatabase) {
                let help = "if the reader of the pipe is slow, back up to a local directory, and upload that file";
                finding.help.insert(0, help.into());
            }
            finding.detail("the output written so far is not a valid backup")
        })
    }

    /// Writes a member's database to `out`, verifies its digest on the way, and returns its size in bytes.
    ///
    /// Gives up if the member runs out of room meanwhile. A stalled write does not delay that, because tokio writes
    /// files on another thread.
    async fn stream(
        &self,
        live: &Observation,
        member: &LiveMember,
        endpoint: &Url,
        out: &mut File,
    ) -> Result<u64, Failure> {
        let mut out = BufWriter::with_capacity(1 << 20, out);
        // The watch is polled first, so that a stream that is always ready cannot starve it.
        let end = tokio::select! {
            biased;
            error = self.room_runs_out(live, member, SnapshotPurpose::Backup) => {
                self.flush_cancellation(endpoint).await;
                return Err(Failure::OutOfRoom(error));
            }
            end = self.copy_all_but_tail(endpoint, &mut out) => end.map_err(Failure::Other)?,
        };

        let size = end.size;
        let wrong = || format!("the SHA-256 digest does not match, after {size} bytes");
        out.write_all(&end.verified().ok_or_else(|| Failure::Other(wrong().into()))?).await?;
        out.flush().await?;
        Ok(size)
    }

    async fn copy_all_but_tail(
        &self,
        endpoint: &Url,
        out: &mut BufWriter<&mut File>,
    ) -> Result<BackupTail> {
        let (mut snapshot, mut end) = (self.snapshot(endpoint).await?, BackupTail::default());
        while let Some(message) = self.next_part(endpoint, &mut snapshot).await? {
            out.write_all(&end.pass(message.blob())).await?;
        }
        Ok(end)
    }

    /// Sends a request on the connection of a dropped snapshot, so that its cancellation reaches the member now.
    /// Deleting the partial file, which comes next, blocks this thread for as long as the disk stalls.
    async fn flush_cancellation(&self, endpoint: &Url) {
        let _ = self.ask(endpoint, timeouts::ANSWER, get_status).await;
    }

    async fn snapshot(&self, endpoint: &Url) -> Result<SnapshotStreaming> {
        let snapshot = async |mut client: Client| client.snapshot().await;
        Ok(self.ask(endpoint, SILENCE, snapshot).await.map_err(|error| error_message(&error))?)
    }

    /// Receives the next part of a snapshot. etcd may send a refusal in place of the first one.
    async fn next_part(
        &self,
        endpoint: &Url,
        snapshot: &mut SnapshotStreaming,
    ) -> Result<Option<SnapshotResponse>> {
        let part = with_timeout(SILENCE, snapshot.message()).await;
        let part = part.map_err(|error| error_message(&self.naming_user(endpoint, error)))?;

        // If etcd cannot read its database file, it sends empty parts forever.
        if part.as_ref().is_some_and(|it| it.blob().is_empty() && it.remaining_bytes() > 0) {
            return Err(
                "etcd has stopped sending data; check that its database file still exists".into()
            );
        }
        Ok(part)
    }
}

impl Failure {
    /// `what` says which backup failed.
    fn into_finding(self, what: &str) -> Finding {
        match self {
            Self::OutOfRoom(error) => {
                Finding { message: format!("{what}: {}", error.message.as_str()).into(), ..error }
            }
            Self::Other(error) => failed(what, &error.to_string()),
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Other(error.into())
    }
}

/// The last bytes of a backup stream, which are written only once the digest matches.
#[derive(Default)]
struct BackupTail {
    bytes: Vec<u8>,
    /// The running digest of all bytes before the held-back ones.
    digest: Sha256,
    /// The size of the whole stream so far.
    size: u64,
}

impl BackupTail {
    /// How many bytes are held back: the 32 of the digest, and the last 32 of the database.
    ///
    /// Holding back only the digest would not be enough: a database without a digest can still be restored, as the
    /// output of `salvage` is.
    const LENGTH: usize = 64;

    /// Appends the next chunk of the stream, and returns the bytes that no longer need to be held back.
    fn pass(&mut self, next: &[u8]) -> Vec<u8> {
        self.size += u64::try_from(next.len()).unwrap_or_default();
        let mut passed = [&self.bytes, next].concat();
        self.bytes = passed.split_off(passed.len().saturating_sub(Self::LENGTH));
        self.digest.update(&passed);
        passed
    }

    /// Returns the held-back bytes if the digest matches.
    fn verified(self) -> Option<Vec<u8>> {
        let (content, expected) = self.bytes.split_last_chunk::<32>()?;
        (*self.digest.chain_update(content).finalize() == *expected).then_some(self.bytes)
    }
}

fn failed(what: &str, reason: &str) -> Finding {
    let finding = Code::BackupFailed.error(format!("{what}: {reason}"));
    if is_auth_error(reason) {
        return finding.help(StockHint::LogInAsRoot);
    }
    finding
}

/// The voter to back up: a healthy one, preferably a follower. Without a quorum, the one that lags least.
pub(crate) fn backup_source(live: &Observation) -> Result<(&LiveMember, &Url), Finding> {
    let voters = live.voters();
    let answering = voters.filter_map(|voter| Some((voter, voter.endpoint.as_ref()?)));
    let best = answering.min_by_key(|(voter, _)| {
        (voter.health != Health::Healthy, live.leads(voter), voter.lag.unwrap_or(u64::MAX))
    });
    best.ok_or_else(|| {
        Code::NoVoterForBackup.not_yet("no voter answers, so there is nothing to back up")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_stream_is_written_only_if_its_digest_matches() {
        let database: Vec<u8> = (0..=255).cycle().take(1024).collect();
        let mut whole = [database.as_slice(), &Sha256::digest(&database)].concat();
        let written = |stream: &[u8], size| {
            let mut end = BackupTail::default();
            let passed: Vec<u8> = stream.chunks(size).flat_map(|chunk| end.pass(chunk)).collect();
            [passed, end.verified().unwrap_or_default()].concat()
        };
        for size in [1, 50, 1024, 2000] {
            assert_eq!(written(&whole, size), whole);
        }
        whole.swap(1, 2);
        assert!(written(&whole, 512).len() < database.len());
    }
}
