//! Why a member is not healthy.

use serde::{Deserialize, Serialize};

use crate::base::text::Text;

/// Recordings and plans store only the text of a reason. There, these first words mark a voter as too slow.
const STORED_TOO_SLOW: &str = "it has a leader";

/// Why a member is not healthy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredReason", into = "StoredReason")]
pub struct UnhealthyReason {
    text: Text,
    is_too_slow: bool,
}

impl UnhealthyReason {
    /// Any reason other than [being too slow](Self::too_slow).
    pub fn new(text: impl Into<Text>) -> Self {
        Self { text: text.into(), is_too_slow: false }
    }

    /// The reason of a voter that has a leader, but serves no read in time. `evidence` ends the sentence.
    pub fn too_slow(evidence: &str) -> Self {
        Self { text: format!("{STORED_TOO_SLOW}, {evidence}").into(), is_too_slow: true }
    }

    /// The explanation for people.
    pub const fn text(&self) -> &Text {
        &self.text
    }

    pub(super) const fn is_too_slow(&self) -> bool {
        self.is_too_slow
    }
}

#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct StoredReason(Text);

impl From<StoredReason> for UnhealthyReason {
    fn from(StoredReason(text): StoredReason) -> Self {
        Self { is_too_slow: text.as_str().starts_with(STORED_TOO_SLOW), text }
    }
}

impl From<UnhealthyReason> for StoredReason {
    fn from(reason: UnhealthyReason) -> Self {
        Self(reason.text)
    }
}

#[cfg(test)]
mod tests {
    use super::UnhealthyReason;

    #[test]
    fn a_reason_is_stored_as_its_text_and_keeps_its_kind() {
        for (reason, stored) in [
            (UnhealthyReason::too_slow("and a backlog"), r#""it has a leader, and a backlog""#),
            (UnhealthyReason::new("it keeps crashing"), r#""it keeps crashing""#),
        ] {
            assert_eq!(serde_json::to_string(&reason).unwrap(), stored);
            assert_eq!(serde_json::from_str::<UnhealthyReason>(stored).unwrap(), reason);
        }
    }
}
