//! Whether a plan is stale: something has changed since the plan was made, and the plan's own steps did not change it.
//!
//! | what has changed | file | checked |
//! |---|---|---|
//! | another apply has run | `later_apply.rs` | at each observation |
//! | the member list | `cluster_id_and_members.rs` | at each observation |
//! | a member is down, or has come back | `health.rs` | before each action |
//! | the disks of a lost cluster | `disks.rs` | before a recovery |
//! | the settings on a host | `settings.rs` | before the first step, and before each start |
//! | the cluster, by the `prepare` hook | `prepare_hook.rs` | after each call |

pub(crate) mod cluster_id_and_members;
pub(crate) mod disks;
pub(crate) mod health;
pub(crate) mod later_apply;
pub(crate) mod prepare_hook;
pub(crate) mod settings;
