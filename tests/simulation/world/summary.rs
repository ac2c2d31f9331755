//! The world in a few lines, for the end of a transcript.

use std::fmt;
use std::time::Duration;

use crate::world::certificates::{DAY, date};
use crate::world::{Host, Settings, World};

impl fmt::Display for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the members:")?;
        for member in self.newest().into_iter().flat_map(|replica| &replica.members) {
            let name = member.name.as_deref().unwrap_or("unstarted");
            write!(f, " {:x}={name} ({} at {})", member.id.0, member.role, member.peer_urls)?;
        }
        let mut used = self.hosts.iter().filter(|(_, it)| it.data.is_some() || it.aside.is_some());
        used.try_for_each(|(number, host)| write!(f, "\nhost {number}: {host}"))
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "3.{} is installed", self.installed)?;
        self.lacks.iter().try_for_each(|lack| write!(f, ", lacks {lack:?}"))?;
        for files in &self.tls {
            let Some(own) = &files.certificate else { continue };
            let day = own.expires.saturating_sub(date(Duration::ZERO)) / DAY.as_secs();
            write!(
                f,
                ", a certificate of {} until day {day} beside {:?}",
                own.issuer, files.trusted
            )?;
        }
        for listener in self.stored.iter().flat_map(Settings::client_listeners) {
            write!(f, ", {listener}")?;
        }
        if let Some(process) = &self.process {
            write!(f, ", 3.{} runs with the leader {:?}", process.minor, process.leader)?;
        }
        for (what, data) in [("data", &self.data), ("renamed data", &self.aside)] {
            let Some(data) = data else { continue };
            let (member, replica) = (data.member.0, &data.replica);
            let (cluster, version, writes) =
                (replica.cluster.number(), replica.version, replica.writes);
            write!(f, ", {what} of {member:x} in {cluster:x} (3.{version}, {writes} writes)")?;
        }
        self.last_words.iter().try_for_each(|words| write!(f, ", failed: {words}"))
    }
}
