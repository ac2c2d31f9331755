//! Which members are trusted while members hold different data.

use std::collections::BTreeSet;

use crate::base::finding::Finding;
use crate::model::cluster::member::Name;

/// Which members' data is trusted. By default, no difference is known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct DataTrust {
    /// The members whose data is taken to be correct. Empty if nobody has decided whose data is right.
    pub trusted: BTreeSet<Name>,
    pub differing: BTreeSet<Name>,
    /// The refusal for steps that are unsafe while the data differs.
    pub refusal: Option<Finding>,
}
