//! The rule book. `rules.txt` lists clusters, steps on them, and the resulting findings.

use etcdplan::internal::{Limits, Severity};

use crate::assess;
use crate::{action, cluster};

#[test]
fn rules() {
    let stories = include_str!("rules.txt");
    let mut on = "";
    let judged = stories.lines().map(|line| {
        if let Some(line) = line.strip_prefix("  ") {
            let step = line.split(": ").next().unwrap_or_default();
            return format!("  {step}: {}\n", judge(on, step));
        }
        on = line;
        format!("{line}\n")
    });
    let judged: String = judged.collect();
    crate::compare("rules.txt", stories, &judged);
}

fn judge(on: &str, step: &str) -> String {
    let (on, flag) = on.split_once(" --").unwrap_or((on, ""));
    let (on, version) = on.split_once(" version=").unwrap_or((on, ""));
    let mut cluster = cluster(on);
    cluster.version = version.parse().ok();
    let min_can_lose = flag.strip_prefix("min-can-lose ").map(|floor| floor.parse().unwrap());
    let limits = Limits { min_can_lose, allow_outage: flag == "allow-outage", ..Limits::default() };
    let findings = assess(&cluster, &action(step), &limits).into_iter().map(|finding| {
        // `~` marks a transient finding: a run waits for it to clear.
        let passes = if finding.severity == Severity::NotYet { "~" } else { "" };
        format!("{passes}{} {}", finding.code, finding.message.as_str())
    });
    let findings: Vec<_> = findings.collect();
    if findings.is_empty() { "safe".into() } else { findings.join("; ") }
}
