//! An etcdplan command that a hint offers.

use std::fmt;

/// A whole command, or flags to add to the command that has just failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Command {
    pub verb: Option<Verb>,
    pub flags: Vec<Flag>,
}

/// An etcdplan subcommand that a hint can suggest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Verb {
    Plan,
    Apply,
    Recover,
    Doctor,
    Backup,
}

/// An etcdplan flag that a hint can suggest.
#[derive(Clone, Debug, PartialEq, Eq, strum::Display)]
pub(crate) enum Flag {
    #[strum(to_string = "--restart {0}")]
    Restart(Members),
    #[strum(to_string = "--reboot {0}")]
    Reboot(Members),
    #[strum(to_string = "--replace {0}")]
    Replace(Members),
    #[strum(to_string = "--trust NAME")]
    Trust,
    #[strum(to_string = "--refresh")]
    Refresh,
    #[strum(to_string = "--downgrade")]
    Downgrade,
    #[strum(to_string = "--bootstrap")]
    Bootstrap,
    #[strum(to_string = "--free-space")]
    FreeSpace,
    #[strum(to_string = "--defragment all --if-free {percent}%")]
    Defragment { percent: u8 },
    #[strum(to_string = "--defragment {0}")]
    DefragmentMembers(Members),
    #[strum(to_string = "--allow-outage")]
    AllowOutage,
    #[strum(to_string = "--lost {0}")]
    Lost(Members),
    #[strum(to_string = "--in-place")]
    InPlace,
    /// The path of the backup, quoted for a shell.
    #[strum(to_string = "--backup {0}")]
    Backup(String),
    #[strum(to_string = "--foreign-backup")]
    ForeignBackup,
    #[strum(to_string = "--hosts")]
    Hosts,
}

/// The members that a suggested flag names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Members {
    All,
    Named(Vec<String>),
    /// A placeholder such as `NAME`, which the operator replaces with member names.
    Placeholder(&'static str),
}

impl Command {
    /// Adds a flag, and drops the flags that conflict with it. A flag of a different subcommand replaces
    /// the whole command.
    pub(crate) fn with(mut self, flag: Flag) -> Self {
        if let Some((own, needed)) = self.planner().zip(flag.planner())
            && own != needed
        {
            return needed.with([flag]);
        }

        // A member is restarted or replaced, and `all` names every member.
        self.flags.retain(|old| match (old, &flag) {
            (Flag::Restart(_), Flag::Restart(Members::All)) => false,
            (Flag::Restart(restarted), Flag::Replace(replaced)) => restarted != replaced,
            (Flag::FreeSpace | Flag::Defragment { .. } | Flag::DefragmentMembers(_), _) => {
                flag == Flag::AllowOutage
            }
            _ => *old != flag,
        });
        self.flags.push(flag);
        self
    }

    /// Returns the subcommand that previews this command: its own, with `plan` for `apply`, or else the one that its
    /// flags require.
    pub(crate) fn planner(&self) -> Option<Verb> {
        self.verb.map(Verb::read_only).or_else(|| self.flags.iter().find_map(Flag::planner))
    }

    /// Returns the command without the file, as in `apply --replace m3`.
    pub(crate) fn title(&self) -> String {
        self.after(self.verb.map(|verb| verb.to_string()))
    }

    /// Formats the flags, preceded by `start` if it is given.
    fn after(&self, start: Option<String>) -> String {
        start
            .into_iter()
            .chain(self.flags.iter().map(Flag::to_string))
            .collect::<Vec<_>>()
            .join(" ")
    }
}

impl Verb {
    pub(super) fn read_only(self) -> Self {
        if self == Self::Apply { Self::Plan } else { self }
    }

    pub(crate) fn with(self, flags: impl IntoIterator<Item = Flag>) -> Command {
        Command { verb: Some(self), flags: flags.into_iter().collect() }
    }
}

impl Flag {
    pub(crate) const RESTART_ALL: Self = Self::Restart(Members::All);

    pub(crate) fn restart(member: impl fmt::Display) -> Self {
        Self::Restart(Members::named([member]))
    }

    pub(crate) fn replace(member: impl fmt::Display) -> Self {
        Self::Replace(Members::named([member]))
    }

    pub(crate) fn lost(member: impl fmt::Display) -> Self {
        Self::Lost(Members::named([member]))
    }

    pub(crate) fn and(self, other: Self) -> Command {
        Command::from(self).with(other)
    }

    /// Returns `plan` or `recover` if the flag is specific to that subcommand.
    const fn planner(&self) -> Option<Verb> {
        use Flag::{Bootstrap, Defragment, Downgrade, FreeSpace, Refresh, Replace, Restart, Trust};
        match self {
            Restart(_)
            | Replace(_)
            | Self::Reboot(_)
            | Self::DefragmentMembers(_)
            | Trust
            | Refresh
            | Downgrade
            | Bootstrap
            | FreeSpace
            | Defragment { .. } => Some(Verb::Plan),
            Self::Lost(_) | Self::InPlace | Self::Backup(_) | Self::ForeignBackup => {
                Some(Verb::Recover)
            }
            Self::AllowOutage | Self::Hosts => None,
        }
    }
}

impl Members {
    pub(crate) const NAME: Self = Self::Placeholder("NAME");
    pub(crate) const OTHERS: Self = Self::Placeholder("OTHERS");

    pub(crate) fn named(names: impl IntoIterator<Item = impl fmt::Display>) -> Self {
        let mut names: Vec<_> = names.into_iter().map(|name| name.to_string()).collect();
        names.sort();
        Self::Named(names)
    }
}

impl From<Verb> for Command {
    fn from(verb: Verb) -> Self {
        verb.with([])
    }
}

impl From<Flag> for Command {
    fn from(flag: Flag) -> Self {
        Self { verb: None, flags: vec![flag] }
    }
}

/// Prints the placeholder `FILE`, which the output formats fill in, so that no plan id depends on how a
/// command was typed.
impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.after(self.verb.map(|verb| format!("etcdplan {verb} -f FILE"))))
    }
}

impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all"),
            Self::Named(names) => f.write_str(&shell_words::quote(&names.join(","))),
            Self::Placeholder(word) => f.write_str(word),
        }
    }
}
