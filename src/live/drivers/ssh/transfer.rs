//! Moves a member's data to another host. The data streams through etcdplan, so the hosts need no ssh keys for
//! each other.
//!
//! ```text
//! while it runs:  pass, pass ...
//! while it is down:  pass ── compare all digests ── rename the copy into place ── rename the old data
//! ```
//!
//! A pass sends the blocks whose digests differ, and reads them back. So the last pass is right whatever came
//! before it: no pass, an interrupted one, or a copy that etcd's writes have torn.

mod batch;
mod contents;
mod only_voter;
mod pass;
pub(crate) mod progress;

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::try_join;

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::text::Text;
use crate::live::drivers::script::{Script, ScriptInputs, quote};
use crate::live::drivers::ssh::SshDriver;
use crate::live::drivers::ssh::script_runner::{RunningScript, SshClient};
use crate::model::cluster::member::Name;
use crate::model::evidence::hosts::{DataState, HostFacts};
use crate::plan::job::Job;

use batch::BLOCK;
use contents::DirectoryDigests;
use progress::CopyMeter;

pub(crate) use progress::CopyProgress;

/// The size in bytes above which a copy pass over a running member's data is repeated, because much will have changed
/// in the meantime.
const LONG_PASS: u64 = 64 << 20;

/// The maximum number of copy passes while the member still runs. Clients may write faster than the network can copy.
const MAX_PASSES: usize = 3;

/// How long a stream may stall. ssh itself notices a host that is gone, so this limit is for a disk that hangs.
const STALL: Duration = Duration::from_secs(600);

const HELP: &str = "check the disks of both hosts, and run the same command again";

/// The callback for the progress of a copy.
pub(in crate::live) type OnProgress<'a> = dyn FnMut(&CopyProgress) + Send + 'a;

/// The digests of each member's data and of its copy, from earlier passes of this run. Without them, the next pass
/// only has to read more.
#[derive(Debug, Default)]
pub(super) struct DigestCache(Mutex<BTreeMap<Name, (DirectoryDigests, DirectoryDigests)>>);

/// A transfer of a member's data from its old host to its new host.
struct DataTransfer<'a> {
    source: TransferHost<'a>,
    target: TransferHost<'a>,
}

/// The source or target host of a move, with its freshly probed facts and its known block digests.
struct TransferHost<'a> {
    ssh: &'a SshClient,
    job: Job,
    facts: HostFacts,
    contents: DirectoryDigests,
}

impl SshDriver {
    /// Copies a running member's data ahead of the job that will move it. Returns a line for the operator.
    pub(in crate::live) async fn copy_ahead(
        &self,
        job: &Job,
        on_progress: &mut OnProgress<'_>,
    ) -> Result<Text, Finding> {
        let (mut transfer, meter) = (self.transfer(job).await?, CopyMeter::new(on_progress));
        let mut sent = 0;
        for _ in 0..MAX_PASSES {
            let now = transfer.pass("list_source", &meter).await?;
            sent += now;
            if now <= LONG_PASS {
                break;
            }
        }

        let DataTransfer { source, target } = transfer;
        let (member, host) = (&job.member, target.host());
        let line = format!("sent {} to `{host}` while {member} was running", Size(sent));
        self.digests.keep(member, (source.contents, target.contents));
        Ok(line.into())
    }

    /// Moves the data of a stopped member to its new host. Returns a line for the operator.
    pub(in crate::live) async fn move_data(
        &self,
        job: &Job,
        on_progress: &mut OnProgress<'_>,
    ) -> Result<Text, Finding> {
        let mut transfer = self.transfer(job).await?;
        let was_placed = transfer.target.has_data();
        let what = if was_placed && !transfer.source.has_data() {
            "an earlier run sent the data".to_owned()
        } else {
            let list = "lock_host\nkeep_down\nlist_source";
            let sent = transfer.pass(list, &CopyMeter::new(on_progress)).await;
            let sent = sent.and_then(|sent| transfer.verify().map(|()| sent));
            let sent = sent.map_err(|why| if was_placed { half_done(job, why) } else { why })?;

            if let Err(why) = transfer.target.call("put_in_place").await {
                // After a lost connection, the script may still be at work.
                let has_ended = why.severity != Severity::NotYet;
                let now = self.probe(&transfer.target.job).await;
                let is_empty = now.is_ok_and(|now| now.facts.data.state == DataState::Empty);
                return Err(if has_ended && is_empty { why } else { half_done(job, why) });
            }

            let (sent, all) = (Size(sent), Size(transfer.source.contents.size()));
            format!("sent {sent} of {all} while {} was down", job.member)
        };

        let lines = transfer.source.call("leave").await.map_err(|why| half_done(job, why))?;
        let kept = lines.iter().find_map(|line| line.strip_prefix("kept ")).unwrap_or_default();
        Ok(format!("{what}; `{}` keeps the old data in {kept}", transfer.source.host()).into())
    }

    async fn transfer(&self, job: &Job) -> Result<DataTransfer<'_>, Finding> {
        let stop = job.stop_before().ok_or_else(|| cannot_copy(job))?;
        let start = job.start_there();
        let end = async |job: Job, contents| {
            let facts = self.probe(&job).await?.facts;
            Ok::<_, Finding>(TransferHost { ssh: &self.client, job, facts, contents })
        };

        let (data, copy) = self.digests.take(&stop.member);
        let (source, target) = try_join(end(stop, data), end(start, copy)).await?;
        if target.facts.data.is_guess {
            return Err(cannot_copy(&target.job)
                .detail("no setting on that host specifies a data directory")
                .help("set `host.dataDir` in the topology file"));
        }
        Ok(DataTransfer { source, target })
    }
}

impl DigestCache {
    fn take(&self, member: &Name) -> (DirectoryDigests, DirectoryDigests) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(member).unwrap_or_default()
    }

    fn keep(&self, member: &Name, digests: (DirectoryDigests, DirectoryDigests)) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(member.clone(), digests);
    }
}

impl DataTransfer<'_> {
    /// Fails if the copy differs from the source, by the digests that each host has computed from its own files.
    fn verify(&self) -> Result<(), Finding> {
        let Some(name) = self.source.contents.first_difference(&self.target.contents) else {
            return Ok(());
        };
        Err(cannot_copy(&self.target.job)
            .detail(format!("`{name}` differs from the file on `{}`", self.source.host()))
            .help(HELP))
    }
}

impl TransferHost<'_> {
    fn host(&self) -> &str {
        &self.job.place().host
    }

    fn has_data(&self) -> bool {
        let data = &self.facts.data;
        let ids = data.owner.zip(self.job.live.as_ref());
        data.state == DataState::Whole && ids.is_some_and(|(owner, live)| owner.member == live.id)
    }

    /// Starts a script on this host whose `main` calls functions of `move_data/transfer_over_ssh.sh`.
    async fn start(&self, main: &'static str) -> Result<RunningScript, Finding> {
        let host = ScriptInputs::probed(&self.job, &self.facts);
        let script = Script::of_transfer(&self.job, &host, main);
        let (owner, listing) = (quote(&host.owner.unwrap_or_default()), self.contents.listing());
        let text = format!("BLOCK={BLOCK} OWNER={owner} LISTING={listing}\nexec 4<&0\n{script}");

        self.ssh.recent.forget();
        self.ssh
            .start(self.host(), &text, STALL, "copy data", cannot_copy(&self.job).help(HELP))
            .await
    }

    /// Runs a transfer script that needs no input, and returns its lines of output.
    async fn call(&self, main: &'static str) -> Result<Vec<String>, Finding> {
        self.start(main).await?.lines().await
    }
}

pub(in crate::live) fn cannot_copy(job: &Job) -> Finding {
    let (member, host) = (&job.member, &job.place().host);
    Code::DataCopyFailed.error(format!("the copy of the data of {member} failed on `{host}`"))
}

/// Builds the error for a move that failed when the new host may already have the data. The member must not start on
/// its old host then, because two processes could run with the same id.
fn half_done(job: &Job, why: Finding) -> Finding {
    let (member, host) = (&job.member, &job.place().host);
    Code::MoveHalfDone
        .error(format!(
            "{member} stays down, because its data may already be installed on `{host}`"
        ))
        .details([why.message].into_iter().chain(why.details))
        .help("fix that, and run the same command again")
}
