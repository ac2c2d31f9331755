//! Advice for the reader of a pull request, who can change files, but cannot pass a flag or run a command.

use crate::base::finding::Finding;
use crate::base::finding::code::USAGE;
use crate::base::text::Text;
use crate::config::Key;
use crate::report::plan::UPDATE_CLIENTS;
use crate::report::{code, evidence};

/// The flags that a field of the file can stand in for.
const FIELDS: [(&str, &str); 6] = [
    ("--endpoints", "connect.endpoints"),
    ("--cacert", "connect.caFile"),
    ("--cert", "connect.certFile"),
    ("--key", "connect.keyFile"),
    ("--user", "connect.user"),
    ("--step-timeout", "policy.stepTimeout"),
];

/// What a note says without its tip for the command line. `None`: it is only a tip.
pub(super) fn note(note: &Text) -> Option<Text> {
    let words = note.as_str();
    if let Some((step, _)) = words.strip_prefix(UPDATE_CLIENTS).and_then(|end| end.split_once(':'))
    {
        let risk =
            "a client endpoint goes away, and `apply` does not wait for you to update the clients";
        return Some(format!("After step {step}, {risk}.").into());
    }
    if words.starts_with("`--") {
        return None;
    }
    Some(match words.strip_suffix(": `--check-hosts` does that.") {
        Some(fact) => format!("{fact}.").into(),
        None => note.clone(),
    })
}

/// The lines below a finding's message. Help that needs a command line may be the only way out, so it stays, and says
/// what it needs.
pub(super) fn explanation(finding: &Finding) -> Vec<Text> {
    let help = finding.help.iter().map(|help| {
        // The workflow's own command line is wrong.
        if finding.code == USAGE {
            return format!("help: {}", help.as_str());
        }
        let help = with_fields(help.as_str());
        if help.split('`').skip(1).step_by(2).any(needs_command_line) {
            format!("help (needs a manual run, a pull request cannot do this): {help}")
        } else {
            format!("help: {help}")
        }
    });
    evidence(finding).chain(help.map(Text::from)).collect()
}

fn with_fields(help: &str) -> String {
    // Each push plans again.
    let mut help = match help.split_once("in the file: `etcdplan plan -f ") {
        Some((edit, command)) if !command.contains(" --") => format!("{edit}in the file"),
        _ => help.to_owned(),
    };
    help = help.replace("`--cert` and `--key`, or `connect.", "`connect.");
    for (flag, field) in FIELDS {
        help = help.replace(&format!("pass {}", code(flag)), &format!("set {}", code(field)));
        help = help.replace(&code(flag), &code(field));
    }
    help
}

fn needs_command_line(span: &str) -> bool {
    let mut words = span.split([' ', '=']);
    match (words.next().unwrap_or_default(), words.next()) {
        ("etcdplan", Some("explain")) => false,
        ("etcdplan" | "etcdctl" | "etcdutl" | "apply" | "plan" | "recover" | "status", Some(_)) => {
            true
        }
        // etcd's own flags are settings, which the file has. Three dashes begin a line of PEM or YAML.
        (word, _) => word
            .strip_prefix("--")
            .is_some_and(|flag| !flag.starts_with('-') && !Key::from_flag(flag).is_known()),
    }
}
