//! Hosts that lack etcd, and what the `prepare` hook does to them and to the others.

use std::rc::Rc;

use etcdplan::internal::{ClusterId, Finding, HookCall, ListedMember, MemberId, Urls};

use crate::story::{Fault, FaultKind, HookKind, MINORS, Misdeed, Site};
use crate::world::{Data, Host, Power, Replica, SECOND, World, host_number};

/// What a host needs before a member can start there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    /// It has no etcd, no unit and no certificate.
    Everything,
    Certificate,
}

/// The etcd that a package starts with its default settings. It takes no part in any cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unconfigured {
    Runs,
    /// Its data is still there.
    Stopped,
}

impl World {
    /// Runs the `prepare` hook, with the misdeed that the story has announced.
    pub(super) fn prepare(&mut self, call: &HookCall, site: &Site) -> Result<(), Finding> {
        let (address, inputs) = (&call.start.place().host, call.prepare.as_ref().unwrap());
        let minor = call.version.expect("each file of a life pins a version").minor;
        let own = host_number(address);
        self.reach(address)?.set_up(minor);

        if site.has(HookKind::Playbook) {
            for address in &inputs.hosts {
                let others = self.reach(address).into_iter();
                others.filter(|host| host.lacks.is_some()).for_each(|host| host.set_up(minor));
            }
        }
        if let Some(misdeed) = self.next_misdeed.take() {
            self.commit_misdeed(misdeed, own);
        }
        Ok(())
    }

    fn commit_misdeed(&mut self, misdeed: Misdeed, own: u8) {
        let is_peer = |(number, host): &(&u8, &Host)| **number != own && host.process.is_some();
        let peers: Vec<_> = self.hosts.iter().filter(is_peer).map(|(number, _)| *number).collect();
        let mut strike = |kind| peers.iter().for_each(|&host| self.suffer(Fault { kind, host }));
        match misdeed {
            Misdeed::EditsSettings => strike(FaultKind::Drift),
            Misdeed::BreaksSettings => strike(FaultKind::BadSetting),
            Misdeed::ReplacesCa => peers.iter().for_each(|it| self.host(*it).has_other_ca ^= true),
            Misdeed::ReplacesBinaries => {
                for peer in peers {
                    let host = self.host(peer);
                    host.put_binary_back();
                    let old = host.installed;
                    host.installed = if old > *MINORS.start() { old - 1 } else { old + 1 };
                    host.replaced_binary = Some((old, host.installed));
                    host.is_installed_by_hook = false;
                }
            }
            Misdeed::DelaysConnections => self.refuses_connections_until = self.now + 5 * SECOND,
            Misdeed::BreaksConnections => self.refuses_connections_until = self.now + 30 * SECOND,
            // A member that is replaced on its own host keeps its certificate, and its ports.
            _ if self.host(own).data.is_some() => {}
            Misdeed::ForgetsCertificate => self.host(own).lacks = Some(Lack::Certificate),
            Misdeed::LeavesEtcdRunning => self.host(own).unconfigured = Some(Unconfigured::Runs),
        }
    }
}

impl Host {
    /// Gives the host etcd, its unit and its certificate.
    pub const fn set_up(&mut self, minor: u16) {
        (self.lacks, self.installed) = (None, minor);
    }

    /// Whether the `prepare` hook has nothing to do here.
    pub fn is_ready(&self, minor: u16) -> bool {
        self.power == Power::On && self.lacks.is_none() && self.installed == minor
    }

    /// Undoes `replaces-binaries`, unless something else has been installed or started since.
    pub(super) fn put_binary_back(&mut self) {
        if let Some((old, new)) = self.replaced_binary.take()
            && self.installed == new
            && self.process.as_ref().is_none_or(|process| process.minor != new)
        {
            self.installed = old;
        }
    }

    /// The data of the unconfigured etcd. All of them have the same ids.
    pub(super) fn unconfigured_data(&self) -> Option<Data> {
        self.unconfigured?;
        let id = MemberId(0x8e9e_05c5_2164_694d);
        let only = ListedMember {
            id,
            name: Some("default".into()),
            peer_urls: Urls::observed(&["http://localhost:2380"]),
            ..ListedMember::default()
        };
        let replica =
            Replica::new(ClusterId::new(0xcdf8_1819_4e3a_8c32), vec![only], self.installed);
        Some(Data::new(id, Rc::new(replica)))
    }
}
