//! Parses the script of `sh -c`, if it is one simple command.
//!
//! The first pass substitutes the values of variables. The second pass splits words and removes quotes.

use crate::model::etcd_config::systemd::environment::UnitEnvironment;
use crate::model::etcd_config::systemd::environment_file::{is_in_name, is_name};
use crate::model::etcd_config::text::lines::BLANKS;
use crate::model::etcd_config::text::quoting::{Quote, Quoting};
use crate::model::etcd_config::text::traced::{NOTHING, TracedChar, TracedText};

const SUBSTITUTION: &str = "a command substitution";
pub(super) const ALL_ARGUMENTS: &str = "the shell's `$@`";
const EXPANSION: &str = "an expansion of the shell";

/// Variables that a shell may set itself.
const SET_BY_SHELL: [&str; 10] =
    ["HOSTNAME", "HOSTTYPE", "OSTYPE", "PWD", "PPID", "RANDOM", "SHLVL", "UID", "EUID", "IFS"];

#[derive(Default)]
pub(super) struct SimpleCommand {
    /// The words `NAME=value` before the program.
    pub assignments: Vec<TracedText>,
    pub words: Vec<TracedText>,
    /// The variables that the command refers to, once per reference.
    pub references: Vec<String>,
}

impl SimpleCommand {
    /// Parses a script. The error names the construct that makes it more than a simple command.
    pub(super) fn read(
        script: &TracedText,
        environment: &UnitEnvironment,
    ) -> Result<Self, &'static str> {
        let mut command = Self::default();
        let script = command.expand(script, environment);

        let mut is_ended = false;
        let mut is_redirected = false;
        let mut at = 0;
        while let Some(c) = script.chars().get(at) {
            let has_words = !command.words.is_empty() || !command.assignments.is_empty();
            match (written(c), script.get(at + 1)) {
                (Some('\\'), Some('\n')) => at += 1,
                (Some('\n' | ';'), _) => is_ended = has_words,
                (Some('#'), _) => at = script.find(at, |c| c == '\n') - 1,
                _ if is_separator(c) => {}
                _ if is_ended => return Err("more than one command"),
                (Some('&'), Some('&')) | (Some('|'), Some('|')) => {
                    return Err("more than one command");
                }
                (Some('|'), _) => return Err("a pipeline"),
                (Some('&'), _) => return Err("a command in the background"),
                (Some('(' | ')'), _) => return Err("a subshell"),
                (Some('<'), Some('<')) => return Err("a here-document"),
                (Some('<' | '>'), next) => {
                    is_redirected = true;
                    at += usize::from(next == Some('&'));
                }
                _ => {
                    let is_assignment = command.words.is_empty() && is_assignment(&script, at);
                    let (word, end) = command.read_word(&script, at, is_assignment)?;
                    let is_descriptor = matches!(script.get(end), Some('<' | '>'))
                        && script.part(at..end).chars().all(|c| c.is_ascii_digit());
                    if is_redirected || is_descriptor {
                        is_redirected = false;
                    } else if is_assignment {
                        command.assignments.push(word);
                    } else {
                        command.words.push(word);
                    }
                    at = end - 1;
                }
            }
            at += 1;
        }

        Ok(command)
    }

    /// Substitutes variables, and marks the expansions that only a shell can evaluate as unknown.
    fn expand(&mut self, script: &TracedText, environment: &UnitEnvironment) -> TracedText {
        let mut chars = Vec::new();
        let mut quote = Quote::None;
        let mut at = 0;
        while let Some(c) = script.copy(at) {
            let expanded = match c.value {
                _ if quote == Quote::Single => None,
                '\\' => Some([c.clone()].into_iter().chain(script.copy(at + 1)).collect()),
                '`' => {
                    let end = script.find(at + 1, |c| c == '`') + 1;
                    Some(vec![TracedChar::unknown(SUBSTITUTION, at..end)])
                }
                '$' => self.expand_dollar(script, at, quote, environment),
                _ => None,
            };

            match Quote::opened_by(c.value) {
                Some(opened) if quote == Quote::None => quote = opened,
                Some(closed) if closed == quote => quote = Quote::None,
                _ => {}
            }

            chars.extend(expanded.unwrap_or_else(|| vec![c]));
            at = chars.last().map_or(script.len(), |last: &TracedChar| last.at.end);
        }
        script.derive(Quoting::Verbatim, 0..script.len(), chars)
    }

    /// Expands the `$` at `at`. Returns `None` if it is a literal character.
    fn expand_dollar(
        &mut self,
        script: &TracedText,
        at: usize,
        quote: Quote,
        environment: &UnitEnvironment,
    ) -> Option<Vec<TracedChar>> {
        let (name, end) = match script.get(at + 1)? {
            '(' => {
                return Some(vec![TracedChar::unknown(SUBSTITUTION, at..closed(script, at + 1))]);
            }
            '{' => {
                let end = script.find(at, |c| c == '}');
                (script.part(at + 2..end), end + 1)
            }
            c if is_in_name(c) => {
                let end = script.find(at + 1, |c| !is_in_name(c));
                (script.part(at + 1..end), end)
            }
            '@' => ("@".to_owned(), at + 2),
            '*' | '#' | '?' | '-' | '$' | '!' | '[' => (String::new(), at + 2),
            '\'' | '"' if quote == Quote::None => (String::new(), at + 1),
            _ => return None,
        };

        if name == "@" {
            return Some(vec![TracedChar::unknown(ALL_ARGUMENTS, at..end)]);
        }
        let is_of_shell = SET_BY_SHELL.contains(&name.as_str()) || name.starts_with("BASH");
        if !is_name(&name) || is_of_shell && environment.text(&name).is_none() {
            return Some(vec![TracedChar::unknown(EXPANSION, at..end)]);
        }

        let chars = environment.expand(&name, at..end);
        self.references.push(name);
        Some(chars)
    }

    /// Parses the word that begins at `start`. Also returns the position after it.
    fn read_word(
        &self,
        script: &TracedText,
        start: usize,
        is_assignment: bool,
    ) -> Result<(TracedText, usize), &'static str> {
        let mut chars = Vec::new();
        let mut quote = Quote::None;
        let mut at = start;
        while let Some(c) = script.chars().get(at) {
            let is_operator = written(c).is_some_and(|c| " \t\n;&|()<>".contains(c));
            if quote == Quote::None && (is_operator || !is_assignment && is_separator(c)) {
                break;
            }

            let next = script.get(at + 1);
            match (written(c), written(c).and_then(Quote::opened_by)) {
                (_, Some(opened)) if quote == Quote::None => {
                    quote = opened;
                    if script.chars().get(at + 1).and_then(written) == Some(c.value) {
                        chars.push(TracedChar::new(NOTHING, at + 1..at + 1).quoted(quote));
                    }
                }
                (_, Some(closed)) if closed == quote => quote = Quote::None,
                (Some('\\'), _) if next.is_some_and(|next| is_escaped(next, quote)) => {
                    let next = next.filter(|&next| next != '\n');
                    chars.extend(next.map(|next| TracedChar::new(next, at..at + 2).quoted(quote)));
                    at += 1;
                }
                _ if is_assignment && self.is_assigned(c) => {
                    chars.push(TracedChar::unknown(EXPANSION, at..at + 1));
                }
                _ => chars.extend(script.copy(at).map(|c| c.quoted(quote))),
            }
            at += 1;
        }

        if quote != Quote::None {
            return Err("a quote that is not closed");
        }
        if is_pattern(&chars) {
            chars.push(TracedChar::unknown(EXPANSION, at..at));
        }
        Ok((script.derive(Quoting::ShellWord, start..at, chars), at))
    }

    /// Whether a character comes from a variable that an earlier assignment of this command sets. In a later assignment
    /// the shell uses the new value, whereas `expand` substituted the old one.
    fn is_assigned(&self, c: &TracedChar) -> bool {
        let mut names = self.assignments.iter().filter_map(TracedText::assignment);
        c.reference
            .as_ref()
            .is_some_and(|reference| names.any(|(name, _)| name == *reference.variable))
    }
}

/// Returns the character, unless it comes from a variable, where it has no special meaning.
fn written(c: &TracedChar) -> Option<char> {
    c.reference.is_none().then_some(c.value)
}

fn is_separator(c: &TracedChar) -> bool {
    BLANKS.contains(&c.value) || c.value == '\n'
}

fn is_escaped(c: char, quote: Quote) -> bool {
    quote == Quote::None || quote == Quote::Double && "\"\\$`\n".contains(c)
}

fn is_assignment(script: &TracedText, start: usize) -> bool {
    let end = script.find(start, |c| !is_in_name(c));
    script.chars().get(end).and_then(written) == Some('=') && is_name(&script.part(start..end))
}

/// Returns the position after the parenthesis that closes the one at `start`.
fn closed(script: &TracedText, start: usize) -> usize {
    let mut depth = 0_usize;
    let is_last = |&at: &usize| {
        match script.get(at) {
            Some('(') => depth += 1,
            Some(')') => depth = depth.saturating_sub(1),
            _ => {}
        }
        depth == 0
    };
    (start..script.len()).find(is_last).map_or(script.len(), |at| at + 1)
}

/// Whether the shell may expand this word into other words. A glob that looks like a flag or a URL is assumed
/// to match no file.
fn is_pattern(word: &[TracedChar]) -> bool {
    let is_bare = |c: &&TracedChar| c.quote == Quote::None && c.at.len() == 1;
    let bare: String = word.iter().filter(is_bare).map(|c| c.value).collect();
    let is_no_file = bare.starts_with('-') || bare.contains("://") || bare.contains('=');
    let in_braces = bare.split_once('{').and_then(|(_, rest)| rest.rsplit_once('}'));
    bare.starts_with('~')
        || bare.contains("=~") && !bare.starts_with('-')
        || bare.contains(['*', '?', '[']) && !is_no_file
        || in_braces.is_some_and(|(inside, _)| inside.contains(',') || inside.contains(".."))
}
