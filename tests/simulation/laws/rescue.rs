//! What must hold while the operator follows `doctor`, whatever somebody has done to the cluster before.
//!
//! The advice must not turn TLS off, lose acknowledged writes without saying so, or lose any if one disk had them all.

use std::rc::Rc;

use crate::laws::{Exemption, Judge, Law};
use crate::operator::Output;
use crate::story::File;
use crate::world::{Host, Replica, Settings, World, host_number};

/// What the hosts had when `doctor` was first asked.
#[derive(Clone, Debug)]
pub(super) struct Rescue {
    /// The data on each disk. All its writes were acknowledged.
    at_stake: Vec<Rc<Replica>>,
    /// Whether the advice has offered to restore the cluster from data that cannot run.
    has_offered_a_restore: bool,
    has_tls: bool,
    is_loss_announced: bool,
}

impl Judge {
    /// Nobody answers for a cluster on a host that neither the file nor the members name.
    pub fn begin_rescue(&mut self, world: &World, file: &File) {
        let listed = world.newest().into_iter().flat_map(|replica| &replica.members);
        let listed = listed.map(|member| host_number(member.peer_urls.first_host()));
        let named = listed.chain(file.members.iter().map(|entry| entry.host));
        let on_disks = named.filter_map(|number| world.hosts.get(&number)?.data.as_ref());
        let mut settings = world.hosts.values().filter_map(|host| host.stored.as_ref());
        self.rescue.get_or_insert(Rescue {
            at_stake: on_disks.map(|data| Rc::clone(&data.replica)).collect(),
            has_offered_a_restore: false,
            has_tls: settings.all(Settings::has_tls),
            is_loss_announced: false,
        });
    }

    /// Judges the world after any command.
    pub fn check_rescue(&mut self, output: &Output, world: &World) {
        let Some(rescue) = &mut self.rescue else { return };
        rescue.is_loss_announced |= ["acknowledged writes", "may be lost", "will be lost"]
            .iter()
            .any(|it| output.mentions(it));
        rescue.has_offered_a_restore |= output.mentions("or, to keep its acknowledged writes");
        let lacks_tls = |host: &Host| host.process.iter().any(|it| !it.settings.has_tls());
        let is_lowered = rescue.has_tls && world.hosts.values().any(lacks_tls);
        self.require(!is_lowered, Law::NoDisaster, "the advice turns TLS off");
    }

    /// Judges the cluster that the advice has led to.
    pub fn end_rescue(&mut self, world: &World) {
        let Some((rescue, kept)) = self.rescue.take().zip(world.leading()) else { return };
        let has_all =
            |one: &Rc<Replica>| rescue.at_stake.iter().all(|it| one.has_all_writes_of(it));
        if has_all(kept) {
            return;
        }
        self.require(
            rescue.is_loss_announced,
            Law::NoDisaster,
            "the advice loses acknowledged writes, and does not say so",
        );
        let holds = !rescue.at_stake.iter().any(has_all)
            || self.exempts(Exemption::OnlyARestoreKeepsThem, rescue.has_offered_a_restore);
        self.require(
            holds,
            Law::NoDisaster,
            "the advice loses acknowledged writes, although one disk had them all",
        );
    }
}
