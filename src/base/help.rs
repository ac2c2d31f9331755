//! Structured hints: when each one applies, and the step that it asks for.
//!
//! `Finding` is a released type, and stores each hint as a `Text`.
//!
//! That text carries the [`Hint`] that it was rendered from, so no code has to parse English. A hint that is never
//! checked or rearranged can stay a string.

mod command;
pub(super) mod hint;
pub(crate) mod markup;
mod stock;

pub(crate) use command::{HintCommand, HintFlag, HintMembers, HintSubcommand};
pub(crate) use hint::{Hint, HintCheckStatus, HintOrder, HintStep, InspectionSubject};
pub(crate) use stock::{CONTINUE_THE_MOVE, GROW_FIRST, HOW_TO_REPORT, NEW_HOST, StockHint};
