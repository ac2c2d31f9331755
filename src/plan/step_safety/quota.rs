//! Whether the database fits the quota that a start will run with. The first member that reaches its quota stops all
//! writes, in the whole cluster.

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintFlag, HintPremise, HintSubcommand, HintTask};
use crate::model::evidence::databases::{DEFAULT_QUOTA, NEARLY_FULL, QUOTA};
use crate::plan::step_safety::{RuleContext, when};

/// How far the writes of one batch can take a database beyond its quota. etcd measures its file only at a commit.
const OVERSHOOT: Size = Size(64 << 20);

/// The quota of a member's next start, with the current quota and the database size that it is compared with.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NextQuota {
    pub quota: Size,
    /// The member's current quota or, if that is unknown, the lowest of the other members.
    pub present: Option<Size>,
    /// The size of the database that the member opens or receives, if known.
    pub size: Option<Size>,
    pub situation: QuotaSituation,
}

/// The circumstances of a start, which decide whether too small a quota is a refusal or a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QuotaSituation {
    /// The member keeps its host, outside a recovery. Also used for a start that no plan makes, as after a boot.
    Restart,
    /// The member is new on its host, outside a recovery.
    Join,
    /// A cluster that serves is replaced by a backup.
    RollBack,
    /// The cluster is down, and comes back on its own data.
    Outage,
    /// The cluster is down, and comes back from a backup, whose size says nothing about the present quota.
    Restore,
    /// A recovery or rollback that must not be refused: an alarm is active, the plan has already warned about the
    /// quota, or the quota is only a guess.
    Urgent,
}

/// Checks that the database fits the quota of the member's next start. Also judges the steps that lead to a start, so
/// that no member goes down for a start that is then refused.
pub(super) fn database_fits(case: &RuleContext<'_>) -> Option<Finding> {
    when(case.op.starts() || case.op.takes_down() || case.adds())?;
    case.evidence.next_quotas.get(case.member)?.finding(case.member)
}

impl NextQuota {
    /// Returns the refusal or warning for starting `member` with this quota, if any.
    pub(crate) fn finding(self, member: &str) -> Option<Finding> {
        let Self { quota, present, size, situation } = self;
        let Some(severity) = self.severity() else { return self.nearly_full(member) };

        let of_backup = matches!(situation, QuotaSituation::RollBack | QuotaSituation::Restore);
        let data = if of_backup { "backup" } else { "database" };
        let evidence = match size {
            Some(size) if size >= quota => {
                format!("the {data} is {size}, so the NOSPACE alarm would block all writes")
            }
            Some(size) => {
                format!("the {data} is {size}, and all members should have the same quota")
            }
            None => format!(
                "the size of the {data} is not known; if it is larger, the NOSPACE alarm blocks all writes"
            ),
        };

        let enough = match present {
            Some(present) if size.is_none_or(|size| present > size) => Some(present.0),
            _ => size.map(|size| size.0.saturating_mul(4)),
        };

        let message = format!("{member} would have a quota of {quota} for its database");
        let mut finding = Code::QuotaTooSmall.refusal(message);
        if quota == DEFAULT_QUOTA {
            finding = finding.detail(
                "that is etcd's default, which applies unless the file or the host sets a quota",
            );
        }
        finding = finding.detail(evidence);

        if let Some(bytes) = enough {
            finding = finding.help(set_quota(bytes));
        }
        if severity == Severity::Refusal
            && matches!(situation, QuotaSituation::Restart | QuotaSituation::Join)
        {
            finding = finding.help(
                HintPremise::Goal
                    .when("to shrink the database first")
                    .run(HintSubcommand::Apply.with([HintFlag::FreeSpace])),
            );
        }

        Some(Finding { severity, ..finding })
    }

    /// Warns if a lowered quota leaves the database nearly full.
    fn nearly_full(self, member: &str) -> Option<Finding> {
        let Self { quota, present: Some(present), size: Some(size), .. } = self else {
            return None;
        };
        let percent = size.0.saturating_mul(100).checked_div(quota.0)?;
        when(quota < present && percent >= NEARLY_FULL)?;

        Code::DatabaseNearlyFull
            .warning(format!("the database will be at {percent} % of the new quota"))
            .detail(format!("{member} has {size}, and its quota goes from {present} to {quota}"))
            .detail("at 100 %, the NOSPACE alarm blocks all writes")
            .help(set_quota(present.0))
            .into()
    }

    /// Decides whether a start with this quota is refused, warned about, or fine (`None`). A full cluster can still
    /// restart, replace and recover its members with the quota that they have.
    fn severity(self) -> Option<Severity> {
        let is_lower = self.present.map(|present| self.quota < present);
        let Some(size) = self.size else {
            let may_be_lower =
                self.situation == QuotaSituation::Outage && self.quota != DEFAULT_QUOTA;
            return is_lower.unwrap_or(may_be_lower).then_some(Severity::Warning);
        };

        if size < self.quota {
            let is_odd = self.situation == QuotaSituation::Join && is_lower == Some(true);
            return is_odd.then_some(Severity::Warning);
        }

        let is_refused = match self.situation {
            QuotaSituation::Restart | QuotaSituation::Join => is_lower.unwrap_or(size > self.quota),
            // Without an alarm, a database that is much larger than this quota, or than the default, has had another
            // one.
            QuotaSituation::Outage => is_lower.unwrap_or(
                self.quota == DEFAULT_QUOTA || size.0 - self.quota.0 > self.quota.min(OVERSHOOT).0,
            ),
            QuotaSituation::Restore => is_lower == Some(true),
            QuotaSituation::RollBack => true,
            QuotaSituation::Urgent => false,
        };
        Some(if is_refused { Severity::Refusal } else { Severity::Warning })
    }
}

fn set_quota(bytes: u64) -> Hint {
    HintTask::SetQuota(bytes).say(format!("write `{QUOTA}: \"{bytes}\"` into `host.env`"))
}
