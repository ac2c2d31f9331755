//! When a run compares the members' data.

use crate::apply::Event;
use crate::apply::live::{Live, Operator};
use crate::cluster::action::Action;

impl<O: Operator + Send> Live<'_, O> {
    /// Keeps the comparison of the members' data current, and says once what it could not check.
    pub(super) async fn compare_data(&mut self) {
        let said = self.data.result.clone();
        self.data.refresh(&self.access.cluster, &self.known.seen).await;
        if let (None, Some(limit)) = (said.limit(), self.data.result.limit()) {
            self.operator.show(Event::Output(&limit));
        }
        for why in self.data.result.unchecked.iter().filter(|why| !said.unchecked.contains(why)) {
            let line = format!("the members' data was not compared in full: {}", why.as_str());
            self.operator.show(Event::Output(&line.into()));
        }
    }

    /// Compares hashes before the first action that gives up the data of a healthy member. Returns whether it did.
    pub(super) async fn verify_first(&mut self, action: &Action) -> bool {
        if !self.data.is_due_before(action, &self.known) {
            return false;
        }
        let mut interrupts = self.access.interrupts.clone();
        tokio::select! {
            verdict = self.data.verify(&self.access.cluster, &self.known.seen) => {
                self.operator.show(Event::Output(&verdict.into()));
            }
            // The run ends at the next look.
            Ok(_) = interrupts.wait_for(|interrupts| *interrupts > 0) => {}
        }
        true
    }
}
