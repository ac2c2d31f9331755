//! Runs the operator's own programs: those of the `exec` driver, and the hooks.
//!
//! They run without a shell, in the directory of the topology file. In their environment, `ETCDPLAN_*` describes the
//! job, and `ETCD_*` can be passed to etcd unchanged.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::time::Duration;

use tokio::process::Command;

use crate::base::amount::TimeSpan;
use crate::live::drivers::local;
use crate::live::drivers::subprocess::{self, OnLine, Pipe};
use crate::model::cluster::aside::aside;
use crate::model::cluster::op::{Op, Origin};
use crate::model::topology::Topology;
use crate::plan::job::Job;

/// How much of one invocation's output is passed on as it arrives.
const MOST_LINES: usize = 20_000;
const MOST_BYTES: usize = 4 << 20;

/// How many of the last lines are passed on after that. They say why a program failed.
const LAST_LINES: usize = 20;
const LONGEST_LAST_LINE: usize = 64 << 10;

/// Runs a `program` with its arguments in the `folder` of the topology file, and passes each line of its output to
/// `on_line`. The error describes how it failed.
pub(super) async fn run_program(
    program: &[String],
    folder: &Path,
    variables: BTreeMap<String, String>,
    limit: Duration,
    on_line: &mut OnLine<'_>,
) -> Result<(), String> {
    let [name, arguments @ ..] = program else { return Ok(()) };
    let mut command = Command::new(local::program_path(folder, name));
    command.args(arguments).current_dir(folder).envs(variables);

    let mut output = LimitedOutput::default();
    let mut limited = |pipe, line| output.pass_on(pipe, line, on_line);
    let ended = subprocess::run(&mut command, "", limit, &mut limited).await;
    output.finish(on_line);

    match ended {
        Ok(Some(status)) if status.success() => Ok(()),
        Ok(Some(status)) => Err(format!("`{name}` ended with {status}")),
        Ok(None) => Err(format!("`{name}` did not finish within {}", TimeSpan::rounded(limit))),
        Err(error) => Err(format!("cannot run `{name}`: {error}")),
    }
}

/// Passes on the beginning and the end of a program's output.
#[derive(Default)]
struct LimitedOutput {
    lines: usize,
    bytes: usize,
    last: VecDeque<(Pipe, String)>,
    left_out: usize,
}

impl LimitedOutput {
    fn pass_on(&mut self, pipe: Pipe, line: String, on_line: &mut OnLine<'_>) {
        self.lines += 1;
        self.bytes += line.len();
        if self.lines <= MOST_LINES && self.bytes <= MOST_BYTES {
            return on_line(pipe, line);
        }

        if line.len() > LONGEST_LAST_LINE {
            self.left_out += 1;
            return;
        }
        if self.last.len() == LAST_LINES {
            self.last.pop_front();
            self.left_out += 1;
        }
        self.last.push_back((pipe, line));
    }

    fn finish(self, on_line: &mut OnLine<'_>) {
        if self.left_out > 0 {
            on_line(Pipe::Err, format!("(lines left out: {})", self.left_out));
        }
        for (pipe, line) in self.last {
            on_line(pipe, line);
        }
    }
}

/// Returns all environment variables that are set for a program.
pub(super) fn variables(topology: &Topology, action: &str, job: &Job) -> BTreeMap<String, String> {
    let mut all = environment(job);
    all.insert("ETCDPLAN_ACTION".to_owned(), action.to_owned());
    all.insert("ETCDPLAN_CLUSTER".to_owned(), topology.cluster.name.clone());
    let vars = job.entry.as_ref().map_or(&topology.host.vars, |entry| &entry.host.vars);
    for (name, value) in vars {
        all.insert(format!("ETCDPLAN_VAR_{}", name.to_uppercase()), value.clone());
    }
    all
}

/// Returns the `ETCDPLAN_*` variables that describe a job, and the `ETCD_*` settings of its member.
pub(super) fn environment(job: &Job) -> BTreeMap<String, String> {
    let (place, previous) = (job.place(), job.origin());
    let (live, entry) = (job.live.as_ref(), job.entry.as_ref());
    let peer_urls = entry.map(|entry| &entry.peer_urls).or(live.map(|live| &live.peer_urls));
    let client_urls = entry.map(|entry| &entry.client_urls).or(live.map(|live| &live.client_urls));
    let data = match (job.starts(), job.is_new()) {
        (false, _) => "any",
        (true, true) => "empty",
        (true, false) => "present",
    };

    let mut all = job.settings();
    let mut set = |name: &str, value: String| all.insert(name.to_owned(), value);
    set("ETCDPLAN_STEP", format!("s{}", job.step.unwrap_or_default()));
    set("ETCDPLAN_PLAN_ID", text(job.plan.as_ref()));
    set("ETCDPLAN_MEMBER", job.name().to_string());
    set("ETCDPLAN_MEMBER_ID", text(live.map(|live| live.id)));
    set("ETCDPLAN_HOST", place.host.clone());
    set("ETCDPLAN_PREVIOUS_HOST", previous.host.clone());
    set("ETCDPLAN_PEER_URLS", text(peer_urls));
    set("ETCDPLAN_PREVIOUS_PEER_URLS", text(live.map(|live| &live.peer_urls)));
    set("ETCDPLAN_CLIENT_URLS", text(client_urls));
    set("ETCDPLAN_DATA_DIR", place.data_dir.clone().unwrap_or_default());
    set("ETCDPLAN_PREVIOUS_DATA_DIR", previous.data_dir.clone().unwrap_or_default());
    set("ETCDPLAN_DATA", data.to_owned());

    if let Some((lost, new)) = job.kind.replaced_cluster() {
        set("ETCDPLAN_CLUSTER_ID", lost.to_string());
        set("ETCDPLAN_NEW_CLUSTER_ID", new.to_string());
        for (name, dir) in [("DIR", &place.data_dir), ("WAL_DIR", &place.wal_dir)] {
            let renamed = dir.as_ref().map(|dir| aside(dir, lost));
            set(&format!("ETCDPLAN_ASIDE_{name}"), renamed.unwrap_or_default());
        }
    }

    if let Some(suffix) = job.quarantine_suffix() {
        set("ETCDPLAN_CLUSTER_ID", text(job.cluster));
        for (name, dir) in [("DIR", &place.data_dir), ("WAL_DIR", &place.wal_dir)] {
            let aside = dir.as_ref().map(|dir| format!("{}.{suffix}", dir.trim_end_matches('/')));
            set(&format!("ETCDPLAN_ASIDE_{name}"), text(aside));
        }
    }

    if let Op::Restore { from, raise_revisions, token, .. } = job.op() {
        let backup = if let Origin::Backup { path, .. } = from { path.as_str() } else { "" };
        set("ETCDPLAN_BACKUP", backup.to_owned());
        set("ETCDPLAN_REVISION_BUMP", raise_revisions.to_string());
        set("ETCD_INITIAL_CLUSTER_TOKEN", token.to_owned());
    }

    all
}

fn text(value: Option<impl ToString>) -> String {
    value.map_or_default(|value| value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn output_of(script: &str) -> Vec<String> {
        let (program, mut lines) = (&["sh", "-c", script].map(str::to_owned), Vec::new());
        let on_line = &mut |_, line| lines.push(line);
        run_program(program, Path::new("/"), [].into(), Duration::MAX, on_line).await.unwrap();
        lines
    }

    #[tokio::test]
    async fn a_line_that_is_too_long_is_left_out() {
        let lines = output_of(r"printf 'a\r\n\n'; head -c 3000000 /dev/zero; printf '\nb'").await;
        assert_eq!(lines, ["a", "", "(a line of more than 1 MiB is left out)", "b"]);
    }

    #[tokio::test]
    async fn too_much_output_keeps_its_beginning_and_its_end() {
        let lines = output_of("seq 30000").await;
        assert_eq!(lines.len(), MOST_LINES + 1 + LAST_LINES);
        assert_eq!(lines[MOST_LINES - 1..][..3], ["20000", "(lines left out: 9980)", "29981"]);
        assert_eq!(lines.last().unwrap(), "30000");
    }
}
