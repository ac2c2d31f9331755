//! Exit code 0 of an `apply -f` means that the cluster matches the file, unless a flag has asked for only a part.

use etcdplan::internal::{Exit, ListedMember, MemberSpec, Plan, PlanPurpose, report_of_plan};

use crate::laws::{Exemption, Judge, Law};
use crate::operator::Output;
use crate::story::{Command, Flags, Site, Switch};
use crate::world::{DRIFTED_HEARTBEAT, HEARTBEAT, Host, QUOTA, World, in_effect};

/// A successful `apply -f`, and what it has printed.
#[derive(Clone, Copy)]
struct Success<'a> {
    plan: &'a Plan,
    output: &'a Output,
    reads_hosts: bool,
}

impl Judge {
    pub fn check_whole_file(
        &mut self,
        command: &Command,
        plan: &Plan,
        output: &Output,
        world: &World,
        site: &Site,
    ) {
        let Command::Apply(flags) = command else { return };
        if output.exit != Some(Exit::Done) || asks_for_a_part(flags, output) {
            return;
        }
        // An empty plan has seen the cluster before the second operator began.
        let is_overtaken = self.command.is_overtaken && plan.steps.is_empty();
        if self.exempts(Exemption::FaultSinceTheLastLook, is_overtaken) {
            return;
        }

        let reads_hosts = site.refreshes() && !flags.has(Switch::NoRefresh);
        let success = Success { plan, output, reads_hosts };
        self.as_last_seen(world, |judge, world| judge.check_members(success, world));
    }

    fn check_members(&mut self, success: Success<'_>, world: &World) {
        let Some(replica) = world.leading() else {
            return self.matches(false, "there is no quorum");
        };
        let entries = &success.plan.topology.members;
        self.matches(replica.members.len() == entries.len(), "the number of members differs");

        for entry in entries {
            let is_it =
                |it: &&ListedMember| it.peer_urls == entry.peer_urls && it.role == entry.role;
            let Some(member) = replica.members.iter().find(is_it) else {
                return self.matches(false, "an entry has no member");
            };
            match world.home(replica.cluster, member.id) {
                Some((number, host)) if host.process.is_some() => {
                    self.check_process(success, entry, member, (number, host), world);
                }
                _ => self.matches(
                    success.output.mentions(&entry.name),
                    "a member is down, and is not named",
                ),
            }
        }
    }

    fn check_process(
        &mut self,
        Success { plan, output, reads_hosts }: Success<'_>,
        entry: &MemberSpec,
        member: &ListedMember,
        (number, host): (u8, &Host),
        world: &World,
    ) {
        let Some(process) = &host.process else { return };
        let running = &process.settings;
        // Nobody can ask a process that does not serve.
        let is_named_as_down = process.leader.is_none() && output.mentions(&entry.name);
        let is_as_in_entry = running.name == entry.name
            && running.client_urls == entry.client_urls
            && plan.topology.cluster.version.is_none_or(|version| version.minor == process.minor);
        self.matches(
            is_as_in_entry || is_named_as_down,
            "a member has another name, URL or version",
        );

        if world.has_certificates && !is_named_as_down && !self.has_struck(number) {
            self.check_provisions(plan, output, reads_hosts, host, world);
        }

        for setting in [QUOTA, HEARTBEAT] {
            let (wanted, has) = (entry.host.env.get(setting), running.get(setting));
            // A setting that was never recorded is not etcdplan's to remove, and a dropped one keeps its original.
            let is_left_to_host = wanted.is_none()
                && (!world.recorded(setting).contains_key(&member.id)
                    || world.recorded_originals(setting).get(&member.id) == Some(&has));
            if has == in_effect(setting, wanted) || is_left_to_host {
                continue;
            }

            // Only a host shows an edit that was made there.
            let is_edit = has == DRIFTED_HEARTBEAT;
            let is_unread = if reads_hosts {
                output.warns_with("W0510")
            } else {
                format!("{:?}", report_of_plan(plan)).contains("The hosts were not read")
                    // With `tls`, the hosts are always read, but only a refresh corrects them.
                    || (world.has_certificates && output.warns_with("W0515"))
                    // A renewal of expired certificates compares no settings.
                    || plan.purpose() == PlanPurpose::Renewal
            };
            let has_booted =
                self.unrecorded.get(&member.id) == Some(&Exemption::BootedBeforeItsStart);
            let holds = (is_edit && (wanted.is_none() || is_unread))
                || self.exempts(Exemption::BootedBeforeItsStart, has_booted)
                || self.exempts(Exemption::FaultSinceTheChecks, is_edit && self.has_struck(number));
            self.matches(holds, "a member has other settings");
        }
    }

    pub(super) fn matches(&mut self, holds: bool, how: &str) {
        self.require(holds, Law::SuccessMeansAMatch, format_args!("exit code 0, but {how}"));
    }
}

fn asks_for_a_part(flags: &Flags, output: &Output) -> bool {
    let has_stopped_as_asked = flags.until.is_some() && !output.is_complete;
    has_stopped_as_asked
        || output.is_upkeep
        || flags.has(Switch::Destroy)
        || !flags.reboot.is_empty()
}
