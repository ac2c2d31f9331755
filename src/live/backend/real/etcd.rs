//! [`Etcd`] on a real cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::net::UnixListener;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::base::amount::{Size, now};
use crate::base::finding::Finding;
use crate::base::url::{Url, Urls};
use crate::base::version::Version;
use crate::live::backend::{Clock, Etcd, EtcdCall, Keys, Lease, WriteError};
use crate::live::etcd::{Cluster, Lock, LockAttempt, Settings, lock_holder, lock_machine};
use crate::live::journal;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{ClusterId, MemberId};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::certificates::Certificates;
use crate::model::evidence::comparison::{Comparison, Verification};
use crate::model::evidence::databases::Databases;
use crate::model::evidence::examination::{Contact, EndpointRejection};
use crate::model::evidence::features::Features;
use crate::model::evidence::links::BrokenLink;
use crate::model::evidence::peer_certificates::PeerIssuers;
use crate::model::evidence::process::ProcessCounters;
use crate::model::evidence::silence::Silence;
use crate::model::evidence::v2::V2KeysReport;
use crate::model::topology::Topology;
use crate::plan::start_settings::tls_defaults::ADMIN_FILES;

impl Clock for Cluster {
    fn now(&self) -> Duration {
        static FIRST_CALL: LazyLock<Instant> = LazyLock::new(Instant::now);
        FIRST_CALL.elapsed()
    }

    fn date(&self) -> String {
        now()
    }

    async fn sleep(&self, span: Duration) {
        sleep(span).await;
    }
}

impl Etcd for Cluster {
    type Lease = Lock;
    type LocalLock = UnixListener;

    fn for_lost_cluster(&self, lost: &Observation, more: &Urls) -> Result<Self, Finding> {
        self.for_lost_cluster(lost, more)
    }

    async fn with_new_connections(&self) -> Result<Self, Finding> {
        self.with_new_connections().await
    }

    fn take_connections(&self, other: Self) {
        self.take_connections(&other);
    }

    async fn ask_members(&self) -> Result<Observation, Vec<Finding>> {
        self.look().await
    }

    fn databases(&self) -> Databases {
        self.databases()
    }

    fn process_counters(&self, member: MemberId) -> ProcessCounters {
        self.process_counters(member)
    }

    fn broken_links(&self) -> Vec<BrokenLink> {
        self.broken_links()
    }

    async fn database_sizes(&self, member: &LiveMember) -> Option<(Size, Size)> {
        self.database_sizes(member).await
    }

    async fn revision(&self, endpoint: &Url) -> Option<u64> {
        self.revision(endpoint).await.ok()?.try_into().ok()
    }

    async fn count_keys(&self, endpoint: &Url) -> Option<u64> {
        self.count_keys(endpoint).await
    }

    async fn compare(&self, live: &Observation) -> Comparison {
        self.compare(live).await
    }

    async fn verify(&self, live: &Observation) -> Verification {
        self.verify(live).await
    }

    async fn certificates(
        &self,
        live: &Observation,
        topology: Option<&Topology>,
        took: Duration,
    ) -> Certificates {
        self.certificates(live, topology, took).await
    }

    async fn fresh_certificates(&self, live: &Observation, topology: &Topology) -> Certificates {
        self.fresh_certificates(live, topology).await
    }

    async fn certificate_at(&self, url: &Url) -> Option<String> {
        Some(self.shown_at(url).await?.der)
    }

    async fn peer_issuers(&self, live: &Observation) -> PeerIssuers {
        self.peer_issuers(live).await
    }

    async fn features(&self, live: &Observation, to: Version) -> Features {
        self.features(live, to).await
    }

    async fn needs_admin_certificate(&self) -> bool {
        let Settings { user, cert_file, .. } = self.settings();
        user.is_none()
            && cert_file.as_ref().is_some_and(|path| path.to_string_lossy().contains(ADMIN_FILES))
            && self.has_authentication().await != Some(false)
    }

    async fn v2_keys(&self, live: &Observation) -> Vec<V2KeysReport> {
        self.v2_keys(live).await
    }

    async fn removed_corrupt(&self, live: &Observation) -> BTreeSet<MemberId> {
        self.removed_corrupt(live).await
    }

    async fn denies_root(&self) -> Option<String> {
        self.denies_root().await
    }

    async fn is_defragmenting(&self) -> bool {
        self.is_defragmenting().await
    }

    async fn is_silent(&self, member: &LiveMember) -> bool {
        self.is_silent(member).await
    }

    async fn follow_asked_members(&self, tell: impl FnMut(Vec<LiveMember>)) {
        self.follow_asked_members(tell).await;
    }

    async fn watch_for_silence(&self) {
        tokio::join!(self.count_traffic(), self.watch_peers_of_survivors());
    }

    fn awaits_silence(&self) -> bool {
        self.awaits_silence()
    }

    fn silence(&self) -> Silence {
        self.silence()
    }

    fn continue_silence(&self, earlier: &Silence) {
        self.continue_silence(earlier);
    }

    async fn accepts_connections(&self, url: &Url) -> bool {
        self.accepts_connections(url).await
    }

    async fn resolve(&self, name: &str) -> Option<BTreeSet<String>> {
        self.resolve(name).await
    }

    async fn cluster_at_peer_url(&self, url: &Url) -> Option<ClusterId> {
        self.cluster_at_peer_url(url).await
    }

    async fn wait_for_start(&self, client_urls: &Urls) {
        self.wait_for_start(client_urls).await;
    }

    async fn contact(&self, url: &Url, limit: Duration) -> Contact {
        self.contact_soon(url, limit).await
    }

    async fn rejection_at(&self, url: &Url) -> Option<EndpointRejection> {
        Box::pin(self.rejection_at(url)).await
    }

    async fn is_learner(&self, member: MemberId) -> bool {
        self.is_learner(member).await
    }

    async fn append_entry(&self) {
        let _ = timeout(Duration::from_secs(1), self.append_entry()).await;
    }

    async fn wait_for_end_of_downgrade(&self, to: Version) -> bool {
        self.wait_for_end_of_downgrade(to).await
    }

    async fn call(
        &self,
        action: &Action,
        call: EtcdCall<'_>,
        live: &Observation,
    ) -> Result<(), Finding> {
        match call {
            EtcdCall::Members(plan) => {
                self.call(live, &action.member, action.op(), |member| plan.name(member)).await
            }
            EtcdCall::Backup(file) if file.exists() => Ok(()),
            EtcdCall::Backup(file) => self.backup(live, file).await.map(drop),
            EtcdCall::Compact(revision, limit) => self.compact(live, action, revision, limit).await,
            EtcdCall::Defragment(member, limit) => self.defragment(member, action, limit).await,
            EtcdCall::Disarm(alarm) => self.disarm(live, action, alarm).await,
            EtcdCall::EnableDowngrade(to) => self.enable_downgrade(action, to).await,
            EtcdCall::CancelDowngrade => self.cancel_downgrade(action).await,
        }
    }

    async fn cause_raft_snapshots(
        &self,
        members: &[LiveMember],
        on_progress: impl FnMut(usize),
    ) -> Result<usize, Finding> {
        self.cause_raft_snapshots(members, on_progress).await
    }

    async fn read_keys(
        &self,
        keys: Keys<'_>,
        has_quorum: bool,
    ) -> Result<BTreeMap<String, Vec<u8>>, String> {
        self.read_keys(keys, has_quorum).await
    }

    async fn write_key(&self, key: &str, value: &str) -> Result<(), String> {
        self.write_key(key, value).await
    }

    async fn delete_key(&self, key: &str) -> Result<(), String> {
        self.delete_key(key).await
    }

    async fn rewrite_key_through(&self, endpoint: &Url, key: &str) -> Result<(), WriteError> {
        self.rewrite_key_through(endpoint, key).await
    }

    fn read_deferred(&self, cluster: ClusterId) -> Option<String> {
        journal::read_deferred(cluster)
    }

    fn write_deferred(&self, cluster: ClusterId, text: Option<&str>) -> Result<(), Finding> {
        journal::write_deferred(cluster, text)
    }

    fn holder(&self) -> String {
        lock_holder()
    }

    async fn lock_holder(&self) -> Option<String> {
        self.lock_holder().await
    }

    async fn try_lock(self: &Arc<Self>) -> Result<LockAttempt<Lock>, Finding> {
        Lock::attempt(self, &lock_holder()).await
    }

    fn lock_locally(&self, cluster: ClusterId) -> Result<UnixListener, Finding> {
        lock_machine(cluster)
    }
}

impl Lease for Lock {
    fn age(&self) -> Duration {
        self.age()
    }

    async fn release(self) {
        self.release().await;
    }
}
