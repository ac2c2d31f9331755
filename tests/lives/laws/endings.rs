//! What must hold when an apply has ended.

use crate::laws::{Judge, Law, members};
use crate::operator::Output;
use crate::world::{Host, World};
use etcdplan::internal::{Document, Exit, Purpose, StepKind};
use etcdplan::member::Role;
use etcdplan::plan::Step;
use etcdplan::survey::ListedMember;

impl Judge {
    /// Judges the world after `apply`. `status` has what that command prints now.
    pub fn after_apply(
        &mut self,
        plan: &Document,
        output: &Output,
        status: impl FnOnce() -> Output,
        world: &World,
    ) {
        let is_done = output.exit == Some(Exit::Done) && output.is_complete;
        if is_done && !plan.steps.is_empty() {
            self.finished_plans.insert(plan.plan_id.clone());
        }
        // What a saved plan says when it has nothing left to do is about its steps, and not about the cluster.
        if is_done && !self.command.is_disturbed && (output.has_acted || output.is_from_file) {
            self.check_goal(plan, output, world);
        }
        let has_lost_lock = output.findings.first().is_some_and(|finding| finding.code == "E0432");
        // The lock expires while a job hangs that has given the only member another URL.
        let is_blind = !self.command.has_hung
            && has_lost_lock
            && world.leader().is_some()
            && !self.command.is_disturbed;
        self.require(
            !is_blind,
            Law::DoneMeansSeen,
            "a run gives up its lock although the cluster serves",
        );
        let cannot_restart = |(_, host): &(&ListedMember, &Host)| {
            host.is_installed_by_hook && host.process.is_some() && host.check_starts().is_err()
        };
        let Some(name) =
            members(world).find(cannot_restart).and_then(|(member, _)| member.name.clone())
        else {
            return;
        };
        let is_downgrade =
            plan.steps.iter().any(|step| StepKind::of(&step.action) == StepKind::EnableDowngrade);
        let was_due_back =
            is_downgrade && self.command.rejected.contains(&name) && !self.command.has_had_mishap;
        self.require(!was_due_back, Law::DoneMeansSeen, "the newer etcd is not put back");
        let must_name = output.exit.is_some() && (is_done || self.command.has_installed);
        let has_looked = output.has_acted || output.is_from_file;
        if must_name && has_looked && plan.purpose() != Purpose::Destroy {
            let is_named = output.warns_of_install_for(&name);
            self.require(
                is_named,
                Law::DoneMeansSeen,
                "a member cannot restart, and the run does not say so",
            );
        }
        let is_named = world.leader().is_none() || status().warns_of_install_for(&name);
        self.require(
            is_named,
            Law::DoneMeansSeen,
            "a member cannot restart, and `status` does not say so",
        );
    }

    fn check_goal(&mut self, plan: &Document, output: &Output, world: &World) {
        let mut done = |holds, how: &str| {
            self.require(holds, Law::DoneMeansSeen, format_args!("exit code 0, but {how}"));
        };
        if plan.purpose() == Purpose::Destroy {
            let is_its =
                |host: &&Host| host.data.iter().any(|data| plan.base.member(data.member).is_some());
            let may_run = |host: &Host| host.process.is_some() || host.starts_at_boot;
            return done(
                !world.hosts.values().filter(is_its).any(may_run),
                "a destroyed member may run",
            );
        }
        let Some(replica) = world.leading() else { return done(false, "there is no quorum") };
        let all_serve =
            replica.members.iter().all(|member| world.serves(replica.cluster, member.id));
        done(all_serve || !plan.steps.is_empty(), "a member is down, and nothing was planned");
        for (member, host) in members(world) {
            let Some(name) = member.name.as_ref().filter(|_| host.leader().is_some()) else {
                continue;
            };
            let is_wanted = plan
                .topology
                .member(name)
                .is_some_and(|entry| entry.role == Role::Voter && member.role == Role::Voter);
            let is_left_drained = is_wanted && world.drained.contains(name);
            done(!is_left_drained || output.warns_of_drained(name), "a member is left drained");
        }
        if !matches!(plan.purpose(), Purpose::Change | Purpose::Bootstrap) || output.is_upkeep {
            return;
        }
        let entries = &plan.topology.members;
        let listed = |peer_urls: &etcdplan::url::Urls| {
            replica.members.iter().find(|member| member.peer_urls == *peer_urls)
        };
        let is_listed = entries
            .iter()
            .all(|entry| listed(&entry.peer_urls).is_some_and(|member| member.role == entry.role));
        done(
            is_listed && entries.len() == replica.members.len(),
            "the members differ from the file",
        );
        for entry in entries {
            let home =
                listed(&entry.peer_urls).and_then(|member| world.home(replica.cluster, member.id));
            let process = home.and_then(|(_, host)| host.process.as_ref());
            let starts =
                |step: &Step| step.action.member == entry.name && step.action.kind.starts();
            let was_started = plan.steps.iter().any(starts);
            done(
                process.is_some() || !was_started || !output.is_from_file,
                "a member that was to start is down",
            );
            let Some(process) = process else { continue };
            done(
                process.settings.client_urls == entry.client_urls,
                "a member has other client URLs",
            );
            let has_version =
                plan.topology.cluster.version.is_some_and(|version| version.minor == process.minor);
            done(has_version, "a member runs another version");
            let is_restarted = plan
                .steps
                .iter()
                .any(|step| starts(step) && StepKind::of(&step.action) == StepKind::Restart);
            let has_quota =
                entry.host.env["ETCD_QUOTA_BACKEND_BYTES"] == process.settings.quota.to_string();
            done(has_quota || !is_restarted, "a member that was restarted has its old settings");
        }
    }
}
