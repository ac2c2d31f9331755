//! The console. All output and all prompts go through this module.
//!
//! The result goes to standard output, all else to standard error. Everything is written in colour:
//! `anstream` removes that where it is not wanted (no terminal, `NO_COLOR`, `TERM=dumb`), and keeps
//! it for `CLICOLOR_FORCE`.

use std::env;
use std::fmt::Debug;
use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal as _, Write as _};
use std::os::fd::AsFd as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use anstyle::AnsiColor;
use serde::Serialize;
use serde_json::{Value, json};

use crate::base::finding::{Code, Finding};
use crate::base::json;
use crate::base::text::{Style, Text, acts, escaped};
use crate::cli::activity::{WIDTH, around_output, around_prompt, columns};
use crate::cli::invocation::CliInvocation;
use crate::cli::{Exit, diagnostic};
use crate::live::drivers::LoginTerminal;
use crate::report::{code, diagnostics, without_repeats};

/// Whether a write has found standard output closed.
static IS_CLOSED: AtomicBool = AtomicBool::new(false);

/// Prints output and asks questions, as the terminal and the output flags allow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Console {
    /// Whether an operator can answer prompts.
    pub(super) can_ask: bool,
    /// Whether a progress line can be redrawn in place.
    pub(super) can_redraw: bool,
    /// Whether `--quiet` suppresses notes, such as progress and next steps. Results and findings are still printed.
    pub(super) is_quiet: bool,
    /// Whether findings are printed as JSON.
    pub(super) reports_json: bool,
    /// The result document, if any, which also receives every reported finding. If it will be printed, all other output
    /// goes to standard error.
    pub(super) final_result: Option<&'static dyn FinalResult>,
    /// The command line, used to complete the commands in hints so that they can be pasted.
    pub(super) invocation: &'static CliInvocation,
    /// The topology file that the output is about, if the command has several. Findings and JSON documents name it.
    pub(super) file: Option<&'static str>,
}

/// A document that a command prints at its end.
pub(super) trait FinalResult: Debug + Sync {
    fn is_printed(&self) -> bool;

    fn add_findings(&self, findings: &[Finding]);
}

impl Console {
    pub(super) fn new(invocation: &'static CliInvocation) -> Self {
        let is_ci = env::var("CI").is_ok_and(|ci| !matches!(&*ci, "" | "0" | "false"));
        let is_dumb = env::var("TERM").is_ok_and(|terminal| terminal == "dumb");
        let is_watched = io::stderr().is_terminal() && !is_ci;
        Self {
            can_ask: is_watched && io::stdin().is_terminal(),
            can_redraw: is_watched && !is_dumb,
            is_quiet: false,
            reports_json: false,
            final_result: None,
            invocation,
            file: None,
        }
    }

    /// Returns the console for one of a command's several topology files.
    pub(super) fn for_file(self, file: &Path) -> Self {
        Self { file: Some(file.display().to_string().leak()), ..self }
    }

    /// Completes the commands in the findings' hints, so that they can be pasted.
    pub(super) fn complete(self, findings: &mut [Finding]) {
        self.invocation.complete(self.file, findings);
    }

    /// Prints the result of a command: a report, JSON, a script.
    pub(crate) fn print(self, document: &str) -> Result<Exit, Vec<Finding>> {
        if self.final_result.is_some_and(FinalResult::is_printed) {
            write_stderr(document);
            return Ok(Exit::Done);
        }

        let mut stdout = anstream::stdout().lock();
        match around_output(|| stdout.write_all(document.as_bytes()).and_then(|()| stdout.flush()))
        {
            // The reader closed the pipe: `etcdplan plan -f prod.yaml | head`.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {
                IS_CLOSED.store(true, Ordering::Relaxed);
                Ok(Exit::Done)
            }
            Err(error) => Err(unwritable_result(error).into()),
            Ok(()) => Ok(Exit::Done),
        }
    }

    /// Returns standard output as a file for binary data, or `None` if it is a terminal.
    pub(super) fn binary_output() -> Result<Option<File>, Finding> {
        let stdout = io::stdout().as_fd().try_clone_to_owned().map_err(unwritable_result)?;
        Ok((!stdout.is_terminal()).then(|| stdout.into()))
    }

    /// Prints JSON. Control characters are escaped, which does not change any value.
    pub(super) fn print_json(self, json: &str) -> Result<Exit, Vec<Finding>> {
        let mut document = String::with_capacity(json.len());
        for character in json.chars() {
            if acts(character) && character != '\n' {
                let units = character.encode_utf16(&mut [0; 2]).to_vec();
                document.extend(units.iter().map(|unit| format!("\\u{unit:04x}")));
            } else {
                document.push(character);
            }
        }
        self.print(&document)
    }

    /// Prints a JSON document. With several files, it takes one line and has a `file` field.
    pub(super) fn print_document(self, document: &impl Serialize) -> Result<Exit, Vec<Finding>> {
        let Some(file) = self.file else { return self.print_json(&json::write(document)) };
        let mut document = json!(document);
        if let Value::Object(fields) = &mut document {
            fields.insert("file".into(), file.into());
        }
        self.print_json(&format!("{document}\n"))
    }

    /// Prints a line to standard error: progress, or what to do next.
    pub(super) fn note(self, line: impl Into<Text>) {
        if self.is_quiet {
            return;
        }
        write_stderr(&format!("{}\n", paint(&line.into())));
    }

    /// Prints a preliminary result like [`note`](Self::note). Prints nothing if a program reads standard error and
    /// expects one JSON document there.
    pub(super) fn early_result(self, line: impl Into<Text>) {
        if !self.reports_json || io::stderr().is_terminal() {
            self.note(line);
        }
    }

    /// Prints lines without styling, so that they can be copied exactly.
    pub(crate) fn quote(lines: &str) {
        for line in lines.lines() {
            write_stderr(&format!("{}\n", escaped(line.to_owned())));
        }
    }

    /// Prints errors, refusals and warnings.
    pub(crate) fn report(self, findings: &[Finding]) {
        let file = self.file.map(|file| format!("topology file: {}", code(file)));
        let with_file = |it: &Finding| it.clone().details(file.iter().filter(|_| it.at.is_empty()));
        let findings = &*findings.iter().map(with_file).collect::<Vec<_>>();

        self.final_result.inspect(|result| result.add_findings(findings));
        if self.reports_json && !findings.is_empty() {
            write_stderr(&format!("{:#}\n", json!({ "diagnostics": diagnostics(findings) })));
        } else if findings == [cancelled()] {
            let code = Code::NotConfirmed.as_str();
            write_stderr(&format!("Apply cancelled. Nothing was changed.  [{code}]\n"));
        } else {
            write_stderr(&self.drawn(findings));
        }
    }

    /// Reports why a command ends, and returns its exit code.
    pub(crate) fn fail(self, findings: &[Finding]) -> Exit {
        self.report(findings);
        Exit::after(findings)
    }

    /// Renders findings as text for the terminal's width, without duplicates and with their commands completed.
    pub(super) fn drawn(self, findings: &[Finding]) -> String {
        let mut findings = without_repeats(findings);
        self.complete(&mut findings);
        findings.iter().map(|finding| diagnostic::draw(finding, columns().min(WIDTH))).collect()
    }

    /// Whether standard output is still being read: no write has failed with a broken pipe.
    pub(super) fn has_reader() -> bool {
        !IS_CLOSED.load(Ordering::Relaxed)
    }

    /// Clears the terminal, so that the next result replaces the previous one.
    pub(super) fn clear_screen() {
        // If this fails, printing that result fails too.
        let _ = io::stdout().write_all(b"\x1b[H\x1b[J");
    }

    /// Asks a question, and returns the trimmed answer. Returns `None` if prompts are disabled, or the input has ended
    /// or cannot be read.
    pub(super) fn ask(self, question: impl Into<Text>) -> Option<String> {
        let mut answer = String::new();
        let length = self.prompt(&question.into(), || io::stdin().read_line(&mut answer))?;
        (length > 0).then(|| answer.trim().to_owned())
    }

    fn prompt<T>(self, question: &Text, read: impl FnOnce() -> io::Result<T>) -> Option<T> {
        let ask = || {
            write_stderr(&format!("{}: ", paint(question)));
            read().ok()
        };
        self.can_ask.then(|| around_prompt(ask))?
    }
}

impl LoginTerminal for Console {
    fn ask_secret(&self, question: Text) -> Option<String> {
        self.prompt(&question, rpassword::read_password)
    }

    fn warn(&self, warning: Finding) {
        self.report(&[warning]);
    }
}

/// Returns the finding for a prompt that the operator declined. `report` prints it as a plain line, not as an error.
pub(super) fn cancelled() -> Finding {
    Code::NotConfirmed.error("cancelled: nothing was changed")
}

pub(super) fn unwritable_result(error: io::Error) -> Finding {
    Code::LocalSystemError.error("cannot write the result").detail(error)
}

/// Applies `--color`, which overrides the environment.
pub(super) fn use_colour(when: clap::ColorChoice) {
    match when {
        clap::ColorChoice::Auto => {}
        clap::ColorChoice::Always => anstream::ColorChoice::Always.write_global(),
        clap::ColorChoice::Never => anstream::ColorChoice::Never.write_global(),
    }
}

/// Colours names and commands, and drops their backticks so that they are easy to copy.
pub(super) fn paint(text: &Text) -> String {
    text.write(|style, run| match style {
        Style::Plain => run.to_owned(),
        Style::Code => {
            let colour = AnsiColor::Cyan.on_default();
            format!("{colour}{run}{colour:#}")
        }
    })
}

fn write_stderr(text: &str) {
    // If standard error is closed, the failure cannot be reported anywhere.
    if !text.is_empty() {
        let _ = around_output(|| anstream::stderr().write_all(text.as_bytes()));
    }
}
