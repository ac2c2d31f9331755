//! The simulated cluster, as etcdplan's client sees it.

mod calls;
mod observation;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use etcdplan::internal::{
    Action, Agreement, BrokenLink, Certificates, Clock, ClusterId, Comparison, Contact, Database,
    Databases, Etcd, EtcdCall, Features, Finding, HintPremise, HintTask, Keys, LAST_APPLY_KEY,
    LOCK_IS_LOST, Lease, LiveMember, LockAttempt, MemberId, Observation, PeerIssuers, PlanPurpose,
    ProcessCounters, Role, Silence, Size, StockHint, Topology, Url, Urls, V2KeysReport,
    Verification, Version, WriteError,
};

use crate::laws::{Effect, Law};
use crate::scene::{Failed, Scene, State};
use crate::world::{Data, Host, Lock, Power, Process, SECOND, World, host_number};

use calls::not_yet;

/// When a life begins, counted from 1970.
pub(super) const EPOCH: Duration = Duration::from_hours(500_000);

/// How long the client waits for an answer.
const PATIENCE: Duration = Duration::from_secs(3);

const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";
const TIMED_OUT: &str = "etcdserver: request timed out";

#[derive(Clone)]
pub struct Client {
    pub scene: Scene,
    /// `cluster.id` in the file.
    pub cluster: Option<ClusterId>,
    /// The client URLs in the file. `None`: the operator or the disks name every address.
    pub known: Option<Rc<BTreeSet<Url>>>,
    /// Whether it has connected only after a `prepare` hook.
    pub has_new_connections: bool,
}

/// A member that answers.
#[derive(Clone, Copy)]
struct Answer<'w> {
    process: &'w Process,
    data: &'w Data,
}

impl<'w> Answer<'w> {
    fn of(host: &'w Host) -> Option<Self> {
        let process = host.process.as_ref().filter(|it| it.has_served && !it.rejects_clients)?;
        Some(Self { process, data: host.data.as_ref()? })
    }

    fn votes(self) -> bool {
        self.data.replica.member(self.data.member).is_some_and(|member| member.role == Role::Voter)
    }

    fn at(self, endpoints: &BTreeSet<Url>) -> bool {
        let settings = &self.process.settings;
        settings.client_urls.iter().any(|url| endpoints.contains(url))
            || settings.client_listeners().any(|own| endpoints.iter().any(|it| it.as_str() == own))
    }
}

fn no_answer() -> Finding {
    Finding::not_yet("E0402", "no member of the cluster answers")
        .help(
            HintPremise::OtherEndpoints
                .say("if the cluster has other addresses now, name one: `--endpoints`")
                .asks(HintTask::PassEndpoints),
        )
        .help(StockHint::Recover)
}

impl State {
    fn reached(&self) -> impl Iterator<Item = Answer<'_>> {
        self.world.hosts.values().filter_map(Answer::of).filter(|answer| answer.at(&self.endpoints))
    }

    /// Whether a member of the last observation still answers at that URL, and has a leader.
    pub fn reaches_leader(&self) -> bool {
        self.reached().any(|answer| answer.process.leader.is_some())
    }
}

impl Client {
    fn world<T>(&self, read: impl FnOnce(&World) -> T) -> T {
        self.scene.with(|state| read(&state.world))
    }

    async fn change_key(&self, key: &str, value: Option<&str>) -> Result<(), String> {
        let changed = self.scene.effect(Effect::Key, PATIENCE, |state| {
            if !state.reaches_leader() {
                return Err(TIMED_OUT);
            }
            if value.is_some() && !state.world.has_room() {
                return Err(NO_SPACE);
            }
            if state.lease.is_some() && !state.has_lock() {
                return Err(LOCK_IS_LOST);
            }
            state.judge.before_record();
            let has_name = |record: &str| record.contains(r#""clusterName":"life""#);
            let old = state.world.leading().and_then(|replica| replica.keys.get(key));
            let drops_name = key == LAST_APPLY_KEY
                && value.zip(old).is_some_and(|(new, old)| has_name(old) && !has_name(new));
            state.judge.require(!drops_name, Law::RightTarget, "a record drops the cluster's name");
            state.world.commit(|replica| match value {
                Some(value) => Rc::make_mut(&mut replica.keys).insert(key.to_owned(), value.into()),
                None => Rc::make_mut(&mut replica.keys).remove(key),
            });
            if let Some(plan) = &state.shown {
                state.judge.after_write(key, value, plan);
            }
            Ok(())
        });
        changed.await.unwrap_or(Err(TIMED_OUT)).map_err(str::to_owned)
    }
}

impl Clock for Client {
    fn now(&self) -> Duration {
        self.world(|world| world.now)
    }

    fn date(&self) -> String {
        self.world(World::date)
    }

    async fn sleep(&self, span: Duration) {
        self.scene.sleep(span).await;
        self.scene.with(|state| state.world.costs.slept_ms += span.as_millis());
    }
}

impl Etcd for Client {
    type Lease = HeldLock;
    type LocalLock = ();

    fn for_lost_cluster(&self, _: &Observation, more: &Urls) -> Result<Self, Finding> {
        // For a recovery, the operator names every address. Nobody does so for `--destroy`.
        let destroys = self
            .scene
            .with(|state| state.shown.iter().any(|it| it.purpose() == PlanPurpose::Destroy));
        let known = self.known.as_ref().filter(|_| destroys);
        let known = known.map(|known| Rc::new(known.iter().chain(more).cloned().collect()));
        Ok(Self { known, ..self.clone() })
    }

    async fn with_new_connections(&self) -> Result<Self, Finding> {
        Ok(Self { has_new_connections: true, ..self.clone() })
    }

    fn take_connections(&self, _: Self) {}

    async fn ask_members(&self) -> Result<Observation, Vec<Finding>> {
        self.scene.with(|state| {
            state.world.costs.observations += 1;
            // A run that observes without a pause must not stop the clock.
            state.world.now += Duration::from_millis(10);
            let is_asked = |answer: Answer<'_>| {
                answer.votes()
                    && self
                        .known
                        .as_ref()
                        .is_none_or(|known| answer.at(known) || answer.at(&state.endpoints))
            };
            let is_refused =
                self.has_new_connections && state.world.now < state.world.refuses_connections_until;
            if is_refused || !state.world.hosts.values().filter_map(Answer::of).any(is_asked) {
                return Err(vec![no_answer()]);
            }
            let seen = state.world.observe(self.cluster)?;
            state.endpoints =
                seen.members.iter().filter_map(|member| member.endpoint.clone()).collect();
            for process in state.world.hosts.values_mut().filter_map(|host| host.process.as_mut()) {
                process.scrapes += u64::from(process.has_served);
            }
            state.judge.was_observed(&state.world);
            Ok(seen)
        })
    }

    fn process_counters(&self, member: MemberId) -> ProcessCounters {
        let scrapes = self.world(|world| Some(world.answer_of(member)?.process.scrapes));
        ProcessCounters { scrapes, cpu_time: None }
    }

    fn broken_links(&self) -> Vec<BrokenLink> {
        Vec::new()
    }

    fn databases(&self) -> Databases {
        let database = |Answer { data, .. }: Answer<'_>| {
            let (revision, compacted) = (data.replica.revision(), data.replica.compacted);
            let (in_use, keys) = (Size(data.replica.in_use()), Some(data.replica.writes));
            (
                data.member,
                Database {
                    revision,
                    compacted,
                    keys,
                    in_use,
                    transfers_snapshot: false,
                    streams_backup: false,
                    has_no_quota: false,
                },
            )
        };
        self.world(|world| {
            Databases(world.hosts.values().filter_map(Answer::of).map(database).collect())
        })
    }

    async fn database_sizes(&self, member: &LiveMember) -> Option<(Size, Size)> {
        self.world(|world| {
            let data = world.answer_of(member.id)?.data;
            Some((Size(data.file_size), Size(data.replica.in_use())))
        })
    }

    async fn count_keys(&self, _: &Url) -> Option<u64> {
        None
    }

    async fn revision(&self, endpoint: &Url) -> Option<u64> {
        self.world(|world| {
            Some(world.hosts[&host_number(endpoint.host())].data.as_ref()?.replica.revision())
        })
    }

    async fn compare(&self, _: &Observation) -> Comparison {
        Comparison::default()
    }

    async fn verify(&self, live: &Observation) -> Verification {
        self.scene.with(|state| {
            state.world.costs.comparisons += 1;
            let gives_hash = |voter: &&LiveMember| {
                let home = state.world.home(live.cluster_id, voter.id);
                home.is_some_and(|(_, host)| host.leader().is_some() && !host.gives_no_hash)
            };
            let mut matched: BTreeSet<_> =
                live.voters().filter(gives_hash).map(|voter| voter.id).collect();
            if matched.len() < 2 {
                matched.clear();
            }
            state.judge.were_compared(&matched);
            let agreement = (matched.len() == live.standing().healthy)
                .then(|| Agreement { revision: 1, members: matched.clone() });
            Verification { agreement, matched, ..Verification::default() }
        })
    }

    async fn certificates(
        &self,
        _: &Observation,
        _: Option<&Topology>,
        _: Duration,
    ) -> Certificates {
        Certificates::default()
    }

    async fn fresh_certificates(&self, _: &Observation, _: &Topology) -> Certificates {
        Certificates::default()
    }

    async fn certificate_at(&self, url: &Url) -> Option<String> {
        self.world(|world| {
            world.hosts.get(&host_number(url.host()))?.certificate_at(url, world.now)
        })
    }

    async fn peer_issuers(&self, _: &Observation) -> PeerIssuers {
        PeerIssuers::default()
    }

    async fn features(&self, _: &Observation, _: Version) -> Features {
        Features::default()
    }

    async fn needs_admin_certificate(&self) -> bool {
        false
    }

    async fn v2_keys(&self, _: &Observation) -> Vec<V2KeysReport> {
        Vec::new()
    }

    async fn removed_corrupt(&self, _: &Observation) -> BTreeSet<MemberId> {
        BTreeSet::new()
    }

    async fn denies_root(&self) -> Option<String> {
        None
    }

    async fn is_defragmenting(&self) -> bool {
        false
    }

    async fn is_silent(&self, member: &LiveMember) -> bool {
        let number = host_number(member.peer_urls.first_host());
        self.scene.with(|state| state.world.host(number).power != Power::On)
    }

    async fn watch_for_silence(&self) {}

    fn awaits_silence(&self) -> bool {
        false
    }

    fn silence(&self) -> Silence {
        Silence::default()
    }

    fn continue_silence(&self, _: &Silence) {}

    async fn accepts_connections(&self, url: &Url) -> bool {
        self.scene.with(|state| {
            let settings = state
                .world
                .host(host_number(url.host()))
                .process
                .as_ref()
                .map(|process| &process.settings);
            settings.is_some_and(|own| {
                own.peer_urls.iter().chain(&own.client_urls).any(|own| own == url)
                    || own.client_listeners().any(|own| own == url.as_str())
            })
        })
    }

    async fn resolve(&self, _: &str) -> Option<BTreeSet<String>> {
        None
    }

    async fn cluster_at_peer_url(&self, url: &Url) -> Option<ClusterId> {
        self.scene.with(|state| {
            let host = state.world.host(host_number(url.host()));
            host.process.as_ref().and(host.data.as_ref()).map(|data| data.replica.cluster)
        })
    }

    async fn append_entry(&self) {
        self.scene.with(|state| state.reaches_leader().then(|| state.world.commit(|_| ())));
    }

    async fn contact(&self, url: &Url, limit: Duration) -> Contact {
        self.sleep(limit).await;
        self.scene.with(|state| match &state.world.host(host_number(url.host())).process {
            Some(process) if process.rejects_clients => Contact::Fails,
            Some(process) if process.has_served => Contact::Answers,
            Some(_) => Contact::Hangs,
            None => Contact::Fails,
        })
    }

    async fn is_learner(&self, member: MemberId) -> bool {
        self.world(|world| Some(world.leading()?.member(member)?.role)) == Some(Role::Learner)
    }

    async fn wait_for_start(&self, _: &Urls) {
        self.sleep(SECOND / 2).await;
    }

    async fn wait_for_end_of_downgrade(&self, _: Version) -> bool {
        self.sleep(SECOND).await;
        self.world(|world| world.leading().is_none_or(|replica| replica.downgrade.is_none()))
    }

    async fn call(
        &self,
        action: &Action,
        call: EtcdCall<'_>,
        live: &Observation,
    ) -> Result<(), Finding> {
        let answer = self.scene.effect(Effect::Call(action), PATIENCE, |state| {
            state.world.perform(action, call, live)
        });
        answer.await.unwrap_or_else(|Failed| Err(not_yet(TIMED_OUT)))
    }

    async fn cause_raft_snapshots(
        &self,
        _: &[LiveMember],
        _: impl FnMut(usize),
    ) -> Result<usize, Finding> {
        Ok(0)
    }

    async fn read_keys(
        &self,
        keys: Keys<'_>,
        has_quorum: bool,
    ) -> Result<BTreeMap<String, Vec<u8>>, String> {
        self.scene.with(|state| {
            let serves = |answer: &Answer<'_>| {
                answer.votes() && (!has_quorum || answer.process.leader.is_some())
            };
            let answer = state.reached().find(serves).ok_or(TIMED_OUT)?;
            let found = answer.data.replica.keys.iter().filter(|(key, _)| match keys {
                Keys::One(wanted) => *key == wanted,
                Keys::Below(prefix) => key.starts_with(prefix),
            });
            Ok(found.map(|(key, value)| (key.clone(), value.as_bytes().to_owned())).collect())
        })
    }

    async fn write_key(&self, key: &str, value: &str) -> Result<(), String> {
        self.change_key(key, Some(value)).await
    }

    async fn delete_key(&self, key: &str) -> Result<(), String> {
        self.change_key(key, None).await
    }

    async fn rewrite_key_through(&self, endpoint: &Url, _: &str) -> Result<(), WriteError> {
        self.scene.with(|State { world, judge, shown, site, .. }| {
            judge.before_effect(Effect::Key, shown.as_deref(), world, site);
            let process = world.hosts[&host_number(endpoint.host())].process.as_ref();
            let Some(process) = process.filter(|process| process.leader.is_some()) else {
                return Err(WriteError::Transient(TIMED_OUT.to_owned()));
            };
            if world.rejects_writes(process) {
                return Err(WriteError::Rejected("etcdserver: request is too large".to_owned()));
            }
            if !world.has_room() {
                return Err(WriteError::Impossible(NO_SPACE.to_owned()));
            }
            world.commit(|_| ());
            Ok(())
        })
    }

    fn read_deferred(&self, cluster: ClusterId) -> Option<String> {
        self.world(|world| world.deferred.get(&cluster).cloned())
    }

    fn write_deferred(&self, cluster: ClusterId, text: Option<&str>) -> Result<(), Finding> {
        self.scene.with(|state| match text {
            Some(text) => state.world.deferred.insert(cluster, text.to_owned()),
            None => state.world.deferred.remove(&cluster),
        });
        Ok(())
    }

    fn holder(&self) -> String {
        "ops".to_owned()
    }

    async fn lock_holder(&self) -> Option<String> {
        let is_held = self.world(|world| {
            world
                .leading()
                .is_some_and(|it| it.lock.is_some_and(|lock| lock.taken_in == it.cluster))
        });
        is_held.then(|| self.holder())
    }

    async fn try_lock(self: &Arc<Self>) -> Result<LockAttempt<HeldLock>, Finding> {
        if self.scene.with(|state| state.endpoints.is_empty()) {
            self.look().await.map_err(|mut why| why.remove(0))?;
        }
        self.scene.with(|state| {
            let replica = state.world.leading().filter(|_| state.reaches_leader());
            let replica =
                replica.ok_or_else(|| Finding::not_yet("E0441", "the lock cannot be taken"))?;
            let (taken_at, taken_in) = (state.world.now, replica.cluster);
            if replica.lock.is_some_and(|lock| lock.taken_in == taken_in) {
                let held = Finding::not_yet("E0440", "another apply is running").help(
                    HintPremise::Confirmed
                        .say("if the other apply has crashed, its lock expires within 15s")
                        .asks(HintTask::Repeat),
                );
                return Ok(LockAttempt::Held(held));
            }
            state.judge.has_locked();
            if !state.world.has_room() {
                return Ok(LockAttempt::BlockedByAlarm(Finding::warning(
                    "W0441",
                    "an alarm is active",
                )));
            }
            state.world.commit(|replica| replica.lock = Some(Lock { taken_at, taken_in }));
            state.world.renew_lease();
            state.lease = Some((taken_at, taken_at));
            Ok(LockAttempt::Taken(HeldLock(self.scene.clone())))
        })
    }

    fn lock_locally(&self, _: ClusterId) -> Result<(), Finding> {
        Ok(())
    }
}

pub struct HeldLock(Scene);

impl Lease for HeldLock {
    fn age(&self) -> Duration {
        self.0.with(|state| {
            state
                .lease
                .map_or(Duration::MAX, |(_, renewed_at)| state.world.now.saturating_sub(renewed_at))
        })
    }

    async fn release(self) {
        self.0.with(|state| {
            let taken_at = state.lease.take().map(|(taken_at, _)| taken_at);
            if state.reaches_leader() {
                state
                    .world
                    .commit(|replica| replica.lock.take_if(|lock| Some(lock.taken_at) == taken_at));
            }
        });
    }
}
