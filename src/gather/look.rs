//! Observes a cluster for a command. Waits for elections and starts to finish, and until silent members can be
//! recognized.

use std::time::Duration;

use futures_util::future::{join, join_all};

use crate::base::background::with_background;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{HintPremise, HintTask};
use crate::base::url::Urls;
use crate::live::backend::{Etcd, HostOperations};
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::model::topology::Topology;

/// How long an election may take. A voter waits up to two election timeouts, each 1 s by default and 5 s in
/// deployments tuned for slow disks.
const LONGEST_ELECTION: Duration = Duration::from_secs(12);

/// How long a member may take to start, and the others to connect to it.
pub(crate) const START: Duration = Duration::from_secs(3);

/// The pause between two observations.
const PAUSE: Duration = Duration::from_millis(300);

/// Observes a cluster, and waits a limited time for it to settle. The caller does not retry, so every finding is an
/// error.
pub async fn look(cluster: &impl Etcd) -> Result<Observation, Vec<Finding>> {
    look_and_tell(cluster, Duration::ZERO, &mut |_| {}).await
}

/// Observes a cluster like [`look`], and passes each observation to `tell`. `already` is how long the command has
/// waited so far.
pub(crate) async fn look_and_tell(
    cluster: &impl Etcd,
    already: Duration,
    tell: &mut (dyn FnMut(&Observation) + Send),
) -> Result<Observation, Vec<Finding>> {
    let live = look_until_settled(cluster, already, tell).await;
    live.map_err(|findings| findings.into_iter().map(Finding::into_error).collect())
}

/// Observes the cluster, and repeats that for a limited time until it is known whether unresponsive members still send
/// peer traffic.
pub(crate) async fn look_past_silence(cluster: &impl Etcd) -> Result<Observation, Vec<Finding>> {
    let began = cluster.now();
    loop {
        let live = cluster.look().await?;
        if !is_counting(cluster, began) {
            return Ok(live);
        }
        cluster.sleep(PAUSE).await;
    }
}

/// Runs `work`, and overlaps it with the waits that it takes to recognize a silent member.
pub(super) async fn while_watching_for_silence<T>(
    cluster: &impl Etcd,
    work: impl Future<Output = T>,
) -> T {
    with_background(cluster.watch_for_silence(), work).await
}

/// Runs `work`, which observes the cluster, and logs in to the host of each member as soon as it is asked. A host that
/// is off then lets etcd's ports and ssh's time out together.
pub(crate) async fn while_logging_in<T>(
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
    work: impl Future<Output = T>,
) -> T {
    let logins = cluster.follow_asked_members(|members| hosts.log_in_ahead_for(members));
    with_background(logins, work).await
}

/// Repeats the observation, for a limited time, while members are starting, connecting, electing a leader, or may turn
/// out to be silent. The command has `already` waited for some of that time.
pub(super) async fn look_until_settled(
    cluster: &impl Etcd,
    already: Duration,
    tell: &mut (dyn FnMut(&Observation) + Send),
) -> Result<Observation, Vec<Finding>> {
    let began = cluster.now();
    loop {
        let mut look = cluster.look().await;
        if look
            .as_ref()
            .is_err_and(|why| why.iter().any(|finding| finding.severity == Severity::NotYet))
        {
            // Retry once: behind a load balancer, the next connection may reach a responsive member.
            look = cluster.look().await;
        }
        let mut live = look?;
        tell(&live);

        let waited = already + cluster.now().saturating_sub(began);
        let has_quorum = live.standing().has_quorum();
        // A starting member runs but does not answer yet, or its peers have not connected to it yet.
        let starts =
            |member: &LiveMember| member.is_heard_of() || member.health == Health::Isolated;
        let is_starting = waited < START && (!has_quorum || live.members.iter().any(starts));
        let is_electing =
            waited < LONGEST_ELECTION && live.disturbances.contains_key(&Disturbance::Election);
        let is_settling = is_electing || (waited < LONGEST_ELECTION && awaits_version(&live));
        if !is_starting && !is_settling && !is_counting(cluster, began) {
            // If the quorum is still missing after this long, the cause is not an election.
            if !has_quorum {
                live.disturbances.remove(&Disturbance::Election);
            }
            return Ok(live);
        }

        cluster.sleep(PAUSE).await;
    }
}

/// Whether a downgrade has just begun or is about to end. Both look the same, until the leader's next check in a few
/// seconds.
fn awaits_version(live: &Observation) -> bool {
    let runs_it = |member: &LiveMember| {
        member.version.zip(live.version).is_some_and(|(runs, all)| runs.minor == all.minor)
    };
    live.disturbances.contains_key(&Disturbance::Downgrade) && live.members.iter().all(runs_it)
}

/// Whether an observation has failed only because no member answers.
pub(crate) fn is_no_answer(why: &[Finding]) -> bool {
    why.iter().all(|finding| finding.is(Code::NoMemberResponds))
}

/// Whether to keep waiting to see if a member is silent. The wait is limited, because each new leader restarts the
/// count.
fn is_counting(cluster: &impl Etcd, began: Duration) -> bool {
    cluster.awaits_silence() && cluster.now().saturating_sub(began) < LONGEST_ELECTION
}

/// Explains that etcd runs although no member answers, if most members have an open peer port and a closed client port.
/// The outage hints in `why` are then replaced.
pub(crate) async fn explain_silence(
    mut why: Vec<Finding>,
    file: Option<&Topology>,
    cluster: &impl Etcd,
) -> Vec<Finding> {
    let Some(file) = file else { return why };
    if !is_no_answer(&why) {
        return why;
    }

    let is_open = async |urls: &Urls| {
        join_all(urls.iter().map(|url| cluster.accepts_connections(url))).await.contains(&true)
    };
    let ports =
        file.members.iter().map(|it| join(is_open(&it.peer_urls), is_open(&it.client_urls)));
    let hidden = join_all(ports).await.iter().filter(|(peer, client)| *peer && !client).count();

    if hidden > file.members.len() / 2
        && let Some(silence) = why.first_mut()
    {
        *silence = Finding { help: Vec::new(), ..silence.clone() }
            .detail(format!(
                "etcd is running: {hidden} of {} peer ports are open",
                file.members.len()
            ))
            .help(
                HintPremise::OtherEndpoints
                    .say(
                        "if the file has new `clientURLs`, name a current client URL: \
                         `--endpoints`",
                    )
                    .asks(HintTask::PassEndpoints),
            )
            .help(
                HintPremise::FileOmitsMembers
                    .say(
                        "if the file omits members that are down, write them into the file: etcd \
                         may be waiting for a quorum",
                    )
                    .asks(HintTask::ListMembers),
            )
            .help(HintTask::CorrectSetup.say(
                "otherwise check `--listen-client-urls`, and the firewalls for the client port",
            ));
    }
    why
}
