//! Which members must restart because their settings differ from the file, by the record or on their hosts.

pub(super) mod consent;
pub(crate) mod on_hosts;
pub(crate) mod recorded;
pub(crate) mod reverts;
pub(crate) mod unrecorded;
