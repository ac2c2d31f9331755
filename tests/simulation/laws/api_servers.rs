//! What must hold for Kubernetes' API servers.

use etcdplan::internal::{
    Depth, Exit, Plan, PlanPurpose, Role, Step, StepKind, report_of_plan, text,
};

use crate::laws::{Judge, Law, members};
use crate::operator::Output;
use crate::story::Blow;
use crate::world::{World, host_number};

impl Judge {
    pub(super) fn check_api_server_is_shown(&mut self, host: &str, plan: &Plan) {
        let how = "an API server is stopped or started, and the plan does not say so";
        self.require(pauses(plan, host), Law::ThePlanIsTheWholeTruth, how);
    }

    pub(super) fn before_api_server_starts(&mut self, host: &str, plan: &Plan, world: &World) {
        self.check_api_server_is_shown(host, plan);
        let own = &world.hosts[&host_number(host)];
        let restores = |step: &Step| {
            matches!(step.action.op.kind(), StepKind::Restore | StepKind::ForceNewCluster)
        };
        if !plan.steps.iter().any(restores) {
            let serves = serves_as_voter(host_number(host), world) || self.command.blow.is_some();
            return self.require(
                serves,
                Law::RightTarget,
                "an API server starts before its member serves",
            );
        }
        let newest = world.newest().map_or(0, |replica| replica.generation).max(1);
        let has_old_data = own.data.iter().any(|data| data.replica.generation < newest);
        let how = "an API server starts beside a member of the old cluster";
        self.require(own.process.is_none() || !has_old_data, Law::RightTarget, how);
    }

    pub(super) fn check_api_servers_before(&mut self, step: &Step, plan: &Plan, world: &World) {
        match step.action.op.kind() {
            // After a mishap, the run names the host and goes on.
            StepKind::Restore | StepKind::ForceNewCluster if self.command.blow.is_none() => {
                let mut all = world.api_servers().into_iter();
                let runs = all.any(|(host, server)| !server.is_stopped && pauses(plan, &host));
                self.require(
                    !runs,
                    Law::ThePlanIsTheWholeTruth,
                    "an API server runs through a restore",
                );
            }
            StepKind::Restart | StepKind::Reboot if plan.purpose() == PlanPurpose::Change => {
                let Some(own) = step.member_id.and_then(|id| world.host_with_data_of(id)) else {
                    return;
                };
                if step.before.healthy < step.before.voters || !serves_as_voter(own, world) {
                    return;
                }
                let is_late = self.has_late_api_server(Some(own), world);
                self.require(!is_late, Law::DoneMeansSeen, "a second API server loses its member");
                if self.command.ready_api_servers.contains(&own) {
                    self.command.disturbed_api_servers.insert(own);
                }
            }
            _ => {}
        }
    }

    pub(super) fn check_api_servers_after(&mut self, plan: &Plan, output: &Output, world: &World) {
        if output.exit.is_none() || !output.has_acted {
            return;
        }
        let is_done = output.exit == Some(Exit::Done) && output.is_complete;
        let is_late = is_done && self.has_late_api_server(None, world);
        self.require(
            !is_late,
            Law::DoneMeansSeen,
            "exit code 0, but an API server is not ready again",
        );
        for (host, server) in world.api_servers() {
            if server.is_stopped && pauses(plan, &host) {
                let is_named = output.mentions(&format!("`{host}` is still stopped"));
                self.require(is_named, Law::DoneMeansSeen, "a stopped API server is not named");
                self.require(
                    !is_done,
                    Law::DoneMeansSeen,
                    "exit code 0, but an API server is stopped",
                );
            }
        }
    }

    /// A fault may restart a member at any moment, also after its API server was asked.
    fn has_late_api_server(&self, except: Option<u8>, world: &World) -> bool {
        let mut disturbed = self.command.disturbed_api_servers.iter().copied();
        !matches!(self.command.blow, Some(Blow::Fault(_)))
            && disturbed.any(|host| {
                Some(host) != except
                    && serves_as_voter(host, world)
                    && !world.hosts[&host].has_ready_api_server(world.now)
            })
    }
}

fn serves_as_voter(number: u8, world: &World) -> bool {
    members(world).any(|(member, host)| {
        member.role == Role::Voter && world.host_of(member) == number && host.leader().is_some()
    })
}

/// Whether the plan, as people read it, stops and starts the API server on this host.
fn pauses(plan: &Plan, host: &str) -> bool {
    let shown =
        anstream::adapter::strip_str(&text(&report_of_plan(plan), Depth::Normal)).to_string();
    let shown = shown.to_lowercase();
    let starts = ["starts the api server on ", "starts the kubernetes api server on "];
    let lists = shown.lines().filter_map(|line| starts.iter().find_map(|it| line.split_once(it)));
    lists.flat_map(|(_, hosts)| hosts.split(", ")).any(|it| it.trim_matches(['`', '.']) == host)
}
