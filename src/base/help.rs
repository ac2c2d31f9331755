//! Structured hints: when each one applies, and the step that it asks for.
//!
//! A [`Hint`] renders its own text, so no code has to parse English. A hint that is never checked, rearranged or
//! followed by the simulated operator can be plain words.

pub(crate) mod command;
pub(crate) mod hint;
pub(crate) mod markup;
pub(crate) mod meaning;
pub(crate) mod stock;

pub(crate) use command::{HintCommand, HintFlag, HintMembers, HintSubcommand};
pub(crate) use hint::{Hint, HintCheckStatus, HintOrder, HintStep, InspectionSubject};
pub(crate) use meaning::{HintPremise, HintTask};
pub(crate) use stock::HOW_TO_REPORT;
pub(crate) use stock::StockHint;
