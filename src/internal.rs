//! What the project's own tests need of the engine. This is no part of any release, and changes without notice.

pub use crate::evidence::comparison::Comparison;
pub use crate::evidence::databases::Databases;
pub use crate::evidence::intent::{Intent, Restarted};
pub use crate::evidence::recording::{Evidence, Recording};
pub use crate::plan::bootstrap::plan as bootstrap;
pub use crate::plan::document::{Document, Requirements};
pub use crate::plan::progress::restarts::Restarts;
pub use crate::plan::progress::resume::continue_or_plan;
pub use crate::plan::progress::upkeep::Progress;
pub use crate::plan::recovery::{RecoveryOptions, document};
pub use crate::plan::upkeep::Request;
