//! All that etcd's maintenance API does for a plan. This enum extends [`Upkeep`], which is released and
//! cannot grow.
//!
//! An action carries the other kinds in the `dir` of a backup, behind a NUL, which no path has. Only this file
//! knows that: documents have the real kind, and all other code matches on [`Maintenance`].

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::{Display, IntoStaticStr};

use crate::base::amount::Size;
use crate::cluster::action::{Action, Kind, Upkeep};
use crate::cluster::member::Name;

/// Maintenance of a member's database through etcd's API.
#[derive(Clone, Debug, PartialEq, Eq, IntoStaticStr, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "camelCase", rename_all_fields = "camelCase")]
#[strum(serialize_all = "camelCase")]
pub(crate) enum Maintenance {
    /// Saves a verified copy of the database.
    Backup {
        /// The folder for it.
        dir: String,
    },
    /// Drops the history before a revision, on all members. Every key keeps its value.
    Compact {
        /// The oldest revision that can still be read and watched.
        revision: u64,
    },
    /// Rewrites the database file without its free pages.
    Defragment {
        /// An estimate of the size afterwards.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expected_size: Option<Size>,
    },
    /// Ends an alarm, so that the cluster takes writes again.
    Disarm {
        /// NOSPACE ends for all members, CORRUPT only for those that have left.
        alarm: AlarmKind,
    },
}

/// One of etcd's alarms. Each blocks all writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
#[strum(serialize_all = "UPPERCASE")]
pub(crate) enum AlarmKind {
    NoSpace,
    Corrupt,
}

/// The two marks that begin a `dir` which is none.
const INTERRUPTING: &str = "\0!";
const HARMLESS: &str = "\0.";

impl Maintenance {
    /// The action that does this to a member. Work for the whole cluster names its leader.
    pub(crate) fn on(self, member: &Name) -> Action {
        Action { member: member.clone(), kind: Kind::Upkeep(self.into()) }
    }

    /// Whether its member serves nothing meanwhile. The rule book then judges it as it does a restart.
    const fn interrupts(&self) -> bool {
        match self {
            Self::Defragment { .. } => true,
            Self::Backup { .. } | Self::Compact { .. } | Self::Disarm { .. } => false,
        }
    }
}

impl Upkeep {
    /// [`Maintenance::interrupts`], for the `const` methods of [`Kind`].
    pub(super) const fn interrupts(&self) -> bool {
        let Self::Backup { dir } = self;
        matches!(dir.as_bytes(), [0, b'!', ..])
    }
}

impl Kind {
    pub(crate) fn maintenance(&self) -> Option<Maintenance> {
        if let Self::Upkeep(upkeep) = self { Some(upkeep.clone().into()) } else { None }
    }

    pub(crate) fn backs_up(&self) -> bool {
        matches!(self.maintenance(), Some(Maintenance::Backup { .. }))
    }

    pub(crate) fn compacts(&self) -> bool {
        matches!(self.maintenance(), Some(Maintenance::Compact { .. }))
    }

    pub(crate) fn defragments(&self) -> bool {
        matches!(self.maintenance(), Some(Maintenance::Defragment { .. }))
    }

    pub(crate) fn disarms(&self, alarm: AlarmKind) -> bool {
        self.maintenance() == Some(Maintenance::Disarm { alarm })
    }
}

impl From<Maintenance> for Upkeep {
    fn from(work: Maintenance) -> Self {
        // A folder whose name looks like a carried step is carried itself, so that it stays a folder.
        if let Maintenance::Backup { dir } = &work
            && !dir.starts_with('\0')
        {
            return Self::Backup { dir: dir.clone() };
        }
        let mark = if work.interrupts() { INTERRUPTING } else { HARMLESS };
        // Serializing strings and numbers cannot fail.
        Self::Backup { dir: mark.to_owned() + &serde_json::to_string(&work).unwrap_or_default() }
    }
}

impl From<Upkeep> for Maintenance {
    fn from(Upkeep::Backup { dir }: Upkeep) -> Self {
        let carried = dir.strip_prefix(INTERRUPTING).or_else(|| dir.strip_prefix(HARMLESS));
        carried.and_then(|json| serde_json::from_str(json).ok()).unwrap_or(Self::Backup { dir })
    }
}

impl From<Upkeep> for &'static str {
    fn from(upkeep: Upkeep) -> Self {
        Maintenance::from(upkeep).into()
    }
}

impl From<&Upkeep> for &'static str {
    fn from(upkeep: &Upkeep) -> Self {
        upkeep.clone().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_action_carries_each_kind_and_is_written_with_its_name() {
        let all = [
            (Maintenance::Backup { dir: "b".into() }, r#""backup","dir":"b""#),
            (
                Maintenance::Backup { dir: "\0.{\"kind\":\"defragment\"}".into() },
                r#""backup","dir":"\u0000.{\"kind\":\"defragment\"}""#,
            ),
            (Maintenance::Compact { revision: 7 }, r#""compact","revision":7"#),
            (Maintenance::Defragment { expected_size: None }, r#""defragment""#),
            (Maintenance::Disarm { alarm: AlarmKind::NoSpace }, r#""disarm","alarm":"NOSPACE""#),
        ];
        for (work, written) in all {
            let action = work.clone().on(&"m1".into());
            let json = serde_json::to_string(&action).unwrap();
            assert_eq!(json, format!(r#"{{"member":"m1","kind":{written}}}"#));
            assert_eq!(serde_json::from_str::<Action>(&json).unwrap(), action);
            assert_eq!(action.kind.interrupts(), work.interrupts());
            assert_eq!(action.kind.maintenance(), Some(work));
        }
    }
}
