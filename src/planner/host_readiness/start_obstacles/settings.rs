//! Whether a member's settings can be read and written, and whether etcd starts with them.

use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintTask};
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::{
    HostConfigError, SettingMistake, SettingName, SettingSyntax, SettingValues,
};
use crate::model::evidence::hosts::{HostFacts, RejectedSettings, SettingChange};
use crate::model::evidence::secret_values;
use crate::model::topology::SettingsPolicy;
use crate::plan::start_settings::{CLUSTER_STATE, LISTENERS, SettingsSource};
use crate::planner::host_readiness::start_obstacles::container::EXEC_HELP;
use crate::planner::host_readiness::start_obstacles::setting_rules::{self, proven};
use crate::planner::host_readiness::start_obstacles::{StartContext, StartTrigger, program};

/// etcd's discovery settings. Together with `initial-cluster`, each makes etcd exit: "multiple discovery or bootstrap
/// flags are set".
const DISCOVERY: [&str; 4] =
    ["ETCD_DISCOVERY", "ETCD_DISCOVERY_SRV", "ETCD_DISCOVERY_TOKEN", "ETCD_DISCOVERY_ENDPOINTS"];

/// Reports stored settings that etcdplan cannot read.
///
/// This is a refusal for a planned start or a boot. With `settings: check`, or for an automatic restart after a crash,
/// etcdplan writes nothing, so it only warns, and lists the settings that the running process lacks.
pub(super) fn are_understood(start: &StartContext<'_>) -> Vec<Finding> {
    let Some(why) = &start.facts.not_understood else { return Vec::new() };
    let (host, member) = (start.host(), &start.job.member);
    if start.topology.host.settings == SettingsPolicy::Write
        && start.occasion != StartTrigger::AsItIs
    {
        return Code::UnsupportedConfigFormat
            .refusal(format!("`{host}`: cannot read the settings of {member}"))
            .detail(format!("`{}`: {}", why.file, why.why))
            .help("manage the member's settings yourself, and set `host: { settings: check }`")
            .help(EXEC_HELP)
            .into();
    }

    let running = start.facts.running();
    let lacking = start.values.iter().filter(|(key, value)| {
        !key.is_same(running.and_then(|values| values.get(*key)).map(String::as_str), Some(value))
    });
    Code::CheckSkipped
        .warning(format!("the settings of {member} on `{host}` were not checked"))
        .detail(format!("`{}`: {}", why.file, why.why))
        .details(lacking.map(|(key, value)| format!("it needs `{key}={value}`")))
        .into()
}

/// Whether the settings have a listen URL or an advertised client URL. By default, etcd listens only on localhost.
pub(crate) fn has_urls(values: &SettingValues) -> bool {
    LISTENERS
        .iter()
        .chain([&SettingName::ADVERTISE_CLIENT_URLS])
        .any(|key| values.contains_key(key))
}

/// Checks that the stored settings still have the member's URLs, because a unit starts even if an optional environment
/// file is missing. Planned starts are exempt: they write the settings again.
pub(super) fn are_not_lost(start: &StartContext<'_>) -> Vec<Finding> {
    let is_remote = |live: &LiveMember| {
        live.client_urls.iter().any(|url| !url.is_localhost() && !url.is_socket())
    };
    let stored = start.facts.stored.as_ref().filter(|stored| {
        start.occasion != StartTrigger::AsPlanned
            && !has_urls(&stored.values())
            && start.job.live.iter().any(is_remote)
    });
    let Some(file) =
        stored.map(|stored| &stored.place_of(&SettingName::ADVERTISE_CLIENT_URLS, None).file)
    else {
        return Vec::new();
    };

    start
        .refusal(format!("`{file}` is missing, or has lost the settings of {}", start.job.member))
        .detail("no setting has a URL, so etcd listens only on localhost")
        .help("restore that file, or copy a peer's and give it this member's name and addresses")
        .into()
}

/// Refuses a replacement on the same host if its etcd is set up to bootstrap a cluster instead of joining.
///
/// Behind a wrapper, only the running process shows that. `now` has the facts from before the first step.
pub(crate) fn would_not_join(start: &StartContext<'_>, now: &HostFacts) -> Option<Finding> {
    let is_successor =
        start.job.is_new() && !start.job.replaces_cluster() && start.facts.process.is_none();
    if !is_successor || now.stored.is_some() {
        return None;
    }
    let running = now.running()?;
    if running.get(&CLUSTER_STATE).is_some_and(|state| state == "existing") {
        return None;
    }

    let problem = format!(
        "{} could not join again, because its etcd is set up to start a new cluster",
        start.job.member
    );
    let help = "give it `ETCD_INITIAL_CLUSTER_STATE=existing` and the current \
        `ETCD_INITIAL_CLUSTER`, and restart it first";
    Some(start.refusal(problem).help(help))
}

/// Refuses settings with which etcd cannot start as a member: a faulty file, `force-new-cluster`, discovery or proxy
/// mode.
pub(super) fn allow_a_start(start: &StartContext<'_>) -> Vec<Finding> {
    // The running etcd has accepted its current configuration file, even if etcdplan finds fault with it.
    let places = || start.facts.stored.iter().flat_map(|stored| &stored.for_flags);
    let is_proven = |fault: &HostConfigError| {
        proven(start).is_some_and(|running| running.contains_key(&SettingName::CONFIG_FILE))
            && places()
                .any(|place| place.syntax == SettingSyntax::ConfigFile && place.file == fault.file)
    };
    let faults: Vec<_> = start.facts.faults.iter().filter(|fault| !is_proven(fault)).collect();
    let by_file = faults.chunk_by(|one, next| one.file == next.file).filter_map(|faults| {
        let file = &faults.first()?.file;
        let refusal = start.refusal(format!("etcd does not start with `{file}` as it is"));
        Some(refusal.details(faults.iter().map(|it| &it.why)).help(format!("correct `{file}`")))
    });
    let mut findings: Vec<_> =
        by_file.chain(forced(start.host(), &start.job.member, start.facts)).collect();

    let mut conflicting: Vec<&str> = Vec::new();
    if start.get("ETCD_INITIAL_CLUSTER").is_some() {
        conflicting.extend(DISCOVERY.into_iter().filter(|name| start.get(name).is_some()));
    }
    if start.get("ETCD_PROXY").is_some_and(|mode| mode != "off") {
        conflicting.push("ETCD_PROXY");
    }
    for name in conflicting {
        let stored = start.facts.stored.as_ref().and_then(|stored| stored.settings.get(name));
        let file = stored.map_or("its settings", |setting| &setting.file);
        let problem = format!("{} cannot start as a member with `{name}`", start.job.member);
        findings.push(start.refusal(problem).help(format!("delete it from `{file}`")));
    }

    findings
}

/// Refuses invalid values among the stored settings that a start leaves unchanged.
///
/// `etcd --version` cannot find them, because it reads neither variables nor a configuration file. The planner checks
/// `host.env` separately.
pub(super) fn have_valid_values(start: &StartContext<'_>) -> Vec<Finding> {
    let HostFacts { stored, readiness, .. } = start.facts;
    let kept = stored.iter().flat_map(|stored| &stored.settings).filter(|(key, own)| {
        start.values.get(*key) == Some(&own.value)
            && proven(start).is_none_or(|running| running.get(*key) != Some(&own.value))
            && (own.place.syntax != SettingSyntax::ConfigFile || start.facts.faults.is_empty())
            // etcd checks this value only in a flag or a variable.
            && (own.place.syntax != SettingSyntax::ConfigFile || key.as_str() != "ETCD_V2_DEPRECATION")
            && ![secret_values::WITHHELD, secret_values::OTHER].contains(&&*own.value)
            && readiness.rejection.is_none()
    });

    let findings = kept.filter_map(|(key, own)| {
        let SettingMistake { problem, remedy } =
            SettingMistake::in_value(key, &own.value, readiness.version)?;
        // `doctor` may quote the refusal of a plan under the problem of another host.
        let remedy = match start.occasion {
            StartTrigger::AsPlanned => {
                Hint::new(format!("{remedy} (host `{}`)", start.host())).about([start.host()])
            }
            _ => remedy.into(),
        };
        Some(
            start
                .refusal(problem)
                .detail(format!("`{}` has `{key}={}`", own.file, own.value))
                .help(remedy.asks(HintTask::CorrectSetting)),
        )
    });
    findings.collect()
}

/// Reports that etcd rejected these same settings in a trial start, unless another check names the mistake more
/// exactly.
pub(super) fn pass_validation(start: &StartContext<'_>) -> Vec<Finding> {
    let Some(rejected) = &start.facts.readiness.rejected_settings else { return Vec::new() };
    let was_tried = |values| RejectedSettings::to_try(values).as_ref() == Some(&rejected.tried);
    let is_certain = was_tried(start.values)
        && !proven(start).is_some_and(was_tried)
        && !start.awaits_install
        && program::next_version(start) == start.facts.readiness.version;

    let others = [
        have_valid_values,
        setting_rules::refusals,
        program::accepts_flags,
        program::has_no_removed_settings,
    ];
    let is_named = others
        .iter()
        .flat_map(|check| check(start))
        .any(|found| found.severity > Severity::Warning);

    Vec::from_iter(
        (is_certain && !is_named).then(|| rejected.refusal(start.host(), &start.job.member)),
    )
}

/// Refuses a stored `force-new-cluster`: with it, etcd drops all other members and continues alone.
pub(crate) fn forced(host: &str, member: &str, facts: &HostFacts) -> Option<Finding> {
    let message = format!("`{host}`: force-new-cluster is set in `{}`", facts.forced_in.as_ref()?);
    let help = HintTask::DeleteForceNewCluster
        .say(format!("remove that setting: it would make {member} start as a separate cluster"))
        .about([member]);
    Some(Code::ForceNewClusterSet.refusal(message).help(help))
}

/// Refuses changes that cannot be written, because the file is not editable or the policy is `settings: check`.
pub(super) fn may_be_written(start: &StartContext<'_>) -> Vec<Finding> {
    if start.topology.host.settings == SettingsPolicy::Write {
        // A container without a file has a refusal of its own.
        let writes = !start.changes.is_empty()
            && start.changes.iter().all(|change| change.place.syntax != SettingSyntax::Engine);
        if !writes {
            return Vec::new();
        }
        let Some(HostConfigError { file, why }) = &start.facts.unwritable else {
            return Vec::new();
        };

        return Code::UnsupportedConfigFormat
            .refusal(format!(
                "`{}`: cannot write the settings of {}",
                start.host(),
                start.job.member
            ))
            .detail(format!("`{file}`: {why}"))
            .help("manage the member's settings yourself, and set `host: { settings: check }`")
            .into();
    }

    // A pod can start without the longer startup probe, so that change is not required.
    let needed = start.changes.iter().filter(|change| change.key != SettingName::STARTUP_FAILURES);
    let needed: Vec<_> = needed.cloned().collect();
    let files = SettingChange::by_file(&needed).into_iter().map(|(file, changes)| {
        start
            .refusal(format!("`{file}` lacks settings of {}", start.job.member))
            .details(changes.into_iter().flat_map(SettingChange::diff))
            .help("make these changes with the tool that owns the file")
    });
    files.collect()
}

/// A warning with the diff of one file, for a plan that does not show the diff itself.
pub(crate) fn changes_warning(host: &str, file: &str, changes: &[&SettingChange]) -> Finding {
    Code::SettingsWillChange
        .warning(format!("the settings of etcd on `{host}` change in `{file}`"))
        .details(changes.iter().flat_map(|change| change.diff()))
}

/// Warns where a new member keeps a value of its host that differs from its peer's. Paths and listeners are not
/// compared, because they often differ between hosts.
pub(crate) fn unlike_its_peer(
    start: &StartContext<'_>,
    model: &SettingsSource<'_>,
) -> Option<Finding> {
    let asked = start.job.entry.as_ref().map(|entry| &entry.host.env)?;
    let peers = model.rewritten(start.facts);
    let compared = peers.iter().filter(|(key, value)| {
        !value.starts_with('/')
            && !LISTENERS.contains(key)
            && **key != SettingName::STARTUP_FAILURES
            && !asked.contains_key(key.as_str())
            && start.changes.iter().all(|change| change.key != **key)
    });

    let lines = compared.filter_map(|(key, peers)| {
        let own = start.values.get(key).filter(|own| !key.is_same(Some(own), Some(peers)))?;
        Some(format!("{key}: this member has `{own}`, and {} has `{peers}`", model.member))
    });
    let lines: Vec<_> = lines.collect();

    let message = format!("{} keeps settings that differ from its peer's", start.job.member);
    let help = "to give all members one value, write it into `host.env`";
    (!lines.is_empty())
        .then(|| Code::NewMemberSettingsDiffer.warning(message).details(lines).help(help))
}
