//! The members before and after, and how clients reach them.

use std::collections::BTreeSet;

use similar::ChangeTag;
use similar::algorithms::{Capture, Replace, lcs};

use crate::base::text::{Text, listed};
use crate::base::url::Urls;
use crate::model::cluster::member::{Health, Name, Role};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::plan::Plan;
use crate::plan::diff::ChangeKind;
use crate::plan::purpose::PlanPurpose;
use crate::plan::summary::AffectedMembers;
use crate::report::{Cell, Depth, Row, Section, SectionKind, Sign, code};

/// Builds the table of existing and joining members, marking those that the plan adds, changes or removes.
pub(super) fn members(plan: &Plan) -> Section {
    let AffectedMembers { joining, changing, leaving } = plan.turnover();
    let existing = plan.base.members.iter().map(|live| {
        let name = plan.name(live);
        let sign = if leaving.contains(&name) {
            Sign::Remove
        } else if changing.contains(&name) {
            Sign::Change
        } else {
            Sign::Same
        };
        let shown = if plan.is_former(live) { name.to_string() } else { live.to_string() };
        let cells = [code(&shown).into(), code(&live.peer_urls).into(), state_in(plan, live)];
        let reasons = live.reason_text().into_iter().collect();
        (shown, Row { reasons, ..Row::new(sign, cells) })
    });

    let joining = joining.into_iter().filter_map(|name| {
        let new = plan.goal().members.get(name)?;
        let cells = [code(name), code(&new.peer_urls), new.role.to_string()];
        Some((name.to_string(), Row::new(Sign::Add, cells)))
    });

    let mut rows: Vec<_> = if plan.purpose() == PlanPurpose::Bootstrap {
        joining.collect()
    } else {
        existing.chain(joining).collect()
    };
    // The shorter name first: m2 before m10.
    rows.sort_by_cached_key(|(name, row)| (name.len(), name.clone(), row.sign));

    let depth =
        if plan.steps.is_empty() && plan.applyable { Depth::Verbose } else { Depth::Normal };
    let rows = rows.into_iter().map(|(_, row)| row);
    Section {
        kind: SectionKind::Members,
        depth,
        ..Section::table("Members", &["member", "peer URL", "state"], &[], rows)
    }
}

/// Returns the cell with a member's state in a plan. Lost and former members are labeled as such, because a recovery's
/// model would misleadingly show them as wiped, or as learners.
fn state_in(plan: &Plan, member: &LiveMember) -> Cell {
    let text = if plan.is_former(member) {
        "a former member's data".to_owned()
    } else if member.health == Health::Wiped && plan.confirm_lost.contains(&plan.name(member)) {
        format!("{}, lost", member.role)
    } else {
        return state(&plan.base, member);
    };
    Cell { text: text.into(), is_alarming: true }
}

/// Returns the cell with a member's role (`leader`, `voter` or `learner`), and its condition if it is not healthy.
pub(super) fn state(live: &Observation, member: &LiveMember) -> Cell {
    let role = if live.leads(member) { "leader".to_owned() } else { member.role.to_string() };
    let is_healthy = member.health == Health::Healthy;
    let health = match member.health {
        Health::Healthy => String::new(),
        // A disk may list a member that never published its client URLs.
        Health::Unknown if member.client_urls.is_empty() => ", client URL unknown".to_owned(),
        _ => format!(", {}", condition(member)),
    };
    let text = format!("{role}{health}").into();
    Cell { text, is_alarming: !is_healthy }
}

/// A member's health in words. "Unreachable" would blame the network for a member that runs and may only be slow.
pub(super) fn condition(member: &LiveMember) -> String {
    match member.health {
        Health::Unknown if member.connected => "not answering".to_owned(),
        Health::Leaderless if member.is_too_slow() => "too slow to serve reads".to_owned(),
        Health::Leaderless => "without a leader".to_owned(),
        health => health.to_string(),
    }
}

/// Builds the diff of the old and new etcd versions, if the plan changes any. The steps name only the new version.
pub(super) fn versions(plan: &Plan) -> Option<Section> {
    let mut lines = BTreeSet::new();
    for step in &plan.steps {
        let old = step.member_id.and_then(|id| plan.member(id)?.version);
        let new = step.op().started_version(plan.topology.cluster.version);
        if let Some((old, new)) = old.zip(new).filter(|(old, new)| old != new) {
            lines.extend([(Sign::Remove, old), (Sign::Add, new)]);
        }
    }

    let rows = lines.into_iter().map(|(sign, version)| Row::new(sign, [format!("etcd {version}")]));
    Section::diff("Version", rows)
}

/// Returns the diff of the cluster's client URLs, if the plan changes them.
pub(super) fn endpoints(plan: &Plan) -> Option<Section> {
    if plan.steps.is_empty() {
        return None;
    }

    let (added, removed) = plan.endpoints();
    let removed = removed.iter().map(|url| {
        let connected = plan.hosts.as_ref().and_then(|hosts| hosts.connected.get(url));
        Row::new(Sign::Remove, [code(url) + &connected.map_or_default(in_use_by)])
    });
    Section::diff(
        "Client endpoints",
        removed.chain(added.iter().map(|url| Row::new(Sign::Add, [code(url)]))),
    )
}

fn in_use_by(addresses: &BTreeSet<String>) -> String {
    const MOST: usize = 20;
    let rest = (addresses.len() > MOST).then(|| format!("{} more", addresses.len() - MOST));
    format!(", in use by {}", listed(addresses.iter().take(MOST).map(code).chain(rest)))
}

/// Builds a diff between the members that stay and their entries in the file. Returns `None` if they match.
pub(super) fn difference(plan: &Plan) -> Option<Section> {
    let stay = plan
        .changes
        .iter()
        .filter(|change| !change.kind.removes() && change.kind != ChangeKind::Add);
    let both = stay.filter_map(|change| {
        let (live, new) = (plan.live(change)?, plan.wanted(change)?);
        let before = written(live.name.as_ref(), &live.peer_urls, &live.client_urls, live.role);
        let after = written(Some(&new.name), &new.peer_urls, &new.client_urls, new.role);
        (before != after).then_some((before, after))
    });
    let (before, after): (String, String) = both.unzip();
    let [before, after] = [&before, &after].map(|text| text.lines().collect::<Vec<_>>());

    // `TextDiff` would compile every algorithm of that crate, several times.
    let mut found = Replace::new(Capture::new());
    let Ok(()) =
        lcs::diff_deadline_raw(&mut found, &before, 0..before.len(), &after, 0..after.len(), None);
    let edits = found.into_inner().into_ops();

    let rows = edits.iter().flat_map(|edit| edit.iter_changes(&before, &after)).map(|line| {
        let sign = match line.tag() {
            ChangeTag::Equal => Sign::Same,
            ChangeTag::Delete => Sign::Remove,
            ChangeTag::Insert => Sign::Add,
        };
        Row::new(sign, [code(line.value().trim_end())])
    });
    Section::diff("Difference between the cluster and the file", rows)
}

/// A member in the syntax of the topology file.
fn written(name: Option<&Name>, peers: &Urls, clients: &Urls, role: Role) -> String {
    let list = |urls: &Urls| urls.to_strings().join(", ");
    let role = (role == Role::Learner).then(|| "  role: learner".to_owned());
    let lines = [
        format!("- name: {}", name.map_or("(not started)", |name| name)),
        format!("  peerURLs: [{}]", list(peers)),
        format!("  clientURLs: [{}]", list(clients)),
    ];

    // A live member may have a line break in its name.
    let line = |line| Text::from(line).as_str().to_owned() + "\n";
    lines.into_iter().chain(role).map(line).collect()
}
