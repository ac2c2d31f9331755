//! The journal of a run: what was done and when, one line an entry, each on the disk before the run
//! goes on.
//!
//! `$XDG_STATE_HOME/etcdplan/<cluster id>/<plan id>.jsonl`. It is there for people. No run reads it, so
//! to lose it makes none unsafe.

use std::env;
use std::fmt;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use rustix::process::geteuid;
use serde::{Deserialize, Serialize};

use crate::action::Action;
use crate::amount::now;
use crate::finding::Finding;
use crate::plan::Plan;

/// A journal that is written.
#[derive(Debug)]
pub struct Journal {
    path: PathBuf,
    file: File,
    /// What was written since the last act that succeeded.
    unclear: Vec<String>,
}

/// A line of a journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct JournalEntry {
    /// When it was written: UTC, RFC 3339.
    pub at: String,
    /// What happened.
    #[serde(flatten)]
    pub fact: Fact,
}

/// What happened in a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Fact {
    /// Somebody begins to perform this plan, or the rest of it.
    Begin(String, Box<Plan>),
    /// This is about to be done.
    Act(Action),
    /// A person was asked to run this script.
    Script(String),
    /// What was said about it. Nothing: it was done.
    Answer(Option<Finding>),
    /// The run is over: why it stopped, or what is left for a person to do.
    End(Vec<Finding>),
}

impl Journal {
    /// Opens the journal of a plan below a folder: [`folder`], unless somebody wants it elsewhere.
    pub fn open(folder: &Path, plan: &Plan) -> Result<Self, Finding> {
        let folder = folder.join(plan.base.cluster_id.to_string());
        let path = folder.join(&plan.plan_id).with_extension("jsonl");
        let open = || {
            DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
            let mut file = OpenOptions::new().create(true).append(true).mode(0o600).open(&path)?;
            // Everybody may write what a link shows.
            let about = path.symlink_metadata()?;
            if about.uid() != geteuid().as_raw() || about.mode() & 0o022 != 0 {
                return Err(io::Error::other("somebody else can write it"));
            }
            // A crash may have cut off the last line.
            if !fs::read(&path)?.ends_with(b"\n") && about.len() > 0 {
                file.write_all(b"\n")?;
            }
            File::open(&folder)?.sync_all()?;
            Ok(file)
        };
        let file = open().map_err(|error| unwritten(&path, &error))?;
        Ok(Self { path, file, unclear: Vec::new() })
    }

    /// Writes an entry. It is on the disk when this returns. A call that etcd does not accept yet is
    /// repeated many times, and written once.
    pub fn write(&mut self, fact: Fact) -> Result<(), Finding> {
        let told = format!("{fact:?}");
        if self.unclear.contains(&told) {
            return Ok(());
        }
        if let Fact::Answer(None) = fact {
            self.unclear.clear();
        } else {
            self.unclear.push(told);
        }
        let entry = JournalEntry { at: now(), fact };
        let line = serde_json::to_string(&entry).map_err(io::Error::from);
        let written = line.and_then(|line| self.file.write_all(format!("{line}\n").as_bytes()));
        let synced = written.and_then(|()| self.file.sync_data());
        synced.map_err(|error| unwritten(&self.path, &error))
    }
}

impl JournalEntry {
    /// The entries of a journal. A line that was cut off is none.
    pub fn read(text: &str) -> Vec<Self> {
        text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }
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

/// Where journals are: `$XDG_STATE_HOME/etcdplan`, by default `~/.local/state/etcdplan`.
pub fn folder() -> Result<PathBuf, Finding> {
    let path = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let state = path("XDG_STATE_HOME").or_else(|| Some(path("HOME")?.join(".local/state")));
    let nowhere = || io::Error::other("neither XDG_STATE_HOME nor HOME is set");
    let state = state.ok_or_else(|| unwritten(Path::new("journal"), &nowhere()))?;
    Ok(state.join("etcdplan"))
}

fn unwritten(path: &Path, error: &io::Error) -> Finding {
    let message = format!("cannot write the journal `{}`: {error}", path.display());
    Finding::error("E0433", message).help("make room there, or set `XDG_STATE_HOME`")
}
