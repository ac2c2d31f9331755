//! The command at the end of a help, as a request to the planner.

use std::collections::BTreeSet;

use super::Advisor;
use crate::base::help::{Help, Part, Program};
use crate::base::text::Text;
use crate::cluster::member::Name;
use crate::plan::request::{ChangeRequest, Request, Task, UpkeepRequest};

pub(super) struct Offer {
    pub request: Request,
    /// `--lost`.
    pub lost: BTreeSet<Name>,
    /// `apply`, `plan` or `recover`. Absent if the help has only flags.
    verb: Option<String>,
    flags: Vec<String>,
}

impl Offer {
    /// `None`: the help offers no plan, or one that needs more of the operator, such as a name or a backup.
    pub(super) fn in_help(help: &Text, advisor: Advisor<'_>) -> Option<Self> {
        let help = Help::from(help);
        let base = advisor.refused.cloned().unwrap_or_default();
        let (verb, flags) = match help.offer()? {
            Part::Command { arguments, .. } => match arguments.as_slice() {
                [verb, flag, _file, flags @ ..] if flag == "-f" => (Some(verb), flags.join(" ")),
                _ => return None,
            },
            Part::Flag { name, rest } => (None, format!("--{name}{rest}")),
            _ => return None,
        };
        let request = match verb.map(String::as_str) {
            None => base,
            Some("apply" | "plan") => {
                Request { task: Task::default(), allow_outage: false, ..base }
            }
            Some("recover") => {
                Request { task: Task::Recover { in_place: false }, allow_outage: false, ..base }
            }
            Some(_) => return None,
        };
        let flags = shell_words::split(&flags).ok()?;
        let mut offer =
            Self { request, lost: BTreeSet::new(), verb: verb.cloned(), flags: flags.clone() };
        let mut words = flags.iter().map(String::as_str);
        while let Some(flag) = words.next() {
            offer.add(flag, &mut words, advisor)?;
        }
        Some(offer)
    }

    pub(super) const fn is_whole_command(&self) -> bool {
        self.verb.is_some()
    }

    /// Its words without the file, as in `apply --replace m3`.
    pub(super) fn title(&self) -> String {
        shell_words::join(self.verb.iter().chain(&self.flags))
    }

    /// The help of a refusal of this command. If it offers only flags, they are added to this command.
    pub(super) fn continued_by(&self, remedy: &Text) -> Text {
        let mut remedy = Help::from(remedy);
        let Some(Part::Flag { name, rest }) = remedy.offer().cloned() else { return remedy.into() };
        // The operator has yet to give its value.
        if name == "endpoints" {
            return remedy.into();
        }
        let added = format!("--{name}{rest}");
        // A member is restarted or replaced, and `all` names every member.
        let is_overruled = |pair: &[String]| {
            matches!(pair, [flag, member] if flag == "--restart"
                && (added == "--restart all" || added == format!("--replace {member}")))
        };
        let pairs = self.flags.chunk_by(|_, next| !next.starts_with("--"));
        let kept = pairs.filter(|pair| !is_overruled(pair)).map(shell_words::join);
        let flags: Vec<_> = kept.filter(|kept| *kept != added).chain([added.clone()]).collect();
        remedy.0.pop();
        remedy.0.push(match &self.verb {
            Some(verb) => Part::Command {
                program: Program::Etcdplan,
                arguments: [vec![verb.clone(), "-f FILE".to_owned()], flags].concat(),
            },
            None => Part::Code(flags.join(" ")),
        });
        remedy.into()
    }

    fn add<'w>(
        &mut self,
        flag: &str,
        words: &mut impl Iterator<Item = &'w str>,
        advisor: Advisor<'_>,
    ) -> Option<()> {
        let mut names = || -> Option<BTreeSet<Name>> {
            match words.next()? {
                "NAME" | "OTHERS" => None,
                "all" => Some(advisor.topology.members.iter().map(|it| it.name.clone()).collect()),
                names => Some(names.split(',').map(Name::from).collect()),
            }
        };
        match (flag, &mut self.request.task) {
            ("--allow-outage", _) => self.request.allow_outage = true,
            ("--lost", Task::Recover { .. }) => self.lost.extend(names()?),
            ("--in-place", Task::Recover { in_place }) => *in_place = true,
            ("--free-space", task) => *task = Task::Upkeep(UpkeepRequest::FreeSpace),
            ("--defragment", task) => {
                let members = Some(names()?.into_iter().collect());
                *task = Task::Upkeep(UpkeepRequest::Defragment { members, if_free: None });
            }
            ("--if-free", Task::Upkeep(UpkeepRequest::Defragment { members, if_free })) => {
                (*members, *if_free) = (None, Some(words.next()?.parse().ok()?));
            }
            ("--restart", task) => change(task)?.members.restart.extend(names()?),
            ("--replace", task) => {
                let (asked, names) = (&mut change(task)?.members, names()?);
                asked.restart.retain(|name| !names.contains(name));
                asked.replace.extend(names);
            }
            _ => return None,
        }
        Some(())
    }
}

/// These flags do not go with upkeep or a reboot, so a help that has them means a command of its own.
fn change(task: &mut Task) -> Option<&mut ChangeRequest> {
    if !matches!(task, Task::Change(asked) if !asked.reboots) {
        *task = Task::default();
    }
    if let Task::Change(asked) = task { Some(asked) } else { None }
}
