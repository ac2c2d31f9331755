//! Checks whether auto-compaction takes effect with the members' retention settings.

use super::{FlaggedMembers, finding, harmful_settings};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintSubcommand};
use crate::base::text::Text;
use crate::model::etcd_config::{CompactionRetention, SettingEffect};
use crate::model::evidence::examination::{Examination, ExaminedSettings};

/// The interval between auto-compactions in `revision` mode.
const REVISION_PERIOD_SECONDS: u64 = 5 * 60;

pub(super) fn compaction_hint() -> Hint {
    Hint::when("unless kube-apiserver compacts")
        .set("ETCD_AUTO_COMPACTION_MODE", "periodic")
        .set("ETCD_AUTO_COMPACTION_RETENTION", "1h")
        .run(HintSubcommand::Apply.with([HintFlag::RESTART_ALL]))
}

fn retention(settings: &ExaminedSettings) -> Option<CompactionRetention> {
    let mode = settings.auto_compaction_mode.as_ref().map(Text::as_str);
    CompactionRetention::parse(mode, settings.auto_compaction_retention.as_ref()?.as_str())
}

pub(super) fn is_same_everywhere(examination: &Examination) -> bool {
    examination.pairs().all(|(one, other)| retention(&one.settings) == retention(&other.settings))
}

/// Reports a retention so long that it never takes effect. `is_urgent` says that nothing else compacts either.
pub(super) fn endless(examination: &Examination, is_urgent: bool) -> Option<Finding> {
    let problems = examination
        .members
        .iter()
        .map(|member| (member, harmful_settings::problems(examination, member)));
    let FlaggedMembers { names, evidence, .. } =
        FlaggedMembers::find(problems, |member, problems| {
            let endless =
                problems.iter().find(|found| found.effect == SettingEffect::EndlessRetention)?;
            Some(format!("{member}: {}", endless.mistake.problem))
        })?;

    let message = format!("the retention on {names} is too long for its compaction mode");
    Some(
        finding(is_urgent, Code::HistoryTooLarge, message)
            .details(evidence)
            .help(compaction_hint()),
    )
}

/// Whether the history was never compacted, although the leader's known retention should have taken effect long ago.
pub(super) fn is_overdue(examination: &Examination) -> bool {
    let Some((leader, database)) = examination.databases().find(|(member, _)| member.leader) else {
        return false;
    };

    let kept = database.revision.saturating_sub(database.compacted_revision.unwrap_or_default());
    let period = match retention(&leader.settings) {
        Some(CompactionRetention::Seconds(seconds)) => seconds,
        Some(CompactionRetention::Revisions(count)) if kept / 2 > count => REVISION_PERIOD_SECONDS,
        _ => return false,
    };

    // etcd skips a compaction if nothing was written, so a long time since the last one proves nothing.
    database.compacted_revision.is_none()
        && database.seconds_without_compaction > Some(period.saturating_mul(3))
}
