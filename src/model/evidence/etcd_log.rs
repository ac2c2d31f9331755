//! Reads the errors of a member's last start from the end of its log.

mod callers;
mod handshakes;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::base::amount::seconds;
use crate::base::text::Text;
use crate::model::evidence::secret_values;

pub(crate) use callers::RejectedCallers;
pub(crate) use handshakes::FailedHandshakes;

/// The maximum number of messages in each list of an `EtcdLog`. A member that lacks its peers repeats a handful of
/// them.
const KEPT: usize = 8;

/// The number of final log lines that are searched for complaints about peers.
const RECENT: usize = 60;

/// The age up to which an error counts as current. etcd repeats a lasting error within this time, so an older one may
/// be fixed.
const CURRENT_SECONDS: i64 = 20;

/// Warnings that even a healthy start may log.
const USUAL: [&str; 12] = [
    "simple token is not",
    "on single port",
    "recommended to use default name",
    "check file permission",
    "exist, but the permission is",
    "eprecated",
    "insecurely",
    "failed to detect storage schema",
    "cannot detect storage schema version",
    "failed to update storage version",
    "ignoring client auto TLS",
    "ignoring peer auto TLS",
];

/// The log fields that identify the peer or client that a line is about.
const REMOTE: [&str; 8] = [
    "remote-peer-id",
    "remote-member-id",
    "to",
    "remote-addr",
    "addr",
    "address",
    "ip-addresses",
    "dns-names",
];

/// The messages that mark the beginning of a start.
const BEGINNINGS: [&str; 3] = ["Running: ", "etcd Version: ", "configuring peer listeners"];

/// The flag errors with which etcd exits before it logs its start.
const REJECTIONS: [&str; 5] = [
    "flag provided but not defined",
    "invalid value \"",
    "invalid boolean value",
    "failed to verify flags",
    "error verifying flags",
];

const SIGNALS: [&str; 2] = ["signal; shutting down", "signal, shutting down"];

/// Messages to ignore. Every observation and stop causes the first few, and systemd logs the rest around every failure.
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

/// The errors in a member's log since its last start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct EtcdLog {
    /// The last distinct messages of the highest severity, newest first.
    pub messages: Vec<Text>,
    /// Whether etcd was asked to stop. Its earlier messages then do not explain the exit, and are omitted.
    pub was_asked_to_stop: bool,
    /// Whether `messages` are fatal errors, after which etcd exits.
    pub is_fatal: bool,
    /// The last distinct errors that `messages` omits, because a fatal error outranks them or etcd no longer repeats
    /// them. The newest is first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<Text>,
    /// Recent warnings and errors about peers and clients, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub complaints: Vec<LogComplaint>,
}

/// A warning or an error about a peer or a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogComplaint {
    pub text: Text,
    /// The member ids, addresses and host names that the message mentions.
    pub about: BTreeSet<String>,
    /// How often the message appears in the recent log lines.
    pub times: usize,
}

#[derive(Clone)]
struct EtcdLogLine {
    weight: LogSeverity,
    text: String,
    /// The concatenated values of the line's [`REMOTE`] fields, which identify a peer or client.
    remote: String,
    /// The timestamp, in seconds since 1970.
    time: Option<i64>,
}

/// A line of etcd's JSON log. The other fields may hold keys of the application, so only those in [`REMOTE`] are used.
#[derive(Default, Deserialize)]
#[serde(default)]
struct JsonLine {
    level: String,
    msg: String,
    error: Option<String>,
    /// The timestamp: text, or a number with some settings.
    ts: serde_json::Value,
    #[serde(flatten)]
    fields: serde_json::Map<String, serde_json::Value>,
}

/// The severity of a log line.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LogSeverity {
    /// A line that etcd logs at the info or debug level, without an error.
    Routine,
    Remark,
    Failure,
    Fatal,
}

impl EtcdLog {
    /// Parses the logs of one start, such as the journal and a file, and redacts `secrets`. `runs_at` is the host's
    /// current time, if the process still runs.
    pub(crate) fn read(sources: &[String], secrets: &[String], runs_at: Option<i64>) -> Self {
        let (mut all, mut was_asked_to_stop) = (Vec::new(), false);
        for source in sources {
            let lines: Vec<_> = source.lines().map(read_line).collect();
            let last = |words: &[&str]| lines.iter().rposition(|it| has_any(&it.text, words));
            let (begin, signal) = (last(&BEGINNINGS).max(last(&REJECTIONS)), last(&SIGNALS));
            was_asked_to_stop |= signal > begin;
            all.extend(lines.iter().skip(begin.max(signal).unwrap_or_default()).cloned());
        }

        let shown =
            |text: &str| Text::from(secret_values::hidden_in(text, secrets).replace('`', "'"));
        let is_past = |line: &EtcdLogLine| {
            line.time.zip(runs_at).is_some_and(|(time, now)| now - time > CURRENT_SECONDS)
        };

        let recent = all.iter().rev().take(RECENT).filter(|it| it.is_telling() && !is_past(it));
        let complaints = if was_asked_to_stop { Vec::new() } else { complaints(recent, shown) };

        all.retain(|line| {
            line.weight == LogSeverity::Fatal || (!was_asked_to_stop && line.is_telling())
        });
        let distinct = |is_chosen: &dyn Fn(&EtcdLogLine) -> bool| {
            let mut messages = Vec::new();
            for text in all.iter().rev().filter(|it| is_chosen(it)).map(|it| shown(&it.text)) {
                if messages.len() < KEPT && !messages.contains(&text) {
                    messages.push(text);
                }
            }
            messages
        };

        let gravest = all.iter().filter(|line| !is_past(line)).map(|line| line.weight).max();
        let is_fatal = gravest == Some(LogSeverity::Fatal);
        let is_gravest = |line: &EtcdLogLine| Some(line.weight) == gravest && !is_past(line);
        let messages = distinct(&is_gravest);
        let mut earlier =
            distinct(&|line| line.weight == LogSeverity::Failure && !is_gravest(line));
        earlier.retain(|text| !messages.contains(text));

        let was_asked_to_stop = was_asked_to_stop && !is_fatal;
        Self { messages, was_asked_to_stop, is_fatal, earlier, complaints }
    }

    /// Finds the fatal error of the previous process, in a log of several starts.
    pub(crate) fn previous_error(log: &str, secrets: &[String]) -> Option<Text> {
        let fatal_error = |log: &str| {
            let last = Self::read(&[log.to_owned()], secrets, None);
            if last.is_fatal { last.messages.into_iter().next() } else { None }
        };

        // The new process may not have logged its start yet.
        fatal_error(log)
            .or_else(|| fatal_error(BEGINNINGS.iter().find_map(|words| log.rsplit_once(words))?.0))
    }

    /// Keeps only the complaints about others. Nothing else matters in the log of a member that serves.
    pub(crate) fn of_witness(self) -> Self {
        Self { complaints: self.complaints, ..Self::default() }
    }

    pub(crate) fn texts_mut(&mut self) -> impl Iterator<Item = &mut Text> {
        let complaints = self.complaints.iter_mut().map(|complaint| &mut complaint.text);
        self.messages.iter_mut().chain(&mut self.earlier).chain(complaints)
    }

    /// Builds a log with one fatal message, which says that the required `unit` has failed.
    pub(crate) fn of_dependency(unit: &str) -> Self {
        let message = format!("it requires `{unit}`, and that dependency has failed");
        Self { messages: vec![message.into()], is_fatal: true, ..Self::default() }
    }
}

impl EtcdLogLine {
    /// Whether this line may explain a problem, as opposed to routine output or noise.
    fn is_telling(&self) -> bool {
        self.weight > LogSeverity::Routine
            && !self.text.is_empty()
            && !has_any(&self.text, &NOISE)
            && !has_any(&self.text, &USUAL)
    }

    /// Returns the member ids, addresses and host names in a line about a peer or client. etcd 3.4 has no fields, so
    /// such lines are recognized by their text.
    fn subjects(&self) -> BTreeSet<String> {
        let is_plain =
            self.text.starts_with("rafthttp: ") || self.text.contains("rejected connection");
        if !is_plain && self.remote.is_empty() {
            return BTreeSet::new();
        }

        let all = format!("{} {}", self.remote, self.text);
        let words = all.split(|it: char| !it.is_ascii_alphanumeric() && !".-_:".contains(it));
        // Only an IPv6 address has several colons.
        let words = words.map(|word| word.trim_matches(['.', ':'])).map(|word| {
            word.split_once(':').filter(|(_, port)| !port.contains(':')).map_or(word, |it| it.0)
        });

        let is_id = |word: &str| word.len() > 11 && word.bytes().all(|it| it.is_ascii_hexdigit());
        let is_subject = |word: &&str| word.contains(['.', ':']) || is_id(word);
        words.filter(is_subject).map(str::to_owned).collect()
    }
}

/// Groups the lines about peers and clients into complaints. Lines that differ only in a port or a count are one
/// complaint.
fn complaints<'l>(
    newest_first: impl Iterator<Item = &'l EtcdLogLine>,
    shown: impl Fn(&str) -> Text,
) -> Vec<LogComplaint> {
    let gist = |text: &Text| text.as_str().replace(|it: char| it.is_ascii_digit(), "");

    let mut all = Vec::<LogComplaint>::new();
    for line in newest_first {
        let (text, about) = (shown(&line.text), line.subjects());
        match all.iter_mut().find(|known| known.about == about && gist(&known.text) == gist(&text))
        {
            Some(known) => known.times += 1,
            None if about.is_empty() => {}
            None => all.push(LogComplaint { text, about, times: 1 }),
        }
    }

    all.truncate(KEPT);
    all
}

fn has_any(text: &str, words: &[&str]) -> bool {
    words.iter().any(|words| text.contains(words))
}

fn read_line(line: &str) -> EtcdLogLine {
    let (mut remote, mut time) = (String::new(), None);
    let (weight, text) = match (structured(line), line.split_once(" | ")) {
        (Some(JsonLine { level, msg, error, ts, fields }), _) => {
            time = ts.as_str().and_then(time_of);
            remote.extend(REMOTE.iter().filter_map(|name| Some(fields.get(*name)?.to_string())));
            let weight = match (&*level, &error) {
                ("fatal" | "panic", _) => LogSeverity::Fatal,
                ("error", _) | ("warn", Some(_)) => LogSeverity::Failure,
                ("info" | "debug", None) => LogSeverity::Routine,
                _ => LogSeverity::Remark,
            };
            (weight, [msg].into_iter().chain(error).collect::<Vec<_>>().join(": "))
        }
        // etcd 3.4: `2026-01-02 03:04:05.678901 W | rafthttp: ...`
        (None, Some((head, text))) if head.ends_with(" C") => (LogSeverity::Fatal, text.to_owned()),
        (None, Some((head, text))) if head.ends_with(" E") || head.ends_with(" W") => {
            (LogSeverity::Failure, text.to_owned())
        }
        // Some errors are at the info level. Drop the timestamp, so that repetitions are recognized.
        (None, Some((head, text))) if head.ends_with(" I") || head.ends_with(" N") => {
            (LogSeverity::Remark, text.to_owned())
        }
        _ => (LogSeverity::Remark, line.trim().to_owned()),
    };

    let ends_etcd = ["panic: ", "fatal error: ", "SIGABRT: ", "SIGBUS: ", "SIGILL: ", "SIGSEGV: "]
        .iter()
        .any(|words| text.starts_with(words))
        || text.contains("permanently removed");
    let weight = if ends_etcd || has_any(&text, &REJECTIONS) { LogSeverity::Fatal } else { weight };
    EtcdLogLine { weight, text, remote, time }
}

/// Returns the age of a log line in seconds, and its message. `json` is the parsed line, unless it has the plain format
/// of etcd 3.4. `zone` is the host's time zone, such as `+0100`.
fn age_and_message<'l>(
    line: &'l str,
    json: Option<&'l JsonLine>,
    now: i64,
    zone: &str,
) -> Option<(i64, &'l str)> {
    if let Some(json) = json {
        let number = || json.ts.to_string().split('.').next()?.parse().ok();
        let time = json.ts.as_str().and_then(time_of).or_else(number)?;
        return Some((now.saturating_sub(time), &json.msg));
    }

    // etcd 3.4 logs its local time without the zone. In a container, that is usually UTC.
    let local = line.get(..19)?.replace(' ', "T");
    let times = [zone, "Z"].into_iter().filter_map(|zone| time_of(&format!("{local}{zone}")));
    Some((times.map(|time| (now - time).abs()).min()?, line.split_once(": ")?.1))
}

/// Parses `2026-01-02T03:04:05.678Z`, or the same with an offset such as `+0100`, into seconds since 1970.
fn time_of(stamp: &str) -> Option<i64> {
    let (local, rest) = stamp.split_at_checked(19)?;
    let zone =
        rest.trim_start_matches(|it: char| it == '.' || it.is_ascii_digit()).replace(':', "");
    let offset: i64 = if zone == "Z" { 0 } else { zone.parse().ok()? };
    Some(seconds(&format!("{local}Z"))? - offset / 100 * 3600 - offset % 100 * 60)
}

/// Parses a line in etcd's JSON or console format. `--log-format console` has the time, the level, the caller and the
/// message between tabs, and the rest as JSON.
fn structured(line: &str) -> Option<JsonLine> {
    let [ts, level, _, msg, ref rest @ ..] = line.split('\t').collect::<Vec<_>>()[..] else {
        return serde_json::from_str(line).ok();
    };

    let rest: JsonLine = serde_json::from_str(&rest.concat()).unwrap_or_default();
    Some(JsonLine { level: level.to_owned(), msg: msg.to_owned(), ts: ts.into(), ..rest })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(lines: &[&str]) -> EtcdLog {
        EtcdLog::read(&[lines.join("\n")], &[], seconds("2026-01-02T03:05:00Z"))
    }

    #[test]
    fn only_the_previous_process_explains_a_restart() {
        let start = "etcd Version: 3.4.23\nconfiguring peer listeners\n";
        let crashed = format!("{start}panic: out of range\n{start}");
        assert_eq!(EtcdLog::previous_error(&crashed, &[]), Some("panic: out of range".into()));
        assert_eq!(EtcdLog::previous_error(&(crashed + start), &[]), None);
    }

    #[test]
    fn the_warnings_of_a_healthy_start_are_left_out() {
        let log = read(&[
            r#"{"level":"warn","msg":"simple token is not cryptographically signed"}"#,
            r#"{"level":"warn","msg":"Running http and grpc server on single port."}"#,
            "2026-01-02 03:04:05.678901 W | auth: simple token is not cryptographically signed",
        ]);
        assert_eq!(log, EtcdLog::default());
    }

    #[test]
    fn the_errors_before_a_fatal_one_are_kept() {
        let log = read(&[
            r#"{"level":"warn","msg":"failed to get cluster response","error":"no route"}"#,
            r#"{"level":"fatal","msg":"discovery failed"}"#,
        ]);
        assert_eq!(log.messages, ["discovery failed".into()]);
        assert_eq!(log.earlier, ["failed to get cluster response: no route".into()]);
    }

    #[test]
    fn an_error_that_a_process_no_longer_repeats_is_not_current() {
        let log = read(&[
            r#"{"level":"warn","ts":"2026-01-02T03:04:05.6Z","msg":"old","error":"x509","to":"a.b"}"#,
            r#"{"level":"warn","ts":"2026-01-02T01:34:55.6-0130","msg":"new","error":"refused"}"#,
        ]);
        assert_eq!(log.messages, ["new: refused".into()]);
        assert_eq!((log.earlier, log.complaints), (vec!["old: x509".into()], Vec::new()));
    }

    #[test]
    fn a_repeated_complaint_is_counted_and_says_whom_it_is_about() {
        let new = |port| {
            format!(
                r#"{{"level":"warn","msg":"rejected connection","remote-addr":"10.0.0.9:{port}","error":"valid for 10.0.0.2, not 10.0.0.9","key":"a.b"}}"#
            )
        };
        let old = |port| {
            format!(
                r#"2026-01-02 03:04:05.6 I | embed: rejected connection from "10.0.0.9:{port}" (error "valid for 10.0.0.2, not 10.0.0.9")"#
            )
        };
        for lines in [[new(40001), new(40002)], [old(40001), old(40002)]] {
            let found = read(&[&lines[0], &lines[1]]).complaints;
            let about = ["10.0.0.2", "10.0.0.9"].map(str::to_owned).into();
            assert!(
                matches!(&found[..], [only] if (only.times, &only.about) == (2, &about)),
                "{found:?}"
            );
        }
    }
}
