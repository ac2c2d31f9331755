//! What refuses a plan, or warns of it, beyond the safety rules for each step. These checks need no host.

pub(crate) mod abandoned_change;
pub(crate) mod cluster_name;
pub(crate) mod duplicate_files;
pub(crate) mod invalid_settings;
pub(crate) mod leftovers;
pub(crate) mod less_tls;
pub(crate) mod misspelled_settings;
pub(crate) mod one_way_upgrade;
pub(crate) mod unasked_upgrade;
pub(crate) mod upgrade;
