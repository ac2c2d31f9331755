//! Whose data counts while members hold different data.

use std::collections::BTreeSet;

use crate::base::finding::Finding;
use crate::cluster::member::Name;

/// Which members' data is trusted. By default, no difference is known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Trust {
    /// Empty if nobody has decided whose data is right.
    pub trusted: BTreeSet<Name>,
    pub differing: BTreeSet<Name>,
    /// What the operator is told about the difference.
    pub refusal: Option<Finding>,
}
