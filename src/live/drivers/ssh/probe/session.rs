//! Asks a host questions, which are calls of the probe's shell functions.

use std::collections::{BTreeMap, BTreeSet};
use std::process;
use std::str::FromStr;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use crate::base::finding::{Code, Finding};
use crate::live::debug_log;
use crate::live::drivers::script::{credential_functions, quote};
use crate::live::drivers::ssh::script_runner::{PROBE_FUNCTIONS, SshClient};

/// How long a host may stay silent before its probe fails. It is short, in case a disk hangs.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone)]
pub(super) struct ProbeSession<'a> {
    ssh: &'a SshClient,
    pub host: String,
}

/// The output of one probe command on a host.
#[derive(Default)]
pub(super) struct ProbeAnswer(pub String);

/// The answers of one round trip, by the names of their questions.
pub(super) struct ProbeAnswers<N>(BTreeMap<N, ProbeAnswer>);

/// Builds a question: a call of one of the probe's shell functions, with quoted arguments.
pub(super) fn question<S: AsRef<str>>(
    function: &str,
    arguments: impl IntoIterator<Item = S>,
) -> String {
    let arguments = arguments.into_iter().map(|argument| quote(argument.as_ref()));
    [function.to_owned()].into_iter().chain(arguments).collect::<Vec<_>>().join(" ")
}

/// Shortens a question for the debug log, leaving out the values of flags and variables, and file contents.
fn outline(question: &str) -> String {
    let is_name = |word: &str| !word.contains('=') && (word.starts_with('/') || word.len() <= 48);
    let words = shell_words::split(question).unwrap_or_default();
    words.iter().map(|word| if is_name(word) { word } else { "…" }).collect::<Vec<_>>().join(" ")
}

/// Returns the cache key for a question that is asked after `set_up`.
fn key(set_up: Option<&String>, question: &str) -> String {
    format!("{}\n{question}", set_up.map_or("", String::as_str))
}

impl<'a> ProbeSession<'a> {
    pub(super) fn new(ssh: &'a SshClient, host: &str) -> Self {
        Self { ssh, host: host.to_owned() }
    }

    /// Asks all questions in one round trip.
    pub(super) async fn ask(&self, questions: &[String]) -> Result<Vec<ProbeAnswer>, Finding> {
        self.ask_within(ANSWER_TIMEOUT, questions).await
    }

    /// Like [`ask`](Self::ask), but the host may stay silent for up to `limit` between two lines.
    pub(super) async fn ask_within(
        &self,
        limit: Duration,
        questions: &[String],
    ) -> Result<Vec<ProbeAnswer>, Finding> {
        self.ask_with(&format!("eval \"${PROBE_FUNCTIONS}\""), limit, questions).await
    }

    /// Asks a question that needs only the functions for credentials. Sending all others would take two more round
    /// trips.
    pub(super) async fn ask_of_credentials(
        &self,
        question: String,
    ) -> Result<ProbeAnswer, Finding> {
        let mut answers =
            self.ask_with(&credential_functions(), ANSWER_TIMEOUT, &[question]).await?;
        Ok(answers.pop().unwrap_or_default())
    }

    async fn ask_with(
        &self,
        functions: &str,
        limit: Duration,
        questions: &[String],
    ) -> Result<Vec<ProbeAnswer>, Finding> {
        if questions.is_empty() {
            return Ok(Vec::new());
        }

        let mark = format!("-- etcdplan {} --", process::id());
        // Many questions are expected to fail, so only the log wants their errors.
        let errors = if debug_log::is_on() { "" } else { " 2>/dev/null" };
        let mut script = format!("{functions}\nset +eu\nexec </dev/null{errors}\n");
        for question in questions {
            script.extend([question, "\nprintf '\\n%s\\n' '", &mark, "'\n"]);
        }

        let mut lines = self
            .ssh
            .start(&self.host, &script, limit, "probe", self.cannot_look())
            .await?
            .lines()
            .await?;
        lines.pop();

        let answers = lines.split(|line| *line == mark);
        for (question, lines) in questions.iter().zip(answers.clone()) {
            let (host, size) = (&self.host, lines.iter().map(String::len).sum::<usize>());
            debug_log::note(format_args!("asked {host} `{}`: {size} bytes", outline(question)));
        }
        Ok(answers.map(|lines| ProbeAnswer(lines.join("\n").trim_end().to_owned())).collect())
    }

    /// Like [`ask`](Self::ask), but uses recently cached answers. For the questions of an inventory.
    pub(super) async fn recall(&self, questions: &[String]) -> Result<Vec<ProbeAnswer>, Finding> {
        self.recall_with_guesses(questions, &[]).await
    }

    /// Like [`recall`](Self::recall). If that takes a round trip, it also fetches the answers to the `guesses`.
    pub(super) async fn recall_with_guesses(
        &self,
        questions: &[String],
        guesses: &[String],
    ) -> Result<Vec<ProbeAnswer>, Finding> {
        let mut likely =
            BTreeSet::from_iter(self.ssh.recent.extend_inventory(&self.host, questions));
        likely.extend(guesses.iter().filter(|guess| !questions.contains(guess)).cloned());
        self.recall_after(None, questions, &Vec::from_iter(likely)).await
    }

    /// Like [`recall`](Self::recall), for questions that run as the account that the first question selects.
    pub(super) async fn recall_as_account<N: Ord>(
        &self,
        questions: Vec<(N, String)>,
        must_be_fresh: fn(&N) -> bool,
    ) -> Result<ProbeAnswers<N>, Finding> {
        for (_, question) in questions.iter().filter(|(name, _)| must_be_fresh(name)) {
            self.ssh.recent.remove(&self.host, &key(questions.first().map(|it| &it.1), question));
        }

        let (names, questions): (Vec<_>, Vec<_>) = questions.into_iter().unzip();
        let answers = self.recall_after(questions.first(), &questions, &[]).await?;
        Ok(ProbeAnswers(names.into_iter().zip(answers).collect()))
    }

    /// Answers questions from the cache, or else from the host. A round trip begins with `set_up`, and also prefetches
    /// the answers to the `likely` next questions.
    async fn recall_after(
        &self,
        set_up: Option<&String>,
        questions: &[String],
        likely: &[String],
    ) -> Result<Vec<ProbeAnswer>, Finding> {
        let (recent, all) = (&self.ssh.recent, questions.iter().chain(likely));
        let known = all
            .clone()
            .filter_map(|it| Some((it.clone(), recent.get(&self.host, &key(set_up, it))?)));
        let mut known: BTreeMap<_, _> = known.collect();

        if !questions.iter().all(|question| known.contains_key(question)) {
            let open = all.filter(|it| !known.contains_key(*it) && Some(*it) != set_up);
            let open: Vec<_> = set_up.into_iter().chain(open).cloned().collect();
            for (ProbeAnswer(answer), question) in self.ask(&open).await?.into_iter().zip(open) {
                recent.insert(&self.host, key(set_up, &question), &answer);
                known.insert(question, answer);
            }
        } else if !questions.is_empty() {
            debug_log::note(format_args!("reused the recent answers of {}", self.host));
        }

        Ok(questions
            .iter()
            .map(|it| ProbeAnswer(known.get(it).cloned().unwrap_or_default()))
            .collect())
    }

    pub(super) async fn ask_one(&self, question: String) -> Result<ProbeAnswer, Finding> {
        Ok(self.ask(&[question]).await?.pop().unwrap_or_default())
    }

    /// Uses a cached answer, but does not make the question a part of later inventories.
    pub(super) async fn recall_once(&self, question: String) -> Result<ProbeAnswer, Finding> {
        Ok(self.recall_after(None, &[question], &[]).await?.pop().unwrap_or_default())
    }

    pub(super) async fn recall_one(&self, question: &str) -> Result<ProbeAnswer, Finding> {
        Ok(self.recall(&[question.to_owned()]).await?.pop().unwrap_or_default())
    }

    /// Like [`ask`](Self::ask), but returns the answers by name. The questions are asked in the order of the list.
    pub(super) async fn ask_named<N: Ord>(
        &self,
        questions: Vec<(N, String)>,
    ) -> Result<ProbeAnswers<N>, Finding> {
        let (names, questions): (Vec<_>, Vec<_>) = questions.into_iter().unzip();
        Ok(ProbeAnswers(names.into_iter().zip(self.ask(&questions).await?).collect()))
    }

    /// Like [`recall`](Self::recall), but returns the answers by name.
    pub(super) async fn recall_named<N: Ord>(
        &self,
        questions: Vec<(N, String)>,
    ) -> Result<ProbeAnswers<N>, Finding> {
        let (names, questions): (Vec<_>, Vec<_>) = questions.into_iter().unzip();
        Ok(ProbeAnswers(names.into_iter().zip(self.recall(&questions).await?).collect()))
    }

    pub(super) fn cannot_look(&self) -> Finding {
        Code::HostTaskFailed.error(format!("cannot inspect `{}`", self.host)).help(
            "ssh reaches that host: log in, and look for a full or hung disk, a lack of memory, or \
             a hung systemd",
        )
    }
}

impl<N: Ord> ProbeAnswers<N> {
    /// Returns the answer to a question, which is empty if the question was not asked.
    pub(super) fn to(&self, name: &N) -> &ProbeAnswer {
        static EMPTY: ProbeAnswer = ProbeAnswer(String::new());
        self.0.get(name).unwrap_or(&EMPTY)
    }
}

impl ProbeAnswer {
    /// Returns the rest of each line whose first word is `name`.
    pub(super) fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0.lines().filter_map(move |line| {
            let (first, value) = line.split_once(' ').unwrap_or((line, ""));
            (first == name).then_some(value)
        })
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.all(name).next()
    }

    pub(super) fn number<T: FromStr>(&self, name: &str) -> Option<T> {
        self.get(name)?.parse().ok()
    }

    /// Returns [`all`](Self::all) values of a name as one text.
    pub(super) fn text(&self, name: &str) -> String {
        self.all(name).collect::<Vec<_>>().join("\n")
    }

    pub(super) fn bytes(&self, name: &str) -> Option<Vec<u8>> {
        BASE64_STANDARD.decode(self.get(name)?).ok()
    }

    /// Decodes a value that holds NUL-terminated words, as files in `/proc` do.
    pub(super) fn words(&self, name: &str) -> Vec<String> {
        let bytes = self.bytes(name).unwrap_or_default();
        super::text::decode(&bytes).split_terminator('\0').map(str::to_owned).collect()
    }

    /// Parses the [`records`](Self::records), and logs those that are dropped.
    pub(super) fn parse<T>(&self, first: &str, parse: impl Fn(&Self) -> Option<T>) -> Vec<T> {
        let dropped = |record: &Self| {
            let name = record.get(first).unwrap_or_default();
            debug_log::note(format_args!("dropped an incomplete answer about {first} {name}"));
            None
        };
        self.records(first).iter().filter_map(|it| parse(it).or_else(|| dropped(it))).collect()
    }

    /// Splits the answer into records, each beginning at a line whose first word is `first`.
    pub(super) fn records(&self, first: &str) -> Vec<Self> {
        let mut records = Vec::<Self>::new();
        for line in self.0.lines() {
            if line.split(' ').next() == Some(first) {
                records.push(Self::default());
            }
            if let Some(Self(record)) = records.last_mut() {
                record.extend([line, "\n"]);
            }
        }
        records
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_gets_no_value_and_no_text_of_a_file() {
        let text = BASE64_STANDARD.encode("services: { etcd: { environment: [PASS=x] } }");
        let asked = question("compose_accepts", ["/srv/compose.yaml", &text, "--password=x"]);
        assert_eq!(outline(&asked), "compose_accepts /srv/compose.yaml … …");
    }
}
