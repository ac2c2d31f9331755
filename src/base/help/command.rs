//! An etcdplan command that a hint offers.

use std::fmt;

/// A whole command, or flags to add to the command that has just failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HintCommand {
    pub verb: Option<HintSubcommand>,
    pub flags: Vec<HintFlag>,
}

/// An etcdplan subcommand that a hint can suggest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum HintSubcommand {
    Plan,
    Apply,
    Recover,
    Doctor,
    Backup,
}

/// An etcdplan flag that a hint can suggest.
#[derive(Clone, Debug, PartialEq, Eq, strum::Display)]
pub enum HintFlag {
    #[strum(to_string = "--restart {0}")]
    Restart(HintMembers),
    #[strum(to_string = "--reboot {0}")]
    Reboot(HintMembers),
    #[strum(to_string = "--replace {0}")]
    Replace(HintMembers),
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
    DefragmentMembers(HintMembers),
    #[strum(to_string = "--allow-outage")]
    AllowOutage,
    #[strum(to_string = "--lost {0}")]
    Lost(HintMembers),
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
pub enum HintMembers {
    All,
    Named(Vec<String>),
    /// A placeholder such as `NAME`, which the operator replaces with member names.
    Placeholder(&'static str),
}

impl HintCommand {
    /// Adds a flag, and drops the flags that conflict with it. A flag of a different subcommand replaces
    /// the whole command.
    pub(crate) fn with(mut self, flag: HintFlag) -> Self {
        if let Some((own, needed)) = self.planner().zip(flag.planner())
            && own != needed
        {
            return needed.with([flag]);
        }

        // A member is restarted or replaced, and `all` names every member.
        self.flags.retain(|old| match (old, &flag) {
            (HintFlag::Restart(_), HintFlag::Restart(HintMembers::All)) => false,
            (HintFlag::Restart(restarted), HintFlag::Replace(replaced)) => restarted != replaced,
            (
                HintFlag::FreeSpace | HintFlag::Defragment { .. } | HintFlag::DefragmentMembers(_),
                _,
            ) => flag == HintFlag::AllowOutage,
            _ => *old != flag,
        });
        self.flags.push(flag);
        self
    }

    /// Adds each flag as [`Self::with`] does.
    pub(crate) fn with_all(&self, flags: impl IntoIterator<Item = HintFlag>) -> Self {
        flags.into_iter().fold(self.clone(), Self::with)
    }

    /// Returns the subcommand that previews this command, which is `plan` or `recover` for `apply`. For bare flags, it
    /// is inferred from the flags.
    pub(crate) fn planner(&self) -> Option<HintSubcommand> {
        let by_flags = self.flags.iter().find_map(HintFlag::planner);
        match self.verb {
            Some(HintSubcommand::Apply) => by_flags.or(Some(HintSubcommand::Plan)),
            verb => verb.or(by_flags),
        }
    }

    /// Whether this is a whole command that plans or performs a recovery.
    pub fn recovers(&self) -> bool {
        self.verb.is_some() && self.planner() == Some(HintSubcommand::Recover)
    }

    /// Turns `recover` into `apply`, unless it lacks a flag that tells `apply` to recover.
    pub(crate) fn applied(mut self) -> Self {
        let asks_for_recovery = |flag: &HintFlag| flag.planner() == Some(HintSubcommand::Recover);
        if self.recovers() && self.flags.iter().any(asks_for_recovery) {
            self.verb = Some(HintSubcommand::Apply);
        }
        self
    }

    /// Whether the command makes the members match the file, as opposed to upkeep or a recovery.
    pub(crate) fn applies_members(&self) -> bool {
        let is_upkeep = |flag: &HintFlag| {
            matches!(
                flag,
                HintFlag::FreeSpace | HintFlag::Defragment { .. } | HintFlag::DefragmentMembers(_)
            )
        };
        self.planner() == Some(HintSubcommand::Plan) && !self.flags.iter().any(is_upkeep)
    }

    /// Whether the flags describe a plan, and leave no name or path for the operator to fill in.
    pub(super) fn is_complete(&self) -> bool {
        self.flags.iter().all(|flag| match flag {
            HintFlag::Restart(members)
            | HintFlag::Reboot(members)
            | HintFlag::Replace(members)
            | HintFlag::DefragmentMembers(members)
            | HintFlag::Lost(members) => !matches!(members, HintMembers::Placeholder(_)),
            HintFlag::Trust | HintFlag::Backup(_) | HintFlag::Hosts => false,
            _ => true,
        })
    }

    /// Returns the command without the file, as in `apply --replace m3`.
    pub(crate) fn title(&self) -> String {
        self.after(self.verb.map(|verb| verb.to_string()))
    }

    /// Formats the flags, preceded by `start` if it is given.
    fn after(&self, start: Option<String>) -> String {
        start
            .into_iter()
            .chain(self.flags.iter().map(HintFlag::to_string))
            .collect::<Vec<_>>()
            .join(" ")
    }
}

impl HintSubcommand {
    pub(crate) fn with(self, flags: impl IntoIterator<Item = HintFlag>) -> HintCommand {
        HintCommand { verb: Some(self), flags: flags.into_iter().collect() }
    }
}

impl HintFlag {
    pub(crate) const RESTART_ALL: Self = Self::Restart(HintMembers::All);

    pub(crate) fn restart(member: impl fmt::Display) -> Self {
        Self::Restart(HintMembers::named([member]))
    }

    pub(crate) fn replace(member: impl fmt::Display) -> Self {
        Self::Replace(HintMembers::named([member]))
    }

    pub(crate) fn lost(member: impl fmt::Display) -> Self {
        Self::Lost(HintMembers::named([member]))
    }

    pub(crate) fn and(self, other: Self) -> HintCommand {
        HintCommand::from(self).with(other)
    }

    /// Returns the subcommand that plans what this flag asks for: `plan` or `recover`. `None` if the flag implies
    /// neither.
    const fn planner(&self) -> Option<HintSubcommand> {
        use HintFlag::{
            Bootstrap, Defragment, Downgrade, FreeSpace, Refresh, Replace, Restart, Trust,
        };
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
            | Defragment { .. } => Some(HintSubcommand::Plan),
            Self::Lost(_) | Self::InPlace | Self::Backup(_) | Self::ForeignBackup => {
                Some(HintSubcommand::Recover)
            }
            Self::AllowOutage | Self::Hosts => None,
        }
    }
}

impl HintMembers {
    pub(crate) const NAME: Self = Self::Placeholder("NAME");
    pub(crate) const OTHERS: Self = Self::Placeholder("OTHERS");

    pub(crate) fn named(names: impl IntoIterator<Item = impl fmt::Display>) -> Self {
        let mut names: Vec<_> = names.into_iter().map(|name| name.to_string()).collect();
        names.sort();
        Self::Named(names)
    }
}

impl From<HintSubcommand> for HintCommand {
    fn from(verb: HintSubcommand) -> Self {
        verb.with([])
    }
}

impl From<HintFlag> for HintCommand {
    fn from(flag: HintFlag) -> Self {
        Self { verb: None, flags: vec![flag] }
    }
}

/// Formats the command for a hint. The file appears as the placeholder `FILE`, which the output formats fill in, so
/// that no plan id depends on how a command was typed.
impl fmt::Display for HintCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.after(self.verb.map(|verb| format!("etcdplan {verb} -f FILE"))))
    }
}

impl fmt::Display for HintMembers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all"),
            Self::Named(names) => f.write_str(&shell_words::quote(&names.join(","))),
            Self::Placeholder(word) => f.write_str(word),
        }
    }
}
