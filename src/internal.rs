//! What the project's own tests need of the engine. This is no part of any release, and changes without notice.

pub use crate::apply::environment::{Environment, run_plan};
pub use crate::apply::run::{Observed, Run};
pub use crate::diagnosis::diagnose;
pub use crate::evidence::comparison::Comparison;
pub use crate::evidence::databases::{Databases, LeastFree};
pub use crate::evidence::examination::Examination;
pub use crate::evidence::intent::{Intent, Restarted};
pub use crate::evidence::recording::{Evidence, Recording};
pub use crate::evidence::remains::Remains;
pub use crate::plan::document::Document;
pub use crate::plan::make::make;
pub use crate::plan::progress::Progress;
pub use crate::plan::progress::done::restarts::Restarts;
pub use crate::plan::purpose::Purpose;
pub use crate::plan::request::{ChangeRequest, Request, Task, UpkeepRequest};
pub use crate::report::doctor::checkup_page;
