//! Which of the hosts that were read a job works on.

use crate::model::evidence::hosts::{HostFacts, MemberSite, MemberSites};
use crate::plan::job::Job;

impl Job {
    /// The site at which the job works. A member starts at the location in its entry, and stops at its current
    /// location.
    pub(crate) fn site<'s>(&self, sites: &'s MemberSites) -> Option<&'s MemberSite> {
        let of_member = self.live.as_ref().and_then(|live| sites.of_member(live.id));
        let of_entry = self.entry.as_ref().and_then(|entry| sites.of_entry(&entry.name));
        let both = if self.keeps_down() { [of_member, of_entry] } else { [of_entry, of_member] };
        both.into_iter().flatten().min_by_key(|site| site.host != self.origin().host)
    }

    /// Returns the facts of the job's host, if they could be read.
    pub(crate) fn facts<'s>(&self, sites: &'s MemberSites) -> Option<&'s HostFacts> {
        Some(self.at_own_location(self.site(sites)?.facts().ok()?))
    }

    /// Returns the facts of the location that the job uses. A new member starts at the file's location, wherever the
    /// old one has run.
    pub(crate) fn at_own_location<'s>(&self, facts: &'s HostFacts) -> &'s HostFacts {
        match &facts.relocation {
            Some(relocation) if self.starts() && self.is_new() => &relocation.destination,
            _ => facts,
        }
    }
}
