//! Fits the hosts of a recording to a topology file that was edited after they were recorded.
//!
//! What the recording cannot know is left to `apply`, and the plan assumes the most that `apply` may then do.

use crate::plan::deferred_checks::deferred_check;
use std::collections::BTreeMap;

use crate::base::finding::Finding;
use crate::cluster::member::Name;
use crate::cluster::observation::Observation;
use crate::evidence::hosts::{FileState, MemberSite, MemberSites, ProbedEntry, SiteProbeResult};
use crate::evidence::recording::Recording;
use crate::host_checks::tls_files;
use crate::plan::diff::pair::fits;
use crate::topology::{MemberSpec, Topology};

/// Returns the recording with one site for each entry of `file`, and for each member that has no entry on its host.
pub(crate) fn fitted_to(file: &Topology, mut recording: Recording) -> Recording {
    let Recording { live, evidence } = &mut recording;
    let Some(MemberSites(sites)) = &mut evidence.hosts else { return recording };
    let probed = &evidence.probed_entries;

    let mut unmatched: Vec<_> = file.members.iter().collect();
    for site in sites.iter_mut() {
        let then = site.entry.as_ref().and_then(|name| probed.get(name));
        let position = unmatched.iter().position(|entry| is_at(entry, site, live, probed));
        let Some(entry) = position.map(|position| unmatched.remove(position)) else {
            forget_entry(site);
            continue;
        };

        if then.is_none_or(|then| then.settings != ProbedEntry::of(entry).settings) {
            evidence.checks.extend(forget_settings(site, entry, then.is_some()));
        }
        site.entry = Some(entry.name.clone());
    }

    sites.retain(|site| site.entry.is_some() || site.member_id.is_some());
    sites.extend(unmatched.into_iter().map(unrecorded));
    recording
}

/// Whether a probe for `entry` would look where the probe of `site` has looked.
fn is_at(
    entry: &MemberSpec,
    site: &MemberSite,
    live: &Observation,
    probed: &BTreeMap<Name, ProbedEntry>,
) -> bool {
    let member = site.member_id.and_then(|id| live.member(id));
    let is_same_member = site.entry.as_ref() == Some(&entry.name)
        || member.is_some_and(|it| fits(entry, it) && entry.peer_urls.shares_host(&it.peer_urls));
    let is_same_location = match site.entry.as_ref().and_then(|name| probed.get(name)) {
        Some(then) => then.location == ProbedEntry::of(entry).location,
        None => site.host == entry.address(),
    };
    is_same_member && is_same_location
}

fn forget_entry(site: &mut MemberSite) {
    site.entry = None;
    if let SiteProbeResult::Facts(facts) = &mut site.probe {
        facts.relocation = None;
    }
}

/// Drops the results of trying other settings if they `are_known_to_differ`, and counts the TLS files that the probe did not
/// look for as missing. Returns a warning if there are such files.
fn forget_settings(
    site: &mut MemberSite,
    entry: &MemberSpec,
    are_known_to_differ: bool,
) -> Option<Finding> {
    let SiteProbeResult::Facts(facts) = &mut site.probe else { return None };
    if are_known_to_differ {
        (facts.unwritable, facts.readiness.rejection) = (None, None);
    }

    let unseen = tls_files::unprobed_paths(entry, facts);
    facts.readiness.files.extend(unseen.iter().map(|path| (path.clone(), FileState::Missing)));
    let warning = deferred_check(&format!("the present TLS files of {}", entry.name));
    (!unseen.is_empty()).then_some(warning)
}

fn unrecorded(entry: &MemberSpec) -> MemberSite {
    let (name, host) = (&entry.name, entry.address());
    let warning = deferred_check(&format!("the host `{host}`"));
    MemberSite {
        host: host.to_owned(),
        entry: Some(name.clone()),
        member_id: None,
        probe: Err(warning).into(),
    }
}
