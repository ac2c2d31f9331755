//! Fits the hosts of a recording to a topology file that was edited after they were recorded.
//!
//! What the recording cannot know is left to `apply`, and the plan assumes the most that `apply` may then do.

use crate::base::finding::{Code, Finding};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::{
    FileState, HostFacts, LocationField, LocationMismatch, MemberSite, MemberSites, ProbedEntry,
    Relocation, SiteProbeResult,
};
use crate::model::evidence::recording::Recording;
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::deferred_checks::deferred_check;
use crate::plan::diff::pair::fits;
use crate::planner::host_readiness::tls_files;

/// Returns the recording with one site for each entry of `file`, and for each member that has no entry on its host.
pub(crate) fn fitted_to(file: &Topology, mut recording: Recording) -> Recording {
    let Recording { live, evidence } = &mut recording;
    let Some(MemberSites(sites)) = &mut evidence.hosts else { return recording };

    let mut unmatched: Vec<_> = file.members.iter().collect();
    for site in sites.iter_mut() {
        let then = site.entry.as_ref().and_then(|name| evidence.probed_entries.get(name));
        let is_its_own = |entry: &&MemberSpec| {
            let is_same_place = then.map_or(site.host == entry.address(), |then| {
                then.location == ProbedEntry::of(entry, file).location
            });
            (site.entry.as_ref() == Some(&entry.name) && is_same_place)
                || has_member_of(site, entry, live)
        };

        match unmatched.iter().position(is_its_own).map(|position| unmatched.remove(position)) {
            Some(entry) => evidence.checks.extend(fit(site, entry, then, file)),
            None => forget_entry(site),
        }
    }

    sites.retain(|site| site.entry.is_some() || site.member_id.is_some());
    sites.extend(unmatched.into_iter().map(|entry| MemberSite {
        host: entry.address().to_owned(),
        entry: Some(entry.name.clone()),
        member_id: None,
        probe: Err(unchecked_host(entry)).into(),
    }));
    recording
}

/// Whether the member of `site` is that of `entry`, and stays on its host.
fn has_member_of(site: &MemberSite, entry: &MemberSpec, live: &Observation) -> bool {
    let member = site.member_id.and_then(|id| live.member(id));
    member.is_some_and(|it| fits(entry, it) && entry.peer_urls.shares_host(&it.peer_urls))
}

/// Makes `site` that of `entry`, and drops what held only for the entry that it was probed for `then`. Returns the
/// findings about what is now unknown.
fn fit(
    site: &mut MemberSite,
    entry: &MemberSpec,
    then: Option<&ProbedEntry>,
    file: &Topology,
) -> Vec<Finding> {
    let now = ProbedEntry::of(entry, file);
    let has_moved = then.map_or(site.entry.is_none(), |then| then.location != now.location);
    let has_other_settings = then.is_some_and(|then| then.settings != now.settings);
    site.entry = Some(entry.name.clone());
    entry.address().clone_into(&mut site.host);

    let facts = match &mut site.probe {
        SiteProbeResult::Facts(facts) => facts,
        // The edit may be the repair of that failure.
        SiteProbeResult::Failure(_) if has_moved && then.is_some() => {
            site.probe = Err(unchecked_host(entry)).into();
            let needs_facts = file.tls.is_some() && has_other_settings;
            return vec![if needs_facts { unknown_tls(entry) } else { unchecked_host(entry) }];
        }
        SiteProbeResult::Failure(_) => return Vec::new(),
    };

    if has_moved {
        facts.relocation = None;
        facts.relocation = relocation(entry, facts);
    }
    if has_other_settings {
        (facts.unwritable, facts.readiness.rejection) = (None, None);
    }
    if then == Some(&now) {
        return Vec::new();
    }

    let unseen = tls_files::unprobed_paths(entry, facts);
    facts.readiness.files.extend(unseen.iter().map(|path| (path.clone(), FileState::Missing)));
    let warning = deferred_check(&format!("the present TLS files of {}", entry.name));
    Vec::from_iter((!unseen.is_empty()).then_some(warning))
}

/// Compares where a member runs with the unit and the directories that its entry names.
fn relocation(entry: &MemberSpec, facts: &HostFacts) -> Option<Box<Relocation>> {
    let (host, data) = (&entry.host, &facts.data);
    let fields = [
        (LocationField::DataDir, &host.data_dir, vec![&*data.path, &*data.real_path]),
        (LocationField::WalDir, &host.wal_dir, Vec::from_iter(data.wal_dir.as_deref())),
        (LocationField::Unit, &host.unit, Vec::from_iter(facts.supervisor.name())),
    ];
    let plain = |name: &str| name.trim_end_matches('/').trim_end_matches(".service").to_owned();

    let differences = fields.into_iter().filter_map(|(field, in_file, in_use)| {
        let in_file =
            in_file.clone().filter(|it| in_use.iter().all(|own| plain(own) != plain(it)))?;
        Some(LocationMismatch { field, in_use: (*in_use.first()?).to_owned(), in_file })
    });
    let differences: Vec<_> = differences.collect();
    let is_displaced = data.owner.is_some() && !differences.is_empty();
    is_displaced.then(|| Relocation { differences, destination: facts.clone() }.into())
}

fn forget_entry(site: &mut MemberSite) {
    site.entry = None;
    if let SiteProbeResult::Facts(facts) = &mut site.probe {
        facts.relocation = None;
    }
}

fn unchecked_host(entry: &MemberSpec) -> Finding {
    deferred_check(&format!("the host `{}`", entry.address()))
}

/// Refuses a plan that could not list the certificates that `apply` would write.
fn unknown_tls(entry: &MemberSpec) -> Finding {
    Code::NoUsableRecording
        .refusal(format!("the recording lacks the certificates of {}", entry.name))
        .help("first change only how its host is reached, and record again")
}
