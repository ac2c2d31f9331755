//! The known bugs of etcd releases, each with its source.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintPremise, HintSubcommand};
use crate::base::text::listed;
use crate::base::version::Version;
use crate::model::cluster::observation::Observation;
use crate::model::cluster::op::Op;
use crate::model::evidence::certificates::{CertificateInUse, CertificateRole, Certificates};
use crate::model::evidence::hosts::CertificateParty;
use crate::plan::step_safety::RuleContext;

/// A bug in some etcd versions.
struct KnownBug {
    trigger: BugTrigger,
    /// The affected versions. Each range runs from the first affected version to the first fixed one.
    versions: &'static [Range<Version>],
    what: &'static str,
    source: &'static str,
}

/// The event that exposes a bug.
enum BugTrigger {
    /// No step is needed: the bug can occur during normal operation.
    Nothing,
    Step(fn(&RuleContext<'_>) -> bool),
    /// A member is upgraded to this minor version of etcd 3, or to a later one.
    UpgradeTo(u16),
}

const fn v(minor: u16, patch: u16) -> Version {
    Version::new(3, minor, patch)
}

/// The releases that can lose committed writes in any crash.
const LOSES_WRITES: Range<Version> = v(5, 0)..v(5, 3);

/// The releases that acknowledge a write before it is on disk if there is only one voter.
const LOSES_WRITES_ALONE: &[Range<Version>] = &[v(4, 0)..v(4, 21), v(5, 0)..v(5, 5)];

/// The first releases in which a received snapshot and a defragmented database survive a crash of the host (etcd issues
/// 22340 and 22998). A bug that needs such a crash raises the advised release, but is not worth a warning.
///
/// These releases also have the RBAC fix for an empty `range_end` (etcd pull request 23013).
const HOST_CRASH_FIXES: [Version; 3] = [v(5, 37), v(6, 18), v(7, 5)];

/// The releases whose HTTP gateway can act as the user in its member's server certificate. Their fixes are announced,
/// but not released, so only a cluster that has such a user is warned.
const GATEWAY_ACTS_AS_SERVER: KnownBug = KnownBug {
    trigger: BugTrigger::Nothing,
    versions: &[v(4, 0)..v(5, 38), v(6, 0)..v(6, 19), v(7, 0)..v(7, 6)],
    what: "any client of the HTTP gateway can act as the user in a member's server certificate",
    source: "etcd pull request 23150",
};

/// The last release of 3.4. It includes the RBAC fix of 3.4.44 (etcd pull request 21688).
const LAST_OF_3_4: Version = v(4, 45);

impl BugTrigger {
    fn is_met_by(&self, case: &RuleContext<'_>) -> bool {
        match self {
            Self::Nothing => false,
            Self::Step(is_met_by) => is_met_by(case),
            Self::UpgradeTo(minor) => {
                case.op.started_version(None).is_some_and(|to| to >= v(*minor, 0))
            }
        }
    }
}

/// The bugs that etcdplan warns of.
///
/// Omits bugs that a rule or the run already prevents: etcd issues 9173, 15096, 21694, 22633 and 22646, and 3.4 and 3.5
/// dropping a change right after another (14040, 15528). Also omits one that no observation can detect: if a member
/// changes its peer URL and is removed, and a new member gets the original URL, then 3.6 cannot restart until its next
/// snapshot (`failed to nodeToMember`). And it omits issue 18667, which no release before 3.7 fixes.
#[expect(
    clippy::redundant_closure_for_method_calls,
    reason = "a method fits only one lifetime of `RuleContext`"
)]
const KNOWN_BUGS: &[KnownBug] = &[
    KnownBug {
        trigger: BugTrigger::Nothing,
        versions: LOSES_WRITES_ALONE,
        what: "a cluster with one voter can lose an acknowledged write in a crash",
        source: "etcd issue 14370",
    },
    KnownBug {
        trigger: BugTrigger::Nothing,
        versions: &[v(4, 20)..v(4, 42), v(5, 0)..v(5, 28), v(6, 0)..v(6, 9)],
        what: "a linearizable read can return stale data after a member's process has paused",
        source: "etcd issue 20418",
    },
    KnownBug {
        trigger: BugTrigger::Nothing,
        versions: &[v(4, 0)..v(4, 42), v(5, 0)..v(5, 28), v(6, 0)..v(6, 9)],
        what: "with authentication, any user can read and write every key in a nested transaction",
        source: "CVE-2026-33343",
    },
    KnownBug {
        trigger: BugTrigger::Nothing,
        versions: &[v(4, 0)..v(4, 36), v(5, 0)..v(5, 18)],
        what: "a watch can miss events",
        source: "etcd issues 17529, 18089 and 19179",
    },
    KnownBug {
        trigger: BugTrigger::Nothing,
        versions: &[v(4, 0)..v(4, 38), v(5, 0)..v(5, 22), v(6, 0)..v(6, 2)],
        what: "a watch can get events from before its revision",
        source: "etcd issue 20221",
    },
    KnownBug {
        trigger: BugTrigger::Nothing,
        versions: &[v(4, 42)..v(4, 43), v(5, 28)..v(5, 29), v(6, 9)..v(6, 10)],
        what: "with authentication, only the `root` role gets the member list and the alarms",
        source: "etcd pull requests 21549, 21550 and 21551",
    },
    KnownBug {
        trigger: BugTrigger::Step(|case| matches!(case.op, Op::Compact { .. })),
        versions: &[v(4, 0)..v(4, 32), v(5, 0)..v(5, 14)],
        what: "a member that crashes while it compacts can come back with a lower revision",
        source: "etcd issue 17780",
    },
    KnownBug {
        trigger: BugTrigger::Step(|case| case.promotes()),
        versions: &[v(5, 1)..v(5, 20)],
        what: "an upgrade to 3.6 turns a member that was promoted back into a learner",
        source: "etcd issue 19557",
    },
    KnownBug {
        trigger: BugTrigger::UpgradeTo(6),
        versions: &[v(5, 1)..v(5, 24)],
        what: "members that were promoted under 3.5.1 to 3.5.19 turn back into learners with 3.6",
        source: "etcd issues 19557 and 20793",
    },
    KnownBug {
        trigger: BugTrigger::UpgradeTo(6),
        versions: &[v(4, 0)..v(5, 26)],
        what: "members that were removed long ago can come back with 3.6",
        source: "etcd issue 20967",
    },
    KnownBug {
        trigger: BugTrigger::UpgradeTo(6),
        versions: &[v(5, 0)..v(5, 32)],
        what: "its `etcdutl check v2store` misses data that prevents 3.6 from starting",
        source: "etcd's guide to the upgrade from 3.5 to 3.6",
    },
    KnownBug {
        trigger: BugTrigger::UpgradeTo(7),
        versions: &[v(6, 0)..v(6, 11)],
        what: "it may not work together with members that run 3.7",
        source: "etcd's guide to the upgrade from 3.6 to 3.7",
    },
    KnownBug {
        trigger: BugTrigger::Step(|case| case.promotes()),
        versions: &[v(6, 0)..v(6, 4)],
        what: "a member may fail to start when it replays a promotion",
        source: "etcd pull request 20387",
    },
    KnownBug {
        trigger: BugTrigger::Step(|case| case.adds() || case.promotes()),
        versions: &[LOSES_WRITES],
        what: "members can end up with different data after a crash",
        source: "etcd issues 13766 and 13908",
    },
    KnownBug {
        trigger: BugTrigger::Step(|case| case.adds()),
        versions: &[v(4, 20)..v(4, 22), v(5, 5)..v(5, 6)],
        what: "with authentication, a member that joins by a snapshot denies writes that the others apply",
        source: "etcd pull requests 14648 and 14649",
    },
    KnownBug {
        trigger: BugTrigger::Step(|case| case.adds()),
        versions: &[v(4, 0)..v(4, 38), v(5, 0)..v(5, 23), v(6, 0)..v(6, 5)],
        what: "a defragmentation while a new member receives a snapshot corrupts its data",
        source: "etcd change logs of 3.4.38, 3.5.23 and 3.6.5",
    },
    KnownBug {
        trigger: BugTrigger::Step(|case| matches!(case.op, Op::Defragment { .. })),
        versions: &[v(4, 0)..v(4, 4)],
        what: "a defragmentation after an interrupted one can bring deleted data back",
        source: "etcd pull request 11613",
    },
    KnownBug {
        trigger: BugTrigger::Step(|case| matches!(case.op, Op::Defragment { .. })),
        versions: &[v(5, 0)..v(5, 6)],
        what: "a member that crashes while it defragments can come back with a wrong revision",
        source: "etcd pull request 14733",
    },
    KnownBug {
        trigger: BugTrigger::Step(|case| matches!(case.op, Op::Defragment { .. })),
        versions: &[v(4, 0)..v(4, 35), v(5, 0)..v(5, 17)],
        what: "a member crashes if its disk has no room for the defragmented copy",
        source: "etcd pull requests 18842 and 18843",
    },
];

/// A warning for each bug that the action can trigger.
pub(super) fn met_by(case: &RuleContext<'_>) -> impl Iterator<Item = Finding> {
    let met = KNOWN_BUGS.iter().filter(|bug| bug.trigger.is_met_by(case));
    met.filter_map(|bug| {
        let mut versions = case.cluster.members.values().filter_map(|member| member.version);
        let (version, fixed) =
            versions.find_map(|version| Some((version, bug.fixed_after(version)?)))?;
        Code::KnownEtcdBug
            .warning(format!("etcd {version} has a known bug: {}", bug.what))
            .detail(format!("source: {}", bug.source))
            .help(format!("upgrade to {} or later first", advised_release(fixed)))
            .into()
    })
}

/// Reports the known bugs of a running version. The finding is an error if a crash can lose writes with this many
/// voters. `pinned` is the file's `cluster.version`.
pub(crate) fn of_version(
    version: Version,
    voters: usize,
    pinned: Option<Version>,
) -> Option<Finding> {
    let all_fixed = advised_release(version);
    let finding = listing(version, format!("etcd {version} has known bugs"))?;
    let upgrade = match pinned.filter(|pinned| *pinned >= all_fixed) {
        Some(pinned) => Hint::new(format!("upgrade to {pinned}, as the file asks")),
        None => HintPremise::OtherGoal.say(format!(
            "upgrade to {all_fixed} or later, by setting `cluster.version` in the file"
        )),
    };
    let finding = finding.help(upgrade.run(HintSubcommand::Plan));

    let loses_writes = LOSES_WRITES.contains(&version)
        || (voters == 1 && LOSES_WRITES_ALONE.iter().any(|range| range.contains(&version)));
    let severity = if loses_writes { Severity::Error } else { Severity::Warning };
    Some(Finding { severity, ..finding })
}

/// Warns of the known bugs of a version that a plan introduces.
pub(crate) fn of_target(version: Version) -> Option<Finding> {
    let message = format!("this plan starts etcd {version}, which has known bugs");
    let finding = listing(version, message)?;

    let all_fixed = advised_release(version);
    let help = HintPremise::OtherGoal
        .say(format!("choose {all_fixed} or later, by setting `cluster.version` in the file"));
    Some(finding.help(help))
}

/// Returns the newest release of etcd that is known to exist.
pub(crate) fn newest_release() -> Version {
    advised_release(HOST_CRASH_FIXES.into_iter().fold(LAST_OF_3_4, Version::max))
}

/// Warns of the `users` of a cluster that are also the common names of its server certificates.
pub(crate) fn of_gateway(
    live: &Observation,
    seen: &Certificates,
    users: &[String],
) -> Option<Finding> {
    let KnownBug { what, source, .. } = GATEWAY_ACTS_AS_SERVER;
    let exposed = |shown: &CertificateInUse| {
        let version = live
            .member(shown.member_id?)?
            .version
            .filter(|_| shown.kind == CertificateRole::Server)?;
        let subject =
            CertificateParty { name: shown.validity.subject.as_str().to_owned(), key_id: None };
        let user = users.iter().find(|user| subject.common_name() == Some(user))?;
        GATEWAY_ACTS_AS_SERVER.fixed_after(version).map(|_| (version, format!("`{user}`")))
    };
    let (versions, users): (BTreeSet<_>, BTreeSet<_>) =
        seen.in_use.iter().filter_map(exposed).unzip();
    Code::KnownEtcdBug
        .warning(format!("etcd {} has a known bug: {what}", versions.first()?))
        .detail(format!("here, that is {}", listed(users)))
        .detail(format!("source: {source}"))
        .help(HintPremise::OtherGoal.say(
            "set `tls.admin: true` in the file and apply it, and then delete those users from etcd",
        ))
        .into()
}

/// Returns the release that hints recommend: the first of the same minor version, from `version` on, with all known
/// fixes. The release that fixes one bug often has another.
pub(crate) fn advised_release(version: Version) -> Version {
    let fixes = KNOWN_BUGS.iter().flat_map(|bug| bug.versions).map(|range| range.end);
    let fixes = fixes.chain(HOST_CRASH_FIXES).chain([LAST_OF_3_4]);
    fixes.filter(|fix| fix.without_patch() == version.without_patch()).fold(version, Version::max)
}

/// Builds a warning that lists the known bugs of `version`, except those that only an upgrade triggers. Returns `None`
/// if there are none.
fn listing(version: Version, message: String) -> Option<Finding> {
    let lasting = KNOWN_BUGS.iter().filter(|bug| !matches!(bug.trigger, BugTrigger::UpgradeTo(_)));
    let bugs = lasting.filter(|bug| bug.fixed_after(version).is_some());
    let lines: Vec<_> = bugs.map(|bug| format!("{} ({})", bug.what, bug.source)).collect();
    if lines.is_empty() {
        return None;
    }
    Some(Code::KnownEtcdBug.warning(message).details(lines))
}

impl KnownBug {
    /// The release that fixes the bug, if this version has it.
    fn fixed_after(&self, version: Version) -> Option<Version> {
        Some(self.versions.iter().find(|range| range.contains(&version))?.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the releases after the advised one too, because the hint says "or later".
    #[test]
    fn no_advised_release_has_a_known_bug() {
        for range in KNOWN_BUGS.iter().flat_map(|bug| bug.versions) {
            let Version { minor, patch, .. } = advised_release(range.start);
            assert_eq!(minor, range.start.minor);
            assert_eq!((patch..100).find_map(|later| of_target(v(minor, later))), None);
        }
    }

    #[test]
    fn a_file_that_has_the_upgrade_needs_no_edit() {
        let told = |pinned| of_version(v(5, 3), 3, Some(pinned)).unwrap().to_string();
        assert!(told(v(5, 3)).contains("`cluster.version`"));
        assert!(!told(v(6, 16)).contains("`cluster.version`"));
    }

    #[test]
    fn only_a_version_that_loses_writes_needs_action() {
        let found = |version| {
            of_version(version, 3, None)
                .map(|found| (found.severity, found.help[0].text().as_str().to_owned()))
        };
        let upgrade = |to| {
            format!(
                "upgrade to {to} or later, by setting `cluster.version` in the file: `etcdplan plan -f FILE`"
            )
        };
        assert_eq!(found(v(5, 2)), Some((Severity::Error, upgrade("3.5.37"))));
        assert_eq!(found(v(5, 3)), Some((Severity::Warning, upgrade("3.5.37"))));
        assert_eq!(found(v(4, 19)), Some((Severity::Warning, upgrade("3.4.45"))));
        assert_eq!(found(v(6, 8)), Some((Severity::Warning, upgrade("3.6.18"))));
        assert_eq!([v(4, 43), v(5, 29), v(6, 10)].map(found), [None, None, None]);

        let is_urgent_alone =
            |version| of_version(version, 1, None).unwrap().severity == Severity::Error;
        assert_eq!([v(4, 20), v(5, 4)].map(is_urgent_alone), [true; 2]);
        assert_eq!([v(4, 21), v(5, 5)].map(is_urgent_alone), [false; 2]);
    }
}
