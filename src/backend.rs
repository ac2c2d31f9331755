//! The boundary between the engine and the world.
//!
//! ```text
//! gather, make, preflight, session, ending      decide, and do no I/O of their own
//! ───────────────── Backend ─────────────────
//! live/: etcd's API, the drivers, files         or the simulated world in tests/simulation
//! ```
//!
//! Nothing below the boundary knows what comes next, or why it is asked. So the simulation runs every decision that a
//! real command makes. `keys/` builds etcdplan's records on the plain keys of [`Etcd`].

pub(crate) mod journal;
pub(crate) mod keys;
mod live;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::base::amount::Size;
use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::base::url::{Url, Urls};
use crate::base::version::Version;
use crate::cluster::action::{Action, MemberCall};
use crate::cluster::member::{ClusterId, MemberId, Name};
use crate::cluster::observation::{LiveMember, Observation};
use crate::cluster::op::AlarmKind;
use crate::etcd::LockAttempt;
use crate::evidence::certificates::Certificates;
use crate::evidence::comparison::{Comparison, Verification};
use crate::evidence::databases::Databases;
use crate::evidence::disks::DiskInspections;
use crate::evidence::examination::Contact;
use crate::evidence::features::Features;
use crate::evidence::given_settings::GivenSettings;
use crate::evidence::hosts;
use crate::evidence::links::BrokenLink;
use crate::evidence::reboots::BootId;
use crate::evidence::recording::Recording;
use crate::evidence::silence::Silence;
use crate::evidence::v2::V2KeysReport;
use crate::machines::{CopyProgress, Script};
use crate::plan::Plan;
use crate::plan::document::Document;
use crate::plan::hooks::HookCall;
use crate::plan::job::Job;
use crate::topology::Topology;

pub use crate::etcd::keys::Keys;
use journal::Fact;

/// Takes each line that a script or a program prints.
pub type Say<'a> = dyn FnMut(Text) + Send + 'a;

/// Takes the progress of a copy.
pub type OnCopy<'a> = dyn FnMut(&CopyProgress) + Send + 'a;

/// Everything that a run needs.
pub trait Backend {
    /// The cluster.
    type Etcd: Etcd;
    /// The hosts of its members.
    type Hosts: HostOperations;

    /// The cluster.
    fn etcd(&self) -> &Arc<Self::Etcd>;

    /// The hosts of its members.
    fn hosts(&self) -> &Self::Hosts;

    /// How often Ctrl-C was pressed.
    fn interrupts(&self) -> &watch::Receiver<u32>;

    /// Writes to the plan's journal. The entry is on disk when this returns.
    fn write_journal(&mut self, line: JournalLine<'_>) -> Result<(), Finding>;

    /// When an earlier run on this machine has finished the plan, if its journal says so.
    fn finished_at(&self) -> Option<&str>;
}

/// What a run writes to its journal.
#[derive(Debug)]
pub enum JournalLine<'a> {
    /// This operator starts or resumes this plan.
    Begin(&'a str, &'a Document),
    /// An action, its answer, or the end.
    Fact(Fact),
    /// Work that is not an action of the plan.
    Remark(&'a str),
}

/// Time.
pub trait Clock {
    /// The time since some fixed moment.
    fn now(&self) -> Duration;

    /// The date and time: UTC, RFC 3339, whole seconds.
    fn date(&self) -> String;

    /// Waits.
    fn sleep(&self, span: Duration) -> impl Future<Output = ()>;
}

/// A client of the cluster.
pub trait Etcd: Clock + Sized {
    /// The cluster's lock, while this run holds it.
    type Lease: Lease;
    /// The lock on this machine, which is released when it is dropped.
    type LocalLock;

    /// A client that also asks at these URLs, and knows these members, which may be unable to list themselves.
    fn for_lost_cluster(&self, lost: &Observation, more: &Urls) -> Result<Self, Finding>;

    /// Asks all members once.
    fn ask_members(&self) -> impl Future<Output = Result<Observation, Vec<Finding>>>;

    /// Observes the cluster. A record that waits on this machine counts as written.
    fn look(&self) -> impl Future<Output = Result<Observation, Vec<Finding>>> {
        Box::pin(async {
            Ok(keys::last_apply::with_deferred(self, self.ask_members().await?).await)
        })
    }

    /// What the members reported about their databases in the last observation.
    fn databases(&self) -> Databases;

    /// The pairs of followers that could not reach each other in the last observation.
    fn broken_links(&self) -> Vec<BrokenLink>;

    /// The size of a member's database file now, and how much of it is in use.
    fn database_sizes(&self, member: &LiveMember) -> impl Future<Output = Option<(Size, Size)>>;

    /// Returns a warning once a backup keeps its member from reusing too much of its room. Never returns otherwise.
    fn room_runs_out(&self, live: &Observation) -> impl Future<Output = Finding>;

    /// The revision of the member at an endpoint.
    fn revision(&self, endpoint: &Url) -> impl Future<Output = Option<u64>>;

    /// Compares the members' data as far as that is cheap.
    fn compare(&self, live: &Observation) -> impl Future<Output = Comparison>;

    /// Compares the hashes of the members' data.
    fn verify(&self, live: &Observation) -> impl Future<Output = Verification>;

    /// The members' certificates. With the time that the last observation `took`, recent handshakes are reused.
    fn certificates(
        &self,
        live: &Observation,
        topology: Option<&Topology>,
        took: Duration,
    ) -> impl Future<Output = Certificates>;

    /// The members' certificates, from new handshakes.
    fn fresh_certificates(
        &self,
        live: &Observation,
        topology: &Topology,
    ) -> impl Future<Output = Certificates>;

    /// What an upgrade to this version depends on.
    fn features(&self, live: &Observation, to: Version) -> impl Future<Output = Features>;

    /// Which members have keys of the v2 API.
    fn v2_keys(&self, live: &Observation) -> impl Future<Output = Vec<V2KeysReport>>;

    /// The former members whose CORRUPT alarm is still active.
    fn removed_corrupt(&self, live: &Observation) -> impl Future<Output = BTreeSet<MemberId>>;

    /// etcd's refusal, if the user lacks the role `root`.
    fn denies_root(&self) -> impl Future<Output = Option<String>>;

    /// Whether any member is defragmenting.
    fn is_defragmenting(&self) -> impl Future<Output = bool>;

    /// Whether no host answers at any client URL of a lost member.
    fn is_silent(&self, member: &LiveMember) -> impl Future<Output = bool>;

    /// Reads how much the members have received from their peers, so that a later observation can tell who is silent.
    fn count_traffic(&self) -> impl Future<Output = ()>;

    /// Whether a member of the last observation will count as silent if it sends nothing for a little longer.
    fn awaits_silence(&self) -> bool;

    /// The silence that the last observation of a lost cluster rests on.
    fn silence(&self) -> Silence;

    /// Continues the silence that an earlier command has seen, so that nobody waits for it again.
    fn continue_silence(&self, earlier: &Silence);

    /// Whether something accepts connections at a URL.
    fn accepts_connections(&self, url: &Url) -> impl Future<Output = bool>;

    /// The addresses of a host name.
    fn resolve(&self, name: &str) -> impl Future<Output = Option<BTreeSet<String>>>;

    /// The cluster id of the process at a peer URL.
    fn cluster_at_peer_url(&self, url: &Url) -> impl Future<Output = Option<ClusterId>>;

    /// Waits briefly for a member that was just started.
    fn wait_for_start(&self, client_urls: &Urls) -> impl Future<Output = ()>;

    /// Whether a client URL answers within this time, and the round trips of a new connection.
    fn contact(&self, url: &Url, limit: Duration) -> impl Future<Output = Contact>;

    /// Whether the cluster lists this member as a learner now. Unlike an observation, this does not wait for that member.
    fn is_learner(&self, member: MemberId) -> impl Future<Output = bool>;

    /// Appends an entry to the raft log that changes nothing. Whether it arrives is not checked.
    fn append_entry(&self) -> impl Future<Output = ()>;

    /// Waits until the leader has ended a downgrade to this version, and returns whether it has.
    fn wait_for_end_of_downgrade(&self, to: Version) -> impl Future<Output = bool>;

    /// Sends the call for an action to the members in `live`. After *not yet* it may still take effect.
    fn call(
        &self,
        action: &Action,
        call: Call<'_>,
        live: &Observation,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Appends empty entries until these members have written a raft snapshot, and returns how many.
    fn cause_raft_snapshots(
        &self,
        members: &[LiveMember],
    ) -> impl Future<Output = Result<usize, Finding>>;

    /// Reads keys with their values. Without a quorum, a member answers from its own data. The error is etcd's message.
    fn read_keys(
        &self,
        keys: Keys<'_>,
        has_quorum: bool,
    ) -> impl Future<Output = Result<BTreeMap<String, Vec<u8>>, String>>;

    /// Writes a key, unless this client has taken the lock and lost it. The error is etcd's message.
    fn write_key(&self, key: &str, value: &str) -> impl Future<Output = Result<(), String>>;

    /// Deletes a key, on the same condition. The error is etcd's message.
    fn delete_key(&self, key: &str) -> impl Future<Output = Result<(), String>>;

    /// The writes that wait on this machine for a cluster.
    fn read_deferred(&self, cluster: ClusterId) -> Option<String>;

    /// Replaces or deletes them. The change is on disk when this returns.
    fn write_deferred(&self, cluster: ClusterId, text: Option<&str>) -> Result<(), Finding>;

    /// Who runs this command, and where.
    fn holder(&self) -> String;

    /// Tries once to take the cluster's lock.
    fn try_lock(
        self: &Arc<Self>,
    ) -> impl Future<Output = Result<LockAttempt<Self::Lease>, Finding>>;

    /// Locks out the other runs on this machine.
    fn lock_locally(&self, cluster: ClusterId) -> Result<Self::LocalLock, Finding>;
}

/// A call of etcd's API that performs a step.
#[derive(Clone, Copy, Debug)]
pub enum Call<'a> {
    /// Changes the member list or the leader. The plan gives the members their names.
    Members(&'a MemberCall, &'a Plan),
    /// Saves the database into this file, unless the file exists.
    Backup(&'a Path),
    /// Drops the history before this revision, within this time.
    Compact(u64, Duration),
    /// Defragments this member, within this time.
    Defragment(Option<&'a LiveMember>, Duration),
    /// Ends an alarm.
    Disarm(AlarmKind),
    /// Enables the downgrade to this version.
    EnableDowngrade(Version),
    /// Calls off a downgrade.
    CancelDowngrade,
}

/// The lock of a cluster. It renews itself at the members of the last observation, and expires when it is dropped.
pub trait Lease {
    /// How long ago the last renewal was sent that etcd has confirmed.
    fn age(&self) -> Duration;

    /// Releases the lock.
    fn release(self) -> impl Future<Output = ()>;
}

/// The members' hosts, through the driver that the topology file names.
pub trait HostOperations {
    /// The facts of the hosts of all live members and all entries, also about the settings that they were `given`.
    /// `None`: this driver does not probe hosts.
    fn facts(
        &self,
        live: &Observation,
        given: &GivenSettings,
    ) -> impl Future<Output = Option<hosts::Sites>>;

    /// Inspects the data directory of each member in the file.
    fn inspect_disks(&self, topology: &Topology) -> impl Future<Output = DiskInspections>;

    /// Checks every host that a plan touches. `Ok` has warnings. If the plan has settings, only those are written later.
    fn check(
        &mut self,
        plan: &Document,
    ) -> impl Future<Output = Result<Vec<Finding>, Vec<Finding>>>;

    /// The quota that each start will run with, as far as that check has found it in the hosts' settings.
    fn next_quotas(&self) -> BTreeMap<Name, Size>;

    /// Whether that check has found no room to keep the data of this member beside that of its successor.
    fn lacks_room_to_keep(&self, member: MemberId) -> bool;

    /// What that check has found of Kubernetes.
    fn control_plane(&self) -> hosts::ControlPlane;

    /// Asks the API server on a host whether it is ready.
    fn ask_api_server(
        &self,
        host: &str,
        server: &hosts::ApiServer,
    ) -> impl Future<Output = hosts::ApiReadiness>;

    /// Stops an API server, also beyond a reboot. This is safe to repeat.
    fn stop_api_server(
        &self,
        host: &str,
        server: &hosts::ApiServer,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Undoes that. Returns whether there was anything to undo.
    fn start_api_server(
        &self,
        host: &str,
        server: &hosts::ApiServer,
    ) -> impl Future<Output = Result<bool, Finding>>;

    /// Checks the etcd that the hook `install` has provided for a job.
    fn check_installed(&self, job: &Job) -> impl Future<Output = Result<(), Finding>>;

    /// What was uploaded to the hosts since the last call.
    fn drain_notices(&self) -> Vec<Text>;

    /// The script that the operator must run for this job. `None`: the driver does the job.
    fn by_hand(&self, job: &Job) -> Option<Script>;

    /// Does a job, which is safe to repeat. After *not yet* it may still take effect. A member that joins first has the
    /// data renamed of any member that `live` no longer lists.
    fn perform(
        &self,
        job: &Job,
        live: &Observation,
        say: &mut Say<'_>,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Compares the process that a job has started with the file's settings. *Not yet*: there is no process.
    fn check_started(&self, start: &Job) -> impl Future<Output = Result<(), Finding>>;

    /// Whether the learner that a job has started has installed a snapshot. `None`: that is unknown, or its supervisor
    /// cannot restart it quickly.
    fn has_installed_snapshot(&self, start: &Job) -> impl Future<Output = Option<bool>>;

    /// The host of the member that a job has started, as it is now. `None`: the driver cannot see it.
    fn report(
        &self,
        start: &Job,
        live: &Observation,
    ) -> impl Future<Output = Option<hosts::HostReport>>;

    /// Runs a hook of the plan, for this long at most.
    fn run_hook(
        &self,
        plan: &Document,
        call: &HookCall,
        limit: Duration,
        say: &mut Say<'_>,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Checks once more that the members of a plan would come back from its reboots.
    fn check_reboots(&self, plan: &Document) -> impl Future<Output = Result<(), Finding>>;

    /// The current boot of a job's host. `None`: this driver cannot tell. It fails for a host that is shutting down.
    fn boot_id(&self, job: &Job) -> impl Future<Output = Result<Option<BootId>, Finding>>;

    /// Requests the reboot of a job's host, unless `boot` has ended. A program may take up to `limit` for that.
    fn reboot(
        &self,
        plan: &Document,
        job: &Job,
        boot: Option<&BootId>,
        limit: Duration,
        say: &mut Say<'_>,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Copies the data of a running member, ahead of the job that moves it. Returns a line for the operator.
    fn copy_ahead(
        &self,
        job: &Job,
        on: &mut OnCopy<'_>,
    ) -> impl Future<Output = Result<Text, Finding>>;

    /// Streams the data of a stopped member to its new host. Returns a line for the operator.
    fn move_data(
        &self,
        job: &Job,
        on: &mut OnCopy<'_>,
    ) -> impl Future<Output = Result<Text, Finding>>;

    /// Stores the last observation on the new host of the only voter, or deletes it there.
    fn record_outage(&self, last: Option<&Recording>) -> impl Future<Output = Result<(), Finding>>;

    /// That observation, if one is stored.
    fn recorded_outage(&self) -> impl Future<Output = Result<Option<Recording>, Finding>>;

    /// Makes sure that the plan's restore has what it needs.
    fn prepare_restore(
        &self,
        plan: &Document,
        say: &mut Say<'_>,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Deletes the backup that was uploaded for the plan's restore.
    fn delete_uploaded_backup(&self, plan: &Document) -> impl Future<Output = Result<(), Finding>>;
}
