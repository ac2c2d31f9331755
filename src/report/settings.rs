//! The settings that a plan writes, file by file.

use crate::base::finding::code::OTHER_QUOTA;
use crate::base::text::Text;
use crate::evidence::hosts::{MemberChanges, SettingChange};
use crate::plan::Step;
use crate::plan::document::Document;
use crate::report::{Column, Depth, Row, Section, Sign, code};

pub(super) const TITLE: &str = "Settings";

pub(super) fn section(plan: &Document) -> Option<Section> {
    let mut rows = Vec::new();
    for MemberChanges { member, host, data_dir, changes } in plan.settings()? {
        for (file, changes) in SettingChange::by_file(changes) {
            rows.push(Row::new(
                Sign::Same,
                [format!("{} on {}: {}", code(member), code(host), code(file))],
            ));
            for change in changes {
                rows.extend(change.old_line().map(|line| Row::new(Sign::Remove, [code(line)])));
                rows.extend(change.new_line().map(|line| Row::new(Sign::Add, [code(line)])));
            }
        }
        let volume =
            data_dir.iter().map(|path| format!("with its data in {} on the host", code(path)));
        rows.extend(volume.map(|words| Row::new(Sign::Same, [words])));
    }
    let columns = vec![Column::Text("")];
    (!rows.is_empty()).then_some(Section { title: TITLE, depth: Depth::Normal, columns, rows })
}

/// A step's title with its diff, for a graph, which has no other place for it.
pub(super) fn titled(plan: &Document, step: &Step, title: &Text) -> Text {
    let all = plan.settings().unwrap_or_default().iter();
    let own = all.filter(|settings| settings.member == step.action.member && step.op().starts());
    let files = own.flat_map(|own| SettingChange::by_file(&own.changes)).map(|(file, changes)| {
        let lines: Vec<_> = changes.into_iter().flat_map(SettingChange::diff).map(code).collect();
        format!("; {}: {}", code(file), lines.join(" "))
    });
    (title.as_str().to_owned() + &files.collect::<String>()).into()
}

/// Notes what was not compared, so that "No changes" is not taken to cover it.
pub(super) fn not_compared(plan: &Document) -> Option<Text> {
    let topology = &plan.topology;
    let has_settings = topology.members.iter().any(|entry| !entry.host.env.is_empty());
    let has_quota = plan.findings.iter().any(|finding| finding.code == OTHER_QUOTA);
    let settings = if has_quota { "Other settings" } else { "Settings" };
    match topology.driver.capabilities().probes_hosts {
        _ if !plan.applyable || !plan.steps.is_empty() || plan.settings().is_some() => None,
        true => Some(format!("{settings} were not compared: `--check-hosts` does that.").into()),
        false => has_settings
            .then(|| format!("{settings} were not compared: that needs the driver `ssh`.").into()),
    }
}
