//! Renders a finding for a terminal with miette, including an excerpt of the file that it refers to.
//!
//! ```text
//! Error: unknown field `peerUrls` [E0102]
//!    ╭─[prod.yaml:6:5]
//!  6 │     peerUrls: [http://192.0.2.11:2380]
//!    ·     ────────
//!    ╰────
//!   help: did you mean `peerURLs`?
//! ```

use std::error::Error;
use std::fmt::{self, Display};
use std::iter::repeat_n;

use miette::{
    Diagnostic, GraphicalReportHandler, GraphicalTheme, LabeledSpan, NamedSource, SourceCode,
    ThemeCharacters, ThemeStyles,
};
use textwrap::{WordSeparator, WordSplitter};

use crate::base::finding::{Code, Finding, Location, Severity};
use crate::base::help::Hint;
use crate::base::text::{Text, acts, without_userinfo};
use crate::model::evidence::secret_values::is_secret;
use crate::report::label;

/// The line length limit for excerpts, in bytes. A file with a longer line gets none: it is not hand-written, and
/// miette would print the whole line.
const LONGEST_LINE: usize = 400;

/// A placeholder for a non-breaking space. It is a private-use character, one column wide, that ordinary text does not
/// contain.
const FIXED: &str = "\u{f8fe}";

/// Draws a finding, for a terminal of this width.
pub(super) fn draw(finding: &Finding, width: usize) -> String {
    let mut characters =
        if is_unicode() { ThemeCharacters::unicode() } else { ThemeCharacters::ascii() };
    let mut styles = ThemeStyles::ansi();
    if finding.severity == Severity::Warning {
        styles.error = styles.warning;
    }
    // Other tools look for `Error: `.
    characters.error.replace_range(.., label(finding.severity).trim_end());

    // Do not break words: operators copy commands from the help.
    let handler = GraphicalReportHandler::new_themed(GraphicalTheme { characters, styles })
        .with_width(width)
        .with_break_words(false)
        .with_word_separator(WordSeparator::AsciiSpace)
        .with_word_splitter(WordSplitter::NoHyphenation);

    let mut text = String::new();
    let drawn = FindingDiagnostic { finding, source: source(&finding.at) };
    // Writing to a `String` cannot fail.
    let _ = handler.render_report(&mut text, &drawn);
    format!("{}\n\n", text.trim().replace(FIXED, " "))
}

/// Makes the spaces between backticks non-breaking, so that a command in a hint stays on one line and can be copied.
fn unbroken(help: &Hint) -> String {
    let help = help.text();
    let parts = help.as_str().split('`').zip([false, true].into_iter().cycle());
    let parts = parts.map(|(part, is_code)| part.replace(' ', if is_code { FIXED } else { " " }));
    parts.collect::<Vec<_>>().join("`")
}

/// Converts a clap usage error to a finding, so that it looks like every other error.
pub(super) fn usage(error: &clap::Error) -> Finding {
    let text = error.to_string().replace('\'', "`");
    let mut paragraphs = text.trim_start_matches("error: ").trim_end().split("\n\n");
    let mut lines = paragraphs.next().unwrap_or_default().lines().map(str::trim);
    let message = match lines.next().unwrap_or_default().trim_end_matches(':') {
        // Do not echo the argument: it may be `root:secret` without `--user`.
        other if other.starts_with("unexpected argument") && other.contains(':') => {
            "unexpected argument"
        }
        other => other,
    };

    let help = paragraphs.flat_map(str::lines).map(str::trim);
    // A mistyped flag is not meant as a value.
    let help = help.filter(|line| !line.starts_with("tip: to pass "));
    let help = help.map(|line| line.trim_start_matches("tip: ").trim_start_matches("Usage: "));
    let finding = Code::Usage.error(message).details(lines);
    help.fold(finding, Finding::help)
}

/// Adapts a finding to miette's `Diagnostic` trait.
#[derive(Debug)]
struct FindingDiagnostic<'f> {
    finding: &'f Finding,
    source: Option<NamedSource<String>>,
}

impl FindingDiagnostic<'_> {
    /// Whether a location is in the excerpt's file. With `extends`, a finding may also point into a second file.
    fn shows(&self, at: &Location) -> bool {
        self.source.is_some() && self.finding.at.first().is_some_and(|first| first.file == at.file)
    }
}

/// Writes the message, the code and the details. miette draws a vertical line beside the details.
impl Display for FindingDiagnostic<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Finding { code, message, details, at, .. } = self.finding;
        write!(f, "{}  [{code}]", message.as_str())?;

        for at in at.iter().filter(|at| !self.shows(at)) {
            let place = Text::from(format!("{}:{}:{}", at.file, at.line, at.column));
            write!(f, "\n{}", place.as_str())?;
        }

        details.iter().try_for_each(|line| {
            let is_diff = matches!(line.words().next(), Some("+" | "-"));
            if is_diff || line.as_verbatim().is_some() {
                write!(f, "\n{}", line.as_str().replace(' ', FIXED))
            } else {
                write!(f, "\n{}", line.as_str())
            }
        })
    }
}

impl Error for FindingDiagnostic<'_> {}

impl Diagnostic for FindingDiagnostic<'_> {
    fn help(&self) -> Option<Box<dyn Display + '_>> {
        let lines = self.finding.help.iter().map(unbroken).collect::<Vec<_>>().join("\n");
        if lines.is_empty() { None } else { Some(Box::new(lines)) }
    }

    fn source_code(&self) -> Option<&dyn SourceCode> {
        Some(self.source.as_ref()?)
    }

    fn labels(&self) -> Option<Box<dyn Iterator<Item = LabeledSpan> + '_>> {
        let places = self.finding.at.iter().filter(|at| self.shows(at));
        Some(Box::new(places.map(|at| LabeledSpan::underline(at.bytes.clone()))))
    }
}

/// Returns the file to excerpt, unless it has very long lines or may contain a secret. Control characters become
/// spaces, which keeps the byte offsets.
fn source(places: &[Location]) -> Option<NamedSource<String>> {
    let Location { file, text, .. } = places.first()?;
    if text.is_empty() || text.lines().any(|line| line.len() > LONGEST_LINE || has_secret(line)) {
        return None;
    }

    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        if acts(character) && character != '\n' {
            shown.extend(repeat_n(' ', character.len_utf8()));
        } else {
            shown.push(character);
        }
    }
    Some(NamedSource::new(Text::from(file).as_str(), shown))
}

/// Whether a line may contain a secret, as the value of a field or anywhere in its text.
fn has_secret(line: &str) -> bool {
    let bare = line.replace(['"', '\'', ' '], "");
    let mut fields = bare.split([',', '{', '}']).filter_map(|field| field.split_once(':'));
    let has_secret_field = fields.any(|(name, value)| {
        // A value that is empty, `>` or `|` may go on in the next line, and may be `name:password` there.
        let is_elsewhere = value.is_empty() || value.starts_with(['>', '|']);
        name != "passwordFile" && is_secret(name, if is_elsewhere { ":" } else { value })
    });
    has_secret_field
        || without_userinfo(line) != line
        || is_secret("", &line.replace(['"', '\'', '[', '{'], " "))
}

/// Whether the terminal supports Unicode. Some serial consoles do not.
pub(super) fn is_unicode() -> bool {
    supports_unicode::on(supports_unicode::Stream::Stderr)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_and_lines_of_a_diff_stay_whole() {
        let finding = Finding::refusal("E0512", "no")
            .detail("+ - --initial-cluster=m1=https://10.0.0.1:2380")
            .help("on that host: `systemctl unmask a-long-name.service`");
        let drawn = draw(&finding, 40);
        assert!(
            drawn.contains("+ - --initial-cluster") && drawn.contains("`systemctl unmask a-"),
            "{drawn}"
        );
    }
}
