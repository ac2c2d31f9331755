//! What the members agree on, and what they do by themselves as time passes.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use etcdplan::internal::{ClusterId, ListedMember, MemberId, Role};

use crate::world::{Host, LIVE_DATA, SECOND, World, short_time};

const ELECTION: Duration = Duration::from_millis(1200);

/// How long a lease outlives its last renewal.
pub const LEASE: Duration = Duration::from_secs(15);

/// The replicated state, as one member has it.
#[derive(Clone, Debug)]
pub struct Replica {
    pub cluster: ClusterId,
    /// How often a recovery has replaced the cluster.
    pub generation: u32,
    /// The plan that has last dropped the other members by `--force-new-cluster`.
    pub forced_by: Option<String>,
    /// The term that begins at each index.
    pub terms: Rc<BTreeMap<u64, u64>>,
    pub index: u64,
    pub members: Vec<ListedMember>,
    pub removed: BTreeSet<MemberId>,
    /// The cluster version.
    pub version: u16,
    /// The target of an enabled downgrade, and when it was enabled.
    pub downgrade: Option<(u16, Duration)>,
    pub has_alarm: bool,
    pub keys: Rc<BTreeMap<String, Rc<str>>>,
    pub lock: Option<Lock>,
    /// How many acknowledged writes it holds.
    pub writes: u64,
    /// When the leader was elected that has taken the writes from each number on.
    pub authors: Rc<BTreeMap<u64, Duration>>,
    /// Whether the plan that restored it has said that writes may be lost.
    pub may_lack_writes: bool,
    /// The bytes that a compaction would free.
    pub history: u64,
    pub compacted: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lock {
    pub taken_at: Duration,
    pub taken_in: ClusterId,
}

impl Replica {
    pub fn new(cluster: ClusterId, members: Vec<ListedMember>, version: u16) -> Self {
        Self {
            cluster,
            generation: 0,
            forced_by: None,
            terms: Rc::new([(1, 1)].into()),
            index: 1,
            members,
            removed: BTreeSet::new(),
            version,
            downgrade: None,
            has_alarm: false,
            keys: Rc::default(),
            lock: None,
            writes: 0,
            authors: Rc::default(),
            may_lack_writes: false,
            history: 0,
            compacted: None,
        }
    }

    /// The term and the index of the last entry.
    pub fn end(&self) -> (u64, u64) {
        (self.terms.values().copied().max().unwrap_or_default(), self.index)
    }

    pub const fn revision(&self) -> u64 {
        self.writes + 1
    }

    /// What tells a write from the one that has the same number in another history.
    pub fn author_of(&self, write: u64) -> Option<Duration> {
        let author = self.authors.range(..=write).next_back();
        author.filter(|_| write <= self.writes).map(|(_, author)| *author)
    }

    pub fn has_all_writes_of(&self, other: &Self) -> bool {
        other.writes == 0 || self.author_of(other.writes) == other.author_of(other.writes)
    }

    /// The index and the checksum of the first write.
    pub fn beginning(&self) -> Option<(u64, u32)> {
        Some((5, short_time(self.author_of(1)?)))
    }

    pub const fn in_use(&self) -> u64 {
        LIVE_DATA + self.history
    }

    pub fn member(&self, id: MemberId) -> Option<&ListedMember> {
        self.members.iter().find(|member| member.id == id)
    }

    pub fn member_mut(&mut self, id: MemberId) -> Option<&mut ListedMember> {
        self.members.iter_mut().find(|member| member.id == id)
    }

    pub fn voters(&self) -> impl Iterator<Item = &ListedMember> {
        self.members.iter().filter(|member| member.role == Role::Voter)
    }
}

impl World {
    /// Lets time pass, and a client write at the end.
    pub fn pass(&mut self, span: Duration) {
        let end = self.now + span;
        while self.now < end {
            self.now = if self.is_steady() { end } else { end.min(self.now + SECOND / 2) };
            self.continue_reboots();
            self.settle();
        }
        self.write();
    }

    /// Whether no member is rebooting, starting, standing for election, or converting its data.
    pub fn is_steady(&self) -> bool {
        let is_busy = |host: &Host| {
            let Some((process, data)) = host.process.as_ref().zip(host.data.as_ref()) else {
                return false;
            };
            let is_converting =
                data.replica.downgrade.is_some_and(|(_, since)| self.now <= since + 4 * SECOND);
            self.now < process.serves_at || process.stands_since.is_some() || is_converting
        };
        let has_timer = |host: &Host| {
            let timers = [
                host.goes_down_at,
                host.boots_at,
                host.poisoning.dies_at,
                host.poisoning.restarts_at,
            ];
            timers.iter().any(Option::is_some)
        };
        !self.hosts.values().any(|host| is_busy(host) || has_timer(host))
    }

    /// Commits a change, if there is a leader.
    pub fn commit<T>(&mut self, change: impl FnOnce(&mut Replica) -> T) -> Option<T> {
        self.commit_at(self.leader()?, change)
    }

    fn commit_at<T>(&mut self, leader: u8, change: impl FnOnce(&mut Replica) -> T) -> Option<T> {
        let mut replica = Replica::clone(&self.hosts[&leader].data.as_ref()?.replica);
        let answer = change(&mut replica);
        replica.index += 1;
        let replica = Rc::new(replica);
        if !self.strays.contains(&replica.cluster) {
            self.committed = Some(Rc::clone(&replica));
        }
        for host in self.hosts.values_mut().filter(|host| host.leader() == Some(leader)) {
            let data = host.data.as_mut()?;
            data.file_size = data.file_size.max(replica.in_use());
            data.replica = Rc::clone(&replica);
        }
        Some(answer)
    }

    /// Whether etcd has room for a write. A full database raises the alarm.
    pub fn has_room(&mut self) -> bool {
        let Some(leader) = self.leader().map(|leader| &self.hosts[&leader]) else { return false };
        let Some((process, data)) = leader.process.as_ref().zip(leader.data.as_ref()) else {
            return false;
        };
        let has_alarm = data.replica.has_alarm;
        if !has_alarm && data.file_size >= process.settings.quota {
            self.commit(|replica| replica.has_alarm = true);
            return false;
        }
        !has_alarm
    }

    pub fn renew_lease(&mut self) {
        self.lease_ends = self.now + LEASE;
    }

    pub fn hand_over(&mut self, to: u8) {
        let old = self.leader();
        for process in self.hosts.values_mut().filter_map(|host| host.process.as_mut()) {
            if process.leader == old {
                process.leader = Some(to);
            }
        }
        self.begin_term(to);
    }

    pub(super) fn fill(&mut self) {
        let quota = self
            .leader()
            .and_then(|leader| Some(self.hosts[&leader].process.as_ref()?.settings.quota));
        self.commit(|replica| {
            replica.history = replica.history.max(quota.unwrap_or_default() - LIVE_DATA);
        });
        self.write();
    }

    pub(super) fn grow(&mut self) {
        let quotas =
            self.hosts.values().filter_map(|host| Some(host.process.as_ref()?.settings.quota));
        if let Some(quota) = quotas.min().filter(|_| self.takes_writes()) {
            self.commit(|replica| replica.history = replica.history.max(quota / 4 * 3));
        }
    }

    /// Every leader has its clients.
    fn write(&mut self) {
        if self.has_idle_clients {
            return;
        }
        for other in self.leaders().filter(|it| Some(*it) != self.leader()).collect::<Vec<_>>() {
            self.commit_at(other, |replica| replica.writes += 1);
        }
        if self.has_room() {
            self.commit(|replica| replica.writes += 1);
            self.acknowledged += 1;
        }
    }

    /// Does all that the members do without being asked.
    pub fn settle(&mut self) {
        self.apply_poison();
        self.try_handshakes();
        self.end_removed_members();
        self.follow_leaders();
        self.elect();
        self.publish();
        self.change_version();
        if self.now >= self.lease_ends
            && self.leading().is_some_and(|replica| replica.lock.is_some())
        {
            self.commit(|replica| replica.lock = None);
        }
    }

    /// The running members of the cluster on a host, as far as that host lists them. Nobody calls a copy of a member, and
    /// logs that begin differently never agree.
    fn peers(&self, of: u8) -> impl Iterator<Item = (u8, Role)> {
        let own = self.hosts[&of].data.as_ref().map(|data| &data.replica);
        let own_id = self.hosts[&of].data.as_ref().map(|data| data.member);
        self.hosts.iter().filter_map(move |(number, host)| {
            let (own, data) = (own?, host.data.as_ref()?);
            let is_apart = || {
                self.was_meddled_with
                    && own
                        .beginning()
                        .zip(data.replica.beginning())
                        .is_some_and(|(own, other)| own != other)
            };
            let takes_part = host.process.as_ref()?.ready_at <= self.now
                && data.replica.cluster == own.cluster
                && !data.is_copy
                && (*number == of || Some(data.member) != own_id)
                && !is_apart()
                && (*number == of || self.can_shake_hands(of, *number));
            Some((*number, own.member(data.member).filter(|_| takes_part)?.role))
        })
    }

    /// Whether a majority of the voters that this host lists would vote for it.
    fn has_majority(&self, number: u8) -> bool {
        let Some(own) = self.hosts[&number].data.as_ref().map(|data| &data.replica) else {
            return false;
        };
        let is_not_ahead =
            |peer: u8| self.hosts[&peer].data.iter().all(|data| data.replica.end() <= own.end());
        let (mut votes, mut is_voter) = (0, false);
        for (peer, _) in self.peers(number).filter(|(_, role)| *role == Role::Voter) {
            votes += usize::from(is_not_ahead(peer));
            is_voter |= peer == number;
        }
        is_voter && votes > own.voters().count() / 2
    }

    /// A member exits when a peer tells it that it was removed. It does not call a peer that it has removed itself.
    fn end_removed_members(&mut self) {
        let running = || {
            self.hosts.iter().filter_map(|(number, host)| {
                Some((*number, host.process.as_ref().and(host.data.as_ref())?))
            })
        };
        let removed = running().filter(|(_, own)| {
            running().any(|(_, peer)| {
                peer.replica.cluster == own.replica.cluster
                    && peer.replica.removed.contains(&own.member)
                    && (peer.member == own.member || !own.replica.removed.contains(&peer.member))
            })
        });
        for number in removed.map(|(number, _)| number).collect::<Vec<_>>() {
            let host = self.host(number);
            host.process = None;
            host.last_words = Some("the member has been permanently removed from the cluster");
        }
    }

    fn follow_leaders(&mut self) {
        let mut followers = BTreeMap::new();
        for leader in self.leaders().filter(|leader| self.has_majority(*leader)) {
            let Some(data) = &self.hosts[&leader].data else { continue };
            followers.extend(
                self.peers(leader).map(|(peer, _)| (peer, (leader, Rc::clone(&data.replica)))),
            );
        }
        for (number, host) in &mut self.hosts {
            let Some((process, data)) = host.process.as_mut().zip(host.data.as_mut()) else {
                continue;
            };
            process.leader = followers.get(number).map(|(leader, _)| *leader);
            let Some((_, replica)) = followers.get(number) else { continue };
            data.replica = Rc::clone(replica);
            data.file_size = data.file_size.max(replica.in_use());
            (process.has_served, process.stands_since) = (process.serves_at <= self.now, None);
            host.untried_since.take_if(|since| process.started_at > *since);
            if process.minor < replica.version {
                host.process = None;
            }
        }
    }

    fn elect(&mut self) {
        let waits = |(_, host): &(&u8, &Host)| {
            host.process.as_ref().is_some_and(|process| process.leader.is_none())
        };
        for number in self.hosts.iter().filter(waits).map(|(number, _)| *number).collect::<Vec<_>>()
        {
            let stands = self.hosts[&number].leader().is_none() && self.has_majority(number);
            let (now, is_alone) = (self.now, self.peers(number).count() == 1);
            let has_leader = self.leader().is_some() && !self.was_meddled_with;
            let Some(process) = &mut self.host(number).process else { continue };
            process.stands_since = stands.then(|| process.stands_since.unwrap_or(now));
            if !process.stands_since.is_some_and(|since| is_alone || now >= since + ELECTION) {
                continue;
            }
            if has_leader {
                process.stands_since = None;
                self.disasters.push(format!("host {number} leads a second cluster"));
                return;
            }
            process.leader = Some(number);
            self.follow_leaders();
            self.check_writes();
            self.begin_term(number);
        }
    }

    fn check_writes(&mut self) {
        let Some(&Replica { writes, may_lack_writes, .. }) =
            self.leading().map(|replica| &**replica)
        else {
            return;
        };
        if writes < self.acknowledged && !may_lack_writes && !self.was_meddled_with {
            self.disasters.push("acknowledged writes are lost, and no plan has said so".to_owned());
        }
        self.acknowledged = writes;
        self.commit(|replica| replica.may_lack_writes = false);
    }

    /// A new leader gives every lease its full time.
    fn begin_term(&mut self, leader: u8) {
        self.renew_lease();
        let now = self.now;
        self.commit_at(leader, |replica| {
            Rc::make_mut(&mut replica.authors).insert(replica.writes + 1, now);
            let (term, index) = replica.end();
            Rc::make_mut(&mut replica.terms).insert(index + 1, term + 1);
        });
    }

    /// Each member writes its name and client URLs into the member list.
    fn publish(&mut self) {
        let unpublished = self.hosts.values().filter_map(|host| {
            let (process, data) = (host.process.as_ref()?, host.data.as_ref()?);
            let (listed, own) =
                (process.leader.and(data.replica.member(data.member))?, &process.settings);
            let differs =
                listed.name.as_ref() != Some(&own.name) || listed.client_urls != own.client_urls;
            process.leader.filter(|_| differs).map(|leader| (leader, data.member, own.clone()))
        });
        for (leader, id, own) in unpublished.collect::<Vec<_>>() {
            self.commit_at(leader, |replica| {
                let listed = replica.member_mut(id)?;
                (listed.name, listed.client_urls) = (Some(own.name), own.client_urls);
                Some(())
            });
        }
    }

    /// The leader changes the cluster version only while it knows the version of every member. Each member then
    /// converts its data a little later.
    fn change_version(&mut self) {
        let Some(replica) = self.leading().cloned() else { return };
        let runs = |member: &ListedMember| {
            let (_, host) = self.home(replica.cluster, member.id)?;
            host.leader().and(host.process.as_ref()).map(|process| process.minor)
        };
        let range = replica.members.iter().try_fold((u16::MAX, 0), |(least, most), member| {
            runs(member).map(|minor| (least.min(minor), most.max(minor)))
        });
        match (range, replica.downgrade) {
            (Some((least, _)), None) if least > replica.version => {
                self.commit(|replica| replica.version = least);
            }
            (Some(_), Some((to, since))) if replica.version > to && self.now >= since + SECOND => {
                self.commit(|replica| replica.version = to);
            }
            (Some((_, most)), Some((to, _))) if most == to => {
                self.commit(|replica| replica.downgrade = None);
            }
            _ => {}
        }
        let now = self.now;
        for host in self.hosts.values_mut().filter(|host| host.leader().is_some()) {
            let Some(data) = &mut host.data else { continue };
            if data.replica.downgrade.is_none_or(|(_, since)| now >= since + 3 * SECOND) {
                data.format = data.replica.version;
            }
        }
    }
}
