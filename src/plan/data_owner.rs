//! What a driver finds in the data directory of a member, and whether a job may work on that data.

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintPremise, HintTask};
use crate::model::cluster::member::{ClusterId, MemberId, Name};
use crate::model::cluster::survey::{Disk, DiskState};
use crate::model::evidence::disks::{DiskInspections, HostStates};
use crate::model::evidence::lost_members::{OldHost, RemainingEtcd};
use crate::model::evidence::v2::Inspection;
use crate::plan::job::Job;

/// The bytes that a restore from the log needs for four WAL segments: the etcd that replays the log and the restored
/// member each have one and preallocate the next.
pub(crate) const WAL_SPACE: u64 = 4 * 64_000_000;

/// The result of a driver's inspection of a data directory.
#[derive(Clone, Debug)]
pub enum InspectedData {
    /// This driver cannot read data directories.
    NotPossible,
    /// The directory holds no data.
    Empty,
    /// The directory holds this data.
    Found(Box<Inspection>),
}

impl InspectedData {
    /// Whether the directory is known to have no data on which etcd could start.
    pub(crate) fn is_gone(&self) -> bool {
        match self {
            Self::Empty => true,
            Self::Found(found) => found.disk.state == DiskState::PutAside,
            Self::NotPossible => false,
        }
    }
}

impl From<Option<Inspection>> for InspectedData {
    fn from(inspection: Option<Inspection>) -> Self {
        inspection.map_or(Self::Empty, |inspection| Self::Found(inspection.into()))
    }
}

/// Merges the inspection results of all members.
pub(crate) fn collect(
    results: Vec<(Name, Result<InspectedData, Finding>, HostStates)>,
) -> DiskInspections {
    let mut all = DiskInspections::default();
    for (name, inspected, states) in results {
        all.hosts.merge(states);
        match inspected {
            Ok(InspectedData::NotPossible) => {}
            Ok(InspectedData::Empty) => drop(all.inspections.insert(name, None)),
            Ok(InspectedData::Found(disk)) => drop(all.inspections.insert(name, Some(*disk))),
            Err(finding) => drop(all.failures.insert(name, finding)),
        }
    }

    all
}

/// Runs [`refuse_other_owner`], and awaits the `inspection` only if that needs it.
pub async fn check_owner(
    job: &Job,
    inspection: impl Future<Output = Result<InspectedData, Finding>>,
) -> Result<(), Finding> {
    if depends_on_owner(job) { refuse_other_owner(job, inspection.await) } else { Ok(()) }
}

/// Whether a job stops a member or removes data. A recovery is exempt: it also works on the data of former members,
/// which `check_disks` has compared.
pub(crate) fn depends_on_owner(job: &Job) -> bool {
    let is_move = job.op().moves_data();
    job.keeps_down() && !is_move && !job.replaces_cluster() && job.live.is_some()
}

/// Refuses a job that would stop a different member, or remove that member's data.
pub(crate) fn refuse_other_owner(
    job: &Job,
    inspected: Result<InspectedData, Finding>,
) -> Result<(), Finding> {
    let takes_data = job.op().takes_data_from().is_some();
    let Some(live) = &job.live else { return Ok(()) };

    let Disk { member, cluster, state, .. } = match inspected {
        Ok(InspectedData::Found(found)) => found.disk,
        Err(unread) if takes_data => {
            return Err(unread
                .detail(
                    "the data was left in place, because the `check` program does not show which \
                     member owns it",
                )
                .help(
                    HintPremise::HostIsLeft
                        .say(
                            "if the data belongs to this member, move it away manually, and run \
                             the same command again",
                        )
                        .asks(HintTask::MoveForeignData),
                ));
        }
        // A stop can be undone, so it does not wait for a host that cannot be inspected.
        Ok(InspectedData::NotPossible | InspectedData::Empty) | Err(_) => return Ok(()),
    };

    let is_harmed = state == DiskState::Runs || (takes_data && state == DiskState::Stopped);
    let is_foreign = cluster.known().is_some() && (member, Some(cluster)) != (live.id, job.cluster);
    if !(is_harmed && is_foreign) {
        return Ok(());
    }

    let message = format!("`{}` has the data of another member, not of {live}", job.place().host);
    Err(Code::WrongMemberOnHost
        .refusal(message)
        .detail(format!(
            "the data belongs to member {member} of cluster {cluster}, but {live} has the id {}",
            live.id
        ))
        .help(HintTask::CorrectSetup.say("correct `host.address` and `host.dataDir` in the file"))
        .help(
            HintPremise::Confirmed
                .say("if that data belongs to a removed member, stop its etcd and move it away")
                .asks(HintTask::StopForeignEtcd)
                .asks(HintTask::MoveForeignData),
        ))
}

/// Runs [`refuse_start_without_data`], and awaits the `inspection` only if that needs it.
pub async fn check_before_start(
    job: &Job,
    inspection: impl Future<Output = Result<InspectedData, Finding>>,
) -> Result<(), Finding> {
    if needs_own_data(job) { refuse_start_without_data(job, inspection.await) } else { Ok(()) }
}

/// Whether a job starts a member that has run before.
pub fn needs_own_data(job: &Job) -> bool {
    job.starts() && !job.is_new()
}

/// Refuses to start an existing member without its data, because it would have forgotten its votes.
pub(crate) fn refuse_start_without_data(
    job: &Job,
    inspected: Result<InspectedData, Finding>,
) -> Result<(), Finding> {
    let Some(live) = &job.live else { return Ok(()) };

    let help = match job.kind.replaced_cluster() {
        None => Hint::replace_if_lost(&job.member),
        Some(_) => Hint::new(
            "restore the data with the `ETCD_INITIAL_CLUSTER_TOKEN` that etcdplan passes to your program",
        ),
    };
    let disk = match inspected.map_err(|error| error.help(help.clone()))? {
        InspectedData::NotPossible => return Ok(()),
        InspectedData::Empty => None,
        InspectedData::Found(found) => Some(found.disk),
    };

    let is_empty = disk.is_none();
    // Data that a recovery has renamed does not count: etcd would not find it.
    let problem = match disk.filter(|disk| disk.state != DiskState::PutAside) {
        None => "has no data".to_owned(),
        Some(Disk { member, cluster, .. }) if (member, Some(cluster)) != (live.id, job.cluster) => {
            format!("has the data of member {member} of cluster {cluster}")
        }
        Some(disk) if disk.flaw.is_some() => "has damaged data".to_owned(),
        Some(_) => return Ok(()),
    };

    let moved = HintPremise::DataIsElsewhere
        .when("if an abandoned move left its data on another host")
        .say("replace it too")
        .run(HintFlag::replace(&job.member));
    let refusal = Code::MemberDataMissing.refusal(format!("`{}` {problem}", job.member)).help(help);
    Err(if is_empty && !job.replaces_cluster() { refusal.help(moved) } else { refusal })
}

/// Says what the inspection of a lost member's data directory shows about its host.
pub fn old_host(job: &Job, inspected: Result<InspectedData, Finding>) -> OldHost {
    let host = job.place().host.clone();
    let disk = match inspected {
        Ok(InspectedData::Found(found)) => found.disk,
        Ok(InspectedData::NotPossible) => return OldHost::NotAsked,
        // The directory is a guess, and a process can outlive its data.
        Ok(InspectedData::Empty) => {
            return OldHost::Unread(format!("its data was not found on `{host}`").into());
        }
        Err(why) => return OldHost::Unread(why.message),
    };

    if disk.state == DiskState::Runs && has_ids_of(job, disk.member, disk.cluster) {
        return OldHost::HasMember(RemainingEtcd { host, runs: true, starter: None });
    }
    OldHost::Clear
}

/// Whether these are the ids of a job's member. If its cluster is unknown, the member id decides.
pub(crate) fn has_ids_of(job: &Job, member: MemberId, cluster: ClusterId) -> bool {
    job.live.as_ref().is_some_and(|live| live.id == member)
        && job.cluster.is_none_or(|own| own == cluster)
}

/// Refuses a restore into a data directory with too little room. Sizes are in bytes.
pub(crate) fn check_room_for_restore(
    host: &str,
    path: &str,
    free: u64,
    needed: u64,
) -> Result<(), Finding> {
    if free >= needed {
        return Ok(());
    }

    let (free, needed) = (Size(free), Size(needed));
    Err(Code::NotReadyForRestore
        .refusal(format!("`{host}`: {free} are free in `{path}`, and the restore needs {needed}"))
        .detail("the old data is kept, and the restore makes two copies")
        .help(Hint::free_disk_space()))
}
