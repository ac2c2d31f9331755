//! The way out if a member's host is retired for good, although its data is still there.
//!
//! A recovery starts every member of the file that has its data, and refuses `--lost` for it. So the member must leave
//! the file first.

use crate::base::help::{Hint, HintCommand, HintPremise, HintTask};
use crate::base::text::listed;
use crate::model::cluster::member::Name;
use crate::model::cluster::quorum::Standing;
use crate::model::topology::{MinCanLose, Topology, errors_in};

/// Members whose hosts will never run etcd again.
pub(crate) struct Retirement<'a> {
    pub members: Vec<Name>,
    /// The file as it is now.
    pub file: &'a Topology,
}

impl Retirement<'_> {
    /// Returns the condition under which this remedy applies.
    pub(crate) fn condition(&self) -> String {
        let verb = if self.members.len() == 1 { "is" } else { "are" };
        format!("if {} {verb} retired for good", listed(&self.members))
    }

    /// Returns the steps before a recovery without these members, as an alternative to their repair.
    pub(crate) fn steps_before_recovery(&self, condition: String) -> Vec<Hint> {
        let hosts = if self.members.len() == 1 { "its host" } else { "their hosts" };
        let keep_down = Hint::alternative(condition).provided(HintPremise::Retired).say(format!(
            "make sure that etcd never starts on {hosts} again, because the old data could form a second cluster"
        ));
        [keep_down].into_iter().chain(self.edit().map(Hint::next)).collect()
    }

    /// Returns the last step, whose `command` names the members with `--lost`.
    pub(crate) fn recovery(command: HintCommand) -> Hint {
        Hint::new("recover the cluster, which may lose the latest writes").run(command).next()
    }

    /// Returns the edit that gives [`edited_file`](Self::edited_file). Returns `None` if the file has none of the
    /// members.
    pub(crate) fn edit(&self) -> Option<Hint> {
        let entries: Vec<_> =
            self.members.iter().filter(|name| self.file.member(name).is_some()).collect();
        if entries.is_empty() {
            return None;
        }

        let (before, edited) = (&self.file.policy, self.edited_file());
        let noun = if entries.len() == 1 { "entry" } else { "entries" };
        let mut edits = vec![format!("take the {noun} of {} out of `members`", listed(&entries))];
        if edited.policy.allow_even_voters != before.allow_even_voters {
            edits.push("set `policy.allowEvenVoters: true`".to_owned());
        }
        if edited.policy.min_can_lose != before.min_can_lose {
            edits.push("set `policy.minCanLose: auto`".to_owned());
        }
        // The remaining members may be in too few zones.
        let known = errors_in(self.file);
        let error = errors_in(&edited).into_iter().find(|error| !error.is_among(&known));
        edits.extend(error.and_then(|error| Some(error.help.first()?.text().as_str().to_owned())));
        Some(HintTask::RemoveEntry.say(edits.join(", and ")).about(entries).edits_file())
    }

    /// Returns the file without these members, and with a policy that accepts the smaller cluster.
    pub(crate) fn edited_file(&self) -> Topology {
        let mut file = self.file.clone();
        file.members.retain(|entry| !self.members.contains(&entry.name));

        let voters = file.voters().count();
        let can_lose = Standing { voters, healthy: voters }.can_lose();
        file.policy.allow_even_voters |= voters.is_multiple_of(2);
        if matches!(file.policy.min_can_lose, MinCanLose::Floor(floor) if i64::from(floor) > can_lose)
        {
            file.policy.min_can_lose = MinCanLose::Auto;
        }
        file
    }
}
