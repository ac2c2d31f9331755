//! Reads the errors of a member's last start from the end of its log.

use serde::{Deserialize, Serialize};

use crate::base::text::Text;
use crate::evidence::secret_values;

/// How many messages are kept. A member that lacks its peers repeats a handful of them.
const KEPT: usize = 8;

/// How etcd begins the log of a start.
const BEGINNINGS: [&str; 3] = ["Running: ", "etcd Version: ", "configuring peer listeners"];

/// With these, etcd exits before it has begun its log.
const REJECTIONS: [&str; 5] = [
    "flag provided but not defined",
    "invalid value \"",
    "invalid boolean value",
    "failed to verify flags",
    "error verifying flags",
];

const SIGNALS: [&str; 2] = ["signal; shutting down", "signal, shutting down"];

/// Every observation and every stop cause the first of these. systemd ends every failure with the others.
const NOISE: [&str; 14] = [
    "EOF",
    "took too long",
    "context canceled",
    "use of closed network",
    "process exited, code=",
    "Failed with result",
    "Failed to start ",
    "Scheduled restart job",
    "Start request repeated",
    "Deactivated successfully",
    ": Consumed ",
    "Starting ",
    "Started ",
    "Stopped ",
];

/// What a log says about the last start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct EtcdLog {
    /// The last distinct messages of the gravest kind, the newest first.
    pub messages: Vec<Text>,
    /// Whether etcd was asked to stop. What it has logged before is then no cause, and is left out.
    pub was_asked_to_stop: bool,
    /// Whether etcd exits after such messages.
    pub is_fatal: bool,
}

/// A line of etcd's JSON log. The other fields may hold keys of the application, and are never shown.
#[derive(Default, Deserialize)]
#[serde(default)]
struct JsonLine {
    level: String,
    msg: String,
    error: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Weight {
    /// etcd itself calls it information.
    Routine,
    Remark,
    Failure,
    Fatal,
}

impl EtcdLog {
    /// Reads the places that one start has written to, such as the journal and a file. `secrets` are hidden.
    pub(crate) fn read(sources: &[String], secrets: &[String]) -> Self {
        let (mut all, mut was_asked_to_stop) = (Vec::new(), false);
        for source in sources {
            let lines: Vec<_> = source.lines().map(read_line).collect();
            let last = |words: &[&str]| lines.iter().rposition(|(_, text)| has_any(text, words));
            let (begin, signal) = (last(&BEGINNINGS).max(last(&REJECTIONS)), last(&SIGNALS));
            was_asked_to_stop |= signal > begin;
            all.extend(lines.iter().skip(begin.max(signal).unwrap_or_default()).cloned());
        }
        all.retain(|(weight, text)| {
            let is_noise = *weight == Weight::Routine || text.is_empty() || has_any(text, &NOISE);
            *weight == Weight::Fatal || !(was_asked_to_stop || is_noise)
        });
        let gravest = all.iter().map(|(weight, _)| *weight).max();
        let mut messages = Vec::new();
        for (_, text) in all.iter().rev().filter(|(weight, _)| Some(*weight) == gravest) {
            let text = Text::from(secret_values::hidden_in(text, secrets).replace('`', "'"));
            if messages.len() < KEPT && !messages.contains(&text) {
                messages.push(text);
            }
        }
        let is_fatal = gravest == Some(Weight::Fatal);
        Self { messages, was_asked_to_stop: was_asked_to_stop && !is_fatal, is_fatal }
    }

    /// For a unit that requires another, which has failed.
    pub(crate) fn of_dependency(unit: &str) -> Self {
        let message = format!("it requires `{unit}`, and that dependency has failed");
        Self { messages: vec![message.into()], was_asked_to_stop: false, is_fatal: true }
    }
}

fn has_any(text: &str, words: &[&str]) -> bool {
    words.iter().any(|words| text.contains(words))
}

fn read_line(line: &str) -> (Weight, String) {
    let (weight, text) = match (structured(line), line.split_once(" | ")) {
        (Some(JsonLine { level, msg, error }), _) => {
            let weight = match (&*level, &error) {
                ("fatal" | "panic", _) => Weight::Fatal,
                ("error", _) | ("warn", Some(_)) => Weight::Failure,
                ("info" | "debug", None) => Weight::Routine,
                _ => Weight::Remark,
            };
            (weight, [msg].into_iter().chain(error).collect::<Vec<_>>().join(": "))
        }
        // etcd 3.4: `2026-01-02 03:04:05.678901 W | rafthttp: ...`
        (None, Some((head, text))) if head.ends_with(" C") => (Weight::Fatal, text.to_owned()),
        (None, Some((head, text))) if head.ends_with(" E") || head.ends_with(" W") => {
            (Weight::Failure, text.to_owned())
        }
        _ => (Weight::Remark, line.trim().to_owned()),
    };
    let ends_etcd = ["panic: ", "fatal error: "].iter().any(|words| text.starts_with(words))
        || text.contains("permanently removed");
    (if ends_etcd || has_any(&text, &REJECTIONS) { Weight::Fatal } else { weight }, text)
}

/// `--log-format console` has the time, the level, the caller and the message between tabs, and the rest as JSON.
fn structured(line: &str) -> Option<JsonLine> {
    let [_, level, _, msg, ref rest @ ..] = line.split('\t').collect::<Vec<_>>()[..] else {
        return serde_json::from_str(line).ok();
    };
    let rest: JsonLine = serde_json::from_str(&rest.concat()).unwrap_or_default();
    Some(JsonLine { level: level.to_owned(), msg: msg.to_owned(), ..rest })
}
