//! The code spans of a stored hint, which the output formats complete or translate.
//!
//! A saved plan holds its hints as text, and must look the same as a new plan. So the formats work on that stored form,
//! and only on what is in backticks. Nothing is planned or decided from it.

use std::fmt;

use super::{Hint, StockHint};

/// A stored hint, split into prose and code spans.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HintMarkup(pub Vec<MarkupSpan>);

/// One span of a stored hint.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MarkupSpan {
    Prose(String),
    Command {
        program: HintProgram,
        arguments: Vec<String>,
    },
    /// Flags of etcdplan or etcd. `name` is the first flag without its dashes, and `rest` is the remaining text.
    Flag {
        name: String,
        rest: String,
    },
    /// A field of the topology file.
    Field(String),
    /// A name, a path or a value.
    Code(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum HintProgram {
    Etcdplan,
    Etcdctl,
    Etcdutl,
    Ssh,
}

impl HintMarkup {
    /// Removes the commands, so that the same hint for different hosts compares equal.
    pub(crate) fn without_commands(mut self) -> Self {
        self.0.retain(|part| !matches!(part, MarkupSpan::Command { .. }));
        self
    }
}

impl Hint {
    /// Offers `connect.endpoints` instead of a bare `--endpoints`, for a reader who cannot pass that flag.
    pub(crate) fn with_endpoints_in_file(self) -> Self {
        if StockHint::stored_as(&self) == Some(StockHint::LookElsewhere) {
            return "if only this machine cannot reach the members: run the command elsewhere, or \
                set `connect.endpoints`"
                .into();
        }

        let flag = MarkupSpan::from_code("--endpoints");
        let mut markup = HintMarkup::from(&self);
        let Some(span) = markup.0.iter_mut().find(|span| **span == flag) else { return self };
        *span = MarkupSpan::from_code("connect.endpoints");
        markup.into()
    }
}

impl From<&Hint> for HintMarkup {
    fn from(hint: &Hint) -> Self {
        let stored = hint.text();
        let (mut parts, mut rest) = (Vec::new(), stored.as_str());
        while let Some((prose, after)) = rest.split_once('`')
            && let Some((code, after)) = after.split_once('`')
        {
            parts.extend([MarkupSpan::Prose(prose.to_owned()), MarkupSpan::from_code(code)]);
            rest = after;
        }
        parts.extend((!rest.is_empty()).then(|| MarkupSpan::Prose(rest.to_owned())));
        Self(parts)
    }
}

impl MarkupSpan {
    /// Classifies the text between two backticks.
    fn from_code(code: &str) -> Self {
        if let Some((program, arguments)) = code.split_once(' ')
            && let Ok(program) = program.parse()
        {
            return Self::Command {
                program,
                arguments: arguments.split(' ').map(str::to_owned).collect(),
            };
        }

        // Three dashes begin a line of PEM or YAML.
        if let Some(flags) = code.strip_prefix("--")
            && !flags.starts_with('-')
        {
            let (name, rest) = flags.split_at(flags.find([' ', '=']).unwrap_or(flags.len()));
            return Self::Flag { name: name.to_owned(), rest: rest.to_owned() };
        }

        match code.split_once('.') {
            None if code == "members" => Self::Field(code.to_owned()),
            Some(("cluster" | "connect" | "driver" | "hooks" | "host" | "policy", _)) => {
                Self::Field(code.to_owned())
            }
            _ => Self::Code(code.to_owned()),
        }
    }
}

impl fmt::Display for HintMarkup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|part| match part {
            MarkupSpan::Prose(words) => f.write_str(words),
            MarkupSpan::Command { program, arguments } => {
                write!(f, "`{program} {}`", arguments.join(" "))
            }
            MarkupSpan::Flag { name, rest } => write!(f, "`--{name}{rest}`"),
            MarkupSpan::Field(code) | MarkupSpan::Code(code) => write!(f, "`{code}`"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_help_keeps_its_text(words in "(`|`|--|-|=| |a|etcdplan |host\\.){0,12}") {
            assert_eq!(HintMarkup::from(&Hint::from(&words)).to_string(), words);
        }
    }
}
