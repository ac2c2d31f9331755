//! Routine side effects, which a plan names once below its steps. With `-v`, each is shown at its steps instead.

use std::collections::BTreeSet;

use crate::base::text::Text;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Footnote {
    DropsSettings,
    MayRenameData,
    MayRestartLearner,
}

/// Returns a sentence for each certain effect, and then one for all that `apply` may or may not do.
pub(super) fn sentences(footnotes: &BTreeSet<Footnote>) -> Vec<Text> {
    let (mut sentences, mut possible) = (Vec::new(), Vec::new());
    for footnote in footnotes {
        match footnote {
            Footnote::DropsSettings => {
                sentences.push("Each start drops any setting that the file lacks.".into());
            }
            Footnote::MayRenameData => possible.push("rename data left by a removed member"),
            Footnote::MayRestartLearner => possible.push("restart a stalled learner once"),
        }
    }

    if !possible.is_empty() {
        sentences.push(format!("Along the way, `apply` may {}.", possible.join(", and ")).into());
    }
    sentences
}
