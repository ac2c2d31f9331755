//! What follows from comparing the hosts with the file: which members restart, and which differences remain.
//!
//! Drift never blocks a repair.
//!
//! Drift that cannot be corrected causes a refusal only if the plan has nothing else to do.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintFlag, HintPremise, HintTask};
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::etcd_config::SettingName;
use crate::model::evidence::closed_listeners::ClosedListeners;
use crate::model::evidence::hosts::{HostFacts, MemberDrift, MemberSite, unchecked};
use crate::model::evidence::recording::Recording;
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::record::intent::Intent;
use crate::model::topology::{MemberSpec, SettingsPolicy, Topology};
use crate::plan::diff::untouched;
use crate::planner::request::{ChangeRequest, DriftMode};

const WITHOUT_HOSTS: &str = "to plan without reading the hosts: `--no-refresh`";

/// The result of comparing every member's host with the file. A change of settings becomes a restart, whose diff is in
/// the plan's `hosts` section.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostComparison {
    pub mode: DriftMode,
    /// The members to restart, each with the settings that differ.
    pub restarts: BTreeMap<Name, BTreeSet<SettingName>>,
    /// The members that run `cluster.version`, and restart because another etcd must be replaced on their hosts.
    pub other_binaries: BTreeSet<Name>,
    /// The members whose hosts have such an etcd, whether or not they are restarted.
    pub differing_binaries: BTreeSet<Name>,
    /// The members that run with the settings of the file.
    pub matching: BTreeSet<MemberId>,
    /// The members whose hosts differ from the file, whether or not they are restarted.
    pub differing: BTreeSet<Name>,
    /// The differences that no step corrects, and the hosts that were not read.
    unresolved: Vec<UnresolvedDrift>,
}

/// A member whose drift no step corrects, or whose host could not be compared with the file.
#[derive(Clone, Debug)]
struct UnresolvedDrift {
    /// The finding to report if the plan has nothing else to do.
    refusal: Finding,
    /// The finding to report if the plan has other work.
    warning: Finding,
    member: MemberId,
}

/// The inputs for comparing one member's host with the file.
struct ComparedMember<'a> {
    /// The member's entry, plus the original or an empty value for each setting that the file has dropped.
    entry: MemberSpec,
    /// The listeners that the file closes.
    closed: ClosedListeners,
    live: &'a LiveMember,
    site: &'a MemberSite,
    /// Whether an unfinished apply includes a restart of this member. The new settings may be why the member is down.
    was_restarted: bool,
}

impl HostComparison {
    /// Compares each member's host with the file. `record` holds the settings last applied.
    pub(crate) fn new(
        topology: &Topology,
        recording: &Recording,
        record: &SettingsBase,
        asked: &ChangeRequest,
        drift: DriftMode,
    ) -> Self {
        let can_refresh =
            recording.evidence.hosts.is_some() && recording.live.standing().has_quorum();
        let mode = match drift {
            DriftMode::Refresh if !can_refresh => DriftMode::Report,
            mode => mode,
        };

        let mut sync = Self { mode, ..Self::default() };
        let begun = recording.evidence.intent.as_ref().map_or_default(Intent::restarts);
        let mut members = Vec::new();
        for site in recording.evidence.hosts.iter().flat_map(|hosts| &hosts.0) {
            let entry = site.entry.as_ref().and_then(|name| topology.member(name));
            let live = site.member_id.and_then(|id| recording.live.member(id));
            let (Some(entry), Some(live)) = (entry, live) else { continue };
            let entry = record.with_reverts(live.id, entry);
            let (closed, was_restarted) =
                (record.given.closed_listeners(live.id, &entry), begun.contains(&entry.name));
            members.push(ComparedMember { entry, closed, live, site, was_restarted });
        }

        // A plan that repairs every member which is down may restart the others afterwards.
        let untouched = untouched(topology, &recording.live, &asked.members);
        let is_restarted =
            |id| members.iter().any(|it| it.live.id == id && it.is_restarted(topology));
        let stays_down =
            recording.live.down().find(|id| untouched.contains(id) && !is_restarted(*id));
        let stays_down = stays_down.and_then(|id| recording.live.member(id));
        for member in &members {
            sync.compare(member, topology, &recording.live, stays_down);
            if mode == DriftMode::Refresh && member.has_other_binary(topology) {
                let name = &member.entry.name;
                sync.differing_binaries.insert(name.clone());
                sync.other_binaries.extend(stays_down.is_none().then(|| name.clone()));
            }
        }

        if asked.reboots {
            (sync.restarts, sync.unresolved) = Default::default();
        }

        sync
    }

    /// Returns a copy that restarts only `members` for drift. Returns `None` if that changes nothing.
    pub(crate) fn only(&self, members: &BTreeSet<Name>) -> Option<Self> {
        let mut less = self.clone();
        less.restarts.retain(|name, _| members.contains(name));
        less.other_binaries.retain(|name| members.contains(name));
        (less.restarts != self.restarts || less.other_binaries != self.other_binaries)
            .then_some(less)
    }

    /// Returns the refusals and warnings for the unresolved differences.
    ///
    /// `is_handled` says whether the plan starts or removes a member. Such a member gets no warning, because the checks
    /// of those steps cover its host.
    pub(crate) fn findings(
        &self,
        is_empty: bool,
        is_handled: impl Fn(MemberId) -> bool,
    ) -> Vec<Finding> {
        let finding = |UnresolvedDrift { refusal, warning, member }: &UnresolvedDrift| {
            if is_empty {
                Some(refusal.clone())
            } else {
                (!is_handled(*member)).then(|| warning.clone())
            }
        };
        self.unresolved.iter().filter_map(finding).collect()
    }

    /// Compares one member's host with the file, and records a match, a restart or an unresolved difference.
    fn compare(
        &mut self,
        compared: &ComparedMember<'_>,
        topology: &Topology,
        cluster: &Observation,
        stays_down: Option<&LiveMember>,
    ) {
        let ComparedMember { entry, closed, live, site, .. } = compared;
        let (name, member) = (&entry.name, live.id);
        let facts = match (site.facts(), self.mode) {
            (Ok(facts), _) => facts,
            (Err(why), DriftMode::Refresh) => {
                let refusal = Finding { severity: Severity::Refusal, ..why.clone() };
                let refusal =
                    if live.health.may_run() { refusal } else { with_repairs(refusal, live) }
                        .help(HintPremise::OtherGoal.say(WITHOUT_HOSTS));
                return self.unresolved.push(UnresolvedDrift {
                    refusal,
                    warning: unchecked(why),
                    member,
                });
            }
            (Err(_), DriftMode::Report) => return,
        };

        if let Some(relocation) = &facts.relocation {
            self.differing.insert(name.clone());
            return self.leave(member, relocation.refusal(name, cluster));
        }

        if self.mode == DriftMode::Report {
            return;
        }

        let drift = MemberDrift::between(entry, closed, facts);
        self.differing.extend((!drift.from_file.is_empty()).then(|| name.clone()));
        if !compared.may_restart(facts) {
            return;
        }

        let stored = HostFacts { process: None, ..facts.clone() };
        let is_written = facts.stored.is_some()
            && MemberDrift::between(entry, closed, &stored).from_file.is_empty();
        let differs = Code::CannotCorrectDrift.refusal(drift.headline(name)).details(drift.lines());

        if facts.settings().is_none() && !entry.host.env.is_empty() {
            let why = facts
                .not_understood
                .iter()
                .map(|unread| format!("`{}`: {}", unread.file, unread.why));
            let unread = Code::UnsupportedConfigFormat
                .refusal(format!("the settings of {name} were not compared"))
                .details(why);
            self.leave(member, unread.help(HintPremise::OtherGoal.say(WITHOUT_HOSTS)));
        } else if drift.from_file.is_empty() {
            self.matching.extend(facts.running().map(|_| member));
        } else if !may_write(topology, facts) && !is_written {
            let help =
                Hint::new("change them with the tool that owns them, then restart the member")
                    .run(HintFlag::restart(name));
            self.leave(
                member,
                differs.detail("etcdplan may not write the settings on that host").help(help),
            );
        } else if live.health.may_run()
            && let Some(down) = stays_down
        {
            let differs = differs.detail(format!(
                "no member is restarted for drift while {down} is {}",
                down.health
            ));
            self.leave(member, with_repairs(differs, down));
        } else {
            self.restarts.insert(name.clone(), drift.from_file.into_keys().collect());
        }
    }

    /// Records a problem that refuses an otherwise empty plan, and is only a warning in any other.
    fn leave(&mut self, member: MemberId, refusal: Finding) {
        let warning = Finding {
            severity: Severity::Warning,
            code: Code::SettingsDifferFromFile.as_str().into(),
            ..refusal.clone()
        };
        self.unresolved.push(UnresolvedDrift { refusal, warning, member });
    }
}

impl ComparedMember<'_> {
    /// Whether the member runs, or may be down because of its settings.
    fn may_restart(&self, facts: &HostFacts) -> bool {
        self.live.health.may_run() || self.was_restarted || facts.may_crash_again()
    }

    /// Whether the member runs the pinned version, its next start would not, and an apply can mend that.
    fn has_other_binary(&self, topology: &Topology) -> bool {
        let pinned = topology.cluster.version.filter(|pinned| self.live.version == Some(*pinned));
        topology.can_install()
            && self
                .site
                .facts()
                .is_ok_and(|facts| pinned.is_some_and(|it| facts.has_other_binary_than(it)))
    }

    /// Whether the member gets new settings, and a restart for them.
    fn is_restarted(&self, topology: &Topology) -> bool {
        self.site.facts().is_ok_and(|facts| {
            self.may_restart(facts)
                && may_write(topology, facts)
                && !MemberDrift::between(&self.entry, &self.closed, facts).from_file.is_empty()
        })
    }
}

fn may_write(topology: &Topology, facts: &HostFacts) -> bool {
    topology.host.settings == SettingsPolicy::Write && facts.stored.is_some()
}

/// Adds hints for repairing the member that is down. A plan that repairs a member is never refused for drift.
fn with_repairs(finding: Finding, down: &LiveMember) -> Finding {
    finding
        .help(
            HintTask::BringBack
                .say(format!("bring back {down}, and run the same command again"))
                .about([down]),
        )
        .help(Hint::new_host())
}
