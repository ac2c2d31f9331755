//! What refuses a plan, or warns of it, beyond the safety rules for each step.

pub(crate) mod abandoned_change;
pub(crate) mod cluster_name;
pub(crate) mod duplicate_files;
pub(crate) mod invalid_settings;
pub(crate) mod leftovers;
pub(crate) mod misspelled_settings;
pub(crate) mod one_way_upgrade;
pub(crate) mod unasked_upgrade;
pub(crate) mod upgrade;
pub(crate) mod weaker_tls;
