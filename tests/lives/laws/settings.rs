//! With `policy.syncSettings`, the record of the settings is true, and a finished apply leaves no member with others.

use etcdplan::internal::{Document, Exit, Purpose};

use crate::laws::{Judge, Law, members};
use crate::operator::Output;
use crate::story::Site;
use crate::world::World;

const QUOTA: &str = "ETCD_QUOTA_BACKEND_BYTES";

impl Judge {
    pub fn check_settings(&mut self, plan: &Document, output: &Output, world: &World, site: &Site) {
        if !site.syncs_settings() {
            return;
        }
        let is_change =
            output.is_from_file && !output.is_upkeep && plan.purpose() == Purpose::Change;
        let is_done = is_change
            && output.exit == Some(Exit::Done)
            && output.is_complete
            && !self.command.has_had_mishap;
        let (record, wanted) =
            (world.last_apply().unwrap_or_default(), &plan.topology.host.env[QUOTA]);
        for (member, host) in members(world) {
            let Some(process) = &host.process else { continue };
            let has = process.settings.quota.to_string();
            let recorded = record["settings"]["members"][member.id.to_string()][QUOTA].as_str();
            self.require(
                !is_done || has == *wanted,
                Law::DoneMeansSeen,
                "exit code 0, but a member has other settings",
            );
            let is_true =
                recorded.is_none_or(|recorded| recorded == has) || self.has_unrecorded_job;
            self.require(
                is_true,
                Law::DoneMeansSeen,
                "the record has settings that its member lacks",
            );
            let is_due = is_done && world.takes_writes();
            self.require(
                recorded.is_some() || !is_due,
                Law::DoneMeansSeen,
                "exit code 0, but settings are not recorded",
            );
        }
    }
}
