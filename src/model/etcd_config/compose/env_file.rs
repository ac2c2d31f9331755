//! The syntax of `.env` and of the files in `env_file`. Unlike `docker run --env-file`, it has quotes.

use std::ops::Range;

use crate::model::etcd_config::compose::interpolation::{ComposeVariables, escaped};
use crate::model::etcd_config::text::lines;
use crate::model::etcd_config::text::lines::BLANKS;
use crate::model::etcd_config::text::quoting::{Quote, Quoting};
use crate::model::etcd_config::{FetchedFile, HostConfigError};

/// One variable in a Compose environment file.
pub(super) struct ComposeEnvEntry {
    pub name: String,
    /// The value before interpolation.
    template: String,
    quote: Quote,
    /// The byte range of the value, including its quotes. `None` if the line has only a name.
    at: Option<Range<usize>>,
    lines: Range<usize>,
}

impl ComposeEnvEntry {
    pub(super) fn value(&self, variables: &ComposeVariables) -> Result<String, String> {
        variables.expand(&self.template)
    }

    fn read(text: &str, start: usize) -> Option<Self> {
        let offset = |rest: &str| text.len() - rest.len();
        let rest = text.get(start..)?.trim_start_matches(BLANKS);
        let rest = rest.strip_prefix("export ").unwrap_or(rest).trim_start_matches(BLANKS);
        let after_name =
            rest.trim_start_matches(|c: char| c.is_alphanumeric() || "_.-[]".contains(c));
        let name = rest.strip_suffix(after_name).filter(|name| !name.is_empty())?.to_owned();

        let value = after_name.trim_start_matches(BLANKS).strip_prefix(['=', ':']);
        let value = value.map(|value| value.trim_start_matches(BLANKS));
        let quote =
            value.and_then(|value| Quote::opened_by(value.chars().next()?)).unwrap_or(Quote::None);
        let (template, rest) = match value {
            Some(value) => unquoted(value, quote)?,
            None => (format!("${{{name}}}"), after_name),
        };

        let at = value.map(|value| offset(value)..offset(rest));
        let lines = start..offset(rest) + first_line(rest).len();
        is_blank(first_line(rest)).then_some(Self { name, template, quote, at, lines })
    }
}

pub(super) fn entries(file: &FetchedFile) -> Result<Vec<ComposeEnvEntry>, HostConfigError> {
    let text = file.readable()?;
    let mut entries = Vec::new();
    let mut start = text.len() - text.trim_start_matches('\u{feff}').len();
    while start < text.len() {
        let (before, rest) = text.split_at(start);
        if is_blank(first_line(rest)) {
            start += first_line(rest).len();
            continue;
        }

        let why = || format!("line {} is not of the form `NAME=value`", before.split('\n').count());
        let entry = ComposeEnvEntry::read(text, start)
            .ok_or_else(|| HostConfigError::new(&file.path, why()))?;
        start = entry.lines.end;
        entries.push(entry);
    }
    Ok(entries)
}

/// Returns the file's text after one edit that sets or removes a variable. To remove a variable that another file
/// defines, overrides it with an empty value.
pub(super) fn set(file: &FetchedFile, name: &str, value: Option<&str>) -> Option<String> {
    let mut text = file.text.clone()?;
    match (entries(file).ok()?.into_iter().rfind(|entry| entry.name == name), value) {
        (Some(ComposeEnvEntry { at: Some(at), quote, .. }), Some(value)) => {
            text.replace_range(at, &quoted(quote, value));
        }
        (Some(entry), _) => text.replace_range(entry.lines, ""),
        (None, _) => {
            let (newline, value) =
                (lines::newline(&text), quoted(Quote::None, value.unwrap_or_default()));
            text = format!("{}{name}={value}{newline}", lines::ended(&text, newline));
        }
    }
    Some(text)
}

/// Quotes a value in the style `like`, unless the value needs different quotes.
pub(in crate::model::etcd_config) fn quoted(like: Quote, value: &str) -> String {
    let quote = if value.contains(['\\', '\n', '\r']) { Quote::Double } else { like };
    let word = Quoting::FileValue.word(quote, value);
    // Unlike a shell, compose keeps a backslash before a backtick.
    word.replace("\\`", "`").replace('\n', "\\n").replace('\r', "\\r")
}

/// Parses the value at the start of `text`. Returns the value, ready for interpolation, and the remaining text.
fn unquoted(text: &str, quote: Quote) -> Option<(String, &str)> {
    if quote == Quote::None {
        let value = first_line(text).split(" #").next()?.trim_end();
        return Some((value.to_owned(), text.strip_prefix(value)?));
    }

    let mut chars = text.chars();
    let mark = chars.next()?;
    let mut value = String::new();
    loop {
        match chars.next()? {
            c if c == mark => break,
            '\\' => match (chars.next()?, quote) {
                (c, _) if c == mark => value.push(c),
                ('\\', Quote::Double) => value.push('\\'),
                ('n', Quote::Double) => value.push('\n'),
                ('r', Quote::Double) => value.push('\r'),
                ('t', Quote::Double) => value.push('\t'),
                ('$', Quote::Double) => value.push_str("$$"),
                ('a' | 'b' | 'f' | 'v' | '0', Quote::Double) => return None,
                (c, _) => value.extend(['\\', c]),
            },
            c => value.push(c),
        }
    }

    Some((if quote == Quote::Single { escaped(&value) } else { value }, chars.as_str()))
}

fn first_line(text: &str) -> &str {
    text.split_inclusive('\n').next().unwrap_or_default()
}

fn is_blank(line: &str) -> bool {
    line.trim_start().chars().next().is_none_or(|c| c == '#')
}
