//! The results of a host check, which show whether etcd could start there.

use std::collections::BTreeMap;

use crate::finding::Finding;
use crate::machines::certificate::Certificate;
use crate::machines::force_new_cluster;
use crate::machines::supervisor::Installation;
use crate::version::Version;

/// The results of a read-only check of one host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// What keeps etcd from starting there, by the name of the check (`check.sh`).
    pub(super) problems: Vec<(String, Finding)>,
    /// The settings that etcd has there, without secrets.
    pub(super) settings: BTreeMap<String, String>,
    /// The settings that will be written.
    pub(super) new_settings: BTreeMap<String, String>,
    /// The version of the etcd binary that the unit starts.
    pub(super) version: Option<Version>,
    /// The size of the data directory, in KiB.
    pub(super) disk_used: u64,
    /// The free disk space, in KiB.
    pub(super) disk_free: u64,
    /// The host's clock, in seconds since 1970.
    pub(super) time: i64,
    /// The result of connecting to each `host:port`: `connected`, `refused`, `timed out`, or another error.
    pub(super) reach: BTreeMap<String, String>,
    /// The certificates in the files that etcd reads.
    pub(super) certificates: Vec<Certificate>,
    /// The unit and the directories of a member that has data there.
    pub(super) installation: Installation,
}

impl Facts {
    /// Parses the output of `check.sh`. `None`: the output is incomplete.
    pub fn parse(host: &str, output: &str) -> Option<Self> {
        let mut facts = Self::default();
        let lines = output.strip_suffix("end\n")?.lines();
        for (name, value) in lines.map(|line| line.split_once(' ').unwrap_or((line, ""))) {
            let (first, rest) = value.split_once(' ').unwrap_or((value, ""));
            let setting = || value.split_once('=').map(|(name, value)| (name.into(), value.into()));
            match name {
                "problem" => {
                    let code = if first == force_new_cluster::CHECK { "E0515" } else { "E0512" };
                    let problem = Finding::refusal(code, format!("`{host}`: {rest}"));
                    facts.problems.push((first.to_owned(), problem));
                }
                "help" => {
                    let problem = facts.problems.last_mut()?;
                    problem.1.help.push(value.into());
                }
                "setting" => facts.settings.extend(setting()),
                "new" => facts.new_settings.extend(setting()),
                "version" => facts.version = value.parse().ok(),
                "unit" => facts.installation.unit = value.into(),
                "directory" => facts.installation.data_dir = value.into(),
                "wal" => facts.installation.wal_dir = value.into(),
                "used" => facts.disk_used = value.parse().ok()?,
                "free" => facts.disk_free = value.parse().ok()?,
                "time" => facts.time = value.parse().ok()?,
                "reach" => drop(facts.reach.insert(first.to_owned(), rest.to_owned())),
                "certificate" => facts.certificates.extend(Certificate::parse(first, rest)),
                _ => {}
            }
        }
        Some(facts)
    }
}
