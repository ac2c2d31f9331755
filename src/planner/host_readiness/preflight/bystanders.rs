//! Checks of the hosts beyond the plan's steps: drift from the file, and anything that would break a member's next
//! start.

use std::slice;

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag};
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::DataLocation;
use crate::model::etcd_config::SettingEffect;
use crate::model::evidence::closed_listeners::ClosedListeners;
use crate::model::evidence::hosts::{HostDifference, HostFacts, MemberSite, unchecked};
use crate::model::topology::MemberSpec;
use crate::plan::job::Job;
use crate::planner::host_readiness::preflight::PreflightChecker;
use crate::planner::host_readiness::start_obstacles::{
    self, FailureCause, StartContext, StartTrigger, as_warning, obstacles,
};
use crate::planner::likely_mistakes::invalid_settings::ProblemsByMember;

impl PreflightChecker<'_> {
    /// Checks the host of each current member for drift, and for problems at its next start. An unreachable host that
    /// only has a dead member to clean up never blocks the repair of the cluster.
    pub(super) fn of_members(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for live in &self.plan.base.members {
            let Some(site) = self.hosts.of_member(live.id) else { continue };
            let jobs = || self.jobs.iter().filter(|job| job.site(self.hosts) == Some(site));
            let facts = match site.facts() {
                Ok(facts) => facts,
                Err(why) => {
                    let is_needed = live.health.may_run() && jobs().next().is_some();
                    findings.push(if is_needed { why.clone() } else { unchecked(why) });
                    continue;
                }
            };

            let is_started = jobs().any(Job::starts);
            if !is_started
                && let Some(forced) = start_obstacles::forced(&site.host, &live.to_string(), facts)
            {
                findings.push(as_warning(Code::ForceNewClusterPending, forced));
            }

            let entry = site.entry.as_ref().and_then(|name| self.plan.topology.member(name));
            let Some(entry) = entry else { continue };
            if jobs().next().is_none() && live.health.may_run() {
                findings.extend(self.of_next_boot(entry, live, site, facts));
                findings.extend(self.of_installed_version(live, site, facts));
            }
            if live.health.may_run() && self.plan.new_cluster().is_none() {
                findings.extend(facts.lacks_restorer(&site.host));
            }
            if !facts.awaits_kubeadm {
                findings.extend(self.of_differences(
                    entry,
                    facts,
                    is_started && !self.plan.reboots_hosts(),
                ));
            }
        }

        findings
    }

    /// Finds the settings that etcd ignores on the hosts which the plan leaves alone. They are stored, so they are not
    /// drift.
    pub(super) fn ignored_settings(&self) -> ProblemsByMember {
        let mut ignored = ProblemsByMember::default();
        for live in &self.plan.base.members {
            let Some(site) = self.hosts.of_member(live.id) else { continue };
            let Ok(facts) = site.facts() else { continue };
            if self.jobs.iter().any(|job| job.site(self.hosts) == Some(site)) {
                continue;
            }

            let entry = site.entry.as_ref().and_then(|name| self.plan.topology.member(name));
            let mut problems =
                start_obstacles::current_problems(facts, entry, live.version).unwrap_or_default();
            problems.retain(|problem| problem.effect == SettingEffect::Ignored);
            ignored.add(&live.to_string(), problems);
        }
        ignored
    }

    /// Warns if a member that the plan does not change would fail to start with its host's settings.
    ///
    /// etcd reads its certificate at each handshake, so this check may also show why a member is unreachable.
    fn of_next_boot(
        &self,
        entry: &MemberSpec,
        live: &LiveMember,
        site: &MemberSite,
        facts: &HostFacts,
    ) -> Vec<Finding> {
        let at = DataLocation { host: site.host.clone(), ..DataLocation::default() };
        let mut entry = MemberSpec {
            peer_urls: live.peer_urls.clone(),
            client_urls: live.client_urls.clone(),
            ..entry.clone()
        };
        entry.host.env.clear();
        let job = &Job {
            live: Some(live.clone()),
            entry: Some(entry),
            cluster: Some(self.plan.base.cluster_id),
            ..Job::start(live.to_string().into(), at)
        };

        let start = StartContext {
            occasion: StartTrigger::AfterBoot,
            topology: &self.plan.topology,
            members: &self.plan.base.members,
            job,
            facts,
            values: &facts.settings().unwrap_or_default(),
            changes: &[],
            peers: &[],
            awaits_install: false,
            lacks_install_hook: false,
        };

        // A peer that is down looks like a fault of the network.
        let found = obstacles(&start).into_iter().filter(|obstacle| {
            obstacle.is_certain()
                && !matches!(
                    obstacle.cause,
                    FailureCause::Network | FailureCause::Names | FailureCause::Unsupported
                )
        });
        found.map(|obstacle| as_warning(Code::NextStartMayFail, obstacle.finding)).collect()
    }

    /// Warns of a binary that was replaced under a running member. In a refused upgrade, the refusal says more.
    fn of_installed_version(
        &self,
        live: &LiveMember,
        site: &MemberSite,
        facts: &HostFacts,
    ) -> Option<Finding> {
        let plan = self.plan;
        let finding = start_obstacles::check_next_version(
            &site.host,
            facts,
            live,
            &plan.base,
            &plan.topology,
        )?;
        if !finding.is(Code::InstalledVersionDiffers) {
            return Some(as_warning(Code::NextStartMayFail, finding));
        }
        (!plan.is_refused()).then_some(finding)
    }

    /// Warns of the differences on a member's host that the plan does not resolve, or that its start makes effective.
    fn of_differences(
        &self,
        entry: &MemberSpec,
        facts: &HostFacts,
        is_started: bool,
    ) -> Vec<Finding> {
        let name = &entry.name;
        let warning = |difference: HostDifference<'_>| {
            let warning = difference.warning(slice::from_ref(name), &self.plan.base);
            match difference {
                HostDifference::Pending(_) | HostDifference::DamagedOriginals(_) => Some(warning),
                HostDifference::File(file)
                    if facts.untrusted_peer_authority().is_some_and(|it| file.is_at(&it.path)) =>
                {
                    let effect = "the members may reject each other until all of them have restarted";
                    Some(warning.detail(effect).help(Hint::ask_doctor("to see how to restart them")))
                }
                _ if is_started => None,
                HostDifference::FromFile(_) if self.plan.is_refused() => None,
                HostDifference::FromFile(_) => Some(warning.help(match facts.process {
                    Some(_) => Hint::new(
                        "to restart the members that differ, apply the file by itself, with `--refresh`",
                    ),
                    None => Hint::new("start the member with the file's settings")
                        .run(HintFlag::restart(name)),
                })),
                HostDifference::Location(_) | HostDifference::NotCompared | HostDifference::File(_) => {
                    Some(warning)
                }
            }
        };
        facts
            .differences(Some(entry), &ClosedListeners::default())
            .into_iter()
            .filter_map(warning)
            .collect()
    }
}
