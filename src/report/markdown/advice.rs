//! Advice for the reader of a pull request, who can change files, but cannot pass a flag or run a command.

use crate::base::finding::Finding;
use crate::base::finding::code::USAGE;
use crate::base::help::Remedy;
use crate::base::help::markup::{Markup, Part, Program};
use crate::base::text::Text;
use crate::config::Key;
use crate::report::evidence;

/// The flags that have an equivalent field in the topology file, each with that field.
const FIELDS: [(&str, &str); 6] = [
    ("endpoints", "connect.endpoints"),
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
        if finding.code == USAGE {
            return format!("help: {}", help.as_str());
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
fn for_reviewer(help: &Text) -> Markup {
    let Markup(mut parts) = Markup::from(&match Remedy::stored_as(help) {
        Some(Remedy::LookElsewhere) => {
            "if only this machine cannot reach the members: run the command elsewhere, or set `connect.endpoints`".into()
        }
        Some(Remedy::NameKeyPair) => "name both: `connect.certFile` and `keyFile`".into(),
        _ => help.clone(),
    });

    // Drop a final `plan` command: pushing the edited file plans again.
    if let [.., Part::Field(_), Part::Prose(lead_in), last] = &mut parts[..]
        && only_plans(last)
    {
        *lead_in = lead_in.trim_end_matches([':', ' ']).to_owned();
        parts.pop();
    }

    for part in &mut parts {
        if let Part::Flag { name, rest } = part
            && rest.is_empty()
            && let Some((_, field)) = FIELDS.iter().find(|(flag, _)| flag == name)
        {
            *part = Part::Field((*field).to_owned());
        }
    }
    Markup(parts)
}

fn only_plans(part: &Part) -> bool {
    let Part::Command { program: Program::Etcdplan, arguments } = part else { return false };
    arguments.first().is_some_and(|command| command == "plan")
        && !arguments.iter().any(|argument| argument.starts_with("--"))
}

fn needs_command_line(part: &Part) -> bool {
    match part {
        Part::Command { program: Program::Etcdplan, arguments } => {
            arguments.first().is_some_and(|command| command != "explain")
        }
        Part::Command { program, .. } => *program != Program::Ssh,
        // etcd's own flags are settings, which the file has.
        Part::Flag { name, .. } => !Key::from_flag(name).is_known(),
        Part::Prose(_) | Part::Field(_) | Part::Code(_) => false,
    }
}
