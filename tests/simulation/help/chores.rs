//! The work without etcdplan that a help asks for.

use std::collections::BTreeSet;

use etcdplan::member::ClusterId;
use etcdplan::text::Text;
use etcdplan::url::Urls;

use crate::help::reading::{NothingToDo, Reader};
use crate::operator::Life;
use crate::story::{Entry, Fault, FaultKind, MINORS};
use crate::world::bare_hosts::Unconfigured;
use crate::world::{Host, NETWORK, Power, Wal};

/// The numbers are those of hosts.
#[derive(Clone, Copy, Debug)]
pub(super) enum Chore {
    /// Also a restart.
    Start(u8),
    /// Leaves an etcd alone that an earlier step has stopped.
    RestartIfRunning(u8),
    Install {
        host: u8,
        minor: u16,
    },
    /// Does the work of the `prepare` hook.
    SetUp(u8),
    PutCaBack(u8),
    StopForGood(u8),
    MoveDataAway(u8),
    PowerOn(u8),
    Enable(u8),
    /// Ends a defect.
    Mend(u8, FaultKind),
    DeleteForce(u8),
    WriteOwnAddress(u8),
    NameCluster(ClusterId),
    ForgetClusterId,
    /// Has the effect of an apply without steps.
    RecordName,
    PassEndpoints,
    NameDataDir,
    AddPutAside,
}

/// Without a result, there is nothing that the operator could do.
type Work = (&'static [&'static str], fn(Reader<'_>) -> Vec<Chore>);

const WORK: &[Work] = &[
    (&["`--endpoints`"], |_| vec![Chore::PassEndpoints]),
    (&["`cluster.id`"], |it| {
        let named = it.help.split('`').find_map(|code| code.parse().ok());
        let id = named.or(it.world().newest().map(|replica| replica.cluster));
        id.map(Chore::NameCluster).into_iter().collect()
    }),
    (&["power the host", "inspect its disk", "make its host reachable"], |it| {
        let is_off =
            |host: &u8| it.world().hosts.get(host).is_some_and(|it| it.power == Power::Off);
        it.hosts().into_iter().filter(is_off).map(Chore::PowerOn).collect()
    }),
    (&["`sudo systemctl disable"], |it| it.on_each_host(Chore::StopForGood)),
    (&["`sudo systemctl enable"], |it| it.on_each_host(Chore::Enable)),
    (&["`sudo mv "], |it| it.on_each_host(Chore::MoveDataAway)),
    (&["delete `force-new-cluster`", "remove that setting"], |it| {
        it.on_each_host(Chore::DeleteForce)
    }),
    (&["write the host's own address"], |it| it.on_each_host(Chore::WriteOwnAddress)),
    (&["free up space "], |it| it.on_each_host(|host| Chore::Mend(host, FaultKind::FullDisk))),
    (&["` writable"], |it| it.on_each_host(|host| Chore::Mend(host, FaultKind::ReadOnly))),
    (&["`sudo mount", "correct `/etc/fstab`"], |it| {
        it.on_each_host(|host| Chore::Mend(host, FaultKind::Unmounted))
    }),
    (&["does not start with that value"], |it| {
        it.on_each_host(|host| Chore::Mend(host, FaultKind::BadSetting))
    }),
    (&["set all of that up", "install etcd as on the other", "put the file at that path"], |it| {
        it.on_each_host(Chore::SetUp)
    }),
    (&["the member's data: `host.dataDir`"], |_| vec![Chore::NameDataDir]),
    (&["add a `putAside` program"], |_| vec![Chore::AddPutAside]),
    (&["put the old CA"], |it| it.on_each_host(Chore::PutCaBack)),
    (&["which records the name"], |_| vec![Chore::RecordName]),
    (&["delete these ids"], |_| vec![Chore::ForgetClusterId]),
    (&["install etcd 3", "on its host with etcd"], |it| it.install(it.minor())),
    (&["restart etcd there"], |it| it.on_each_host(Chore::RestartIfRunning)),
    (&["install the file's etcd version"], |it| it.install(Some(it.life.file.minor))),
    (&["start the members that are down", "bring every member back"], |it| {
        it.bring_back(it.world().hosts.keys().copied().collect())
    }),
    (&["bring back m", "bring back 0", "where its data is", "on its host with etcd"], |it| {
        it.bring_back(it.hosts())
    }),
    (&["stop its process", "stop its etcd", "stop it, "], |it| it.of_strangers(Chore::StopForGood)),
    (&["check that its disk is mounted", "mount the member's disk"], |it| {
        let hidden = it.hosts().into_iter().filter(|host| it.world().hosts[host].is_data_hidden());
        hidden.map(|host| Chore::Mend(host, FaultKind::Unmounted)).collect()
    }),
    (&["on each host"], |it| {
        let running = it.world().hosts.iter().filter(|(_, host)| host.process.is_some());
        running.map(|(number, _)| Chore::RestartIfRunning(*number)).collect()
    }),
    (&["move it away", "data away", "move the data out", "to another place", "`mv "], |it| {
        it.of_strangers(Chore::MoveDataAway)
    }),
];

impl Reader<'_> {
    pub(super) fn chores(self) -> Result<Vec<Chore>, NothingToDo> {
        let mut all = Vec::new();
        if self.says(&["correct the cause", "in its log", "etcd's log", "fix the cause"]) {
            let hosts = self.world().hosts.iter().filter(|(_, host)| host.last_words.is_some());
            all.extend(hosts.filter_map(|(number, _)| self.etcd_that_starts(*number)));
            if all.is_empty() && !self.says(&["again", "--restart"]) {
                return Err(NothingToDo);
            }
        }
        if self.says(&["bring back or remove", "restart etcd on that host"]) {
            all.extend(self.bring_back(self.hosts()));
        }
        for (_, work) in WORK.iter().filter(|(phrases, _)| self.says(phrases)) {
            all.extend(Some(work(self)).filter(|chores| !chores.is_empty()).ok_or(NothingToDo)?);
        }
        // The next help is the second half of this one.
        let renames = |help: &Text| help.as_str().starts_with("then rename the data");
        if self.says(&["if nobody needs that data, on"])
            && super::texts(self.finding).iter().any(renames)
        {
            all.extend(self.on_each_host(Chore::MoveDataAway));
        }
        Ok(all)
    }

    fn on_each_host(self, chore: fn(u8) -> Chore) -> Vec<Chore> {
        // Nobody repairs the hosts that the condition declares gone.
        let help = self.help.rsplit("gone permanently, ").next().unwrap();
        Reader { help, ..self }.hosts().into_iter().map(chore).collect()
    }

    fn install(self, minor: Option<u16>) -> Vec<Chore> {
        self.hosts()
            .into_iter()
            .filter_map(|host| Some(Chore::Install { host, minor: minor? }))
            .collect()
    }

    /// A person who starts a member also reads its log if it exits.
    fn bring_back(self, hosts: Vec<u8>) -> Vec<Chore> {
        let is_down = |number: &u8| {
            self.world().hosts.get(number).is_some_and(|host| {
                let is_set_up =
                    host.stored.is_some() && host.data.iter().all(|it| it.wal == Wal::Whole);
                host.power == Power::On
                    && host.process.is_none()
                    && is_set_up
                    && self.is_member(host)
            })
        };
        let chores = |host| {
            let install = self.etcd_that_starts(host).filter(|_| self.minor().is_none());
            install.into_iter().chain([Chore::Start(host)])
        };
        hosts.into_iter().filter(is_down).flat_map(chores).collect()
    }

    /// Once the faults have ended, the only cause that etcd's log can show is the installed version. That of the file is
    /// the operator's first choice.
    fn etcd_that_starts(self, number: u8) -> Option<Chore> {
        let (world, host) = (self.world(), &self.world().hosts[&number]);
        if host.lacks.is_some() {
            return Some(Chore::SetUp(number));
        }
        let starts = |minor: &u16| {
            let fits = |cluster: u16| (cluster..=cluster + 1).contains(minor);
            Host { installed: *minor, ..host.clone() }.check_starts().is_ok()
                && world.leading().is_none_or(|replica| fits(replica.version))
        };
        let mut minors = [host.installed, self.life.file.minor].into_iter().chain(MINORS);
        let minor = minors.find(starts).filter(|minor| *minor != host.installed)?;
        Some(Chore::Install { host: number, minor })
    }

    /// The named hosts that have the data of somebody who is no member.
    fn of_strangers(self, chore: fn(u8) -> Chore) -> Vec<Chore> {
        let is_stranger = |number: &u8| {
            self.world().hosts.get(number).is_some_and(|host| {
                let newest = self.world().newest().map(|replica| replica.cluster);
                let is_old = host.aside.iter().any(|data| Some(data.replica.cluster) != newest);
                let has_data = host.data.is_some()
                    || host.unconfigured.is_some()
                    || (is_old && self.finding.code == "E0487");
                host.power == Power::On && has_data && !self.is_member(host)
            })
        };
        let is_named = |entry: &&Entry| {
            self.finding
                .details
                .iter()
                .any(|it| it.as_str().contains(&format!("`{}`", entry.name())))
        };
        let named = self.life.file.members.iter().filter(is_named).map(|entry| entry.host);
        let hosts: BTreeSet<_> = self.hosts().into_iter().chain(named).collect();
        hosts.into_iter().filter(is_stranger).map(chore).collect()
    }

    fn is_member(self, host: &Host) -> bool {
        host.data.as_ref().zip(self.world().newest()).is_some_and(|(data, newest)| {
            data.replica.cluster == newest.cluster && newest.member(data.member).is_some()
        })
    }
}

impl Life {
    pub(super) fn do_chore(&mut self, chore: Chore) {
        match chore {
            Chore::RestartIfRunning(host) if self.world.host(host).process.is_none() => {}
            Chore::Start(host) | Chore::RestartIfRunning(host) => {
                self.world.host(host).process = None;
                let _ = self.world.launch(host);
            }
            Chore::Install { host, minor } => {
                let host = self.world.host(host);
                (host.installed, host.is_installed_by_hook) = (minor, false);
            }
            Chore::SetUp(host) => self.world.host(host).set_up(self.file.minor),
            Chore::PutCaBack(host) => self.world.host(host).has_other_ca = false,
            Chore::StopForGood(host) => {
                let host = self.world.host(host);
                host.unconfigured = host.unconfigured.and(Some(Unconfigured::Stopped));
                (host.process, host.starts_at_boot) = (None, false);
            }
            Chore::MoveDataAway(host) => {
                self.do_chore(Chore::StopForGood(host));
                let host = self.world.host(host);
                if host.unconfigured.take().is_none() && host.data.take().is_none() {
                    host.aside = None;
                }
            }
            Chore::PowerOn(host) => self.world.suffer(Fault { kind: FaultKind::On, host }),
            Chore::Enable(host) => self.world.host(host).starts_at_boot = true,
            Chore::Mend(host, defect) => {
                let host = self.world.host(host);
                host.defects.remove(&defect);
                host.has_larger_disk |= defect == FaultKind::FullDisk;
            }
            Chore::AddPutAside => self.add_put_aside(),
            Chore::DeleteForce(host) => {
                self.world
                    .host(host)
                    .stored
                    .iter_mut()
                    .for_each(|it| it.forces_new_cluster = false);
            }
            Chore::WriteOwnAddress(host) => {
                if let Some(stored) = &mut self.world.host(host).stored {
                    let own = Entry { has_tls: stored.has_tls(), ..Entry::new(host) };
                    stored.peer_urls = Urls::observed(&[own.peer_url(NETWORK)]);
                    stored.client_urls = Urls::observed(&[own.client_url(NETWORK)]);
                }
            }
            Chore::NameCluster(id) => {
                self.cluster_id = Some(id);
                if self.world.strays.remove(&id) {
                    self.world.strays.extend(self.world.first_cluster());
                }
            }
            Chore::NameDataDir => self.world.is_data_dir_named = true,
            Chore::PassEndpoints => self.passes_endpoints = true,
            Chore::RecordName => self.world.record_name(),
            Chore::ForgetClusterId => self.cluster_id = None,
        }
    }
}
