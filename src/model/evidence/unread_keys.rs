//! Why etcdplan's keys could not be read.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Code, Finding};
use crate::base::help::StockHint;
use crate::base::text::Text;

const GRANT: &str = "for a user of your own that only reads, let one of its roles read them: `etcdctl role grant-permission ROLE read etcdplan/ --prefix`";
const ADD_ROLE: &str = "if that user has no role, add one first: `etcdctl role add ROLE`, then `etcdctl user grant-role USER ROLE`";
const IF_DAMAGED: &str =
    "if the key is damaged, delete it while no apply is running: `etcdctl del etcdplan/last-apply`";

/// Why the keys below `etcdplan/` could not be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum UnreadKeys {
    /// The user lacks permission. Holds etcd's message.
    Denied(Text),
    /// The read failed for a reason other than permissions, or the record is damaged. Holds the error message.
    Failed(Text),
    /// Nobody has tried. The plan only checks a hint, or reproduces one that an early release saved.
    #[serde(skip)]
    NotAsked,
}

impl UnreadKeys {
    /// Returns a warning if the user lacks permission. Most other failures are temporary, or show in the health of the
    /// members.
    pub(crate) fn warning(&self) -> Option<Finding> {
        let Self::Denied(why) = self else { return None };
        let message = "this user may not read the keys under `etcdplan/`, so an unfinished apply goes unnoticed";
        Some(
            Code::RecordsPermissionDenied
                .warning(message)
                .detail(why.as_str())
                .help(StockHint::LogInAsRoot)
                .help(GRANT)
                .help(ADD_ROLE),
        )
    }

    /// Refuses a plan that needs the record of the members' settings. Returns `None` if nobody has tried to read it.
    pub(crate) fn refusal(&self) -> Option<Finding> {
        let message =
            "the settings cannot be compared, because the keys under `etcdplan/` cannot be read";
        let refusal = Code::RecordedSettingsUnreadable.refusal(message);
        Some(match self {
            Self::Denied(why) => {
                refusal.detail(why.as_str()).help(StockHint::LogInAsRoot).help(GRANT).help(ADD_ROLE)
            }
            Self::Failed(why) => refusal.detail(why.as_str()).help(IF_DAMAGED),
            Self::NotAsked => return None,
        })
    }
}
