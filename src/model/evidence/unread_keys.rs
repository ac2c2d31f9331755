//! Why etcdplan's keys could not be read.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Code, Finding};
use crate::base::help::StockHint;
use crate::base::text::Text;

const GRANT: &str = "for a user of your own that only reads, let one of its roles read them: \
    `etcdctl role grant-permission ROLE read etcdplan/ --prefix`";
const ADD_ROLE: &str = "if that user has no role, add one first: `etcdctl role add ROLE`, then \
    `etcdctl user grant-role USER ROLE`";
const IF_NEWER: &str = "if a newer etcdplan has written it, use that version";
const IF_DAMAGED: &str =
    "otherwise delete it while no apply is running: `etcdctl del etcdplan/last-apply`";
const IF_DAMAGED_LOCALLY: &str =
    "otherwise delete that file while no apply is running. It is beside the cluster's journals";

/// Why the keys below `etcdplan/` could not be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum UnreadKeys {
    /// The user lacks permission. Holds etcd's message.
    Denied(Text),
    /// The read failed for a reason other than permissions. Holds etcd's message.
    Failed(Text),
    /// The value of `etcdplan/last-apply` cannot be parsed. Holds the parser's message.
    Damaged(Text),
    /// The records that wait on this machine cannot be parsed. Holds the parser's message.
    DamagedLocally(Text),
    /// Nobody has tried. The plan only checks a hint, or reproduces one that an early release saved.
    #[serde(skip)]
    NotAsked,
}

impl UnreadKeys {
    pub(crate) const fn is_damaged(&self) -> bool {
        matches!(self, Self::Damaged(_) | Self::DamagedLocally(_))
    }

    /// Returns a warning if the user lacks permission, or the record is damaged. Most other failures are temporary, or
    /// show in the health of the members.
    pub(crate) fn warning(&self) -> Option<Finding> {
        let (code, what) = match self {
            Self::Denied(_) => {
                (Code::RecordsPermissionDenied, "this user may not read the keys under `etcdplan/`")
            }
            Self::Damaged(_) | Self::DamagedLocally(_) => {
                (Code::RecordIsDamaged, "the record of the last apply is damaged")
            }
            Self::Failed(_) | Self::NotAsked => return None,
        };
        self.explain(code.warning(format!("{what}, so an unfinished apply goes unnoticed")))
    }

    /// Refuses a plan that needs the record of the members' settings. Returns `None` if nobody has tried to read it.
    pub(crate) fn refusal(&self) -> Option<Finding> {
        let message =
            "the settings cannot be compared, because the keys under `etcdplan/` cannot be read";
        self.explain(Code::RecordedSettingsUnreadable.refusal(message))
    }

    fn explain(&self, finding: Finding) -> Option<Finding> {
        Some(match self {
            Self::Denied(why) => {
                finding.detail(why.as_str()).help(StockHint::LogInAsRoot).help(GRANT).help(ADD_ROLE)
            }
            Self::Failed(why) => finding.detail(why.as_str()).help("run the same command again"),
            Self::Damaged(why) => finding
                .detail(format!("`etcdplan/last-apply` is damaged: {}", why.as_str()))
                .help(IF_NEWER)
                .help(IF_DAMAGED),
            Self::DamagedLocally(why) => finding
                .detail(format!("`deferred.json` on this machine is damaged: {}", why.as_str()))
                .help(IF_NEWER)
                .help(IF_DAMAGED_LOCALLY),
            Self::NotAsked => return None,
        })
    }
}
