//! The real cluster as a client sees it, without etcdplan's help.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use etcd_client::{AlarmAction, AlarmType, Client, GetOptions, Txn, TxnOp};
use tokio::runtime::{Builder, Runtime};

use crate::real::hosts::Hosts;
use crate::real::state::{Listed, State};
use crate::story::{Fault, FaultKind};

/// How long one request may take. Whoever needs the answer asks again.
const PATIENCE: Duration = Duration::from_secs(3);

pub struct Cluster {
    pub hosts: Hosts,
    /// The cluster's id and its members, when a voter has last listed them.
    pub id: u64,
    pub members: BTreeMap<u64, Listed>,
    /// The member id and the address of each host that had a leader at the last look.
    serving: BTreeMap<u8, (u64, String)>,
    pub leader: Option<u8>,
    runtime: Runtime,
}

impl Cluster {
    pub fn new(hosts: Hosts) -> Self {
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let (members, serving) = Default::default();
        Self { hosts, id: 0, members, serving, leader: None, runtime }
    }

    fn ask<T>(
        &self,
        address: &str,
        request: impl AsyncFnOnce(Client) -> Result<T, etcd_client::Error>,
    ) -> Option<T> {
        let answer = async { request(Client::connect([address], None).await?).await };
        self.runtime.block_on(async { tokio::time::timeout(PATIENCE, answer).await.ok()?.ok() })
    }

    fn ask_leader<T>(
        &self,
        request: impl AsyncFnOnce(Client) -> Result<T, etcd_client::Error>,
    ) -> Option<T> {
        self.ask(&self.serving.get(&self.leader?)?.1, request)
    }

    pub fn look(&mut self) -> State {
        let running = self.hosts.running();
        (self.serving, self.leader) = (BTreeMap::new(), None);
        for number in running.keys() {
            for port in [2379, 2479] {
                let address = format!("{}.{number}:{port}", self.hosts.network);
                let status = self.ask(&address, async |mut etcd| etcd.status().await);
                let Some(status) = status.filter(|status| status.leader() != 0) else { continue };
                let id = status.header().unwrap().member_id();
                self.serving.insert(*number, (id, address));
                self.leader = self.leader.or((status.leader() == id).then_some(*number));
            }
        }
        let mut state = State {
            running,
            serving: self.serving.keys().copied().collect(),
            drained: self.hosts.drained(),
            ..State::default()
        };
        if let Some(list) = self.ask_leader(async |mut etcd| etcd.member_list().await) {
            let listed = |member: &etcd_client::Member| {
                let (peer, client) = (member.peer_urls().join(","), member.client_urls().join(","));
                (member.id(), Listed::new(member.name(), &peer, &client, member.is_learner()))
            };
            self.id = list.header().unwrap().cluster_id();
            self.members = list.members().iter().map(listed).collect();
            state.members = self.members.values().cloned().collect();
            state.version = self.version();
            state.has_alarm = self.has_alarm();
        }
        state
    }

    fn has_alarm(&self) -> Option<bool> {
        let get =
            async |mut etcd: Client| etcd.alarm(AlarmAction::Get, AlarmType::None, None).await;
        Some(!self.ask_leader(get)?.alarms().is_empty())
    }

    /// The minor cluster version, which the status of 3.5 lacks.
    fn version(&self) -> Option<u16> {
        let mut stream = TcpStream::connect(&self.serving.get(&self.leader?)?.1).ok()?;
        stream.set_read_timeout(Some(PATIENCE)).ok()?;
        stream.write_all(b"GET /version HTTP/1.0\r\n\r\n").ok()?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).ok()?;
        answer.split_once("\"etcdcluster\":\"3.")?.1.split('.').next()?.parse().ok()
    }

    pub fn move_leader(&self, to: u8) {
        if let Some(&(id, _)) = self.serving.get(&to) {
            self.ask_leader(async |mut etcd| etcd.move_leader(id).await);
        }
    }

    /// Spares the next command the 15 s in which the lock of a killed one would expire.
    pub fn revoke_lock(&self) {
        self.ask_leader(async |mut etcd| {
            for lock in etcd.get("etcdplan/lock", None).await?.kvs() {
                etcd.lease_revoke(lock.lease()).await?;
            }
            Ok(())
        });
    }

    /// Returns whether the write was acknowledged.
    pub fn write(&self, key: &str) -> bool {
        self.ask_leader(async |mut etcd| etcd.put(key, "", None).await).is_some()
    }

    pub fn keys(&self, prefix: &str) -> Option<BTreeSet<String>> {
        let options = Some(GetOptions::new().with_prefix());
        let found = self.ask_leader(async |mut etcd| etcd.get(prefix, options).await)?;
        Some(found.kvs().iter().map(|found| found.key_str().unwrap().to_owned()).collect())
    }

    pub fn suffer(&mut self, Fault { kind, host }: Fault) {
        match kind {
            FaultKind::Fill => self.fill(),
            _ if self.hosts.gone.contains(&host) => {}
            FaultKind::On if !self.hosts.is_off(host) => {}
            FaultKind::Reboot | FaultKind::On => self.hosts.reboot(host),
            FaultKind::Crash => self.hosts.crash(host),
            FaultKind::Off => self.hosts.switch_off(host),
            FaultKind::Vanish => self.hosts.vanish(host),
            FaultKind::OddFlag => self.hosts.add_odd_flag(host),
            FaultKind::NoHash
            | FaultKind::Grow
            | FaultKind::Drift
            | FaultKind::Reinstall
            | FaultKind::FullDisk
            | FaultKind::ReadOnly
            | FaultKind::Unmounted
            | FaultKind::BadSetting => unreachable!("it is left out of the story"),
        }
    }

    /// Overwrites one key until etcd raises the alarm, so that a compaction frees nearly everything.
    fn fill(&mut self) {
        while self.look().has_alarm == Some(false) {
            self.ask_leader::<()>(async |mut etcd| {
                loop {
                    // etcd counts the branch that is not taken too. So the alarm comes before the file outgrows its
                    // quota, as in the simulated world, and not sometimes before and sometimes after.
                    let put = |size: usize| [TxnOp::put("filler", vec![b'x'; size], None)];
                    etcd.txn(Txn::new().and_then(put(64 << 10)).or_else(put(1 << 20))).await?;
                    // etcd learns the size of its file only when it commits a batch, and a hash makes it commit.
                    etcd.hash_kv(0).await?;
                }
            });
        }
    }
}
