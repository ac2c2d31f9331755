//! What was reviewed for each cluster, and which change a rollout applies next. It takes one cluster at a time.
//!
//! ```text
//! git ──────> the requests that have touched each file ─┐
//! clusters ─> each plan, its health, its last change ───┼─ decide ─> for each cluster: pass, apply or stop
//! comments ─> what was shown, is done, or has stopped ──┘
//! ```
//!
//! Nothing is replayed. Every run compares what is wanted with what is there, so a run that was dropped, or a result
//! that was not written, is no special case. `docs/reference/pipeline.md` has the invariants, and
//! `tests/fast/rollouts.rs` explores them. Nothing here does I/O.

pub(crate) mod footprint;
pub(crate) mod markers;
pub(crate) mod next_change;
pub(crate) mod revert;
pub(crate) mod stop;
