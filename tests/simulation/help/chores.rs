//! The work without etcdplan that a help asks for.

use std::collections::BTreeSet;

use etcdplan::internal::{ClusterId, HintPremise, HintTask, Urls};

use crate::help::reading::Reader;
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
    WaiveBackup,
    CorrectClocks,
}

impl Reader<'_> {
    /// The hosts to work on. Nobody repairs those that a premise declares gone.
    pub(super) fn each_host(self) -> impl Iterator<Item = u8> {
        let premises = self.hint.premises.iter().filter(|it| !matches!(it, HintPremise::Gone(_)));
        self.hosts_among(&self.names_with(premises)).into_iter()
    }

    pub(super) fn power_on(self) -> Vec<Chore> {
        let is_off =
            |host: &u8| self.world().hosts.get(host).is_some_and(|it| it.power == Power::Off);
        self.hosts().into_iter().filter(is_off).map(Chore::PowerOn).collect()
    }

    pub(super) fn install(self, minor: u16) -> Vec<Chore> {
        self.hosts().into_iter().map(|host| Chore::Install { host, minor }).collect()
    }

    pub(super) fn fix_causes(self) -> Vec<Chore> {
        let hosts = self.world().hosts.iter().filter(|(_, host)| host.last_words.is_some());
        hosts.filter_map(|(number, _)| self.etcd_that_starts(*number)).collect()
    }

    pub(super) fn mount_hidden_data(self) -> Vec<Chore> {
        let hidden =
            self.hosts().into_iter().filter(|host| self.world().hosts[host].is_data_hidden());
        hidden.map(|host| Chore::Mend(host, FaultKind::Unmounted)).collect()
    }

    /// A person who starts a member also reads its log if it exits.
    pub(super) fn bring_back(self, hosts: Vec<u8>) -> Vec<Chore> {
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
        let names_version = self.hint.tasks.iter().any(|task| matches!(task, HintTask::Install(_)));
        let chores = |host| {
            let install = self.etcd_that_starts(host).filter(|_| !names_version);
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
    pub(super) fn of_strangers(self, chore: fn(u8) -> Chore) -> Vec<Chore> {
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
            Chore::SetUp(host) => {
                // The CA file is copied from the members.
                let of_members = crate::laws::members(&self.world)
                    .filter(|it| it.1.process.is_some())
                    .map(|it| it.1.has_other_ca)
                    .min();
                let host = self.world.host(host);
                host.set_up(self.file.minor);
                host.has_other_ca = of_members.unwrap_or(host.has_other_ca);
            }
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
            Chore::CorrectClocks => self.world.correct_clocks(),
            Chore::WaiveBackup => self.waive_backup(),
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
