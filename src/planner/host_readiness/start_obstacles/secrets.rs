//! Whether the secrets that a start writes can be kept from the host's other users.

use crate::base::finding::{Code, Finding};
use crate::model::evidence::hosts::{SecretExposure, SettingChange, Supervisor};
use crate::model::topology::SettingsPolicy;
use crate::planner::host_readiness::start_obstacles::StartContext;

/// Refuses to write a secret of the topology file where other users could read it. A revert is exempt, because it only
/// puts the host's own value back.
pub(super) fn stay_private(start: &StartContext<'_>) -> Vec<Finding> {
    if start.topology.host.settings != SettingsPolicy::Write {
        return Vec::new();
    }

    let written = start.changes.iter().filter(|change| {
        change.writes_secret() && !start.job.managed.dropped.contains(&change.key)
    });
    written.filter_map(|it| Some(refusal(start, it, start.facts.exposure(it)?))).collect()
}

fn refusal(start: &StartContext<'_>, change: &SettingChange, exposure: SecretExposure) -> Finding {
    let (host, key, file) = (start.host(), &change.key, &change.place.file);
    let why = match exposure {
        SecretExposure::Unit => "`systemctl show` prints a unit's settings to every user",
        SecretExposure::CommandLine => "`ps` prints a command line to every user",
        SecretExposure::UnknownReader => "etcd could not read that file if it were private",
    };
    let refusal = Code::SecretWouldBeReadable
        .refusal(format!("`{host}`: other users could read the secret `{key}`"))
        .detail(format!("it would be written to `{file}`, and {why}"));
    let by_yourself = format!("delete `{key}` from `host.env`, and set it on the host yourself");
    if exposure == SecretExposure::UnknownReader {
        return refusal.help(by_yourself);
    }

    let private_place = match &start.facts.supervisor {
        Supervisor::Unit(unit) if unit.container.is_some() && !unit.is_quadlet => {
            "create an empty file, and pass it to the container with `--env-file`".to_owned()
        }
        Supervisor::Unit(unit) => {
            format!("create an empty file, and name it in `EnvironmentFile=` of `{}`", unit.name)
        }
        _ => format!("add `{key}` with an empty value to the container's environment"),
    };
    let removal = if change.from.is_some() { ", and remove the current value" } else { "" };
    refusal.help(format!("{private_place}{removal}")).help(format!("or {by_yourself}"))
}
