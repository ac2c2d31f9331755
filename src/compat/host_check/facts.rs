//! Parses the line-based output of a host check, for [`judge`](super::judge).

use std::collections::BTreeMap;

use crate::base::finding::{Code, Finding};
use crate::evidence::hosts::{Certificate, FileState, HostReadiness, PeerReachability};

/// The results of a read-only check of one host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// The problems that prevent etcd from starting on the host.
    pub(crate) problems: Vec<FailedHostCheck>,
    /// etcd's current settings on the host, without secrets.
    pub(crate) settings: BTreeMap<String, String>,
    /// The settings that will be written.
    pub(crate) new_settings: BTreeMap<String, String>,
    pub(crate) readiness: HostReadiness,
}

/// A check that failed on the host, with its refusal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FailedHostCheck {
    pub check: HostCheckKind,
    pub finding: Finding,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostCheckKind {
    /// Checks that the data directory and the ports are free. An earlier step may free them.
    Room,
    /// Checks that missing settings may be written.
    Settings,
    Other,
}

impl Facts {
    /// Parses the output of a host check: `name value` lines, followed by `end`. Returns `None` if it is incomplete or
    /// malformed.
    pub fn parse(host: &str, output: &str) -> Option<Self> {
        let mut facts = Self::default();
        let lines = output.strip_suffix("end\n")?.lines();
        for (name, value) in lines.map(|line| line.split_once(' ').unwrap_or((line, ""))) {
            let (first, rest) = value.split_once(' ').unwrap_or((value, ""));
            let setting = || value.split_once('=').map(|(name, value)| (name.into(), value.into()));
            let readiness = &mut facts.readiness;
            match name {
                "problem" => facts.problems.push(FailedHostCheck::new(host, first, rest)),
                "help" => facts.problems.last_mut()?.finding.help.push(value.into()),
                "setting" => facts.settings.extend(setting()),
                "new" => facts.new_settings.extend(setting()),
                "version" => readiness.version = value.parse().ok(),
                "used" => readiness.used_kib = value.parse().ok()?,
                "free" => readiness.free_kib = Some(value.parse().ok()?),
                "time" => readiness.time = Some(value.parse().ok()?),
                "reach" => {
                    drop(
                        readiness
                            .reach
                            .insert(first.to_owned(), rest.parse::<PeerReachability>().ok()?),
                    );
                }
                "certificate" => {
                    let found = Certificate::parse(rest).map(FileState::Certificate);
                    readiness.files.extend(found.map(|file| (first.to_owned(), file)));
                }
                _ => {}
            }
        }
        Some(facts)
    }
}

impl FailedHostCheck {
    fn new(host: &str, check: &str, words: &str) -> Self {
        let code =
            if check == "is_not_forced" { Code::ForceNewClusterSet } else { Code::HostNotReady };
        let check = match check {
            "may_start" | "ports_are_free" => HostCheckKind::Room,
            "may_write" => HostCheckKind::Settings,
            _ => HostCheckKind::Other,
        };
        Self { check, finding: code.refusal(format!("`{host}`: {words}")) }
    }
}
