//! Whether the etcd binary or image that will start exists, has the right version, and accepts its flags.

use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::base::version::Version;
use crate::model::cluster::member::Health;
use crate::model::cluster::op::Op;
use crate::model::etcd_config::{SettingName, SettingUse, UnsupportedSetting};
use crate::model::evidence::given_settings::settings_of;
use crate::model::evidence::hosts::{HostReadiness, SupervisingUnit, Supervisor, image_version};
use crate::plan::job::JobKind;
use crate::plan::start_settings::{is_flag, is_same_image};
use crate::plan::step_safety::known_bugs_of_target;
use crate::planner::host_readiness::start_obstacles::installed_version::differs_from_pin;
use crate::planner::host_readiness::start_obstacles::{StartContext, StartTrigger, as_warning};
use crate::planner::likely_mistakes::unasked_upgrade::check_installed;

pub(super) fn exists(start: &StartContext<'_>) -> Vec<Finding> {
    let Supervisor::Unit(SupervisingUnit {
        name,
        program: Some(program),
        lacks_program: true,
        is_masked: false,
        ..
    }) = &start.facts.supervisor
    else {
        return Vec::new();
    };
    if start.awaits_install {
        return Vec::new();
    }
    let problem = format!("`{name}` starts `{program}`, which is missing");
    start.refusal(problem).help("install etcd at that path").into()
}

/// Checks that the image is already on the host. The kubelet or a unit stops the old etcd before it finds out that it
/// cannot pull the new image.
pub(super) fn image_is_present(start: &StartContext<'_>) -> Vec<Finding> {
    if start.awaits_install {
        return Vec::new();
    }
    let Some(image) = start.values.get(&SettingName::IMAGE) else { return Vec::new() };

    let is_replaced = start
        .changes
        .iter()
        .any(|change| change.key == SettingName::IMAGE && change.from.is_some());
    let is_upgrade = !start.job.is_new() && is_replaced;
    let tool = start
        .facts
        .supervisor
        .container()
        .map_or_else(|| "crictl".to_owned(), |container| container.engine.to_string());

    match &start.facts.readiness.images {
        Some(images) if images.iter().any(|listed| is_same_image(listed, image)) => Vec::new(),
        Some(_) => start
            .refusal(format!("the image `{image}` is missing"))
            .details(
                (is_upgrade && start.lacks_install_hook)
                    .then_some("an `install` hook in the file lets `apply` pull it"),
            )
            .help(format!("pull it there first: `sudo {tool} pull {image}`"))
            .into(),
        None if is_upgrade => start
            .refusal(format!("cannot tell whether the image `{image}` is there"))
            .detail("neither `ctr` nor `crictl` lists the images")
            .help("install `crictl` there")
            .into(),
        None => Vec::new(),
    }
}

/// Reports a setting that the installed etcd rejects. An unknown flag is a refusal, because etcd exits. An unknown
/// variable or configuration key is a warning, because etcd ignores it.
pub(super) fn accepts_flags(start: &StartContext<'_>) -> Vec<Finding> {
    if start.awaits_install {
        return Vec::new();
    }
    let Some(rejection) = &start.facts.readiness.rejection else { return Vec::new() };

    let refusal =
        start.refusal(format!("etcd rejects a setting of {}", start.job.member)).detail(rejection);
    let named = rejection
        .split([' ', ':'])
        .find_map(|word| word.strip_prefix('-'))
        .map(SettingName::from_flag);
    if start.occasion != StartTrigger::AsPlanned
        && named.as_ref().is_some_and(|key| is_only_in_file(start, key))
    {
        return Vec::new();
    }

    let file = start.facts.stored.as_ref().and_then(|stored| {
        let own = named.and_then(|key| stored.settings.get(&key)).map(|setting| &setting.file);
        own.or(stored.for_flags.first().map(|place| &place.file))
    });
    let refusal = match file {
        Some(file) if start.occasion != StartTrigger::AsPlanned => {
            refusal.help(format!("correct `{file}`"))
        }
        _ => refusal.help("correct it in `host.env`; an empty value there removes a setting"),
    };

    let unknown =
        rejection.strip_prefix("flag provided but not defined: -").map(SettingName::from_flag);
    // Two cases are not reported here. The etcd of a pod's old image cannot judge the flags of the new image,
    // and a removed flag has a finding of its own.
    let is_exempt = |key: &SettingName| is_other_image(start) || removed(start, key).is_some();
    if unknown.as_ref().is_some_and(is_exempt) {
        return Vec::new();
    }
    if unknown.and_then(|key| is_passed_as_flag(start, &key)) == Some(false) {
        let message =
            format!("`{}`: etcd will ignore a setting of {}", start.host(), start.job.member);
        return Finding {
            message: message.into(),
            ..as_warning(Code::SettingUnknownToEtcd, refusal)
        }
        .into();
    }

    refusal.into()
}

/// Whether the file gives a setting a value that the host lacks. The probe has tried the file's value, which a start
/// without etcdplan does not get.
fn is_only_in_file(start: &StartContext<'_>, key: &SettingName) -> bool {
    let wanted = start.topology.member(&start.job.member).map_or_default(settings_of);
    wanted.get(key).is_some_and(|value| start.values.get(key) != Some(value))
}

/// Finds all settings that the next version has removed, wherever they are stored.
pub(super) fn has_no_removed_settings(start: &StartContext<'_>) -> Vec<Finding> {
    let owner = format!("`{}`: {}", start.host(), start.job.member);
    let runs = start.job.live.as_ref().and_then(|live| live.version);
    let Some(version) = next_version(start) else { return Vec::new() };
    let findings = start.values.iter().filter_map(|(key, value)| {
        let removed = UnsupportedSetting::find(key, value, version)?;
        let env = start.topology.member(&start.job.member).map(|entry| &entry.host.env);
        env.into_iter().fold(removed, UnsupportedSetting::given).finding(
            &owner,
            use_of(start, key)?,
            runs,
        )
    });
    findings.collect()
}

/// How a start uses a setting. Returns `None` if the stored settings were not read.
fn use_of(start: &StartContext<'_>, key: &SettingName) -> Option<SettingUse> {
    if is_passed_as_flag(start, key)? {
        return Some(SettingUse::Flag);
    }

    let wanted = start.topology.member(&start.job.member).map_or_default(settings_of);
    let is_in_file = wanted.get(key).is_some_and(|value| !value.is_empty());
    // The start of a member that is down must not wait for an edit of the file.
    let is_required = is_in_file
        && start.occasion == StartTrigger::AsPlanned
        && start.job.targets_serving_member();
    Some(if is_required { SettingUse::Required } else { SettingUse::Optional })
}

/// Checks that `etcd --version` works. A process outlives its binary, so a member that serves may be unable to restart.
pub(super) fn runs(start: &StartContext<'_>) -> Vec<Finding> {
    let HostReadiness { version, rejection, tried_image, images, .. } = &start.facts.readiness;
    let is_present =
        |image: &&String| images.iter().flatten().any(|listed| is_same_image(listed, image));
    if let Some(image) = tried_image.as_ref().filter(is_present)
        && version.is_none()
        && start.facts.stored.is_some()
    {
        return start.refusal(format!("`etcd --version` fails in the image `{image}`")).into();
    }

    let Some(SupervisingUnit { program: Some(program), .. }) = start.facts.supervisor.plain_unit()
    else {
        return Vec::new();
    };
    if version.is_some()
        || start.awaits_install
        || rejection.is_some()
        || start.facts.stored.is_none()
        || (start.occasion == StartTrigger::AsPlanned && !start.job.op().restarts())
    {
        return Vec::new();
    }

    start.refusal(format!("`{program} --version` fails")).help("install etcd at that path").into()
}

/// Checks that the installed etcd version is right for this start.
///
/// An upgrade only restarts etcd, so the version must be installed. A new member must not be older than its peers: etcd
/// refuses a minor version below the cluster's, and an older patch brings back fixed bugs.
pub(super) fn version_fits(start: &StartContext<'_>) -> Vec<Finding> {
    if start.awaits_install {
        return Vec::new();
    }
    let Some(installed) = installed_version(start) else { return Vec::new() };

    let member = &start.job.member;
    let planned = planned_version(start);
    let runs = start.members.iter().filter_map(|member| member.version).min();

    // `cluster.version` must not prolong an outage.
    let ends_outage = planned.is_none()
        && !start.job.is_new()
        && start.job.kind == JobKind::Change
        && start.members.iter().all(|member| member.health != Health::Healthy);
    if ends_outage
        && let Some(pinned) = start.topology.cluster.version
        && runs.unwrap_or(pinned).is_beside(installed)
    {
        return Vec::from_iter(differs_from_pin(start.host(), installed, pinned));
    }

    // The file asks for a downgrade, which only a plan can do. Until then, its version cannot open the data.
    if start.occasion != StartTrigger::AsPlanned
        && let Some((pinned, runs)) = start.topology.cluster.version.zip(runs)
        && pinned.is_minor_before(runs)
        && installed == runs
    {
        return Vec::new();
    }

    // A start that is no upgrade runs whatever is installed. That version must not skip a minor version, nor be a later
    // minor version than `cluster.version`.
    let needed_instead = |installed: Version| {
        let pinned = start.topology.cluster.version.filter(|it| it.is_minor_before(installed));
        pinned.or(runs.filter(|version| !version.is_beside(installed)))
    };
    let of_peers = start.peers.iter().filter_map(|peer| peer.version);
    let limit = start.job.version_limit;
    let is_allowed = |version: &Version| {
        needed_instead(*version).is_none() && limit.is_none_or(|it| !it.is_minor_before(*version))
    };
    let newest = of_peers.filter(is_allowed).max();
    let needed = if start.job.is_new() { planned.or(newest) } else { planned };
    if let Some(needed) = needed.filter(|needed| installed < *needed) {
        let problem = format!("etcd {installed} is installed, but {needed} is needed");
        return needs_install(start, &problem, needed).into();
    }

    if let Some(planned) = planned.filter(|planned| installed != *planned) {
        let problem = format!("{member} must run etcd {planned}, but {installed} is installed");
        let mut refusal = needs_install(start, &problem, planned);
        if runs.is_none_or(|runs| runs.is_beside(installed))
            && start.topology.cluster.version != Some(installed)
        {
            refusal =
                refusal.help(format!("to plan that upgrade: `cluster.version: \"{installed}\"`"));
        }
        return refusal.into();
    }

    let Some(needed) = needed_instead(installed) else {
        let upgrade = limit.and_then(|it| check_installed(start.host(), member, installed, it));
        return Vec::from_iter(upgrade.or_else(|| unplanned_bugs(start, installed)));
    };
    let problem = format!("{member} must run etcd {needed}, but {installed} is installed");
    needs_install(start, &problem, needed).into()
}

/// Warns of known bugs in an installed version that no member runs yet. Without `cluster.version`, only the host shows
/// that a start introduces a different version.
fn unplanned_bugs(start: &StartContext<'_>, installed: Version) -> Option<Finding> {
    let is_new = start.members.iter().all(|member| member.version != Some(installed));
    if !is_new || start.topology.cluster.version.is_some() {
        return None;
    }
    known_bugs_of_target(installed)
}

fn needs_install(start: &StartContext<'_>, problem: &str, version: Version) -> Finding {
    let refusal = start.refusal(problem).help(
        HintTask::Install(version.minor)
            .say(format!("install etcd {version} on `{}`", start.host()))
            .about([start.host()]),
    );
    if start.job.is_new() || start.values.contains_key(&SettingName::IMAGE) {
        return refusal;
    }
    refusal
        .details(
            start.lacks_install_hook.then_some(
                "`install.from` or an `install` hook in the file lets `apply` install it, one host at a time",
            ),
        )
        .detail(
            "dpkg and apt restart etcd at once, without any check: see `etcdplan explain E0512`",
        )
}

/// Lists the checks of the binary or image that could not be made, each with the reason.
pub(super) fn gaps(start: &StartContext<'_>) -> Vec<String> {
    let mut gaps = Vec::new();
    let no_peer_shows =
        !start.peers.is_empty() && start.peers.iter().all(|peer| peer.version.is_none());
    if installed_version(start).is_none()
        && (start.job.is_new() || planned_version(start).is_some())
    {
        gaps.push(
            "the version of etcd: its unit does not run `etcd` directly, or `--version` failed",
        );
    } else if start.job.is_new() && no_peer_shows {
        gaps.push(
            "the version of etcd: no existing member's host shows which version is installed",
        );
    }

    if start.values.contains_key(&SettingName::IMAGE) && start.facts.readiness.images.is_none() {
        gaps.push("the image: neither `ctr` nor `crictl` lists the images");
    }
    // An engine runs the new image just before the old container stops.
    if is_other_image(start) && start.facts.supervisor.container().is_none() {
        gaps.push(
            "whether the new image accepts all flags: etcdplan checked only for flags that are known to be removed",
        );
    }

    gaps.into_iter().map(str::to_owned).collect()
}

/// Whether the etcd binary that was probed has a different minor version than the one that will start.
fn is_other_image(start: &StartContext<'_>) -> bool {
    let versions = installed_version(start).zip(start.facts.readiness.version);
    versions.is_some_and(|(next, tried)| next.minor != tried.minor)
}

fn removed(start: &StartContext<'_>, key: &SettingName) -> Option<UnsupportedSetting> {
    UnsupportedSetting::find(key, start.values.get(key)?, next_version(start)?)
}

/// Whether a setting reaches etcd as a command-line flag. Returns `None` if that is unknown because the stored settings
/// were not read.
fn is_passed_as_flag(start: &StartContext<'_>, key: &SettingName) -> Option<bool> {
    let written =
        start.changes.iter().find(|change| change.key == *key).map(|change| &change.place);
    let place = written.or_else(|| Some(start.facts.stored.as_ref()?.place_of(key, None)))?;
    Some(is_flag(&place.syntax))
}

pub(super) fn next_version(start: &StartContext<'_>) -> Option<Version> {
    planned_version(start).or(installed_version(start))
}

fn planned_version(start: &StartContext<'_>) -> Option<Version> {
    if let Op::Restart { version, .. } = start.job.op() { *version } else { None }
}

pub(super) fn installed_version(start: &StartContext<'_>) -> Option<Version> {
    match start.changes.iter().find(|change| change.key == SettingName::IMAGE) {
        Some(change) if change.to != start.facts.readiness.tried_image => {
            image_version(change.to.as_ref()?)
        }
        _ => start.facts.readiness.version,
    }
}
