//! Who gains or loses access through a plan.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::text::Text;
use crate::model::cluster::member::Name;
use crate::model::topology::TlsSide;

/// A group of callers that one port of some members begins to accept, or to reject.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub(crate) struct AccessChange {
    /// The callers, in words.
    pub who: Text,
    pub access: AccessOutcome,
    /// Whom the port is for.
    pub port: TlsSide,
    pub members: Vec<Name>,
}

/// What happens to the access of some callers.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub(crate) enum AccessOutcome {
    Gained,
    Lost,
}
