//! Asks a host what SELinux would deny to etcd's unit.

use crate::live::drivers::ssh::probe::session::{ProbeAnswer, question};
use crate::model::etcd_config::SettingValues;
use crate::model::evidence::hosts::{FileAccess, HostFacts, Selinux, SelinuxDenial};
use crate::plan::start_settings::files;

/// Builds the probe command that asks what SELinux would deny at a start. Only for a plain unit: a container's runtime
/// chooses the domain, and may relabel the volumes.
pub(super) fn of_start(facts: &HostFacts, values: &SettingValues) -> Option<String> {
    let HostFacts { supervisor, data, .. } = facts;
    let unit = supervisor.plain_unit()?;

    // The program of a unit that is not understood may be a script, whose domain is not that of etcd.
    let program = match &unit.program {
        Some(program) if facts.stored.is_some() => program.clone(),
        _ => String::new(),
    };
    let wal_dir = data.wal_dir.clone().unwrap_or_default();
    let mut arguments = vec![unit.name.clone(), program, data.path.clone(), wal_dir];
    for (key, path) in files(values, supervisor) {
        // etcd reads only systemd's copy of a credential.
        let credential = values.get(key).and_then(|path| supervisor.credential(path));
        if credential.is_none() && !arguments.contains(&path) {
            arguments.push(path);
        }
    }

    Some(question("denials", arguments))
}

pub(super) fn parse(answer: &ProbeAnswer) -> Selinux {
    Selinux {
        denials: answer.parse("denied", denial),
        is_incomplete: answer.get("unknown").is_some(),
    }
}

fn denial(record: &ProbeAnswer) -> Option<SelinuxDenial> {
    // A context is `user:role:type:level`.
    let type_of = |name| record.get(name)?.split(':').nth(2);
    let differs = type_of("expected").is_some() && type_of("expected") != type_of("actual");
    Some(SelinuxDenial {
        access: match record.get("denied")? {
            "run" => FileAccess::Run,
            "read" => FileAccess::Read,
            _ => FileAccess::Write,
        },
        path: record.get("path")?.to_owned(),
        label: type_of("label")?.to_owned(),
        domain: type_of("domain")?.to_owned(),
        mislabelled: if differs { record.get("nearest").map(str::to_owned) } else { None },
    })
}
