//! Applies the rules of `model/etcd_config/rules.rs` to a topology file, whatever the driver.
//!
//! A host may add its own settings to those of the file. `start_obstacles/setting_rules.rs` judges the result.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding, Severity};
use crate::base::version::Version;
use crate::model::etcd_config::{
    MemberSettings, SettingEffect, SettingMistake, SettingName, SettingProblem, SettingValues,
};
use crate::model::evidence::hosts::{listeners_of, variables};
use crate::model::evidence::secret_values;
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;

/// Each problem found in the settings, and the members that it affects, so that it is reported only once.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProblemsByMember(BTreeMap<SettingProblem, BTreeSet<String>>);

impl ProblemsByMember {
    pub(crate) fn add(&mut self, member: &str, problems: impl IntoIterator<Item = SettingProblem>) {
        for problem in problems {
            self.0.entry(problem).or_default().insert(member.to_owned());
        }
    }

    /// Builds one finding for each problem. `headline` gets the problem and the list of its members.
    pub(crate) fn findings(&self, headline: fn(&SettingProblem, &str) -> Finding) -> Vec<Finding> {
        let findings = self.0.iter().map(|(problem, members)| {
            let members = members.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
            headline(problem, &members)
                .detail(&problem.mistake.problem)
                .help(&problem.mistake.remedy)
        });
        findings.collect()
    }
}

/// Builds the warning, without details, for a problem that does not refuse a plan.
pub(crate) fn warning(problem: &SettingProblem, members: &str) -> Finding {
    let (code, consequence) = match problem.effect {
        SettingEffect::Exits => (Code::HarmfulSetting, "is likely to keep etcd from starting"),
        SettingEffect::BlocksRequests => (Code::HarmfulSetting, "blocks requests"),
        SettingEffect::Ignored => (Code::EtcdIgnoresSetting, "has no effect"),
        SettingEffect::EndlessRetention => {
            (Code::HarmfulSetting, "effectively disables auto-compaction")
        }
        SettingEffect::Risky => (Code::HarmfulSetting, "is probably a mistake"),
    };
    code.warning(format!("a setting of {members} {consequence}"))
}

/// Returns the warnings that `validate` prints about the file's settings. Loading the file has already checked the
/// types of its values.
pub(crate) fn problems_in(topology: &Topology) -> Vec<Finding> {
    let (mut fatal, mut others) = (BTreeSet::new(), ProblemsByMember::default());
    for entry in &topology.members {
        for problem in file_problems(topology, &file_settings(entry, topology.cluster.version)) {
            if is_certain_failure(&problem) {
                fatal.insert(problem.mistake);
            } else if problem.is_likely() {
                others.add(&entry.name, [problem]);
            }
        }
    }

    let fatal = fatal
        .into_iter()
        .map(|mistake| Code::InvalidSettingValue.warning(mistake.problem).help(mistake.remedy));
    fatal.chain(others.findings(warning)).collect()
}

/// Turns the warnings about values that are certain to fail into errors, for `validate`. Loading a file only warns of
/// them, so that commands which start no member still work.
pub(crate) fn fail_validation(findings: &mut [Finding]) {
    for finding in findings.iter_mut().filter(|finding| finding.is(Code::InvalidSettingValue)) {
        finding.code = Code::InvalidSettingInFile.as_str().into();
        finding.severity = Severity::Error;
    }
}

/// Refuses the settings that would make a start fail or block requests, and warns of those that depend on a setting
/// which the driver cannot see.
pub(crate) fn refusals(plan: &Plan) -> Vec<Finding> {
    let findings = PlannedStarts::judge(plan).failing.findings(|problem, members| {
        if problem.effect == SettingEffect::BlocksRequests {
            let message = format!("{members} would reject requests with the settings of the file");
            return Code::SettingCannotWork.refusal(message);
        }
        if let Some(unseen) = problem.assumed {
            let message =
                format!("{members} will not start unless the host itself sets `{unseen}`");
            return Code::SettingDependsOnAnother.warning(message);
        }
        let message = format!("{members} would not start with the settings of the file");
        Code::SettingsPreventStart.refusal(message)
    });

    let restored = plan.steps.iter().flat_map(|step| plan.restored_settings(step)).collect();
    findings.into_iter().map(|finding| advise_explicit_value(finding, &restored)).collect()
}

/// Adds to a refusal which original settings the plan restores, and a hint to override them in case they are the cause.
pub(crate) fn advise_explicit_value(finding: Finding, restored: &SettingValues) -> Finding {
    let names: Vec<_> = restored.keys().map(SettingName::as_str).collect();
    if names.is_empty() || finding.severity == Severity::Warning {
        return finding;
    }
    finding
        .detail(format!("this plan restores the host's original `{}`", names.join("`, `")))
        .help("if an original is the cause, give that setting an explicit value in the file, or `\"\"` to remove it")
}

/// Warns of the problems with settings that do not make a start fail. Used if the hosts were not read.
pub(crate) fn warnings(plan: &Plan) -> Vec<Finding> {
    PlannedStarts::judge(plan).tolerated.findings(warning)
}

/// The problems of the members that a plan starts with the file's settings.
#[derive(Default)]
struct PlannedStarts {
    failing: ProblemsByMember,
    tolerated: ProblemsByMember,
}

impl PlannedStarts {
    fn judge(plan: &Plan) -> Self {
        // Upkeep, a reboot or a repair must not wait for a value that none of its members gets.
        let is_for_whole_file = plan.purpose() == PlanPurpose::Change
            && !plan.reboots_hosts()
            && !plan.repairs_a_member();

        let mut starts = Self::default();
        for entry in &plan.topology.members {
            let start = plan.steps_of(&entry.name).find(|step| step.op().applies_settings());
            let Some(start) = start else {
                if is_for_whole_file {
                    starts.failing.add(&entry.name, certain_failures(plan, entry));
                }
                continue;
            };
            match plan.settings_base().zip(plan.settings_owner(start)) {
                Some((base, id)) => starts.add(plan, &base.with_originals(id, entry)),
                None => starts.add(plan, entry),
            }
        }
        starts
    }

    /// Records each problem with a member's settings as failing or tolerated.
    fn add(&mut self, plan: &Plan, entry: &MemberSpec) {
        let settings = planned_settings(plan, entry);
        self.failing.add(&entry.name, wrong_types(&settings));

        let probes_hosts = plan.topology.driver.capabilities().probes_hosts;
        for mut problem in file_problems(&plan.topology, &settings) {
            let fails = match problem.effect {
                // The checks of a probed host will see the assumed setting.
                SettingEffect::Exits => problem.assumed.is_none() || !probes_hosts,
                SettingEffect::BlocksRequests => true,
                _ => false,
            };
            if !fails {
                self.tolerated.add(&entry.name, problem.is_likely().then_some(problem));
                continue;
            }

            // No running member is stopped in the hope that its host has the assumed setting.
            if stops_for_new_settings(plan, entry)
                && let Some(name) = problem.assumed.take()
            {
                problem.mistake.problem = format!(
                    "{}; if the host sets `{name}`, repeat it in `host.env`",
                    problem.mistake.problem
                );
            }
            self.failing.add(&entry.name, [problem]);
        }
    }
}

/// Returns the problems of an entry with which etcd is certain to exit or to block requests, whatever its host sets.
fn certain_failures(plan: &Plan, entry: &MemberSpec) -> Vec<SettingProblem> {
    let settings = planned_settings(plan, entry);
    let problems = wrong_types(&settings).chain(file_problems(&plan.topology, &settings));
    problems.filter(is_certain_failure).collect()
}

fn is_certain_failure(problem: &SettingProblem) -> bool {
    matches!(problem.effect, SettingEffect::Exits | SettingEffect::BlocksRequests)
        && problem.assumed.is_none()
}

fn planned_settings(plan: &Plan, entry: &MemberSpec) -> MemberSettings {
    let running_version = plan.base.members.iter().filter_map(|member| member.version).max();
    let version = plan.topology.cluster.version.or(running_version);
    MemberSettings { running_version, ..file_settings(entry, version) }
}

fn file_settings(entry: &MemberSpec, version: Option<Version>) -> MemberSettings {
    let mut values = variables(entry);
    values.retain(|_, value| value != secret_values::WITHHELD);
    let requested = values.keys().cloned().collect();

    values.insert(SettingName::ADVERTISE_CLIENT_URLS, entry.client_urls.to_string());
    values.extend(listeners_of(entry).map(|(key, urls)| (key, urls.to_string())));
    MemberSettings { values, requested, version, ..MemberSettings::default() }
}

fn file_problems(topology: &Topology, settings: &MemberSettings) -> Vec<SettingProblem> {
    let mut problems = settings.problems();
    // A local process has no settings besides the file's.
    if topology.driver.capabilities().runs_locally {
        for problem in &mut problems {
            problem.assumed = None;
        }
    }
    problems
}

fn wrong_types(settings: &MemberSettings) -> impl Iterator<Item = SettingProblem> {
    settings.requested.iter().filter_map(|key| {
        let mistake = SettingMistake::in_value(key, settings.values.get(key)?, settings.version)?;
        Some(SettingProblem { effect: SettingEffect::Exits, mistake, assumed: None })
    })
}

/// Whether the plan stops this running member to give it settings that may be new. Always false in a recovery.
fn stops_for_new_settings(plan: &Plan, entry: &MemberSpec) -> bool {
    !plan.is_recovery()
        && plan.steps_of(&entry.name).any(|step| {
            let live = step.member_id.and_then(|id| plan.member(id));
            step.op().applies_settings()
                && live.is_some_and(|live| live.health.may_run())
                && (plan.settings_base().is_none() || !plan.changed_settings(step).is_empty())
        })
}
