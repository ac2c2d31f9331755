//! A run that is only interrupted must go on under the id that was reviewed.

use etcdplan::internal::{Document, check_is_expected};

use crate::help::continuation;
use crate::laws::Law;
use crate::operator::{Life, Output};
use crate::scene::Scene;
use crate::story::{Accident, Blow, Command, Mishap};

impl Life {
    /// `plan` is that of `command`, which has begun on a cluster that could record it.
    pub(super) fn check_id_continues(
        &mut self,
        command: &Command,
        mishap: Option<Mishap>,
        plan: &Document,
        output: &Output,
    ) {
        let is_interruption = |mishap: Mishap| {
            matches!(
                mishap.blow,
                Blow::Accident(Accident::CtrlC | Accident::CtrlCTwice | Accident::Kill)
            )
        };
        let was_asked =
            output.findings.first().is_some_and(|why| ["E0430", "E0431"].contains(&&*why.code));
        let is_unfinished = self
            .world
            .last_apply()
            .is_some_and(|last| last["finished"] == false && last["planID"] == *plan.plan_id);
        if !mishap.is_none_or(is_interruption)
            || !(was_asked || output.exit.is_none())
            || !is_unfinished
        {
            return;
        }
        // The next plan adds that member anew, which is more than the rest of a plan that only started it.
        if output.has_undone_a_join(plan) {
            return;
        }
        let (Command::Apply(flags), Some(id)) = (continuation(command, output), plan.change_id())
        else {
            return;
        };
        let scene = Scene::new(self.world.clone(), self.judge.clone(), &self.site, None);
        let is_refused = scene.play(Box::pin(async {
            let Ok((rest, _)) = self.plan(&flags, &scene).await else { return false };
            check_is_expected(&rest, id, &self.client(&rest.topology, &scene)).await.is_err()
        }));
        self.judge.require(
            is_refused == Some(false),
            Law::ThereIsAWayOut,
            "`--expect` refuses the rest of its change",
        );
    }
}
