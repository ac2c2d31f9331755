//! Access changes only as asked. Each effect is judged by who can connect before it, and after it.
//!
//! - No stranger gets in, unless the file names its CA.
//! - No application is locked out, unless an earlier apply found its CA or its name in the file, and this one does not.
//!   http closes only when the file lists the listeners.
//! - The application in `clients` is locked out by no change, even if the file drops its CA.
//! - A new member accepts whom its peers accept. A new cluster accepts only those that its file names, and its peer port
//!   accepts no application.
//! - Members that can connect to each other still can.
//!
//! A host may reboot at any time, so its files count as soon as they are written.

use std::collections::BTreeSet;
use std::time::Duration;

use etcdplan::internal::{MemberSpec, Plan, PlanPurpose};
use strum::EnumIter;

use crate::laws::{Judge, Law, members};
use crate::story::{Authorities, Ca};
use crate::world::authorities::LONG_AGO;
use crate::world::certificates::Side;
use crate::world::ports::{Caller, LISTEN_CLIENT_URLS, Port};
use crate::world::{Data, Host, Power, World, host_number};

/// A change of access that a file has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, EnumIter)]
pub enum AccessChange {
    NewCluster,
    NewMember,
    AdmittedCa,
    DroppedCa,
    DroppedName,
    ClosedHttp,
}

/// What the files of a life have said so far.
#[derive(Clone, Debug, Default)]
pub(super) struct AccessHistory {
    /// Whom the file of any apply has named.
    named: BTreeSet<(Side, Caller)>,
    /// Whom the first members accept as clients, but not as peers. Only a file that has had `tls.peer` may change that.
    only_clients: BTreeSet<Caller>,
    /// The names that the first members have.
    pub first_names: BTreeSet<String>,
}

/// What a file asks for one caller.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wish {
    Admit,
    Reject,
    Keep,
}

/// One port that an effect has touched, and the file of that effect's plan.
struct Change<'a> {
    plan: &'a Plan,
    side: Side,
    entry: Option<&'a MemberSpec>,
    /// The ports of all members before the effect.
    cluster: Vec<Port<'a>>,
}

impl Judge {
    pub fn note_first_access(&mut self, world: &World) {
        let Some((_, host)) = members(world).next() else { return };
        let [clients, peers] = Side::BOTH.map(|side| callers(host, side, world.now));
        self.access.only_clients = &clients - &peers;
        let certificate = host.tls_files(Side::Clients).certificate.iter();
        self.access.first_names = certificate.flat_map(|it| it.names.clone()).collect();
    }

    pub(super) fn note_named_callers(&mut self, plan: &Plan) {
        let Some(tls) = &plan.topology.tls else { return };
        for side in Side::BOTH {
            self.access.named.extend(named_in(plan, side).into_iter().map(|it| (side, it)));
        }
        if tls.peer.is_some() {
            self.access.only_clients.clear();
        }
    }

    pub fn check_access(&mut self, plan: &Plan, before: &World, after: &World) {
        for (number, host) in &after.hosts {
            let Some(old) = before.hosts.get(number) else { continue };
            let started_at = |host: &Host| host.process.as_ref().map(|it| it.started_at);
            let has_started = started_at(host) > started_at(old);
            if !has_started && old.tls == host.tls && old.stored == host.stored {
                continue;
            }

            for side in Side::BOTH {
                let change = Change::new(plan, side, *number, before);
                let new = callers(host, side, before.now);
                if is_in_cluster(old, before) {
                    let mut earlier = callers(old, side, before.now);
                    // Whom its CA file has let in over http all along is no stranger over https.
                    if earlier.contains(&Caller::OverHttp) {
                        let trusted = &old.tls_files(side).trusted;
                        let known =
                            Ca::originals().filter(|ca| ca.is_admitted_by(trusted, LONG_AGO));
                        earlier.extend(known.map(Caller::Of).filter(|it| new.contains(it)));
                    }
                    self.check_member(&change, &earlier, &new);
                } else if has_started {
                    self.check_arrival(&change, &new);
                }
            }
            self.check_peers(*number, before, after);
        }
    }

    fn check_member(
        &mut self,
        change: &Change<'_>,
        old: &BTreeSet<Caller>,
        new: &BTreeSet<Caller>,
    ) {
        self.check_gains(change, new.difference(old), "a member");
        self.check_losses(change, old.difference(new), "a member");
    }

    fn check_arrival(&mut self, change: &Change<'_>, new: &BTreeSet<Caller>) {
        let peers = || change.cluster.iter().map(|port| port.callers());
        let Some(of_all) = peers().reduce(|one, other| &one & &other) else {
            self.coverage.count_access(AccessChange::NewCluster);
            return self.check_gains(change, new.iter(), "a new cluster");
        };
        self.coverage.count_access(AccessChange::NewMember);
        let of_any = peers().flatten().collect();
        self.check_gains(change, new.difference(&of_any), "a new member");

        // Each member has an address of its own, and nobody dials a new cluster by a name that its file lacks.
        let is_new_cluster = change.plan.purpose() == PlanPurpose::Bootstrap;
        let has_clients = |caller: &&Caller| match caller {
            Caller::OverHttp => true,
            _ if change.asks_only_for_http() => false,
            Caller::Dialing(_) if is_new_cluster => {
                named_in(change.plan, change.side).contains(caller)
            }
            Caller::Dialing(name) => name.ends_with(".example"),
            _ => true,
        };
        self.check_losses(change, of_all.difference(new).filter(has_clients), "a new member");
    }

    fn check_gains<'c>(
        &mut self,
        change: &Change<'_>,
        gains: impl Iterator<Item = &'c Caller>,
        who: &str,
    ) {
        // A name lets nobody in.
        for caller in gains.filter(|it| !matches!(it, Caller::Dialing(_))) {
            self.require(
                change.wish(caller, &self.access) == Wish::Admit,
                Law::AccessChangesOnlyAsAsked,
                format_args!("{who} lets in {}", change.describe(caller)),
            );
            if matches!(caller, Caller::Of(_)) {
                self.coverage.count_access(AccessChange::AdmittedCa);
            }
        }
    }

    fn check_losses<'c>(
        &mut self,
        change: &Change<'_>,
        losses: impl Iterator<Item = &'c Caller>,
        who: &str,
    ) {
        let listed =
            Ca::of_listed_client(&change.plan.topology).map(|ca| Caller::Of(ca.original()));
        let can_wait = change.side == Side::Clients && change.plan.purpose() == PlanPurpose::Change;
        for caller in losses {
            self.require(
                !can_wait || listed.as_ref() != Some(caller),
                Law::AccessChangesOnlyAsAsked,
                format_args!("{who} locks out a listed client"),
            );
            self.require(
                change.wish(caller, &self.access) == Wish::Reject,
                Law::AccessChangesOnlyAsAsked,
                format_args!("{who} locks out {}", change.describe(caller)),
            );
            self.coverage.count_access(match caller {
                Caller::OverHttp => AccessChange::ClosedHttp,
                Caller::Dialing(_) => AccessChange::DroppedName,
                Caller::Of(_) | Caller::WithoutCertificate => AccessChange::DroppedCa,
            });
        }
    }

    /// Compares each pair of ports, as they run and after a restart of either member.
    fn check_peers(&mut self, number: u8, before: &World, after: &World) {
        let is_member = |host: &Host| members(before).any(|(_, own)| std::ptr::eq(own, host));
        let others = before.hosts.iter().filter(|(it, host)| **it != number && is_member(host));
        for (other, host) in others.filter(|_| is_member(&before.hosts[&number])) {
            // Nobody can read the clock of a host that is off.
            if host.power != Power::On && host.minutes_ahead != 0 {
                continue;
            }
            for (one_port, other_port) in
                PORTS.into_iter().flat_map(|one| PORTS.map(|other| (one, other)))
            {
                let connects = |world: &World| {
                    let one = one_port(&world.hosts[&number], Side::Peers, before.now)?;
                    Some(one.connects_with(other_port(
                        &world.hosts[other],
                        Side::Peers,
                        before.now,
                    )?))
                };
                self.require(
                    connects(before) != Some(true) || connects(after) != Some(false),
                    Law::AccessChangesOnlyAsAsked,
                    "two members no longer accept each other",
                );
            }
        }
    }
}

type PortOf = fn(&Host, Side, Duration) -> Option<Port<'_>>;

const PORTS: [PortOf; 2] = [Host::running_port, Host::next_port];

impl<'a> Change<'a> {
    fn new(plan: &'a Plan, side: Side, number: u8, before: &'a World) -> Self {
        let mut entries = plan.topology.members.iter();
        let entry = entries.find(|it| host_number(it.peer_urls.first_host()) == number);
        let hosts = before.hosts.values().filter(|host| is_in_cluster(host, before));
        let cluster = hosts.filter_map(|host| host.next_port(side, before.now)).collect();
        Self { plan, side, entry, cluster }
    }

    fn wish(&self, caller: &Caller, history: &AccessHistory) -> Wish {
        if *caller == Caller::OverHttp {
            return self.entry.map_or(Wish::Keep, |entry| self.wish_for_http(entry));
        }
        if self.side == Side::Peers && matches!(caller, Caller::Of(_)) {
            let is_closed = self.plan.purpose() == PlanPurpose::Bootstrap
                || self.cluster.iter().any(|port| port.required_name().is_some());
            if is_closed {
                return Wish::Reject;
            }
            if history.only_clients.contains(caller) && !self.cluster.is_empty() {
                return Wish::Keep;
            }
        }

        if named_in(self.plan, self.side).contains(caller) {
            Wish::Admit
        } else if history.named.contains(&(self.side, caller.clone())) {
            Wish::Reject
        } else {
            Wish::Keep
        }
    }

    /// Whether each of the entry's URLs for this port is an http one.
    fn are_http(&self, entry: &MemberSpec) -> impl Iterator<Item = bool> {
        let urls = if self.side == Side::Peers { &entry.peer_urls } else { &entry.client_urls };
        urls.iter().map(|url| url.as_str().starts_with("http:"))
    }

    fn asks_only_for_http(&self) -> bool {
        self.entry.is_some_and(|entry| self.are_http(entry).all(|is_http| is_http))
    }

    fn wish_for_http(&self, entry: &MemberSpec) -> Wish {
        if self.are_http(entry).any(|is_http| is_http) {
            Wish::Admit
        } else if self.side == Side::Peers
            || entry.host.listed_defaults.contains(LISTEN_CLIENT_URLS)
        {
            Wish::Reject
        } else {
            Wish::Keep
        }
    }

    /// It names no CA, so that a shorter story can break the law in the same way.
    fn describe(&self, caller: &Caller) -> String {
        let who = match caller {
            Caller::OverHttp => "http",
            Caller::WithoutCertificate => "a caller without a certificate",
            Caller::Of(_) => "the applications of a CA",
            Caller::Dialing(_) => "those who dial one of its names",
        };
        format!("{who} on its {} port", if self.side == Side::Peers { "peer" } else { "client" })
    }
}

/// The callers that the plan's file names for one port.
fn named_in(plan: &Plan, side: Side) -> BTreeSet<Caller> {
    let trusted = Authorities::of(&plan.topology, side).map_or_default(|it| it.trusted());
    let cas = Ca::originals().filter(|ca| ca.is_admitted_by(&trusted, LONG_AGO)).map(Caller::Of);
    let names =
        plan.topology.tls.iter().flat_map(|tls| &tls.names).filter(|_| side == Side::Clients);
    cas.chain(names.cloned().map(Caller::Dialing)).collect()
}

/// Those who get in after the next start.
fn callers(host: &Host, side: Side, now: Duration) -> BTreeSet<Caller> {
    host.next_port(side, now).map_or_default(Port::callers)
}

/// Whether a host is set up for a member, and has its data. A recovery may have renamed that, or restored it.
fn is_in_cluster(host: &Host, world: &World) -> bool {
    let is_listed = |data: &Data| {
        world.newest().is_some_and(|it| {
            it.cluster == data.replica.cluster && it.member(data.member).is_some()
        })
    };
    host.stored.is_some() && host.data.iter().chain(&host.aside).any(is_listed)
}
