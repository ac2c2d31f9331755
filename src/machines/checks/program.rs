//! Whether the program that will start is there, has the right version, and takes its flags.

use crate::action::HostTask;
use crate::finding::{Finding, Severity};
use crate::hosts::image_version;
use crate::machines::checks::Start;
use crate::machines::wanted::{is_flag, is_same_image};
use crate::settings::Key;
use crate::version::Version;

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
    let stored = start.facts.stored.as_ref();
    let syntax = unknown.and_then(|key| {
        let written = start.changes.iter().find(|change| change.key == key).map(|it| &it.place);
        Some(&written.or_else(|| Some(stored?.place_of(&key, None)))?.syntax)
    });
    if syntax.is_some_and(|syntax| !is_flag(syntax)) {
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

/// An upgrade only restarts etcd, so the version must be installed. A new member must not be older than its
/// peers: etcd refuses a minor version below the cluster's, and an older patch brings back fixed bugs.
pub(super) fn version_fits(start: &Start<'_>) -> Vec<Finding> {
    let planned = planned_version(start);
    let newest = || start.peers.iter().filter_map(|peer| peer.version).max();
    let needed = planned.or_else(|| newest().filter(|_| start.job.is_new()));
    let (Some(installed), Some(needed)) = (installed_version(start), needed) else {
        return Vec::new();
    };
    if installed < needed {
        let problem = format!("its etcd is {installed}, and {needed} is needed");
        return start.refusal(problem).help(format!("install etcd {needed} there")).into();
    }
    if planned.is_some_and(|planned| installed != planned) {
        let problem =
            format!("a restart would upgrade {} from {needed} to {installed}", start.job.member);
        return start
            .refusal(problem)
            .help(format!("to plan that upgrade: `cluster.version: \"{installed}\"`"))
            .help(format!("install etcd {needed} there"))
            .into();
    }
    Vec::new()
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
    let versions = installed_version(start).zip(start.facts.readiness.version);
    if versions.is_some_and(|(next, tried)| tried.is_minor_before(next)) {
        gaps.push("whether the new image takes all flags: only the program that runs was asked");
    }
    gaps.into_iter().map(str::to_owned).collect()
}

fn planned_version(start: &Start<'_>) -> Option<Version> {
    if let HostTask::Restart { version, .. } = &start.job.task { *version } else { None }
}

fn installed_version(start: &Start<'_>) -> Option<Version> {
    match start.changes.iter().find(|change| change.key == Key::IMAGE) {
        Some(change) => image_version(change.to.as_ref()?),
        None => start.facts.readiness.version,
    }
}
