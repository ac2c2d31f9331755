//! The line that shows what a command is doing. Its own thread keeps it moving, whatever the command is blocked on.

use std::io::{self, Write as _};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{mem, thread};

use terminal_size::{Width, terminal_size_of};
use textwrap::{Options, WordSeparator, WordSplitter};
use tokio::time::Instant;

use crate::base::awaited::AwaitedGuard;
use crate::base::text::escaped;
use crate::cli::diagnostic::is_unicode;

/// The maximum width of a printed finding, in columns. Wider lines are hard to read.
pub(super) const WIDTH: usize = 100;

const TICK: Duration = Duration::from_millis(200);

/// Without a terminal, the current activity is logged after this long without output.
const LOG_INTERVAL: Duration = Duration::from_secs(25);

static STATE: Mutex<ActivityLineState> =
    Mutex::new(ActivityLineState { activity: None, is_drawn: false, last_output: None });

struct ActivityLineState {
    activity: Option<Activity>,
    is_drawn: bool,
    last_output: Option<Instant>,
}

/// What the command is doing, and since when.
pub(super) struct Activity {
    pub title: String,
    /// What the command is waiting for. If `None`, the line names any hosts that have yet to answer.
    pub reason: Option<String>,
    pub since: Instant,
}

/// Starts the thread that shows the activity: in one line on a terminal, or else in a log.
pub(super) fn display(is_terminal: bool) {
    let interval = if is_terminal { TICK } else { LOG_INTERVAL };
    // If the thread cannot start, the command still works, without the activity line.
    let _ = thread::Builder::new().spawn(move || {
        loop {
            let mut state = state();
            if state.last_output.get_or_insert_with(Instant::now).elapsed() >= interval {
                state.draw(is_terminal);
            }
            drop(state);
            thread::sleep(TICK);
        }
    });
}

/// Replaces the current activity, and returns the previous one. `None` erases the line.
pub(super) fn set(activity: Option<Activity>) -> Option<Activity> {
    let mut state = state();
    if activity.is_none() {
        state.erase();
    }
    mem::replace(&mut state.activity, activity)
}

pub(super) fn begin(title: impl Into<String>) {
    set(Some(Activity { title: title.into(), reason: None, since: Instant::now() }));
}

/// Changes the title of the current activity without resetting its timer.
pub(super) fn retitle(title: String) {
    if let Some(activity) = &mut state().activity {
        activity.title = title;
    }
}

/// Runs `write` with the activity line erased, so that the two outputs do not mix.
pub(super) fn around_output<T>(write: impl FnOnce() -> T) -> T {
    let mut state = state();
    state.erase();
    state.last_output = Some(Instant::now());
    write()
}

/// Hides the activity line during a prompt, and restarts its timer afterwards. Other threads can print meanwhile.
pub(super) fn around_prompt<T>(ask: impl FnOnce() -> T) -> T {
    let (paused, answer) = (set(None), ask());
    set(paused.map(|activity| Activity { since: Instant::now(), ..activity }));
    answer
}

fn state() -> MutexGuard<'static, ActivityLineState> {
    STATE.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ActivityLineState {
    fn draw(&mut self, is_terminal: bool) {
        let Some(Activity { title, reason, since }) = &self.activity else { return };
        let awaited = Some(Vec::from_iter(AwaitedGuard::names())).filter(|names| !names.is_empty());
        let reason =
            reason.clone().or_else(|| Some(format!("waiting for {}", awaited?.join(", "))));
        let reason = reason.map_or_default(|reason| format!(": {reason}"));

        let seconds = since.elapsed().as_secs();
        let minutes = if seconds < 60 { String::new() } else { format!("{}m", seconds / 60) };
        let line = escaped(format!("{title}{reason}   {minutes}{}s", seconds % 60));

        if is_terminal {
            let signs = if is_unicode() { "⠋⠙⠸⠴⠦⠇" } else { "|/-\\" };
            let turn = usize::try_from(since.elapsed().as_millis() / TICK.as_millis() % 12);
            let sign = signs.chars().cycle().nth(turn.unwrap_or_default()).unwrap_or_default();
            // Leave room for the `^C` that the terminal echoes.
            write_raw(&redrawn(&format!("  {sign} {line}"), columns().saturating_sub(3)));
        } else {
            write_raw(&(line + "\n"));
        }

        (self.is_drawn, self.last_output) = (is_terminal, Some(Instant::now()));
    }

    fn erase(&mut self) {
        if mem::take(&mut self.is_drawn) {
            write_raw(&redrawn("", WIDTH));
        }
    }
}

/// Writes directly to standard error, because `anstream` would treat cursor movements as colours.
fn write_raw(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
}

/// Wraps `line`, and adds the escape codes that erase the previous one. The cursor ends on the first row, so that the
/// next call erases every row.
fn redrawn(line: &str, width: usize) -> String {
    let options = Options::new(width)
        .subsequent_indent("        ")
        .word_separator(WordSeparator::AsciiSpace)
        .word_splitter(WordSplitter::NoHyphenation);
    let rows = textwrap::wrap(line, options);
    format!("\r\x1b[J{}{}", rows.join("\r\n"), "\x1b[A".repeat(rows.len().saturating_sub(1)))
}

/// Returns the width of the terminal in columns (at least 20), or `WIDTH` if standard error is not a terminal.
pub(super) fn columns() -> usize {
    terminal_size_of(io::stderr()).map_or(WIDTH, |(Width(columns), _)| columns.max(20).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_for_a_wait_is_not_cut_off() {
        assert_eq!(redrawn("", 40), "\r\x1b[J");
        assert_eq!(
            redrawn("  1  waiting: cannot reach https://etcd-1.example:2379", 40),
            "\r\x1b[J  1  waiting: cannot reach\r\n        https://etcd-1.example:2379\x1b[A"
        );
    }
}
