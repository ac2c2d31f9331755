//! What etcd does when it starts. Each error is the last line that it logs.

use std::rc::Rc;
use std::time::Duration;

use etcdplan::internal::{ClusterId, ListedMember, MemberId, Urls, first_member};

use crate::story::FaultKind;
use crate::world::{Data, Host, Process, Replica, SECOND, Settings, Wal, World, host_number};

/// How long etcd needs from its start until it takes part.
const START: Duration = Duration::from_millis(500);

const BOOTSTRAPPED: &str = "discovery failed: member has already been bootstrapped";

impl World {
    /// Starts etcd with the stored settings. The error is why it exits at once.
    pub fn launch(&mut self, number: u8) -> Result<(), &'static str> {
        let started = self.start_process(number);
        self.host(number).last_words = started.err();
        started
    }

    fn start_process(&mut self, number: u8) -> Result<(), &'static str> {
        let needs_tls_files = self.has_certificates;
        let host = self.host(number);
        let (settings, minor) = (host.stored.clone().ok_or("etcd is not set up")?, host.installed);
        if host.lacks.is_some() {
            return Err("open /etc/etcd/ca.crt: no such file or directory");
        }
        if needs_tls_files {
            host.check_tls_files()?;
        }
        let trusted = host.tls.each_ref().map(|files| files.trusted.clone());
        host.check_starts()?;
        host.check_defects()?;
        if host_number(settings.peer_urls.first_host()) != number {
            return Err("failed to start etcd: listen tcp: bind: cannot assign requested address");
        }
        let stalls = host.data.is_none() && settings.token.is_none() && self.joins_stall;
        self.open_data(number, &settings, minor)?;
        let takes = if std::mem::take(&mut self.starts_slowly) { 6 * SECOND } else { START };
        // Two processes of a member never have the same start time, nor times exactly a second apart.
        self.now += Duration::from_millis(7);
        let (started_at, ready_at) = (self.now, self.now + takes + self.database_opens_in);
        let (has_served, leader, stands_since) = (false, None, None);
        self.host(number).process = Some(Process {
            minor,
            settings,
            started_at,
            ready_at,
            serves_at: if stalls { started_at + 7 * SECOND } else { ready_at },
            has_served,
            scrapes: 0,
            leader,
            stands_since,
            trusted,
            rejects_clients: false,
            readdressed_at: None,
        });
        Ok(())
    }

    /// Only the WAL tells etcd that it has run before.
    fn open_data(
        &mut self,
        number: u8,
        settings: &Settings,
        minor: u16,
    ) -> Result<(), &'static str> {
        if self.host(number).data.as_ref().is_none_or(|data| data.wal == Wal::Deleted) {
            let new = match &settings.token {
                Some(token) => self.bootstrap(settings, token, minor)?,
                None => self.join(settings, minor)?,
            };
            match &mut self.host(number).data {
                Some(old) if new.wal == Wal::Empty => (old.member, old.wal) = (new.member, new.wal),
                place => *place = Some(new),
            }
        }
        let data = self.host(number).data.as_mut().expect("it was just made");
        if data.wal == Wal::Empty {
            return Err(
                "tocommit(45) is out of range [lastIndex(0)]. Was the raft log corrupted, truncated, or lost?",
            );
        }
        if settings.forces_new_cluster {
            data.drop_other_members();
        }
        Ok(())
    }

    /// `initial-cluster-state: new`. The ids follow from the token and the peer URLs.
    fn bootstrap(
        &mut self,
        settings: &Settings,
        token: &str,
        minor: u16,
    ) -> Result<Data, &'static str> {
        let listed = settings.initial_cluster.iter().map(|(_, urls)| ListedMember {
            id: self.first_id(urls, token),
            peer_urls: urls.clone(),
            ..ListedMember::default()
        });
        let (members, own): (Vec<_>, _) =
            (listed.collect(), self.first_id(&settings.peer_urls, token));
        let knows_it = |member: &ListedMember| {
            let host = self.hosts.get(&host_number(member.peer_urls.first_host()));
            let data = host.and_then(|host| host.process.as_ref().and(host.data.as_ref()));
            data.and_then(|data| data.replica.member(own)).is_some_and(|it| it.name.is_some())
        };
        if members.iter().any(knows_it) {
            return Err(BOOTSTRAPPED);
        }
        let founding = self.founding.as_ref().filter(|founding| founding.members == members);
        let cluster = match (founding, members.as_slice()) {
            (Some(founding), _) => founding.cluster,
            (None, [only]) => first_member(&only.peer_urls, token).1,
            (None, all) => {
                ClusterId::new(all.iter().fold(0xc2, |id, member| id.rotate_left(8) ^ member.id.0))
            }
        };
        // etcdplan gives each of its clusters a token.
        if token.is_empty() && founding.is_none() {
            self.strays.insert(cluster);
        }
        Ok(Data::new(own, Rc::new(Replica::new(cluster, members, minor))))
    }

    fn first_id(&self, peer_urls: &Urls, token: &str) -> MemberId {
        let mut founders = self.founding.iter().flat_map(|founding| &founding.members);
        let founder = founders.find(|founder| token.is_empty() && founder.peer_urls == *peer_urls);
        founder.map_or_else(|| first_member(peer_urls, token).0, |founder| founder.id)
    }

    /// `initial-cluster-state: existing`. The leader expects a member that has run before to have its log.
    fn join(&self, settings: &Settings, minor: u16) -> Result<Data, &'static str> {
        let replica =
            self.leading().ok_or("discovery failed: cannot fetch cluster info from peer urls")?;
        let own = replica.members.iter().find(|member| member.peer_urls == settings.peer_urls);
        let own = own.ok_or(
            "discovery failed: error validating peerURLs: unmatched member while checking PeerURLs",
        )?;
        if !(replica.version..=replica.version + 1).contains(&minor) {
            return Err("incompatible with current running cluster");
        }
        if own.name.is_none() {
            return Ok(Data::new(own.id, Rc::clone(replica)));
        }
        let empty =
            Replica { index: 0, ..Replica::new(replica.cluster, Vec::new(), replica.version) };
        Ok(Data { wal: Wal::Empty, ..Data::new(own.id, Rc::new(empty)) })
    }
}

impl Host {
    fn check_defects(&self) -> Result<(), &'static str> {
        self.defects.keys().try_for_each(|kind| match kind {
            FaultKind::FullDisk => Err("failed to open WAL: no space left on device"),
            FaultKind::ReadOnly => Err("failed to open database: read-only file system"),
            FaultKind::BadSetting => {
                Err("invalid value \"10k\" for ETCD_SNAPSHOT_COUNT: parse error")
            }
            _ if self.is_data_hidden() => Err(BOOTSTRAPPED),
            _ => Ok(()),
        })
    }

    /// Whether a boot has left the disk of the data unmounted.
    pub fn is_data_hidden(&self) -> bool {
        self.defects.get(&FaultKind::Unmounted).is_some_and(|boots| *boots < self.boots)
    }
}
