//! Expands `$NAME`, `${NAME}` and `${NAME:-default}` in the files of a compose project.

use std::collections::BTreeMap;

use crate::model::etcd_config::text::quoting::{Quote, Quoting};

const MALFORMED: &str = "has a `${` that is not a valid reference to a variable";
/// The nesting limit for references inside default values.
const MAX_DEPTH: usize = 16;

/// The variables for interpolation, each with its value or the reason why it is unknown. A reason completes the
/// sentence "the service `etcd` ...".
#[derive(Clone, Default)]
pub(super) struct ComposeVariables(pub BTreeMap<String, Result<String, String>>);

impl ComposeVariables {
    /// Returns a variable's value, if it is known and not empty.
    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.as_deref().ok().filter(|value| !value.is_empty())
    }

    /// Returns a variable's value, or an error if it is unset. Compose would use an empty value, but the user's shell
    /// may have set the variable.
    pub(super) fn required(&self, name: &str) -> Result<String, String> {
        self.0.get(name).cloned().unwrap_or_else(|| Err(unset(name)))
    }

    pub(super) fn expand(&self, text: &str) -> Result<String, String> {
        let mut expanded = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('$') {
            expanded.push_str(before);
            let (name, after_name) = split_name(after);
            if let Some(inside) = after.strip_prefix('{') {
                let (reference, after) = split_at_closing_brace(inside).ok_or(MALFORMED)?;
                expanded.push_str(&self.in_braces(reference)?);
                rest = after;
            } else if name.is_empty() {
                expanded.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
            } else {
                expanded.push_str(&self.required(name)?);
                rest = after_name;
            }
        }
        Ok(expanded + rest)
    }

    /// Expands the inside of `${...}`, including the operators `-`, `+` and `?`.
    fn in_braces(&self, reference: &str) -> Result<String, String> {
        let (name, rest) = split_name(reference);
        let value = self.0.get(name).cloned().transpose()?;
        let value = value.filter(|value| !(value.is_empty() && rest.starts_with(':')));
        match (rest.strip_prefix(':').unwrap_or(rest).split_at_checked(1), value) {
            _ if name.is_empty() => Err(MALFORMED.to_owned()),
            _ if rest.is_empty() => self.required(name),
            (Some(("-" | "?", _)), Some(value)) => Ok(value),
            (Some(("-", other)), None) | (Some(("+", other)), Some(_)) => self.expand(other),
            (Some(("+", _)), None) => Ok(String::new()),
            (Some(("?", _)), None) => Err(unset(name)),
            _ => Err(MALFORMED.to_owned()),
        }
    }
}

/// Doubles each `$`, so that interpolation yields `value` unchanged.
pub(super) fn escaped(value: &str) -> String {
    Quoting::Variables.word(Quote::None, value)
}

pub(super) fn refers_to(text: &str, name: &str) -> bool {
    text.split('$').skip(1).any(|after| split_name(after.trim_start_matches('{')).0 == name)
}

/// Builds the error message for an unset variable.
fn unset(name: &str) -> String {
    // Do not print a name with lowercase letters: it may be the rest of a password that contains `$`.
    let is_usual = !name.contains(|c: char| c.is_ascii_lowercase());
    let variable =
        if is_usual { format!("the variable `{name}`") } else { "a variable".to_owned() };
    format!("uses {variable}, which the project's `.env` does not set")
}

fn split_name(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len());
    text.split_at(if text.starts_with(|c: char| c.is_ascii_digit()) { 0 } else { end })
}

fn split_at_closing_brace(text: &str) -> Option<(&str, &str)> {
    let mut depth = 0;
    for (at, c) in text.char_indices() {
        match c {
            '{' if depth == MAX_DEPTH => break,
            '{' => depth += 1,
            '}' if depth == 0 => return text.get(..at).zip(text.get(at + 1..)),
            '}' => depth -= 1,
            _ => {}
        }
    }
    None
}
