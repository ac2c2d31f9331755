//! A note below a plan's headline, and its words for each kind of reader. `notes.rs` says which notes a plan has.

use crate::base::text::Text;
use crate::evidence::features::WITHOUT_V2_REQUESTS;
use crate::plan::Step;
use crate::plan::preparation::Preparation;
use crate::report::alternatives::Alternative;
use crate::report::code;
use crate::report::steps::listed;
use crate::topology::Hook;

/// Who reads a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    /// Has a command line.
    Operator,
    /// Reads a pull request, and can only change files.
    Reviewer,
}

#[derive(Debug)]
pub(super) enum Note<'p> {
    /// A statement about the whole plan, which is the same for every reader.
    OfPlan(String),
    /// What happens at these steps. Without a step, the note is not shown.
    OfSteps(Vec<&'p Step>, Effect<'p>),
    /// Clients keep lists of endpoints: they need the new ones before the old ones are gone.
    EndpointLeaves { after: &'p Step },
    /// `--check-hosts` would have compared these settings.
    NotCompared { settings: &'static str },
    /// `--check-hosts` would have shown a diff of the settings.
    DiffIsAvailable,
}

/// What a step's title does not show.
#[derive(Debug)]
pub(super) enum Effect<'p> {
    RestoresBackup { path: &'p str },
    ChangesSettings(String),
    Preparation(Preparation),
    Hook(Hook, &'p [String]),
    Alternative(Alternative),
    RenamesRemovedData,
}

impl Reader {
    pub(super) fn words_of<'p>(
        self,
        notes: impl IntoIterator<Item = Note<'p>>,
    ) -> impl Iterator<Item = Text> {
        notes.into_iter().filter_map(move |note| note.words(self)).map(Text::from)
    }
}

impl Note<'_> {
    fn words(self, reader: Reader) -> Option<String> {
        Some(match (self, reader) {
            (Self::OfPlan(words), _) => words,
            (Self::OfSteps(steps, effect), _) => effect.words(&steps)?,
            (Self::EndpointLeaves { after: Step { id, .. } }, Reader::Operator) => {
                format!("To update your clients first, stop after step {id}: `--until {id}`.")
            }
            (Self::EndpointLeaves { after: Step { id, .. } }, Reader::Reviewer) => {
                let risk = "`apply` does not wait for you to update the clients";
                format!("After step {id}, a client endpoint goes away, and {risk}.")
            }
            (Self::NotCompared { settings }, Reader::Operator) => {
                format!("{settings} were not compared: `--check-hosts` does that.")
            }
            (Self::NotCompared { settings }, Reader::Reviewer) => {
                format!("{settings} were not compared.")
            }
            (Self::DiffIsAvailable, Reader::Operator) => {
                "`--check-hosts` shows the lines that change on each host.".to_owned()
            }
            (Self::DiffIsAvailable, Reader::Reviewer) => return None,
        })
    }
}

impl Effect<'_> {
    fn words(&self, steps: &[&Step]) -> Option<String> {
        let all = listed(steps.iter().copied())?;
        let each: Vec<_> = steps.iter().map(|step| format!("step {}", step.id)).collect();
        Some(match self {
            Self::RestoresBackup { path } => {
                format!("Step {} restores {}.", steps.first()?.id, code(path))
            }
            Self::ChangesSettings(change) => format!("In {all}, `apply` {change}."),
            Self::Preparation(preparation) => {
                format!("Before {}, `apply` {}.", each.join(" and "), work(preparation))
            }
            Self::Hook(hook, program) => {
                let when = if *hook == Hook::AfterStart { "After" } else { "Before" };
                let program = code(shell_words::join(*program));
                format!("{when} {all}, `apply` runs the hook `{hook}`: {program}.")
            }
            Self::Alternative(alternative) => format!("In {all}, `apply` {}.", alternative.words()),
            Self::RenamesRemovedData => {
                let result = "that data is renamed to `member.removed-ID`";
                format!(
                    "If the host in {} has data of a removed member, {result}.",
                    each.join(" or ")
                )
            }
        })
    }
}

fn work(preparation: &Preparation) -> String {
    match preparation {
        Preparation::CopyAhead { member, .. } => {
            format!("copies the data of {} while it still serves", code(member))
        }
        Preparation::ForceSnapshots { version, .. } if *version < WITHOUT_V2_REQUESTS => {
            "makes the members write a raft snapshot, unless their v2 API is off".to_owned()
        }
        Preparation::ForceSnapshots { .. } => "makes the members write a raft snapshot".to_owned(),
        Preparation::ShortenLog { .. } => {
            "makes the voters write a raft snapshot, so that the history does not fill a new member"
                .to_owned()
        }
        Preparation::VerifyHashes(_) => "compares the hashes of the members' data".to_owned(),
    }
}
