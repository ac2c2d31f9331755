//! Settings in a plan: the restarts of `--sync-settings`, and the section `hosts`.

use std::collections::BTreeSet;

use crate::base::finding::{Finding, code};
use crate::base::json;
use crate::cluster::member::Name;
use crate::evidence::hosts::{Drift, HostSection};
use crate::evidence::recording::Recording;
use crate::plan::diff::ChangeKind;
use crate::plan::document::Document;
use crate::topology::Topology;

const REASON: &str = "its settings differ from the file";

/// What `--sync-settings` asks for. A change of settings is a restart whose diff is in the section `hosts`.
#[derive(Clone, Debug, Default)]
pub(crate) struct SettingsSync {
    pub restarts: BTreeSet<Name>,
    /// The running members whose settings were not seen, so that nobody knows whether they differ.
    refusals: Vec<Finding>,
}

impl SettingsSync {
    /// Every member that differs. One that is down is started only if an unfinished apply has restarted it: its
    /// new settings may be why it is down.
    pub(crate) fn new(topology: &Topology, recording: &Recording) -> Self {
        let (mut sync, intent) = (Self::default(), recording.evidence.intent.as_ref());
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
                    sync.refusals.push(
                        Finding::refusal("E0516", message)
                            .details(
                                facts
                                    .not_understood
                                    .iter()
                                    .map(|it| format!("`{}`: {}", it.file, it.why)),
                            )
                            .help("make them yourself, and restart the members: `--restart all`"),
                    );
                }
                Ok(facts) if Drift::between(entry, facts).from_file.is_empty() => {}
                Ok(_) => drop(sync.restarts.insert(entry.name.clone())),
                Err(why) => sync.refusals.push(why.clone()),
            }
        }
        // The same command continues the same change, also where the settings are written by now.
        if intent.is_some_and(|it| it.topology_digest == json::digest(topology)) {
            sync.restarts.extend(begun.into_iter().cloned());
        }
        sync
    }
}

impl Document {
    /// This plan with what was seen on the hosts, the settings that it writes, and the findings about both.
    pub(crate) fn with_hosts(mut self, section: HostSection, findings: Vec<Finding>) -> Self {
        self.plan.findings.retain(|finding| finding.code != code::OTHER_QUOTA);
        self.hosts = Some(section);
        self.with_findings(findings)
    }

    /// This plan as one of `--sync-settings`. `asked` are the members that `--restart` names.
    pub(crate) fn with_sync(mut self, sync: SettingsSync, asked: &BTreeSet<Name>) -> Self {
        let restarts = self.plan.changes.iter_mut().filter(|it| it.kind == ChangeKind::Restart);
        for change in restarts.filter(|change| !asked.contains(&change.member)) {
            change.reason = REASON.into();
            let steps =
                self.plan.steps.iter_mut().filter(|step| step.action.member == change.member);
            for step in steps.filter(|step| step.op().restarts()) {
                step.reason = REASON.into();
            }
        }
        self.requires.exact_settings = self.hosts.iter().any(|hosts| !hosts.settings.is_empty());
        self.plan.findings.retain(|told| sync.refusals.iter().all(|it| it.message != told.message));
        self.with_findings(sync.refusals)
    }
}
