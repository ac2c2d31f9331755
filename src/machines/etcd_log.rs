//! What etcd's own log says about why a member does not serve.

use serde::Deserialize;

/// How many lines of a log are read.
pub(super) const LINES_READ: usize = 400;

/// How many messages are shown.
const SHOWN: usize = 3;

/// How etcd and systemd begin the log of a start.
const BEGINNINGS: [&str; 4] = ["Running: ", "etcd Version: ", "Starting etcd", "Started etcd"];

/// Every observation and every stop cause these, whatever is wrong with the member.
const NOISE: [&str; 4] = ["EOF", "took too long", "context canceled", "use of closed network"];

/// A line of etcd's JSON log. The other fields may hold keys of the application, and are never shown.
#[derive(Deserialize)]
struct JsonLine {
    level: String,
    msg: String,
    error: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Weight {
    Remark,
    Failure,
    Fatal,
}

/// The last distinct messages of the gravest kind since the last start.
pub(super) fn reasons(log: &str) -> Vec<String> {
    let all: Vec<_> = log.lines().map(read).collect();
    let is_beginning = |text: &str| BEGINNINGS.iter().any(|words| text.contains(words));
    let begin = all.iter().rposition(|(_, text)| is_beginning(text)).unwrap_or_default();
    let messages = all.into_iter().skip(begin);
    let messages = messages.take_while(|(_, text)| !text.contains("received signal"));
    let is_noise = |text: &str| text.is_empty() || NOISE.iter().any(|words| text.contains(words));
    let messages: Vec<_> =
        messages.filter(|(weight, text)| *weight == Weight::Fatal || !is_noise(text)).collect();
    let gravest = messages.iter().map(|(weight, _)| *weight).max();
    let mut reasons = Vec::new();
    for (weight, text) in messages.into_iter().rev() {
        if Some(weight) == gravest && reasons.len() < SHOWN && !reasons.contains(&text) {
            reasons.insert(0, text);
        }
    }
    reasons
}

fn read(line: &str) -> (Weight, String) {
    if let Ok(JsonLine { level, msg, error }) = serde_json::from_str(line) {
        let weight = match (&*level, &error) {
            ("fatal" | "panic", _) => Weight::Fatal,
            ("error", _) | ("warn", Some(_)) => Weight::Failure,
            _ => Weight::Remark,
        };
        return (weight, [msg].into_iter().chain(error).collect::<Vec<_>>().join(": "));
    }
    // etcd 3.4: `2026-01-02 03:04:05.678901 W | rafthttp: ...`
    match line.split_once(" | ") {
        Some((head, text)) if head.ends_with(" C") => (Weight::Fatal, text.to_owned()),
        Some((head, text)) if head.ends_with(" E") || head.ends_with(" W") => {
            (Weight::Failure, text.to_owned())
        }
        _ if line.starts_with("panic: ") => (Weight::Fatal, line.to_owned()),
        _ => (Weight::Remark, line.trim().to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_is_the_gravest_message_of_the_last_start() {
        let log = r#"{"level":"fatal","msg":"of an earlier start"}
{"level":"info","msg":"Running: ","args":["etcd"]}
{"level":"warn","msg":"failed to resolve URL Host","error":"lookup m3: no such host"}
{"level":"warn","msg":"rejected connection","error":"EOF"}
{"level":"warn","msg":"failed to resolve URL Host","error":"lookup m3: no such host"}
{"level":"info","msg":"serving metrics"}"#;
        let unresolved = ["failed to resolve URL Host: lookup m3: no such host"];
        assert_eq!(reasons(log), unresolved);
        let stop = r#"{"level":"info","msg":"received signal; shutting down"}
{"level":"error","msg":"of the stop"}"#;
        assert_eq!(reasons(&format!("{log}\n{stop}")), unresolved);
        let exit = "2026-01-02 03:04:05.678901 C | etcdmain: member count is unequal";
        assert_eq!(reasons(&format!("{log}\n{exit}")), ["etcdmain: member count is unequal"]);
        assert_eq!(reasons("a wrapper waits\n"), ["a wrapper waits"]);
    }
}
