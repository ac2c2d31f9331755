//! Support for bug reports: the debug log, and a panic message that says how to get it.

use std::io::{self, Write as _};
use std::{env, panic, process};

use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::{self, time::Uptime};
use tracing_subscriber::layer::SubscriberExt as _;

use crate::base::finding::{Code, Finding};
use crate::base::help::HOW_TO_REPORT;
use crate::live::debug_log;

const PROGRAM: &str = concat!("etcdplan ", env!("CARGO_PKG_VERSION"));

/// Starts the debug log on standard error if `ETCDPLAN_LOG=debug` is set. Fails for any other non-empty value.
pub(super) fn start_log() -> Result<(), Finding> {
    let Some(level) = env::var_os("ETCDPLAN_LOG").filter(|level| !level.is_empty()) else {
        return Ok(());
    };
    if level != "debug" {
        let message = format!("invalid value `{}` for `ETCDPLAN_LOG`", level.display());
        return Err(Code::Usage
            .error(message)
            .help("set `ETCDPLAN_LOG=debug` for a log, or unset the variable"));
    }

    let lines = fmt::layer().with_writer(io::stderr).with_timer(Uptime::default());
    // Only these events have their secrets removed, so events from libraries such as h2 are excluded.
    let own = Targets::new().with_target(debug_log::TARGET, Level::DEBUG);
    let log = tracing_subscriber::registry().with(lines.with_target(false)).with(own);
    // A program that calls `main` may have a subscriber of its own, which then gets the events.
    let _ = tracing::subscriber::set_global_default(log);

    debug_log::note(format_args!("{PROGRAM} on {} {}", env::consts::OS, env::consts::ARCH));
    Ok(())
}

/// Installs a panic hook that says how to report the bug.
pub(super) fn explain_panics() {
    let print_cause = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        print_cause(panic);
        // If standard error is closed, the failure cannot be reported anywhere.
        let _ =
            writeln!(io::stderr(), "Error: this is a bug in {PROGRAM}\n  help: {HOW_TO_REPORT}");
        // An abort would change the exit code of a panic, and could write keys into a core dump.
        if cfg!(panic = "abort") {
            #[expect(clippy::exit, reason = "this is the end of the program either way")]
            process::exit(101);
        }
    }));
}
