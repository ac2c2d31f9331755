//! Lets the mishap of a command strike the real program.
//!
//! A hook or a job holds still in `scripts/moment` until it gets an answer, so the moment is exact. A call of etcd's API
//! shows only in the journal, and the run goes on while the blow is under way.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::thread::sleep;
use std::time::Duration;

use etcdplan::internal::{Fact, JournalEntry};
use rustix::process::{Pid, Signal, kill_process};

use crate::real::cluster::Cluster;
use crate::real::hosts::files_in;
use crate::story::{Accident, Blow, Mishap, Moment, Target};

/// Two signals that follow each other at once would arrive as one.
const AFTER_A_SIGNAL: Duration = Duration::from_millis(300);

/// Whether the outcome depends on who is faster, so that the worlds may rightly differ afterwards.
pub fn is_racy(mishap: Mishap) -> bool {
    use Accident::{CtrlC, Fail, Hang, Kill};
    mishap.target == Target::Call
        || !matches!(mishap.blow, Blow::Accident(CtrlC | Kill | Fail | Hang))
}

pub struct Ambush {
    mishap: Mishap,
    root: PathBuf,
    /// How many effects of the mishap's kind have begun.
    begun: usize,
    is_in_call: bool,
    /// How much of each journal has been read.
    read: BTreeMap<PathBuf, usize>,
    has_struck: bool,
}

impl Ambush {
    pub fn new(mishap: Mishap, root: &Path) -> Self {
        fs::create_dir(root.join("mishap")).unwrap();
        fs::write(root.join(format!("mishap/{}", mishap.target)), "").unwrap();
        let (root, read) = (root.to_owned(), BTreeMap::new());
        let mut ambush =
            Self { mishap, root, begun: 0, is_in_call: false, read, has_struck: false };
        ambush.new_facts();
        ambush
    }

    pub fn watch(&mut self, run: &Child, cluster: &mut Cluster) {
        if self.mishap.target == Target::Call {
            for fact in self.new_facts() {
                let was_in_call = self.is_in_call;
                self.is_in_call = matches!(&fact, Fact::Act(action) if action.op.place().is_none());
                if self.is_in_call {
                    self.reach(Moment::Before, run, cluster);
                } else if was_in_call {
                    self.reach(Moment::After, run, cluster);
                }
            }
        }
        let file = |name: &str| self.root.join("mishap").join(name);
        let (question, draft, answer) = (file("question"), file("answer.new"), file("answer"));
        let Ok(moment) = fs::read_to_string(&question) else { return };
        fs::remove_file(question).unwrap();
        if let Some(word) = self.reach(moment.trim().parse().unwrap(), run, cluster) {
            fs::write(&draft, word).unwrap();
            fs::rename(draft, answer).unwrap();
        }
    }

    /// Strikes if this is the moment. Returns the answer for the effect, which hangs without one.
    fn reach(
        &mut self,
        moment: Moment,
        run: &Child,
        cluster: &mut Cluster,
    ) -> Option<&'static str> {
        self.begun += usize::from(moment == Moment::Before);
        if self.has_struck || (self.begun, moment) != (self.mishap.nth, self.mishap.moment) {
            return Some("continue");
        }
        self.has_struck = true;
        let send = |signal| {
            let _ = kill_process(Pid::from_child(run), signal);
            sleep(AFTER_A_SIGNAL);
        };
        match self.mishap.blow {
            Blow::Fault(fault) => cluster.suffer(fault),
            Blow::Accident(Accident::CtrlC) => send(Signal::INT),
            Blow::Accident(Accident::CtrlCTwice) => [Signal::INT; 2].into_iter().for_each(send),
            Blow::Accident(Accident::Kill) => {
                send(Signal::KILL);
                return Some("fail");
            }
            Blow::Accident(Accident::Fail) => return Some("fail"),
            Blow::Accident(Accident::Hang) => return None,
            Blow::Accident(Accident::Suspend) => unreachable!("no life on real servers has it"),
            Blow::Accident(Accident::Slow) => {
                fs::write(self.root.join("starts-slowly"), "").unwrap();
            }
        }
        Some("continue")
    }

    fn new_facts(&mut self) -> Vec<Fact> {
        let clusters = files_in(&self.root.join("state"));
        let mut facts = Vec::new();
        for journal in clusters.iter().flat_map(|cluster| files_in(cluster)) {
            let text = fs::read_to_string(&journal).unwrap_or_default();
            let end = text.rfind('\n').map_or(0, |last| last + 1);
            let begin = self.read.insert(journal, end).unwrap_or_default();
            let entries = JournalEntry::read(text.get(begin..end).unwrap_or_default());
            facts.extend(entries.into_iter().map(|entry| entry.fact));
        }
        facts
    }

    pub const fn has_struck(&self) -> bool {
        self.has_struck
    }
}

impl Drop for Ambush {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(self.root.join("mishap"));
    }
}
