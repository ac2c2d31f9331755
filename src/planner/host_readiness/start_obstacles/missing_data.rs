//! A member whose data is gone, as after a reinstallation of its host. No repair of the host brings it back, so this
//! obstacle hides the others.

use crate::base::finding::Finding;
use crate::base::help::{Hint, HintFlag, HintPremise, HintTask};
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::{HostFacts, Supervisor};
use crate::planner::host_readiness::start_obstacles::{StartContext, has_urls};

/// Refuses the start of an existing member that is down, and has no data on its host.
pub(super) fn refusal(start: &StartContext<'_>) -> Option<Finding> {
    let StartContext { job, facts, topology, .. } = *start;
    let answers = |live: &LiveMember| live.health == Health::Healthy || live.endpoint.is_some();
    if job.is_new() || job.live.iter().any(answers) || !facts.has_no_data(topology.driver.kind) {
        return None;
    }

    if let Some(refusal) = not_mounted(start) {
        return Some(refusal);
    }

    let lacks_etcd = facts.supervisor == Supervisor::Unknown && facts.stored.is_none();
    let mut refusal = lost(start).details(
        lacks_etcd.then_some("the host has no unit, static pod or container for etcd either"),
    );
    refusal.help = ways_to_find_data(start.host(), facts);
    Some(refusal.help(Hint::new("replace it").run(HintFlag::replace(&job.member)).next()))
}

/// Builds the refusal for data that may only be missing because its disk is not mounted.
pub(super) fn not_mounted(start: &StartContext<'_>) -> Option<Finding> {
    let mount = start.facts.boot.mounts.iter().find(|mount| mount.awaits_mount())?;
    let refusal = start.refusal(format!("the disk of {} is not mounted", start.job.member));
    let new_disk = Hint::alternative("if that disk is lost")
        .say("mount an empty one there, and run this again");
    Some(mount.explain(refusal, start.host()).help(new_disk))
}

/// Builds the refusal for data that is missing in whole or in part, without hints.
pub(super) fn lost(start: &StartContext<'_>) -> Finding {
    let (member, data) = (&start.job.member, &start.facts.data);
    start
        .refusal(format!("{member} has lost its data, including the record of its raft votes"))
        .detail(format!("`{}` has {}", data.path, data.state))
}

/// Returns what to rule out before a member's data counts as lost.
pub(crate) fn ways_to_find_data(host: &str, facts: &HostFacts) -> Vec<Hint> {
    let mut hints = vec![HintTask::CheckMount.say(format!(
        "check that its disk is mounted, with `lsblk -f` on `{host}`; if a mount brings its data back, run this again"
    )).about([host])];

    // A unit starts without its optional environment file, in the default directory.
    if facts.supervisor.plain_unit().is_some()
        && facts.data.owner.is_none()
        && let Some(stored) = facts.stored.as_ref().filter(|stored| !has_urls(&stored.values()))
    {
        let file = &stored.place_of(&SettingName::ADVERTISE_CLIENT_URLS, None).file;
        hints.push(HintPremise::Mistake.say(format!(
            "if only its settings are lost, restore `{file}`, which may name another data directory"
        )));
    }
    hints
}
