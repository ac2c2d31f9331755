//! Which members `--sync-settings` restarts.

use std::collections::BTreeSet;

use crate::base::finding::Finding;
use crate::base::json;
use crate::cluster::member::{MemberId, Name};
use crate::evidence::hosts::Drift;
use crate::evidence::recording::Recording;
use crate::plan::request::Request;
use crate::topology::Topology;

/// What `--sync-settings` asks for. A change of settings is a restart whose diff is in the section `hosts`.
#[derive(Clone, Debug, Default)]
pub(crate) struct SettingsSync {
    /// Without the flag, all lists are empty.
    pub is_asked: bool,
    pub restarts: BTreeSet<Name>,
    /// The members that run with the settings of the file.
    pub matching: BTreeSet<MemberId>,
    /// Refusals for the running members whose settings could not be read, and so cannot be compared.
    pub refusals: Vec<Finding>,
}

impl SettingsSync {
    /// Selects every member whose settings differ. A member that is down is started only if an unfinished apply has
    /// restarted it, because its new settings may be why it is down.
    pub(crate) fn new(topology: &Topology, recording: &Recording, request: &Request) -> Self {
        let is_asked = request.change().is_some_and(|change| change.sync_settings);
        if !is_asked {
            return Self::default();
        }
        let (mut sync, intent) =
            (Self { is_asked, ..Self::default() }, recording.evidence.intent.as_ref());
        let steps = intent.iter().flat_map(|intent| &intent.steps);
        let begun: BTreeSet<_> =
            steps.filter(|step| step.op().restarts()).map(|step| &step.member).collect();
        for site in recording.evidence.hosts.iter().flat_map(|hosts| &hosts.0) {
            let entry = site.entry.as_ref().and_then(|name| topology.member(name));
            let live = site.member_id.and_then(|id| recording.live.member(id));
            let (Some(entry), Some(live)) = (entry, live) else { continue };
            let was_restarted = begun.contains(&entry.name) && site.facts().is_ok();
            if !live.health.may_run() && !was_restarted {
                continue;
            }
            match site.facts() {
                Ok(facts) if facts.settings().is_none() && !entry.host.env.is_empty() => {
                    let message = format!("the settings of {} were not compared", entry.name);
                    let why = facts.not_understood.iter();
                    let refusal = Finding::refusal("E0516", message)
                        .details(why.map(|unread| format!("`{}`: {}", unread.file, unread.why)))
                        .help("change the settings manually, then restart the members: `--restart all`");
                    sync.refusals.push(refusal);
                }
                Ok(facts) if Drift::between(entry, facts).from_file.is_empty() => {
                    sync.matching.extend(facts.running().map(|_| live.id));
                }
                Ok(_) => drop(sync.restarts.insert(entry.name.clone())),
                Err(why) => sync.refusals.push(why.clone()),
            }
        }
        // Repeating the command continues the same change, even for members whose settings are already written.
        if intent.is_some_and(|intent| intent.topology_digest == json::digest(topology)) {
            sync.restarts.extend(begun.into_iter().cloned());
        }
        sync
    }
}
