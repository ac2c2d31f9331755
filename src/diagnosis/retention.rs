//! What etcd makes of the retention of its auto-compaction (`parseCompactionRetention` in `embed/etcd.go`).

use super::{Affected, finding};
use crate::base::amount::age;
use crate::base::finding::Finding;
use crate::base::help::Hint;
use crate::evidence::examination::{Examination, Tuning};

/// A retention beyond these is most likely meant for the other mode.
const MOST_SECONDS: u64 = 31 * 24 * 60 * 60;
const MOST_REVISIONS: u64 = 100_000_000;

/// In the mode `revision`, etcd compacts this often.
const REVISION_PERIOD_SECONDS: u64 = 5 * 60;

pub(super) const COMPACT_HELP: &str = "unless kube-apiserver compacts, write `ETCD_AUTO_COMPACTION_MODE: periodic` and \
    `ETCD_AUTO_COMPACTION_RETENTION: 1h` into `host.env`";

#[derive(PartialEq)]
enum Retention {
    Seconds(u64),
    Revisions(u64),
}

impl Retention {
    fn new(settings: &Tuning) -> Option<Self> {
        let text = settings.auto_compaction_retention.as_ref()?.as_str();
        let (number, time) = (text.parse::<u64>().ok(), humantime::parse_duration(text).ok());
        if settings.auto_compaction_mode.as_ref().is_some_and(|mode| mode.as_str() == "revision") {
            return number.or_else(|| time?.as_nanos().try_into().ok()).map(Self::Revisions);
        }
        let of_hours = number.map(|hours| hours.saturating_mul(3600));
        of_hours.or(time.map(|time| time.as_secs())).map(Self::Seconds)
    }
}

pub(super) fn is_same_everywhere(seen: &Examination) -> bool {
    seen.pairs()
        .all(|(one, other)| Retention::new(&one.settings) == Retention::new(&other.settings))
}

/// A retention so long that it never takes effect. `is_urgent`: nothing else compacts either.
pub(super) fn endless(seen: &Examination, is_urgent: bool) -> Option<Finding> {
    let settings = seen.members.iter().map(|member| (member, &member.settings));
    let Affected { names, evidence, .. } = Affected::find(settings, |member, settings| {
        let (mode, kept) = match Retention::new(settings)? {
            Retention::Seconds(seconds) if seconds > MOST_SECONDS => ("periodic", age(seconds)),
            Retention::Revisions(count) if count >= MOST_REVISIONS => {
                ("revision", format!("{count} revisions"))
            }
            _ => return None,
        };
        let value = settings.auto_compaction_retention.as_ref()?.as_str();
        Some(format!("{member}: in the mode `{mode}`, the retention `{value}` keeps {kept}"))
    })?;
    let message = format!("the retention on {names} is too long for its compaction mode");
    Some(
        finding(is_urgent, "W0720", message)
            .details(evidence)
            .help(Hint::new_settings(COMPACT_HELP)),
    )
}

/// Whether the leader would have compacted by now, if it ran with the retention that is known here.
pub(super) fn is_overdue(seen: &Examination) -> bool {
    let Some((leader, database)) = seen.databases().find(|(member, _)| member.leader) else {
        return false;
    };
    let kept = database.revision.saturating_sub(database.compacted_revision.unwrap_or_default());
    let period = match Retention::new(&leader.settings) {
        Some(Retention::Seconds(seconds)) => seconds,
        Some(Retention::Revisions(count)) if kept / 2 > count => REVISION_PERIOD_SECONDS,
        _ => return false,
    };
    // etcd skips a compaction if nothing was written, so a long time since the last one proves nothing.
    database.compacted_revision.is_none()
        && database.seconds_without_compaction > Some(period.saturating_mul(3))
}
