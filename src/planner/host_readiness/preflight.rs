//! Judges a plan by the facts of its hosts, and works out the settings that it writes. This is pure: a
//! recording gives the same result as the hosts.
//!
//! A learner that is added but cannot start blocks the next change. So all problems are found before the first
//! step, and reported together.

mod access;
mod bystanders;
mod client_ports;
mod clients;
pub(crate) mod compare_discarded_data;
mod control_plane;
pub(crate) mod emptiness;
pub(super) mod foreign_hosts;
mod generated_files;
pub(crate) mod installers;
mod join_over_old_data;
pub(crate) mod lost_data;
mod moves;
mod new_hosts;
pub(super) mod open_peer_port;
mod peers;
pub(crate) mod reboots;
mod restore;
mod retired_hosts;
pub(crate) mod reverts;
pub(crate) mod room_beside_kept_data;
mod side_effects;
mod sudo_log;
mod unconfigured_data;
pub(crate) mod unlisted_listeners;

use std::collections::{BTreeMap, BTreeSet};

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintPremise, HintTask};
use crate::base::text::Text;
use crate::model::cluster::member::{Name, Role};
use crate::model::cluster::op::Op;
use crate::model::cluster::survey::same_beginning;
use crate::model::etcd_config::SettingValues;
use crate::model::evidence::databases::{QUOTA, quota_setting};
use crate::model::evidence::hosts::{
    AccessChange, ControlPlane, DataState, HostFacts, HostReadiness, HostSection, MemberChanges,
    MemberSites, SettingChange, TlsRecordWrite, TlsWrite, UnpreparedHost, unchecked,
};
use crate::model::evidence::originals::StartOriginals;
use crate::model::topology::{Hook, SettingsPolicy, Topology};
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::{SettingsSource, StartSettings, keeps_originals};
use crate::planner::host_readiness::provisioning::planned_installs;
use crate::planner::host_readiness::start_obstacles::{
    self, NewHostObstacles, StartContext, StartTrigger, as_warning, obstacles,
};
use crate::planner::host_readiness::tls_files::{self, TlsReview};
use crate::planner::likely_mistakes::invalid_settings::{self, ProblemsByMember};
use crate::planner::likely_mistakes::weaker_tls;
use crate::planner::progress::stale::disks::another_recovery;
use crate::planner::progress::stale::settings::still_to_write;

/// The result of checking a plan against the facts of its hosts.
#[derive(Clone, Debug, Default)]
pub(crate) struct PreflightResult {
    pub findings: Vec<Finding>,
    /// The settings that are written for each member that starts.
    pub settings: Vec<MemberChanges>,
    /// The quota that each starting member will run with, for the safety rules. A member is absent if its quota is
    /// unlimited, or its stored settings are unknown.
    pub quotas: BTreeMap<Name, Size>,
    /// The original values of settings that each starting member saves on its host.
    pub originals: BTreeMap<Name, StartOriginals>,
    pub control_plane: ControlPlane,
    /// The bad settings that do not refuse the plan. `findings` has one warning for each.
    pub setting_problems: ProblemsByMember,
    /// The hosts that must be prepared.
    pub unprepared: Vec<UnpreparedHost>,
    /// The certificates and CA files to write.
    pub tls: Vec<TlsWrite>,
    pub tls_records: Vec<TlsRecordWrite>,
    pub joint_restarts: Vec<Name>,
    pub access: Vec<AccessChange>,
}

impl PreflightResult {
    /// Returns the `hosts` section of a plan that writes these `settings`.
    pub(crate) fn section(
        &self,
        plan: &Plan,
        mut sites: MemberSites,
        settings: Vec<MemberChanges>,
    ) -> HostSection {
        let connected = sites.take_connected(&plan.base, &plan.endpoints().1);
        let section = HostSection {
            sites,
            settings,
            unprepared: self.unprepared.clone(),
            installs: Vec::new(),
            tls: self.tls.clone(),
            tls_records: self.tls_records.clone(),
            joint_restarts: self.joint_restarts.clone(),
            access: self.access.clone(),
            connected,
        };
        HostSection { installs: planned_installs(plan, &section), ..section }
    }

    fn refusals(&self) -> usize {
        self.findings.iter().filter(|finding| finding.severity > Severity::Warning).count()
    }

    fn is_unprepared(&self, member: &Name) -> bool {
        self.unprepared.iter().any(|host| host.member == *member)
    }
}

/// Checks the steps of a plan against the facts of its hosts, and computes the settings to write. If `approved` is set,
/// exactly those settings must be sufficient.
pub(crate) fn review(
    plan: &Plan,
    hosts: &MemberSites,
    approved: Option<&[MemberChanges]>,
) -> PreflightResult {
    let TlsReview { writes: tls, records, restarts, mut findings, hosts_afterwards } =
        tls_files::review(plan, hosts);
    let changed = tls.iter().map(|write| &write.member).chain(&restarts);
    findings.splice(0..0, foreign_hosts::refusals(plan, hosts, changed));
    // The steps would only repeat such a refusal in other words.
    if findings.iter().any(|finding| finding.severity > Severity::Warning) {
        return PreflightResult { findings, ..PreflightResult::default() };
    }

    let hosts = hosts_afterwards.as_ref().unwrap_or(hosts);
    let reviewer = PreflightChecker { plan, hosts, jobs: moves::jobs(plan) };
    let of_steps = review_steps(&reviewer, approved);
    findings.splice(0..0, of_steps.findings);
    if findings.iter().all(|finding| finding.severity == Severity::Warning) {
        findings.extend(reviewer.of_joining_trust());
        findings.extend(reviewer.of_listed_clients(&restarts));
    }
    let access = reviewer.access_changes(&restarts);
    PreflightResult {
        findings,
        tls,
        tls_records: records,
        joint_restarts: restarts,
        access,
        ..of_steps
    }
}

fn review_steps(
    reviewer: &PreflightChecker<'_>,
    approved: Option<&[MemberChanges]>,
) -> PreflightResult {
    let PreflightChecker { plan, hosts, .. } = *reviewer;

    // Except for what a new host lacks, any other advice about these hosts would be misleading.
    let mut findings = reviewer.of_unconfigured_data();
    if findings.is_empty() {
        findings = reviewer.of_new_cluster();
    }
    if !findings.is_empty() {
        findings.extend(reviewer.of_unprepared_hosts());
        return PreflightResult { findings, ..PreflightResult::default() };
    }

    let mut review = PreflightResult {
        findings: reviewer.of_members(),
        setting_problems: reviewer.ignored_settings(),
        ..PreflightResult::default()
    };
    review.findings.extend(reverts::check_hosts(plan, hosts));
    review.findings.extend(unlisted_listeners::check_hosts(plan, hosts));
    review.findings.extend(client_ports::check_hosts(plan, hosts));
    review.findings.extend(reviewer.of_stops());
    review.findings.extend(reviewer.of_side_effects());
    review.findings.extend(reviewer.of_other_etcds());
    review.findings.extend(reviewer.of_logs().err());
    review.findings.extend(compare_discarded_data::warnings(plan, &reviewer.jobs, hosts));
    review.findings.extend(reviewer.effects_on_api_servers());
    review.control_plane.api_servers = hosts.api_servers();

    let mut blocked = Vec::new();
    for job in reviewer.jobs.iter().filter(|job| job.starts()) {
        if let Some(join) = reviewer.facts(job).ok().and_then(|it| reviewer.kubeadm_join(job, it)) {
            review.findings.push(reviewer.stop_for_kubeadm(job).unwrap_or_else(|| join.clone()));
            review.control_plane.left_to_kubeadm.insert(job.member.clone(), join);
            continue;
        }
        if let Some(refusal) = reviewer.of_relocation(job).or_else(|| reviewer.of_kept_data(job)) {
            review.findings.push(refusal);
            continue;
        }

        let changes = match reviewer.facts_before(job) {
            Ok(facts) => {
                let (facts, of_removed) = reviewer.without_removed_data(job, facts);
                review.findings.extend(of_removed);
                let before = review.refusals();
                let changes = reviewer.of_start(job, &facts, approved, &mut review);
                if review.refusals() > before && !blocked.contains(&job.member) {
                    blocked.push(job.member.clone());
                }
                changes
            }
            Err(finding)
                if finding.severity > Severity::Warning
                    && job.is_new()
                    && moves::moved(plan, &job.member).is_none() =>
            {
                review.findings.push(finding.help(without_host_of(&job.member, &plan.topology)));
                continue;
            }
            Err(finding) => {
                review.findings.push(finding);
                continue;
            }
        };

        let is_known = !review.is_unprepared(&job.member);
        if is_known && !changes.is_empty() && plan.topology.host.settings == SettingsPolicy::Write {
            let data_dir = match reviewer.facts(job) {
                Ok(facts) if job.is_new() && facts.supervisor.mounts().is_some() => {
                    Some(facts.data.path.clone())
                }
                _ => None,
            };
            review.settings.push(MemberChanges {
                member: job.member.clone(),
                host: job.place().host.clone(),
                data_dir,
                changes,
            });
        }
    }

    review.findings.extend(reviewer.of_moves(&review));
    review.findings.extend(reviewer.of_restore(&review));
    review.findings.extend(review.setting_problems.findings(invalid_settings::warning));
    review.findings.extend(reviewer.of_installer(&review.settings));
    review.findings.extend(reviewer.of_generated_files(&review.settings));
    review.findings.extend(reviewer.of_sudo_logs(&review.settings));

    // An unreachable host is reported only once, with the highest severity that applies.
    review.findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    let mut reported = BTreeSet::<(Text, Vec<Text>)>::new();
    review.findings.retain(|finding| {
        // Each attempt to reach a host may fail with other words.
        let is_repeated = finding.is(Code::HostNotChecked)
            && reported.iter().any(|(message, _)| *message == finding.message);
        !is_repeated && reported.insert((finding.message.clone(), finding.details.clone()))
    });
    reviewer.offer_retirement(blocked, &mut review.findings);
    hosts.adapt_help(&mut review.findings);
    review
}

/// Whether a dead member's host has neither its process nor its data, so that there is nothing to keep down.
fn is_reinstalled(job: &Job, facts: &HostFacts) -> bool {
    let is_empty = facts.process.is_none() && facts.data.state == DataState::Empty;
    job.targets_dead_member()
        && (facts.has_no_trace_of_etcd() || (is_empty && !facts.data.is_guess))
}

/// Returns the hint for a new member whose host cannot be read. It suggests removing the member from the file, unless
/// that would leave no voter.
fn without_host_of(member: &Name, topology: &Topology) -> Hint {
    if topology.members.iter().any(|other| other.role == Role::Voter && other.name != *member) {
        HintPremise::Goal
            .say(format!("to continue without this member: remove {member} from the file"))
            .asks(HintTask::RemoveEntry)
            .about([member])
    } else {
        Hint::new_host()
    }
}

/// The diff of each file as a warning, for programs that read only findings.
pub(crate) fn diffs_as_warnings(section: &HostSection) -> Vec<Finding> {
    let diffs = section.settings.iter().flat_map(|MemberChanges { host, changes, .. }| {
        let files = SettingChange::by_file(changes).into_iter();
        files.map(|(file, changes)| start_obstacles::changes_warning(host, file, &changes))
    });
    diffs.collect()
}

/// Checks the jobs of a plan against the facts of their hosts.
struct PreflightChecker<'a> {
    plan: &'a Plan,
    hosts: &'a MemberSites,
    jobs: Vec<Job>,
}

impl PreflightChecker<'_> {
    /// Finds data that a new cluster must not replace.
    fn of_new_cluster(&self) -> Vec<Finding> {
        let Self { plan, hosts, .. } = self;
        let Some(new) = plan.new_cluster() else { return Vec::new() };
        if plan.purpose() == PlanPurpose::Bootstrap {
            return emptiness::of_hosts(plan, hosts);
        }

        let third = hosts.0.iter().filter(|site| site.entry.is_some()).find_map(|site| {
            let cluster = site.facts().ok()?.data.owner?.cluster;
            let evidence = format!("`{}` has data of cluster {cluster}", site.host);
            (![plan.base.cluster_id, new].contains(&cluster)).then_some(evidence)
        });
        third.map(another_recovery).into_iter().collect()
    }

    /// If a job targets a dead member, checks that logs with the same cluster id have the same first write.
    ///
    /// A dead member's disk may be the last copy of the original cluster, if a second one has replaced it.
    fn of_logs(&self) -> Result<(), Finding> {
        if !self.jobs.iter().any(Job::targets_dead_member) {
            return Ok(());
        }

        same_beginning(self.hosts.0.iter().filter_map(|site| {
            let data = &site.facts().ok()?.data;
            Some((
                data.owner?.cluster,
                data.first_entry?.into(),
                format!("`{}` on `{}`", data.path, site.host),
            ))
        }))
    }

    /// Checks that the members which the plan stops can be stopped, and will stay down. Only the last such job of each
    /// member is checked, because its data is taken away after it is stopped.
    fn of_stops(&self) -> Vec<Finding> {
        let mut members = BTreeSet::new();
        let last =
            self.jobs.iter().rev().filter(|job| job.keeps_down() && members.insert(&job.member));
        let comes_back = |job: &Job| {
            self.jobs.iter().any(|later| {
                later.step > job.step && later.starts() && later.place().host == job.origin().host
            })
        };

        let mut findings = Vec::new();
        for job in last {
            let facts = match self.facts(job) {
                Ok(facts) => facts,
                Err(why) => {
                    findings.push(unchecked(&why));
                    continue;
                }
            };

            match self.of_broken_disk(job, facts, comes_back(job)) {
                Some(broken_disk) => findings.push(broken_disk),
                // The checks of the new member's start cover such a host.
                None if comes_back(job) && is_reinstalled(job, facts) => {}
                None => {
                    findings.extend(start_obstacles::stays_down(job, facts, self.plan.purpose()));
                }
            }
            if !comes_back(job) {
                findings.extend(start_obstacles::compose_would_start(job, facts));
            }
        }
        findings
    }

    /// Reports a broken disk that blocks a stop. For a member that only leaves, this is a warning, because the disk may
    /// be the reason for the plan.
    fn of_broken_disk(&self, job: &Job, facts: &HostFacts, comes_back: bool) -> Option<Finding> {
        let blocked = start_obstacles::block_stop(job, facts)?;
        let moves = job.op().moves_data();
        if comes_back || moves || self.plan.purpose() != PlanPurpose::Change {
            return Some(blocked);
        }

        let help = format!(
            "the member leaves anyway; before that host boots again, disable its etcd, and delete `{}/member`",
            facts.data.path
        );
        Some(as_warning(Code::StoppedMemberMayRestart, blocked).help(help))
    }

    /// Refuses a start at a different location from the one in use, unless the member is new and that location is
    /// empty.
    fn of_relocation(&self, start: &Job) -> Option<Finding> {
        if self.plan.reboots_hosts() {
            return None;
        }

        let site = start.site(self.hosts)?;
        let relocation = site.facts().ok()?.relocation.as_ref()?;
        if start.is_new() {
            return relocation.occupied(&site.host, &start.member);
        }
        Some(relocation.refusal(&start.member, &self.plan.base))
    }

    /// Checks one start, and adds its findings, quota and original settings to the review. Returns the changes to write
    /// to the host.
    fn of_start(
        &self,
        job: &Job,
        facts: &HostFacts,
        approved: Option<&[MemberChanges]>,
        review: &mut PreflightResult,
    ) -> Vec<SettingChange> {
        let Self { plan, hosts, .. } = self;
        let PreflightResult { findings, quotas, originals, setting_problems, unprepared, .. } =
            review;
        let model = self.model_for(job);
        let mut wanted = StartSettings::new(job, facts, model.as_ref());
        wanted.restore_startup_probe(job, facts, hosts);
        if keeps_originals(&plan.topology) {
            let own = wanted.originals(job, facts, model.as_ref(), plan.settings_base());
            originals.insert(job.member.clone(), own);
        }

        let (mut values, mut changes) = (wanted.effective(facts), wanted.changes(facts));
        if plan.reboots_hosts() {
            (values, changes) = (facts.settings().unwrap_or_default(), Vec::new());
            findings.extend(self.of_reboot(job, facts));
        } else if plan.topology.host.settings == SettingsPolicy::Write
            && !plan.leaves_settings_open(&job.member)
            && let Some(approved) = approved
        {
            let own = approved.iter().find(|settings| settings.member == job.member);
            let own = own.map_or_default(|settings| settings.changes.as_slice());
            match still_to_write(job, facts, own) {
                Ok(left) => {
                    (values, changes) = (StartSettings::planned(own).effective(facts), left);
                }
                Err(stale) => findings.push(stale),
            }
        }

        if facts.stored.is_some()
            && let Some(quota) = quota_setting(values.get(QUOTA))
        {
            quotas.insert(job.member.clone(), quota);
        }

        let peers = self.readiness_of_peers();
        let start = StartContext { changes: &changes, ..self.start(job, facts, &values, &peers) };
        let found: Vec<_> = match self.of_new_host(&start, model.as_ref()) {
            Some(new) if new.lacks.is_empty() => new.others,
            // The rest can be checked only once the host is prepared.
            Some(NewHostObstacles { lacks, refusal, others }) => {
                if refusal.is_none() {
                    let (member, host) = (job.member.clone(), job.place().host.clone());
                    unprepared.push(UnpreparedHost { member, host, lacks });
                    findings.extend(weaker_tls::on_hosts(plan, hosts, job, &values));
                } else {
                    findings.extend(refusal);
                }
                findings.extend(others);
                return changes;
            }
            None => obstacles(&start).into_iter().map(|obstacle| obstacle.finding).collect(),
        };

        // The settings of such a host prove nothing about TLS.
        let lacks_parts = facts.has_no_data(plan.topology.driver.kind) || facts.is_dismantled();
        if lacks_parts && !job.arrives() && found.iter().any(|it| it.severity > Severity::Warning) {
            findings.extend(found);
            return changes;
        }

        let mut restored = values.clone();
        restored.retain(|key, _| job.managed.dropped.contains(key));
        findings.extend(
            found.into_iter().map(|it| invalid_settings::advise_explicit_value(it, &restored)),
        );

        setting_problems.add(&job.member, start_obstacles::tolerated_problems(&start));
        if let Ok(now) = self.facts(job) {
            findings.extend(start_obstacles::would_not_join(&start, now));
        }
        findings.extend(weaker_tls::on_hosts(plan, hosts, job, &values));
        findings.extend(start_obstacles::peers_accept(&start, &self.peers_at(job)));
        if wanted.of_new_cluster.is_some() {
            findings.extend(open_peer_port::check(&start));
        }
        if let Some(model) = &model {
            findings.extend(start_obstacles::unlike_its_peer(&start, model));
        }

        changes
    }

    /// Returns the peer that a job's member inherits its settings from, if it is new on its host.
    fn model_for<'j>(&'j self, job: &'j Job) -> Option<SettingsSource<'j>> {
        let entry = job.entry.as_ref().filter(|_| job.arrives())?;
        SettingsSource::choose(entry, &self.plan.topology, &self.plan.base, self.hosts)
    }

    /// Describes a job's start for the checks, without any changes to write.
    fn start<'s>(
        &'s self,
        job: &'s Job,
        facts: &'s HostFacts,
        values: &'s SettingValues,
        peers: &'s [&'s HostReadiness],
    ) -> StartContext<'s> {
        let plan = self.plan;
        StartContext {
            occasion: if plan.reboots_hosts() {
                StartTrigger::AfterBoot
            } else {
                StartTrigger::AsPlanned
            },
            topology: &plan.topology,
            members: &plan.base.members,
            job,
            facts,
            values,
            changes: &[],
            peers,
            awaits_install: plan.awaits_install(job)
                && (!plan.installs_releases() || plan.installs_release_on(facts)),
            lacks_install_hook: plan.hooks().program(Hook::Install).is_none(),
        }
    }

    /// Returns the facts of the job's host as they will be after the earlier steps.
    fn facts_before(&self, job: &Job) -> Result<HostFacts, Finding> {
        let mut facts = self.facts(job)?.clone();
        for earlier in self.jobs.iter().filter(|earlier| earlier.step < job.step) {
            let Ok(target) = self.facts(earlier) else { continue };
            // A script only stops or wipes the member that it was written for.
            let ids = target.data.owner.zip(earlier.live.as_ref());
            let is_guarded = matches!(earlier.op(), Op::Stop { .. } | Op::Wipe { .. });
            let is_foreign = target.data.state == DataState::Unreadable
                || ids.is_some_and(|(owner, live)| owner.member != live.id);
            if !(is_guarded && is_foreign) {
                facts = facts.after(earlier.op(), target);
            }
            if let (Op::MoveData { .. }, Some(member)) = (earlier.op(), &earlier.live) {
                facts = moves::without_data_of(member, facts);
            }
        }

        if let Some(member) = moves::moved(self.plan, &job.member) {
            facts = moves::without_data_of(member, facts);
        }
        Ok(facts)
    }

    fn facts(&self, job: &Job) -> Result<&HostFacts, Finding> {
        let Some(site) = job.site(self.hosts) else {
            let message =
                format!("there is no information about {} on `{}`", job.member, job.place().host);
            return Err(Code::HostNotInRecording
                .refusal(message)
                .help("record the hosts of this file: `etcdplan observe -f FILE --hosts`"));
        };
        site.facts().map(|facts| job.at_own_location(facts)).map_err(Clone::clone)
    }
}
