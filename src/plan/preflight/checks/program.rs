//! Whether the program that will start is there, has the right version, and takes its flags.

use crate::base::finding::{Finding, Severity};
use crate::base::version::Version;
use crate::cluster::op::Op;
use crate::config::{Key, Removed};
use crate::evidence::hosts::image_version;
use crate::plan::host_settings::{is_flag, is_same_image};
use crate::plan::preflight::checks::Start;

/// The kubelet stops the old etcd before it finds out that it cannot get the new image.
pub(super) fn image_is_there(start: &Start<'_>) -> Vec<Finding> {
    let Some(image) = start.values.get(&Key::IMAGE) else { return Vec::new() };
    let is_replaced = start.changes.iter().any(|it| it.key == Key::IMAGE && it.from.is_some());
    let is_upgrade = !start.job.is_new() && is_replaced;
    match &start.facts.readiness.images {
        Some(images) if images.iter().any(|listed| is_same_image(listed, image)) => Vec::new(),
        Some(_) => start
            .refusal(format!("the image `{image}` is not there"))
            .help(format!("pull it there first: `crictl pull {image}`"))
            .into(),
        None if is_upgrade => start
            .refusal(format!("cannot tell whether the image `{image}` is there"))
            .detail("neither `ctr` nor `crictl` lists the images")
            .help("install `crictl` there")
            .into(),
        None => Vec::new(),
    }
}

/// A flag that etcd does not know is fatal. A variable or a key that it does not know is ignored.
pub(super) fn takes_its_flags(start: &Start<'_>) -> Vec<Finding> {
    let Some(words) = &start.facts.readiness.rejection else { return Vec::new() };
    let refusal = start
        .refusal(format!("etcd rejects a setting of {}", start.job.member))
        .detail(words)
        .help("correct it in `host.env`; an empty value there removes a setting");
    let unknown = words.strip_prefix("flag provided but not defined: -").map(Key::from_flag);
    // The program of a pod's old image knows nothing about the flags of the new one.
    let is_told = |key: &Key| is_other_image(start) || removed(start, key).is_some();
    if unknown.as_ref().is_some_and(is_told) {
        return Vec::new();
    }
    if unknown.and_then(|key| is_passed_as_flag(start, &key)) == Some(false) {
        let message =
            format!("`{}`: etcd will ignore a setting of {}", start.host(), start.job.member);
        return Finding {
            severity: Severity::Warning,
            code: "W0518".into(),
            message: message.into(),
            ..refusal
        }
        .into();
    }
    refusal.into()
}

/// Finds all settings that the version to come has removed, wherever they are stored.
pub(super) fn has_its_settings(start: &Start<'_>) -> Vec<Finding> {
    let owner = format!("`{}`: {}", start.host(), start.job.member);
    let runs = start.job.live.as_ref().and_then(|live| live.version);
    let findings = start.values.keys().filter_map(|key| {
        removed(start, key)?.finding(&owner, is_passed_as_flag(start, key)?, runs)
    });
    findings.collect()
}

/// An upgrade only restarts etcd, so the version must be installed. A new member must not be older than its
/// peers: etcd refuses a minor version below the cluster's, and an older patch brings back fixed bugs.
pub(super) fn version_fits(start: &Start<'_>) -> Vec<Finding> {
    let Some(installed) = installed_version(start) else { return Vec::new() };
    let (planned, member) = (planned_version(start), &start.job.member);
    let newest = || start.peers.iter().filter_map(|peer| peer.version).max();
    let needed = planned.or_else(|| newest().filter(|_| start.job.is_new()));
    if let Some(needed) = needed.filter(|needed| installed < *needed) {
        let problem = format!("its etcd is {installed}, and {needed} is needed");
        return install(start, &problem, needed).into();
    }
    let runs = start.members.iter().filter_map(|member| member.version).min();
    if let Some(planned) = planned.filter(|planned| installed != *planned) {
        let problem = format!("{member} is to run etcd {planned}, and {installed} is installed");
        let mut refusal = install(start, &problem, planned);
        if runs.is_none_or(|runs| runs.is_beside(installed)) {
            refusal =
                refusal.help(format!("to plan that upgrade: `cluster.version: \"{installed}\"`"));
        }
        return refusal.into();
    }
    // Any other start takes what is installed, which must not skip a minor version or pass the file's.
    let pinned = start.topology.cluster.version.filter(|it| it.is_minor_before(installed));
    let Some(needed) = pinned.or(runs.filter(|it| !it.is_beside(installed))) else {
        return unplanned_upgrade(start, installed).into_iter().collect();
    };
    let problem = format!("{member} is to run etcd {needed}, and {installed} is installed");
    install(start, &problem, needed).into()
}

/// Only a plan that knows of an upgrade checks and prepares it.
fn unplanned_upgrade(start: &Start<'_>, installed: Version) -> Option<Finding> {
    let runs = start.members.iter().filter_map(|member| member.version).max()?;
    let is_unplanned = start.topology.cluster.version.is_none() && runs.is_minor_before(installed);
    let message = format!(
        "{} will start with etcd {installed}, while the others run {runs}",
        start.job.member
    );
    (is_unplanned && start.job.is_new()).then(|| {
        Finding::warning("W0527", message)
            .detail("nothing that an upgrade needs was checked")
            .help(format!("install etcd {runs} there"))
            .help(format!("to plan that upgrade: `cluster.version: \"{installed}\"`"))
    })
}

fn install(start: &Start<'_>, problem: &str, version: Version) -> Finding {
    let refusal = start.refusal(problem).help(format!("install etcd {version} there"));
    if start.job.is_new() || start.values.contains_key(&Key::IMAGE) {
        return refusal;
    }
    refusal
        .help("dpkg and apt restart etcd at once, without any check: see `etcdplan explain E0512`")
}

pub(super) fn gaps(start: &Start<'_>) -> Vec<String> {
    let mut gaps = Vec::new();
    let no_peer_shows =
        !start.peers.is_empty() && start.peers.iter().all(|it| it.version.is_none());
    if installed_version(start).is_none()
        && (start.job.is_new() || planned_version(start).is_some())
    {
        gaps.push(
            "the version of etcd: its unit does not run `etcd` directly, or `--version` failed",
        );
    } else if start.job.is_new() && no_peer_shows {
        gaps.push("the version of etcd: no member's machine shows which one is installed");
    }
    if start.values.contains_key(&Key::IMAGE) && start.facts.readiness.images.is_none() {
        gaps.push("the image: neither `ctr` nor `crictl` lists the images");
    }
    if is_other_image(start) {
        gaps.push(
            "whether the new image takes all flags: only those known to be removed were looked for",
        );
    }
    gaps.into_iter().map(str::to_owned).collect()
}

/// Whether the program that was asked has another minor version than the one that will start.
fn is_other_image(start: &Start<'_>) -> bool {
    let versions = installed_version(start).zip(start.facts.readiness.version);
    versions.is_some_and(|(next, tried)| next.minor != tried.minor)
}

fn removed(start: &Start<'_>, key: &Key) -> Option<Removed> {
    Removed::find(key, start.values.get(key)?, planned_version(start).or(installed_version(start))?)
}

/// `None`: the stored settings were not read.
fn is_passed_as_flag(start: &Start<'_>, key: &Key) -> Option<bool> {
    let written = start.changes.iter().find(|change| change.key == *key).map(|it| &it.place);
    let place = written.or_else(|| Some(start.facts.stored.as_ref()?.place_of(key, None)))?;
    Some(is_flag(&place.syntax))
}

fn planned_version(start: &Start<'_>) -> Option<Version> {
    if let Op::Restart { version, .. } = start.job.op() { version } else { None }
}

fn installed_version(start: &Start<'_>) -> Option<Version> {
    match start.changes.iter().find(|change| change.key == Key::IMAGE) {
        Some(change) => image_version(change.to.as_ref()?),
        None => start.facts.readiness.version,
    }
}
