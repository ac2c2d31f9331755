//! What `policy.syncSettings` has found: how the record in the cluster differs from the file.

use std::collections::BTreeSet;

use crate::base::text::Text;
use crate::evidence::given_settings::{ChangedSetting, settings_of};
use crate::evidence::secret::WITHHELD;
use crate::plan::Step;
use crate::plan::document::Document;
use crate::report::{Row, Sign, code};

/// One diff for all members that have the same changes.
pub(super) fn rows(plan: &Document) -> Vec<Row> {
    let mut steps: Vec<&Step> = plan.steps.iter().collect();
    steps.sort_by_key(|step| &step.action.member);
    let mut groups: Vec<(Vec<ChangedSetting>, Vec<String>)> = Vec::new();
    for step in steps {
        let (changes, member) = (plan.changed_settings(step), code(&step.action.member));
        match groups.iter_mut().find(|(known, _)| *known == changes) {
            Some((_, members)) => members.push(member),
            None if changes.is_empty() => {}
            None => groups.push((changes, vec![member])),
        }
    }
    let mut rows = Vec::new();
    for (changes, members) in groups {
        rows.push(Row::new(Sign::Same, [format!("{}:", members.join(", "))]));
        for ChangedSetting { key, from, to } in changes {
            match from.filter(|from| !from.is_empty()) {
                Some(from) => rows.push(Row::new(Sign::Remove, [code(format!("{key}={from}"))])),
                None if to.is_empty() => rows.push(Row::new(Sign::Remove, [code(&key)])),
                None => {}
            }
            if !to.is_empty() {
                rows.push(Row::new(Sign::Add, [code(format!("{key}={to}"))]));
            }
        }
    }
    rows
}

/// What the comparison rests on, and what it cannot notice.
pub(super) fn notes(plan: &Document) -> Vec<Text> {
    let Some(base) = plan.settings_base().filter(|_| plan.applyable) else { return Vec::new() };
    let lacks_record = |step: &&Step| {
        let live = step.member_id.and_then(|id| plan.base.member(id));
        live.is_some_and(|live| live.name.is_some() && !base.given.0.contains_key(&live.id))
            && !plan.changed_settings(step).is_empty()
    };
    let mut notes = Vec::new();
    let unrecorded = plan.steps.iter().filter(lacks_record).map(|step| code(&step.action.member));
    if let Some(members) = list(unrecorded) {
        notes.push(format!("The cluster has no record of the settings of {members} yet, so each setting of the file counts as new."));
    }
    if let Some(members) = list(base.found.iter().filter_map(|id| plan.base.member(*id)).map(code))
    {
        notes.push(format!("The hosts of {members} have the file's settings, and `apply` records that in the cluster."));
    }
    let settings = plan.topology.members.iter().flat_map(settings_of);
    if let Some(secrets) =
        list(settings.filter(|(_, value)| value == WITHHELD).map(|(key, _)| code(key)))
    {
        notes.push(format!("Secret values are not recorded, so `policy.syncSettings` cannot notice a changed secret: {secrets}."));
    }
    notes.into_iter().map(Text::from).collect()
}

fn list(names: impl Iterator<Item = String>) -> Option<String> {
    let names = Vec::from_iter(names.collect::<BTreeSet<_>>());
    (!names.is_empty()).then(|| names.join(", "))
}
