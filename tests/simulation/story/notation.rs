//! Writes a story as text, and reads it back.

use crate::story::{
    Blow, Command, Entry, Fault, File, Flags, Incident, Line, Mishap, Poison, Repair, Site, Story,
    TlsSection,
};
use std::fmt::{self, Display};
use std::str::FromStr;

pub(super) fn joined(words: &[impl Display], between: &str) -> String {
    words.iter().map(ToString::to_string).collect::<Vec<_>>().join(between)
}

pub(super) fn parsed<T: FromStr>(word: &str) -> Result<T, String> {
    word.parse().map_err(|_| format!("cannot read `{word}`"))
}

pub(super) fn parsed_list<T: FromStr, All: FromIterator<T>>(list: &str) -> Result<All, String> {
    list.split(',').map(parsed).collect()
}

impl Display for Story {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cluster {} driver={}", self.file, self.site.driver)?;
        if !self.site.hooks.is_empty() {
            write!(f, " hooks={}", joined(&self.site.hooks, ","))?;
        }
        if !self.site.policies.is_empty() {
            write!(f, " policy={}", joined(&self.site.policies, ","))?;
        }
        if let Some(Poison { source, symptom, seconds }) = self.site.poison {
            write!(f, " poison={source}/{symptom}/{seconds}")?;
        }
        if self.site.provisions {
            f.write_str(" hosts=provided")?;
        } else if self.site.has_bare_hosts {
            f.write_str(" hosts=bare")?;
        }
        for (key, cas) in ["unlisted", "peer-unlisted"].into_iter().zip(&self.site.unlisted) {
            if !cas.is_empty() {
                write!(f, " {key}={}", joined(&Vec::from_iter(cas), ","))?;
            }
        }
        if self.site.is_kubernetes {
            f.write_str(" clients=kubernetes")?;
        }
        if self.site.lacks_record {
            f.write_str(" record=none")?;
        }
        if self.site.joins_stall {
            f.write_str(" joins=stall")?;
        }
        if self.site.stops_slowly {
            f.write_str(" stops=slow")?;
        }
        if self.site.has_idle_clients {
            f.write_str(" clients=idle")?;
        }
        self.lines.iter().try_for_each(|line| write!(f, "\n{line}"))
    }
}

impl FromStr for Story {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut lines = text.lines().filter(|line| !line.starts_with('#'));
        let first = lines.next().and_then(|line| line.strip_prefix("cluster "));
        let (mut site, mut file) = (Site::default(), Vec::new());
        for word in first.ok_or("a story begins with `cluster`")?.split(' ') {
            match word.split_once('=') {
                Some(("driver", driver)) => site.driver = parsed(driver)?,
                Some(("hooks", list)) => site.hooks = parsed_list(list)?,
                Some(("policy", list)) => site.policies = parsed_list(list)?,
                Some(("unlisted", list)) => site.unlisted[0] = parsed_list(list)?,
                Some(("peer-unlisted", list)) => site.unlisted[1] = parsed_list(list)?,
                Some(("poison", poison)) => site.poison = Some(poison.parse()?),
                Some(("hosts", "bare")) => site.has_bare_hosts = true,
                Some(("hosts", "provided")) => {
                    (site.has_bare_hosts, site.provisions) = (true, true);
                }
                Some(("record", "none")) => site.lacks_record = true,
                Some(("joins", "stall")) => site.joins_stall = true,
                Some(("stops", "slow")) => site.stops_slowly = true,
                Some(("clients", "kubernetes")) => site.is_kubernetes = true,
                Some(("clients", "idle")) => site.has_idle_clients = true,
                _ => file.push(word),
            }
        }
        let lines = lines.map(str::parse).collect::<Result<_, _>>()?;
        Ok(Self { file: file.join(" ").parse()?, site, lines })
    }
}

impl FromStr for Poison {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let [source, symptom, seconds] = text.split('/').collect::<Vec<_>>()[..] else {
            return Err(format!("cannot read `{text}`"));
        };
        Ok(Self { source: parsed(source)?, symptom: parsed(symptom)?, seconds: parsed(seconds)? })
    }
}

impl Display for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} version=3.{}", joined(&self.members, " "), self.minor)?;
        self.heartbeat.iter().try_for_each(|heartbeat| write!(f, " heartbeat={heartbeat}"))?;
        self.tls.fmt(f)?;
        match self.quota {
            Some(1) => Ok(()),
            Some(units) => write!(f, " quota={units}"),
            None => f.write_str(" quota=none"),
        }
    }
}

impl FromStr for File {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut file = Self {
            members: Vec::new(),
            minor: 5,
            quota: Some(1),
            heartbeat: None,
            tls: TlsSection::default(),
        };
        for word in text.split(' ') {
            match word.split_once('=') {
                Some(("version", version)) => {
                    file.minor = parsed(version.trim_start_matches("3."))?;
                }
                Some(("heartbeat", heartbeat)) => file.heartbeat = Some(parsed(heartbeat)?),
                Some(("quota", "none")) => file.quota = None,
                Some(("quota", quota)) => file.quota = Some(parsed(quota)?),
                Some((key, value)) => file.tls.set(key, value)?,
                None => file.members.push(word.parse()?),
            }
        }
        Ok(file)
    }
}

impl Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let usual = Self::new(self.number);
        let marks = [
            (self.host != usual.host, format!("@{}", self.host)),
            (self.peer_port != usual.peer_port, format!(":{}", self.peer_port)),
            (self.client_port != usual.client_port, "+".to_owned()),
            (self.has_tls, "/tls".to_owned()),
            (self.copies, "/copy".to_owned()),
            (self.is_learner, "/learner".to_owned()),
            (self.stays_in_place, "/inPlace".to_owned()),
        ];
        let marks = marks.into_iter().filter(|(is_set, _)| *is_set).map(|(_, mark)| mark);
        write!(f, "{}{}", self.name(), marks.collect::<String>())
    }
}

impl FromStr for Entry {
    type Err = String;

    fn from_str(word: &str) -> Result<Self, String> {
        let number_after = |mark: char| {
            let (_, rest) = word.split_once(mark)?;
            rest.split(|c: char| !c.is_ascii_digit()).next()
        };
        let mut entry =
            Self::new(parsed(number_after('m').ok_or(format!("no member: `{word}`"))?)?);
        entry.host = number_after('@').map_or(Ok(entry.host), parsed)?;
        entry.peer_port = number_after(':').map_or(Ok(entry.peer_port), parsed)?;
        if word.contains('+') {
            entry.client_port = 2479;
        }
        (entry.copies, entry.is_learner) = (word.contains("/copy"), word.contains("/learner"));
        (entry.has_tls, entry.stays_in_place) = (word.contains("/tls"), word.contains("/inPlace"));
        Ok(entry)
    }
}

impl Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(file) => write!(f, "file {file}"),
            Self::Run(command, None) => command.fmt(f),
            Self::Run(command, Some(Mishap { blow, moment, target, nth })) => {
                write!(f, "{command} ! {blow} {moment} {target} {nth}")
            }
            Self::Fault(fault) => fault.fmt(f),
            Self::Repair(Repair { kind, host }) => write!(f, "{kind} {host}"),
            Self::NextPrepare(misdeed) => write!(f, "next-prepare {misdeed}"),
            Self::Incident(incident) => incident.fmt(f),
            Self::Revert => f.write_str("revert"),
            Self::Handover => f.write_str("handover"),
            Self::Erase => f.write_str("erase"),
        }
    }
}

impl FromStr for Line {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some(file) = text.strip_prefix("file ") {
            return file.parse().map(Self::File);
        }
        if let Some(misdeed) = text.strip_prefix("next-prepare ") {
            return parsed(misdeed).map(Self::NextPrepare);
        }
        if text == "handover" {
            return Ok(Self::Handover);
        }
        if text == "revert" {
            return Ok(Self::Revert);
        }
        if text == "erase" {
            return Ok(Self::Erase);
        }
        if let Ok(incident) = text.parse() {
            return Ok(Self::Incident(incident));
        }
        if let Ok(fault) = text.parse() {
            return Ok(Self::Fault(fault));
        }
        if let Some((kind, host)) = text.split_once(' ')
            && let Ok(kind) = kind.parse()
        {
            return Ok(Self::Repair(Repair { kind, host: parsed(host)? }));
        }
        let Some((command, mishap)) = text.split_once(" ! ") else {
            return Ok(Self::Run(text.parse()?, None));
        };
        let [nth, target, moment, blow] = mishap.rsplitn(4, ' ').collect::<Vec<_>>()[..] else {
            return Err(format!("cannot read `{mishap}`"));
        };
        let blow = parsed(blow).map(Blow::Accident).or_else(|_| blow.parse().map(Blow::Fault))?;
        let (moment, target, nth) = (parsed(moment)?, parsed(target)?, parsed(nth)?);
        Ok(Self::Run(command.parse()?, Some(Mishap { blow, moment, target, nth })))
    }
}

impl Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Apply(flags) => write!(f, "apply{flags}"),
            Self::Plan(flags) => write!(f, "plan{flags}"),
            Self::ApplySaved(back) => write!(f, "apply-saved {back}"),
            Self::Recover(flags) => write!(f, "recover{flags}"),
            Self::Backup => f.write_str("backup"),
            Self::Status => f.write_str("status"),
            Self::Help => f.write_str("help"),
            Self::Doctor => f.write_str("doctor"),
        }
    }
}

impl FromStr for Command {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (command, rest) = text.split_once(' ').unwrap_or((text, ""));
        Ok(match command {
            "apply" => Self::Apply(rest.parse()?),
            "plan" => Self::Plan(rest.parse()?),
            "apply-saved" => Self::ApplySaved(parsed(rest)?),
            "recover" => Self::Recover(rest.parse()?),
            "backup" => Self::Backup,
            "status" => Self::Status,
            "help" => Self::Help,
            "doctor" => Self::Doctor,
            _ => return Err(format!("cannot read `{text}`")),
        })
    }
}

/// Each flag has a space before it.
impl Display for Flags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.switches.iter().try_for_each(|switch| write!(f, " --{switch}"))?;
        let lists = [
            ("restart", &self.restart),
            ("reboot", &self.reboot),
            ("replace", &self.replace),
            ("defragment", &self.defragment),
            ("lost", &self.lost),
        ];
        for (flag, names) in lists.into_iter().filter(|(_, names)| !names.is_empty()) {
            write!(f, " --{flag} {}", names.join(","))?;
        }
        self.until.iter().try_for_each(|until| write!(f, " --until {until}"))
    }
}

impl FromStr for Flags {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut flags = Self::default();
        for flag in text.split("--").map(str::trim).filter(|flag| !flag.is_empty()) {
            let (flag, value) = flag.split_once(' ').unwrap_or((flag, ""));
            let names = value.split(',').map(str::to_owned);
            match flag {
                "restart" => flags.restart.extend(names),
                "reboot" => flags.reboot.extend(names),
                "replace" => flags.replace.extend(names),
                "defragment" => flags.defragment.extend(names),
                "lost" => flags.lost.extend(names),
                "until" => flags.until = Some(parsed(value)?),
                _ => flags.switches.push(parsed(flag)?),
            }
        }
        Ok(flags)
    }
}

impl Display for Blow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Accident(accident) => accident.fmt(f),
            Self::Fault(fault) => fault.fmt(f),
        }
    }
}

impl Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.host)
    }
}

impl FromStr for Fault {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (kind, host) = text.split_once(' ').ok_or(format!("cannot read `{text}`"))?;
        Ok(Self { kind: parsed(kind)?, host: parsed(host)? })
    }
}

impl Display for Incident {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::DaysPass(days) => write!(f, "days {days}"),
            Self::OtherBinary(host) => write!(f, "other-binary {host}"),
            Self::Clock(host, minutes) => write!(f, "clock {host} {minutes}"),
            Self::OperatorClock(minutes) => write!(f, "operator-clock {minutes}"),
            Self::Without(supply) => write!(f, "without {supply}"),
            Self::With(supply) => write!(f, "with {supply}"),
        }
    }
}

impl FromStr for Incident {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(' ') {
            Some(("days", days)) => parsed(days).map(Self::DaysPass),
            Some(("other-binary", host)) => parsed(host).map(Self::OtherBinary),
            Some(("clock", rest)) => {
                let (host, minutes) = rest.split_once(' ').unwrap_or((rest, ""));
                Ok(Self::Clock(parsed(host)?, parsed(minutes)?))
            }
            Some(("operator-clock", minutes)) => parsed(minutes).map(Self::OperatorClock),
            Some(("without", supply)) => parsed(supply).map(Self::Without),
            Some(("with", supply)) => parsed(supply).map(Self::With),
            _ => Err(format!("cannot read `{text}`")),
        }
    }
}
