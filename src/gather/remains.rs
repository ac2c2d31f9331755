//! Gathers what is left of a lost cluster: its disks, the members that still answer, and the backup.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use crate::base::finding::{Code, Finding, Severity};
use crate::base::url::Url;
use crate::gather::look::{
    START, look_until_settled, while_logging_in, while_watching_for_silence,
};
use crate::gather::{lost_members, resolve_host_names};
use crate::live::backend::{Etcd, HostOperations};
use crate::live::etcd::backup_source;
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::quorum::Standing;
use crate::model::cluster::survey::{DiskState, Survey};
use crate::model::evidence::disks::DiskInspections;
use crate::model::evidence::recording::Recording;
use crate::model::evidence::remains::{HalfDoneRestore, RecoveryEvidence};
use crate::model::evidence::v2::{Inspection, V2KeysReport};
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;
use crate::planner::make::make;
use crate::planner::procedures::recovery::{loss, unconfigured_data};
use crate::planner::request::{PlanRequest, PlanTask};

/// How long the disks of a survey count as current. That covers planning, and not an operator who reads the plan.
const DISKS_LAST: Duration = Duration::from_secs(10);

/// What the disks of a lost cluster have shown at one moment.
#[derive(Debug)]
pub struct DiskReading {
    disks: DiskInspections,
    read_at: Duration,
}

impl DiskReading {
    /// Whether the reading is recent, and each host that it lacks is still as it was. One that is back may have newer
    /// data.
    async fn is_current(
        &self,
        topology: &Topology,
        cluster: &impl Etcd,
        hosts: &impl HostOperations,
    ) -> bool {
        if cluster.now().saturating_sub(self.read_at) >= DISKS_LAST {
            return false;
        }

        let mut unread = topology.clone();
        unread.members.retain(|entry| self.disks.failures.contains_key(&entry.name));
        let now = hosts.inspect_disks(&unread).await;
        now.inspections.is_empty() && now.hosts.unreachable == self.disks.hosts.unreachable
    }
}

/// Returns the disks of a recovery. They are read again unless the `earlier` reading is still current.
pub(crate) async fn current_disks(
    earlier: Option<DiskReading>,
    topology: &Topology,
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
) -> DiskInspections {
    match earlier {
        Some(earlier) if earlier.is_current(topology, cluster, hosts).await => earlier.disks,
        _ => hosts.inspect_disks(topology).await,
    }
}

/// Inspects the disks and asks the members of a lost cluster, and adds the results to the `remains` that the operator
/// supplied. Also returns what the driver has read, for a run that begins at once.
///
/// `by_hand` has the disks that the operator has inspected. `on_failures` gets a warning for each host that cannot be
/// inspected: its member then counts as unseen.
pub async fn survey(
    topology: &Topology,
    mut remains: RecoveryEvidence,
    by_hand: BTreeMap<Name, Option<Inspection>>,
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
    on_failures: impl FnOnce(Vec<Finding>),
) -> Result<(RecoveryEvidence, DiskReading), Vec<Finding>> {
    let began = cluster.now();
    remains.survey.observed_at = cluster.date();

    let inspecting = while_watching_for_silence(cluster, hosts.inspect_disks(topology));
    let mut disks = while_logging_in(cluster, hosts, inspecting).await;
    let reading = DiskReading { disks: disks.clone(), read_at: cluster.now() };
    // The plan reports a lost host. But if that host answers, the operator must hear why its disk was not read.
    let is_lost =
        |name: &Name| remains.survey.lost.contains(name) && disks.hosts.unreachable.contains(name);
    disks.failures.retain(|name, _| !is_lost(name));
    on_failures(disks.failures.values().cloned().map(Finding::into_warning).collect());
    disks.inspections.extend(by_hand);
    add_disks(&mut remains, disks);
    // These drivers listen on the addresses of a host name, because they cannot read them from the host.
    if !topology.driver.capabilities().probes_hosts {
        remains.addresses = resolve_host_names(&[], Some(topology), cluster).await;
    }

    // An unconfigured etcd would answer as if it were the lost cluster.
    if unconfigured_data::refusals(topology, &remains).is_empty() {
        let from_disks = plan_from_disks(topology, &remains.survey_before_restore());
        // A host that is off delays both, so they share the wait.
        let (asked, lost_members) = tokio::join!(
            Box::pin(add_members(&mut remains, topology, &from_disks.base, cluster, began)),
            Box::pin(lost_members::search(&from_disks, BTreeMap::new(), cluster, hosts))
        );
        asked?;
        remains.lost_members = lost_members;
    }

    Ok((remains, reading))
}

/// Adds the inspections of the disks to `remains`, with the highest revision of any data that has served clients.
pub(crate) fn add_disks(remains: &mut RecoveryEvidence, disks: DiskInspections) {
    remains.hosts = disks.hosts;
    for (member, found) in disks.inspections {
        remains.survey.disks.insert(member.clone(), found.as_ref().map(|it| it.disk.clone()));
        let Some(found) = found else { continue };
        remains.databases.insert(member.clone(), found.database);

        let served = if found.unstarted_restore.is_some() {
            found.replaced.as_deref()
        } else {
            Some(&found)
        };
        if let Some(served) = served {
            let name = format!("the disk of `{member}`");
            remains.v2_keys.push(V2KeysReport { name, keys: served.v2_keys });
            remains.revision = remains.revision.max(served.revision);
        }

        if let Some(data) = found.unstarted_restore {
            let (revision, replaced) = (found.revision, found.replaced.map(|old| old.disk));
            remains.half_done_restore = Some(HalfDoneRestore { member, data, revision, replaced });
        }
    }
}

/// Returns a finding that says which writes a saved plan's restore would lose now. `remains` has its backup, unless
/// that can no longer be read.
pub(crate) async fn current_loss(
    plan: &Plan,
    mut remains: RecoveryEvidence,
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
) -> Finding {
    // A recovery is not delayed by asking members that were down.
    let is_roll_back = plan.purpose() == PlanPurpose::RollBack;
    if is_roll_back
        && let Ok(live) = cluster.look().await
        && live.cluster_id == plan.base.cluster_id
        && live.standing().has_quorum()
    {
        add_revision_and_keys(&mut remains, cluster, &live).await;
        remains.survey.live = Some(live);
    } else {
        add_disks(&mut remains, hosts.inspect_disks(&plan.topology).await);
    }

    if is_roll_back { loss::of_roll_back(&remains) } else { loss::of_restore(&remains) }
}

/// Observes the members that still answer, and adds the result to `remains`. Every member that a disk or the backup
/// lists is asked, because it may have moved, or be missing from the file.
async fn add_members(
    remains: &mut RecoveryEvidence,
    topology: &Topology,
    lost: &Observation,
    cluster: &impl Etcd,
    began: Duration,
) -> Result<(), Vec<Finding>> {
    let on_disks = remains.survey.disks().flat_map(|disk| disk.lists.iter().flatten());
    let listed = on_disks.flat_map(|member| &member.client_urls);
    let listed = listed.cloned().chain(client_urls_to_ask(lost, topology));
    let cluster = cluster.for_lost_cluster(lost, &listed.collect())?;

    // If no disk has a member list, the plan explains how to inspect the disks.
    let is_unknown = lost.members.is_empty();
    let is_no_answer = |why: &Finding| {
        why.severity == Severity::NotYet
            && !why.is(Code::NoSshTunnel)
            && (!why.is(Code::MayHaveQuorum) || is_unknown)
    };

    let is_down = shows_majority_down(&remains.survey, topology, lost, &cluster).await;
    let waited = cluster.now().saturating_sub(began) + if is_down { START } else { Duration::ZERO };
    let live = match look_until_settled(&cluster, waited, &mut |_| {}).await {
        Ok(live) => live,
        // Continue only if no member answers. A member that rejects us may be alive.
        Err(findings) if findings.iter().all(is_no_answer) => return Ok(()),
        Err(findings) => return Err(findings),
    };

    remains.silence = cluster.silence();
    remains.v2_keys.extend(cluster.v2_keys(&live).await);
    if remains.survey.backup.is_some() {
        add_revision_and_keys(remains, &cluster, &live).await;
    }
    remains.survey.live = Some(live);
    Ok(())
}

/// Returns the client URLs at which the members of a lost cluster may still answer.
///
/// The backups of some releases, such as 3.5.16, have no client URLs. Such a voter is asked on its host, at the client
/// port of an entry that has the same peer port.
pub(crate) fn client_urls_to_ask(lost: &Observation, topology: &Topology) -> Vec<Url> {
    let guess = |peer: &Url| {
        let has_port = |entry: &&MemberSpec| {
            entry.peer_urls.iter().any(|own| own.on_host(peer.host()) == *peer)
        };
        let mut clients = topology.members.iter().find(has_port)?.client_urls.iter();
        Some(clients.find(|url| !url.is_socket())?.on_host(peer.host()))
    };

    let unknown = lost.voters().filter(|voter| voter.client_urls.is_empty());
    let guesses = unknown.filter_map(|voter| guess(voter.peer_urls.first()?));
    lost.members.iter().flat_map(|member| &member.client_urls).cloned().chain(guesses).collect()
}

/// Whether so many hosts are off or have no process that it is pointless to wait for members that are starting.
async fn shows_majority_down(
    survey: &Survey,
    topology: &Topology,
    lost: &Observation,
    cluster: &impl Etcd,
) -> bool {
    let may_start = |voter: &&LiveMember| {
        let entry = topology.members.iter().find(|entry| entry.peer_urls == voter.peer_urls);
        let disk = entry.and_then(|entry| survey.disks.get(&entry.name));
        disk.is_none_or(|disk| disk.as_ref().is_some_and(|disk| disk.state == DiskState::Runs))
    };

    let silent =
        join_all(lost.voters().filter(may_start).map(|voter| cluster.is_silent(voter))).await;
    let (voters, healthy) =
        (lost.voters().count(), silent.iter().filter(|is_off| !**is_off).count());
    voters > 0 && !Standing { voters, healthy }.has_quorum()
}

/// Plans a recovery from the disks and the backup alone. Its `base` is the lost cluster, even if it is refused.
fn plan_from_disks(topology: &Topology, survey: &Survey) -> Plan {
    let mut recording = Recording::default();
    recording.evidence.remains.survey = survey.clone();
    let request =
        PlanRequest { task: PlanTask::Recover { in_place: false }, ..PlanRequest::default() };
    make(&topology.clone().into(), &recording, &request)
}

async fn add_revision_and_keys(
    remains: &mut RecoveryEvidence,
    cluster: &impl Etcd,
    live: &Observation,
) {
    let Ok((_, endpoint)) = backup_source(live) else { return };
    let (revision, keys) = tokio::join!(cluster.revision(endpoint), cluster.count_keys(endpoint));
    (remains.revision, remains.keys) = (remains.revision.max(revision), keys);
}
