//! A help as the program sees it: prose that only people read, and the commands, flags and fields within it.
//!
//! A finding is released, and saved plans hold theirs, so a help is stored as a [`Text`] with its code in backticks. Only
//! this file reads that form. Each format renders its words from the parts, and none looks into the prose.

use std::fmt;

use strum::{EnumIter, IntoEnumIterator as _};

use crate::base::text::Text;

/// Begins a help that continues the one before it.
pub(crate) const THEN: &str = "then ";

/// Begins the first step of a second way.
pub(crate) const ALTERNATIVE: &str = "or, ";

/// Begins the title of a way that keeps some data, and gives other data up.
pub(crate) const TO_KEEP: &str = "to keep the data of ";

/// The help for a panic, and for a fault whose cause etcdplan has not found.
pub(crate) const HOW_TO_REPORT: &str = "to report this, run the same command with `ETCDPLAN_LOG=debug`, and send all \
    of its output to the maintainers of etcdplan";

/// The plan of a move needs each of its hosts.
pub(crate) const CONTINUE_THE_MOVE: &str = "if a move was interrupted, and no host is lost: run that command again, with its file or its saved plan";

/// The way around the outage of one or two voters.
pub(crate) const GROW_FIRST: &str = "grow to three voters first";

pub(crate) const NEW_HOST: &str =
    "if its host is gone, replace its entry in the file with one for a new host";

/// One way to fix a problem.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Help(pub Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Prose(String),
    Command {
        program: Program,
        arguments: Vec<String>,
    },
    /// Flags for the same command, or for etcd. `name` is the first one without its dashes, and `rest` all that follows.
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

/// The helps that the program itself must recognize, to drop them or to word them for another reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter, strum::Display, strum::IntoStaticStr)]
pub(crate) enum Remedy {
    #[strum(to_string = "free space: `etcdplan apply -f FILE --free-space`")]
    FreeSpace,
    #[strum(to_string = "if a majority is lost for good: `etcdplan recover -f FILE`")]
    Recover,
    #[strum(
        to_string = "if only this machine cannot reach the members: run the command elsewhere, or pass `--endpoints`"
    )]
    LookElsewhere,
    #[strum(to_string = "name both: `--cert` and `--key`, or `connect.certFile` and `keyFile`")]
    NameKeyPair,
    #[strum(
        to_string = "renew the certificate at the same path: etcd reloads it at each TLS handshake"
    )]
    RenewInPlace,
    #[strum(to_string = "renew the certificate; if it is new, check the clock of the host")]
    RenewOnHost,
    #[strum(
        to_string = "renew it on that member; if it should be valid, check this machine's clock"
    )]
    RenewOnMember,
    #[strum(to_string = "renew it")]
    RenewOwn,
}

impl Remedy {
    pub(crate) fn stored_as(help: &Text) -> Option<Self> {
        Self::iter().find(|remedy| Text::from(remedy) == *help)
    }
}

impl Help {
    /// What remains equal if the same advice is given for several hosts.
    pub(crate) fn without_commands(mut self) -> Self {
        self.0.retain(|part| !matches!(part, Part::Command { .. }));
        self
    }

    /// The command or the flags that it offers: they end the help, after a colon.
    pub(crate) fn offer(&self) -> Option<&Part> {
        let [.., Part::Prose(lead_in), last] = self.0.as_slice() else { return None };
        let is_own =
            matches!(last, Part::Command { program: Program::Etcdplan, .. } | Part::Flag { .. });
        (is_own && lead_in.ends_with(": ")).then_some(last)
    }

    /// Whether it offers this command of etcdplan.
    pub(crate) fn offers(&self, verb: &str) -> bool {
        matches!(self.offer(), Some(Part::Command { arguments, .. })
            if arguments.first().is_some_and(|first| first == verb))
    }

    /// The clause that says when it applies, such as "if its data is lost, ". Empty if it always does.
    pub(crate) fn condition(&self) -> String {
        let words = self.to_string();
        let end = [", ", ": "].iter().filter_map(|mark| words.find(mark)).min();
        let clause = end.and_then(|end| words.get(..end));
        let clause =
            clause.filter(|it| ["if ", "only if ", "to "].iter().any(|word| it.starts_with(word)));
        clause.map(|clause| format!("{clause}, ")).unwrap_or_default()
    }

    /// Whether it begins another way than the helps before it.
    pub(crate) fn is_alternative(&self) -> bool {
        matches!(self.0.first(), Some(Part::Prose(words)) if words.starts_with(ALTERNATIVE))
    }

    /// Words a step that must come first. That step takes over the place of this help in its sequence.
    pub(crate) fn insert_step_before(&mut self, step: &str) -> String {
        let Some(Part::Prose(words)) = self.0.first_mut() else { return step.to_owned() };
        let is_titled = [ALTERNATIVE, TO_KEEP].iter().any(|start| words.starts_with(start));
        let title = words.split_once(": ").filter(|(_, rest)| is_titled && !rest.is_empty());
        let (lead, rest) = match (title, words.strip_prefix(THEN)) {
            (Some((title, rest)), _) => (format!("{title}: "), rest),
            (None, Some(rest)) => (THEN.to_owned(), rest),
            (None, None) => (String::new(), words.as_str()),
        };
        *words = format!("{THEN}{rest}");
        lead + step
    }
}

impl From<&Text> for Help {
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

impl fmt::Display for Help {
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

    /// Saved plans have these sentences, and would be rendered differently after a rewording.
    #[test]
    fn released_remedies_are_recognized() {
        for released in [
            "free space: `etcdplan apply -f FILE --free-space`",
            "if a majority is lost for good: `etcdplan recover -f FILE`",
            "if only this machine cannot reach the members: run the command elsewhere, or pass `--endpoints`",
            "name both: `--cert` and `--key`, or `connect.certFile` and `keyFile`",
        ] {
            assert!(Remedy::stored_as(&released.into()).is_some(), "{released}");
        }
    }

    proptest::proptest! {
        #[test]
        fn a_help_keeps_its_text(words in "(`|`|--|-|=| |a|etcdplan |host\\.){0,12}") {
            assert_eq!(Help::from(&Text::from(&words)).to_string(), words);
        }
    }
}
