//! `-h` fits one screen, with the flags that most people need. `--help` adds the others, and the examples.

use clap::Command;

/// The flags that `-h` shows, for each command that has too many for one screen.
const COMMON: [(&str, &[&str]); 8] = [
    (
        "plan",
        &[
            "file",
            "out",
            "verbose",
            "format",
            "detailed_exitcode",
            "refresh",
            "no_refresh",
            "restart",
            "replace",
            "free_space",
        ],
    ),
    (
        "apply",
        &[
            "plan",
            "file",
            "yes",
            "until",
            "refresh",
            "no_refresh",
            "restart",
            "replace",
            "free_space",
        ],
    ),
    ("status", &["file", "format", "check_data", "endpoints", "hosts", "from_host"]),
    ("doctor", &["file", "verbose", "no_keys", "endpoints", "hosts", "from_host"]),
    ("observe", &["file", "hosts", "check_data", "endpoints"]),
    ("adopt", &["name", "out", "endpoints", "hosts", "from_host"]),
    ("backup", &["out", "keep", "file"]),
    ("recover", &["file", "lost", "backup", "allow_outage", "out"]),
];

/// Hides the examples and the less common flags from `-h`, if the command is listed in `COMMON`.
pub(super) fn shorten(command: Command) -> Command {
    let Some((_, common)) = COMMON.iter().find(|(name, _)| *name == command.get_name()) else {
        return command;
    };

    let examples = command.get_after_help().cloned().unwrap_or_default();
    command
        .mut_args(|arg| {
            let is_common = common.contains(&arg.get_id().as_str());
            arg.hide_short_help(!is_common)
        })
        .after_long_help(examples)
        .after_help(None::<&str>)
}
