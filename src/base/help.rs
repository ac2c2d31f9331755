//! A hint as data: when it applies, and the step that it asks for.
//!
//! A finding is released, and stores each hint as a `Text`. That text carries the [`Hint`] that it was rendered from,
//! so no code reads the English. A hint that nothing checks or rearranges can stay a string.

mod command;
pub(super) mod hint;
pub(crate) mod markup;
mod stock;

pub(crate) use command::{Command, Flag, Members, Verb};
pub(crate) use hint::{Check, Hint, Order, Step, Subject};
pub(crate) use stock::{CONTINUE_THE_MOVE, GROW_FIRST, HOW_TO_REPORT, NEW_HOST, Remedy};
