//! What an apply records in the cluster, in the key `etcdplan/last-apply`.

mod continued;
pub(crate) mod intent;
pub(crate) mod last_change;
pub(crate) mod pending;
pub(crate) mod reboots;
pub(crate) mod reviewed_scope;
