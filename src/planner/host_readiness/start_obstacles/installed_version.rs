//! Compares the etcd that is installed on a host with its member's data, and with `cluster.version`.

use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::base::version::Version;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::{HostFacts, image_version};
use crate::model::topology::Topology;
use crate::planner::likely_mistakes::upgrade::cannot_open;

/// Checks the version with which a running member would start next. The result is a refusal if that start would fail.
pub(crate) fn check_next_version(
    host: &str,
    facts: &HostFacts,
    member: &LiveMember,
    cluster: &Observation,
    topology: &Topology,
) -> Option<Finding> {
    let installed = match facts.stored.as_ref()?.get(&SettingName::IMAGE) {
        Some(image) => image_version(image)?,
        None => facts.readiness.version?,
    };
    let running = member.version?;

    // `program::version_fits` reports these.
    let pinned = topology.cluster.version;
    if pinned.is_some_and(|it| it.is_minor_before(installed)) || !running.is_beside(installed) {
        return None;
    }

    if let Some(refusal) = cluster.version.and_then(|data| cannot_open(host, installed, data)) {
        let help = Hint::install_there(running);
        let refusal = Finding { help: vec![help], ..refusal };
        return Some(
            refusal.detail(format!("its member still runs {running}, but cannot restart")),
        );
    }
    differs_from_pin(host, installed, pinned?)
}

/// Warns if the installed etcd is not the one in the file.
pub(super) fn differs_from_pin(host: &str, installed: Version, pinned: Version) -> Option<Finding> {
    if installed == pinned {
        return None;
    }

    let message =
        format!("`{host}`: etcd {installed} is installed, but `cluster.version` is {pinned}");
    let upgrade =
        "once all members run it, the cluster is upgraded, without the checks for an upgrade";
    Code::InstalledVersionDiffers
        .warning(message)
        .detail("the member's next start runs the installed version")
        .details(pinned.is_minor_before(installed).then_some(upgrade))
        .help(Hint::install_there(pinned))
        .into()
}
