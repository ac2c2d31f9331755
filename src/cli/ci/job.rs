//! A job of a forge, as its script describes it. Every call to the forge goes through that script.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::base::finding::{Finding, code};
use crate::cli::apply::rollout::Stage;
use crate::cli::fleet::{Fleet, FleetFile};
use crate::report::rollout::span;

/// It comes on standard input, so that no hook inherits the token.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Job {
    script: PathBuf,
    token: String,
    /// The folder for the summary and the outputs.
    work: PathBuf,
    pub account: String,
    /// The digests of the inputs `name` and `files`.
    pub name: String,
    pub files: String,
    pub run: String,
    run_url: String,
    /// `pull request` and `#`, or GitLab's words.
    pub noun: String,
    pub sign: String,
    /// What the user calls the input `expect`.
    pub expect_input: String,
    pub reactions_change_time: bool,
    pub branch: String,
    /// The commit that the checkout is compared with: the target of a request, or the branch before a push.
    pub base: String,
    pub request: Option<u64>,
    pub request_commit: String,
    pub is_merge_queue: bool,
    /// Whether a person has started the run, which resumes every stopped rollout.
    #[serde(default)]
    pub is_resume: bool,
    /// How a person does that. `None`: this workflow can only be re-run.
    pub how_to_resume: Option<String>,
}

/// A request that is merged.
#[derive(Clone, Deserialize)]
pub(super) struct Merge {
    pub number: u64,
    /// Its own last commit.
    pub commit: String,
    /// The commit that its merge has moved the branch to.
    pub result: String,
    /// Whether the forge may have rebased that commit, without naming the new one.
    #[serde(default, rename = "mayBeRebased")]
    pub may_be_rebased: bool,
    pub time: Time,
}

/// A comment on the forge.
#[derive(Clone, Deserialize)]
pub(super) struct Posted {
    pub id: u64,
    pub body: String,
    author: Option<String>,
    pub created: Time,
    pub updated: Time,
}

/// A time of the forge, in whole seconds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Time(pub SystemTime);

impl Job {
    pub(super) fn read() -> Result<Self, Finding> {
        serde_json::from_reader(io::stdin().lock()).map_err(|_| {
            Finding::error(
                code::USAGE,
                "only the action runs this command, and it needs an etcdplan of its own version",
            )
        })
    }

    pub(super) fn git(&self, arguments: &[&OsStr]) -> Result<Vec<u8>, Finding> {
        self.call("git", arguments, "")
    }

    /// The content of a file at a commit. Returns `None` if that commit has no such file.
    pub(super) fn file_at(&self, commit: &str, path: &Path) -> Result<Option<Vec<u8>>, Finding> {
        let list = ["--literal-pathspecs", "ls-tree", commit, "--"].map(OsStr::new);
        let entry = self.git(&[&list[..], &[path.as_os_str()]].concat())?;
        match String::from_utf8_lossy(&entry).split_whitespace().collect::<Vec<_>>().as_slice() {
            [_mode, "blob", id, ..] => {
                self.git(&["cat-file", "blob", *id].map(OsStr::new)).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Fetches the job's branch, and returns its newest commit.
    pub(super) fn fetch_branch(&self) -> Result<String, Finding> {
        let commit = self.call("fetch", &[self.branch.as_ref()], "")?;
        Ok(String::from_utf8_lossy(&commit).trim().to_owned())
    }

    pub(super) fn merges_of(&self, commit: &str) -> Result<Vec<Merge>, Finding> {
        self.ask("merges", commit)
    }

    /// The last commit of a request. `None`: it is not open.
    pub(super) fn open_commit(&self, number: u64) -> Result<Option<String>, Finding> {
        Ok(self.ask("open_commit", &number.to_string())?.pop())
    }

    /// The comments of this job's account, the oldest first.
    pub(super) fn comments(&self, number: u64) -> Result<Vec<Posted>, Finding> {
        let mut all: Vec<Posted> = self.ask("comments", &number.to_string())?;
        all.retain(|posted| posted.author.as_ref() == Some(&self.account));
        all.sort_by_key(|posted| posted.id);
        Ok(all)
    }

    pub(super) fn approvals(&self, number: u64) -> Result<Vec<Time>, Finding> {
        self.ask("approvals", &number.to_string())
    }

    /// Replaces the comment with this id, or else adds one.
    pub(super) fn write(&self, number: u64, id: Option<u64>, body: &str) -> Result<(), Finding> {
        let [number, id] =
            [Some(number), id].map(|it| it.map(|it| it.to_string()).unwrap_or_default());
        self.call("write", &[number.as_ref(), id.as_ref()], &json!({ "body": body }).to_string())
            .map(drop)
    }

    pub(super) fn run_link(&self) -> String {
        format!("[run {}]({})", self.run, self.run_url)
    }

    pub(super) fn summarize(&self, markdown: &str) {
        self.append("summary.md", markdown);
        self.append("summary.md", "");
    }

    /// Has the script show an `error` or a `warning` beside the job.
    pub(super) fn annotate(&self, level: &str, message: &str) {
        self.append("annotations", &format!("{level} {}", message.replace('\n', " ")));
    }

    /// Workflows of earlier releases may have no order, so that is not refused. Returns the warning.
    pub(super) fn warn_of_unknown_order(
        &self,
        fleet: &Fleet,
        paths: &[PathBuf],
        changing: &[&FleetFile],
    ) -> Option<String> {
        let words = fleet.order_warning(paths, changing)?;
        self.annotate("warning", words);
        Some(words.to_owned())
    }

    pub(super) fn fail_with(&self, finding: &Finding) {
        let message =
            format!("The job failed: {}", span(&finding.message.as_str().replace('`', "'")));
        self.annotate("error", &message);
        self.summarize(&message);
    }

    /// Writes what the action's outputs are made from.
    pub(super) fn set_outputs<'s>(&self, stages: impl Iterator<Item = &'s Stage<'s>>) {
        for (stage, plan) in stages.filter_map(|stage| Some((stage, stage.plan.as_ref().ok()?))) {
            let file = &plan.source.file;
            let output = json!({ "source": { "file": file }, "changeID": plan.change_id(), "summary": plan.summary });
            self.append("plans.json", &output.to_string());
            if stage.turn.as_ref().is_some_and(|turn| turn.has_applied) {
                self.append("applied.json", &json!(file).to_string());
            }
        }
    }

    /// The clusters are what they are, even if the runner's disk has no room for these lines.
    fn append(&self, file: &str, line: &str) {
        let file = File::options().append(true).open(self.work.join(file));
        let _ = file.and_then(|mut file| writeln!(file, "{line}"));
    }

    /// The answer has one JSON value for each item.
    fn ask<T: DeserializeOwned>(&self, call: &str, argument: &str) -> Result<Vec<T>, Finding> {
        let answer = self.call(call, &[argument.as_ref()], "")?;
        let items = serde_json::Deserializer::from_slice(&answer).into_iter();
        items.collect::<Result<_, _>>().map_err(|error| failed(call).detail(error))
    }

    fn call(&self, call: &str, arguments: &[&OsStr], input: &str) -> Result<Vec<u8>, Finding> {
        let mut command = Command::new(&self.script);
        command.args(["forge", call]).args(arguments).env("ETCDPLAN_CI_TOKEN", &self.token);
        let ended =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().and_then(|mut child| {
                let written =
                    child.stdin.take().map_or(Ok(()), |mut it| it.write_all(input.as_bytes()));
                child.wait_with_output().and_then(|output| written.map(|()| output))
            });
        let ended = ended.map_err(|error| failed(call).detail(error))?;
        if ended.status.success() { Ok(ended.stdout) } else { Err(failed(call)) }
    }
}

fn failed(call: &str) -> Finding {
    Finding::error("E0010", format!("the call `{call}` to git, GitHub or GitLab failed"))
        .detail("the job can be re-run once that answers again")
}

impl TryFrom<String> for Time {
    type Error = String;

    /// A forge may give its times in its own zone.
    fn try_from(text: String) -> Result<Self, String> {
        let parsed = || {
            let local = humantime::parse_rfc3339_weak(text.get(..19)?).ok()?;
            let zone = text.get(19..)?;
            let Some((hours, minutes)) = zone.rsplit(['+', '-']).next()?.split_once(':') else {
                return Some(local);
            };
            let offset = hours.parse::<u64>().ok()? * 3600 + minutes.parse::<u64>().ok()? * 60;
            let offset = Duration::from_secs(offset);
            Some(if zone.contains('+') { local - offset } else { local + offset })
        };
        parsed().map(Self).ok_or(format!("`{text}` is not a time"))
    }
}
