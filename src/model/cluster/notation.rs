//! A cluster in one line, for messages and logs: `voters=(m1* m2! m3) learners=(m4?)`.
//!
//! `*` leads, `~` behind, `^` without a leader, `|` unreachable for its peers, `#` corrupt, `?` not started,
//! `%` unreachable from here, `!` dead, `-` stopped, `--` without data, `@3.6` its version.

use std::fmt;

use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::model::{ClusterModel, Member};

impl Health {
    /// The mark that follows a member's name.
    pub const fn mark(self) -> &'static str {
        match self {
            Self::Healthy => "",
            Self::Behind => "~",
            Self::Leaderless => "^",
            Self::Isolated => "|",
            Self::Corrupt => "#",
            Self::Unstarted => "?",
            Self::Unknown => "%",
            Self::Dead => "!",
            Self::Stopped => "-",
            Self::Wiped => "--",
        }
    }
}

impl fmt::Display for ClusterModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let written = |(name, member): (&Name, &Member)| {
            let leads = if self.leads(name) { "*" } else { "" };
            let version = member.version.as_ref().map(|version| format!("@{version}"));
            let (health, version) = (member.health.mark(), version.unwrap_or_default());
            format!("{name}{leads}{health}{version}")
        };

        let groups = [
            ("voters", self.voters().map(written).collect::<Vec<_>>()),
            ("learners", self.learners().map(written).collect()),
            ("leftover", self.leftover.iter().map(Name::to_string).collect()),
            ("disturbances", self.disturbances.iter().map(ToString::to_string).collect()),
        ];

        let shown = groups.iter().filter(|(title, words)| *title == "voters" || !words.is_empty());
        let shown = shown.map(|(title, words)| format!("{title}=({})", words.join(" ")));
        f.write_str(&shown.collect::<Vec<_>>().join(" "))
    }
}
