//! A GitHub or GitLab CI job, as its script describes it. Every call to git or the API goes through that script.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::base::finding::{Code, Finding};
use crate::cli::apply::rollout::RolloutStage;
use crate::cli::fleet::{Fleet, FleetFile};
use crate::report::rollout::span;

/// The description of the running CI job. It is read from standard input, so that no hook inherits the token.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CiJob {
    script: PathBuf,
    token: String,
    /// The folder for the summary and the outputs.
    work: PathBuf,
    /// The account that writes the job's comments.
    pub account: String,
    /// The digest of the `name` input, which identifies the job's comment.
    pub name: String,
    /// The digest of the `files` input, which identifies this job's result within a pull request's comment.
    pub files: String,
    pub run: String,
    run_url: String,
    /// The platform's term: "pull request" or "merge request".
    pub noun: String,
    /// The prefix of a pull request's number: `#`, or `!` on GitLab.
    pub sign: String,
    /// The name of the `expect` input on this platform, for use in messages.
    pub expect_input: String,
    /// Whether an emoji reaction changes a comment's update time on this platform.
    pub reactions_change_time: bool,
    pub branch: String,
    /// The commit that the checkout is compared with: the target of a pull request, or the branch before a push.
    pub base: String,
    pub request: Option<u64>,
    pub request_commit: String,
    pub is_merge_queue: bool,
    /// Whether a person has started the run, which resumes every stopped rollout.
    pub is_resume: bool,
    /// The instruction for starting a run that resumes rollouts. `None` if this workflow can only be re-run.
    pub how_to_resume: Option<String>,
    pub plan_from: PlanFrom,
    /// The instruction for starting the `record` job.
    pub how_to_record: String,
}

/// Where the `plan` job learns the state of the clusters: the input `plan-from`.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum PlanFrom {
    Recording,
    Cluster,
}

/// A merged pull request, as GitHub or GitLab reports it.
#[derive(Clone, Deserialize)]
pub(super) struct MergeInfo {
    pub number: u64,
    /// The last commit of the pull request.
    pub commit: String,
    /// The head of the target branch right after the merge.
    pub result: String,
    /// Whether the platform may have rebased the commit during the merge without reporting the new one.
    #[serde(default, rename = "mayBeRebased")]
    pub may_be_rebased: bool,
    pub time: ApiTimestamp,
}

/// A comment on a pull request, as GitHub or GitLab returns it.
#[derive(Clone, Deserialize)]
pub(super) struct PostedComment {
    pub id: u64,
    pub body: String,
    author: Option<String>,
    pub created: ApiTimestamp,
    pub updated: ApiTimestamp,
}

/// A timestamp from GitHub or GitLab, truncated to whole seconds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct ApiTimestamp(pub SystemTime);

impl CiJob {
    /// Reads the description. The action reports only an error's first line, so that line includes the remedy.
    pub(super) fn read() -> Result<Self, Finding> {
        serde_json::from_reader(io::stdin().lock()).map_err(|_| {
            let version = env!("CARGO_PKG_VERSION");
            Code::Usage
                .error(format!("the action does not match etcdplan {version}: use the same version of both"))
                .detail("only the action's scripts run `etcdplan ci`, and pass it the job on standard input")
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

    /// Fetches the stored recordings. Returns their version, which is empty if there are none, and their lines.
    pub(super) fn fetch_recordings(&self) -> Result<(String, String), Finding> {
        let answer = self.call("recordings", &[], "")?;
        let answer = String::from_utf8_lossy(&answer);
        let (version, lines) = answer.split_once('\n').unwrap_or_default();
        Ok((version.to_owned(), lines.to_owned()))
    }

    /// Replaces the stored recordings. Fails unless they still have this `version`.
    pub(super) fn store_recordings(&self, version: &str, lines: &str) -> Result<(), Finding> {
        self.call("store_recordings", &[version.as_ref()], lines).map(drop)
    }

    pub(super) fn merges_of(&self, commit: &str) -> Result<Vec<MergeInfo>, Finding> {
        self.ask("merges", commit)
    }

    /// Returns the last commit of a pull request, or `None` if the pull request is not open.
    pub(super) fn open_commit(&self, number: u64) -> Result<Option<String>, Finding> {
        Ok(self.ask("open_commit", &number.to_string())?.pop())
    }

    /// Returns the comments that this job's account wrote on a pull request, oldest first.
    pub(super) fn comments(&self, number: u64) -> Result<Vec<PostedComment>, Finding> {
        let mut all: Vec<PostedComment> = self.ask("comments", &number.to_string())?;
        all.retain(|posted| posted.author.as_ref() == Some(&self.account));
        all.sort_by_key(|posted| posted.id);
        Ok(all)
    }

    pub(super) fn approvals(&self, number: u64) -> Result<Vec<ApiTimestamp>, Finding> {
        self.ask("approvals", &number.to_string())
    }

    /// Writes a comment on pull request `number`: replaces the comment `id`, or adds a new one.
    pub(super) fn write(&self, number: u64, id: Option<u64>, body: &str) -> Result<(), Finding> {
        let [number, id] = [Some(number), id].map(|it| it.map_or_default(|it| it.to_string()));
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

    /// Adds an annotation, which the script shows on the job. `level` is `error` or `warning`.
    pub(super) fn annotate(&self, level: &str, message: &str) {
        self.append("annotations", &format!("{level} {}", message.replace('\n', " ")));
    }

    /// Adds a warning to the job if `changing` clusters of one directory would be rolled out in name order. Returns the
    /// warning's text.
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

    /// Writes `plans.json` and `applied.json`, from which the script builds the action's outputs.
    pub(super) fn set_outputs<'s>(&self, stages: impl Iterator<Item = &'s RolloutStage<'s>>) {
        for (stage, plan) in stages.filter_map(|stage| Some((stage, stage.plan.as_ref().ok()?))) {
            let file = &plan.source.file;
            let output = json!({ "source": { "file": file }, "changeID": plan.change_id(), "summary": plan.summary });
            self.append("plans.json", &output.to_string());
            if stage.turn.as_ref().is_some_and(|turn| turn.has_applied) {
                self.append("applied.json", &json!(file).to_string());
            }
        }
    }

    /// Appends a line to a file in the work directory. Errors are ignored, because a full disk on the runner does not
    /// change what happened to the clusters.
    fn append(&self, file: &str, line: &str) {
        let file = File::options().append(true).open(self.work.join(file));
        let _ = file.and_then(|mut file| writeln!(file, "{line}"));
    }

    /// Calls the script, and parses its output as a sequence of JSON values.
    fn ask<T: DeserializeOwned>(&self, call: &str, argument: &str) -> Result<Vec<T>, Finding> {
        let answer = self.call(call, &[argument.as_ref()], "")?;
        let items = serde_json::Deserializer::from_slice(&answer).into_iter();
        items.collect::<Result<_, _>>().map_err(|error| failed(call).detail(error))
    }

    /// Runs `SCRIPT forge CALL ARGUMENTS` with `input` on standard input, and returns its standard output.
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
    Code::RepositoryCallFailed
        .error(format!("the call `{call}` to git, GitHub or GitLab failed"))
        .detail("the job can be re-run once that answers again")
}

impl TryFrom<String> for ApiTimestamp {
    type Error = String;

    /// Parses an RFC 3339 timestamp, including its UTC offset: the server may use its local time zone.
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
