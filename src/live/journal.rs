//! The journal of a run: what was done and when. Each entry is one line, and is synced to disk before the run
//! continues.
//!
//! The file is `$XDG_STATE_HOME/etcdplan/<cluster id>/<plan id>.jsonl`. A run reads it only to refuse a plan that has
//! finished or was backed out of, which no member can tell it during an outage. No run needs the journal to continue.
//! `deferred.json` in the same folder has the records that the cluster could not take.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use rustix::process::geteuid;
use serde::{Deserialize, Serialize};

use crate::base::amount::{now, seconds};
use crate::base::finding::{Code, Finding};
use crate::base::input::Input;
use crate::base::json;
use crate::base::state_folder::state_folder;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{ClusterId, Name};
use crate::model::cluster::op::Op;
use crate::plan::Plan;
use crate::report::journal_line::{JournalLineKind, ParsedJournalLine};

const DEFERRED: &str = "deferred.json";

/// A journal that is open for writing.
#[derive(Debug)]
pub struct Journal {
    path: PathBuf,
    file: File,
    /// The facts written since the last successful action. `write` skips duplicates of these, so that retries do not
    /// fill the journal.
    unclear: Vec<Fact>,
    /// The time at which an earlier run finished every step, if one did.
    finished_at: Option<String>,
    /// When earlier runs first stopped each member, in seconds since 1970.
    pub(crate) earlier_stops: BTreeMap<Name, i64>,
    /// The command line of this run, or `None` if the working directory is unknown or not UTF-8.
    pub(crate) invocation: Option<JournaledCommand>,
}

/// The command line of a run, and where it was typed. It is history, and never offered as advice.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct JournaledCommand {
    pub command: String,
    pub directory: String,
    /// The saved plan on the command line, or `None` if the command names a topology file.
    pub plan: Option<PathBuf>,
}

/// A line of a journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct JournalEntry {
    /// The time at which the entry was written: UTC, RFC 3339.
    pub at: String,
    /// The event that the entry records.
    #[serde(flatten)]
    pub fact: Fact,
}

/// An event of a run, as recorded in its journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Fact {
    /// The start or resumption of a run, with the operator's name and the plan.
    Begin(String, Box<Plan>),
    /// This action is about to be performed.
    Act(Action),
    /// A person was asked to run this script.
    Script(String),
    /// The result of the action; `None` means success.
    Answer(Option<Finding>),
    /// The run is over: why it stopped, or what is left for a person to do.
    End(Vec<Finding>),
}

/// [`Fact::Begin`] with the whole plan document, of which a [`Plan`] is only a part.
#[derive(Serialize, Deserialize)]
struct JournalBeginLine<P> {
    at: String,
    begin: (String, P),
    #[serde(default, skip_serializing_if = "Option::is_none")]
    invocation: Option<JournaledCommand>,
}

/// A description of work that is not an action of the plan.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct JournalRemark {
    at: String,
    #[serde(rename = "remark")]
    text: String,
    /// Whether this remark reports that the check after the last step failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    falls_short: bool,
}

impl Journal {
    /// Opens a plan's journal under the given folder, normally [`folder`].
    pub fn open(folder: &Path, plan: &Plan) -> Result<Self, Finding> {
        let folder = folder.join(plan.base.cluster_id.to_string());
        let path = folder.join(&plan.plan_id).with_extension("jsonl");

        let open = || {
            DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
            let mut file = OpenOptions::new().create(true).append(true).mode(0o600).open(&path)?;
            let about = own_file(&path)?;
            // The lock only tells `status` that this run is alive, so the run does without it if it must.
            let _ = flock(&file, FlockOperation::NonBlockingLockExclusive);

            // A crash may have cut off the last line.
            let earlier = Input::Document.read(File::open(&path)?)?;
            if !earlier.ends_with(b"\n") && about.len() > 0 {
                file.write_all(b"\n")?;
            }

            File::open(&folder)?.sync_all()?;
            Ok((file, JournalEntry::read(&String::from_utf8_lossy(&earlier))))
        };
        let (file, earlier) = open().map_err(|error| unwritten(&path, &error))?;

        let earlier_stops = stops(&earlier);
        let end = earlier.into_iter().find(|entry| entry.fact == Fact::End(Vec::new()));
        Ok(Self {
            path,
            file,
            unclear: Vec::new(),
            finished_at: end.map(|entry| entry.at),
            earlier_stops,
            invocation: None,
        })
    }

    /// Returns the time at which an earlier run on this machine finished the plan.
    pub(crate) fn finished_at(&self) -> Option<&str> {
        self.finished_at.as_deref()
    }

    /// Writes an entry and syncs it to disk. A call that is retried until etcd accepts it is recorded once.
    pub fn write(&mut self, fact: Fact) -> Result<(), Finding> {
        if self.unclear.contains(&fact) {
            return Ok(());
        }

        if let Fact::Answer(None) = fact {
            self.unclear.clear();
        } else {
            self.unclear.push(fact.clone());
        }

        self.append(&JournalEntry { at: now(), fact })
    }

    /// Writes who starts or resumes a plan.
    pub(crate) fn begin(&mut self, by: &str, plan: &Plan) -> Result<(), Finding> {
        self.append(&JournalBeginLine {
            at: now(),
            begin: (by.to_owned(), plan),
            invocation: self.invocation.clone(),
        })
    }

    /// Appends a timestamped line of free text, such as that a hook runs or that a host is rebooting.
    pub(crate) fn remark(&mut self, text: &str) -> Result<(), Finding> {
        self.append(&JournalRemark { at: now(), text: text.to_owned(), falls_short: false })
    }

    /// Writes why the goal is not reached, although every step is done.
    pub(crate) fn shortfall(&mut self, text: &str) -> Result<(), Finding> {
        self.append(&JournalRemark { at: now(), text: text.to_owned(), falls_short: true })
    }

    fn append(&mut self, entry: &impl Serialize) -> Result<(), Finding> {
        let line = serde_json::to_string(entry).map_err(io::Error::from);
        let written = line.and_then(|line| self.file.write_all(format!("{line}\n").as_bytes()));
        let synced = written.and_then(|()| self.file.sync_data());
        synced.map_err(|error| unwritten(&self.path, &error))
    }
}

impl JournalEntry {
    /// Parses a journal, skipping truncated lines.
    pub fn read(text: &str) -> Vec<Self> {
        text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }
}

/// Parses a journal line. Returns `None` if it is damaged or has an unknown format.
pub(crate) fn parse_line(line: &str) -> Option<ParsedJournalLine> {
    if let Ok(JournalRemark { at, text, falls_short }) = json::read(line) {
        let kind = if falls_short { JournalLineKind::Shortfall } else { JournalLineKind::Other };
        return Some(ParsedJournalLine { at, text, plan: None, kind });
    }

    let JournalEntry { at, fact } = json::read(line).ok()?;
    // Unlike `serde_json::Map`, this keeps the order of the fields, on which a plan's id depends.
    let beginning = serde_json::from_str::<JournalBeginLine<serde_yaml::Mapping>>(line).ok();
    let plan = beginning.map(|JournalBeginLine { begin: (_, plan), .. }| json::write(&plan));

    let text = fact.to_string();
    let kind = match fact {
        Fact::Begin(by, _) => JournalLineKind::Begin { by },
        Fact::Act(action) => JournalLineKind::Act(action.into()),
        Fact::End(findings) => {
            JournalLineKind::End { code: findings.first().map(|finding| finding.code.to_string()) }
        }
        Fact::Script(_) | Fact::Answer(_) => JournalLineKind::Other,
    };
    Some(ParsedJournalLine { at, text, plan, kind })
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Begin(by, plan) => write!(f, "{by} applies plan {}", plan.plan_id),
            Self::Act(action) => action.fmt(f),
            Self::Script(script) => f.write_str(script),
            Self::Answer(None) => f.write_str("done"),
            Self::Answer(Some(finding)) => finding.fmt(f),
            Self::End(findings) if findings.is_empty() => f.write_str("every step is done"),
            Self::End(findings) => findings.iter().try_for_each(|finding| writeln!(f, "{finding}")),
        }
    }
}

/// Returns the time at which a driver first stopped each member. A script that was only printed does not count.
fn stops(entries: &[JournalEntry]) -> BTreeMap<Name, i64> {
    let mut stops = BTreeMap::new();
    for (request, answer) in entries.iter().zip(entries.iter().skip(1)) {
        if let (Fact::Act(action), Fact::Answer(None)) = (&request.fact, &answer.fact)
            && matches!(action.op(), Op::Stop { .. })
            && let Some(time) = seconds(&answer.at)
        {
            stops.entry(action.member.clone()).or_insert(time);
        }
    }
    stops
}

/// Returns the directory of the journals: `$XDG_STATE_HOME/etcdplan`, by default `~/.local/state/etcdplan`.
/// `ETCDPLAN_STATE_DIR` overrides it.
pub(crate) fn folder() -> Result<PathBuf, Finding> {
    let nowhere = || io::Error::other("neither XDG_STATE_HOME nor HOME is set");
    state_folder().ok_or_else(|| unwritten(Path::new("journal"), &nowhere()))
}

/// Whether a run on this machine has the journal open.
pub(crate) fn is_open(path: &Path) -> bool {
    let lock = |file| flock(file, FlockOperation::NonBlockingLockShared);
    File::open(path).is_ok_and(|file| lock(file) == Err(rustix::io::Errno::WOULDBLOCK))
}

pub(super) fn read_deferred(cluster: ClusterId) -> Option<String> {
    let path = folder().ok()?.join(cluster.to_string()).join(DEFERRED);
    own_file(&path).ok()?;
    String::from_utf8(Input::Document.read(File::open(&path).ok()?).ok()?).ok()
}

pub(super) fn write_deferred(cluster: ClusterId, text: Option<&str>) -> Result<(), Finding> {
    let folder = folder()?.join(cluster.to_string());
    let path = folder.join(DEFERRED);

    let write = || {
        let Some(text) = text else { return fs::remove_file(&path) };
        DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
        let mut file = tempfile::NamedTempFile::new_in(&folder)?;
        file.write_all(text.as_bytes())?;
        file.as_file().sync_data()?;
        file.persist(&path)?;
        File::open(&folder)?.sync_all()
    };

    write().map_err(|error| unwritten(&path, &error))
}

/// Returns a file's metadata, or fails unless this user owns the file and nobody else can write to it. This also
/// rejects a symlink, whose mode is world-writable.
fn own_file(path: &Path) -> io::Result<fs::Metadata> {
    let about = path.symlink_metadata()?;
    if about.uid() != geteuid().as_raw() || about.mode() & 0o022 != 0 {
        return Err(io::Error::other("other users can write to it"));
    }
    Ok(about)
}

/// Builds the error for a journal that cannot be written.
fn unwritten(path: &Path, error: &io::Error) -> Finding {
    let message = format!("cannot write the journal `{}`: {error}", path.display());
    let help = if error.kind() == io::ErrorKind::FileTooLarge {
        "move that file away; no run needs it to continue"
    } else {
        "free up space there, or set `XDG_STATE_HOME`"
    };
    Code::CannotWriteJournal.error(message).help(help)
}
