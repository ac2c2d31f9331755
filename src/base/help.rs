//! Structured hints: when each one applies, and the step that it asks for.
//!
//! A [`Hint`] renders its own text, so no code has to parse English. A hint that is never checked, rearranged or
//! followed by the simulated operator can be plain words.

mod command;
mod hint;
pub(crate) mod markup;
mod meaning;
mod stock;

pub use command::{HintCommand, HintFlag, HintMembers, HintSubcommand};
pub use hint::{Hint, HintCheckStatus, HintOrder, HintStep, InspectionSubject};
pub use meaning::{HintPremise, HintTask};
pub(crate) use stock::HOW_TO_REPORT;
pub use stock::StockHint;
