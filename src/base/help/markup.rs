//! The code spans of a stored hint, which the output formats complete or translate.
//!
//! A saved plan holds its hints as text, and must look the same as a new plan. So the formats work on that stored form,
//! and only on what is in backticks. Nothing is planned or decided from it.

use std::fmt;

use crate::base::text::Text;

/// A stored hint, split into prose and code spans.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Markup(pub Vec<Part>);

/// One span of a stored hint.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Prose(String),
    Command {
        program: Program,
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
pub(crate) enum Program {
    Etcdplan,
    Etcdctl,
    Etcdutl,
    Ssh,
}

impl Markup {
    /// Removes the commands, so that the same hint for different hosts compares equal.
    pub(crate) fn without_commands(mut self) -> Self {
        self.0.retain(|part| !matches!(part, Part::Command { .. }));
        self
    }
}

impl From<&Text> for Markup {
    fn from(stored: &Text) -> Self {
        let (mut parts, mut rest) = (Vec::new(), stored.as_str());
        while let Some((prose, after)) = rest.split_once('`')
            && let Some((code, after)) = after.split_once('`')
        {
            parts.extend([Part::Prose(prose.to_owned()), Part::from_code(code)]);
            rest = after;
        }
        parts.extend((!rest.is_empty()).then(|| Part::Prose(rest.to_owned())));
        Self(parts)
    }
}

impl Part {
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

impl fmt::Display for Markup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|part| match part {
            Part::Prose(words) => f.write_str(words),
            Part::Command { program, arguments } => {
                write!(f, "`{program} {}`", arguments.join(" "))
            }
            Part::Flag { name, rest } => write!(f, "`--{name}{rest}`"),
            Part::Field(code) | Part::Code(code) => write!(f, "`{code}`"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_help_keeps_its_text(words in "(`|`|--|-|=| |a|etcdplan |host\\.){0,12}") {
            assert_eq!(Markup::from(&Text::from(&words)).to_string(), words);
        }
    }
}
