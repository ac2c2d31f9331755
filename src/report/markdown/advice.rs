//! Advice for the reader of a pull request, who can change files, but cannot pass a flag or run a command.

use crate::base::finding::{Code, Finding};
use crate::base::help::markup::{HintMarkup, HintProgram, MarkupSpan};
use crate::base::help::{Hint, StockHint};
use crate::base::text::Text;
use crate::model::etcd_config::SettingName;
use crate::report::evidence;

/// The flags besides `--endpoints` that have an equivalent field in the topology file, each with that field.
const FIELDS: [(&str, &str); 5] = [
    ("cacert", "connect.caFile"),
    ("cert", "connect.certFile"),
    ("key", "connect.keyFile"),
    ("user", "connect.user"),
    ("step-timeout", "policy.stepTimeout"),
];

/// Returns the lines below a finding's message, adapted for a reviewer. A hint that needs a command line may be the
/// only way out, so it is kept and labeled.
pub(super) fn explanation(finding: &Finding) -> Vec<Text> {
    let help = finding.help.iter().map(|help| {
        // The workflow's own command line is wrong.
        if finding.is(Code::Usage) {
            return format!("help: {}", help.text().as_str());
        }

        let help = for_reviewer(help);
        if help.0.iter().any(needs_command_line) {
            format!("help (needs a manual run, a pull request cannot do this): {help}")
        } else {
            format!("help: {help}")
        }
    });
    evidence(finding).chain(help.map(Text::from)).collect()
}

/// Rewrites a hint to name fields of the file instead of flags, where possible.
fn for_reviewer(help: &Hint) -> HintMarkup {
    let HintMarkup(mut parts) = HintMarkup::from(&match StockHint::stored_as(help) {
        Some(StockHint::NameKeyPair) => "name both: `connect.certFile` and `keyFile`".into(),
        _ => help.clone().with_endpoints_in_file(),
    });

    // Drop a final `plan` command: pushing the edited file plans again.
    if let [.., MarkupSpan::Field(_), MarkupSpan::Prose(lead_in), last] = &mut parts[..]
        && only_plans(last)
    {
        *lead_in = lead_in.trim_end_matches([':', ' ']).to_owned();
        parts.pop();
    }

    for part in &mut parts {
        if let MarkupSpan::Flag { name, rest } = part
            && rest.is_empty()
            && let Some((_, field)) = FIELDS.iter().find(|(flag, _)| flag == name)
        {
            *part = MarkupSpan::Field((*field).to_owned());
        }
    }
    HintMarkup(parts)
}

fn only_plans(part: &MarkupSpan) -> bool {
    let MarkupSpan::Command { program: HintProgram::Etcdplan, arguments } = part else {
        return false;
    };
    arguments.first().is_some_and(|command| command == "plan")
        && !arguments.iter().any(|argument| argument.starts_with("--"))
}

fn needs_command_line(part: &MarkupSpan) -> bool {
    match part {
        MarkupSpan::Command { program: HintProgram::Etcdplan, arguments } => {
            arguments.first().is_some_and(|command| command != "explain")
        }
        MarkupSpan::Command { program, .. } => *program != HintProgram::Ssh,
        // etcd's own flags are settings, which the file has.
        MarkupSpan::Flag { name, .. } => !SettingName::from_flag(name).is_known(),
        MarkupSpan::Prose(_) | MarkupSpan::Field(_) | MarkupSpan::Code(_) => false,
    }
}
