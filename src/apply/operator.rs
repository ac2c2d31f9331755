//! The person, or the pipeline, that watches a run.

use crate::apply::Event;
use crate::base::finding::Finding;
use crate::live::drivers::CopyProgress;
use crate::model::cluster::action::Action;

/// The user interface of a run.
pub trait Operator {
    /// Shows an event of the run.
    fn show(&mut self, event: Event<'_>);

    /// Shows the progress of copying a member's data. Called up to ten times a second.
    fn show_copy(&mut self, _progress: &CopyProgress) {}

    /// Shows how many log entries have been appended to cause a raft snapshot.
    fn show_appended(&mut self, _entries: usize) {}

    /// Asks the operator to confirm that the last script shown was run. Returns false if the operator does not confirm
    /// it, or cannot be asked.
    fn confirm(&mut self) -> impl Future<Output = bool>;

    /// Lets the operator pause the run before an action. `Ok(true)`: the run was paused, so it observes again.
    fn pause(&mut self, _before: &Action) -> impl Future<Output = Result<bool, Finding>> {
        async { Ok(false) }
    }
}
